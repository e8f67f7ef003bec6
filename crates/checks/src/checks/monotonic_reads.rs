//! `monotonic-reads`: a client never reads an older value than before.
//!
//! **Definition.** Terry et al. 1994, §3.2: of two reads in a session, the second one's server has all the writes that
//! the first one's result shows. With last-writer-wins: a read's version is not below that of any earlier read of the
//! key by this process at this node.
//!
//! Without versions: a value that was read and then replaced by another must not come back. Whether a value that is
//! read for the first time is newer is unknown; if that applies to most reads, the verdict is `unknown`.
//!
//! **Complexity.** Linear: one pass, hash tables by process, node and key.
//!
//! **Soundness.** Versions at a node only grow, within what binds it across restarts (see [`facts`](crate::facts)). By
//! values: reading x and then y implies that y wins over x, so a later x is older, whatever the versions. A missing key
//! is below every value that no delete may have removed.
//!
//! **Levels.** Only plain reads. Session reads promise only the session's own writes, eventual reads nothing, and
//! strong reads more (`quorum`, `linearizability`).

use crate::counts;
use crate::facts::floor::ProvenVersions;
use crate::facts::unversioned::without_versions;
use crate::facts::{Facts, KeyId, LifeId, NodeId, ObservationId, SessionStep, Witness, WriteId};
use crate::findings::Findings;
use crate::findings::session::SessionViolation;
use crate::{Check, DetectedMistake, Need, levels};
use histories::history::Level;
use histories::history::hash::FastMap;

const PROMISE: &str = "What a client reads must never get older";

type Place = (u64, NodeId, KeyId);

/// What a session has read of a key in one life of the node, for comparison by value.
#[derive(Default)]
struct ReadValues {
    last: Option<ObservationId>,
    /// For each write of unknown version that a later read found replaced: the read that showed it, and that later
    /// read.
    replaced: FastMap<WriteId, (ObservationId, ObservationId)>,
}

pub static MONOTONIC_READS: Check = Check {
    name: "monotonic-reads",
    about: "What a client reads from its node never gets older.",
    needs: &[Need::Versions],
    timeless: true,
    notices: &[DetectedMistake::ReadsAfterRead],
    across_nodes: Some(&levels::MONOTONIC_READS),
    counted: &[("reads_after_read", "read after an own read", "reads after own reads")],
    check: |run| {
        let facts = run.facts();
        let mut findings = Findings::new();
        let mut floor: ProvenVersions<Place> = ProvenVersions::new();
        let mut seen: FastMap<(Place, LifeId), ReadValues> = FastMap::default();
        let (mut pairs, mut judged) = (0_u64, 0_u64);
        for step in &facts.steps {
            let SessionStep::Read(id) = *step else { continue };
            let observation = facts.observation(id);
            if !observation.is_at(Level::Plain) {
                continue;
            }
            let place = (observation.op.process, observation.node, observation.key);
            let binding = floor.binding(facts, place, observation.node, observation.answered_ns());
            let by_version = binding.filter(|(floor, _)| facts.is_below(observation, *floor));
            let life = facts.life_until(observation.node, observation.answered_ns());
            let same_life =
                facts.same_life(observation.node, observation.asked_ns(), observation.answered_ns());
            let before = same_life.then(|| seen.entry((place, life)).or_default());
            let last = before.as_ref().and_then(|seen| seen.last);
            let same = last.is_some_and(|last| facts.observation(last).value == observation.value);
            let by_value = before.and_then(|seen| seen.judge(facts, id));
            let compared = binding.is_some() && (observation.stamp.is_some() || observation.is_nil());
            pairs += u64::from(binding.is_some() || last.is_some());
            judged += u64::from(compared || same || by_value.is_some());
            let witnesses = by_version.map(|(_, before)| vec![before, Witness::Observation(id)]).or(by_value);
            if let Some(witnesses) = witnesses {
                findings.add(facts, SessionViolation::new("monotonic-reads", PROMISE, witnesses));
            }
            floor.raise(facts, place, Witness::Observation(id));
        }
        let unknown = match pairs {
            0 => Some(
                "no client read a key twice at one node; with fewer `keys` in `[load]`, or more reads in its `mix`, some do".into(),
            ),
            _ => (2 * judged < pairs)
                .then(|| without_versions(facts, "reads after another", pairs - judged, pairs)),
        };
        findings.conclude(facts, counts([("reads_after_read", pairs), ("judged", judged)]), unknown)
    },
    ..Check::DEFAULT
};

impl ReadValues {
    /// Adds a read. Returns the proof if its value alone shows that it is older than an earlier read.
    fn judge(&mut self, facts: &Facts, id: ObservationId) -> Option<Vec<Witness>> {
        let observation = facts.observation(id);
        let last = self.last.map(|last| (last, facts.observation(last)));
        if observation.is_nil() {
            // If the version is known, the floor covers this case.
            let (last, _) = last.filter(|(_, before)| before.stamp.is_none())?;
            if facts.deletes.may_explain(observation.key, observation.answered_ns()) {
                return None;
            }
            return Some(vec![Witness::Observation(last), Witness::Observation(id)]);
        }
        if let Some((last, before)) = last
            && before.value != observation.value
            && before.stamp.is_none()
            && let Some(writer) = before.writer
        {
            self.replaced.entry(writer).or_insert((last, id));
        }
        let back = observation
            .writer
            .filter(|_| observation.stamp.is_none())
            .and_then(|writer| self.replaced.get(&writer))
            .copied();
        self.last = Some(id);
        back.map(|(first, other)| {
            vec![Witness::Observation(first), Witness::Observation(other), Witness::Observation(id)]
        })
    }
}
