//! What an attempt finds out.

use std::time::Duration;

use checks::{CheckMode, Need};
use clients::client::Exchange;
use workload::Workload;

#[derive(Debug, Default)]
pub struct TryOutcome {
    /// Time spent on requests.
    pub used: Duration,
    /// What prevents a run; `None`: nothing.
    pub obstacle: Option<Obstacle>,
    /// The requests and their answers, in order.
    pub rows: Vec<Row>,
    /// The text of a protocol file for this program, if the workload's protocol does not fit and another was found.
    pub protocol: Option<String>,
    /// Other findings, in sentences.
    pub notes: Vec<String>,
    /// Overrides that let a run check more, as arguments of `--set`.
    pub sets: Vec<String>,
}

/// A problem that prevents a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Obstacle {
    /// The problem in a sentence, with the node's id.
    pub what: String,
    /// The node that has the problem, if it is one alone.
    pub node: Option<String>,
    /// Details and advice, in sentences.
    pub help: Vec<String>,
    /// Overrides that may solve the problem, as arguments of `--set`.
    pub sets: Vec<String>,
    /// The node's last log lines, if they may help.
    pub log: Vec<String>,
}

impl TryOutcome {
    /// Makes required checks with one of `needs` optional, as they could make every run inconclusive.
    /// `why`: the first half of a sentence.
    pub(super) fn make_optional(&mut self, workload: &Workload, needs: &[Need], why: &str) {
        let is_set = |name: &str| self.sets.iter().any(|set| set.starts_with(&format!("checks.{name}=")));
        let names = required(workload, needs).into_iter().filter(|name| !is_set(name));
        let names: Vec<&str> = names.collect();
        if !names.is_empty() {
            self.notes
                .push(format!("{why}, so of these checks only a violation counts: {}.", quoted(&names)));
            self.sets.extend(names.iter().map(|name| format!("checks.{name}=optional")));
        }
    }

    /// Makes checks with this `need` report-only, as the program lacks the guarantee. Includes checks this workload does
    /// not require, since the flags are reused with other workloads.
    pub(super) fn only_report(&mut self, workload: &Workload, need: Need, why: &str) {
        let names =
            workload.checks.iter().map(|(name, _)| &**name).filter(|name| workload.check_needs(name, need));
        let names: Vec<&str> = names.collect();
        if !names.is_empty() {
            self.notes.push(format!("{why}, so these checks only report: {}.", quoted(&names)));
            self.sets.retain(|set| !names.iter().any(|name| set.starts_with(&format!("checks.{name}="))));
            self.sets.extend(names.iter().map(|name| format!("checks.{name}=reported")));
        }
    }
}

/// The checks with one of `needs` that the workload requires.
fn required<'w>(workload: &'w Workload, needs: &[Need]) -> Vec<&'w str> {
    let is_meant = |(name, mode): &&(String, CheckMode)| {
        *mode == CheckMode::Required && needs.iter().any(|need| workload.check_needs(name, *need))
    };
    workload.checks.iter().filter(is_meant).map(|(name, _)| &**name).collect()
}

pub(super) fn quoted(names: &[&str]) -> String {
    names.iter().map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ")
}

impl Obstacle {
    pub(super) fn new(what: impl Into<String>) -> Self {
        Self { what: what.into(), ..Self::default() }
    }

    /// A problem of `node`.
    pub(super) fn of(node: &str, what: String) -> Self {
        Self { node: Some(node.to_owned()), ..Self::new(what) }
    }

    pub(super) fn help(mut self, help: impl Into<String>) -> Self {
        self.help.push(help.into());
        self
    }
}

/// One request and its answer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Row {
    /// The operation and the node: `write at A`.
    pub what: String,
    /// The request as sent.
    pub asked: String,
    /// The answer as received.
    pub answered: String,
    /// How the harness interprets the answer.
    pub understood: String,
    /// Response fields the protocol does not use.
    pub unused: Vec<String>,
    /// Lines of the protocol file that would use some of them.
    pub usable: Vec<String>,
}

impl Row {
    /// The row of a request and its answer, if one came.
    pub(super) fn of(what: String, exchange: &Exchange, understood: String) -> Self {
        let answered = exchange.answered.clone().unwrap_or_else(|| "–".to_owned());
        Self { what, asked: exchange.asked.clone(), answered, understood, ..Self::default() }
    }
}

/// Why the operations were not completed.
pub(super) enum Stop {
    /// The program does not work.
    Trouble(Obstacle),
    /// The protocol may be wrong.
    Misfit(Obstacle),
}

impl Stop {
    pub(super) fn into_obstacle(self) -> Obstacle {
        match self {
            Self::Trouble(obstacle) | Self::Misfit(obstacle) => obstacle,
        }
    }
}
