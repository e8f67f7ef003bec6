//! After the heal, each node that has to serve answers its final operations, and replicas that have agreed stay so.

use std::collections::BTreeMap;

use super::common::errors;
use super::{Because, Entry};
use crate::Run;
use crate::findings::text::{at, counted};
use crate::promises::{finals, performed};
use histories::history::ending::Ending;
use histories::history::model::Agreement;
use histories::history::{History, Op, Phase};

const OF_CLUSTER: &str = "the final operations are answered";

pub(super) fn entries(run: &Run) -> Vec<Entry> {
    let (history, load) = (run.history, run.load);
    let Some(ref ending) = run.history.ending else {
        let has = |phase| history.phase_began_ns(phase).is_some();
        let why = "the run did not come to the end of its final operations, so what the nodes have kept was not seen";
        let is_unfinished = run.history.declared.reads_to_the_end && has(Phase::Main) && !has(Phase::Done);
        return Vec::from_iter(is_unfinished.then(|| Entry::new(Because::Heal, OF_CLUSTER, Err(why.into()))));
    };
    let has_acknowledged = |op: &Op| {
        let spec = load.spec(&op.f);
        op.is_ok() && op.is_load() && spec.is_answered && (spec.mutates() || load.last_call.is_some())
    };
    let entry = |(node, last): (Option<&str>, Result<&Op, &Op>)| {
        let seen = last.map(|op| vec![op.index]).map_err(|op| {
            format!(
                "{} the final `{}`{}{}, last tried at {} with all faults lifted{}",
                node.map_or("no node served".to_owned(), |node| format!("{node} did not serve")),
                performed(op),
                op.key.as_ref().map(|key| format!(" of {key}")).unwrap_or_default(),
                errors(run, &[op]),
                at(op.invoked_ns),
                finals::advice(run, op)
            )
        });
        Entry::new(
            Because::Heal,
            node.map_or(OF_CLUSTER.to_owned(), |node| format!("{node} answers its final operations")),
            seen,
        )
    };
    // Without an acknowledged change, the entries of the checks say what is missing.
    let finals = if history.ops.iter().any(has_acknowledged) { finals::of(run) } else { Default::default() };
    finals.into_iter().map(entry).chain(agreement(history, ending)).collect()
}

/// Replicas that never agreed are left to the checks, which know what the contract allows.
fn agreement(history: &History, ending: &Ending) -> Option<Entry> {
    let settle_ns = history.phase_began_ns(Phase::Settle)?;
    let seen = match history.settled?.how {
        Agreement::Agreed if ending.rounds > 1 => {
            let late =
                history.ops.iter().filter(|op| op.invoked_ns >= settle_ns && op.is_ok() && op.is_load());
            let mut last: BTreeMap<_, _> = late.map(|op| (op.node, op.index)).collect();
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
