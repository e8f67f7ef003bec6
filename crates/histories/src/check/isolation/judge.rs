//! Decides one level.

use std::collections::BTreeMap;

use serde_json::{Map, json};

use super::ambiguous::Chooser;
use super::dependencies;
use super::findings::Kind;
use super::level::{Level, Order, Rules};
use super::links::Links;
use super::lost::Loss;
use super::observed::{Choices, INITIAL, Observed};
use super::options::{Assumption, Options};
use super::proof::{self, Cycle, FRACTURED_READ, G2_ITEM};
use super::search::{self, Failure};
use super::versions::{self, Fact, Versions};
use crate::check::budget::Budget;
use crate::check::plain::{PlainResult, PlainViolation};
use crate::check::{MAX_VIOLATIONS, Verdict, counts};
use crate::history::hash::FastMap;
use crate::history::transactions::Transactions;

/// The caveat of `read-uncommitted` on registers.
pub const UNORDERED_WRITES: &str =
    "registers do not show the order of writes, so G0 could not have been found; `append` shows it";
const UNPROVEN: &str = "a cycle was found, but not its proof; this is a bug of the harness";

/// Decides whether some execution at `level` could have given the history.
///
/// [`PlainViolation::ops`] are indices of transactions. [`picture`](super::picture) draws a cycle, and
/// [`PlainResult::cycles`] has its edges. `total` counts each
/// anomaly without a cycle once for a key, each lost commit, and the cycles that are shown: one of each kind.
///
/// # Errors
/// If the initial values do not fit the history.
pub fn judge(history: &Transactions, level: Level, options: &Options) -> Result<PlainResult, String> {
    Judge::new(history, options)?.in_each_order(level, options.budget)
}

/// What is known of a history under one set of rules.
#[derive(Clone)]
enum Decision {
    /// Without a search, this only says that the known dependencies have no cycle.
    Holds,
    Cycle(Cycle),
    /// Each order of the open versions leads to a cycle.
    Refuted(Cycle),
    Unknown(String),
}

pub(super) struct Judge<'a> {
    options: &'a Options,
    observed: Observed<'a>,
    versions: Versions,
    loss: Option<Loss>,
    /// By the rules, and whether there was a search.
    decided: FastMap<(Rules, bool), Decision>,
}

impl<'a> Judge<'a> {
    pub(super) fn new(history: &'a Transactions, options: &'a Options) -> Result<Self, String> {
        Judge::with(history, options, &Choices::default())
    }

    fn with(history: &'a Transactions, options: &'a Options, choices: &Choices) -> Result<Self, String> {
        let mut observed = Observed::new(history, &options.initial, choices)?;
        let versions = Versions::new(&mut observed, &options.assumptions);
        let loss = Loss::find(&observed);
        Ok(Judge { options, observed, versions, loss, decided: FastMap::default() })
    }

    /// A verdict that depends on how the file's events are ordered is `unknown`.
    pub(super) fn in_each_order(&mut self, level: Level, budget: Budget) -> Result<PlainResult, String> {
        let result = self.with_any_choices(level, budget)?;
        let uses_time = level.rules().0.order() == Some(Order::Realtime)
            || self.options.assumptions.contains(&Assumption::LinearizableKeys);
        if uses_time && result.verdict != Verdict::Unknown {
            for (other, why) in &self.observed.history.other_orders {
                if Judge::new(other, self.options)?.with_any_choices(level, budget)?.verdict != result.verdict
                {
                    return Ok(PlainResult { evidence: result.evidence, ..PlainResult::unknown(*why) });
                }
            }
        }
        Ok(result)
    }

    fn with_any_choices(&mut self, level: Level, budget: Budget) -> Result<PlainResult, String> {
        let result = self.level(level, budget);
        let (history, options, reads) = (self.observed.history, self.options, &self.observed.ambiguous);
        if reads.is_empty() || result.verdict != Verdict::Valid {
            return Ok(result);
        }
        let judge = |choices: &Choices| Ok(Judge::with(history, options, choices)?.level(level, budget));
        Chooser { history, reads, judge: &judge, budget }.complete(&mut Choices::default())
    }

