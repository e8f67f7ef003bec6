//! What the handlers for clients and for peers share.

use std::sync::Arc;

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use tokio::sync::Semaphore;

use super::node::Node;
use super::spelling::Spelling;
use crate::answer;

/// The most concurrent requests of clients.
pub(super) const MAX_REQUESTS: usize = 1024;

/// The state of the handlers.
pub struct App {
    pub node: Arc<Node>,
    pub(super) spelling: Spelling,
    pub(super) room: Semaphore,
}

impl App {
    /// The state for `node`, with field names in `spelling`.
    pub fn new(node: Arc<Node>, spelling: Spelling) -> Arc<Self> {
        Arc::new(App { node, spelling, room: Semaphore::new(MAX_REQUESTS) })
    }

    pub fn refuse(&self, status: StatusCode, why: &str) -> Refusal {
        Refusal { status, why: why.to_owned(), node: self.node.id.clone(), spelling: self.spelling }
    }
}

#[derive(Debug)]
pub struct Refusal {
    status: StatusCode,
    why: String,
    pub(super) node: String,
    pub(super) spelling: Spelling,
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        let Refusal { status, why, node, spelling } = self;
        let fields = [("success", false.into()), ("error", why.into()), ("nodeId", node.into())];
        answer::json(status, &spelling.object(fields).into())
    }
}
