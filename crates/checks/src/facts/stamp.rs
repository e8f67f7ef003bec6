//! Comparable versions.
//!
//! A last-writer-wins store orders the writes of a key by timestamp. Which of two writes with equal timestamps wins is up
//! to the store: the origin may decide, the value, a hash or a number that no answer shows. Only the contract's
//! [`Tie`] says that it is the origin. Without it, and where a node does not show the origin, two versions with one
//! timestamp are **incomparable**, and no check may conclude anything from their order.

use std::collections::{BTreeMap, BTreeSet};

use histories::history::hash::FastMap;
use histories::history::{ByName, History, Name, Number, Op, Tie, Version};

/// Minimum number of keys with a decided tie that shows a rule. Nodes that keep what came first, or last, do not agree on
/// the smaller origin so often.
const MIN_DECIDED: usize = 5;
/// One in this many may be decided otherwise, because the winner may have been lost in a crash.
const MAX_EXCEPTIONS: usize = 10;

/// Timestamp and origin. The greater version wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Stamp {
    pub ts: Number,
    /// Rank of the origin under the tie rule; 0 if unknown.
    pub origin: u32,
    /// Whether the origin decides ties.
    decides: bool,
}

impl Stamp {
    /// Whether this version certainly loses to `other`.
    pub fn is_below(self, other: Stamp) -> bool {
        let decided = self.decides && self.has_origin() && other.has_origin();
        self.ts < other.ts || (self.ts == other.ts && decided && self.origin < other.origin)
    }

    /// Whether this is certainly `other` or a version that wins over it.
    pub fn covers(self, other: Stamp) -> bool {
        other.is_below(self) || (self == other && self.has_origin())
    }

    /// Whether the versions are certainly different.
    pub fn differs(self, other: Stamp) -> bool {
        self.ts != other.ts || (self.has_origin() && other.has_origin() && self.origin != other.origin)
    }

    /// Whether the versions differ and the winner is undetermined.
    pub fn is_tied(self, other: Stamp) -> bool {
        self.ts == other.ts && self.differs(other) && !self.decides
    }

    pub fn has_origin(self) -> bool {
        self.origin != 0
    }
}

/// All origins of a history, in the order in which they win ties.
pub struct Origins {
    /// Ascending: the last one wins. The name of rank `r` is `names[r - 1]`.
    names: Vec<Name>,
    ranks: ByName<u32>,
    /// Whether this order decides ties.
    decide: bool,
}

impl Origins {
    /// The nodes of the contract and all other origins that versions name.
    pub fn new(history: &History) -> Self {
        let (mut names, mut known, mut shows_origin) = (Vec::new(), ByName::default(), false);
        let mut add = |name: Name| *known.get_or_insert_with(name, || names.push(name));
        history.contract.nodes.iter().for_each(|node| add(Name::new(node)));
        for op in &history.ops {
            op.node.into_iter().for_each(&mut add);
            for version in op.versions() {
                shows_origin |= version.origin != Name::EMPTY;
                add(version.origin);
            }
        }
        let as_text = histories::sorted(names.into_iter().filter(|name| *name != Name::EMPTY));
        // A store whose versions have no origin needs another rule, whatever the workload says.
        match history.contract.tie.filter(|_| shows_origin) {
            None => Origins::ranked(as_text, false),
            Some(tie) => Origins::declared(history, tie, as_text),
        }
    }

    /// Names that are all numbers may be compared as numbers or as text: 10 is greater than 9, "10" is less. What the
    /// nodes hold in the end tells which it is; if it does not, ties stay undecided.
    fn declared(history: &History, tie: Tie, as_text: Vec<Name>) -> Self {
        let ranked = |mut names: Vec<Name>| {
            if tie == Tie::Lower {
                names.reverse();
            }
            Origins::ranked(names, true)
        };
        // Names of other origins, such as ports, need not be comparable with those of the nodes.
        let number = |name: &Name| name.parse::<i128>().ok();
        let mut as_numbers = as_text.clone();
        as_numbers.sort_by_key(number);
        let numbers = |names: &[Name]| -> Vec<Name> {
            names.iter().filter(|name| number(name).is_some()).cloned().collect()
        };
        if numbers(&as_text) == numbers(&as_numbers) {
            return ranked(as_text);
        }
        let (as_text, as_numbers) = (ranked(as_text), ranked(as_numbers));
        let ties = FinalTies::new(history);
        let [text, numbers] = [&as_text, &as_numbers].map(|order| ties.won_by(|ranks| ranks.last(), order));
        match text.cmp(&numbers) {
            std::cmp::Ordering::Less => as_numbers,
            std::cmp::Ordering::Greater => as_text,
            std::cmp::Ordering::Equal => Origins { decide: false, ..as_numbers },
        }
    }

    fn ranked(names: Vec<Name>, decide: bool) -> Self {
        let mut ranks = ByName::default();
        for (name, rank) in names.iter().zip(1..) {
            ranks.get_or_insert_with(*name, || rank);
        }
        Origins { names, ranks, decide }
    }

    /// The rank of `origin`; 0 if it is empty.
    pub fn rank(&self, origin: Name) -> u32 {
        self.ranks.get(origin).copied().unwrap_or(0)
    }

    /// The name of a rank; empty for 0.
    pub fn name(&self, rank: u32) -> &str {
        let place = (rank as usize).checked_sub(1);
        place.and_then(|place| self.names.get(place)).map_or("", |name| name)
    }

