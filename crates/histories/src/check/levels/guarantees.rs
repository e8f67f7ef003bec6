//! The four session guarantees for plain operations: `read-your-writes`, `monotonic-reads`, `monotonic-writes`,
//! `writes-follow-reads` (Terry et al. 1994; Viotti & Vukolić, *Consistency in non-transactional distributed storage
//! systems*, 2016). A session is a process.
//!
//! **Definition.** Plain operations have no versions, but values identify their writes. So each guarantee is: *there is
//! an order of the writes to each key, with the initial value first, such that*
//!
//! | guarantee | for each session and key |
//! |---|---|
//! | read your writes | a read returns the session's last write before it, or a newer one |
//! | monotonic reads | a read returns the value of an earlier read of the session, or a newer one |
//! | monotonic writes | a client's writes are ordered as issued; and once a session has read one of them, it reads the client's earlier writes to other keys or newer ones |
//! | writes follow reads | a write is newer than what its client had read of the key before; and once a session has read it, it reads what that client had read of other keys before or something newer |
//!
//! Real time is irrelevant. Each guarantee is judged separately, except for one premise each: a client can only know
//! that a value is *older* through another guarantee. Without the premise the usual examples would not be violations,
//! and monotonic writes could not be violated at all:
//! - *read your writes* and *monotonic reads* assume that a client's own writes to one key are ordered as issued. (For
//!   write 1, write 2, read 1, the read is at fault and not the order of the writes.)
//! - *monotonic writes* and *writes follow reads* describe what other sessions observe, and assume that the reads of
//!   one key by these sessions never go back. If they do by themselves, nothing is concluded.
//!
//! The story of a violation states the premise if it depends on it. So there are no false alarms: if the premise is
//! broken, another of the four guarantees is violated. The statistic `alone` counts violations that do not need the
//! premise.
//!
//! **Complexity.** Reads × sessions for the last two, linear for the others; cycles by Tarjan's algorithm.
//!
//! **Soundness.** Each constraint follows from the definition; if constraints form a cycle, or require something newer
//! than the initial value that was read, no order of versions exists. Causal convergence ([`CAUSAL`](super::CAUSAL))
//! implies all four guarantees and their premises, because its order of writes satisfies all constraints.
//! [`registers`](super::registers) describes the treatment of outcomes and of values written twice: such reads are
//! ignored, and "nothing found" is then `unknown`.
//!
//! If a store shows versions, the checks of the same names in `[checks]` use them and can prove more.

use std::time::Instant;

use serde_json::{Map, Value as Json};

use super::causal::{MAX_TIME, by_invocation, conclude, evidence, in_sessions, undecided_reason};
use super::minimal::Prover;
use super::registers::{Accesses, MODELS, Sessions, arrange};
use super::versions::{Applied, Constraints, Guarantee, MAX_AT_ONCE, Next, Reason, broken, broken_alone};
use crate::check::plain::{CheckOptions, PlainCheck, PlainResult, PlainViolation};
use crate::history::Value;
use crate::history::calls::Calls;

pub static READ_YOUR_WRITES: PlainCheck = PlainCheck {
    name: "read-your-writes",
    about: "a client reads its own writes, or something newer",
    models: MODELS,
    judge: |calls, options| judge(calls, options, Guarantee::ReadYourWrites),
};

pub static MONOTONIC_READS: PlainCheck = PlainCheck {
    name: "monotonic-reads",
    about: "a client's reads of a key never go back to something older",
    models: MODELS,
    judge: |calls, options| judge(calls, options, Guarantee::MonotonicReads),
};

pub static MONOTONIC_WRITES: PlainCheck = PlainCheck {
    name: "monotonic-writes",
    about: "a client's writes are seen in the order it made them",
    models: MODELS,
    judge: |calls, options| judge(calls, options, Guarantee::MonotonicWrites),
};

pub static WRITES_FOLLOW_READS: PlainCheck = PlainCheck {
    name: "writes-follow-reads",
    about: "a client that sees a write also sees what the writer had read before",
    models: MODELS,
    judge: |calls, options| judge(calls, options, Guarantee::WritesFollowReads),
};

const MAX_SHOWN: usize = 8;
/// Maximum number of contradictions examined that turn out to prove nothing.
const MAX_UNPROVEN: usize = 200;

/// The first of the violations that `check` reports. For a session guarantee that takes a fraction of the time on a long history.
pub fn first_violation(check: &PlainCheck, calls: &Calls) -> Option<PlainViolation> {
    match guarantee_of(check) {
        Some(_) => Arranged::new(calls).first_violation(check),
        None => check.judge(calls, &CheckOptions::default()).ok()?.proofs.into_iter().next(),
    }
}

fn guarantee_of(check: &PlainCheck) -> Option<Guarantee> {
    let guarantees = [
        (&READ_YOUR_WRITES, Guarantee::ReadYourWrites),
        (&MONOTONIC_READS, Guarantee::MonotonicReads),
        (&MONOTONIC_WRITES, Guarantee::MonotonicWrites),
        (&WRITES_FOLLOW_READS, Guarantee::WritesFollowReads),
    ];
    guarantees.into_iter().find(|(known, _)| std::ptr::eq(*known, check)).map(|(_, guarantee)| guarantee)
}

