//! Checks that discovered requests distinguish keys. Many programs accept unintended requests: one that stores any body
//! under its path has a single key for `POST /key`.

use std::sync::Arc;

use super::search::{EFFECT_LIMIT, OperationTable, ProtocolSearch, SLOW_LIMIT};
use super::{RETRY_INTERVAL, Running};
use clients::client::{Protocol, Request};
use histories::history::{Outcome, Value};
use loads::register::{READ, WRITE};

/// How many keys to try, as a sharded node may reject some.
pub(super) const MAX_REFUSED: u32 = 10;

/// Whether `read` returns the right values for `known` and a second key, and neither for an unwritten key.
/// `None`: it does not return the values. `fresh` yields an unused key and value.
pub(super) fn are_keys_distinct(
    (system, node): (&Running, usize),
    (protocol, read): (&Arc<Protocol>, &str),
    known: (&str, Value),
    mut fresh: impl FnMut() -> (String, Value),
) -> Option<bool> {
    let ask = |f: &str, key: &str, value: &Value| {
        system.ask(node, protocol, &Request::new(f, key, value), SLOW_LIMIT).0
    };
    let shown = |key: &str| Some(ask(read, key, &Value::Nil)).filter(|answer| answer.outcome == Outcome::Ok);
    let shows = |key: &str, value: &Value| shown(key).is_some_and(|answer| answer.value == *value);
    for _ in 0..MAX_REFUSED {
        let (key, value) = fresh();
        ask(WRITE.name, &key, &value);
        let patience = system.allow(EFFECT_LIMIT);
        while !shows(&key, &value) && !patience.is_over() {
            if shows(&key, &known.1) {
                return Some(false);
            }
            std::thread::sleep(RETRY_INTERVAL);
        }
        if !shows(known.0, &known.1) {
            return shows(known.0, &value).then_some(false);
        }
        if shows(&key, &value) {
            let (unwritten, _) = fresh();
            return Some(![&value, &known.1].into_iter().any(|value| shows(&unwritten, value)));
        }
    }
    None
}

impl ProtocolSearch<'_> {
    /// Whether these requests distinguish keys. `key` already holds `value`.
    pub(super) fn are_distinct(
        &mut self,
        write: &OperationTable,
        read: &OperationTable,
        (key, value): (&str, i64),
    ) -> bool {
        let Some(protocol) = self.parsed(&[(WRITE.name, write), (READ.name, read)]) else { return false };
        let place = (self.system, self.node);
        let are_distinct = are_keys_distinct(place, (&protocol, READ.name), (key, Value::int(value)), || {
            let (key, value) = self.fresh();
            (key, Value::int(value))
        });
        self.has_one_key |= are_distinct == Some(false);
        are_distinct == Some(true)
    }
}
