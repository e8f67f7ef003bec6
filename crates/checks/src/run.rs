//! A run as the checks see it.

use std::sync::OnceLock;

use crate::Setup;
use crate::copies::Copies;
use crate::facts::finals::Finals;
use crate::facts::routed::BROADCAST;
use crate::facts::{Facts, failover, fenced, final_answers, past_links, refusals, swaps};
use crate::offer::{EXTERNAL, FAILOVER, MEMBERS, Offer, SHARDS};
use histories::history::History;
use histories::history::calls::Calls;
use loads::Load;
use loads::watch::Promise;

/// A [`History`], and what several checks need to know of it. That is computed when first needed, once for all of them.
pub struct Run<'h> {
    pub history: &'h History,
    pub load: &'static Load,
    pub setup: Setup,
    /// What its backend offered.
    pub backend: Offer,
    /// What watchers are promised, if the run had any.
    pub delivery: Option<Promise>,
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
    pub fn new(history: &'h History) -> Self {
        Self::of(history, loads::of(history))
    }

    /// First adds to the history what only all of it together tells. That belongs in the results, too.
    pub fn prepared(history: &'h mut History) -> Self {
        let load = loads::of(history);
        failover::note(history);
        // It follows the values of registers, by the names of their operations.
        if load.custom.is_none() {
            past_links::note(history);
        }
        refusals::note(history, load);
        // What subscribers get of a probe is no part of the load either.
        if let Some(probe) = history.ops.iter().find(|op| op.probed().is_some()) {
            history.deliveries.retain(|delivery| delivery.index < probe.index);
        }
        Self::of(history, load)
    }

    /// The same run with a part of its history, to be judged by itself.
    pub(crate) fn part<'p>(&self, history: &'p History) -> Run<'p> {
        Run::of(history, self.load)
    }

    fn of(history: &'h History, load: &'static Load) -> Self {
        let declared = &history.declared;
        Run {
            history,
            load,
            setup: Setup::of(declared),
            backend: Offer::default().with(&EXTERNAL, declared.ran_already),
            delivery: declared.delivery.as_deref().and_then(Promise::from_name),
            derived: Derived::default(),
        }
    }

    /// All its capabilities.
    pub fn offer(&self) -> Offer {
        self.backend
            .clone()
            .with(&FAILOVER, self.hides_nodes())
            .with(&MEMBERS, !self.history.has_fixed_members())
            .with(&SHARDS, !self.history.declared.shards.is_empty())
    }

    /// Whether its clients chose their nodes by themselves.
    pub fn hides_nodes(&self) -> bool {
        *self.derived.hides_nodes.get_or_init(|| failover::hides_nodes(self.history))
    }

    /// Whether its set is that of Maelstrom's `broadcast`, whose nodes have messages, and know of no set, key or addition.
    pub fn is_of_broadcasts(&self) -> bool {
        self.history.declared.maelstrom.as_deref() == Some(BROADCAST)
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
            .get_or_init(|| Finals::new(self.facts(), self.history.promises.may_diverge))
            .as_ref()
            .map_err(String::as_str)
    }

    /// The operations alone; `None` if there are too many.
    pub(crate) fn calls(&self) -> Option<&Calls> {
        let marked = || {
            let mut calls = Calls::from_history(self.history)?;
            swaps::mark_failures(&mut calls);
            if self.load == &loads::LOCK {
                fenced::mark_failures(&mut calls, self.history, &self.history.unconfirmed);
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
