//! The wait for watchers, after that for the replicas.
//!
//! What a watcher is still owed depends on the promise, on positions and on compactions. So the check itself is asked, with the
//! history so far: the run then waits for just that which the check would miss.

use std::time::Duration;

use super::timer::Observation;
use super::wait::SettleWait;
use crate::context::RunContext;
use checks::{Run, evidence, watchers_owed};
use workload::{Settle, Workload};

/// The shortest pause between two readings of the history.
const POLL: Duration = Duration::from_millis(250);

/// Waits until watchers are owed nothing or make no more progress, and records which. `None`: it was cut short.
pub async fn await_watchers(
    workload: &Workload,
    shared: &RunContext,
    cut_short: &impl Fn() -> bool,
) -> Option<()> {
    let settle = Settle { after: None, ..workload.settle };
    let waiting = SettleWait::new(settle, &shared.plan.ids, shared, cut_short);
    let mut is_seen = true;
    let looking = waiting.until(POLL, async |_| {
        let look = look(shared);
        is_seen &= look.is_some();
        look.unwrap_or_default()
    });
    let ended = looking.await?;
    // Without this event the check is `unknown`.
    if is_seen {
        shared.recorder.watched(&ended);
    }
    Some(())
}

/// `None`: the history cannot be read.
fn look(shared: &RunContext) -> Option<Observation> {
    let mut record = shared.recorder.history_from(0).ok()?;
    let run = Run::prepared(&mut record);
    let owed = watchers_owed(&run);
    Some(Observation {
        silent: owed.unsubscribed.max(evidence::shut_out(&run).len() as u64),
        missing: owed.events,
        passed_on: owed.received,
        ..Observation::default()
    })
}
