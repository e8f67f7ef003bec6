//! Decides a level where a register's initial value is also written to it. A read of that value may have found either, and
//! the level holds if it does with some choice for each such read.
//!
//! A read without a choice is ignored, which can only remove dependencies. So a violation that is found then holds whatever
//! is chosen for it.

use super::observed::{AmbiguousRead, Choices};
use crate::check::Verdict;
use crate::check::budget::Budget;
use crate::check::plain::PlainResult;
use crate::history::transactions::Transactions;

/// The most choices that are tried both ways at a time. It limits the depth of the recursion.
const MAX_CHOICES: usize = 500;
const GIVEN_UP: &str = "an initial value is also written, and within the budget no choice between the two was found that \
                        explains all reads of it; write only other values";
const EITHER_WAY: &str = ". The initial value is also written, but whichever of the two the reads of it found, there is an anomaly";

pub(super) struct Chooser<'a> {
    pub(super) history: &'a Transactions,
    pub(super) reads: &'a [AmbiguousRead],
    /// Judges the history with these choices.
    pub(super) judge: &'a dyn Fn(&Choices) -> Result<PlainResult, String>,
    pub(super) budget: Budget,
}

impl Chooser<'_> {
    /// Completes choices with which the level holds as long as the other reads are ignored.
    pub(super) fn complete(&self, choices: &mut Choices) -> Result<PlainResult, String> {
        let open = || self.reads.iter().filter(|read| !choices.contains_key(&read.step));
        let guesses = open().map(|read| (read.step, read.is_likely_initial));
        let guessed = (self.judge)(&guesses.chain(choices.clone()).collect())?;
        let Some(proof) = guessed.proofs.first() else { return Ok(guessed) };
        let suspect = open().find(|read| proof.ops.contains(&self.history.steps.get(read.step).txn));
        let Some(&read) = suspect.or_else(|| open().next()) else { return Ok(guessed) };
        if self.budget.is_over() || choices.len() >= MAX_CHOICES {
            return Ok(PlainResult { evidence: guessed.evidence, ..PlainResult::unknown(GIVEN_UP) }
                .given_up_if(true));
        }
        let other = self.with(choices, read.step, !read.is_likely_initial)?;
        if other.verdict != Verdict::Invalid {
            return Ok(other);
        }
        let mut likely = self.with(choices, read.step, read.is_likely_initial)?;
        likely.proofs.truncate(1);
        if let (Some(proof), Some(other)) = (likely.proofs.first_mut(), other.proofs.first()) {
            proof.ops.extend(other.ops.iter().chain([&read.writer]));
            proof.ops.sort_unstable_by_key(|txn| self.history.position(*txn));
            proof.ops.dedup();
            proof.story = proof.story.trim_end_matches(EITHER_WAY).to_owned() + EITHER_WAY;
            (proof.minimal, likely.total) = (false, 1);
            // They hold only for one of the choices.
            likely.affected.clear();
        }
        Ok(likely)
    }

    fn with(&self, choices: &mut Choices, read: u32, is_initial: bool) -> Result<PlainResult, String> {
        choices.insert(read, is_initial);
        let mut result = (self.judge)(choices)?;
        if result.verdict == Verdict::Valid {
            result = self.complete(choices)?;
        }
        choices.remove(&read);
        Ok(result)
    }
}
