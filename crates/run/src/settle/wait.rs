//! The loop that looks at the replicas until they agree or make no more progress.

use std::cell::Cell;
use std::collections::HashSet;
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::time::{Duration, Instant};

use super::final_look::FinalLook;
use super::streak::{Round, Streak};
use super::timer::{Observation, Processes, SettleTimer};
use crate::context::RunContext;
use clients::load::Prober;
use cluster::CpuWaits;
use histories::history::model::{Agreement, Settled};
use reports::{RunEvent, Unsettled};
use workload::Settle;

/// The shortest pause between two reads of the replicas' state.
pub(super) const POLL: Duration = Duration::from_millis(50);
/// The pause between two rounds in which they agree.
const CONFIRM: Duration = Duration::from_millis(20);
/// The pause grows to 1 / this of the elapsed time, so that a long wait needs no more polls than a short one.
const PAUSE_SHARE: u32 = 20;
/// The longest pause.
const LONGEST_POLL: Duration = Duration::from_secs(5);
/// Polls add at most this many bytes per second to the history, apart from those that end the wait.
const MAX_RECORDED_RATE: f64 = 5e5;
/// A pause is extended up to this to keep to that rate. If that is not enough, polls in between are not recorded.
const LONGEST_RATE_PAUSE: Duration = Duration::from_secs(1);
/// The most replicated writes that are remembered.
const MAX_SEEN: usize = 1 << 20;

/// The members to wait for, and how long.
pub(super) struct SettleWait<'a, C> {
    pub settle: Settle,
    pub nodes: &'a [String],
    pub shared: &'a RunContext,
    pub cut_short: &'a C,
    /// Gets the rounds of agreement. `None`: one is enough.
    pub streak: Option<&'a Cell<Streak>>,
}

impl<'a, C: Fn() -> bool> SettleWait<'a, C> {
    pub fn new(settle: Settle, nodes: &'a [String], shared: &'a RunContext, cut_short: &'a C) -> Self {
        Self { settle, nodes, shared, cut_short, streak: None }
    }

    /// Leaves the nodes alone for `settle.after`. `None`: it was cut short.
    pub async fn rest(&self) -> Option<()> {
        let began = Instant::now();
        while let Some(left) = self.settle.after.and_then(|after| after.checked_sub(began.elapsed())) {
            if (self.cut_short)() {
                return None;
            }
            tokio::time::sleep(left.min(POLL)).await;
        }
        Some(())
    }

