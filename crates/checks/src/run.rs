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
use histories::history::reader::Observed;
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
    pub failed_outputs: &'h BTreeMap<u64, serde_json::Value>,
    /// What watchers are promised, if the run had any.
    pub delivery: Option<Promise>,
    /// When the last wait for watchers ended (ns), and how.
    pub watched: Option<(u64, Settled)>,
    /// Whether it was to end with final operations at each node. Older runs are not held to that.
    pub reads_to_the_end: bool,
    /// `None`: it did not end so.
    pub ending: Option<&'h Ending>,
    derived: Derived<'h>,
}

/// What follows from the history of a [`Run`].
#[derive(Default)]
struct Derived<'h> {
    hides_nodes: OnceLock<bool>,
    copies: OnceLock<Copies<'h>>,
    facts: OnceLock<Facts<'h>>,
    finals: OnceLock<Result<Finals<'h>, String>>,
    calls: OnceLock<Option<Calls>>,
}

impl<'h> Run<'h> {
    /// A history of which nothing else is known.
    pub fn new(history: &'h History) -> Self {
        static UNDECLARED: LazyLock<(Promises, Observed)> = LazyLock::new(Default::default);
        Self::of(history, loads::guess(history), Goals::default(), &UNDECLARED.0, &UNDECLARED.1)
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
        Self::of(history, load, *goals, promises, observed)
    }

    /// The same run with a part of its history, to be judged by itself.
    pub(crate) fn part<'p>(&'p self, history: &'p History) -> Run<'p> {
        Run { history, backend: self.backend.clone(), derived: Derived::default(), ..*self }
    }

    fn of(
        history: &'h History,
        load: &'static Load,
        goals: Goals,
        promises: &'h Promises,
        observed: &'h Observed,
    ) -> Self {
        let declared = &observed.declared;
        let done_ns = history.phase_began_ns(Phase::Done).unwrap_or(u64::MAX);
        let count = observed.suspensions.partition_point(|suspension| suspension.began_ns() < done_ns);
        Run {
            history,
            load,
            goals,
            checkers: &declared.checkers,
            machines: &observed.machines,
            file_system: declared.file_system.as_deref(),
            assertions: &observed.assertions,
            suspensions: &observed.suspensions[..count],
            mismatches: &observed.mismatches,
            unconfirmed: &observed.unconfirmed,
            maelstrom: declared.maelstrom.as_deref(),
            hints: &declared.hints,
            shards: &declared.shards,
            setup: Setup::of(declared),
            delivery: declared.delivery.as_deref().and_then(Promise::from_name),
            watched: observed.watched,
            reads_to_the_end: declared.reads_to_the_end,
            // The lab goes on after an ending.
            ending: observed.ending.as_ref().filter(|_| done_ns < u64::MAX),
            is_crash_state: declared.crash_state,
            is_simulated: declared.simulated,
            backend: Offer::default().with(&EXTERNAL, declared.ran_already),
            doubt: observed.doubt.as_deref(),
            cut_short: observed.cut_short.as_deref(),
            messages: declared.messages,
            premises: &declared.premises,
            promises,
            refusals: &observed.refusals,
            has_promises: declared.promises.is_some(),
            planned: &declared.planned,
            directs_from: declared.directs_from,
            failed_outputs: &observed.failed_outputs,
            derived: Derived::default(),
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
        *self.derived.hides_nodes.get_or_init(|| failover::hides_nodes(self.history))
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
        self.derived.copies.get_or_init(|| Copies::of(self.history))
    }

    pub(crate) fn facts(&self) -> &Facts<'h> {
        self.derived.facts.get_or_init(|| Facts::new(self.history, self.setup))
    }

    /// The final states of the nodes, or the reason why there are none to judge.
    pub(crate) fn finals(&self) -> Result<&Finals<'h>, &str> {
        self.derived
            .finals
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
        self.derived.calls.get_or_init(marked).as_ref()
    }
}
