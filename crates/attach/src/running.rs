//! The running nodes of an attempt: requests to them, their logs, and the time that is left.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, HashSet};
use std::ops::{Deref, Range};
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::limit::Limit;
use super::place;
use clients::client::{Answer, Exchange, Protocol, Request};
use cluster::LoggedError;
use histories::history::{Outcome, Value};
use run::start::started::System;
use run::time_limit::CpuAwareTimeout;

pub(super) struct Running {
    pub(super) system: System,
    pub(super) nodes: Vec<String>,
    /// Periods of probing with guessed requests; errors logged in them are ignored.
    pub(super) guessed: RefCell<Vec<Range<Duration>>>,
    /// Whether any request was answered over HTTP.
    pub(super) speaks_http: Cell<bool>,
    /// Whether the first node was found to greet in HTTP/2.
    pub(super) speaks_http2: Cell<bool>,
    pub(super) limit: Limit,
}

impl Running {
    /// Ignores errors logged since `from`, in recorder time.
    pub(super) fn ignore_errors_since(&self, from: Duration) {
        self.guessed.borrow_mut().push(from..self.shared.recorder.elapsed());
    }

    /// Each node's last logged error, excluding those caused by probing.
    pub(super) fn errors(&self) -> BTreeMap<String, String> {
        let guessed = self.guessed.borrow();
        let is_provoked = |error: &LoggedError| {
            guessed
                .iter()
                .any(|time| (time.start.as_secs_f64()..time.end.as_secs_f64()).contains(&error.at_s))
        };
        let logged = self.events.logged.borrow();
        let own = logged.iter().filter(|(_, error)| !is_provoked(error));
        own.map(|(node, error)| (node.clone(), with_place(error))).collect()
    }

    /// The last distinct lines of a node's log, without colours and prompts.
    pub(super) fn last_lines(&self, node: &str) -> Vec<String> {
        last_different(self.readable(&self.shared.cluster.log_tail(node, OUTPUT_LINES)))
    }

    pub(super) fn readable(&self, log: &[String]) -> Vec<String> {
        let protocol = self.shared.targets.protocol();
        log.iter().flat_map(|line| protocol.written(&with_controls(line))).collect()
    }

    /// Performs an operation at the node with this index, on a new connection.
    pub(super) fn ask(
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
pub(super) fn last_different(mut lines: Vec<String>) -> Vec<String> {
    let mut forms = HashSet::new();
    lines.reverse();
    lines.retain(|line| forms.insert(place::pattern(line, &[])));
    lines.truncate(LOG_LINES);
    lines.reverse();
    lines
}

/// Restores the escapes and carriage returns that were replaced in a log line.
pub(super) fn with_controls(line: &str) -> String {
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
pub(super) const OUTPUT_LINES: usize = 200;

/// How many of them are reported.
const LOG_LINES: usize = 10;

/// The time between two attempts, or two checks of a condition.
pub(super) const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// A logged error with its source location.
pub(super) fn with_place(error: &LoggedError) -> String {
    let place = error.place.as_ref().map_or_else(String::new, |place| format!(" ({place})"));
    format!("{}{place}", error.text)
}

/// A timeout for a node action, capped by the attempt's limit.
pub(super) struct AttemptTimeout<'a> {
    own: CpuAwareTimeout<'a>,
    system: &'a Running,
}

impl AttemptTimeout<'_> {
    pub(super) fn is_over(&self) -> bool {
        self.own.is_over() || self.system.is_over()
    }

    /// Repeats `attempt` until its result `is_final` or the time is over, and returns the last result.
    pub(super) fn retry<T>(&self, mut attempt: impl FnMut() -> T, is_final: impl Fn(&T) -> bool) -> T {
        loop {
            let result = attempt();
            if is_final(&result) || self.is_over() {
                return result;
            }
            std::thread::sleep(RETRY_INTERVAL);
        }
    }
}

impl Running {
    /// Starts a timeout for a node action.
    pub(super) fn allow(&self, within: Duration) -> AttemptTimeout<'_> {
        AttemptTimeout { own: CpuAwareTimeout::new(within, &self.shared, &self.nodes), system: self }
    }

    /// Starts the clock, once the nodes are up.
    pub(super) fn begin(&mut self) {
        self.limit.began = Some(Instant::now());
    }

    /// Time used so far.
    pub(super) fn used(&self) -> Duration {
        self.limit.began.map_or(Duration::ZERO, |began| began.elapsed())
    }

    /// Whether time ran out or the user interrupted the attempt.
    pub(super) fn is_over(&self) -> bool {
        let limit = &self.limit;
        if !limit.is_over.get() && (limit.interrupt.asked() || self.used() >= limit.within) {
            limit.is_over.set(true);
        }
        limit.is_over.get()
    }

    /// Whether to stop searching, leaving time to test what was found.
    pub(super) fn is_search_over(&self) -> bool {
        self.is_over() || self.used() >= self.limit.within * 3 / 4
    }

    /// Returns once [`Running::is_over`].
    pub(super) async fn over(&self) {
        while !self.is_over() {
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    pub(super) fn note_request(&self, node: usize, asked: &str) {
        let count = self.limit.asked.get() + 1;
        self.limit.asked.set(count);
        let node = self.nodes.get(node).map_or("", String::as_str);
        self.limit.progress.tell(format!("{count} requests so far, the last one to {node}: {asked}"));
    }
}
