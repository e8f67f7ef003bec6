//! After the heal, each node that should serve answers its final operations, and replicas that have agreed stay so.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::common::{demanded, errors, keys};
use super::operations::grouped;
use super::{Because, Entry};
use crate::facts::followers::{defers_to_leader, is_routed, names_another};
use crate::facts::roles::may_lead;
use crate::findings::text::{at, counted};
use crate::{CheckMode, Run};
use histories::history::ending::Ending;
use histories::history::hash::{FastMap, FastSet};
use histories::history::model::Agreement;
use histories::history::{History, Op, Outcome, Phase};
use loads::Effect;

const OF_CLUSTER: &str = "the final operations are answered";

/// When the final operations began, ns.
pub(super) fn began_ns(history: &History) -> Option<u64> {
    history.phase_began_ns(Phase::Settle)
}

/// Whether the clients of the load have sent everything to the leader.
pub(super) fn are_all_routed(history: &History, to_leader: &[String]) -> bool {
    let settle_ns = began_ns(history).unwrap_or(u64::MAX);
    history
        .ops
        .iter()
        .filter(|op| op.is_load() && op.invoked_ns < settle_ns)
        .all(|op| is_routed(op, to_leader))
}

pub(super) fn entries(run: &Run) -> Vec<Entry> {
    let history = run.history;
    let Some(ending) = run.ending else {
        let has = |phase| history.phase_began_ns(phase).is_some();
        let why = "the run did not come to the end of its final operations, so what the nodes have kept was not seen";
        let is_unfinished = run.reads_to_the_end && has(Phase::Main) && !has(Phase::Done);
        return Vec::from_iter(is_unfinished.then(|| Entry::new(Because::Heal, OF_CLUSTER, Err(why.into()))));
    };
    let finals = Finals::of(run, ending);
    let mut entries = match demanded(run) {
        Some(CheckMode::Reported | CheckMode::ExpectedToFail) => Vec::new(),
        _ => finals.entries(),
    };
    entries.extend(agreement(history, ending));
    entries
}

/// Replicas that never agreed are left to the checks, which know what the contract allows.
fn agreement(history: &History, ending: &Ending) -> Option<Entry> {
    let settle_ns = began_ns(history)?;
    let seen = match history.settled?.how {
        Agreement::Agreed if ending.rounds > 1 => {
            let late =
                history.ops.iter().filter(|op| op.invoked_ns >= settle_ns && op.is_ok() && op.is_load());
            let mut last: BTreeMap<_, _> = late.map(|op| (op.node.clone(), op.index)).collect();
            last.extend(history.final_snapshots().into_iter().map(|(node, op)| (Some(node), op.index)));
            Ok(histories::sorted(last.into_values()))
        }
        how if how != Agreement::Agreed && ending.relapses > 0 => Err(format!(
            "the final reads were complete and alike {}, but did not stay so, although no client wrote any more",
            counted(ending.relapses, "time")
        )),
        _ => return None,
    };
    Some(Entry::new(Because::Agreement, "the nodes show the same in several rounds in a row", seen))
}

/// The operations by which the service after the heal is judged.
struct Finals<'r, 'h> {
    run: &'r Run<'h>,
    ending: &'r Ending,
    ops: Vec<&'h Op>,
    /// Whether the load has no final operations, so that `ops` are its own since the last fault.
    are_of_load: bool,
    /// The keys that certainly have something to show. A node may fail on any other.
    owed: FastSet<Option<Arc<str>>>,
}

