//! Members of an answer that a protocol does not use.

use serde_json::Value as Json;

use super::answer::place::{Place, Pointer};
use super::protocol::Protocol;

const MAX_DEPTH: usize = 3;

impl Protocol {
    /// Members of an answer to `f` that the protocol does not use, as JSON pointers. Lists, booleans and `known`
    /// values, such as the requested key, are left out.
    pub fn unused(&self, f: &str, answer: &str, known: &[&str]) -> Vec<String> {
        // An answer with all keys would list the other keys as unused.
        let operation = self.operation(f).filter(|operation| operation.answer_format.entries.is_empty());
        let Some(operation) = operation else { return Vec::new() };
        let Ok(json) = serde_json::from_str(answer) else { return Vec::new() };
        let used: Vec<&Pointer> =
            operation.answer_format.outer_places().flatten().flat_map(Place::pointers).collect();
        let mut found = Vec::new();
        walk(&json, &mut Vec::new(), &mut |path, leaf| {
            let text = leaf.as_str().map_or_else(|| leaf.to_string(), str::to_owned);
            let is_known = known.contains(&text.as_str());
            let is_used = path.is_empty() || used.iter().any(|pointer| pointer.contains(path));
            if (leaf.is_number() || leaf.is_string()) && !is_known && !is_used {
                found.push(format!("/{}", path.join("/")));
            }
        });
        found
    }
}

/// Calls `each` with every scalar member and its path.
fn walk<'j>(json: &'j Json, path: &mut Vec<&'j str>, each: &mut impl FnMut(&[&str], &Json)) {
    match json {
        Json::Object(members) if path.len() < MAX_DEPTH => {
            for (name, member) in members {
                path.push(name);
                walk(member, path, each);
                path.pop();
            }
        }
        Json::Object(_) | Json::Array(_) => {}
        leaf => each(path, leaf),
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn unused_members_are_found() {
        let text = r#"
            [read]
            path = "/get?key={{ key }}"
            value = ["/value", "/version/at"]
            role = "/role"
            [[read.answer]]
            at = "/found"
            equals = 0
            outcome = "miss"
        "#;
        let protocol = Protocol::parse(text, Path::new("p.toml"), "p").unwrap();
        let answer = r#"{"key": "k1", "value": 3, "role": "x", "found": 1, "ok": true, "rev": 7, "version": {"at": 1, "by": "A"}}"#;
        assert_eq!(protocol.unused("read", answer, &["k1"]), ["/rev", "/version/by"]);
        assert_eq!(protocol.unused("read", "17", &[]), [""; 0]);
        assert_eq!(protocol.unused("read", "no JSON", &[]), [""; 0]);
    }
}
