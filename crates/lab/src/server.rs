//! The HTTP interface; [`openapi`](super::openapi) describes it.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::{Path, Query, State};
use axum::http::{StatusCode, header};
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use axum::routing::{delete, get, post};
use axum::{Json as Body, Router};
use futures_util::Stream;
use futures_util::stream::unfold;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value as Json, json};
use tokio::sync::broadcast::error::RecvError;

use super::view::Message;
use super::{Lab, POLL, Refusal, RunCommand, check, node, openapi, operation, request, saved, waits};
use reports::document::html::STYLE;
use reports::page::DRAWING;

type Answer = Result<Body<Json>, Refusal>;
type App = State<Arc<Lab>>;

/// Allows only the page's own files, and forbids framing.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self' data:; \
                      frame-src 'self'; frame-ancestors 'none'; base-uri 'none'; form-action 'none'";

const PAGE: &str = include_str!("page/index.html");
const OWN_STYLE: &str = include_str!("page/style.css");
/// Concatenated into one scope, as in the report, whose drawing code they use.
const SCRIPT: [&str; 10] = [
    include_str!("page/common.js"),
    DRAWING,
    include_str!("page/picture.js"),
    include_str!("page/menus.js"),
    include_str!("page/gestures.js"),
    include_str!("page/charts.js"),
    include_str!("page/consoles.js"),
    include_str!("page/panels.js"),
    include_str!("page/tour.js"),
    include_str!("page/main.js"),
];

pub(super) fn router(lab: Arc<Lab>) -> Router {
    let file = |kind: &'static str, text: String| get(async move || ([(header::CONTENT_TYPE, kind)], text));
    Router::new()
        .route("/", get(async || ([(header::CONTENT_SECURITY_POLICY, POLICY)], axum::response::Html(PAGE))))
        .route("/style.css", file("text/css", format!("{STYLE}{OWN_STYLE}")))
        .route("/script.js", file("text/javascript", SCRIPT.concat()))
        .route("/openapi.json", get(async || Body(openapi::describe())))
        .route("/events", get(events))
        .route("/state", get(state))
        .route("/cluster/nodes", get(nodes))
        .route(
            "/cluster/leader",
            get(async |State(lab): App| waits::leader(&*lab.session()?).await.map(Body)),
        )
        .route("/cluster/start", post(start))
        .route(
            "/cluster/stop",
            post(async |State(lab): App| node::stop_all(&*lab.session()?).await.map(Body)),
        )
        .route("/cluster/node/{id}/{action}", post(act))
        .route("/cluster/node/{id}/log", get(log))
        .route("/faults", get(faults).post(begin).delete(heal))
        .route("/faults/{id}", delete(lift))
        .route("/load", post(load))
        .route("/requests", post(send))
        .route("/operations", post(invoke))
        .route("/operations/{id}", post(complete))
        .route("/check", post(check_now))
        .route("/report", get(report))
        .route("/workload", get(workload))
        .route("/finish", post(finish))
        .with_state(lab)
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        (status, Body(json!({"detail": self.detail}))).into_response()
    }
}

/// The body as JSON, whatever its declared type, as `curl -d` declares a form. Empty: an empty object.
fn read<T: DeserializeOwned>(body: &Bytes) -> Result<T, Refusal> {
    let text = if body.trim_ascii().is_empty() { b"{}" } else { &**body };
    serde_json::from_slice(text)
        .map_err(|error| Refusal::invalid(format!("the body is not as expected: {error}")))
}

async fn events(State(lab): App) -> Sse<impl Stream<Item = Result<Event, Infallible>>> {
    let watch = |lab: &Lab| lab.view.watch(lab.session().ok().as_deref());
    let (first, receiver) = watch(&lab);
    let event = |message: Message| Ok(Event::default().event(message.event).data(&*message.data));
    let stream = unfold((lab, Some(first), receiver), move |(lab, first, mut receiver)| async move {
        if let Some(first) = first {
            return Some((event(first), (lab, None, receiver)));
        }
        match receiver.recv().await {
            Ok(message) => Some((event(message), (lab, None, receiver))),
            // The page lagged: send a new snapshot.
            Err(RecvError::Lagged(_)) => {
                let (first, receiver) = watch(&lab);
                Some((event(first), (lab, None, receiver)))
            }
            Err(RecvError::Closed) => None,
        }
    });
    Sse::new(stream).keep_alive(KeepAlive::default())
}

async fn state(State(lab): App) -> Response {
    let (snapshot, _) = lab.view.watch(lab.session().ok().as_deref());
    ([(header::CONTENT_TYPE, "application/json")], snapshot.data.to_string()).into_response()
}

async fn nodes(State(lab): App) -> Answer {
    let running = lab.session().and_then(|session| Ok((session.shared()?, session)));
    let nodes = match running {
        Ok((shared, session)) => session.describe_nodes(&shared),
        Err(_) => {
            let state = if lab.view.phase_name() == "starting" { "starting" } else { "down" };
            lab.workload().roster.replicas().iter().map(|id| json!({"id": id, "state": state})).collect()
        }
    };
    Ok(Body(nodes.into()))
}

