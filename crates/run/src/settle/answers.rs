//! Settling of nodes that show what they hold in their answers to the load's final operations.

use std::time::Duration;

use futures_util::future::join_all;

use super::timer::Observation;
use super::wait::SettleWait;
use clients::client::Answer;
use histories::history::model::Settled;
use histories::history::promises::Servers;
use histories::history::{Outcome, Value};
use loads::Invoke;
use workload::Workload;

/// The shortest pause between two rounds, each of which asks for every key.
const POLL: Duration = Duration::from_millis(250);

/// Performs `finals` at every node until all answer alike, and nothing that was acknowledged or seen is missing. Equality is
/// not enough: all nodes may still lack what they have acknowledged.
pub(super) async fn settle(
    waiting: &SettleWait<'_, impl Fn() -> bool>,
    workload: &Workload,
    finals: &[Invoke],
) -> Option<Settled> {
    let (targets, load, promises) = (&waiting.shared.targets, workload.load.kind, workload.promised());
    let mut probers = waiting.probers();
    probers.truncate(targets.separate_nodes());
    let nodes = probers.len();
    waiting
        .until(POLL, async |is_recorded| {
            let mut look = Observation::default();
            // A node that does not answer would cost a timeout for each key.
            let mut asked: Vec<_> = probers.iter_mut().collect();
            for invoke in finals {
                if (waiting.cut_short)() {
                    look.missing += 1;
                    break;
                }
                let answers = join_all(asked.iter_mut().map(|prober| prober.poll(invoke, is_recorded))).await;
                let mut answered = answers.iter().map(|answer| answer.answered);
                asked.retain(|_| answered.next() == Some(true));
                let is_ok = |answer: &&Answer| answer.outcome == Outcome::Ok;
                let shown: Vec<Vec<Value>> =
                    answers.iter().filter(is_ok).map(|answer| (load.parts)(&answer.value)).collect();
                let owing = if promises.servers(invoke.op.name) == Servers::Each { nodes } else { 1 };
                let silent = owing.saturating_sub(shown.len());
                look.silent = look.silent.max(silent as u64);
                look.add_to_digest(shown.first());
                let mut missing = 0;
                for parts in &shown {
                    let (there, lacking) = targets.count_expected(&invoke.key, parts);
                    look.passed_on += there;
                    missing += lacking;
                }
                look.missing += missing.max(u64::from(shown.windows(2).any(|pair| pair[0] != pair[1])));
            }
            look
        })
        .await
}
