//! All that is known of a run. Checks and reports start from it, so a new fact about runs is a new field here.

use std::io::BufRead;
use std::path::Path;

use histories::history::promises::{Promises, Servers};
use histories::history::reader::{self, Observed, ReadError};
use histories::history::routed::Goals;
use histories::history::{Claim, History, Op, SentWrites};

use crate::custom::Declaration;
use crate::load::Load;
use crate::registry::{find, guess};

/// A history, and what the harness was told and has observed of its run.
pub struct RunRecord {
    pub history: History,
    pub load: &'static Load,
    /// The figures that the run must reach.
    pub goals: Goals,
    pub promises: Promises,
    /// What faults did to machines, and when the harness stood still.
    pub observed: Observed,
}

impl RunRecord {
    /// Reads the history in `path`, and the messages beside it.
    pub fn read(path: &Path) -> Result<Self, ReadError> {
        reader::read_observed(path).map(|(history, observed)| Self::new(history, observed))
    }

    /// Reads a history from `source`; `name` is used in errors.
    pub fn read_from(source: impl BufRead, name: &Path, sent: Option<SentWrites>) -> Result<Self, ReadError> {
        let (history, observed) = reader::read_observed_from(source, name)?;
        Ok(Self::new(History { sent, ..history }, observed))
    }

    /// Makes up for what older and foreign files do not say.
    fn new(history: History, observed: Observed) -> Self {
        let declared = &observed.declared;
        let load = declared.load.as_deref().and_then(find).unwrap_or_else(|| guess(&history));
        let load = if load.custom.is_some() { Declaration::recorded(declared.custom.as_ref()) } else { load };
        let goals = declared.goals.or_else(|| Some(history.sent.as_ref()?.routed()?.goals));
        let promises = declared.promises.clone().unwrap_or_else(|| older_promises(&history, &observed));
        RunRecord { history, load, goals: goals.unwrap_or_default(), promises, observed }
    }
}

/// What runs were allowed before workloads declared it: to stop under faults, to fail, and to leave operations to a leader.
fn older_promises(history: &History, observed: &Observed) -> Promises {
    let ending = observed.ending.clone().unwrap_or_default();
    let mut promises =
        Promises { may_fail: 1.0, may_diverge: true, to_leader: ending.to_leader, ..Promises::default() };
    if history.asked.get("crashes").is_none_or(|mode| mode != "required") {
        promises.may_stop.extend(history.lives.keys().map(ToString::to_string));
    }
    let is_of_follower = |op: &Op| {
        let follows = |claim: &Claim| !claim.leads() && (claim.role.is_some() || claim.leader != op.node);
        op.claim.as_deref().filter(|it| it.role.is_some() || it.leader.is_some()).is_some_and(follows)
    };
    if !ending.referring.is_empty() || history.ops.iter().any(is_of_follower) {
        promises.limit_to(Servers::Leader);
    }
    history.asked.get("served").into_iter().for_each(|mode| promises.follow_served(mode));
    promises
}

/// The record of a history of which nothing else is known.
impl From<History> for RunRecord {
    fn from(history: History) -> Self {
        Self::new(history, Observed::default())
    }
}