#[derive(Deserialize)]
struct StartBody {
    vars: Option<BTreeMap<String, String>>,
}

async fn start(State(lab): App, body: Bytes) -> Answer {
    if let StartBody { vars: Some(vars) } = read(&body)? {
        lab.choose(&vars)?;
    }
    node::start_all(&lab).await.map(Body)
}

async fn act(State(lab): App, Path((id, action)): Path<(String, String)>) -> Answer {
    node::act(&*lab.session()?, &id, &action).await.map(Body)
}

async fn log(State(lab): App, Path(id): Path<String>) -> Result<Response, Refusal> {
    let session = lab.session()?;
    session.place(&id)?;
    let path = session.folder.join("nodes").join(format!("{id}.log"));
    let text =
        std::fs::read(&path).map_err(|error| Refusal::unknown(format!("{}: {error}", path.display())))?;
    Ok(([(header::CONTENT_TYPE, "text/plain; charset=utf-8")], text).into_response())
}

async fn faults(State(lab): App) -> Answer {
    Ok(Body(lab.session()?.describe_faults().into()))
}

#[derive(Deserialize)]
struct Patience {
    #[serde(default)]
    wait: bool,
}

async fn begin(State(lab): App, Query(Patience { wait }): Query<Patience>, body: Bytes) -> Answer {
    if wait {
        return waits::begin(&*lab.session()?, &read(&body)?).await.map(Body);
    }
    let id = lab.session()?.begin(&read(&body)?)?;
    Ok(Body(json!({"status": "ok", "id": id})))
}

async fn heal(State(lab): App) -> Answer {
    Ok(Body(json!({"status": "ok", "lifted": lab.session()?.lift_all(None)})))
}

async fn lift(State(lab): App, Path(id): Path<u64>, Query(Patience { wait }): Query<Patience>) -> Answer {
    let session = lab.session()?;
    if wait { waits::lift(&session, id).await } else { session.lift(id) }?;
    Ok(Body(json!({"status": "ok", "lifted": [id]})))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct LoadBody {
    running: Option<bool>,
    rate: Option<f64>,
}

async fn load(State(lab): App, Query(Patience { wait }): Query<Patience>, body: Bytes) -> Answer {
    let session = lab.session()?;
    let LoadBody { running, rate } = read(&body)?;
    let before = session.load();
    let load = session.set_load(running, rate)?;
    if load != before {
        let text = match load.running {
            true => format!("load: {} operations per second", load.rate),
            false => "the load is stopped".to_owned(),
        };
        lab.view.event(session.shared()?.recorder.elapsed(), "load", &text);
    }
    if wait && !load.running {
        waits::end_of_load(&session, lab.workload().client.timeout).await?;
    }
    Ok(Body(json!(load)))
}

async fn send(State(lab): App, body: Bytes) -> Answer {
    let answer = request::perform(&*lab.session()?, read(&body)?).await?;
    lab.view.answered(&answer);
    Ok(Body(answer))
}

async fn invoke(State(lab): App, body: Bytes) -> Answer {
    operation::begin(&*lab.session()?, read(&body)?).await.map(Body)
}

async fn complete(State(lab): App, Path(id): Path<u64>, body: Bytes) -> Answer {
    operation::end(&*lab.session()?, id, &read(&body)?).map(Body)
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CheckBody {
    #[serde(default)]
    settle: bool,
}

async fn check_now(State(lab): App, body: Bytes) -> Answer {
    let CheckBody { settle } = read(&body)?;
    check::now(&lab, settle).await.map(Body)
}

async fn report(State(lab): App) -> Result<Response, Refusal> {
    let report = lab.report.lock().clone();
    let report = report.ok_or_else(|| Refusal::unknown("nothing has been checked yet"))?;
    // The report has a policy of its own.
    let framed = [(header::CONTENT_SECURITY_POLICY, "frame-ancestors 'self'")];
    Ok((framed, axum::response::Html(report)).into_response())
}

#[derive(Deserialize)]
struct Part {
    #[serde(default)]
    all: bool,
}

async fn workload(State(lab): App, Query(Part { all }): Query<Part>) -> Result<Response, Refusal> {
    let text = saved::workload(lab.workload(), &*lab.session()?, all);
    let name = format!("attachment; filename=\"{}-saved.toml\"", lab.workload().name);
    let headers =
        [(header::CONTENT_TYPE, "application/toml".to_owned()), (header::CONTENT_DISPOSITION, name)];
    Ok((headers, text).into_response())
}

async fn finish(State(lab): App) -> Answer {
    let session = Arc::downgrade(&lab.session()?);
    let is_same = || lab.session().is_ok_and(|now| Arc::as_ptr(&now) == session.as_ptr());
    while is_same() || lab.view.phase_name() == "ending" {
        // Resend, as a check may replace the command. Only while running, or it could replace a start.
        if lab.view.phase_name() == "running" {
            lab.give(RunCommand::End);
        }
        tokio::time::sleep(POLL).await;
    }
    Ok(Body(json!({"status": "ok"})))
}
