//! The state machine of registers, logs and transactions.

use std::collections::HashMap;

use serde_json::{Map, Value as Json, json};

use super::bug::Bug;
use super::wire::{KEY_MISSING, PRECONDITION_FAILED, error, unsupported};

/// The most messages of one log in an answer.
const MAX_POLLED: usize = 10;

#[derive(Default)]
pub struct State {
    bug: Option<Bug>,
    /// Registers, and lists.
    values: HashMap<Json, Json>,
    logs: HashMap<String, Vec<Json>>,
    committed: HashMap<String, u64>,
}

impl State {
    pub fn new(bug: Option<Bug>) -> Self {
        Self { bug, ..Self::default() }
    }

    /// Returns the body of the reply.
    pub fn perform(&mut self, request: &Json) -> Json {
        let key = &request["key"];
        let offsets = request["offsets"].as_object().into_iter().flatten();
        let offsets = offsets.map(|(key, offset)| (key, offset.as_u64().unwrap_or(0)));
        match (request["type"].as_str().unwrap_or_default(), self.values.get(key)) {
            ("read" | "cas", None) => error(KEY_MISSING, "the key has no value"),
            ("read", Some(value)) => json!({ "value": value }),
            ("cas", Some(value)) if *value != request["from"] => {
                error(PRECONDITION_FAILED, &format!("the value is {value}"))
            }
            (kind @ ("write" | "cas"), _) => {
                self.values.insert(key.clone(), request[if kind == "cas" { "to" } else { "value" }].clone());
                json!({})
            }
            ("txn", _) => {
                json!({ "txn": self.transact(request["txn"].as_array().map_or(&[], Vec::as_slice)) })
            }
            ("send", _) => {
                let log = self.logs.entry(key.as_str().unwrap_or_default().to_owned()).or_default();
                log.push(request["msg"].clone());
                json!({ "offset": log.len() - 1 })
            }
            ("poll", _) => {
                json!({ "msgs": offsets.map(|(key, from)| (key.clone(), self.poll(key, from))).collect::<Map<_, _>>() })
            }
            ("commit_offsets", _) => {
                for (key, offset) in offsets {
                    let committed = self.committed.entry(key.clone()).or_default();
                    *committed = offset.max(*committed);
                }
                json!({})
            }
            ("list_committed_offsets", _) => {
                let keys = request["keys"].as_array().into_iter().flatten().filter_map(Json::as_str);
                json!({ "offsets": keys.filter_map(|key| Some((key, *self.committed.get(key)?))).collect::<Json>() })
            }
            _ => unsupported(request),
        }
    }

    fn poll(&self, key: &str, from: u64) -> Json {
        let from = usize::try_from(from).unwrap_or(usize::MAX);
        let from = from.saturating_add(usize::from(self.bug == Some(Bug::PollSkips)));
        let messages = self.logs.get(key).into_iter().flatten().enumerate();
        messages.skip(from).take(MAX_POLLED).map(|message| json!(message)).collect()
    }

    fn transact(&mut self, steps: &[Json]) -> Vec<Json> {
        let mut written: HashMap<Json, Json> = HashMap::new();
        let mut done = Vec::new();
        for step in steps {
            let (action, key, value) = (&step[0], &step[1], &step[2]);
            let (stored, own) = (self.values.get(key), written.get(key));
            if action == "r" {
                done.push(json!([
                    action,
                    key,
                    own.filter(|_| self.bug != Some(Bug::HidesOwnWrites)).or(stored)
                ]));
                continue;
            }
            let list = own.or(stored).and_then(Json::as_array).into_iter().flatten();
            let new = if action == "append" { list.chain([value]).cloned().collect() } else { value.clone() };
            written.insert(key.clone(), new);
            done.push(step.clone());
        }
        self.values.extend(written);
        done
    }
}
