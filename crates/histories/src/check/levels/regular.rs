//! `regular` and `safe`: which values single reads of a register may return, as promised by quorum reads.
//!
//! **Definition.** Lamport (*On interprocess communication*, 1986) defines both for one writer:
//! - *safe*: a read that overlaps no write returns the latest value;
//! - *regular*: safe, and a read that overlaps writes returns the latest value before it or that of one of those
//!   writes.
//!
//! For several writers: MWRegWeak (Shao, Welch, Pierce & Lee, *Multiwriter consistency conditions for shared memory
//! registers*, SIAM J. Comput. 2011), the weakest of their conditions, which restricts each read separately. A read may
//! return the value of a write that began before the read ended, unless another write lies completely in between: it
//! began after that write had ended, and ended before the read began. The initial value counts as a write that ended
//! before everything. *Safe* demands this only of reads that overlap no write.
//!
//! Two reads may disagree about the order of writes, and a later read may return an older value, as long as each is
//! allowed by itself: this is exactly what majority quorums without write-back in reads provide. Linearizable implies
//! regular, which implies safe; neither implies or is implied by a session guarantee.
//!
//! **Complexity.** O(n log n).
//!
//! **Soundness.** A write of unknown outcome never ends: it may be read at any time after its invocation, has not
//! certainly overwritten anything, and overlaps every later read. A failed write had no effect; a read of unknown
//! outcome is ignored. If a value was written more than once, one matching write is enough. Of a compare-and-set only
//! the write is considered: neither condition restricts what it may read.

use std::time::Instant;

use super::causal::{MAX_TIME, by_invocation, conclude};
use super::minimal::minimise;
use super::registers::{Access, Accesses, MODELS};
use crate::check::counts;
use crate::check::models::show_value;
use crate::check::plain::{CheckOptions, PlainCheck, PlainResult, PlainViolation};
use crate::history::Outcome;
use crate::history::calls::{Calls, OPEN, ValueId};
use crate::history::hash::FastMap;

pub static REGULAR: PlainCheck = PlainCheck {
    name: "regular",
    about: "a read returns a value that no acknowledged write had replaced before it began",
    models: MODELS,
    judge: |calls, options| judge(calls, options, false),
};

pub static SAFE: PlainCheck = PlainCheck {
    name: "safe",
    about: "a read that overlaps no write returns a value that no other write had replaced before it began",
    models: MODELS,
    judge: |calls, options| judge(calls, options, true),
};

/// A proof for a safe register contains all writes that began before the read ended, up to this number.
const MAX_IN_PROOF: usize = 64;

#[derive(Clone, Copy, Debug)]
struct WriteInterval {
    invoke: u32,
    /// [`OPEN`] if it may last forever.
    ret: u32,
    call: u32,
}

/// The writes to one key, or of one value to a key.
#[derive(Default)]
struct Writes {
    /// By invocation; each `ret` is the maximum of all entries so far.
    begun: Vec<WriteInterval>,
    /// Writes that end, by end; each `invoke` is the maximum of all entries so far.
    ended: Vec<WriteInterval>,
}

impl Writes {
    fn prepare(&mut self) {
        self.ended = self.begun.iter().copied().filter(|write| write.ret != OPEN).collect();
        self.begun.sort_unstable_by_key(|write| write.invoke);
        self.ended.sort_unstable_by_key(|write| write.ret);
        for at in 1..self.begun.len() {
            if self.begun[at - 1].ret > self.begun[at].ret {
                self.begun[at].ret = self.begun[at - 1].ret;
                self.begun[at].call = self.begun[at - 1].call;
            }
        }
        for at in 1..self.ended.len() {
            if self.ended[at - 1].invoke > self.ended[at].invoke {
                self.ended[at].invoke = self.ended[at - 1].invoke;
                self.ended[at].call = self.ended[at - 1].call;
            }
        }
    }

    /// Of the writes that began before `moment`, the one that ends last.
    fn longest(&self, moment: u32) -> Option<WriteInterval> {
        let count = self.begun.partition_point(|write| write.invoke < moment);
        (count > 0).then(|| self.begun[count - 1])
    }

    /// Of the writes that ended before `moment`, the one that began last.
    fn latest(&self, moment: u32) -> Option<WriteInterval> {
        let count = self.ended.partition_point(|write| write.ret < moment);
        (count > 0).then(|| self.ended[count - 1])
    }
}

/// All writes, by key and by value.
struct WriteIndex<'a> {
    calls: &'a Calls,
    initial: Option<ValueId>,
    keys: FastMap<u32, Writes>,
    values: FastMap<(u32, ValueId), Writes>,
    safe: bool,
}

impl<'a> WriteIndex<'a> {
    fn new(calls: &'a Calls, list: &[Access], initial: Option<ValueId>, safe: bool) -> Self {
        let mut register =
            WriteIndex { calls, initial, keys: FastMap::default(), values: FastMap::default(), safe };
        for access in list {
            let Some(value) = access.write.filter(|_| access.outcome != Outcome::Fail) else { continue };
            let call = &calls.calls[access.call as usize];
            let ret = if access.outcome == Outcome::Ok { call.ret } else { OPEN };
            let write = WriteInterval { invoke: call.invoke, ret, call: access.call };
            register.keys.entry(access.key).or_default().begun.push(write);
            register.values.entry((access.key, value)).or_default().begun.push(write);
        }
        register.keys.values_mut().chain(register.values.values_mut()).for_each(Writes::prepare);
        register
    }

