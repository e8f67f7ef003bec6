//! Clients that have names. Checks know processes by number, so each gets one that no other process has.

use serde_json::Value as Json;

use crate::history::calls::Calls;
use crate::history::hash::{FastMap, FastSet};

/// The most names that the note lists.
const MAX_LISTED: usize = 20;

/// The key of a named client among the open operations is this plus its place among the names.
pub(super) const NAMED: u64 = 1 << 32;

#[derive(Default)]
pub(super) struct Names {
    /// As JSON, in the order of their first events.
    names: Vec<String>,
    places: FastMap<String, u32>,
    /// The calls of named clients. Their `process` is a place among the names until [`Names::number`].
    pub(super) calls: Vec<u32>,
}

impl Names {
    /// The key of this client among the open operations, if it has invoked any.
    pub(super) fn find(&self, name: &Json) -> Option<u64> {
        self.places.get(&name.to_string()).map(|place| NAMED + u64::from(*place))
    }

    pub(super) fn add(&mut self, name: &Json) -> u64 {
        let place = self.places.entry(name.to_string()).or_insert_with_key(|name| {
            self.names.push(name.clone());
            self.names.len() as u32 - 1
        });
        NAMED + u64::from(*place)
    }

    /// A client's number or name.
    pub(super) fn show(&self, client: u64) -> String {
        client
            .checked_sub(NAMED)
            .map_or_else(|| client.to_string(), |place| self.names[place as usize].clone())
    }

    /// Gives the named clients their numbers, and says which in a note.
    pub(super) fn number(&self, calls: &mut Calls) {
        if self.calls.is_empty() {
            return;
        }
        let numbered = (0..).zip(&calls.calls).filter(|(at, _)| self.calls.binary_search(at).is_err());
        let taken: FastSet<u32> = numbered.map(|(_, call)| call.process).collect();
        let numbers: Vec<u32> = (0..).filter(|free| !taken.contains(free)).take(self.names.len()).collect();
        for at in &self.calls {
            let call = &mut calls.calls[*at as usize];
            call.process = numbers[call.process as usize];
        }
        let listed = numbers.iter().zip(&self.names).take(MAX_LISTED);
        let listed: Vec<String> = listed.map(|(number, name)| format!("p{number} is {name:.60}")).collect();
        let more = if self.names.len() > MAX_LISTED { ", and so on" } else { "" };
        calls.notes.push(format!("clients are numbered as they appear: {}{more}", listed.join(", ")));
    }
}
