//! Counts the nodes that were out of service over time.

use crate::facts::reach::merge;
use histories::history::{History, Impact, Life, Op, Phase};

/// Operations of the load: those between the start of the main phase and the heal, except those of the
/// harness itself. In a history without phases (such as an imported one), all operations.
pub fn client_ops(history: &History) -> impl Iterator<Item = &Op> {
    let from_ns = history.phase_began_ns(Phase::Main).unwrap_or(0);
    let to_ns = history.phase_began_ns(Phase::Heal).unwrap_or(u64::MAX);
    history.ops.iter().filter(move |op| op.invoked_ns >= from_ns && op.invoked_ns <= to_ns && op.is_load())
}

/// The main phase; the whole history if it has no phases.
pub fn main_phase(history: &History) -> std::ops::Range<u64> {
    let Some(began_ns) = history.phase_began_ns(Phase::Main) else { return 0..u64::MAX };
    let later = [Phase::Heal, Phase::Settle, Phase::Done];
    let ended_ns = later.iter().find_map(|phase| history.phase_began_ns(*phase));
    began_ns..ended_ns.unwrap_or(u64::MAX)
}

/// Number of nodes that were down or paused, over the whole run.
///
/// A node is down from the end of its process until its next process answers, and paused while a `pause` fault is in
/// force. Slow or partitioned nodes count as in service, because clients can reach them. One that has left is not missed.
pub struct Outages {
    /// (time in ns, nodes out of service from then on), ascending; the first entry is at 0.
    steps: Vec<(u64, u64)>,
}

impl Outages {
    pub fn of(history: &History) -> Self {
        let mut edges: Vec<(u64, i64)> = Vec::new();
        for (node, lives) in &history.lives {
            let mut spans = down(lives);
            spans.retain(|(ended_ns, _)| !history.may_be_outside(node, *ended_ns));
            let paused = history
                .faults
                .iter()
                .filter(|fault| fault.does(&[Impact::PausesProcess]) && fault.took_effect);
            let mine = paused.filter(|fault| fault.target.contains(node));
            spans.extend(mine.map(|fault| (fault.began_ns, fault.ended_ns.unwrap_or(u64::MAX))));
            merge(&mut spans);
            for (from_ns, to_ns) in spans {
                edges.extend([(from_ns, 1), (to_ns, -1)]);
            }
        }
        edges.sort_unstable();
        let mut steps = vec![(0, 0)];
        let mut out = 0_i64;
        for (at_ns, change) in edges {
            out += change;
            let count = u64::try_from(out).unwrap_or_default();
            match steps.last_mut() {
                Some(last) if last.0 == at_ns => last.1 = count,
                _ => steps.push((at_ns, count)),
            }
        }
        Outages { steps }
    }

    /// Maximum number of nodes out of service at any moment of `[from_ns, to_ns]`.
    pub fn most_during(&self, from_ns: u64, to_ns: u64) -> u64 {
        let first = self.steps.partition_point(|(at_ns, _)| *at_ns <= from_ns).saturating_sub(1);
        let during = self.steps[first..].iter().take_while(|(at_ns, _)| *at_ns <= to_ns);
        during.map(|(_, count)| *count).max().unwrap_or(0)
    }
}

/// When none of these processes of a node was ready, after the first had ended.
pub fn down(lives: &[Life]) -> Vec<(u64, u64)> {
    let mut spans = Vec::new();
    for (place, life) in lives.iter().enumerate() {
        let Some(ended_ns) = life.ended_ns else { continue };
        let next_ns = lives.get(place + 1..).into_iter().flatten().find_map(|next| next.ready_ns);
        spans.push((ended_ns, next_ns.unwrap_or(u64::MAX)));
    }
    spans
}

#[cfg(test)]
mod tests {

    use super::*;
    use histories::history::Fault;

    fn life(ready_ns: Option<u64>, ended_ns: Option<u64>) -> Life {
        Life {
            pid: 1,
            started_ns: ready_ns.unwrap_or_default(),
            ready_ns,
            ended_ns,
            expected: true,
            ..Life::default()
        }
    }

    fn pause(node: &str, began_ns: u64, ended_ns: Option<u64>) -> Fault {
        Fault {
            id: 0,
            f: "pause".into(),
            target: vec![node.into()],
            label: format!("pause {node}"),
            began_ns,
            ended_ns,
            took_effect: true,
            evidence: Default::default(),
        }
    }

    #[test]
    fn a_node_counts_once_and_until_it_answers_again() {
        let lives = [
            // The second process of A never answered.
            ("A", vec![life(Some(1), Some(100)), life(None, Some(150)), life(Some(200), None)]),
            ("B", vec![life(Some(1), Some(120)), life(Some(180), None)]),
            ("C", vec![life(Some(1), None)]),
        ];
        let lives = lives.into_iter().map(|(node, lives)| (node.into(), lives)).collect();
        // A is already down during its pause.
        let faults = vec![pause("A", 110, Some(130)), pause("C", 300, None)];
        let outages = Outages::of(&History { lives, faults, ..History::default() });
        let at = |at_ns| outages.most_during(at_ns, at_ns);
        let moments = [0, 99, 100, 119, 120, 179, 180, 199, 200, 299, 300, 9_999];
        assert_eq!(moments.map(at), [0, 0, 1, 1, 2, 2, 1, 1, 0, 0, 1, 1]);
        assert_eq!(outages.most_during(0, 110), 1);
        assert_eq!(outages.most_during(50, 250), 2, "the worst of all moments");
        assert_eq!(Outages::of(&History::default()).most_during(0, u64::MAX), 0);
    }
}
