//! One event in the format of our own recorder.

use std::fmt::Write as _;

use serde_json::Value as Json;

use super::time::time;
use crate::history::import::ReadEvent;

/// Appends one event.
pub(super) fn event(seen: &ReadEvent<'_>, out: &mut String) {
    let _ = write!(
        out,
        "{{\"index\":{},\"time\":{},\"process\":{},\"type\":\"{}\",\"f\":{}",
        seen.position,
        time(seen),
        seen.process,
        seen.kind,
        Json::from(seen.f)
    );
    if !seen.key.is_nil() {
        let _ = write!(out, ",\"key\":{}", seen.key.to_json());
    }
    let _ = write!(out, ",\"value\":{}", seen.value);
    for (name, value) in seen.more.iter().filter(|(name, _)| name != "time") {
        let _ = write!(out, ",{}:{value}", Json::from(name.as_str()));
    }
    out.push('}');
}