impl<'r, 'h> Finals<'r, 'h> {
    fn of(run: &'r Run<'h>, ending: &'r Ending) -> Self {
        let history = run.history;
        let since = |ns: u64| {
            let done_ns = history.phase_began_ns(Phase::Done).unwrap_or(u64::MAX);
            let later = history.ops[history.ops.partition_point(|op| op.invoked_ns < ns)..].iter();
            later.filter(move |op| op.invoked_ns < done_ns && op.returned_ns.is_some())
        };
        let settle_ns = began_ns(history).unwrap_or(u64::MAX);
        let mut ops: Vec<&Op> = since(settle_ns).filter(|op| op.is_load()).collect();
        if ops.is_empty() {
            ops.extend(since(settle_ns).filter(|op| &*op.f == "snapshot"));
        }
        let are_of_load = ops.is_empty();
        if are_of_load {
            let calm_ns = history.faults.iter().filter_map(|fault| fault.ended_ns).max().unwrap_or(0);
            ops.extend(since(calm_ns).filter(|op| op.is_load()));
        }
        let mut owed = FastSet::default();
        if ops.iter().any(|op| !op.is_ok()) {
            owed.extend(history.ops.iter().filter(|op| op.is_ok()).flat_map(|op| keys(run, op, true)));
            for removal in history.ops.iter().filter(|op| run.load.spec(&op.f).effect == Effect::Removes) {
                owed.remove(&removal.key);
            }
            owed.extend(ops.iter().filter(|op| op.is_ok()).flat_map(|op| keys(run, op, false)));
            owed.insert(None);
        }
        Self { run, ending, ops, are_of_load, owed }
    }

    fn entries(&self) -> Vec<Entry> {
        let (history, load) = (self.run.history, self.run.load);
        let has_acknowledged = |op: &Op| {
            let spec = load.spec(&op.f);
            op.is_ok() && op.is_load() && spec.is_answered && (spec.mutates() || load.last_call.is_some())
        };
        // Without that, the entries of the checks say what is missing.
        if !history.ops.iter().any(has_acknowledged) {
            return Vec::new();
        }
        let of_cluster = Entry::new(Because::Heal, OF_CLUSTER, self.answered(None, &self.ops));
        if of_cluster.open.is_some() || demanded(self.run) == Some(CheckMode::Optional) {
            return vec![of_cluster];
        }
        let are_all_routed = are_all_routed(history, &self.ending.to_leader);
        let (of_leader, of_any): (Vec<&Op>, Vec<&Op>) =
            self.ops.iter().partition(|op| are_all_routed || self.run.is_routed(op));
        // A standby may answer reads while the leader is broken, so its answers excuse no other node.
        let owed = if self.has_leader_served(&of_leader) { &of_any } else { &self.ops };
        let by_node = grouped(owed.iter().copied(), |op| op.node.as_deref());
        let of_node = |(node, ops): (&&str, &Vec<&'h Op>)| {
            let seen = self.answered(Some(node), ops);
            let seen = seen.or_else(|why| self.referral(node, ops).map(|op| vec![op.index]).ok_or(why));
            Entry::new(
                Because::Heal,
                format!("{node} answers its final operations, or names the leader"),
                seen,
            )
        };
        let serving = by_node.iter().filter(|(node, _)| !history.may_stay_away(node));
        [of_cluster].into_iter().chain(serving.map(of_node)).collect()
    }

