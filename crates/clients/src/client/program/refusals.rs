//! Tells whether a write under a lock was refused by the resource, or only by the client program.
//!
//! `fencing` takes a failed write under an old token for a sign that the resource compares tokens. But a program may fail the
//! write by itself: it has released its lock, its lease is over, or it has asked who holds the lock. A resource that ignores
//! tokens would then pass.

use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::Value as Json;

use super::processes::Programs;
use crate::client::answer::Answer;
use histories::history::reader::{STALE_TOKEN, UNCONFIRMED};
use histories::history::{Outcome, Value};
use network::Sought;

/// So much of a value tells it from all others. As a multiple of 3, it begins the value also in base64.
const HEAD_BYTES: usize = 12;

/// Has the links look for the value of a write with this `input`.
pub(super) fn look_for_value(programs: &Programs, input: &Value) -> Arc<Sought> {
    let head: String = match &input.to_json()["value"] {
        Json::String(text) => text.chars().take(HEAD_BYTES).collect(),
        other => other.to_string(),
    };
    let sought = Sought::new(vec![BASE64_STANDARD.encode(&head), head]);
    programs.launcher.look_for(&sought);
    sought
}

/// Marks a failed write as [`UNCONFIRMED`], unless something shows that it was left to the resource.
pub(super) fn mark(value: &Sought, answer: &mut Answer) {
    let is_confirmed = value.was_seen() || answer.error.as_deref() == Some(STALE_TOKEN);
    if answer.outcome == Outcome::Fail && !is_confirmed {
        let mut fields = answer.parsed_fields().unwrap_or_default();
        fields[UNCONFIRMED] = true.into();
        answer.fields = Some(fields.to_string());
    }
}