    pub fn stamp(&self, version: Version) -> Stamp {
        Stamp { ts: version.ts, origin: self.rank(version.origin), decides: self.decide }
    }

    /// `ts 9 of B`; `ts 9` if the origin is unknown.
    pub fn show(&self, stamp: Stamp) -> String {
        match self.name(stamp.origin) {
            "" => format!("ts {}", stamp.ts),
            origin => format!("ts {} of {origin}", stamp.ts),
        }
    }

    /// Whether in the end all nodes hold the version that should lose, wherever several had the same timestamp.
    pub fn are_reversed(&self, history: &History) -> bool {
        let ties = FinalTies::new(history);
        let reversed = ties.won_by(|ranks| ranks.first(), self);
        let others = ties.0.len() - reversed;
        let has_crashed = history.lives.values().any(|lives| lives.len() > 1);
        reversed >= MIN_DECIDED && (others == 0 || has_crashed && others * MAX_EXCEPTIONS <= reversed)
    }
}

/// For each key whose final timestamp at some node was assigned by several origins: those origins, and the ones kept.
struct FinalTies(BTreeMap<Name, [BTreeSet<Name>; 2]>);

impl FinalTies {
    fn new(history: &History) -> Self {
        let finals = history.final_snapshots();
        let held: Vec<(Name, Version)> = finals.values().flat_map(|op| versions(op)).collect();
        let mut origins: FastMap<(u32, Number), BTreeSet<Name>> =
            held.iter().map(|(key, version)| ((key.id(), version.ts), BTreeSet::new())).collect();
        for (key, version) in history.ops.iter().filter(|op| op.is_ok()).flat_map(versions) {
            if let Some(known) = origins.get_mut(&(key.id(), version.ts)) {
                known.insert(version.origin);
            }
        }
        let mut ties: BTreeMap<Name, [BTreeSet<Name>; 2]> = BTreeMap::new();
        for (key, version) in held {
            let tied = &origins[&(key.id(), version.ts)];
            if tied.len() > 1 {
                let [all, kept] = ties.entry(key).or_default();
                all.extend(tied);
                kept.insert(version.origin);
            }
        }
        FinalTies(ties)
    }

    /// Number of keys for which all nodes hold the version that `pick` selects from the ascending ranks.
    fn won_by(&self, pick: impl Fn(&BTreeSet<u32>) -> Option<&u32>, order: &Origins) -> usize {
        let ranks =
            |names: &BTreeSet<Name>| names.iter().map(|name| order.rank(*name)).collect::<BTreeSet<_>>();
        let fits =
            |[all, kept]: &&[BTreeSet<Name>; 2]| kept.len() == 1 && ranks(kept).first() == pick(&ranks(all));
        self.0.values().filter(fits).count()
    }
}

/// The versions with an origin that an operation showed, with their keys.
fn versions(op: &Op) -> impl Iterator<Item = (Name, Version)> {
    let held = op.snapshot().into_iter().flatten().filter_map(|(key, held)| Some((*key, held.version?)));
    op.key.zip(op.version()).into_iter().chain(held).filter(|(_, version)| version.origin != Name::EMPTY)
}

#[cfg(test)]
mod tests {
    use super::*;
    use histories::history::Contract;

    fn origins(tie: Option<Tie>) -> Origins {
        let contract = Contract { nodes: vec!["A".into(), "B".into()], tie, ..Contract::default() };
        let history = History { contract, ..History::default() };
        match tie {
            // As in a history whose answers show origins.
            Some(tie) => Origins::declared(&history, tie, ["A", "B"].map(Name::new).into()),
            None => Origins::new(&history),
        }
    }

    fn of(origins: &Origins, ts: i64, origin: &str) -> Stamp {
        origins.stamp(Version { ts: Number::Int(ts), origin: origin.into() })
    }

    #[test]
    fn ties_are_decided_by_origin() {
        for (tie, winner, loser) in [(Tie::Higher, "B", "A"), (Tie::Lower, "A", "B")] {
            let origins = origins(Some(tie));
            let of = |name| of(&origins, 9, name);
            assert!(of(loser).is_below(of(winner)) && !of(winner).is_below(of(loser)));
            assert!(of(winner).covers(of(loser)) && of(winner).differs(of(loser)));
            assert_eq!(origins.show(of(winner)), format!("ts 9 of {winner}"));
        }
    }

    #[test]
    fn without_a_declared_rule_either_may_win() {
        let origins = origins(None);
        let [a, b] = ["A", "B"].map(|name| of(&origins, 9, name));
        assert!(!a.is_below(b) && !b.is_below(a) && !a.covers(b) && !b.covers(a));
        assert!(a.differs(b) && a.is_tied(b) && a.covers(a) && !a.is_tied(a));
        assert!(a.is_below(of(&origins, 10, "A")));
    }

    #[test]
    fn versions_without_origin_are_incomparable() {
        let origins = origins(Some(Tie::Higher));
        let [unknown, known] = ["", "A"].map(|name| of(&origins, 9, name));
        assert!(!unknown.is_below(known) && !known.is_below(unknown));
        assert!(!unknown.covers(known) && !known.covers(unknown) && !unknown.covers(unknown));
        assert!(!unknown.differs(known));
        assert!(unknown.is_below(of(&origins, 10, "")));
    }
}
