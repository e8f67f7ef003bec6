//! `monotonic-writes`: a client's writes are ordered as the client issued them.
//!
//! **Definition.** Terry et al. 1994, §3.4: of two writes in a session, every server orders the first before the
//! second. With last-writer-wins, versions define the order: at one node, each acknowledged write of a process, to any
//! key, has a timestamp above those of its earlier ones. (That a server *has* the first write if it has the second is
//! promised only for writes to the same key, where it follows: the second wins.)
//!
//! Without versions the order is not observable, and the verdict is `unknown`.
//!
//! **Complexity.** Linear: one pass, hash tables by process and node.
//!
//! **Soundness.** Lamport's clock condition for two events of one node; [`facts`](crate::facts) lists what a restart
//! excuses. Only acknowledged writes are compared.

use crate::counts;
use crate::findings::Findings;
use crate::findings::session::judge_clock;
use crate::{Check, levels};

pub static MONOTONIC_WRITES: Check = Check {
    name: "monotonic-writes",
    about: "A client's writes at its node are ordered as it made them.",
    timeless: true,
    across_nodes: Some(&levels::MONOTONIC_WRITES),
    counted: &[("writes_after_write", "write after an own write", "writes after own writes")],
    check: |run| {
        let facts = run.facts();
        let mut findings = Findings::new();
        let compared = judge_clock(facts, false, &mut findings);
        let unknown = (compared == 0).then(|| {
            let advice = run.setup.versions();
            format!("no client made two acknowledged writes at one node whose versions are known; {advice}")
        });
        findings.conclude(facts, counts([("writes_after_write", compared)]), unknown)
    },
    ..Check::DEFAULT
};
