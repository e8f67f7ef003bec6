//! Answers with several values of one key. A store that keeps concurrent writes side by side shows a set, in any order; one
//! that shows earlier values, too, has the newest first. The protocol's place names the first one in either case.
//!
//! A set is recognised where the same values were shown in different orders. Then all answers with several values get them
//! all as their value, sorted: it is no write's, so that no check takes a part of the set for the newest write.

use serde_json::Value as Json;

use crate::history::hash::FastMap;
use crate::history::{History, Value};

/// The member of the recorded `fields` with all values, in the order of the answer.
pub const MEMBER: &str = "/values";

/// The index of an operation, the key if it is a snapshot, and the values in the order of the answer.
pub(super) type Siblings = (usize, Option<String>, Vec<Json>);

/// Takes these members out of `answers`.
pub(super) fn take_all(answers: &mut Vec<(usize, Json)>) -> Vec<Siblings> {
    let mut lists: Vec<Siblings> = Vec::new();
    for (place, fields) in answers.iter_mut() {
        lists.extend(take(fields).map(|list| (*place, None, list)));
        if let Some(Json::Object(reads)) = fields.get_mut("reads") {
            for (key, fields) in reads.iter_mut() {
                lists.extend(take(fields).map(|list| (*place, Some(key.clone()), list)));
            }
            reads.retain(|_, fields| !is_empty(fields));
        }
    }
    if !lists.is_empty() {
        answers.retain(|(_, fields)| !is_empty(fields) && !fields.get("reads").is_some_and(is_empty));
    }
    lists
}

/// `lists`: those of all answers. `history` has the operations from row `first` on.
pub(super) fn apply(history: &mut History, lists: &[Siblings], first: usize) {
    let mut orders: FastMap<String, &Vec<Json>> = FastMap::default();
    let is_set = lists.iter().any(|(_, _, list)| *orders.entry(sorted(list)).or_insert(list) != list);
    for (row, key, list) in lists.iter().filter(|(row, ..)| is_set && *row >= first) {
        let op = &mut history.ops[*row - first];
        let value = match key {
            None => Some(&mut op.value),
            Some(key) => {
                op.snapshot_mut().and_then(|held| held.get_mut(key.as_str())).map(|held| &mut held.value)
            }
        };
        if let Some(value) = value {
            *value = Value::Json(sorted(list).into());
        }
    }
}

fn take(fields: &mut Json) -> Option<Vec<Json>> {
    match fields.as_object_mut()?.remove(MEMBER)? {
        Json::Array(list) => Some(list),
        _ => None,
    }
}

fn is_empty(fields: &Json) -> bool {
    fields.as_object().is_some_and(serde_json::Map::is_empty)
}

fn sorted(list: &[Json]) -> String {
    let mut texts: Vec<String> = list.iter().map(Json::to_string).collect();
    texts.sort_unstable();
    format!("[{}]", texts.join(","))
}
