//! The members of an answer that may be the version of its value. Which of them are is determined after the run: see
//! `history::spelling`.

use serde_json::{Map, Value as Json};

/// The most members of one answer that are recorded.
const MAX_MEMBERS: usize = 16;
/// The longest name or text, in bytes.
const MAX_BYTES: usize = 64;
/// The greatest depth: `version.clock` has 2.
const MAX_DEPTH: usize = 2;
/// Names that are no versions.
const EXCLUDED: [&str; 4] = ["key", "value", "val", "error"];

/// The numbers and short texts in the object `json`; `None` if there are none.
pub(super) fn of(json: &Json) -> Option<Json> {
    let mut left = MAX_MEMBERS;
    let kept = within(json.as_object()?, MAX_DEPTH, &mut left);
    (!kept.is_empty()).then_some(Json::Object(kept))
}

fn within(members: &Map<String, Json>, depth: usize, left: &mut usize) -> Map<String, Json> {
    let mut kept = Map::new();
    for (name, json) in members {
        if name.len() > MAX_BYTES || EXCLUDED.contains(&name.as_str()) {
            continue;
        }
        if let Some(json) = short(json, depth - 1, left) {
            kept.insert(name.clone(), json);
        }
    }
    kept
}

fn short(json: &Json, depth: usize, left: &mut usize) -> Option<Json> {
    match json {
        Json::Object(members) if depth > 0 => {
            Some(within(members, depth, left)).filter(|kept| !kept.is_empty()).map(Json::Object)
        }
        // `[9, "B"]`: all elements or none, so that their indices stay the same.
        Json::Array(list) if depth > 0 && (1..=3).contains(&list.len()) => {
            list.iter().map(|json| short(json, 0, left)).collect::<Option<_>>().map(Json::Array)
        }
        Json::Number(_) | Json::String(_) if *left > 0 => {
            *left -= 1;
            let fits = json.as_str().is_none_or(|text| text.len() <= MAX_BYTES);
            fits.then(|| json.clone())
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn numbers_and_short_texts_are_recorded() {
        let answer = json!({
            "ok": true, "key": "k1", "value": {"ts": 1}, "clock": 9, "node": "B", "peers": ["a", "b", "c", "d"],
            "version": {"ts": 9, "by": {"id": "B"}}, "at": [9, "B"], "log": "x".repeat(99),
        });
        assert_eq!(of(&answer), Some(json!({"clock": 9, "node": "B", "version": {"ts": 9}, "at": [9, "B"]})));
        assert_eq!(of(&json!({"ok": true, "value": 3})), None);
        assert_eq!(of(&json!(17)), None);
        let many: Map<String, Json> = (0..1000).map(|place| (format!("m{place}"), json!(place))).collect();
        assert_eq!(of(&Json::Object(many)).unwrap().as_object().unwrap().len(), MAX_MEMBERS);
    }
}
