//! What the steps of a workload's `[[setup]]` need of a client: a request that is no operation, and selectors.

use std::time::Duration;

use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use serde_json::Value as Json;

use super::answer::body::Body;
use super::answer::place::Place;
use super::answer::{Purpose, text_of};
use super::decode::{default_ready, place};
use super::http::{Address, Http, RequestError};
use super::performing::{MAX_ANSWER_BYTES, READY};
use super::protocol::{Operation, Protocol};
use super::template::Template;
use config::Field;

/// A request over HTTP.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StepRequest {
    pub method: String,
    pub path: String,
    pub headers: Vec<(String, String)>,
    pub body: Option<String>,
}

/// Why a step has not succeeded.
#[derive(Clone, Debug, Default)]
pub struct StepFailure {
    pub why: String,
    /// What the node has answered, or the last lines of a command.
    pub output: Vec<String>,
    /// Whether it had no effect and may succeed later, as after an election.
    pub is_refusal: bool,
}

impl StepRequest {
    /// Sends it to a node of `protocol`, and returns the body of the answer.
    ///
    /// # Errors
    /// There is no answer, or not one that [`succeeds`].
    pub async fn send(
        &self,
        protocol: &Protocol,
        address: Address,
        timeout: Duration,
    ) -> Result<Vec<u8>, StepFailure> {
        const NOT_IN_PATHS: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'<').add(b'>');
        let is_given = |name: &str| self.headers.iter().any(|(own, _)| own.eq_ignore_ascii_case(name));
        let usual = ["Accept"].into_iter().chain(self.body.as_ref().map(|_| "Content-Type"));
        let usual = usual.filter(|name| !is_given(name)).map(|name| (name, "application/json"));
        let headers = self.headers.iter().map(|(name, value)| (&**name, &**value)).chain(usual);
        let operation = Operation {
            purpose: Purpose::Write,
            method: self.method.clone(),
            path: Template::text(&utf8_percent_encode(&self.path, NOT_IN_PATHS).to_string()),
            headers: headers.map(|(name, value)| (name.to_owned(), Template::text(value))).collect(),
            body: self.body.as_deref().map(Template::text),
            ..default_ready()
        };
        let mut http = Http::new(address, false, protocol.is_tls);
        http.prepare(&operation, &READY);
        match http.exchange(timeout, MAX_ANSWER_BYTES).await {
            Ok(reply) if succeeds(reply.status, reply.body) => Ok(reply.body.to_vec()),
            Ok(reply) => Err(StepFailure {
                why: format!("status {}", reply.status),
                output: String::from_utf8_lossy(reply.body).lines().map(str::to_owned).collect(),
                is_refusal: !is_unsupported(reply.status),
            }),
            Err(error) => Err(StepFailure {
                is_refusal: matches!(error, RequestError::Refused(_) | RequestError::NotSent(_)),
                why: error.into_reason(),
                output: Vec::new(),
            }),
        }
    }
}

/// Whether a request was carried out. Some nodes report failures with status 200.
pub fn succeeds(status: u16, body: &[u8]) -> bool {
    let json: Json = serde_json::from_slice(body).unwrap_or_default();
    let is_false = |field| json.get(field) == Some(&Json::Bool(false));
    let has_error = json.get("error").and_then(Json::as_str).is_some_and(|error| !error.is_empty());
    status / 100 == 2 && !is_false("ok") && !is_false("success") && !has_error
}

/// Whether the status says that the node knows no such request.
pub fn is_unsupported(status: u16) -> bool {
    matches!(status, 404 | 405 | 501)
}

/// A place in the output of a step, written as in protocol files.
#[derive(Clone, Debug)]
pub struct Selector(Option<Place>);

impl Selector {
    pub fn decode(field: &Field<'_>) -> Option<Self> {
        Some(Self(if field.text()?.is_empty() { None } else { Some(place(field)?) }))
    }

    /// What it selects, unless that is empty or null.
    pub fn find(&self, output: &[u8]) -> Option<String> {
        let body = Body::new(output);
        let found = match &self.0 {
            None => body.text?.trim().to_owned(),
            Some(place) => {
                let found = body.find(std::slice::from_ref(place)).find(|found| !found.is_null())?;
                text_of(&found).map_or_else(|| found.to_string(), |text| text.into_owned())
            }
        };
        Some(found).filter(|found| !found.is_empty())
    }
}
