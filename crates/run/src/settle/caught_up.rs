//! Settling of loads that know what was acknowledged, and read at each node until it has shown all of that.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::join_all;

use super::timer::Observation;
use super::wait::SettleWait;
use clients::load::{Plan, Prober};
use histories::history::Outcome;
use histories::history::model::Settled;
use loads::CatchUp;

/// The shortest pause between two rounds, each of which asks for all that is missing.
const POLL: Duration = Duration::from_millis(250);

struct NodeReader {
    prober: Prober,
    reads: Box<dyn CatchUp>,
    /// The number of answers that showed a further part of something.
    parts: u64,
}

/// `compares`: whether the nodes must also show the same.
pub(super) async fn settle(
    waiting: &SettleWait<'_, impl Fn() -> bool>,
    plan: &Plan,
    compares: bool,
) -> Option<Settled> {
    let probers = waiting.probers().into_iter().take(waiting.shared.targets.separate_nodes());
    let mut readers: Vec<NodeReader> =
        probers.filter_map(|prober| Some(NodeReader { prober, reads: plan.catch_up()?, parts: 0 })).collect();
    // A broken node may never come to the end of a log.
    let until = Instant::now() + waiting.settle.after.unwrap_or_default() + waiting.settle.at_most;
    let is_over = || (waiting.cut_short)() || Instant::now() >= until;
    waiting
        // What a node has shown is not asked for again, so all answers are recorded.
        .until(POLL, async |_| {
            if readers.iter().all(|reader| reader.reads.missing() == 0) {
                readers.iter_mut().for_each(NodeReader::read_all_again);
            }
            let answered = join_all(readers.iter_mut().map(|reader| reader.round(&is_over))).await;
            if compares {
                for key in differing(&readers) {
                    readers.iter_mut().for_each(|reader| reader.reads.read_again(&key));
                }
            }
            let silent = answered.iter().filter(|answered| !**answered).count() as u64;
            let mut look = Observation {
                silent,
                missing: readers.iter().map(|reader| reader.reads.missing()).sum(),
                passed_on: readers.iter().map(|reader| reader.parts).sum(),
                ..Observation::default()
            };
            if compares {
                readers.iter().for_each(|reader| look.add_to_digest(reader.reads.shown()));
            }
            look
        })
        .await
}

/// The keys under which not all nodes have shown the same. Any of them may be the one that lags, so all are read again.
fn differing(readers: &[NodeReader]) -> BTreeSet<Arc<str>> {
    let all: Vec<_> = readers.iter().filter_map(|reader| reader.reads.shown()).collect();
    let shown = all.iter().flat_map(|shown| shown.iter());
    let differing = shown.filter(|(key, values)| all.iter().any(|other| other.get(*key) != Some(*values)));
    differing.map(|(key, _)| Arc::clone(key)).collect()
}

impl NodeReader {
    fn read_all_again(&mut self) {
        let keys: Vec<Arc<str>> = self.reads.shown().into_iter().flat_map(|it| it.keys().cloned()).collect();
        keys.iter().for_each(|key| self.reads.read_again(key));
    }

    /// Returns whether the node answered. One that does not would cost a timeout for each further read.
    async fn round(&mut self, is_over: &impl Fn() -> bool) -> bool {
        for first in self.reads.round() {
            let mut next = Some(first);
            while let Some(read) = next.take().filter(|_| !is_over()) {
                let answer = self.prober.perform(&read).await;
                if answer.outcome == Outcome::Ok {
                    next = self.reads.answered(&read, &answer.value);
                    self.parts += u64::from(next.is_some());
                } else if !answer.answered {
                    return false;
                }
            }
        }
        true
    }
}
