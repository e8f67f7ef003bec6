//! Distinguishes nodes that decide ties wrongly from nodes that merely lack a write whose timestamp equals that of the
//! value they hold.
//!
//! The final state of one key looks the same in both cases. A node is said to decide ties *wrongly* only if it provably
//! had both writes, or if it gets nothing but ties wrong: it lacks the winner of several ties, and has the newest write
//! of other nodes for every key without a tie. It decided nothing if the winner was never sent to it.

use crate::causes::clock::no_clock_advances;
use crate::causes::missing::why_missing;
use crate::causes::relabelled::relabelled;
use crate::causes::rules::{BY_ORDER, ignores_origins};
use crate::causes::shown::{got, had, last_held};
use crate::causes::{Cause, Mistake};
use crate::facts::finals::Finals;
use crate::facts::{Facts, NodeId, ObservationId, Witness, WriteId};
use histories::history::hash::FastMap;

/// Minimum number of lost ties that is no coincidence.
const MIN_TIES: u64 = 2;
/// Minimum number of newest writes from other nodes that shows that replication works.
const MIN_ARRIVED: u64 = 3;

/// If `node` keeps the loser of a tie although it is known to have had `winner`.
pub fn keeps_loser(facts: &Facts, winner: WriteId, node: NodeId) -> Cause {
    let name = facts.node_name(node);
    let tie = format!("Two writes of {} have equal timestamps", facts.key_name(facts.write(winner).key));
    let came = || {
        let arrived = facts.timeline(winner, node).last_arrived();
        arrived.is_some_and(|sent| facts.disk || facts.in_final_life(node, sent.time))
    };
    Cause::when(had(facts, winner, node) || came(), || match facts.smaller_wins() {
        true => "At every node the smaller of two names wins a tie; the greater one should.".to_owned(),
        false if ignores_origins(facts, node) => {
            format!("{tie}, and {name} does not decide a tie by origin.")
        }
        false => format!("{tie}. {name} got both writes, and kept the loser of the tie."),
    })
    .shows(Mistake::TieBreak)
}

/// [`keeps_loser`], if `node` ends with another write that has the timestamp of `winner`.
pub fn holds_tied(facts: &Facts, winner: WriteId, node: NodeId) -> Cause {
    let write = facts.write(winner);
    let stamps = write.stamp.zip(last_held(facts, node, write.key).and_then(|held| held.stamp));
    let is_tie = stamps.is_some_and(|(own, held)| own.ts == held.ts && own != held)
        && relabelled(facts).next().is_none();
    Cause::given(is_tie, || keeps_loser(facts, winner, node))
}

/// The writes that two nodes hold, if the winner is undetermined.
fn tied_writes(facts: &Facts, held: [ObservationId; 2]) -> Option<[(NodeId, WriteId); 2]> {
    let [one, other] = held.map(|id| facts.observation(id));
    let tied = one.stamp?.is_tied(other.stamp?) && one.writer != other.writer;
    tied.then_some([(one.node, one.writer?), (other.node, other.writer?)])
}

/// Whether two nodes hold different writes with one timestamp although each received both. That violates any tie-breaking
/// rule.
pub fn follow_no_rule(facts: &Facts, held: [ObservationId; 2]) -> bool {
    tied_writes(facts, held)
        .is_some_and(|[one, other]| got(facts, one.0, other.1) && got(facts, other.0, one.1))
}

/// Why two nodes hold different writes with one timestamp.
pub fn why_tie_differs(facts: &Facts, held: [ObservationId; 2]) -> Cause {
    let Some([one, other]) = tied_writes(facts, held) else { return Cause::none() };
    no_clock_advances(facts)
        .or(|| Cause::when(follow_no_rule(facts, held), || {
            // An inconsistently applied rule refutes tie-breaking by arrival order.
            let goes_by_order =
                |node: NodeId| BY_ORDER.iter().any(|rule| !facts.choices().refute(node, *rule));
            let rule = match goes_by_order(one.0) && goes_by_order(other.0) {
                true => ": they have no common rule for ties",
                false => "",
            };
            let key = facts.key_name(facts.write(one.1).key);
            let (one, other) = (facts.node_name(one.0), facts.node_name(other.0));
            format!(
                "Two writes of {key} have equal timestamps. {one} and {other} got both writes and kept different ones{rule}."
            )
        }).shows(Mistake::TieBreak))
        // A node that got both holds the winner, which the other one lacks.
        .or(|| match got(facts, other.0, one.1) {
            true => why_missing(facts, other.1, one.0),
            false => why_missing(facts, one.1, other.0),
        })
}

/// For each node, how many of the newest writes that other nodes took it has in the end.
#[derive(Default)]
pub struct Ties {
    of: FastMap<NodeId, TieCounts>,
    /// Whether any write was shown under two versions. Timestamps and origins then do not tell which write wins.
    relabelled: bool,
}

#[derive(Clone, Copy, Default)]
struct TieCounts {
    ties_lost: u64,
    others_lost: u64,
    arrived: u64,
}

impl Ties {
    pub fn new(facts: &Facts, finals: &Finals) -> Self {
        let mut ties = Ties { relabelled: relabelled(facts).next().is_some(), ..Ties::default() };
        for key in facts.keys.all().filter(|key| !finals.busy(*key)) {
            let Some(id) = finals.greatest_owed(facts, key) else { continue };
            let write = facts.write(id);
            let Some(stamp) = write.stamp else { continue };
            let rivals = finals.acked(key).iter().filter(|other| **other != id);
            let contested =
                rivals.filter_map(|other| facts.write(*other).stamp).any(|other| other.ts == stamp.ts);
            for &(node, _) in finals.nodes.iter().filter(|(node, _)| *node != write.node) {
                let tally = ties.of.entry(node).or_default();
                let held = finals.held(node, key).map(|held| facts.observation(held));
                let same_ts = held.and_then(|held| held.stamp).is_some_and(|held| held.ts == stamp.ts);
                match finals.below(facts, node, key, stamp) {
                    true if same_ts => tally.ties_lost += 1,
                    true => tally.others_lost += 1,
                    false => {
                        tally.arrived +=
                            u64::from(!contested && held.is_some_and(|held| held.writer == Some(id)));
                    }
                }
            }
        }
        ties
    }

    /// Whether any write was shown under two versions.
    pub fn relabelled(&self) -> bool {
        self.relabelled
    }

    /// Whether `node` decided a tie wrongly: it holds another write with the timestamp of `winner`.
    pub fn decided_wrongly(&self, facts: &Facts, winner: WriteId, node: NodeId) -> bool {
        let tally = self.of.get(&node).copied().unwrap_or_default();
        let only_ties = tally.ties_lost >= MIN_TIES && tally.others_lost == 0 && tally.arrived >= MIN_ARRIVED;
        let never_sent = || facts.history.never_sent(&facts.write(winner).op.value, facts.node_name(node));
        !self.relabelled
            && facts.stamp(Witness::Write(winner)).is_some()
            && (had(facts, winner, node) || (only_ties && !never_sent()))
    }
}