    fn level(&mut self, level: Level, budget: Budget) -> PlainResult {
        let (mut proofs, mut affected) = self.observed.findings.against(level);
        let forbids_loss = level.rules().0.order() == Some(Order::Realtime);
        if let Some(loss) = self.loss.as_ref().filter(|_| forbids_loss) {
            proofs.insert(0, loss.proof(&self.observed));
            affected.push((proofs[0].kind, loss.txns.len() as u64));
        }
        let mut total: u64 = affected.iter().map(|(_, count)| count).sum();
        let (cycles, undecided) = self.cycles(level, proofs.is_empty(), budget);
        let mut edges_by_kind = BTreeMap::new();
        for (cycle, edges) in cycles {
            // The two transactions of a lost update each missed the other, but that is no write skew.
            let is_lost =
                |known: &PlainViolation| known.kind == Kind::LostUpdate.name() && known.key == cycle.key;
            if cycle.kind != G2_ITEM || !proofs.iter().any(is_lost) {
                // A lost commit has been counted already.
                let lost = self.loss.as_ref().filter(|_| forbids_loss).map_or(&[][..], |loss| &loss.txns);
                total += u64::from(cycle.ops.iter().all(|txn| lost.binary_search(txn).is_err()));
                edges_by_kind.insert(cycle.kind, edges);
                proofs.push(cycle);
            }
        }
        total = total.max(proofs.len() as u64);
        if let (Some(loss), Some(first), false) = (&self.loss, proofs.first_mut(), forbids_loss) {
            first.story += &format!(". {}", loss.aside());
        }
        // The first of each kind comes before the second of any.
        let (mut firsts, mut others): (Vec<PlainViolation>, Vec<PlainViolation>) = Default::default();
        for proof in proofs {
            let is_known = firsts.iter().any(|first| first.kind == proof.kind);
            if is_known { others.push(proof) } else { firsts.push(proof) }
        }
        let proofs: Vec<PlainViolation> = firsts.into_iter().chain(others).take(MAX_VIOLATIONS).collect();

        let Judge { observed, options, .. } = &*self;
        let reads = observed.steps.all.iter().filter(|step| step.action.is_answer()).count();
        let committed = observed.committed.iter().filter(|committed| **committed).count();
        let has_given_up = undecided.is_some();
        let (verdict, reason) = match undecided {
            _ if !proofs.is_empty() => (Verdict::Invalid, None),
            Some(why) => (Verdict::Unknown, Some(why)),
            None if reads == 0 && options.assumptions.is_empty() => {
                (Verdict::Unknown, Some("no completed read: nothing could have been found".to_owned()))
            }
            None => (Verdict::Valid, self.caveat(level).map(str::to_owned)),
        };
        let keys = observed.steps.keys.len();
        let mut evidence =
            counts([("transactions", committed as u64), ("reads", reads as u64), ("keys", keys as u64)]);
        evidence
            .extend(self.loss.as_ref().map(|loss| ("never_seen_again".to_owned(), json!(loss.txns.len()))));
        let assumed: Vec<&str> = options.assumptions.iter().map(Assumption::name).collect();
        let stats: Map<_, _> =
            (!assumed.is_empty()).then(|| ("assumptions".to_owned(), json!(assumed))).into_iter().collect();
        let cycles = edges_by_kind;
        PlainResult { evidence, proofs, total, stats, cycles, ..PlainResult::new(verdict, reason) }
            .affecting(affected)
            .given_up_if(has_given_up)
    }

