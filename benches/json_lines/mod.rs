//! Generated histories as text.

use histories::history::Outcome;
use histories::history::calls::Calls;

/// The JSON lines of a history. An operation of unknown outcome has no completion.
pub fn of(calls: &Calls) -> String {
    let mut events: Vec<(u32, String)> = Vec::new();
    for call in &calls.calls {
        let f = &calls.functions[usize::from(call.f)];
        let key = calls.keys[call.key as usize].to_json();
        let line = |position: u32, kind: &str, value: serde_json::Value| {
            let (process, time) = (call.process, u64::from(position) * 1731);
            format!(
                "{{\"index\":{position},\"time\":{time},\"process\":{process},\"type\":\"{kind}\",\"f\":\"{f}\",\"key\":{key},\"value\":{value},\"node\":\"B\"}}\n"
            )
        };
        events.push((call.invoke, line(call.invoke, "invoke", calls.values.get(call.input).to_json())));
        let (kind, value) = match call.outcome {
            Outcome::Ok => ("ok", call.output),
            Outcome::Fail => ("fail", call.input),
            Outcome::Info => continue,
        };
        events.push((call.ret, line(call.ret, kind, calls.values.get(value).to_json())));
    }
    events.sort_unstable_by_key(|(position, _)| *position);
    events.into_iter().map(|(_, line)| line).collect()
}
