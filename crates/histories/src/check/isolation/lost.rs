//! Counts the commits that were acknowledged and never seen again. A cycle shows one of them, as a stale read, and says
//! nothing of how many there are.
//!
//! A commit is **lost** if the last read of a key that it wrote lacks the write, and began after the commit was acknowledged
//! and after all reads that show one of its writes. A register lacks a write if it has a value that was acknowledged before
//! the writer began. What a final read shows is not lost: the replica that was read last may only lag.

use super::findings::{told, violation, who};
use super::observed::{INITIAL, Observed};
use crate::check::groups::NONE;
use crate::check::plain::PlainViolation;
use crate::history::Outcome;
use crate::history::calls::{Call, OPEN};
use crate::history::transactions::steps::{Action, Step};

pub(super) struct Loss {
    /// The lost transactions, ascending.
    pub(super) txns: Vec<u32>,
    /// A write of the first, and the read that lacks it.
    write: u32,
    read: u32,
}

impl Loss {
    /// `None` if nothing is lost, or if all there is to go by is one read that misses one commit, which may be stale.
    pub(super) fn find(observed: &Observed<'_>) -> Option<Loss> {
        let (steps, last) = (observed.steps, last_reads(observed));
        let began = |read: u32| call(observed, read).invoke;
        let seen = last_seen(observed);
        let mut missed = (0_u32..).zip(&steps.all).filter_map(|(write, step)| {
            let read = last[step.key as usize];
            let is_lost = read != NONE
                && seen[step.txn as usize] < began(read)
                && observed.is_version(write)
                && (steps.keys[step.key as usize].is_list || is_older(observed, read, write));
            is_lost.then_some((write, read))
        });
        let (write, read) = missed.next()?;
        let Step { txn, key, .. } = steps.get(write);
        let mut txns: Vec<u32> =
            [txn].into_iter().chain(missed.map(|(write, _)| observed.txn(write))).collect();
        txns.dedup();
        let misses_too = |(other, step): (u32, &Step)| {
            let is_other = step.txn != observed.txn(read) && step.key == key && step.action.is_answer();
            is_other && began(other) > seen[txn as usize]
        };
        let is_more_than_stale = txns.len() > 1
            || observed.history.is_final(observed.txn(read))
            || (0_u32..).zip(&steps.all).any(misses_too);
        is_more_than_stale.then_some(Loss { txns, write, read })
    }

    /// `10 acknowledged transactions are`
    fn subject(&self) -> String {
        match self.txns.len() {
            1 => "1 acknowledged transaction is".to_owned(),
            count => format!("{count} acknowledged transactions are"),
        }
    }

    /// A sentence for the levels that allow old reads, and are violated in another way.
    pub(super) fn aside(&self) -> String {
        format!("Besides, {} missing from the last reads, and never seen again", self.subject())
    }

    /// The violation of the levels that respect the order in time.
    pub(super) fn proof(&self, observed: &Observed<'_>) -> PlainViolation {
        let (history, write, read) = (observed.history, self.write, self.read);
        let mut txns = vec![observed.txn(write), observed.txn(read)];
        let mut story = format!(
            "{} lost: committed, and never seen again. {}{} and committed, but afterwards {}",
            self.subject(),
            if self.txns.len() > 1 { "For example, " } else { "" },
            told(history, write),
            told(history, read)
        );
        let older = observed.source[read as usize];
        if observed.steps.keys[observed.steps.get(read).key as usize].is_register && older != INITIAL {
            txns.push(observed.txn(older));
            story += &format!(", which {} had written before", who(history, older));
        }
        PlainViolation { minimal: true, ..violation(history, "lost-commit", None, txns, story) }
    }
}

fn call<'a>(observed: &Observed<'a>, step: u32) -> &'a Call {
    &observed.history.calls[observed.txn(step) as usize]
}

/// Until when a read shows that what it found is there.
fn shows_until(observed: &Observed<'_>, read: u32) -> u32 {
    if observed.history.is_final(observed.txn(read)) { OPEN } else { call(observed, read).ret }
}

/// Whether a read of a register found a version that is certainly older than a write.
fn is_older(observed: &Observed<'_>, read: u32, write: u32) -> bool {
    match observed.source[read as usize] {
        NONE => false,
        INITIAL => true,
        source => call(observed, source).ret < call(observed, write).invoke,
    }
}

/// By key: the read that began last. A register has none if its last reads disagree, since the newer value may have
/// replaced any write.
fn last_reads(observed: &Observed<'_>) -> Vec<u32> {
    let steps = observed.steps;
    let reads = || (0_u32..).zip(&steps.all).filter(|(_, step)| step.action.is_answer());
    let mut last = vec![NONE; steps.keys.len()];
    for (read, step) in reads() {
        let known = &mut last[step.key as usize];
        if *known == NONE || call(observed, *known).invoke < call(observed, read).invoke {
            *known = read;
        }
    }
    for (read, step) in reads().filter(|(_, step)| steps.keys[step.key as usize].is_register) {
        let known = &mut last[step.key as usize];
        if *known != NONE
            && step.txn != observed.txn(*known)
            && step.action != steps.get(*known).action
            && shows_until(observed, read) > call(observed, *known).invoke
        {
            *known = NONE;
        }
    }
    last
}

/// By transaction: when it was acknowledged or last seen, whichever is later; [`OPEN`] if it was not acknowledged.
fn last_seen(observed: &Observed<'_>) -> Vec<u32> {
    let steps = observed.steps;
    let acknowledged = |call: &Call| if call.outcome == Outcome::Ok { call.ret } else { OPEN };
    let mut seen: Vec<u32> = observed.history.calls.iter().map(acknowledged).collect();
    let mut see = |write: Option<u32>, until: u32| {
        if let Some(write) = write.filter(|write| *write != NONE) {
            let known = &mut seen[observed.txn(write) as usize];
            *known = until.max(*known);
        }
    };
    // The longest lists one after the other. A prefix is noted at its last element, and passed on to the others below.
    let mut starts = vec![0];
    for key in &steps.keys {
        starts.push(starts[starts.len() - 1] + key.list.len());
    }
    let mut prefixes = vec![0; starts[steps.keys.len()]];
    for (read, &Step { key, action, .. }) in
        (0_u32..).zip(&steps.all).filter(|(_, step)| step.action.is_answer())
    {
        let until = shows_until(observed, read);
        match action {
            Action::Value(value) => see(steps.write_of(key, value), until),
            Action::Prefix(length) => {
                let known = &mut prefixes[starts[key as usize] + length as usize - 1];
                *known = until.max(*known);
            }
            _ => steps.list(read).iter().for_each(|element| see(steps.write_of(key, *element), until)),
        }
    }
    for (key, range) in (0_u32..).zip(starts.windows(2)) {
        let mut until = 0;
        for (write, noted) in observed.order.get(key).iter().zip(&prefixes[range[0]..range[1]]).rev() {
            until = until.max(*noted);
            see(Some(*write), until);
        }
    }
    seen
}
