//! `elections`: [`leader`](super::leader) for stores whose nodes must vote for their leader.
//!
//! **Soundness.** A node that has shown an earlier term had not yet asked for the votes of the one in which it later leads. So its
//! requests and a majority's replies lie between these two answers, and [`Reach::heard`] includes all who can have replied.
//!
//! **Complexity.** O(n × nodes²).

use super::leader::LEADER;
use crate::facts::reach::Reach;
use crate::findings::proofs::{Proofs, node};
use crate::findings::text::at;
use crate::{Capability, Check, CheckResult, Run, Verdict};
use histories::history::Op;
use histories::history::hash::FastMap;

pub static ELECTIONS: Check = Check {
    name: "elections",
    about: "One leader a term, elected by a majority within the time an election may take.",
    default_mode: |_| None,
    check,
    loads: &[&loads::REGISTER],
    requires: &[Capability::FixedMembers],
    ..LEADER
};

fn check(run: &Run) -> CheckResult {
    let (history, of_leader) = (run.history, (LEADER.check)(run));
    let (reach, mut proofs) = (Reach::new(history), Proofs::new(history));
    // For each node: its last status, the term in it, and its last status with an earlier term.
    let mut known: FastMap<&str, (&Op, u64, Option<&Op>)> = FastMap::default();
    let is_outvoted = |place: usize, since: &Op, until: &Op| {
        2 * reach.heard(place, since.invoked_ns, until.end_ns()).count_ones() as usize <= reach.total()
    };
    let mut was_tempted = false;
    for op in history.ops.iter().filter(|op| &*op.f == "status" && op.is_ok()) {
        let Some((term, leads)) = op.claim().and_then(|it| Some((it.term?, it.leads()))) else {
            continue;
        };
        let (last, last_term, earlier) = known.entry(node(op)).or_insert((op, term, None));
        let followed = last.index != op.index && last.claim().is_some_and(|it| !it.leads());
        was_tempted =
            was_tempted || followed && reach.find(node(op)).is_some_and(|place| is_outvoted(place, last, op));
        if term != *last_term {
            *earlier = (term > *last_term).then_some(*last);
        }
        (*last, *last_term) = (op, term);
        let Some((before, place)) = earlier.take_if(|_| leads).zip(reach.find(node(op))) else { continue };
        if is_outvoted(place, before, op) {
            proofs.add(("leader-without-votes", None), &[op], &[before], || {
                format!(
                    "{} was in an earlier term at {}, and said at {} that it leads in term {term}. Meanwhile it could reach no majority.",
                    node(op),
                    at(before.invoked_ns),
                    at(op.end_ns())
                )
            });
        }
    }
    if known.is_empty() {
        proofs.doubt("no answer to `status` shows a term, so it cannot be told when a leader was elected");
    } else if !was_tempted {
        proofs.doubt("no follower was seen while it could reach no majority, so none could have led without votes; that needs a `partition` that cuts one off");
    }
    let own = proofs.conclude(of_leader.evidence.clone());
    if own.verdict == Verdict::Valid || of_leader.verdict == Verdict::Invalid { of_leader } else { own }
}
