//! The members of an answer that may be the version of its value. Which of them are is determined after the run: see
//! `history::spelling`.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json_borrow::{Map, Value as Json};

use histories::history::recorder::string_json;

/// The most members of one answer that are recorded.
const MAX_MEMBERS: usize = 16;
/// The longest name or text, in bytes.
const MAX_BYTES: usize = 64;
/// The greatest depth: `version.clock` has 2.
const MAX_DEPTH: usize = 2;
/// Names that are no versions.
const EXCLUDED: [&str; 4] = ["key", "value", "val", "error"];

/// The numbers and short texts in the object `json`, as the text of an object; `None` if there are none.
pub(super) fn of(json: &Json<'_>) -> Option<String> {
    let mut left = MAX_MEMBERS;
    serde_json::to_string(&within(json.as_object()?, MAX_DEPTH, &mut left)?).ok()
}

/// The text of an object with the fields of each key; `None` if there are none. Of a key that is repeated the last ones count.
pub(crate) fn by_key(fields: Vec<(Arc<str>, String)>) -> Option<String> {
    let mut text = Vec::new();
    for (key, fields) in BTreeMap::from_iter(fields) {
        text.push(if text.is_empty() { b'{' } else { b',' });
        string_json(&mut text, &key);
        text.push(b':');
        text.extend_from_slice(fields.as_bytes());
    }
    String::from_utf8(text).ok().filter(|text| !text.is_empty()).map(|text| text + "}")
}

fn within<'j>(members: &'j Map<'j>, depth: usize, left: &mut usize) -> Option<Json<'j>> {
    let mut kept = Map::default();
    for (name, json) in members.iter() {
        if name.len() > MAX_BYTES || EXCLUDED.contains(&name) {
            continue;
        }
        if let Some(json) = short(json, depth - 1, left) {
            kept.insert(name, json);
        }
    }
    (!kept.is_empty()).then_some(Json::Object(kept))
}

fn short<'j>(json: &'j Json<'j>, depth: usize, left: &mut usize) -> Option<Json<'j>> {
    match json {
        Json::Object(members) if depth > 0 => within(members, depth, left),
        // `[9, "B"]`: all elements or none, so that their indices stay the same.
        Json::Array(list) if depth > 0 && (1..=3).contains(&list.len()) => {
            list.iter().map(|json| short(json, 0, left)).collect::<Option<_>>().map(Json::Array)
        }
        Json::Number(_) | Json::Str(_) if *left > 0 => {
            *left -= 1;
            let fits = json.as_str().is_none_or(|text| text.len() <= MAX_BYTES);
            fits.then(|| json.clone())
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Map, Value as Json, json};

    use super::{MAX_MEMBERS, by_key};

    fn of(json: &Json) -> Option<Json> {
        super::of(&json.into()).map(|text| serde_json::from_str(&text).unwrap())
    }

    #[test]
    fn the_last_fields_of_a_repeated_key_count() {
        let fields = [("k\"", "{}"), ("k1", "{\"ts\":1}"), ("k1", "{\"ts\":2}")];
        let text = by_key(fields.map(|(key, fields)| (key.into(), fields.to_owned())).into());
        assert_eq!(text.as_deref(), Some(r#"{"k\"":{},"k1":{"ts":2}}"#));
        assert_eq!(by_key(Vec::new()), None);
    }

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
