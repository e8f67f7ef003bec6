//! `harness try`: starts an unknown program, performs one of each operation, and reports what prevents a run.
//!
//! [`start`] reports why a node does not start. [`ask`] performs the operations. If the workload's protocol does not
//! fit, [`interface`] searches for requests that the program supports; a request counts as a write only if a read
//! returns the value. If a write is not replicated, [`peers`] reports the traffic between the nodes.

mod answers;
mod ask;
mod binary;
mod commands;
mod deliveries;
mod distinct;
mod files;
mod interface;
mod limit;
mod logs;
mod messages;
mod paths;
mod peers;
mod place;
mod search;
mod start;
mod usage;
mod usual;
mod version;
mod writers;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, HashSet};
use std::ops::{Deref, Range};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use crate::check::{self, CheckMode, Need};
use crate::client::{Answer, Exchange, Protocol, Request};
use crate::cluster::LoggedError;
use crate::history::{Outcome, ReplicaState, Value};
use crate::run::engine::Options;
use crate::run::folder::Folder;
use crate::run::setup::{self, SetupError, System};
use crate::workload::Workload;

use limit::Limit;
pub use limit::Progress;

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
    fn make_optional(&mut self, workload: &Workload, needs: &[Need], why: &str) {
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
    fn only_report(&mut self, workload: &Workload, need: Need, why: &str) {
        let names = workload.checks.iter().map(|(name, _)| &**name).filter(|name| check::needs(name, need));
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
        *mode == CheckMode::Required && needs.iter().any(|need| check::needs(name, *need))
    };
    workload.checks.iter().filter(is_meant).map(|(name, _)| &**name).collect()
}

fn quoted(names: &[&str]) -> String {
    names.iter().map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ")
}

impl Obstacle {
    fn new(what: impl Into<String>) -> Self {
        Self { what: what.into(), ..Self::default() }
    }