    /// Whether the definition restricts this read.
    fn binds(&self, read: &Access) -> bool {
        let call = &self.calls.calls[read.call as usize];
        let longest = self.keys.get(&read.key).and_then(|writes| writes.longest(call.ret));
        !self.safe || longest.is_none_or(|write| write.ret < call.invoke)
    }

    /// Whether a read returned an impossible value; the inner option is the write that had replaced it, if any.
    fn violation(&self, read: &Access) -> Option<Option<u32>> {
        let value = read.read?;
        if !self.binds(read) {
            return None;
        }
        let call = &self.calls.calls[read.call as usize];
        let replaced = self.keys.get(&read.key).and_then(|writes| writes.latest(call.invoke));
        let excuse = self.values.get(&(read.key, value)).and_then(|writes| writes.longest(call.ret));
        let from_start = Some(value) == self.initial;
        match (replaced, excuse) {
            (None, None) if !from_start => Some(None),
            (None, _) => None,
            (Some(replaced), Some(excuse)) if excuse.ret > replaced.invoke => None,
            (Some(_), None) if !from_start => Some(None),
            (Some(replaced), _) => Some(Some(replaced.call)),
        }
    }
}

fn judge(calls: &Calls, options: &CheckOptions, safe: bool) -> Result<PlainResult, String> {
    let accesses = Accesses::new(calls, options)?;
    let register = WriteIndex::new(calls, &accesses.list, accesses.initial, safe);
    let reads = || accesses.list.iter().filter(|access| is_read(access));
    let judged = reads().filter(|read| register.binds(read)).count();
    let (keys, read_count) = (register.keys.len() as u64, reads().count() as u64);
    let evidence = counts([("keys", keys), ("reads", read_count), ("judged", judged as u64)]);
    if judged == 0 {
        let why = match read_count {
            0 => "no completed read: nothing could have been found",
            _ => "every read overlaps a write, and then a safe register may return anything",
        };
        return Ok(PlainResult { evidence, ..PlainResult::unknown(why) });
    }
    let deadline = options.budget.within(MAX_TIME).end();
    let mut seen: Vec<(u32, bool)> = Vec::new();
    let mut proofs = Vec::new();
    let mut total = 0;
    for read in reads() {
        let Some(replaced) = register.violation(read) else { continue };
        total += 1;
        let this = (read.key, replaced.is_some());
        if !seen.contains(&this) && proofs.len() < crate::check::MAX_VIOLATIONS {
            seen.push(this);
            proofs.push(proof(&register, &accesses, read, replaced, deadline));
        }
    }
    Ok(conclude(proofs, total, None, evidence))
}

fn is_read(access: &Access) -> bool {
    access.outcome == Outcome::Ok && access.read.is_some() && access.write.is_none()
}

fn proof(
    register: &WriteIndex<'_>,
    accesses: &Accesses,
    read: &Access,
    replaced: Option<u32>,
    deadline: Instant,
) -> PlainViolation {
    let calls = register.calls;
    let value = read.read;
    let same = |access: &&Access| access.key == read.key && access.write == value && access.write.is_some();
    let writes: Vec<&Access> = accesses.list.iter().filter(same).collect();
    // A failed write of the value may have taken effect once it is relaxed.
    let mut set: Vec<u32> =
        writes.iter().map(|access| access.call).chain(replaced).chain([read.call]).collect();
    let ends = calls.calls[read.call as usize].ret;
    let begun = |access: &&Access| {
        access.key == read.key && access.write.is_some() && calls.calls[access.call as usize].invoke < ends
    };
    // A relaxed write may overlap the read, so for a safe register all of them belong to the proof.
    let all = accesses.list.iter().filter(begun).count();
    if register.safe && all <= MAX_IN_PROOF {
        set.extend(accesses.list.iter().filter(begun).map(|access| access.call));
    }
    set.sort_unstable();
    set.dedup();
    let concerned: Vec<Access> =
        accesses.list.iter().filter(|access| set.binary_search(&access.call).is_ok()).copied().collect();
    let refutes = |kept: &[u32]| {
        let relax = |access: &Access| match kept.contains(&access.call) {
            true => *access,
            false => Access { outcome: Outcome::Info, ..*access },
        };
        let relaxed: Vec<Access> = concerned.iter().map(relax).collect();
        let register = WriteIndex::new(calls, &relaxed, accesses.initial, register.safe);
        relaxed.iter().any(|access| is_read(access) && register.violation(access).is_some())
    };
    let (ops, minimal) = match register.safe && all > MAX_IN_PROOF {
        true => (set, false),
        false => minimise(set, deadline, |kept| Some(refutes(kept))),
    };
    let call = &calls.calls[read.call as usize];
    let wrote = |call: u32| {
        let call = &calls.calls[call as usize];
        format!("p{}'s write of {}", call.process, show_value(calls, call.input))
    };
    let (kind, story) = match replaced {
        Some(replaced) => (
            "overwritten-value",
            format!(
                "p{} read {} although {} had been acknowledged before the read began, and had begun after everything that wrote {} was over",
                call.process,
                show_value(calls, call.output),
                wrote(replaced),
                show_value(calls, call.output)
            ),
        ),
        None => (
            "unwritten-value",
            format!("{}, which nobody had begun to write before the read ended", calls.describe(call)),
        ),
    };
    let context = writes.iter().map(|access| access.call).filter(|call| !ops.contains(call)).collect();
    PlainViolation {
        kind,
        key: calls.keys[read.key as usize].clone(),
        ops: by_invocation(calls, ops),
        minimal,
        context,
        states: Vec::new(),
        story,
    }
}
