//! The inputs and outputs of a `kafka` load that are about several logs: `{"k1": 3}` and `{"k1": [[3, 9], [4, 5]]}`.
//!
//! Many languages write an empty map or list as null, so null stands for them.

use std::collections::BTreeMap;
use std::sync::Arc;

use histories::history::{Number, Value};
use serde_json::Value as Json;

/// An offset for each key.
pub type Offsets = BTreeMap<Arc<str>, i64>;

/// For each key, messages with their offsets, in the order of the answer.
pub type Polled = BTreeMap<Arc<str>, Vec<(i64, Value)>>;

/// `None` if `value` has another form.
pub fn offsets(value: &Value) -> Option<Offsets> {
    by_key(value, whole)
}

/// `None` if `value` has another form.
pub fn polled(value: &Value) -> Option<Polled> {
    let message = |pair: &Json| match pair.as_array()?.as_slice() {
        [offset, message] => Some((whole(offset)?, Value::from_json(message))),
        _ => None,
    };
    by_key(value, |list| list.as_array()?.iter().map(message).collect())
}

pub(crate) fn to_value(offsets: &Offsets) -> Value {
    Value::from_json(&offsets.iter().map(|(key, offset)| (&**key, *offset)).collect())
}

/// The highest offset of each key that has messages.
pub(crate) fn highest(output: &Value) -> Offsets {
    let logs = polled(output).unwrap_or_default().into_iter();
    logs.filter_map(|(key, messages)| Some((key, messages.iter().map(|(offset, _)| *offset).max()?)))
        .collect()
}

/// The offset that a `send` returned.
pub fn offset(value: &Value) -> Option<i64> {
    if let Value::Number(Number::Int(offset)) = value { Some(*offset) } else { None }
}

fn whole(json: &Json) -> Option<i64> {
    offset(&Value::from_json(json))
}

fn by_key<T>(value: &Value, read: impl Fn(&Json) -> Option<T>) -> Option<BTreeMap<Arc<str>, T>> {
    match value.to_json() {
        Json::Null => Some(BTreeMap::new()),
        Json::Object(members) => {
            let given = members.iter().filter(|(_, member)| !member.is_null());
            given.map(|(key, member)| Some((key.as_str().into(), read(member)?))).collect()
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn null_is_empty_and_other_forms_are_refused() {
        let value = |text: &str| Value::Json(text.into());
        let answer = value(r#"{"k1":[[3,9],[7,"x"]],"k2":[],"k3":null}"#);
        assert_eq!(to_value(&highest(&answer)), value(r#"{"k1":7}"#));
        assert_eq!(
            (polled(&Value::Nil), offsets(&value(r#"{"k1":null}"#))),
            (Some([].into()), Some([].into()))
        );
        for wrong in ["[]", r#"{"k1":[3,9]}"#, r#"{"k1":[["3",9]]}"#, r#"{"k1":[[3,9,1]]}"#] {
            assert_eq!(polled(&value(wrong)), None, "{wrong}");
        }
        assert_eq!(offsets(&value(r#"{"k1":1.5}"#)), None);
    }
}
