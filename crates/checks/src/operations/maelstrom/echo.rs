//! `echo` as Maelstrom records it: the completion has the whole body of the reply.

use super::translate;
use crate::checks::echo;
use crate::plain::{CheckOptions, PlainCheck, PlainResult};
use crate::{Run, Verdict};
use histories::history::calls::Calls;
use histories::history::{History, Outcome, Value};

pub(super) static ECHO: PlainCheck = PlainCheck { name: "echo", about: "", models: &[], judge };

fn judge(calls: &Calls, _: &CheckOptions) -> Result<PlainResult, String> {
    let mut history = History::default();
    for call in &calls.calls {
        if calls.name(call) != "echo" {
            return Err(format!("the check `echo` knows echo; this history has `{}`", calls.name(call)));
        }
        let (text, reply) = (calls.values.get(call.input), calls.values.get(call.output));
        // A completion of nil does not say what came back.
        if call.outcome == Outcome::Ok && !reply.is_nil() {
            let member = reply.to_json().get("echo").filter(|_| reply != text).map(Value::from_json);
            history.ops.push(translate::op(calls, call, text, member.unwrap_or(reply)));
        }
    }
    let mut result = echo::ECHO.judge(&Run::new(&history));
    // Maelstrom calls this invalid, but the operations do not show whether a fault excuses it.
    let silent = calls.calls.len() - history.ops.len();
    if silent > 0 && result.verdict == Verdict::Valid {
        result.verdict = Verdict::Unknown;
        result.reason = Some(format!("{silent} of {} texts did not come back", calls.calls.len()));
    }
    Ok(translate::result(calls, result, |key| key))
}
