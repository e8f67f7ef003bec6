//! Which write each node kept of those it received, and the rules of conflict resolution that would explain it.

use crate::facts::stamp::Stamp;
use crate::facts::{KeyId, NodeId, WriteId};
use histories::history::hash::{FastMap, FastSet};

/// Keys with more writes are skipped.
const MAX_TAKEN: usize = 30;

/// Maximum number of states searched.
const MAX_STATES: usize = 2_000;
/// Significance level.
const MAX_CHANCE: f64 = 0.01;

/// How a node may resolve two writes of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// Keeps the greater version, as it should.
    Greatest,
    /// Keeps the greater timestamp; on a tie, the first received.
    FirstOfTies,
    /// Keeps the greater timestamp; on a tie, the last received.
    LastOfTies,
    /// Keeps the last received.
    LastToCome,
    /// Keeps the greater timestamp, compared as text: 9 is greater than 10.
    AsText,
    /// Compares and stores non-atomically, so concurrently handled writes may overwrite each other.
    TwoSteps,
}

impl Rule {
    const ALL: [Rule; 6] =
        [Rule::Greatest, Rule::FirstOfTies, Rule::LastOfTies, Rule::LastToCome, Rule::AsText, Rule::TwoSteps];

    /// Whether `new` replaces `old`; `None`: either may happen.
    fn replaces(self, new: &HandledWrite, old: &HandledWrite) -> Option<bool> {
        let is_greater = match (old.stamp.is_below(new.stamp), new.stamp.is_below(old.stamp)) {
            (false, false) => None,
            (is_greater, _) => Some(is_greater),
        };
        let text = |taken: &HandledWrite| taken.stamp.ts.to_string();
        match self {
            Rule::Greatest => is_greater,
            Rule::FirstOfTies => Some(new.stamp.ts > old.stamp.ts),
            Rule::LastOfTies => Some(new.stamp.ts >= old.stamp.ts),
            Rule::LastToCome => Some(true),
            Rule::AsText => match text(new).cmp(&text(old)) {
                std::cmp::Ordering::Equal => is_greater,
                std::cmp::Ordering::Greater => Some(true),
                // A node need not compare the writes that it takes itself.
                std::cmp::Ordering::Less => (!new.is_own).then_some(false),
            },
            Rule::TwoSteps => is_greater.filter(|_| !new.is_crowded_by(old)),
        }
    }
}

/// A write that a node handled, from a client or another node.
pub(crate) struct HandledWrite {
    pub(crate) write: WriteId,
    pub(crate) stamp: Stamp,
    /// Whether it came directly from the client.
    pub(crate) is_own: bool,
    /// Whether it certainly affected the final state, if it was greater.
    pub(crate) is_certain: bool,
    /// Bounds on when the node handled it, ns.
    pub(crate) span: (u64, u64),
}

impl HandledWrite {
    fn overlaps(&self, other: &HandledWrite) -> bool {
        self.span.0 <= other.span.1 && other.span.0 <= self.span.1
    }

    /// Whether the node certainly handled both at the same time, as far as the links can see.
    pub(crate) fn is_crowded_by(&self, other: &HandledWrite) -> bool {
        self.write != other.write && self.is_certain && other.is_certain && self.overlaps(other)
    }

    /// Whether the node handled this before `other`.
    fn is_before(&self, other: &HandledWrite) -> bool {
        // Had the node seen that timestamp, it would have assigned a greater one.
        let would_know = self.is_own && !other.is_own && self.stamp.ts == other.stamp.ts;
        self.span.1 < other.span.0 || would_know && self.overlaps(other)
    }
}

/// How a node resolved several writes of a key.
pub(crate) struct Choice {
    pub(crate) key: KeyId,
    pub(crate) taken: Vec<HandledWrite>,
    /// The final value.
    pub(crate) kept: WriteId,
}

impl Choice {
    /// Whether the final value is possible under `rule`. Also true if the search is too large.
    fn fits(&self, rule: Rule) -> bool {
        let all = (1_u32 << self.taken.len()) - 1;
        let places = |fits: &dyn Fn(&HandledWrite) -> bool| {
            let fitting = self.taken.iter().enumerate().filter(|(_, taken)| fits(taken));
            fitting.fold(0, |places, (place, _)| places | 1_u32 << place)
        };
        // For each write: those that the node handled before.
        let earlier: Vec<u32> =
            self.taken.iter().map(|taken| places(&|other| other.is_before(taken))).collect();
        let mut reached = vec![(0, None::<usize>)];
        let mut seen = FastSet::default();
        while let Some((done, held)) = reached.pop() {
            let is_kept = held.is_some_and(|held| self.taken[held].write == self.kept);
            if done == all && is_kept || seen.len() > MAX_STATES {
                return true;
            }
            let is_next = |place: &usize| done & (1 << place) == 0 && earlier[*place] & !done == 0;
            for next in (0..self.taken.len()).filter(is_next) {
                let new = &self.taken[next];
                let replaces = held.map_or(Some(true), |held| rule.replaces(new, &self.taken[held]));
                let done = done | (1 << next);
                let stays = (replaces != Some(true) || !new.is_certain).then_some((done, held));
                let is_replaced = (replaces != Some(false)).then_some((done, Some(next)));
                reached
                    .extend([stays, is_replaced].into_iter().flatten().filter(|state| seen.insert(*state)));
            }
        }
        false
    }

