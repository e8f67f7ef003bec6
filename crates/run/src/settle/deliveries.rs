//! Settling of nodes that print the messages that they deliver.

use super::timer::Observation;
use crate::context::RunContext;

/// Compares what every node has delivered with all messages sent, including those of unknown outcome. If one of those
/// was never sent, or a restarted node lost its messages, the wait ends by lack of progress.
pub(crate) fn delivered(shared: &RunContext, own_messages: bool) -> Observation {
    let sent = shared.targets.acked() + shared.targets.unknown();
    let consoles = (0..shared.plan.ids.len()).filter_map(|place| shared.targets.console(place));
    // A node may print its own messages although it need not. They must not stand in for those that are still on their way.
    let delivered: Vec<u64> = consoles
        .map(|console| if own_messages { console.delivered() } else { console.delivered_of_others() })
        .map(|count| count.min(sent))
        .collect();
    // Each message is shown by every node, or by every one but its sender.
    let showing = delivered.len() - usize::from(!own_messages);
    let passed_on = delivered.iter().sum();
    Observation {
        missing: (sent * showing as u64).saturating_sub(passed_on),
        passed_on,
        ..Observation::default()
    }
}
