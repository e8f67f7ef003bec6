//! What the handlers for clients and for peers share.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::rejection::BytesRejection;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use parking_lot::Mutex;
use serde_json::Value as Json;
use tokio::sync::Semaphore;

use super::message::Version;
use super::node::Node;
use super::spelling::Spelling;
use super::transactions::isolation::{Isolation, Shared};
use crate::answer::{self, MAX_DEPTH, brief, is_deeper_than};

/// The most concurrent requests of clients.
pub(super) const MAX_REQUESTS: usize = 1024;
/// The longest key, in bytes.
const MAX_KEY_BYTES: usize = 1024;
/// The header for a token that is not in the query.
pub(super) const TOKEN_HEADER: &str = "x-session-token";

/// The state of the handlers.
pub struct App {
    pub node: Arc<Node>,
    pub(super) spelling: Spelling,
    pub(super) room: Semaphore,
    /// By counter, what this node adds to its reads with [`Bug::KeepsUnconfirmed`](super::bug::Bug::KeepsUnconfirmed).
    pub(super) unconfirmed: Mutex<BTreeMap<String, i64>>,
    pub(super) transactions: Shared,
    /// Held while the keys of transactions are sealed.
    pub(super) sealing: tokio::sync::Mutex<()>,
}

impl App {
    /// The state for `node`, with field names in `spelling`.
    pub fn new(node: Arc<Node>, spelling: Spelling, isolation: Isolation) -> Arc<Self> {
        Arc::new(App {
            transactions: Shared::new(isolation, node.bug),
            node,
            spelling,
            room: Semaphore::new(MAX_REQUESTS),
            unconfirmed: Mutex::default(),
            sealing: tokio::sync::Mutex::new(()),
        })
    }

    /// The newest version that the session with this `token` has seen; 0 if the token is empty.
    pub(super) fn parse_token(&self, token: &str) -> Result<Version, Refusal> {
        let version: Option<u64> = match token.trim() {
            "" => Some(0),
            token => token.parse().ok(),
        };
        version.map(Version).ok_or_else(|| {
            let why =
                format!("the token is {}, expected the \"token\" of an earlier answer", brief(&token.into()));
            self.refuse(StatusCode::BAD_REQUEST, &why)
        })
    }

    pub(super) fn check_key(&self, key: &str) -> Result<(), Refusal> {
        if key.len() <= MAX_KEY_BYTES {
            return Ok(());
        }
        let why = format!("the key has {} bytes, expected at most {MAX_KEY_BYTES}", key.len());
        Err(self.refuse(StatusCode::BAD_REQUEST, &why))
    }

    pub(super) fn parse_value(&self, body: Result<Bytes, BytesRejection>) -> Result<Json, Refusal> {
        let bad = |why: &str| self.refuse(StatusCode::BAD_REQUEST, why);
        let body = body.map_err(|rejection| self.refuse(rejection.status(), &rejection.body_text()))?;
        let value: Json = serde_json::from_slice(&body)
            .map_err(|error| bad(&format!("the body is not a JSON value: {error}")))?;
        if is_deeper_than(&value, MAX_DEPTH) {
            return Err(bad(&format!("the value is nested deeper than {MAX_DEPTH} levels")));
        }
        Ok(value)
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
