//! Locates a value in a response, in protocol file notation.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use regex::Regex;
use serde_json::Value as Json;

/// The location of `value` in `body`, a response for `key`: a JSON pointer, or `re:` and a regex independent of the
/// words from `varying`.
pub(super) fn find(
    body: &str,
    key: &str,
    value: &str,
    varying: impl FnOnce() -> Vec<String>,
) -> Option<String> {
    match serde_json::from_str::<Json>(body) {
        Ok(json) => match pointer(&json, value).or_else(|| in_base64(&json, value))? {
            place if !place.split('/').any(|name| name == escaped(key)) => Some(place),
            // The key is the field name: `{"k1": 17}`. Supported only if it is the sole field.
            place => {
                let is_alone = json.as_object().is_some_and(|members| members.len() == 1);
                let only = r#"re:^\s*\{\s*"[^"]*"\s*:\s*"?(.*?)"?\s*\}\s*$"#;
                (is_alone && place == format!("/{}", escaped(key))).then(|| only.to_owned())
            }
        },
        Err(_) => {
            let around = around(body, value)?;
            let varying = varying();
            let others: Vec<&str> = varying.iter().map(String::as_str).chain([key]).collect();
            Some(in_line(around, &others))
        }
    }
}

/// What is before and after `value` in the line that has it.
fn around<'t>(text: &'t str, value: &str) -> Option<(&'t str, &'t str)> {
    text.lines().find(|line| words(line).any(|(_, word)| word == value))?.split_once(value)
}

/// The location of a value between two strings, in which the words `others` may vary.
fn in_line((before, after): (&str, &str), others: &[&str]) -> String {
    format!("re:(?m)^{}(.+?){}$", pattern(before, others), pattern(after, others))
}

/// The location of the first field whose name and value satisfy `is_it`.
pub(super) fn member(json: &Json, is_it: &dyn Fn(&str, &Json) -> bool) -> Option<String> {
    json.as_object()?.iter().find_map(|(name, value)| {
        let below = if is_it(name, value) { String::new() } else { member(value, is_it)? };
        Some(format!("/{}{below}", escaped(name)))
    })
}

/// For a response with all keys: the locations of the map or list, and of key and value in an entry, by protocol file key.
pub(super) fn among_all(body: &str, key: &str, value: &str) -> Option<Vec<(&'static str, String)>> {
    fn search(json: &Json, key: &str, value: &str) -> Option<Vec<(&'static str, String)>> {
        let below = |(name, json): (String, &Json)| {
            let mut found = search(json, key, value)?;
            found[0].1.insert_str(0, &format!("/{name}"));
            Some(found)
        };
        match json {
            Json::Object(members) => match members.get(key).and_then(|entry| pointer(entry, value)) {
                Some(place) => Some(vec![("entries", String::new()), ("value", place)]),
                None => members.iter().map(|(name, json)| (escaped(name), json)).find_map(below),
            },
            Json::Array(items) => items.iter().find_map(|item| {
                let (key, value) = (pointer(item, key)?, pointer(item, value)?);
                Some(vec![("entries", String::new()), ("key", key), ("value", value)])
            }),
            _ => None,
        }
    }
    search(&serde_json::from_str(body).ok()?, key, value)
}

/// The locations of the list with an entry containing `value`, and of the value in that entry.
pub(super) fn in_list(body: &str, value: &str) -> Option<(String, String)> {
    fn search(json: &Json, value: &str) -> Option<(String, String)> {
        match json {
            Json::Array(items) => {
                // An entry may be a string that embeds the value, even a JSON string.
                let place = |item: &Json| {
                    pointer(item, value).or_else(|| Some(in_line(around(item.as_str()?, value)?, &[])))
                };
                Some((String::new(), items.iter().find_map(place)?))
            }
            Json::Object(members) => members.iter().find_map(|(name, member)| {
                let (list, place) = search(member, value)?;
                Some((format!("/{}{list}", escaped(name)), place))
            }),
            _ => None,
        }
    }
    search(&serde_json::from_str(body).ok()?, value)
}

