//! A run as the checks see it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{LazyLock, OnceLock};

use crate::Setup;
use crate::copies::Copies;
use crate::facts::finals::Finals;
use crate::facts::routed::BROADCAST;
use crate::facts::{Facts, failover, fenced, final_answers, past_links, refusals, swaps};
use crate::offer::{EXTERNAL, FAILOVER, MEMBERS, Offer, SHARDS};
use histories::history::assertion::Assertions;
use histories::history::calls::Calls;
use histories::history::checker::Checker;
use histories::history::ending::Ending;
use histories::history::machine::MachineEvidence;
use histories::history::model::Settled;
use histories::history::nemesis::Premise;
use histories::history::promises::Promises;
use histories::history::routed::Goals;
use histories::history::suspended::Suspension;
use histories::history::{History, Phase};
use loads::watch::Promise;
use loads::{Load, RunRecord};

/// A view of a [`RunRecord`], and what several checks need to know of it. That is computed when first needed, once for all of them.
pub struct Run<'h> {
    pub history: &'h History,
    pub load: &'static Load,
    pub goals: Goals,
    /// What faults did to the nodes' machines.
    pub machines: &'h [MachineEvidence],
    /// The name of the model of the disks, unless it is the default.
    pub file_system: Option<&'h str>,
    /// What nodes reported of the assertions inside them.
    pub assertions: &'h Assertions,
    /// When the harness stood still, before the last answer was in.
    pub suspensions: &'h [Suspension],
    /// How a reply answers something else than was asked, by the index of the operation.
    pub mismatches: &'h BTreeMap<u64, String>,
    /// The indices of the writes under a lock that a client program may have failed by itself.
    pub unconfirmed: &'h BTreeSet<u64>,
    /// The name of the workload in Maelstrom's protocol, if the nodes speak that.
    pub maelstrom: Option<&'h str>,
    /// The workload's advice, by kind of violation.
    pub hints: &'h BTreeMap<String, String>,
    /// The user's own checks.
    pub checkers: &'h [Checker],
    /// The nodes of each shard; empty: all nodes hold all data.
    pub shards: &'h [Vec<String>],
    pub setup: Setup,
    /// Whether it is one state of `harness crash`: a single node, which was read and written once more after its recovery.
    pub is_crash_state: bool,
    pub is_simulated: bool,
    /// What its backend offered.
    pub backend: Offer,
    /// Why a violation may be the doing of the harness or of its hosts.
    pub doubt: Option<&'h str>,
    /// What has ended the load before its time.
    pub cut_short: Option<&'h str>,
    /// How many messages its load had to broadcast.
    pub messages: Option<u64>,
    /// The single requests that set up its scenario.
    pub premises: &'h [Premise],
    pub promises: &'h Promises,
    /// The indices of the operations that ended with a refusal that the protocol names.
    pub refusals: &'h BTreeSet<u64>,
    /// Whether it was recorded with its promises. Only then were final reads that differ from a node's state repeated, and files
    /// watched after a power loss.
    pub has_promises: bool,
    /// The kinds of fault that have to happen.
    pub planned: &'h [String],
    /// In older runs: the number of a director's first fault, if it was to begin any.
    pub directs_from: Option<u64>,
    /// What clients have returned for operations that did not succeed, by their index.
    pub failed_outputs: Option<&'h BTreeMap<u64, serde_json::Value>>,
    /// What watchers are promised, if the run had any.
    pub delivery: Option<Promise>,
    /// When the last wait for watchers ended (ns), and how.
    pub watched: Option<(u64, Settled)>,
    /// Whether it was to end with final operations at each node. Older runs are not held to that.
    pub reads_to_the_end: bool,
    /// `None`: it did not end so.
    pub ending: Option<&'h Ending>,
    hides_nodes: OnceLock<bool>,
    copies: OnceLock<Copies<'h>>,
    facts: OnceLock<Facts<'h>>,
    finals: OnceLock<Result<Finals<'h>, String>>,
    calls: OnceLock<Option<Calls>>,
}

impl<'h> Run<'h> {
    /// A history of which nothing else is known.
    pub fn new(history: &'h History) -> Self {
        Self::of(history, loads::guess(history), Goals::default())
    }

    /// First adds to the history what only all of it together tells. That belongs in the results, too.
    pub fn prepared(record: &'h mut RunRecord) -> Self {
        let RunRecord { history, load, goals, promises, observed } = record;
        failover::note(history);
        // It follows the values of registers, by the names of their operations.
        if load.custom.is_none() {
            past_links::note(history);
        }
        refusals::note(history, load, observed.declared.opaque_errors);
        // What subscribers get of a probe is no part of the load either.
        if let Some(probe) = history.ops.iter().find(|op| op.probed().is_some()) {
            history.deliveries.retain(|delivery| delivery.index < probe.index);
        }
        let done_ns = history.phase_began_ns(Phase::Done).unwrap_or(u64::MAX);
        let count = observed.suspensions.partition_point(|suspension| suspension.began_ns() < done_ns);
        let (machines, suspensions) = (&observed.machines[..], &observed.suspensions[..count]);
        let (maelstrom, hints) = (observed.declared.maelstrom.as_deref(), &observed.declared.hints);
        let (mismatches, setup) = (&observed.mismatches, Setup::of(&observed.declared));
        let shards = &observed.declared.shards;
        Self {
            checkers: &observed.declared.checkers,
            machines,
            file_system: observed.declared.file_system.as_deref(),
            assertions: &observed.assertions,
            suspensions,
            mismatches,
            unconfirmed: &observed.unconfirmed,
            maelstrom,
            hints,
            shards,
            setup,
            delivery: observed.declared.delivery.as_deref().and_then(Promise::from_name),
            watched: observed.watched,
            reads_to_the_end: observed.declared.reads_to_the_end,
            // The lab goes on after an ending.
            ending: observed.ending.as_ref().filter(|_| done_ns < u64::MAX),
            is_crash_state: observed.declared.crash_state,
            is_simulated: observed.declared.simulated,
            backend: Offer::default().with(&EXTERNAL, observed.declared.ran_already),
            doubt: observed.doubt.as_deref(),
            cut_short: observed.cut_short.as_deref(),
            messages: observed.declared.messages,
            premises: &observed.declared.premises,
            promises,
            refusals: &observed.refusals,
            has_promises: observed.declared.promises.is_some(),
            planned: &observed.declared.planned,
            directs_from: observed.declared.directs_from,
            failed_outputs: Some(&observed.failed_outputs),
            ..Self::of(history, load, *goals)
        }
    }