    /// Why `valid` says little.
    fn caveat(&self, level: Level) -> Option<&'static str> {
        let has_lists = self.observed.steps.keys.iter().any(|key| key.is_list);
        if self.observed.source.iter().all(|source| *source >= INITIAL) {
            Some("no transaction read what another wrote, so few anomalies could have been found")
        } else if level == Level::ReadUncommitted && !has_lists && self.options.assumptions.is_empty() {
            Some(UNORDERED_WRITES)
        } else {
            None
        }
    }

    /// The cycles that the level forbids, worst first and one of each kind; or why that is not decided.
    fn cycles(&mut self, level: Level, may_search: bool, budget: Budget) -> (Vec<Cycle>, Option<String>) {
        let (own, weaker) = level.rules();
        // Time guides the search for an order of a register's versions, and most systems do keep to it.
        let is_register = |key: &u32| self.observed.steps.keys[*key as usize].is_register;
        if may_search
            && own != Rules::Time
            && self.versions.contested(&self.observed, own).iter().any(is_register)
            && matches!(self.decide(Rules::Time, true, budget.within(budget.left() / 4)), Decision::Holds)
        {
            return (Vec::new(), None);
        }
        match self.decide(own, may_search, budget) {
            Decision::Holds => (Vec::new(), None),
            Decision::Unknown(why) => (Vec::new(), Some(why)),
            Decision::Cycle(last) => {
                let mut cycles: Vec<Cycle> = Vec::new();
                for rules in weaker {
                    if let Decision::Cycle(cycle) = self.decide(*rules, false, budget) {
                        cycles.push(cycle);
                    }
                }
                // Where the data alone have a cycle, those with time add nothing.
                if cycles.is_empty() || own.order().is_none() {
                    cycles.push(last);
                }
                let mut kinds = Vec::new();
                cycles.retain(|(cycle, _)| {
                    let is_new = !kinds.contains(&cycle.kind);
                    kinds.push(cycle.kind);
                    is_new
                });
                (cycles, None)
            }
            Decision::Refuted(mildest) => {
                // The anomaly is named after the weakest rules that exclude it. The verdict does not wait long for that.
                let worse = weaker.iter().filter(|rules| rules.has_rw()).find_map(|rules| {
                    match self.decide(*rules, true, budget.within(budget.left() / 8)) {
                        Decision::Refuted(worse) => Some(worse),
                        _ => None,
                    }
                });
                (vec![worse.unwrap_or(mildest)], None)
            }
        }
    }

    fn decide(&mut self, rules: Rules, may_search: bool, budget: Budget) -> Decision {
        let contested = if may_search { self.versions.contested(&self.observed, rules) } else { Vec::new() };
        let question = (rules, !contested.is_empty());
        let cycle = self.decided.get(&(rules, false)).filter(|known| matches!(known, Decision::Cycle(_)));
        if let Some(known) = cycle.or(self.decided.get(&question)) {
            return known.clone();
        }
        let decision = self.examine(rules, &contested, budget);
        if !matches!(decision, Decision::Unknown(_)) {
            self.decided.insert(question, decision.clone());
        }
        decision
    }

    fn examine(&self, rules: Rules, contested: &[u32], budget: Budget) -> Decision {
        let (observed, versions) = (&self.observed, &self.versions);
        let unproven = || Decision::Unknown(UNPROVEN.to_owned());
        let facts = match (rules == Rules::Atomic).then(|| versions::of_atomic_reads(observed)) {
            None => Vec::new(),
            Some(Ok(facts)) => facts,
            Some(Err(ring)) => {
                let Some((proof, edges)) = self.prove(Rules::Serial, &[], &ring) else { return unproven() };
                let kind = if proof.kind == "G-single" { FRACTURED_READ } else { proof.kind };
                return Decision::Cycle((PlainViolation { kind, ..proof }, edges));
            }
        };
        let graph = dependencies::graph(observed, versions, rules, &facts);
        if let Some(ring) = graph.shortest_cycle() {
            return self.prove(rules, &facts, &ring).map_or_else(unproven, Decision::Cycle);
        }
        if contested.is_empty() {
            return Decision::Holds;
        }
        let gave_up = |limit: String| {
            Decision::Unknown(format!(
                "no anomaly was found, but neither was an order of the writes that explains all reads, within {limit}; \
                 lists (`append`) show their order and need little search"
            ))
        };
        match search::find_order(observed, versions, &graph, contested, budget) {
            Ok(()) => Decision::Holds,
            Err(Failure::OutOfTime) => gave_up(budget.show()),
            Err(Failure::OutOfMemory) => gave_up(format!("{} MiB", budget.memory_bytes >> 20)),
            Err(Failure::Refuted(facts)) => {
                let ring = dependencies::graph(observed, versions, rules, &facts).shortest_cycle();
                ring.and_then(|ring| self.prove(rules, &facts, &ring))
                    .map_or_else(unproven, Decision::Refuted)
            }
        }
    }

    fn prove(&self, rules: Rules, more: &[Fact], ring: &[u32]) -> Option<Cycle> {
        proof::of_cycle(&Links::new(&self.observed, rules, self.versions.facts(rules).chain(more)), ring)
    }
}