    /// Whether the node certainly received at least two writes, and the kept one is among those handled.
    pub(crate) fn is_known(&self) -> bool {
        let certain = || self.taken.iter().filter(|taken| taken.is_certain);
        certain().any(|taken| certain().any(|other| other.write != taken.write))
            && self.taken.iter().any(|taken| taken.write == self.kept)
            && self.taken.len() <= MAX_TAKEN
    }

    /// Whether several writes have the greatest timestamp.
    pub(crate) fn is_tie(&self) -> bool {
        let greatest = self.taken.iter().max_by_key(|taken| taken.stamp);
        greatest.is_some_and(|greatest| {
            let mut others = self.taken.iter().filter(|taken| taken.write != greatest.write);
            others.any(|taken| taken.stamp.ts == greatest.stamp.ts)
        })
    }

    /// Whether the node handled the greatest write and another one at the same time.
    fn is_crowded(&self) -> bool {
        let greatest = self.taken.iter().max_by_key(|taken| taken.stamp).map(|taken| taken.write);
        let mut of_greatest = self.taken.iter().filter(|taken| Some(taken.write) == greatest);
        of_greatest.any(|taken| self.taken.iter().any(|other| taken.is_crowded_by(other)))
    }
}

/// All choices of one node.
#[derive(Default)]
pub(crate) struct NodeChoices {
    pub(crate) refuted: Vec<Rule>,
    /// Those that [`Rule::Greatest`] does not explain.
    pub(crate) wrong: Vec<Choice>,
    /// Number of choices between writes with the greatest timestamp.
    pub(crate) ties: usize,
    /// Number of choices with the greatest write handled in isolation, and of all others.
    pub(crate) apart: usize,
    crowded: usize,
}

impl NodeChoices {
    pub(crate) fn add(&mut self, choice: Choice) {
        let is_right = choice.fits(Rule::Greatest);
        let is_new = |rule: &Rule| {
            !self.refuted.contains(rule)
                && !(if *rule == Rule::Greatest { is_right } else { choice.fits(*rule) })
        };
        let refuted: Vec<Rule> = Rule::ALL.into_iter().filter(is_new).collect();
        self.refuted.extend(refuted);
        self.ties += usize::from(choice.is_tie());
        match choice.is_crowded() {
            true => self.crowded += 1,
            false => self.apart += 1,
        }
        if !is_right {
            self.wrong.push(choice);
        }
    }

    /// The rule that explains all choices, if there is only one.
    pub(crate) fn rule(&self) -> Option<Rule> {
        let mut left = Rule::ALL.into_iter().filter(|rule| !self.refuted.contains(rule));
        left.next().filter(|_| left.next().is_none())
    }
}

/// The choices of all nodes.
#[derive(Default)]
pub struct Choices(pub(crate) FastMap<NodeId, NodeChoices>);

impl Choices {
    /// Whether one of these rules explains every choice of `node`, and a missing lock does not.
    pub fn may_follow(&self, node: NodeId, rules: &[Rule]) -> bool {
        let is_known = self.0.contains_key(&node);
        !is_known || self.refute(node, Rule::TwoSteps) && rules.iter().any(|rule| !self.refute(node, *rule))
    }

    /// Whether a rule fails to explain something that `node` kept.
    pub fn refute(&self, node: NodeId, rule: Rule) -> bool {
        self.0.get(&node).is_some_and(|habits| habits.refuted.contains(&rule))
    }

    /// Whether the wrong choices of nodes that only [`Rule::TwoSteps`] explains are significant: all involve overlapping
    /// writes, although only some choices do.
    pub(crate) fn show_two_steps(&self) -> bool {
        let nodes = self.0.values().filter(|habits| habits.rule() == Some(Rule::TwoSteps));
        let (wrong, crowded, apart) = nodes.fold((0, 0, 0), |(wrong, crowded, apart), habits| {
            (wrong + habits.wrong.len(), crowded + habits.crowded, apart + habits.apart)
        });
        let share = crowded as f64 / (crowded + apart).max(1) as f64;
        wrong > 0 && share.powf(wrong as f64) < MAX_CHANCE
    }
}