/// A history in the form in which all four guarantees are judged, which takes as long to make as they take to judge.
#[doc(hidden)]
pub struct Arranged<'c> {
    calls: &'c Calls,
    registers: Option<(Accesses, Sessions)>,
}

impl<'c> Arranged<'c> {
    pub fn new(calls: &'c Calls) -> Self {
        Arranged { calls, registers: registers(calls, &CheckOptions::default()).ok() }
    }

    /// See [`first_violation`].
    pub fn first_violation(&self, check: &PlainCheck) -> Option<PlainViolation> {
        let Some(guarantee) = guarantee_of(check) else { return first_violation(check, self.calls) };
        let (registers, options) = (self.registers.as_ref()?, CheckOptions::default());
        search(self.calls, registers, &options, guarantee, Wanted::First).proofs.into_iter().next()
    }
}

/// Which violations a search has to find.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Wanted {
    All,
    First,
}

fn registers(calls: &Calls, options: &CheckOptions) -> Result<(Accesses, Sessions), String> {
    let accesses = Accesses::new(calls, options)?;
    let sessions = arrange(&accesses.list, accesses.initial, &[]);
    Ok((accesses, sessions))
}

fn judge(calls: &Calls, options: &CheckOptions, guarantee: Guarantee) -> Result<PlainResult, String> {
    Ok(search(calls, &registers(calls, options)?, options, guarantee, Wanted::All))
}

fn search(
    calls: &Calls,
    (accesses, sessions): &(Accesses, Sessions),
    options: &CheckOptions,
    guarantee: Guarantee,
    wanted: Wanted,
) -> PlainResult {
    let mut evidence = evidence(calls, accesses, sessions);
    let keys = calls.keys.len();
    let mut search = SessionSearch {
        calls,
        guarantee,
        sessions,
        prover: Prover::new(accesses, Instant::now()),
        proofs: Vec::new(),
        found: Vec::new(),
        alone: 0,
        unproven: 0,
    };
    let applied = Applied::new(sessions, keys, guarantee);
    let (mut judged, mut cyclic) = (0, false);
    for part in applied.parts(keys, MAX_AT_ONCE) {
        let constraints = Constraints::new(&applied, part, true);
        let has_cycles = constraints.cyclic(sessions);
        (judged, cyclic) = (judged + constraints.judged, cyclic || has_cycles);
        // The time for minimising begins with the first proof, however long it took to find.
        if search.found.is_empty() {
            search.prover.deadline = options.budget.within(MAX_TIME).end();
        }
        search.check_initial_reads(&constraints.stale_initial);
        if has_cycles {
            search.cycles(&constraints);
        }
        if wanted == Wanted::First && !search.proofs.is_empty() {
            break;
        }
    }
    evidence.insert("judged".into(), Json::from(judged));
    if judged == 0 && !cyclic {
        let why = match sessions.left_out {
            0 => nothing_to_judge(guarantee),
            _ => "values were written more than once, and no other read tells anything",
        };
        return PlainResult { evidence, ..PlainResult::unknown(why) };
    }
    let SessionSearch { proofs, found, alone, unproven, .. } = search;
    let mut reason = undecided_reason(accesses, sessions);
    if unproven > 0 {
        reason = Some(format!(
            "{unproven} contradictions were found in which the reads of one client go back by themselves (see monotonic-reads), so that they show nothing of this"
        ));
    }
    let mut stats = Map::new();
    if !proofs.is_empty() {
        stats.insert("alone".into(), Json::from(alone));
    }
    PlainResult { stats, ..conclude(proofs, found.len() as u64, reason, evidence) }
}

fn nothing_to_judge(guarantee: Guarantee) -> &'static str {
    match guarantee {
        Guarantee::ReadYourWrites => "no client read a key after writing it",
        Guarantee::MonotonicReads => "no client read a key again after finding a write there",
        Guarantee::MonotonicWrites => {
            "no client read a key that the client of a write it had read had written before"
        }
        Guarantee::WritesFollowReads => {
            "no client wrote a key it had read, or read one that the client of a write it had read had read before"
        }
    }
}

struct SessionSearch<'a> {
    calls: &'a Calls,
    guarantee: Guarantee,
    sessions: &'a Sessions,
    prover: Prover<'a>,
    proofs: Vec<PlainViolation>,
    found: Vec<u32>,
    /// Number of shown violations that do not need the premise.
    alone: u64,
    unproven: usize,
}

