//! Infers a node's conflict resolution rule.
//!
//! A cause that says how a node *always* decides is true only if it explains all of the node's choices, including the
//! correct ones. For each key of which a node certainly received several writes, this module computes the possible final
//! values under each [`Rule`], over all possible processing orders. One unexplained key refutes a rule.
//!
//! A message that was not answered, or came before the last restart, may have had no effect.

use crate::causes::Cause;
use crate::causes::clock::no_clock_advances;
use crate::causes::relabelled::relabelled;
use crate::causes::sent::{SAME_MOMENT_NS, came_ns};
use crate::facts::stamp::Stamp;
use crate::facts::{Facts, KeyId, NodeId, WriteId};
use crate::findings::text::list;
use histories::history::hash::{FastMap, FastSet};
use histories::history::sent::{MAX_REPEATS, SentWrite, SentWrites};
use histories::history::{Op, Outcome};

/// Keys with more writes are skipped.
const MAX_TAKEN: usize = 30;
/// Maximum number of states searched.
const MAX_STATES: usize = 2_000;
/// Minimum number of wrong choices to infer a rule if each may be a coincidence.
const MIN_WRONG: usize = 2;
/// Significance level.
const MAX_CHANCE: f64 = 0.01;
/// Number of examples in a text.
const EXAMPLES: usize = 3;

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
struct HandledWrite {
    write: WriteId,
    stamp: Stamp,
    /// Whether it came directly from the client.
    is_own: bool,
    /// Whether it certainly affected the final state, if it was greater.
    is_certain: bool,
    /// Bounds on when the node handled it, ns.
    span: (u64, u64),
}

impl HandledWrite {
    fn overlaps(&self, other: &HandledWrite) -> bool {
        self.span.0 <= other.span.1 && other.span.0 <= self.span.1
    }

