//! `echo`: each answer is the text of its request.
//!
//! **Soundness.** By definition. Requests without an answer are left to `always-served`.
//!
//! **Complexity.** Linear.

use crate::findings::proofs::{Proofs, node};
use crate::{Check, CheckResult, Run, counts};

pub static ECHO: Check = Check {
    name: "echo",
    about: "Each text comes back as it was sent.",
    default_mode: |_| None,
    timeless: true,
    counted: &[("echoes", "echo", "echoes")],
    check,
    loads: &[&loads::ECHO],
    ..Check::DEFAULT
};

fn check(run: &Run) -> CheckResult {
    let (mut proofs, mut echoes, mut wrong) = (Proofs::new(run.history), 0, 0);
    for op in run.history.ops.iter().filter(|op| &*op.f == "echo" && op.is_ok()) {
        echoes += 1;
        if op.output() != op.input() {
            wrong += 1;
            proofs.add(("wrong-echo", None), &[op], &[], || {
                format!("{} was sent {} and answered with {}.", node(op), op.input(), op.output())
            });
        }
    }
    if echoes == 0 {
        proofs.doubt("no `echo` was answered");
    }
    CheckResult { violations_total: wrong, ..proofs.conclude(counts([("echoes", echoes)])) }
}
