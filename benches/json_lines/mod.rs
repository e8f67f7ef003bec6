//! Generated histories as text.

use harness::history::calls::Calls;

/// The JSON lines of a history in which every operation succeeded.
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
        events.push((call.ret, line(call.ret, "ok", calls.values.get(call.output).to_json())));
    }
    events.sort_unstable_by_key(|(position, _)| *position);
    events.into_iter().map(|(_, line)| line).collect()
}