    fn help(mut self, help: impl Into<String>) -> Self {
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

struct Running {
    system: System,
    nodes: Vec<String>,
    /// The errors that nodes have logged, in order, by node.
    logged: RefCell<Vec<(String, LoggedError)>>,
    /// Periods of probing with guessed requests; errors logged in them are ignored.
    guessed: RefCell<Vec<Range<Duration>>>,
    /// Whether any request was answered over HTTP.
    speaks_http: Cell<bool>,
    limit: Limit,
}

impl Running {
    /// Ignores errors logged since `from`, in recorder time.
    fn ignore_errors_since(&self, from: Duration) {
        self.guessed.borrow_mut().push(from..self.shared.recorder.elapsed());
    }

    /// Each node's last logged error, excluding those caused by probing.
    fn errors(&self) -> BTreeMap<String, String> {
        let guessed = self.guessed.borrow();
        let is_provoked = |error: &LoggedError| {
            guessed
                .iter()
                .any(|time| (time.start.as_secs_f64()..time.end.as_secs_f64()).contains(&error.at_s))
        };
        let logged = self.logged.borrow();
        let own = logged.iter().filter(|(_, error)| !is_provoked(error));
        own.map(|(node, error)| (node.clone(), start::with_place(error))).collect()
    }

    /// The last distinct lines of a node's log, without colours and prompts.
    fn last_lines(&self, node: &str) -> Vec<String> {
        last_different(self.readable(&self.shared.cluster.log_tail(node, OUTPUT_LINES)))
    }

    fn readable(&self, log: &[String]) -> Vec<String> {
        let protocol = self.shared.targets.protocol();
        log.iter().flat_map(|line| protocol.written(&with_controls(line))).collect()
    }

    /// Performs an operation at the node with this index, on a new connection.
    fn ask(
        &self,
        place: usize,
        protocol: &Arc<Protocol>,
        request: &Request<'_>,
        timeout: Duration,
    ) -> (Answer, Exchange) {
        if *request.value != Value::Nil {
            let key = Some(request.key).filter(|key| !key.is_empty());
            self.shared.targets.written().note(key, request.value);
        }
        let time_limit = self.allow(timeout);
        let unasked = |why| (Answer::broken(Outcome::Fail, request.value, why), Exchange::default());
        loop {
            let Some(mut client) = self.shared.targets.client_with(place, protocol) else {
                return unasked("no such node");
            };
            let asked = Instant::now();
            let answered = self.runtime.block_on(async {
                tokio::select! {
                    biased;
                    () = self.over() => None,
                    answered = client.perform_openly(request, timeout) => Some(answered),
                }
            });
            let Some((answer, exchange)) = answered else { return unasked("the time is over") };
            self.note_request(place, &exchange.asked);
            self.speaks_http.set(self.speaks_http.get() || exchange.status.is_some());
            // A CPU-starved node may respond to a retry.
            if exchange.answered.is_some() || asked.elapsed() < timeout || time_limit.is_over() {
                return (answer, exchange);
            }
        }
    }
}

/// The last lines, keeping only the last of those that differ only in numbers: many programs log every request.
fn last_different(mut lines: Vec<String>) -> Vec<String> {
    let mut forms = HashSet::new();
    lines.reverse();
    lines.retain(|line| forms.insert(place::pattern(line, &[])));
    lines.truncate(LOG_LINES);
    lines.reverse();
    lines
}

/// Restores the escapes and carriage returns that were replaced in a log line.
fn with_controls(line: &str) -> String {
    let mut letters = line.chars().peekable();
    let mut out = String::with_capacity(line.len());
    while let Some(letter) = letters.next() {
        let begins_escape = matches!(letters.peek(), Some('[' | ']' | '('));
        out.push(match letter {
            char::REPLACEMENT_CHARACTER if begins_escape => '\x1b',
            char::REPLACEMENT_CHARACTER => '\r',
            letter => letter,
        });
    }
    out
}

impl Deref for Running {
    type Target = System;

    fn deref(&self) -> &System {
        &self.system
    }
}

/// How many of a node's last lines of output are searched.
const OUTPUT_LINES: usize = 200;
/// How many of them are reported.
const LOG_LINES: usize = 10;
/// The time between two attempts, or two checks of a condition.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// Overrides that replace reads with a consistency guarantee by plain reads, for protocols that lack the former.
/// `None`: the workload has no such reads.
pub fn plain_reads(workload: &Workload) -> Option<Vec<String>> {
    writers::with_plain_reads(workload).map(|plain| plain.sets)
}

/// Starts the nodes without faults or load, runs each operation once, and stops them. `within`: time limit for requests.
pub fn attempt(
    workload: &Workload,
    options: &Options,
    within: Duration,
    progress: &Progress,
) -> Result<TryOutcome, String> {
    progress.tell("the nodes are started".to_owned());
    let folder = Folder::create(&options.results, &workload.name, workload.seed, &[], SystemTime::now());
    let folder = folder.map_err(|error| error.to_string())?;
    let system = setup::unstarted(workload, options, &folder).map_err(|error| match error {
        SetupError::Folder(error) => error.to_string(),
        SetupError::System(failure) => failure.what,
    })?;
    let nodes = workload.cluster.nodes.clone();
    let mut system = Running {
        system,
        nodes,
        logged: RefCell::default(),
        guessed: RefCell::default(),
        speaks_http: Cell::default(),
        limit: Limit::new(within, options.interrupt.clone(), progress.clone()),
    };
    let mut attempt = TryOutcome::default();
    let started = start::all(workload, &system, options);
    system.begin();
    // Starts recording the traffic between nodes.
    system.shared.network.tap(|_, _, _| {});
    match started {
        Err(obstacle) => attempt.obstacle = Some(obstacle),
        Ok(()) => match workload.load.kind.state {
            ReplicaState::Values => ask::store(workload, &system, &mut attempt),
            ReplicaState::Deliveries => {
                attempt.obstacle = messages::chat(workload, &system, &mut attempt).err()
            }
            ReplicaState::Logs => attempt.obstacle = messages::log(workload, &system, &mut attempt).err(),
        },
    }
    if let Some(obstacle) = &mut attempt.obstacle {
        let is_open = obstacle.sets.is_empty() && workload.load.kind.state != ReplicaState::Deliveries;
        if let Some(unlinked) = is_open.then(|| start::unlinked(workload, &system)).flatten() {
            *obstacle = unlinked;
        }
        let ended = start::ended(&system, "meanwhile");
        obstacle.help.extend(ended.map(|ended| ended.what));
        for (node, error) in system.errors().iter().filter(|(_, error)| !obstacle.what.contains(*error)) {
            obstacle.help.push(format!("{node}'s log says: {error}"));
        }
    }
    attempt.used = system.used();
    end(system.system)?;
    Ok(attempt)
}

fn end(system: System) -> Result<(), String> {
    let System { shared, runtime, messages, .. } = system;
    let gone = shared.cluster.shutdown();
    drop(messages.end());
    runtime.shutdown_timeout(Duration::from_millis(200));
    gone.map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_for_each_request_do_not_hide_the_others() {
        let requests = (0..50).map(|number| format!("12:00:{number} PUT /key{number} 404"));
        let lines = ["no disk".to_owned()].into_iter().chain(requests).chain(["bye".to_owned()]);
        assert_eq!(last_different(lines.collect()), ["no disk", "12:00:49 PUT /key49 404", "bye"]);
    }
}
