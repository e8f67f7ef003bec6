//! `replies`: a reply answers the request that it names.
//!
//! **Definition.** Its type is that of the request or an error, and a transaction comes back with the steps that were asked for.
//! The client compares these, and records a mismatch with the operation.
//!
//! **Soundness.** By definition.

use crate::findings::proofs::{Proofs, node};
use crate::findings::text::at;
use crate::{Check, CheckResult, Run, Sight, counts};

pub static REPLIES: Check = Check {
    name: "replies",
    about: "Each reply answers the request that it names.",
    must_see: &[Sight::Answer],
    default_mode: |_| None,
    timeless: true,
    counted: &[("replies", "reply", "replies")],
    check,
    loads: loads::OF_MAELSTROM,
    ..Check::OF_ANY_LOAD
};

fn check(run: &Run) -> CheckResult {
    let (mut proofs, mut replies) = (Proofs::new(run.history), 0);
    for op in run.history.ops.iter().filter(|op| op.is_load()) {
        let mismatch = run.history.mismatches.get(&op.index);
        replies += u64::from(op.is_ok() || mismatch.is_some());
        if let Some(why) = mismatch {
            proofs.add(("mismatched-reply", None), &[op], &[], || {
                format!(
                    "{}'s reply to the `{}` at {} does not match it: {why}.",
                    node(op),
                    op.f,
                    at(op.invoked_ns)
                )
            });
        }
    }
    if replies == 0 {
        proofs.doubt(format!("no operation succeeded; {} shows requests and answers", run.setup.tracer()));
    }
    proofs.conclude(counts([("replies", replies)]))
}
