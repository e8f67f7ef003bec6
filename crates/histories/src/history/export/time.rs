//! The time of an event, which both formats require.

use serde_json::Value as Json;

use crate::history::import::ReadEvent;

/// An event's time as it was written, or its position if it has none.
pub(super) fn time(seen: &ReadEvent<'_>) -> Json {
    let written = seen.more.iter().find(|(name, _)| name == "time").map(|(_, time)| time.clone());
    written.unwrap_or_else(|| seen.time.unwrap_or(i64::from(seen.position)).into())
}
