//! `known-leader`: each node that can talk to a leader comes to name it in its status, and the elections end.
//!
//! **Soundness.** Nobody is elected twice in one term, so a node that says twice that it leads in a term has led in between. If
//! another could talk to it for longer than an election may take, and answered meanwhile, it had the time to hear of it.
//! A status can only show that if statuses name nodes by their ids: some do, and none has another name.
//! Elections that go on count only while no fault touched the majority, and in a run in which nothing waited for a CPU.
//!
//! **Complexity.** O(n × nodes).

use super::leader::LEADER;
use crate::facts::reach::answers::{Answers, leads};
use crate::facts::reach::windows::{Window, of_majorities};
use crate::facts::reach::{Reach, members};
use crate::findings::proofs::{Proofs, node};
use crate::findings::text::at;
use crate::{Capability, Check, CheckResult, Run, counts};
use histories::history::{History, Op};

/// So many terms with a leader are no accident.
const RESTLESS_TERMS: usize = 3;

pub static KNOWN_LEADER: Check = Check {
    name: "known-leader",
    about: "Each node that can talk to a leader names it in its status, within the time an election may take, and that one stays.",
    default_mode: |_| None,
    check,
    requires: &[Capability::FixedMembers],
    ..LEADER
};

fn check(run: &Run) -> CheckResult {
    let history = run.history;
    let (reach, mut proofs, mut right) = (Reach::new(history), Proofs::new(history), 0);
    let mut names =
        history.ops.iter().filter(|op| &*op.f == "status").filter_map(|op| op.claim()?.leader).peekable();
    if names.peek().is_none() || !names.all(|name| history.contract.nodes.iter().any(|node| **node == *name))
    {
        proofs.doubt("the answers to `status` do not name the leader by its id");
        return proofs.conclude(counts([("followers_that_named_the_leader", right)]));
    }
    let answers = Answers::new(&reach, history);
    for window in of_majorities(&reach, history, 1).into_iter().filter(|window| !window.has_deaf) {
        if history.starved.is_empty() {
            judge_rest(history, &answers, window, &mut proofs);
        }
        for leader in members(window.group) {
            let said = answers.statuses(leader, window.from_ns, window.until_ns);
            for reign in said
                .chunk_by(|one, next| standing(one) == standing(next))
                .filter(|reign| standing(reign[0]).is_some())
            {
                let (first, last) = (reign[0], reign[reign.len() - 1]);
                let is_named = |op: &&Op| op.claim().is_some_and(|claim| claim.leader == first.node);
                for follower in members(window.group).filter(|follower| *follower != leader) {
                    let (from_ns, to_ns) = (first.end_ns(), last.invoked_ns);
                    let own = answers.statuses(follower, from_ns, to_ns);
                    right += u64::from(own.iter().any(is_named));
                    let is_long = |(from_ns, to_ns): &(u64, u64)| {
                        history
                            .elect_within_ns(*from_ns, *to_ns)
                            .is_some_and(|elect_ns| to_ns - from_ns > elect_ns)
                    };
                    let was_awake = || {
                        answers.awake(1 << follower | 1 << leader, true, from_ns, to_ns).iter().any(is_long)
                    };
                    let Some(wrong) = own.last().filter(|_| !own.iter().any(is_named) && was_awake()) else {
                        continue;
                    };
                    proofs.add(("leader-unknown", None), &[wrong], &[first, last], || {
                        let named = wrong.claim().and_then(|claim| claim.leader.as_deref()).unwrap_or("nobody");
                        let (leader, follower) = (node(first), node(wrong));
                        format!(
                            "{leader} led from {} to {}, and {follower} could talk to it. At {} {follower} still named {named} as the leader.",
                            at(from_ns),
                            at(to_ns),
                            at(wrong.end_ns())
                        )
                    });
                }
            }
        }
    }
    if right == 0 {
        proofs.doubt(
            "no follower named its leader, and no leader was seen in one term for longer than `elect-within`",
        );
    }
    proofs.conclude(counts([("followers_that_named_the_leader", right)]))
}

/// The term in which a status says that its node leads.
fn standing(op: &Op) -> Option<u64> {
    op.claim().filter(|_| leads(op))?.term
}

/// Once the time for an election is over, the majority of `window` keeps its leader.
fn judge_rest<'h>(history: &History, answers: &Answers<'h>, window: Window, proofs: &mut Proofs<'h>) {
    for (from_ns, to_ns) in answers.awake(window.group, true, window.from_ns, window.until_ns) {
        let Some(elect_ns) = history.elect_within_ns(from_ns, to_ns) else { continue };
        let said = members(window.group)
            .flat_map(|node| answers.statuses(node, from_ns.saturating_add(elect_ns), to_ns));
        let mut terms = Vec::from_iter(said.filter(|op| standing(op).is_some()));
        terms.sort_by_key(|op| standing(op));
        terms.dedup_by_key(|op| standing(op));
        if let Some((last, earlier)) = terms.get(..RESTLESS_TERMS).and_then(<[_]>::split_last) {
            proofs.add(("leader-restless", None), &[last], earlier, || {
                format!(
                    "From {} to {} no fault touched a majority. After the time for an election, it still had leaders in {} terms.",
                    at(from_ns),
                    at(to_ns),
                    terms.len()
                )
            });
        }
    }
}