    /// A part of this run's history, to be judged by itself.
    pub(crate) fn part<'p>(&'p self, history: &'p History) -> Run<'p> {
        let Run { mismatches, unconfirmed, maelstrom, shards, setup, delivery, watched, .. } = *self;
        Run {
            promises: self.promises,
            refusals: self.refusals,
            has_promises: self.has_promises,
            mismatches,
            unconfirmed,
            maelstrom,
            shards,
            setup,
            delivery,
            watched,
            ..Run::of(history, self.load, self.goals)
        }
    }

    fn of(history: &'h History, load: &'static Load, goals: Goals) -> Self {
        static NO_ASSERTIONS: Assertions = Assertions { sightings: Vec::new(), gaps: Vec::new() };
        static NONE: BTreeMap<u64, String> = BTreeMap::new();
        static NO_OPS: BTreeSet<u64> = BTreeSet::new();
        static UNDECLARED: LazyLock<Promises> = LazyLock::new(Promises::default);
        static NO_HINTS: BTreeMap<String, String> = BTreeMap::new();
        Run {
            history,
            load,
            goals,
            checkers: &[],
            machines: &[],
            file_system: None,
            assertions: &NO_ASSERTIONS,
            suspensions: &[],
            mismatches: &NONE,
            unconfirmed: &NO_OPS,
            refusals: &NO_OPS,
            promises: &UNDECLARED,
            has_promises: false,
            planned: &[],
            maelstrom: None,
            hints: &NO_HINTS,
            shards: &[],
            setup: Setup::default(),
            is_crash_state: false,
            is_simulated: false,
            backend: Offer::default(),
            doubt: None,
            directs_from: None,
            failed_outputs: None,
            cut_short: None,
            messages: None,
            premises: &[],
            delivery: None,
            watched: None,
            reads_to_the_end: false,
            ending: None,
            hides_nodes: OnceLock::new(),
            copies: OnceLock::new(),
            facts: OnceLock::new(),
            finals: OnceLock::new(),
            calls: OnceLock::new(),
        }
    }

    /// All its capabilities.
    pub fn offer(&self) -> Offer {
        self.backend
            .clone()
            .with(&FAILOVER, self.hides_nodes())
            .with(&MEMBERS, !self.history.has_fixed_members())
            .with(&SHARDS, !self.shards.is_empty())
    }

    /// Whether its clients chose their nodes by themselves.
    pub fn hides_nodes(&self) -> bool {
        *self.hides_nodes.get_or_init(|| failover::hides_nodes(self.history))
    }

    /// Whether its set is that of Maelstrom's `broadcast`, whose nodes have messages, and know of no set, key or addition.
    pub fn is_of_broadcasts(&self) -> bool {
        self.maelstrom == Some(BROADCAST)
    }

    /// How long the harness stood still in all.
    pub fn suspended_ms(&self) -> u64 {
        self.suspensions.iter().map(|suspension| suspension.ms).fold(0, u64::saturating_add)
    }

    /// Which nodes hold data, and what each may have lost.
    pub fn copies(&self) -> &Copies<'h> {
        self.copies.get_or_init(|| Copies::of(self.history))
    }

    pub(crate) fn facts(&self) -> &Facts<'h> {
        self.facts.get_or_init(|| Facts::new(self.history, self.setup))
    }

    /// The final states of the nodes, or the reason why there are none to judge.
    pub(crate) fn finals(&self) -> Result<&Finals<'h>, &str> {
        self.finals
            .get_or_init(|| Finals::new(self.facts(), self.promises.may_diverge))
            .as_ref()
            .map_err(String::as_str)
    }

    /// The operations alone; `None` if there are too many.
    pub(crate) fn calls(&self) -> Option<&Calls> {
        let marked = || {
            let mut calls = Calls::from_history(self.history)?;
            swaps::mark_failures(&mut calls);
            if self.load == &loads::LOCK {
                fenced::mark_failures(&mut calls, self.history, self.unconfirmed);
            }
            let finals = final_answers::of(self.history, self.load);
            let finals = finals.chain(final_answers::of_transactions(self.history));
            calls.final_reads.extend(finals.filter_map(|op| u32::try_from(op.index).ok()));
            if final_answers::are_expected(self.history, self.load) {
                calls.expect_final_reads();
            }
            Some(calls)
        };
        self.calls.get_or_init(marked).as_ref()
    }
}
