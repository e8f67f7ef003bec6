//! Node-generated texts that look like messages: greetings, join notices, the first entry of a log.
//!
//! Ignoring them hides no loss: a replaced message would still be missing. A text that resembles a message, or is part of
//! one, is kept: it may be corrupt or left by an earlier run.

use crate::facts::phantom::looks_like_default;
use crate::{CheckResult, Verdict};
use histories::history::hash::FastSet;
use histories::history::{History, Op, Value};

/// More message formats than this indicate free text typed by people.
const MAX_FORMS: usize = 100;

/// A history without these texts.
pub struct WithoutOwnTexts {
    pub history: History,
    /// One of them.
    example: String,
}

impl WithoutOwnTexts {
    /// `None` if there are none. `f`: the operation that sends messages. Linear.
    pub fn new(history: &History, f: &str) -> Option<Self> {
        let sent: FastSet<&Value> = history.ops.iter().filter(|op| &*op.f == f).map(|op| &op.value).collect();
        let forms: FastSet<String> = sent.iter().map(|value| form(value)).collect();
        let is_own = |value: &Value| {
            let resembles =
                |text: String| forms.iter().any(|sent| text.contains(sent) || sent.contains(&text));
            !sent.contains(value) && !looks_like_default(value) && !resembles(form(value))
        };
        let delivered = || history.deliveries.iter().map(|delivery| &delivery.entry.value);
        let logged = || history.ops.iter().flat_map(Op::shown_entries).map(|entry| &entry.value);
        // Where no message was shown at all, the pattern does not fit.
        let is_read = forms.len() <= MAX_FORMS;
        let has_messages = [
            is_read && delivered().any(|value| sent.contains(value)),
            is_read && logged().any(|value| sent.contains(value)),
        ];
        let own = [
            delivered().find(|value| has_messages[0] && is_own(value)),
            logged().find(|value| has_messages[1] && is_own(value)),
        ];
        let example = own[0].or(own[1])?.plain();
        let mut history = history.clone();
        if own[0].is_some() {
            history.deliveries.retain(|delivery| !is_own(&delivery.entry.value));
        }
        let has_own =
            |op: &&mut Op| own[1].is_some() && op.shown_entries().iter().any(|entry| is_own(&entry.value));
        for entries in history.ops.iter_mut().filter(has_own).filter_map(Op::entries_mut) {
            entries.retain(|entry| !is_own(&entry.value));
        }
        Some(Self { history, example })
    }

    /// Notes on a `valid` result that they were ignored.
    pub fn note(&self, result: &mut CheckResult) {
        if result.verdict == Verdict::Valid && result.reason.is_none() {
            result.reason = Some(format!(
                "texts that no client sent, such as `{}`, were taken for the nodes' own and left out",
                self.example.escape_debug()
            ));
        }
    }
}

/// A text with each number replaced by `#`.
fn form(value: &Value) -> String {
    let mut form = String::new();
    for letter in value.plain().chars() {
        match letter.is_ascii_digit() {
            true if form.ends_with('#') => {}
            true => form.push('#'),
            false => form.push(letter),
        }
    }
    form
}
