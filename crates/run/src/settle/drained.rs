//! Settling of nodes that show what they hold only by giving it away.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;

use super::timer::Observation;
use super::wait::SettleWait;
use clients::load::{Drainer, Plan};
use histories::history::model::Settled;
use loads::Invoke;

/// The shortest pause between two rounds, each of which asks for every key.
const POLL: Duration = Duration::from_millis(250);

/// Repeats each of `finals` at every node until it returns null. That is done again while an acknowledged value is missing,
/// as it may still be on its way.
pub(super) async fn settle(
    waiting: &SettleWait<'_, impl Fn() -> bool>,
    plan: &Arc<Plan>,
    finals: &[Invoke],
) -> Option<Settled> {
    let targets = &waiting.shared.targets;
    let places = targets.members().into_iter().take(targets.separate_nodes());
    let mut drainers: Vec<_> = places.map(|place| Drainer::new(plan, targets, place)).collect();
    let nodes = drainers.len();
    waiting
        // Each attempt may take a value, so all are recorded.
        .until(POLL, async |_| {
            let mut look = Observation::default();
            // A node that does not answer would cost a timeout for each key.
            let mut asked: Vec<_> = drainers.iter_mut().collect();
            for take in finals {
                let ends =
                    join_all(asked.iter_mut().map(|drainer| drainer.drain(take, waiting.cut_short))).await;
                let mut answered = ends.iter().map(Option::is_some);
                asked.retain(|_| answered.next() == Some(true));
                let (taken, left) = targets.count_taken(&take.key);
                look.passed_on += taken;
                look.missing += left.max(u64::from(ends.contains(&Some(false))));
            }
            look.silent = (nodes - asked.len()) as u64;
            look
        })
        .await
}