    /// Repeats `look` until the wait ends. Its argument says whether to record the answers. The first and the last look are
    /// always recorded, so that the history shows why the wait ended.
    pub async fn until(
        &self,
        poll: Duration,
        mut look: impl AsyncFnMut(bool) -> Observation,
    ) -> Option<Settled> {
        let began = Instant::now();
        let nodes = Nodes { nodes: self.nodes, shared: self.shared };
        let waits_before = nodes.cpu_waits();
        let retried_by = self.shared.outages.retried_by();
        let not_before = retried_by.map_or(Duration::ZERO, |moment| moment.saturating_duration_since(began));
        let mut settle_timer = SettleTimer::new(self.settle.within, self.settle.at_most, not_before);
        let mut final_look = self.settle.after.map(|after| FinalLook::new(after, &nodes));
        let mut sent = PassedOn::default();
        let damaged = self.shared.machines.damaged();
        let (mut record_from, mut is_ending) = (Duration::ZERO, false);
        self.shared.traffic.restart();
        self.rest().await?;
        let mut streak = Streak::default();
        loop {
            let (asked, recorded) = (began.elapsed(), self.shared.recorder.written().bytes);
            let is_recorded = is_ending || asked >= record_from;
            let mut seen = look(is_recorded).await;
            // A node that refuses to run with a damaged file will never answer, so the others agree without it.
            let refuses = |node: &&String| self.nodes.contains(node) && !self.shared.cluster.is_started(node);
            let refusing = damaged.iter().filter(refuses).count();
            if refusing < self.nodes.len() {
                seen.silent = seen.silent.saturating_sub(refusing as u64);
            }
            sent.sent(self.shared);
            seen.passed_on += sent.count;
            let now = began.elapsed();
            if is_recorded {
                let recorded = self.shared.recorder.written().bytes - recorded;
                record_from = now + Duration::from_secs_f64(recorded as f64 / MAX_RECORDED_RATE);
            }
            let round = streak.count(seen.is_agreed().then_some(seen.digest), now);
            if let Round::Changed { is_accident: true } | Round::Differed { is_accident: true } = round {
                settle_timer.begin_anew();
            }
            let looks_again = match round {
                _ if self.streak.is_none() => false,
                Round::Confirmed | Round::Differed { .. } => false,
                // A write of unknown outcome may take effect at any time, also later than `after`.
                Round::Unconfirmed | Round::Changed { is_accident: true } => true,
                Round::Changed { is_accident: false } => {
                    // At least one value is not what it was; the digest does not tell how many.
                    seen.missing = 1;
                    false
                }
            };
            if looks_again {
                if (self.cut_short)() {
                    return None;
                }
                tokio::time::sleep(CONFIRM).await;
                continue;
            }
            let how = match &mut final_look {
                None => settle_timer.judge(seen, now, &nodes),
                Some(last) => last.judge(seen, now, &nodes),
            };
            // A look that was cut short has not seen everything.
            if let Some(how) = how.filter(|how| *how == Agreement::Agreed || !(self.cut_short)()) {
                if !is_recorded {
                    // One recorded look may not be enough: a node that is stale by turns could agree in just that one, for ever.
                    is_ending = true;
                    continue;
                }
                self.streak.iter().for_each(|kept| kept.set(streak));
                // The later rounds have only confirmed it.
                let ended = if how == Agreement::Agreed { streak.since } else { now };
                let ms = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
                return Some(Settled {
                    how,
                    missing: seen.missing,
                    took_ms: ms(ended),
                    // With `after`, nobody has watched for changes.
                    unchanged_ms: if self.settle.after.is_some() {
                        0
                    } else {
                        ms(settle_timer.unchanged(ended))
                    },
                    starved_ms: ms(nodes.cpu_waits().longest_since(&waits_before)),
                    look_ms: ms(now - asked),
                    asks_others: false,
                    reads_ask_others: false,
                });
            }
            if (self.cut_short)() {
                return None;
            }
            is_ending = false;
            let Observation { silent, missing, .. } = seen;
            let (timer, starved) = (settle_timer.timer(now), settle_timer.is_starved(now));
            let (ends_in, at_most) = settle_timer.left(now);
            let left = Unsettled { silent, missing, timer, starved, ends_in, at_most };
            self.shared.progress.event(&RunEvent::Unsettled(left));
            // Pauses at least as long as the nodes took to answer, to spare slow ones.
            let pause = (now / PAUSE_SHARE).max(now - asked).min(LONGEST_POLL);
            let rate_limit = record_from.saturating_sub(now).min(LONGEST_RATE_PAUSE);
            tokio::time::sleep(pause.max(poll).max(rate_limit)).await;
        }
    }

    pub fn probers(&self) -> Vec<Prober> {
        let places = self.shared.targets.members().into_iter();
        places.filter_map(|place| Prober::new(&self.shared.targets, self.shared.clients, place)).collect()
    }
}

struct Nodes<'a> {
    nodes: &'a [String],
    shared: &'a RunContext,
}

impl Processes for Nodes<'_> {
    fn cpu_waits(&self) -> CpuWaits {
        self.shared.cpu_waits(self.nodes)
    }

    fn harness_waits(&self) -> CpuWaits {
        self.shared.cluster.cpu_waits(None)
    }

    fn unread_talk(&self) -> u64 {
        self.shared.backend.talk()
    }

    fn bypass_count(&self) -> u64 {
        self.shared.bypasses.count()
    }
}

/// Counts replicated writes, once per receiving node and once per link. So endlessly circulating messages and values
/// that no client wrote are not progress. Draining a retry queue is, even if the receiver already has the writes.
#[derive(Default)]
pub(super) struct PassedOn {
    seen: HashSet<u64>,
    pub count: u64,
    pub begun: bool,
}

impl PassedOn {
    pub fn note(&mut self, what: impl Hash) {
        let mut hasher = DefaultHasher::new();
        what.hash(&mut hasher);
        if self.seen.len() < MAX_SEEN && self.seen.insert(hasher.finish()) {
            self.count += 1;
        }
    }

    /// Adds the writes seen on links since the last poll.
    fn sent(&mut self, shared: &RunContext) {
        shared.traffic.search(&shared.search_scope(), |from, to, write| self.note((from, to, write)));
    }
}
