//! Settling of nodes that hold a log for each topic.

use std::time::Duration;

use futures_util::future::join_all;

use super::timer::Observation;
use super::wait::SettleWait;
use clients::load::Subscribers;
use histories::history::model::Settled;
use histories::history::{Entry, Value};
use loads::Invoke;

/// The shortest pause between two reads of the logs, which are long.
const POLL: Duration = Duration::from_millis(250);

/// Polls every topic's log at every node until all are equal, all subscribers are up to date, and no acknowledged,
/// delivered or read entry is missing. Equality is not enough: restarted nodes may briefly agree on an incomplete
/// log, and a message of unknown outcome may be appended between two reads.
pub(super) async fn settle(
    waiting: &SettleWait<'_, impl Fn() -> bool>,
    reads: &[Invoke],
    subscribers: Option<&Subscribers>,
) -> Option<Settled> {
    let targets = &waiting.shared.targets;
    let mut probers = waiting.probers();
    waiting
        .until(POLL, async |is_recorded| {
            let mut look = Observation::default();
            // A silent node is still asked for each topic, or the checks would take its earlier log of that topic for the final one.
            for read in reads {
                if (waiting.cut_short)() {
                    look.missing += 1;
                    break;
                }
                let topic = &read.key;
                let answers = join_all(probers.iter_mut().map(|prober| prober.poll(read, is_recorded))).await;
                let shown: Vec<&[Entry]> =
                    answers.iter().filter_map(|answer| Some(answer.entries.as_deref()?.as_slice())).collect();
                look.silent = look.silent.max((answers.len() - shown.len()) as u64);
                let values: Vec<Vec<Value>> =
                    shown.iter().map(|log| log.iter().map(|entry| entry.value.clone()).collect()).collect();
                let mut missing = 0;
                for log in &values {
                    let (there, lacking) = targets.count_expected(topic, log);
                    look.passed_on += there;
                    missing += lacking;
                }
                let log = shown.first().copied().unwrap_or_default();
                if let Some(subscribers) = subscribers {
                    look.passed_on += subscribers.reached(topic, log);
                    missing += u64::from(!subscribers.are_complete(targets, topic, log));
                }
                // Logs with the same entries may differ in their order.
                let differ = values.windows(2).any(|pair| pair[0] != pair[1]);
                look.missing += missing.max(u64::from(differ));
            }
            look
        })
        .await
}
