//! Each version that nodes were upgraded to, and each node that has joined, is seen to serve.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::common::{demanded, errors};
use super::operations::{are_telling, changing, grouped, is_disturbed, unexplained};
use super::{Because, Entry};
use crate::Run;
use crate::facts::followers::{follows, names_another, refers};
use crate::facts::membership;
use crate::findings::text::{counted, duration, list};
use histories::history::machine::Seen;
use histories::history::{Fault, Maintenance, Op};

/// The version of `[vars]`, which the load begins with.
const INITIAL: &str = "initial";

/// A node, and the time in which one of its processes was up, ns.
type Tenure<'h> = (&'h str, Range<u64>);

pub(super) fn entries(run: &Run) -> Vec<Entry> {
    let switches = run.machines.iter().filter_map(|evidence| match &evidence.seen {
        Seen::Version { version, at_ms } => Some((&*evidence.node, &**version, *at_ms)),
        _ => None,
    });
    let mut tenures: BTreeMap<&str, Vec<Tenure>> = BTreeMap::new();
    for (node, lives) in &run.history.lives {
        for life in lives {
            // A version runs from the next start of its node on.
            let mut own = switches.clone().filter(|(own, ..)| *own == &**node);
            let Some((_, version, _)) = own.rfind(|(.., ms)| *ms <= life.started_ns / 1_000_000) else {
                continue;
            };
            let ended_ns = life.ended_ns.unwrap_or(u64::MAX);
            // The harness stops asking whether a node is ready after `ready-within`, which a fault may outlast.
            let has_answered = |op: &&Op| {
                op.invoked_ns > life.started_ns && op.end_ns() < ended_ns && op.node.as_ref() == Some(node)
            };
            let up_ns = life.ready_ns.or_else(|| Some(run.history.ops.iter().find(has_answered)?.invoked_ns));
            tenures.entry(version).or_default().push((node, up_ns.unwrap_or(u64::MAX)..ended_ns));
        }
    }
    tenures.remove(INITIAL);
    let of_version = |(version, tenures): (&str, Vec<Tenure>)| {
        let what = format!("the version {version} differs from the initial one, and serves");
        Entry::new(Because::Version, what, served(run, version, &tenures))
    };
    let newcomers = run.history.contract.nodes.iter().filter_map(|node| newcomer(run, node));
    tenures.into_iter().map(of_version).chain(newcomers).collect()
}

fn served(run: &Run, version: &str, tenures: &[Tenure]) -> Result<Vec<u64>, String> {
    let history = run.history;
    if run.ending.is_some_and(|ending| ending.same_versions.iter().any(|same| same == version)) {
        return Err(format!(
            "with the version {version}, nodes have the same command, environment and files as before, so no upgrade was tested; \
             `[versions.{version}]` has to change a variable that these use"
        ));
    }
    let nodes = histories::sorted(tenures.iter().map(|(node, _)| *node));
    let is_in = |op: &Op, up: &Range<u64>| {
        up.contains(&op.invoked_ns) && op.returned_ns.is_some_and(|ns| ns < up.end)
    };
    let meanwhile = history.ops.iter().filter(|op| tenures.iter().any(|(_, up)| is_in(op, up)));
    let is_own =
        |op: &&Op| tenures.iter().any(|(node, up)| op.node.as_deref() == Some(node) && is_in(op, up));
    let own: Vec<&Op> = meanwhile.clone().filter(is_own).collect();
    // A node without clients serves through the others. So does a follower, but one that could be asked has to have answered.
    let serves_through_others = have_answer(run, &own)
        || nodes.iter().all(|node| membership::others(history).any(|other| other == *node));
    // A driver that chooses the node by itself may have gone to this one.
    let relevant = meanwhile.clone().filter(|op| serves_through_others || op.node.is_none());
    let of_load = relevant.clone().filter(|op| op.is_load());
    let mut asked = owed(run, own);
    let mut of_all = Vec::new();
    if asked.is_empty() {
        asked.extend(of_load);
    } else if nodes.iter().all(|node| follows(history, node)) {
        of_all.extend(of_load);
    }
    if asked.is_empty() {
        asked.extend(relevant.filter(|op| op.snapshot.is_some()));
    }
    let unseen =
        |what: String| format!("the version {version} was not seen to work at {}: {what}", list(&nodes));
    let Some(op) = asked.iter().find(|op| op.is_ok()) else {
        let last_ns = history.ops.last().map_or(0, |op| op.invoked_ns);
        let up = duration(
            tenures.iter().map(|(_, up)| up.end.min(last_ns).saturating_sub(up.start)).max().unwrap_or(0),
        );
        return Err(unseen(match asked.len() {
            0 if tenures.iter().all(|(_, up)| up.is_empty()) => "it never became ready".to_owned(),
            0 if meanwhile.clone().any(|op| op.is_load() && op.is_ok()) => format!(
                "in the {up} for which it was up, only other nodes served clients; upgrade one of those too, bring clients \
                 to it with `route` or `clients` in `[load]`, or let `probe` in `[client]` ask for its role"
            ),
            0 => format!("no operation began and ended there in the {up} for which it was up"),
            count => format!(
                "in the {up} for which it was up, it served none of {}{}",
                counted(count, "operation"),
                errors(run, &asked)
            ),
        }));
    };
    let mut kinds =
        [&asked, &of_all].into_iter().flat_map(|ops| grouped(ops.iter().copied(), |op| Some(&op.f)));
    let refused = kinds.find_map(|(f, ops)| Some((f, all_refused(run, changing(run, &ops))?)));
    match refused.filter(|_| demanded(run).is_none()) {
        Some((f, ops)) => {
            Err(unseen(format!("it served none of {} operations `{f}`{}", ops.len(), errors(run, &ops))))
        }
        None => Ok(vec![op.index]),
    }
}