impl SessionSearch<'_> {
    /// Examines reads of the initial value that must return something newer.
    fn check_initial_reads(&mut self, reasons: &[Reason]) {
        for reason in reasons {
            let nodes: Vec<u32> =
                reason.iter().copied().filter(|node| (*node as usize) < self.sessions.nodes.len()).collect();
            let Some(read) = nodes.last().map(|node| self.sessions.nodes[*node as usize]) else { continue };
            if self.found.contains(&read.key) || self.unproven >= MAX_UNPROVEN {
                continue;
            }
            let ops: Vec<u32> = nodes.iter().map(|node| self.sessions.nodes[*node as usize].call).collect();
            self.attempt(read.key, &ops, &ops);
        }
    }

    /// Examines cycles of constraints.
    fn cycles(&mut self, constraints: &Constraints) {
        constraints.each_cycle(self.sessions, |key, cycle, ops| {
            if !self.found.contains(&key) {
                let versions: Vec<u32> =
                    cycle.iter().map(|edge| self.sessions.nodes[edge.from as usize].call).collect();
                self.attempt(key, &ops, &versions);
            }
            match self.found.contains(&key) {
                _ if self.unproven >= MAX_UNPROVEN => Next::Stop,
                true => Next::Key,
                false => Next::Cycle,
            }
        });
    }

    /// Adds a violation if the operations prove one.
    fn attempt(&mut self, key: u32, ops: &[u32], versions: &[u32]) {
        let keys = self.calls.keys.len();
        let guarantee = self.guarantee;
        if self.proofs.len() >= MAX_SHOWN || Instant::now() > self.prover.deadline {
            // If there is no time to minimise the proof, only count violations whose premise holds.
            if matches!(guarantee, Guarantee::ReadYourWrites | Guarantee::MonotonicReads)
                || self.premise_holds(ops)
            {
                self.found.push(key);
            }
            return;
        }
        if !self.premise_holds(ops) {
            self.unproven += 1;
            return;
        }
        let Some((proof, minimal)) = self.prover.prove(ops, &|sessions| broken(sessions, keys, guarantee))
        else {
            self.unproven += 1;
            return;
        };
        // The fewest operations may rest on a read that several writes explain, which this check would not judge in the proof.
        let plainly = |sessions: &Sessions| {
            sessions.left_out == sessions.ambiguous.len() as u64 && broken(sessions, keys, guarantee)
        };
        let plain = (!self.prover.proves(&proof, &plainly)).then(|| self.prover.prove(ops, &plainly));
        let (proof, minimal) = plain.flatten().unwrap_or((proof, minimal));
        self.found.push(key);
        let alone = self.prover.proves(&proof, &|sessions| broken_alone(sessions, keys, guarantee));
        self.alone += u64::from(alone);
        let sorted_ops = by_invocation(self.calls, proof.clone());
        let mut context = self.prover.context(&proof);
        context.extend(versions.iter().copied().filter(|call| !proof.contains(call)));
        context.sort_unstable();
        context.dedup();
        let mut story = format!("{}: {}", promise(guarantee), in_sessions(self.calls, &sorted_ops));
        if !alone {
            story.push_str(premise(guarantee));
        }
        let proof = PlainViolation {
            kind: kind(guarantee),
            key: self.calls.keys.get(key as usize).cloned().unwrap_or(Value::Nil),
            ops: sorted_ops,
            minimal,
            context,
            states: Vec::new(),
            story,
        };
        let is_proof = |ops: &[u32]| self.prover.proves(ops, &plainly);
        self.proofs.push(self.prover.with_sources(proof, is_proof));
    }

    /// Whether the operations do not violate the premise by themselves.
    fn premise_holds(&self, ops: &[u32]) -> bool {
        match self.guarantee {
            Guarantee::ReadYourWrites | Guarantee::MonotonicReads => true,
            _ => {
                let keys = self.calls.keys.len();
                let reads = |sessions: &Sessions| broken_alone(sessions, keys, Guarantee::MonotonicReads);
                !self.prover.proves(&self.prover.with_deciding_writes(ops), &reads)
            }
        }
    }
}

fn kind(guarantee: Guarantee) -> &'static str {
    match guarantee {
        Guarantee::ReadYourWrites => "own-write-unread",
        Guarantee::MonotonicReads => "read-went-back",
        Guarantee::MonotonicWrites => "writes-reordered",
        Guarantee::WritesFollowReads => "write-before-its-cause",
    }
}

fn promise(guarantee: Guarantee) -> &'static str {
    match guarantee {
        Guarantee::ReadYourWrites => "a client did not find its own write, or anything newer",
        Guarantee::MonotonicReads => "a client's reads went back to something older",
        Guarantee::MonotonicWrites => "a client's writes were not seen in the order it made them",
        Guarantee::WritesFollowReads => "a write was seen without what its client had read before it",
    }
}

fn premise(guarantee: Guarantee) -> &'static str {
    match guarantee {
        Guarantee::ReadYourWrites | Guarantee::MonotonicReads => {
            " (provided that a client's writes to one key are kept in the order it made them; if not, monotonic-writes is what is broken)"
        }
        _ => {
            " (provided that the reader's own reads do not go back; if they do, monotonic-reads is what is broken)"
        }
    }
}
