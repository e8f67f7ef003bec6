//! What the completion of a compare-and-set or of a lock says, beyond its type.

use serde_json::Value as Json;

use super::event::Event;
use super::reading::OtherReading;
use crate::history::calls::{Call, Calls, ValueId, output_of_failed_cas};
use crate::history::reader::STALE_TOKEN;
use crate::history::{Outcome, Value};

const UNCLEAR_CAS: &str = "a compare-and-set completes ok with a value that does not show whether it wrote, and that \
                           decides here: record it as fail if it did not write, and with its pair if it did";

/// Whether an operation that completes `ok` with `false` did not take effect. A compare-and-set of booleans may also
/// have returned its old or new value.
pub(super) fn is_refusal(f: &str, input: &Value) -> bool {
    match f {
        "cas" => !input.to_json().as_array().is_some_and(|pair| pair.contains(&Json::Bool(false))),
        _ => matches!(f, "acquire" | "lock" | "release" | "unlock"),
    }
}

/// The [output](Call::output) of a compare-and-set that failed. Old logs of other tools have the error in place of the
/// value.
pub(super) fn failure_of_cas(event: &Event, is_ours: bool) -> Value {
    let error = Some(event.value).filter(|value| value.is_string() && !is_ours).or(event.error);
    output_of_failed_cas(error.map(Json::to_string).as_deref())
}

/// The [output](Call::output) of a write that failed in another tool's history. Under a lock, an error may be that of an outage.
pub(super) fn failure_of_write(event: &Event, calls: &Calls) -> Value {
    let has_lock = || calls.functions.iter().any(|name| matches!(&**name, "acquire" | "lock"));
    match event.error {
        Some(error) if !error.is_null() && error != STALE_TOKEN && has_lock() => Value::Text("error".into()),
        _ => Value::Nil,
    }
}

/// The history in which each compare-and-set failed whose answer does not show its success; `None` if there is none.
pub(super) fn with_unclear_cas_failed(calls: &Calls) -> Option<OtherReading> {
    let cas = calls.functions.iter().position(|name| &**name == "cas")?;
    let is_unclear = |call: &Call| {
        let answered =
            call.outcome == Outcome::Ok && call.output != call.input && call.output != ValueId::NIL;
        usize::from(call.f) == cas
            && answered
            && match calls.values.get(call.output).to_json() {
                Json::Bool(wrote) => !wrote,
                answer => !calls
                    .values
                    .get(call.input)
                    .to_json()
                    .as_array()
                    .is_some_and(|pair| pair.contains(&answer)),
            }
    };
    let mut other = calls.calls.iter().any(is_unclear).then(|| calls.clone())?;
    let error = other.values.intern(Value::Text("error".into()));
    for call in other.calls.iter_mut().filter(|call| is_unclear(call)) {
        (call.outcome, call.output) = (Outcome::Fail, error);
    }
    Some(OtherReading { calls: other, why: UNCLEAR_CAS })
}