/// A regex for lines of `body` with a load message such as `message`; `None` if `body` is JSON.
pub(super) fn in_text(body: &str, message: &str) -> Option<String> {
    if serde_json::from_str::<Json>(body).is_ok() {
        return None;
    }
    let (before, after) = body.lines().find_map(|line| line.split_once(message))?;
    // Columns of a table may be wider in other lines.
    let words = |text: &str| {
        let pattern = pattern(text, &[]);
        pattern.split_whitespace().map(|word| format!(r"{word}\s*")).collect::<Vec<_>>()
    };
    let next = words(after).into_iter().next().unwrap_or_else(|| "$".to_owned());
    Some(format!(r"^\s*{}(?P<value>m\d+\S*?)\s*{next}", words(before).concat()))
}

/// Whether an entry of the list at `list` has nothing at `value`.
pub(super) fn is_missing(body: &str, list: &str, value: &str) -> bool {
    let body: Json = serde_json::from_str(body).unwrap_or_default();
    let entries = body.pointer(list).and_then(Json::as_array);
    let pattern = value.strip_prefix("re:").and_then(|pattern| Regex::new(pattern).ok());
    entries.into_iter().flatten().any(|entry| match &pattern {
        Some(pattern) => !entry.as_str().is_some_and(|entry| pattern.is_match(entry)),
        None => entry.pointer(value).is_none_or(Json::is_null),
    })
}

/// The location of `value` encoded as base64.
fn in_base64(json: &Json, value: &str) -> Option<String> {
    Some(format!("base64:{}", pointer(json, &BASE64_STANDARD.encode(value))?))
}

fn escaped(name: &str) -> String {
    name.replace('~', "~0").replace('/', "~1")
}

fn pointer(json: &Json, value: &str) -> Option<String> {
    match json {
        Json::Object(members) => members
            .iter()
            .find_map(|(name, member)| Some(format!("/{}{}", escaped(name), pointer(member, value)?))),
        Json::Array(items) => {
            items.iter().enumerate().find_map(|(at, item)| Some(format!("/{at}{}", pointer(item, value)?)))
        }
        Json::String(text) => (text == value).then(String::new),
        Json::Number(number) => (number.to_string() == value).then(String::new),
        Json::Null | Json::Bool(_) => None,
    }
}

/// The whole numbers in a text, each with its byte offset.
pub(super) fn numbers(text: &str) -> Vec<(usize, u64)> {
    words(text).filter_map(|(at, word)| Some((at, word.parse().ok()?))).collect()
}

/// The words of a text, each with its byte offset.
pub(super) fn words(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let parts = text.split_inclusive(|c: char| !c.is_alphanumeric()).scan(0, |at, part| {
        *at += part.len();
        Some((*at - part.len(), part.trim_end_matches(|c: char| !c.is_alphanumeric())))
    });
    parts.filter(|(_, word)| !word.is_empty())
}

/// `text` as a TOML string, without escapes if possible.
pub(super) fn quoted(text: &str) -> String {
    match text.contains(['\'', '\n']) {
        true => toml::Value::from(text).to_string(),
        false if text.contains(['"', '\\']) => format!("'{text}'"),
        false => format!("\"{text}\""),
    }
}

