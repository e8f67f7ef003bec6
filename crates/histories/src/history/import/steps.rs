//! What the steps of a transaction look like: `[[:r :x nil] [:w :y 2] …]`.

use serde_json::Value as Json;

pub(super) fn is_step(step: &Json) -> bool {
    step.as_array().is_some_and(|parts| parts.len() == 3 && parts[0].is_string()) || is_short_read(step)
}

/// `[:r :x]`
fn is_short_read(step: &Json) -> bool {
    match step.as_array().map(Vec::as_slice) {
        Some([Json::String(verb), _]) => matches!(verb.trim_start_matches(':'), "r" | "read"),
        _ => false,
    }
}

/// The steps of a value, which may have a key before them; `None` if it is no transaction.
pub(super) fn steps(value: &Json) -> Option<&[Json]> {
    fn all(value: &Json) -> Option<&[Json]> {
        value.as_array().map(Vec::as_slice).filter(|steps| steps.iter().all(is_step))
    }
    all(value).or_else(|| all(&value.as_array().filter(|pair| pair.len() == 2)?[1]))
}

/// An invoked transaction with nil in each read that has no value yet; `None` if it has no such read.
pub(super) fn with_reads_of_nil(value: &Json) -> Option<Json> {
    let steps = value.as_array().filter(|steps| steps.iter().any(is_short_read))?;
    let whole = |step: &Json| match is_short_read(step) {
        true => Json::Array(vec![step[0].clone(), step[1].clone(), Json::Null]),
        false => step.clone(),
    };
    Some(steps.iter().map(whole).collect())
}
