//! The lines with which a client program serves a subscription (`docs/reference/watches.md`): an `ok`, events, and a `fail` as its end.

use serde_json::{Value as Json, json};
use tokio::sync::mpsc;

use super::words;
use histories::history::{Entry, Number, Value};

/// How many events may wait to be recorded. After that the program's output is not read, so that it has to wait too.
const MAX_WAITING: usize = 64;

/// What follows the confirmation of a subscription.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Told {
    Event(Entry),
    /// It ends, as the events up to this position are gone.
    Compacted(u64),
}

pub(super) type Teller = mpsc::Sender<Told>;

/// A subscription as its watcher sees it.
#[derive(Debug)]
pub(in crate::client) struct Subscription {
    pub(super) told: mpsc::Receiver<Told>,
    /// Its process in the history.
    pub process: u64,
    pub compacted: Option<u64>,
}

impl Subscription {
    pub(super) fn new(process: u64) -> (Teller, Self) {
        let (teller, told) = mpsc::channel(MAX_WAITING);
        (teller, Self { told, process, compacted: None })
    }

    /// The next event. `None`: it has ended.
    pub async fn next(&mut self) -> Option<Entry> {
        match self.told.recv().await? {
            Told::Event(entry) => return Some(entry),
            Told::Compacted(position) => self.compacted = Some(position),
        }
        None
    }
}

/// A subscription as the reader of the program's output sees it, until it ends.
#[derive(Debug)]
pub(super) struct Stream {
    pub teller: Teller,
    has_ok: bool,
}

/// What one line of a subscription means.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Meaning {
    /// The answer to the request, unless that has one already.
    pub answer: Json,
    pub told: Option<Told>,
    pub is_end: bool,
}

impl Stream {
    pub fn new(teller: Teller) -> Self {
        Self { teller, has_ok: false }
    }

    /// The error says what was expected instead.
    pub fn read(&mut self, mut json: Json) -> Result<Meaning, String> {
        match json["type"].as_str() {
            Some("ok") if self.has_ok => {
                Err("expected one `ok`, and \"event\" as the `type` of events".to_owned())
            }
            Some("ok") => {
                self.has_ok = true;
                if let Some(position) = position(&json, "position")? {
                    json["position"] = position.into();
                }
                Ok(Meaning { answer: json, told: None, is_end: false })
            }
            // A driver may call back before its `watch` has returned, so an event confirms as well.
            Some("event") => {
                let value = json.get("value").ok_or("expected a `value`, or null if the key has none")?;
                let value = Value::from_json(&words::as_written(value)?);
                let event = Entry { value, offset: position(&json, "position")?, ts: None };
                Ok(Meaning { answer: json!({ "type": "ok" }), told: Some(Told::Event(event)), is_end: false })
            }
            Some("fail" | "info") => {
                let told = position(&json, "compacted")?.map(Told::Compacted);
                if let (Some(Told::Compacted(position)), Json::Null) = (&told, &json["error"]) {
                    json["error"] = format!("the events up to {position} are compacted").into();
                }
                Ok(Meaning { answer: json, told, is_end: true })
            }
            _ => Err("expected \"ok\", \"event\" or \"fail\" as its `type`".to_owned()),
        }
    }
}

fn position(json: &Json, name: &str) -> Result<Option<u64>, String> {
    match Number::from_json(&words::with_numbers(&json[name])) {
        Some(Number::Int(position @ 0..)) => Ok(Some(position.unsigned_abs())),
        _ if json[name].is_null() => Ok(None),
        _ => Err(format!("expected an integer from 0 to 2^63 - 1 as its `{name}`")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stream() -> Stream {
        Stream::new(Subscription::new(0).0)
    }

    #[test]
    fn an_event_may_come_before_the_ok() {
        let mut stream = stream();
        let first = stream.read(json!({"type": "event", "value": "17", "position": "42"})).unwrap();
        let event = Entry { value: Value::int(17), offset: Some(42), ts: None };
        assert_eq!(
            first,
            Meaning { answer: json!({"type": "ok"}), told: Some(Told::Event(event)), is_end: false }
        );
        assert!(stream.read(json!({"type": "ok"})).is_ok());
        assert!(stream.read(json!({"type": "ok", "value": 18})).unwrap_err().contains("one `ok`"));
    }

    #[test]
    fn an_end_may_say_what_is_gone() {
        let end = stream().read(json!({"type": "fail", "compacted": 57.0})).unwrap();
        assert_eq!((end.told, end.is_end), (Some(Told::Compacted(57)), true));
        let end = stream().read(json!({"type": "info"})).unwrap();
        assert_eq!((end.told, end.is_end), (None, true));
    }

    #[test]
    fn mistakes_say_what_was_expected() {
        for (line, expected) in [
            (json!({"type": "event"}), "a `value`"),
            (json!({"type": "event", "value": "b'17'"}), "as it was written"),
            (json!({"type": "event", "value": 17, "position": -1}), "`position`"),
            (json!({"type": "ok", "position": "1-0"}), "`position`"),
            (json!({"type": "fail", "compacted": true}), "`compacted`"),
            (json!({"type": "change"}), "`type`"),
        ] {
            assert!(stream().read(line).unwrap_err().contains(expected), "{expected}");
        }
    }
}