/// A regular expression for texts that differ from `text` only in numbers and in the words of `others`.
pub(super) fn pattern(text: &str, others: &[&str]) -> String {
    let mut out = String::new();
    let mut rest = text;
    let is_apart = |letter: Option<char>| letter.is_none_or(|letter| !letter.is_alphanumeric());
    while let Some(letter) = rest.chars().next() {
        let begins_word = is_apart(text[..text.len() - rest.len()].chars().next_back());
        let is_next = |other: &&&str| {
            let after = rest.strip_prefix(**other).filter(|_| begins_word && !other.is_empty());
            after.is_some_and(|after| is_apart(after.chars().next()))
        };
        if let Some(other) = others.iter().find(is_next) {
            out.push_str("\\S+");
            rest = &rest[other.len()..];
        } else if letter.is_ascii_digit() {
            out.push_str("\\d+");
            rest = rest.trim_start_matches(|c: char| c.is_ascii_digit());
        } else {
            out.push_str(&regex::escape(letter.encode_utf8(&mut [0; 4])));
            rest = &rest[letter.len_utf8()..];
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_whole_words() {
        assert_eq!(numbers("VALUE k1 17\nrev=4 by n3"), [(9, 17), (16, 4)]);
    }

    #[test]
    fn a_pattern_replaces_whole_words() {
        assert_eq!(pattern("SAID by A 17", &["A", ""]), r"SAID by \S+ \d+");
    }

    #[test]
    fn a_message_is_found_in_a_list() {
        let place = |body: &str| in_list(body, "m1");
        let found = |list: &str, value: &str| Some((list.to_owned(), value.to_owned()));
        assert_eq!(place(r#"["m0", "m1"]"#), found("", ""));
        assert_eq!(place(r#"{"node": "m1", "log": [{"id": 1, "text": "m1"}]}"#), found("/log", "/text"));
        assert_eq!(place(r#"{"message": "m1"}"#), None);
        let as_text = r#"{"log": ["{\n \"id\": 1,\n \"text\": \"m1\"}"]}"#;
        assert_eq!(place(as_text), found("/log", r#"re:(?m)^ "text": "(.+?)"\}$"#));
        assert!(!is_missing(as_text, "/log", &place(as_text).unwrap().1));
    }

    #[test]
    fn messages_are_found_in_a_table() {
        let table = "id │ message  │ at\n  9 │ m8       │ 12:30\n 10 │ m9 │ 12:31\n 11 │ m10.xxx │ 12:32\n";
        let pattern = Regex::new(&in_text(table, "m9").unwrap()).unwrap();
        let shown = table.lines().filter_map(|line| Some(pattern.captures(line)?["value"].to_owned()));
        assert_eq!(shown.collect::<Vec<_>>(), ["m8", "m9", "m10.xxx"]);
        let list = Regex::new(&in_text("<li>m9</li>\n<li>m10</li>", "m9").unwrap()).unwrap();
        assert_eq!(&list.captures("<li>m10</li>").unwrap()["value"], "m10");
        assert_eq!((in_text("id │ message", "m9"), in_text(r#"["m9"]"#, "m9")), (None, None));
    }

    #[test]
    fn a_value_is_found_among_those_of_all_keys() {
        let place = |body: &str| {
            let found = among_all(body, "k1", "17")?;
            Some(found.iter().map(|(name, place)| format!("{name}={place}")).collect::<Vec<_>>().join(" "))
        };
        assert_eq!(place(r#"{"k0": 3, "k1": 17}"#).unwrap(), "entries= value=");
        assert_eq!(place(r#"{"data": {"k1": {"v": "17"}}}"#).unwrap(), "entries=/data value=/v");
        assert_eq!(
            place(r#"{"all": [{"id": "k0", "v": 3}, {"id": "k1", "v": 17}]}"#).unwrap(),
            "entries=/all key=/id value=/v"
        );
        assert_eq!(place(r#"{"key": "k1", "value": 17}"#), None);
        assert_eq!(place(r#"{"k0": 17, "k1": 3}"#), None);
    }

    #[test]
    fn a_value_is_found_wherever_it_is() {
        let place = |body: &str| find(body, "k1", "17", Vec::new);
        assert_eq!(place(r#"{"ok": true, "data": {"a/b": ["x", "17"]}}"#).as_deref(), Some("/data/a~1b/1"));
        assert_eq!(place("17").as_deref(), Some(""));
        assert_eq!(place(r#"[{"Key": "k1", "Value": "MTc="}]"#).as_deref(), Some("base64:/0/Value"));
        assert_eq!(place(r#"{"value": 170}"#), None);
        assert_eq!(place(r#"{"k1": 17, "k2": 18}"#), None, "another key would have another place");
        for alone in [r#"{"k1": 17}"#, r#"{"k1":"17"}"#] {
            let said = place(alone).unwrap();
            let regex = Regex::new(said.strip_prefix("re:").unwrap()).unwrap();
            assert_eq!(&regex.captures(alone).unwrap()[1], "17");
        }
        assert_eq!(place("VALUE 170"), None);
        let said = place("VALUE k1 = 17 (version 3)").unwrap();
        let regex = Regex::new(said.strip_prefix("re:").unwrap()).unwrap();
        assert_eq!(&regex.captures("OK\nVALUE k2 = 18 (version 44)").unwrap()[1], "18");
        assert!(!regex.is_match("no such key"));
        let said = find("17;v=3;by=A;crc=fa", "k1", "17", || vec!["A".into(), "fa".into()]).unwrap();
        let regex = Regex::new(said.strip_prefix("re:").unwrap()).unwrap();
        assert_eq!(&regex.captures("18;v=20;by=B;crc=c0").unwrap()[1], "18");
    }
}