/// Whether one of `ops` was served or left to the leader. Some nodes put their role into every error, so refusals with a role alone
/// count only if no follower was seen to do better with those kinds of operation. That holds for session reads too: a follower may
/// refuse them while it lags, but that does not show that it works. Nor does a snapshot make up for them, as no client asks for it.
fn have_answer(run: &Run, ops: &[&Op]) -> bool {
    let is_answered = |op: &Op| op.is_ok() || refers(op);
    if ops.iter().any(|op| is_answered(op) && op.snapshot.is_none()) {
        return true;
    }
    let refused: BTreeSet<&str> =
        ops.iter().filter(|op| !op.is_ok() && names_another(op)).map(|op| &*op.f).collect();
    if refused.is_empty() {
        return ops.iter().any(|op| op.is_ok());
    }
    // Some nodes tell their role only in errors.
    let changes = run.history.ops.iter().filter(|op| op.is_ok() && run.load.is_change(op));
    let leaders: BTreeSet<_> = changes.map(|op| &op.node).collect();
    let is_of_follower = |op: &Op| names_another(op) || !leaders.contains(&op.node);
    !run.history.ops.iter().any(|op| is_answered(op) && refused.contains(&*op.f) && is_of_follower(op))
}

/// Those of some nodes' `ops` by which their service is judged. If they can leave the whole load to the leader, they must at least
/// tell their roles or name it, as other followers do.
fn owed<'h>(run: &Run, mut ops: Vec<&'h Op>) -> Vec<&'h Op> {
    let is_owed = |op: &&Op| op.is_load() && !run.is_left_to_leader(op);
    if have_answer(run, &ops) {
        ops.retain(is_owed);
    } else {
        // A client follows the referral of a routed operation, which is then recorded at another node.
        let telling = run.history.ops.iter().filter(|op| names_another(op) && !run.is_routed(op));
        let kinds: BTreeSet<&str> = telling.map(|op| &*op.f).collect();
        let is_told = |op: &Op| op.returned_ns.is_some() && op.snapshot.is_none() && kinds.contains(&*op.f);
        ops.retain(|op| is_owed(op) || is_told(op));
    }
    ops
}

/// Those of `ops` that had to succeed, if none did and that is no mishap.
fn all_refused<'h>(run: &Run, mut ops: Vec<&'h Op>) -> Option<Vec<&'h Op>> {
    let is_served = ops.iter().any(|op| op.is_ok());
    ops.retain(|op| !is_disturbed(run.history, op, 0));
    let ops = unexplained(run, ops);
    (!is_served && are_telling(&ops)).then_some(ops)
}

/// The entry for the last join or upgrade of `node`, if clients came to it afterwards.
fn newcomer(run: &Run, node: &str) -> Option<Entry> {
    let history = run.history;
    let starts_anew = |fault: &&Fault| {
        fault.took_effect
            && matches!(Maintenance::of(&fault.f), Some(Maintenance::Join | Maintenance::Upgrade))
            && fault.target.iter().any(|id| &**id == node)
    };
    let fault = history.faults.iter().rfind(starts_anew)?;
    let since = &history.ops[history.ops.partition_point(|op| Some(op.invoked_ns) <= fault.ended_ns)..];
    let asked = owed(run, since.iter().filter(|op| op.node.as_deref() == Some(node)).collect());
    let is_excused = demanded(run).is_some_and(|mode| !mode.forbids_violations());
    let seen = match asked.iter().find(|op| op.is_ok()) {
        Some(op) => Ok(vec![op.index]),
        None if is_excused || !history.is_final_member(node) => return None,
        None => {
            let ops = all_refused(run, asked)?;
            let (count, errors, label) = (ops.len(), errors(run, &ops), &fault.label);
            Err(format!(
                "{node} served none of {count} operations{errors} after \"{label}\", so that was not seen to work"
            ))
        }
    };
    Some(Entry::new(Because::Operation, format!("{node} serves after \"{}\"", fault.label), seen))
}
