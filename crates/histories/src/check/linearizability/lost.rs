//! Counts the acknowledged writes to registers that were never seen again. A proof shows one wrong read, and says nothing
//! of how much is gone.

use crate::check::models::{Initial, Meaning, Model, RawOp, Register, RegisterOp, Spec};
use crate::history::calls::{Call, Calls, OPEN};

/// The number of writes that were acknowledged before the last read of their key, and began after all writes of the value
/// that it found had ended. It is 0 for other models.
pub(super) fn lost_writes(calls: &Calls, model: Model, initial: &Initial) -> usize {
    let is_register = matches!(model, Model::Register | Model::CasRegister | Model::EtcdCasRegister);
    let (true, Ok(register)) = (is_register, Register::new(model, initial)) else { return 0 };
    let decode = |index: &u32| {
        let call = &calls.calls[*index as usize];
        let (input, output) = (&calls.values.get(call.input), &calls.values.get(call.output));
        match register.decode(RawOp { f: calls.name(call), input, output, outcome: call.outcome }).ok()? {
            Meaning::Must(op) | Meaning::May(op) => Some((call, op)),
            Meaning::Nothing => None,
        }
    };
    let (order, starts) = calls.by_key();
    let of_key = |range: &[u32]| {
        let ops: Vec<_> = order[range[0] as usize..range[1] as usize].iter().filter_map(decode).collect();
        of_register(calls, &register, &ops).unwrap_or(0)
    };
    starts.windows(2).map(of_key).sum()
}

/// `None` if the reads do not show what the register holds in the end. `ops` are in order of invocation.
fn of_register(calls: &Calls, register: &Register, ops: &[(&Call, RegisterOp)]) -> Option<usize> {
    let (last, read) = ops.iter().rfind(|(_, op)| matches!(op, RegisterOp::Read(_)))?;
    let found = register.resulting_state(read)?;
    let disagrees = |(call, op): &(&Call, RegisterOp)| {
        let is_late = call.ret != OPEN && call.ret > last.invoke || calls.final_reads.contains(&call.invoke);
        is_late && matches!(op, RegisterOp::Read(seen) | RegisterOp::Cas(seen, _) if *seen != found)
    };
    let writes = ops.iter().filter_map(|(call, op)| match op {
        RegisterOp::Write(value) | RegisterOp::Cas(_, value) => Some((call, value)),
        _ => None,
    });
    let written = writes.clone().filter(|(_, value)| **value == found).map(|(call, _)| call.ret).max();
    if ops.iter().any(disagrees) || written.is_none() && found != register.initial() {
        return None;
    }
    Some(writes.filter(|(call, _)| written < Some(call.invoke) && call.ret < last.invoke).count())
}
