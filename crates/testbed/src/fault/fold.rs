//! Computes the desired state of the system: a fold over the demands in force.

use std::collections::BTreeMap;

use super::{Demand, HowDown, Impairment};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeDesire {
    /// Whether it must be down, and how it is ended. A kill takes precedence over a stop.
    pub down: Option<HowDown>,
    /// Stopped by SIGSTOP.
    pub paused: bool,
}

/// The desired state of all nodes and links named by a demand in force; all others are unaffected.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Desired {
    /// By node id.
    pub nodes: BTreeMap<String, NodeDesire>,
    /// By (from, to).
    pub links: BTreeMap<(String, String), Vec<Impairment>>,
}

/// Folds the demands in force. The flag tells for a [`Demand::Slow`] whether its duty cycle is in the stopped phase.
///
/// The result does not depend on the order of the demands, except for the order of impairments, which compose commutatively.
pub fn fold<'a>(demands: impl IntoIterator<Item = (&'a Demand, bool)>) -> Desired {
    let mut desired = Desired::default();
    for (demand, asleep) in demands {
        match demand {
            Demand::Down { node, how } => {
                let down = &mut desired.nodes.entry(node.clone()).or_default().down;
                *down = Some(match (*down, *how) {
                    (Some(HowDown::Kill), _) | (_, HowDown::Kill) => HowDown::Kill,
                    _ => HowDown::Stop,
                });
            }
            Demand::Paused { node } => desired.nodes.entry(node.clone()).or_default().paused = true,
            Demand::Slow { node, .. } => desired.nodes.entry(node.clone()).or_default().paused |= asleep,
            Demand::Link { from, to, impairment } => {
                desired.links.entry((from.clone(), to.clone())).or_default().push(*impairment);
            }
        }
    }
    desired
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn down(node: &str, how: HowDown) -> Demand {
        Demand::Down { node: node.into(), how }
    }

    #[test]
    fn overlapping_demands_compose_and_are_lifted_independently() {
        let kill = down("B", HowDown::Kill);
        let stop = down("B", HowDown::Stop);
        let pause = Demand::Paused { node: "B".into() };
        let all = fold([(&stop, false), (&kill, false), (&pause, false)]);
        assert_eq!(all.nodes["B"], NodeDesire { down: Some(HowDown::Kill), paused: true });
        let lifted = fold([(&stop, false), (&pause, false)]);
        assert_eq!(lifted.nodes["B"], NodeDesire { down: Some(HowDown::Stop), paused: true });
        assert_eq!(fold([]), Desired::default());
    }

    #[test]
    fn slow_pauses_a_node_only_in_the_stopped_phase() {
        let slow = Demand::Slow { node: "A".into(), running: 0.5, period: Duration::from_millis(100) };
        assert!(fold([(&slow, true)]).nodes["A"].paused);
        assert!(!fold([(&slow, false)]).nodes["A"].paused);
    }

    #[test]
    fn impairments_on_the_same_link_are_combined() {
        let impairment = |impairment| Demand::Link { from: "A".into(), to: "C".into(), impairment };
        let (cut, slow) = (impairment(Impairment::Cut), impairment(Impairment::Throttle { rate: 10 }));
        let both = fold([(&cut, false), (&slow, false)]);
        assert_eq!(
            both.links[&("A".into(), "C".into())],
            [Impairment::Cut, Impairment::Throttle { rate: 10 }]
        );
    }
}
