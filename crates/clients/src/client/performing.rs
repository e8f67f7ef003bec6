//! What the clients of all transports do alike with an operation of a protocol file.

use super::answer::status::Status;
use super::answer::{self, Answer, Purpose, ValueKind};
use super::http::RequestError;
use super::protocol::{Operation, Protocol};
use super::request::Request;
use histories::history::{Outcome, Value};

/// The longest body of an answer about one key, in bytes.
pub const MAX_ANSWER_BYTES: usize = 1 << 20;
/// The longest body of a snapshot, in bytes.
pub const MAX_SNAPSHOT_BYTES: usize = 16 << 20;

/// The request that asks whether a node is ready.
pub(super) const READY: Request<'static> =
    Request { f: "ready", key: "ready", value: &Value::Nil, token: "", process: None };

impl Protocol {
    /// The operation for a request, and the request with the first token if it has none yet.
    pub(super) fn begin<'a>(&'a self, request: &Request<'a>) -> Result<(&'a Operation, Request<'a>), String> {
        let missing = || format!("the protocol {} does not define `{}`", self.name, request.f);
        let token = if request.token.is_empty() { &*self.first_token } else { request.token };
        Ok((self.operation(request.f).ok_or_else(missing)?, Request { token, ..*request }))
    }
}

impl Operation {
    /// The longest answer, in bytes.
    pub(super) fn limit_bytes(&self) -> usize {
        match self.purpose {
            // Many nodes return their status and their whole state in one answer.
            Purpose::Snapshot | Purpose::Status | Purpose::Ready | Purpose::History | Purpose::List => {
                MAX_SNAPSHOT_BYTES
            }
            _ if !self.answer_format.entries.is_empty() => MAX_SNAPSHOT_BYTES,
            _ => MAX_ANSWER_BYTES,
        }
    }

    /// What a node's answer to `request` means.
    pub(super) fn interpret(
        &self,
        kind: ValueKind,
        request: &Request<'_>,
        status: Status,
        body: &[u8],
    ) -> Answer {
        let answer =
            self.answer_format.interpret(self.purpose, kind, (request.key, request.value), status, body);
        match self.spec {
            _ if answer.outcome != Outcome::Fail => answer,
            Some(op) if op.may_fail && status.is_rejection() => answer.refusal(),
            Some(_) => answer,
            // Only the load is promised anything.
            None => Answer { fields: None, ..answer },
        }
    }

    /// The outcome of a request with the value `value`.
    pub(super) fn conclude(&self, answered: Result<Answer, RequestError>, value: &Value) -> Answer {
        let unanswered = |error| Answer::broken(self.purpose.unanswered(), value, error);
        let mut answer = match answered {
            Ok(answer) => Answer { answered: true, ..answer },
            Err(RequestError::Refused(error)) => {
                Answer { refused: true, ..Answer::broken(Outcome::Fail, value, error) }
            }
            Err(RequestError::NotSent(error)) => Answer::broken(Outcome::Fail, value, error),
            Err(RequestError::NoAnswer(error)) => unanswered(error),
            Err(RequestError::Invalid(error, bytes)) => {
                Answer { raw: Some(answer::quote(&bytes)), ..unanswered(error) }
            }
        };
        // A transaction of reads has no effect that could come later.
        if answer.outcome == Outcome::Info && self.spec.is_some_and(|op| op.mutates() && !op.changes(value)) {
            answer.outcome = Outcome::Fail;
        }
        answer
    }
}

impl Answer {
    /// Whether this answer to [`READY`] says so, or else why not.
    pub(super) fn readiness(self) -> Result<(), String> {
        match self.outcome {
            Outcome::Ok => Ok(()),
            _ if self.answered => {
                Err(format!("it answers `[ready]` with {}", self.error.unwrap_or_default()))
            }
            _ => Err(self.error.unwrap_or_default()),
        }
    }
}

impl RequestError {
    pub(super) fn into_reason(self) -> String {
        let (Self::Refused(why) | Self::NotSent(why) | Self::NoAnswer(why) | Self::Invalid(why, _)) = self;
        why
    }
}
