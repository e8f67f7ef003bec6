//! `harness serve`: a folder of results in the browser.
//!
//! The path of an address is a path in that folder. A folder is answered with an index of what is below it, which is read anew
//! for each request, and a file with its content. [`root`] keeps requests inside the folder, and [`layout`] tells the few files
//! that are pages from all others, which are text.

mod entry;
mod head;
mod index;
mod layout;
mod page;
mod root;

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::{Query, State};
use axum::http::{StatusCode, Uri, header};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use futures_util::stream::try_unfold;
use parking_lot::Mutex;
use tokio::task::spawn_blocking;

use layout::Content;
use page::Filter;
use reports::style::clean;
pub use root::Root;
use run::folder::{HISTORY, PAGE, RESULTS};
use run::interrupt::Interrupt;
use web::{self, Server, Site};

pub const SITE: Site = Site { command: "serve", is_read_only: true };

const POLL: Duration = Duration::from_millis(50);
/// The size of the pieces in which a file is sent, bytes.
const PIECE: u64 = 256 << 10;

const HTML: &str = "text/html; charset=utf-8";
/// What all answers may do at most: load nothing, and be in no frame.
const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; base-uri 'none'; frame-ancestors 'none'";

struct Served {
    root: Root,
    /// Locked while a page is made, as that of a long run takes much memory.
    making: Mutex<()>,
}

/// Serves `root` until it is interrupted.
///
/// # Errors
/// The server cannot be started.
pub fn serve(root: Root, server: Server, interrupt: &Interrupt) -> io::Result<()> {
    let runtime = web::runtime("serve")?;
    let served = Arc::new(Served { root, making: Mutex::default() });
    server.start(&runtime, Router::new().fallback_service(get(answer).with_state::<()>(served)))?;
    while !interrupt.asked() {
        std::thread::sleep(POLL);
    }
    runtime.shutdown_background();
    Ok(())
}

/// Whether the index of `root` has no row.
pub fn is_empty(root: &Root) -> bool {
    index::Walk::below(root.path()).next().is_none()
}

async fn answer(State(served): State<Arc<Served>>, uri: Uri) -> Response {
    let answered = spawn_blocking(move || served.answer(&uri)).await;
    answered.unwrap_or_else(|error| refuse(StatusCode::INTERNAL_SERVER_ERROR, &error.to_string()))
}

impl Served {
    fn answer(&self, uri: &Uri) -> Response {
        let Some(asked) = self.root.path_of(uri.path()) else {
            return refuse(StatusCode::BAD_REQUEST, "This address names no file in the served folder.");
        };
        self.find(&asked, uri).unwrap_or_else(|error| {
            let name = self.root.shown(&asked);
            match error.kind() {
                io::ErrorKind::NotFound => {
                    refuse(StatusCode::NOT_FOUND, &format!("There is no {name} in the served folder."))
                }
                _ => refuse(StatusCode::FORBIDDEN, &format!("{name} is not served: {error}")),
            }
        })
    }

    fn find(&self, asked: &Path, uri: &Uri) -> io::Result<Response> {
        if let Some(run) =
            asked.parent().filter(|_| asked.ends_with(PAGE) && layout::content(asked) == Content::Page)
        {
            let run = self.root.resolve(run)?;
            // The harness writes its page before the results. Until then, a file of that name can only be a node's.
            let is_stored = layout::has_file(&run, RESULTS) && layout::has(&run, PAGE);
            if !is_stored && layout::content(&run.join(PAGE)) == Content::Page {
                return Ok(self.made_page(&run));
            }
        }
        let real = self.root.resolve(asked)?;
        if real.is_dir() {
            let filter = Query::<Filter>::try_from_uri(uri).map(|Query(filter)| filter).unwrap_or_default();
            let page = page::render(&self.root, &real, &index::Index::of(&self.root, &real)?, &filter);
            return Ok(respond(HTML, "form-action 'self'; img-src data:", page.into()));
        }
        let body = stream(self.root.open(&real)?)?;
        // A node's link to a page is no page, nor is a link to a node's file.
        let is_alike =
            real.file_name() == asked.file_name() && layout::content(&real) == layout::content(asked);
        Ok(file(if is_alike { layout::content(&real) } else { Content::Text }, body))
    }

    /// The page of a run that has none, as it was killed, still goes on, or is of a version that wrote none.
    fn made_page(&self, run: &Path) -> Response {
        let made = root::only_files_and_folders(run).map_err(|error| error.to_string()).and_then(|()| {
            let _turn = self.making.lock();
            // If the results are damaged, the history may still tell.
            let mut sources = [RESULTS, HISTORY].into_iter().filter(|name| layout::has_file(run, name));
            let first = sources.next().ok_or(format!("it has neither {RESULTS} nor {HISTORY}"))?;
            report(&run.join(first))
                .or_else(|why| sources.next().map_or(Err(why), |name| report(&run.join(name))))
        });
        match made {
            Ok(page) => file(Content::Page, page.into()),
            Err(why) => {
                refuse(StatusCode::NOT_FOUND, &format!("This run has no page, and none can be made: {why}"))
            }
        }
    }
}

/// The page of a run's results or history. A process of its own makes it, so that the server outlives a history that is too
/// large for the memory.
fn report(file: &Path) -> Result<Vec<u8>, String> {
    let run = |harness| Command::new(harness).args(["report", "--html"]).arg(file).output();
    let output =
        std::env::current_exe().and_then(run).map_err(|error| format!("harness does not start: {error}"))?;
    match String::from_utf8_lossy(&output.stderr).trim() {
        _ if output.status.success() => Ok(output.stdout),
        "" => Err(format!("`harness report` ended with {}", output.status)),
        said => Err(said.trim_start_matches("error: ").to_owned()),
    }
}

/// Each file is in a sandbox, with an origin of its own: whoever wrote it, it can read no other file.
fn file(content: Content, body: Body) -> Response {
    let (kind, allowed) = match content {
        Content::Page => (
            HTML,
            "sandbox allow-scripts allow-downloads; script-src 'unsafe-inline'; img-src data:; form-action 'none'",
        ),
        Content::Picture => ("image/svg+xml", "sandbox"),
        // Without `allow-downloads`, a file that is not text could not be saved.
        Content::Text => ("text/plain; charset=utf-8", "sandbox allow-downloads"),
    };
    respond(kind, allowed, body)
}

fn respond(kind: &str, allowed: &str, body: Body) -> Response {
    let policy = format!("{POLICY}; {allowed}");
    ([(header::CONTENT_TYPE, kind), (header::CONTENT_SECURITY_POLICY, policy.as_str())], body).into_response()
}

fn refuse(status: StatusCode, why: &str) -> Response {
    (status, file(Content::Text, (clean(why) + "\n").into())).into_response()
}

/// A file may be larger than the memory, and a log may grow faster than it is sent, so this ends at its present length.
fn stream(file: File) -> io::Result<Body> {
    let length = file.metadata()?.len();
    let next = |mut file: io::Take<File>| -> io::Result<_> {
        let mut piece = Vec::new();
        file.by_ref().take(PIECE).read_to_end(&mut piece)?;
        Ok((!piece.is_empty()).then_some((piece, file)))
    };
    let pieces = try_unfold(file.take(length), move |file| async move {
        spawn_blocking(move || next(file)).await.unwrap_or_else(|error| Err(io::Error::other(error)))
    });
    Ok(Body::from_stream(pieces))
}