    /// Whether the node certainly handled both at the same time, as far as the links can see.
    fn is_crowded_by(&self, other: &HandledWrite) -> bool {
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
struct Choice {
    key: KeyId,
    taken: Vec<HandledWrite>,
    /// The final value.
    kept: WriteId,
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
    fn is_known(&self) -> bool {
        let certain = || self.taken.iter().filter(|taken| taken.is_certain);
        certain().any(|taken| certain().any(|other| other.write != taken.write))
            && self.taken.iter().any(|taken| taken.write == self.kept)
            && self.taken.len() <= MAX_TAKEN
    }

    /// Whether several writes have the greatest timestamp.
    fn is_tie(&self) -> bool {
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
struct NodeChoices {
    refuted: Vec<Rule>,
    /// Those that [`Rule::Greatest`] does not explain.
    wrong: Vec<Choice>,
    /// Number of choices between writes with the greatest timestamp.
    ties: usize,
    /// Number of choices with the greatest write handled in isolation, and of all others.
    apart: usize,
    crowded: usize,
}

impl NodeChoices {
    fn add(&mut self, choice: Choice) {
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
    fn rule(&self) -> Option<Rule> {
        let mut left = Rule::ALL.into_iter().filter(|rule| !self.refuted.contains(rule));
        left.next().filter(|_| left.next().is_none())
    }
}

/// The choices of all nodes.
#[derive(Default)]
pub struct Choices(FastMap<NodeId, NodeChoices>);

impl Choices {
    pub fn new(facts: &Facts) -> Self {
        let mut choices = Choices::default();
        // Versions that change do not determine the winner.
        if relabelled(facts).next().is_some() {
            return choices;
        }
        let mut written: FastMap<KeyId, Vec<WriteId>> = FastMap::default();
        for (id, write) in facts.writes.iter().enumerate() {
            if write.op.outcome != Outcome::Fail {
                written.entry(write.key).or_default().push(id as WriteId);
            }
        }
        let is_versioned = |id: &WriteId| facts.write(*id).stamp.is_some() && !facts.write(*id).deletes();
        written.retain(|_, writes| writes.len() > 1 && writes.iter().all(is_versioned));
        let all = facts.history.all_sent();
        // For nodes that never respond, handling times are unknown, so any two messages may overlap.
        let answers = |node: NodeId| {
            let name = facts.node_name(node);
            all.is_some_and(|all| all.count(|sent| &*sent.to == name && sent.answer.is_some()) > 0)
        };
        let answering: FastSet<NodeId> = facts.nodes.all().filter(|node| answers(*node)).collect();
        let finals = facts.history.final_snapshots();
        for one in facts.observations.iter().filter(|one| one.is_local()) {
            let last = finals.get(facts.node_name(one.node)).filter(|last| last.index == one.op.index);
            let (Some(last), Some(kept), Some(writes)) = (last, one.writer, written.get(&one.key)) else {
                continue;
            };
            let taken = match all {
                Some(all) => {
                    taken_over_links(facts, all, (one.node, last), writes, answering.contains(&one.node))
                }
                None => taken_if_all_came(facts, (one.node, last), writes),
            };
            let choice = Choice { key: one.key, taken, kept };
            if choice.is_known() {
                choices.0.entry(one.node).or_default().add(choice);
            }
        }
        let others = choices.0.iter_mut().filter(|(node, _)| !answering.contains(node));
        others.for_each(|(_, habits)| habits.refuted.push(Rule::TwoSteps));
        if all.is_none() {
            // Receipt and order of the writes are unknown: enough to doubt a rule, not to state one.
            for habits in choices.0.values_mut() {
                habits.refuted.push(Rule::AsText);
                let wrong = habits.wrong.iter().filter(|choice| choice.is_tie()).count();
                if 2 * wrong < habits.ties {
                    habits.refuted.extend([Rule::FirstOfTies, Rule::LastOfTies, Rule::LastToCome]);
                }
            }
        }
        choices
    }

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
    fn show_two_steps(&self) -> bool {
        let nodes = self.0.values().filter(|habits| habits.rule() == Some(Rule::TwoSteps));
        let (wrong, crowded, apart) = nodes.fold((0, 0, 0), |(wrong, crowded, apart), habits| {
            (wrong + habits.wrong.len(), crowded + habits.crowded, apart + habits.apart)
        });
        let share = crowded as f64 / (crowded + apart).max(1) as f64;
        wrong > 0 && share.powf(wrong as f64) < MAX_CHANCE
    }
}

/// What `node` had handled when `last` showed what it holds. `answers`: whether it answers messages.
fn taken_over_links(
    facts: &Facts,
    all: &SentWrites,
    (node, last): (NodeId, &Op),
    writes: &[WriteId],
    answers: bool,
) -> Vec<HandledWrite> {
    let name = facts.node_name(node);
    let since_ns = facts.history.last_restart(name, u64::MAX).unwrap_or_default();
    let mut taken = Vec::new();
    for &id in writes {
        let write = facts.write(id);
        let Some(stamp) = write.stamp else { continue };
        let value = &write.op.value;
        let mut add = |is_own: bool, from_ns: u64, until_ns: u64| {
            let is_certain = since_ns < from_ns && until_ns < last.invoked_ns;
            let span = (from_ns, until_ns.min(last.invoked_ns));
            taken.push(HandledWrite { write: id, stamp, is_own, is_certain, span });
        };
        if write.node == node {
            let sent_ns = all.first_from(value, name).map_or(u64::MAX, |sent| sent.time);
            add(true, write.op.invoked_ns, write.acked_ns().min(sent_ns));
        }
        let came = || {
            let messages = all.of(value).iter().filter(|sent| &*sent.to == name);
            messages.filter(|sent| !sent.lost && !sent.is_refused())
        };
        let brought = if write.node == node { Vec::new() } else { all.brought(value, name) };
        let read_ns = |sent: &SentWrite| {
            let came_ns = came_ns(facts.history, sent).filter(|_| !answers);
            let until_ns = sent.confirmed_ns().or(came_ns.map(|came_ns| came_ns + SAME_MOMENT_NS));
            until_ns.filter(|_| brought.iter().any(|known| std::ptr::eq(*known, sent)))
        };
        for sent in came() {
            if let Some(until_ns) = read_ns(sent) {
                add(false, all.earliest_arrival(sent), until_ns);
            }
        }
        // It may have been read at any time since, or not at all, and later ones are not recorded.
        let unclear = came().find(|sent| read_ns(sent).is_none()).or(came().nth(MAX_REPEATS - 1));
        if let Some(sent) = unclear {
            add(false, all.earliest_arrival(sent), u64::MAX);
        }
    }
    taken
}

/// What `node` had handled by the snapshot `last`, assuming it received every write.
fn taken_if_all_came(facts: &Facts, (node, last): (NodeId, &Op), writes: &[WriteId]) -> Vec<HandledWrite> {
    let taken = writes.iter().filter_map(|id| {
        let write = facts.write(*id);
        let is_own = write.node == node;
        let until_ns = if is_own { write.acked_ns().min(last.invoked_ns) } else { last.invoked_ns };
        let is_certain = write.acked() && facts.same_life(node, write.op.invoked_ns, u64::MAX);
        let span = (write.op.invoked_ns, until_ns);
        Some(HandledWrite { write: *id, stamp: write.stamp?, is_own, is_certain, span })
    });
    taken.collect()
}

impl Facts<'_> {
    pub fn choices(&self) -> &Choices {
        self.choices.get_or_init(|| Choices::new(self))
    }
}

/// If exactly one rule explains all choices of `node`, including why it holds `kept` and not `id`.
pub fn why_kept(facts: &Facts, id: WriteId, node: NodeId, kept: Option<WriteId>) -> Cause {
    let choices = facts.choices();
    let Some(habits) = choices.0.get(&node) else { return Cause::none() };
    let is_it = |choice: &&Choice| {
        choice.key == facts.write(id).key && kept.is_none_or(|kept| kept == choice.kept) && choice.kept != id
    };
    let Some(choice) = habits.wrong.iter().find(is_it) else { return Cause::none() };
    no_clock_advances(facts).or(|| match habits.rule() {
        Some(Rule::AsText) => compares_as_text(facts, node, habits),
        Some(Rule::TwoSteps) if choices.show_two_steps() => in_two_steps(facts, node, habits, (id, choice)),
        _ => Cause::none(),
    })
}

fn compares_as_text(facts: &Facts, node: NodeId, habits: &NodeChoices) -> Cause {
    let pairs = habits.wrong.iter().filter_map(|choice| {
        let ts = |id: WriteId| facts.write(id).stamp.map(|stamp| stamp.ts);
        let greatest = choice.taken.iter().map(|taken| taken.stamp.ts).max()?;
        Some((ts(choice.kept)?, greatest))
    });
    let pairs = histories::sorted(pairs);
    let examples = pairs.iter().take(EXAMPLES).map(|(kept, greater)| format!("{kept} against {greater}"));
    Cause::when(pairs.len() >= MIN_WRONG, || {
        let name = facts.node_name(node);
        format!("{name} compares timestamps as text: it keeps {}.", list(&examples.collect::<Vec<_>>()))
    })
}

fn in_two_steps(
    facts: &Facts,
    node: NodeId,
    habits: &NodeChoices,
    (id, choice): (WriteId, &Choice),
) -> Cause {
    let kept = facts.write(choice.kept).stamp;
    let own = choice.taken.iter().filter(|taken| taken.write == id);
    // Its replacement may itself have been replaced by a greater write.
    let replaced =
        |taken: &&HandledWrite| taken.write != id && kept.is_some_and(|kept| !kept.is_below(taken.stamp));
    let pairs = own.flat_map(|own| {
        let others = choice.taken.iter().filter(replaced).filter(|other| other.is_crowded_by(own));
        others.map(move |other| (own, other))
    });
    let pair = pairs.min_by_key(|(_, other)| other.write != choice.kept);
    Cause::of(pair, |(own, other)| {
        let name = facts.node_name(node);
        let show = |taken: &HandledWrite| {
            let [from, until] = [taken.span.0, taken.span.1].map(|ns| ns as f64 / 1e9);
            format!("{} ({from:.3}–{until:.3} s)", facts.write(taken.write).op.value)
        };
        format!(
            "{name} was handling {} and {} at the same time. Where it handled the greatest version by itself it kept that, for \
             each of {} keys: it compares and stores in two steps, and another write can come in between.",
            show(own),
            show(other),
            habits.apart
        )
    })
}
