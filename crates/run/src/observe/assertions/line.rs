//! A line of an SDK's output. Each is an object with one member, whose name says what it is; only `antithesis_assert` matters here.

use std::sync::LazyLock;

use regex::Regex;
use serde::Deserialize;
use serde_json::value::RawValue;

use checks::cut;
use histories::history::assertion::{Kind, Sighting};

/// The most characters that are kept of a message or the name of a file, and of details.
const MAX_NAME: usize = 500;
const MAX_DETAILS: usize = 2000;
/// Nearly all of a long output is guidance, which is not worth parsing.
const GUIDANCE: &str = "{\"antithesis_guidance\"";
const ASSERTION: &str = "{\"antithesis_assert\"";

#[derive(Deserialize)]
struct Record {
    antithesis_assert: Option<Assert>,
}

#[derive(Deserialize)]
struct Assert {
    assert_type: AssertType,
    /// False in the entries of a catalog, whose `condition` means nothing.
    hit: bool,
    must_hit: bool,
    condition: bool,
    message: String,
    location: Option<Location>,
    details: Option<Box<RawValue>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum AssertType {
    Always,
    Sometimes,
    Reachability,
}

#[derive(Default, Deserialize)]
struct Location {
    file: Option<String>,
    /// Java has negative ones where it knows none.
    begin_line: Option<i64>,
}

/// The assertions in a line, without node and times, and whether all of it was understood.
pub(super) fn parse(line: &[u8]) -> (Vec<Sighting>, bool) {
    // The pattern is a constant, which the tests compile.
    static NOT_JSON: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"\bNaN\b|-?\bInfinity\b").unwrap());
    let text = String::from_utf8_lossy(line);
    if text.starts_with(GUIDANCE) && !text.contains(ASSERTION) {
        return (Vec::new(), true);
    }
    let (mut found, is_whole) = records(&text);
    if is_whole {
        return (found, true);
    }
    // Python's `json` writes these words for numbers that JSON does not have.
    if let (found, true) = records(&NOT_JSON.replace_all(&text, "null")) {
        return (found, true);
    }
    // A process that does not append writes its line into the middle of another's.
    if let Some(start) = text.rfind(ASSERTION).filter(|start| *start > 0) {
        found.extend(records(&text[start..]).0);
    }
    (found, false)
}

/// Older SDKs write the line break by itself, so the records of two threads may share a line.
fn records(text: &str) -> (Vec<Sighting>, bool) {
    let mut found = Vec::new();
    for record in serde_json::Deserializer::from_str(text).into_iter::<Record>() {
        let Ok(record) = record else { return (found, false) };
        found.extend(record.antithesis_assert.map(sighting));
    }
    (found, true)
}

fn sighting(assert: Assert) -> Sighting {
    let (kind, holds) = match (assert.assert_type, assert.must_hit) {
        (AssertType::Always, true) => (Kind::Always, assert.condition),
        (AssertType::Always, false) => (Kind::AlwaysOrUnreachable, assert.condition),
        (AssertType::Sometimes, _) => (Kind::Sometimes, assert.condition),
        (AssertType::Reachability, true) => (Kind::Reachable, true),
        (AssertType::Reachability, false) => (Kind::Unreachable, false),
    };
    let location = assert.location.unwrap_or_default();
    let mut sighting = Sighting {
        node: String::new(),
        seen_ns: 0,
        kind,
        message: cut(&assert.message, MAX_NAME),
        holds: assert.hit.then_some(holds),
        file: cut(&location.file.unwrap_or_default(), MAX_NAME),
        line: location.begin_line.and_then(|line| line.try_into().ok()).unwrap_or(0),
        details: None,
        after_ms: None,
    };
    let details = assert.details.filter(|details| sighting.is_failure() && details.get() != "{}");
    sighting.details = details.map(|details| cut(details.get(), MAX_DETAILS));
    sighting
}
