//! Rules for the answers of gRPC calls, from examples.
//!
//! A refusal usually has the status OK, and its unset fields look like those of an acknowledgement or of a missing key.
//! So only an answer that is like the examples in every field counts as one.

use serde_json::Value as Json;

use crate::place::{self, quoted};
use crate::search::OperationTable;
use clients::client::grpc::STATUS;
use loads::register::READ;

/// Parts of the names of numbers that tell an outcome.
const OUTCOMES: [&str; 8] = ["code", "status", "err", "ret", "result", "success", "ok", "found"];

/// The table of a change with its rules. `done`: acknowledgements. `elsewhere`: the refusals of other nodes. `names`: keys
/// and nodes, which vary.
pub(super) fn change(
    (f, ask): (&str, &OperationTable),
    done: &[Json],
    elsewhere: &[Json],
    names: &[&str],
) -> String {
    let names_leader = |name: &str, json: &Json| {
        let name = name.to_lowercase();
        ["leader", "redirect"].iter().any(|word| name.contains(word))
            && json.as_str().is_some_and(|it| !it.is_empty())
    };
    // A leader that names itself also does so when it has not committed a write in time.
    let is_of_refusals =
        |place: &String| done.iter().all(|done| done.pointer(place).is_none_or(|it| it == ""));
    let leader =
        elsewhere.iter().find_map(|answer| place::member(answer, &names_leader).filter(is_of_refusals));
    // With `leader`, checks allow for a deposed leader's refusal of what it had already replicated.
    let mut text = leader.iter().fold(ask.clone(), |ask, place| ask.with("leader", place.clone())).table(f);
    text += &rule(f, "as the acknowledgements that were seen", &like(done, names, ""), "ok");
    text.extend(leader.map(|place| {
        rule(
            f,
            "it names the node to ask instead",
            &format!("at = {}\nmatches = \".\"", quoted(&place)),
            "fail",
        )
    }));
    text + &rule(f, "any other answer: the outcome is unknown", "status = \"OK\"", "info")
}

/// The table of a read with its rules, from the answer for a key that was `found`, and those for `missing` ones.
pub(super) fn read(ask: &OperationTable, found: &Json, missing: &[Json], names: &[&str]) -> String {
    let value = ask.0.iter().find(|(key, _)| *key == "value").map_or("", |(_, place)| place);
    let condition = match missing.iter().all(|answer| answer[STATUS] == "NOT_FOUND") {
        true => "status = \"NOT_FOUND\"".to_owned(),
        false => like(missing, names, value.rsplit('/').next().unwrap_or_default()),
    };
    let is_flag =
        |name: &str, json: &Json| json == true && missing.iter().all(|answer| answer[name] == false);
    let unset = match place::member(found, &is_flag) {
        Some(flag) => format!("at = {}\nequals = false", quoted(&flag)),
        None => format!("at = {}\nmatches = \"^0?$\"", quoted(value)),
    };
    ask.table(READ.name)
        + &rule(READ.name, "no such key", &condition, "miss")
        + &rule(READ.name, "any other answer without a value", &unset, "fail")
}

fn rule(f: &str, comment: &str, condition: &str, outcome: &str) -> String {
    format!("\n[[{f}.answer]]         # {comment}\n{condition}\noutcome = \"{outcome}\"\n")
}

/// The condition that an answer is like one of `examples`. A number in the field `exact` must be the same.
fn like(examples: &[Json], names: &[&str], exact: &str) -> String {
    // A word with digits that differs between them is an id, as of the request.
    let is_id = |(name, json): &(&String, &Json)| {
        let is_word = |text: &str| text.contains(|it: char| it.is_ascii_digit()) && !text.contains(' ');
        let has_word = examples.iter().any(|example| example[name].as_str().is_some_and(is_word));
        has_word && !tells_outcome(name) && examples.iter().any(|other| other[name] != **json)
    };
    let ids = examples
        .iter()
        .filter_map(Json::as_object)
        .flatten()
        .filter(is_id)
        .filter_map(|(_, json)| json.as_str());
    let names = &Vec::from_iter(ids.chain(names.iter().copied()));
    let mut forms: Vec<String> =
        examples.iter().map(|json| format!("^{}$", form(json, names, exact))).collect();
    forms.dedup();
    format!("body = {}", quoted(&forms.join("|")))
}

fn tells_outcome(field: &str) -> bool {
    OUTCOMES.iter().any(|part| field.to_lowercase().contains(part))
}

fn form(json: &Json, names: &[&str], exact: &str) -> String {
    let Json::Object(members) = json else { return place::pattern(&json.to_string(), names) };
    let member = |(name, json): (&String, &Json)| {
        let tells = name == exact || tells_outcome(name);
        let is_number = json.is_number() || json.as_str().is_some_and(|text| text.parse::<f64>().is_ok());
        let value =
            if tells && is_number { regex::escape(&json.to_string()) } else { form(json, names, exact) };
        format!("{}:{value}", place::pattern(&Json::from(name.as_str()).to_string(), names))
    };
    // A name within a text must not reach into the next field.
    format!(r"\{{{}\}}", members.iter().map(member).collect::<Vec<_>>().join(",")).replace(r"\S+", r#"[^"]+"#)
}

#[cfg(test)]
mod tests {
    use regex::Regex;
    use serde_json::json;

    use super::*;

    #[test]
    fn the_id_of_a_request_may_be_any() {
        let done = ["bac1f", "77e0a"].map(|id| json!({"id": id}));
        assert_eq!(like(&done, &[], ""), r#"body = '^\{"id":"[^"]+"\}$'"#);
    }

    #[test]
    fn a_refusal_is_not_like_a_missing_key() {
        let missing = json!({"key": "key7", "value": 0, "code": 2, "revision": 9, "leader": ""});
        let form = Regex::new(&form(&missing, &["key7"], "value")).unwrap();
        let fits = |field: &str, value: Json| {
            let mut answer = missing.clone();
            answer[field] = value;
            form.is_match(&answer.to_string())
        };
        assert!(fits("key", json!("k1")) && fits("revision", json!(10)));
        for (field, value) in
            [("key", json!("")), ("value", json!(17)), ("code", json!(3)), ("leader", json!("B"))]
        {
            assert!(!fits(field, value), "{field}");
        }
    }
}
