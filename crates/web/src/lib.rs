//! The HTTP server of `harness lab` and `harness serve`. Each brings its routes, and all requests pass the same guard.

mod access;

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;

use axum::extract::{Query, Request, State};
use axum::http::{HeaderValue, StatusCode, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse as _, Redirect, Response};
use axum::{Json, Router};
use serde::Deserialize;
use serde_json::json;
use tokio::runtime::Runtime;

pub use access::{Access, Site};

/// A socket that listens, and the rules for its requests.
#[derive(Debug)]
pub struct Server {
    listener: TcpListener,
    address: SocketAddr,
    access: Access,
}

impl Server {
    /// Listens on `address`. It starts no thread yet.
    ///
    /// # Errors
    /// The address cannot be used.
    pub fn bind(address: SocketAddr, access: Access) -> io::Result<Self> {
        let listener = TcpListener::bind(address)?;
        listener.set_nonblocking(true)?;
        Ok(Self { address: listener.local_addr()?, listener, access })
    }

    /// The address for a browser, with the token if one is needed.
    pub fn url(&self) -> String {
        let token = self.access.token().map(|token| format!("/?token={token}")).unwrap_or_default();
        let name = nix::unistd::gethostname().ok().and_then(|name| name.into_string().ok());
        // From another machine, 0.0.0.0 would be that machine.
        match name.filter(|_| self.address.ip().is_unspecified()) {
            Some(name) => format!("http://{name}:{}{token}", self.address.port()),
            None => format!("http://{}{token}", self.address),
        }
    }

    /// Serves `routes` until `runtime` ends.
    ///
    /// # Errors
    /// The runtime does not take the socket.
    pub fn start(self, runtime: &Runtime, routes: Router) -> io::Result<()> {
        let _context = runtime.enter();
        let listener = tokio::net::TcpListener::from_std(self.listener)?;
        let guarded = routes.layer(middleware::from_fn_with_state(Arc::new(self.access), guard));
        runtime.spawn(axum::serve(listener, guarded).into_future());
        Ok(())
    }
}

/// The threads for a server, which are called `name`.
///
/// # Errors
/// They cannot be started.
pub fn runtime(name: &str) -> io::Result<Runtime> {
    tokio::runtime::Builder::new_multi_thread().worker_threads(2).thread_name(name).enable_all().build()
}

#[derive(Deserialize)]
struct TokenQuery {
    token: Option<String>,
}

async fn guard(State(access): State<Arc<Access>>, request: Request, next: Next) -> Response {
    let entry = request.uri().path() == "/";
    let given = Query::<TokenQuery>::try_from_uri(request.uri()).ok().and_then(|Query(entry)| entry.token);
    // Keeps the token out of the address bar and browser history.
    if let Some(cookie) = access.cookie(given.as_deref()).filter(|_| entry) {
        return ([(header::SET_COOKIE, cookie)], Redirect::to("/")).into_response();
    }
    if let Err(why) = access.check(request.headers(), entry) {
        return (StatusCode::FORBIDDEN, Json(json!({"detail": why}))).into_response();
    }
    let mut response = next.run(request).await;
    let headers = response.headers_mut();
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(header::REFERRER_POLICY, HeaderValue::from_static("no-referrer"));
    headers.entry(header::CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
    response
}
