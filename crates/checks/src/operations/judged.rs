//! What the checks of operations found.

use crate::facts::routed::BROADCAST;
use crate::plain::CheckOptions;
use crate::{Check, CheckResult, Verdict, own};
use histories::history::calls::Calls;

/// A check with its parameters and its result.
#[derive(Clone)]
pub struct Judged {
    pub check: &'static Check,
    pub options: CheckOptions,
    pub result: CheckResult,
}

impl Judged {
    /// What went wrong in all its violations of one kind.
    pub fn headline(&self, kind: &str, calls: &Calls) -> String {
        if own::is_own(self.check.name) {
            return own::headline(self.check.name, &self.result, kind);
        }
        let of_maelstrom = calls.functions.iter().map(|name| &**name).find(|name| *name == BROADCAST);
        self.result.headline(kind, &of_maelstrom.into_iter().chain([self.check.name]).collect::<Vec<_>>())
    }
}

/// One level of the strength ladder.
pub struct Rung {
    pub name: &'static str,
    pub verdict: Verdict,
    /// The level that decides this one, unless its own check did.
    pub implied_by: Option<&'static str>,
    /// Its own check, if that ran.
    pub judged: Option<Judged>,
}

/// Where a history stands on the strength ladder.
pub struct Levels {
    /// The verdict of the strongest level.
    pub verdict: Verdict,
    /// The levels that judge the model, strongest first.
    pub rungs: Vec<Rung>,
    pub not_for_model: Vec<&'static str>,
    /// The levels that hold while no stronger one does.
    pub strongest: Vec<&'static str>,
    /// The check whose proofs are shown. They prove the violation of the strongest violated level.
    pub failure: Option<Judged>,
    /// Why some levels are `unknown` although their checks decided.
    pub note: Option<&'static str>,
}
