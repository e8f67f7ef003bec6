//! `writes-follow-reads`: a client's write is ordered after the writes that the client had read.
//!
//! **Definition.** Terry et al. 1994, §3.3: if a read shows a write and the session then writes, every server orders
//! the write that was read before the new one. With last-writer-wins, versions define the order: an acknowledged write
//! has a timestamp above those of all that its process had read before at this node, whatever the keys.
//!
//! Without versions the order is not observable, and the verdict is `unknown`.
//!
//! **Complexity.** Linear: one pass, hash tables by process and node.
//!
//! **Soundness.** A node that returns a version has received it, so its clock is above it (Lamport's receive rule);
//! [`facts`](crate::facts) lists what a restart excuses.

use crate::counts;
use crate::findings::Findings;
use crate::findings::session::judge_clock;
use crate::{Check, levels};

pub static WRITES_FOLLOW_READS: Check = Check {
    name: "writes-follow-reads",
    about: "A client's write is ordered after everything it had read from its node.",
    timeless: true,
    across_nodes: Some(&levels::WRITES_FOLLOW_READS),
    counted: &[("writes_after_read", "write after an own read", "writes after own reads")],
    check: |run| {
        let facts = run.facts();
        let mut findings = Findings::new();
        let compared = judge_clock(facts, true, &mut findings);
        let unknown = (compared == 0).then(|| {
            format!(
                "no client wrote after a read at one node with both versions known; {}",
                run.setup.versions()
            )
        });
        findings.conclude(facts, counts([("writes_after_read", compared)]), unknown)
    },
    ..Check::DEFAULT
};