    /// Whether `ops` were served by a node that may lead.
    fn has_leader_served(&self, ops: &[&'h Op]) -> bool {
        let is_taken = |op: &&Op| op.is_ok() && self.run.load.is_change(op);
        let may_lead = |node: &str| may_lead(self.run.history, self.run.load, &self.ending.to_leader, node);
        let has_served = |own: &[&Op]| own.iter().any(|op| op.is_ok()) && self.answered(None, own).is_ok();
        let by_node = grouped(ops.iter().copied(), |op| op.node.as_deref());
        // A follower that takes a change has passed it on.
        ops.iter().any(is_taken) || by_node.iter().any(|(node, own)| has_served(own) && may_lead(node))
    }

    /// The last answer among the `ops` of one `node` or of all, unless one is missing.
    fn answered(&self, node: Option<&str>, ops: &[&Op]) -> Result<Vec<u64>, String> {
        let (run, load) = (self.run, self.run.load);
        let who = node.map_or("no node served".to_owned(), |node| format!("{node} did not serve"));
        // Another client may have taken the seat, or may hold the lock.
        let may_fail = |op: &Op| load.spec(&op.f).may_fail && load.spec(&op.f).changes(op.input());
        let is_refusal = |op: &Op| may_fail(op) && op.outcome == Outcome::Fail;
        let served = ops.iter().rfind(|op| op.is_ok());
        if self.are_of_load {
            let has_stopped = node.is_some() && ops.last().is_some_and(|op| !op.is_ok() && !is_refusal(op));
            return served.filter(|_| !has_stopped).map(|op| vec![op.index]).ok_or_else(|| {
                let advice = if load.custom.is_some() { "`final`" } else { "a read in `mix`" };
                format!(
                    "{who} operations from the last fault to the end{}; with {advice} of `[load]`, nodes are asked again after the heal",
                    errors(run, ops)
                )
            });
        }
        let mut last: FastMap<_, &Op> = FastMap::default();
        // A node that serves nothing, perhaps rightly, goes through keys that the others were never asked for.
        let serving: FastSet<_> = ops.iter().filter(|op| op.is_ok()).map(|op| (&op.f, &op.node)).collect();
        let counts =
            |op: &Op| serving.contains(&(&op.f, &op.node)) || serving.iter().all(|(f, _)| **f != op.f);
        for op in ops.iter().filter(|op| counts(op)) {
            let keys = if may_fail(op) { vec![None] } else { keys(run, op, false) };
            for key in keys.into_iter().filter(|key| self.owed.contains(key)) {
                let known = last.entry((&op.f, key)).or_insert(op);
                // For the cluster, the answer of any node is enough.
                if !known.is_ok() || node.is_some() && !is_refusal(op) {
                    *known = op;
                }
            }
        }
        // What one node has done for all of them, as a drain, the others may refuse.
        let is_done_elsewhere = |op: &Op| node.is_some() && load.custom.is_some() && is_refusal(op);
        let failed = last.into_values().filter(|op| !op.is_ok() && !is_done_elsewhere(op));
        // The cluster may have fallen silent since its answers.
        let newest: BTreeMap<_, &Op> = ops.iter().map(|op| (&op.node, *op)).collect();
        let is_owed = |op: &Op| keys(run, op, false).iter().any(|key| self.owed.contains(key));
        let is_silent = |op: &&Op| !op.is_ok() && (served.is_none() || is_owed(op) && !is_refusal(op));
        let silent = ops.last().filter(|op| newest.values().all(is_silent) && !is_done_elsewhere(op));
        let Some(op) = failed.max_by_key(|op| op.index).or(silent.copied()) else {
            return Ok(Vec::from_iter(served.or(ops.last()).map(|op| op.index)));
        };
        let advice = match load.custom {
            Some(_) if served.is_some() => {
                "; if it may fail, `final` in `[load]` has to name operations that may not"
            }
            _ if run.history.not_understood.contains_key(&op.index) => "",
            _ => "; a system that only recovers slowly needs more time in `[settle]`",
        };
        let key = op.key.as_ref().map(|key| format!(" of {key}")).unwrap_or_default();
        Err(format!(
            "{who} the final `{}`{key}{}, last tried at {} with all faults lifted{}",
            op.f,
            errors(run, &[op]),
            at(op.invoked_ns),
            run.setup.key_or_flag(advice, "")
        ))
    }

    /// The operation that shows that `node` refuses its `ops` only because another node leads.
    fn referral(&self, node: &str, ops: &[&'h Op]) -> Option<&'h Op> {
        let (history, last) = (self.run.history, *ops.last()?);
        let is_closed = history.refused.contains_key(&last.index) && !history.declined.contains(&last.index);
        if is_closed
            || self.ending.referring.iter().any(|own| own == node)
            || defers_to_leader(last)
            || self.are_of_load && self.run.is_left_to_leader(last)
        {
            return Some(last);
        }
        // If other followers serve in the end, this one has to as well. What they served earlier does not count here.
        let following = |node: &str| {
            let is_status = |op: &&Op| &*op.f == "status" && op.node.as_deref() == Some(node);
            let status = history.ops.iter().filter(is_status).rfind(|op| op.returned_ns.is_some());
            status.filter(|status| names_another(status))
        };
        let served = self.ops.iter().filter(|op| op.is_ok() && op.f == last.f);
        let serving: BTreeMap<_, _> = served.filter_map(|op| Some((op.node.as_deref()?, *op))).collect();
        // The refusals of a node that has since been elected do not make it a follower, so only this answer and `status` count.
        let told =
            |node: &str, answer: &'h Op| names_another(answer).then_some(answer).or_else(|| following(node));
        told(node, last).filter(|_| serving.into_iter().all(|(other, answer)| told(other, answer).is_none()))
    }
}
