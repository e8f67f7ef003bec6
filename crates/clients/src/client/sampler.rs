//! Sampling lines that match no pattern of the protocol.

use std::collections::HashSet;

use super::answer;
use histories::history::{MAX_UNREAD_FORMS, Value};

/// Number of deliveries from which the texts before messages are learned.
const LEARNED_FROM: usize = 64;
/// Maximum length of such a text, in characters.
const MAX_BEGINNING: usize = 80;

/// Selects the first line of each form, so that no form is missing, and then the second, fourth, eighth line and so on,
/// so that a verbose node does not fill the history.
#[derive(Debug, Default)]
pub(super) struct LineSampler {
    lines: u64,
    forms: HashSet<u64>,
}

impl LineSampler {
    /// The beginning of `line`, if it is selected.
    pub fn sample(&mut self, line: &str) -> Option<String> {
        if line.trim().is_empty() {
            return None;
        }
        self.lines += 1;
        let is_new = self.forms.len() < MAX_UNREAD_FORMS
            && forms(line).last().is_some_and(|(_, form)| self.forms.insert(form));
        (is_new || self.lines.is_power_of_two()).then(|| answer::quote(line.as_bytes()))
    }
}

/// The texts before the message in lines that were recognised as deliveries.
#[derive(Debug, Default)]
pub(super) struct DeliveryPrefixes {
    /// Few, as they differ only in the names of senders.
    forms: Vec<u64>,
    /// Number of deliveries from which they were learned.
    learned: usize,
    /// Number of recorded lines that begin like a delivery, and are none according to the protocol's pattern.
    sampled: usize,
}

impl DeliveryPrefixes {
    /// The line was recognised as the delivery of `message`.
    pub fn add(&mut self, line: &str, message: &Value) {
        if self.learned == LEARNED_FROM {
            return;
        }
        self.learned += 1;
        let before = line.find(&message.plain()).and_then(|at| forms(&line[..at]).last());
        self.forms.extend(before.map(|(_, form)| form).filter(|form| !self.forms.contains(form)));
    }

    /// Where the message would be if the line begins like a delivery. Only the first such lines are of interest.
    pub fn message_at(&mut self, line: &str) -> Option<usize> {
        if self.forms.is_empty() || self.sampled == MAX_UNREAD_FORMS {
            return None;
        }
        let (at, _) = forms(line).take(MAX_BEGINNING).filter(|(_, form)| self.forms.contains(form)).last()?;
        self.sampled += 1;
        Some(at)
    }
}

/// For each beginning of a line, its length in bytes and a hash (FNV-1a) of its form: of the text without the numbers, in
/// which lines of one form differ.
fn forms(line: &str) -> impl Iterator<Item = (usize, u64)> {
    let (mut hash, mut was_digit) = (0xcbf2_9ce4_8422_2325_u64, false);
    line.char_indices().map(move |(at, letter)| {
        let is_digit = letter.is_ascii_digit();
        if !(is_digit && was_digit) {
            let letter = if is_digit { '0' } else { letter };
            hash = (hash ^ u64::from(u32::from(letter))).wrapping_mul(0x0100_0000_01b3);
        }
        was_digit = is_digit;
        (at + letter.len_utf8(), hash)
    })
}
