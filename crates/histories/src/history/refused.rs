//! What a node may have although an answer does not show it: keys that it refused to read, which a snapshot that was made of
//! reads lacks, and entries of its log that it does not call committed.

use serde_json::Value as Json;

pub use super::model::RefusedKeys;
use super::{History, Value};

/// The member of a snapshot's recorded `fields` with these keys and the answers to their reads.
pub const MEMBER: &str = "/refused";

/// The same, if the node did not say that another one is to be asked, nor that it cannot be read like this.
pub const DECLINED: &str = "/declined";

/// The member of a log's recorded `fields` with the values of the entries that are not committed.
pub const UNCOMMITTED: &str = "/uncommitted";

/// Moves these members from `answers`, each with the position of its operation, to [`History::refused`] and
/// [`History::uncommitted`].
pub(super) fn take(history: &mut History, answers: &mut Vec<(usize, Json)>) {
    for (place, fields) in answers.iter_mut() {
        let Some(fields) = fields.as_object_mut() else { continue };
        let index = history.ops[*place].index;
        for member in [MEMBER, DECLINED] {
            let Some(Json::Object(refused)) = fields.remove(member) else { continue };
            let told =
                refused.into_iter().filter_map(|(key, answer)| Some((key.into(), answer.as_str()?.into())));
            history.refused.insert(index, told.collect());
            if member == DECLINED {
                history.declined.insert(index);
            }
        }
        if let Some(Json::Array(values)) = fields.remove(UNCOMMITTED) {
            history.uncommitted.insert(index, values.iter().map(Value::from_json).collect());
        }
    }
    answers.retain(|(_, fields)| fields.as_object().is_none_or(|fields| !fields.is_empty()));
}
