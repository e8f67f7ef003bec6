//! Each version that nodes were upgraded to is seen to serve, also if it is rolled back before the final operations.

use std::collections::BTreeMap;
use std::ops::Range;

use super::common::errors;
use super::operations::OF_A_LOAD;
use super::{Because, Entry};
use crate::findings::text::{counted, list};
use crate::{Run, grouped};
use histories::history::Op;
use histories::history::machine::Seen;
use histories::history::promises::Servers;

/// The version of `[vars]`, which the load begins with.
const INITIAL: &str = "initial";

/// A node, and the time in which one of its processes was up, ns.
type Tenure<'h> = (&'h str, Range<u64>);

pub(super) fn entries(run: &Run) -> Vec<Entry> {
    let switches = run.history.machines.iter().filter_map(|evidence| match &evidence.seen {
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
    tenures.into_iter().map(of_version).collect()
}

fn served(run: &Run, version: &str, tenures: &[Tenure]) -> Result<Vec<u64>, String> {
    let history = run.history;
    if run
        .history
        .ending
        .as_ref()
        .is_some_and(|ending| ending.same_versions.iter().any(|same| same == version))
    {
        return Err(format!(
            "with the version {version}, nodes have the same command, environment and files as before, so no upgrade was tested; \
             `[versions.{version}]` has to change a variable that these use"
        ));
    }
    let nodes = histories::sorted(tenures.iter().map(|(node, _)| *node));
    let unseen =
        |what: String| format!("the version {version} was not seen to work at {}: {what}", list(&nodes));
    // A node without clients serves through the others, and a driver that chooses the node by itself may have gone to this one.
    let has_clients = |node: &str| history.contract.nodes.iter().any(|own| own == node);
    let is_own = |op: &&Op| {
        tenures.iter().any(|(node, up)| {
            op.node.as_deref().is_none_or(|asked| asked == *node || !has_clients(node))
                && up.contains(&op.invoked_ns)
                && op.returned_ns().is_some_and(|ns| ns < up.end)
        })
    };
    let own: Vec<&Op> = history.ops.iter().filter(is_own).collect();
    let kinds = grouped(own.iter().copied().filter(|op| op.is_load()), |op| Some(&op.f));
    let is_refused = |(f, ops): &(&&str, &Vec<&Op>)| {
        let must_succeed = run.history.promises.servers(f) == Servers::Each && !run.load.spec(f).may_fail;
        must_succeed && ops.len() >= OF_A_LOAD && !ops.iter().any(|op| op.is_ok())
    };
    if let Some((f, ops)) = kinds.iter().find(is_refused) {
        return Err(unseen(format!("it served none of {} operations `{f}`{}", ops.len(), errors(run, ops))));
    }
    // If it owes clients nothing, as a follower may, any answer shows that it works.
    let owes = kinds.keys().any(|f| run.history.promises.servers(f) == Servers::Each);
    let answer = own.iter().find(|op| op.is_ok() && (op.is_load() || !owes));
    answer.map(|op| vec![op.index]).ok_or_else(|| {
        unseen(match own.len() {
            0 if tenures.iter().all(|(_, up)| up.is_empty()) => "it never became ready".to_owned(),
            0 => "nothing was asked of it; bring clients to it with `route` or `clients` in `[load]`, or let `probe` in `[client]` ask \
                  for its role"
                .to_owned(),
            count => format!("it served none of {}{}", counted(count, "operation"), errors(run, &own)),
        })
    })
}
