//! What nodes print: the line that names a panic, and lines that the workload forbids.

use std::borrow::Cow;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::Name;
use super::model::Logged;
use super::native::{handles_failure, names_signal, native_function};

/// The `f` of the event that records a [`ForbiddenLine`].
pub(super) const FORBIDDEN: &str = "forbidden";
/// A [`Logged`] has no field for a pattern, so its `place` has it, after these words.
const FORBIDDEN_BY: &str = "forbidden by ";

/// A line of a node's output that matches a pattern of `cluster.forbid-in-log`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ForbiddenLine {
    /// When it was printed, since the run began.
    pub at_ms: u64,
    /// The line, or of a long one the part with the match.
    pub text: String,
    /// The regular expression.
    pub pattern: String,
}

impl ForbiddenLine {
    pub fn new(at_ms: u64, text: String, pattern: String) -> Self {
        Self { at_ms, text, pattern }
    }

    pub(super) fn logged_by(self, node: Name) -> Logged {
        let place = Some(format!("{FORBIDDEN_BY}{}", self.pattern));
        Logged { node, at_ns: self.at_ms.saturating_mul(1_000_000), text: self.text, place }
    }
}

impl Logged {
    /// The pattern that it matches, if it is a [`ForbiddenLine`].
    pub fn forbidden_by(&self) -> Option<&str> {
        self.place.as_deref()?.strip_prefix(FORBIDDEN_BY)
    }
}

/// What a line says of a panic, an uncaught exception or a failed assertion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum PanicLine {
    /// It names one.
    Names,
    /// It has the message of the one that the line before names.
    Continues,
    /// It is the frame of a native stack in which the program was, below those that handle the failure.
    Crashed,
    /// Nothing: it is another frame of a stack, or any other output.
    Other,
}

/// Recognises the panics of Rust, Go, Python, Java, Node.js, C and C++, and the reports of fatal signals, in the lines of one process.
#[derive(Debug, Default)]
pub struct PanicFinder {
    awaits_message: bool,
    /// Python names the error after the stack, and its class may have any name.
    is_in_traceback: bool,
    /// Whether a fatal signal was named, or the frame. A shell may name the signal again afterwards.
    has_signal: bool,
    seeks_frame: bool,
}

impl PanicFinder {
    /// Takes the next line.
    pub fn line(&mut self, line: &str) -> PanicLine {
        let line = without_colours(line);
        // Python frames the traces of a group of exceptions.
        let line = line.trim_start().strip_prefix("| ").unwrap_or(&line).trim_end();
        if std::mem::take(&mut self.awaits_message) && !line.is_empty() && !is_followed_by_message(line) {
            return PanicLine::Continues;
        }
        if let Some(function) = native_function(line) {
            self.seeks_frame |= line.trim_start().starts_with("#0 ") && !self.has_signal;
            let has_crashed = self.seeks_frame && !handles_failure(function);
            (self.seeks_frame, self.has_signal) =
                (self.seeks_frame && !has_crashed, self.has_signal || has_crashed);
            return if has_crashed { PanicLine::Crashed } else { PanicLine::Other };
        }
        if is_frame(line) {
            return PanicLine::Other;
        }
        if line.ends_with("Traceback (most recent call last):") {
            self.is_in_traceback = true;
            return PanicLine::Other;
        }
        let class = class_of(line);
        let is_error = |class: &str| class.ends_with("Error") || class.ends_with("Exception");
        let is_exception = class.is_some_and(|class| self.is_in_traceback || is_error(class));
        self.is_in_traceback &= class.is_none();
        self.awaits_message = is_followed_by_message(line);
        let is_signal = !self.has_signal && names_signal(line);
        self.has_signal |= is_signal;
        if is_exception || is_signal || self.awaits_message || names_panic(line) {
            self.seeks_frame = true;
            PanicLine::Names
        } else {
            PanicLine::Other
        }
    }
}

/// The one or two lines of `log` that name its last panic.
pub fn last_panic(log: &[String]) -> Option<Range<usize>> {
    let (mut finder, mut found) = (PanicFinder::default(), None::<Range<usize>>);
    for (at, line) in log.iter().enumerate() {
        match finder.line(line) {
            PanicLine::Names => found = Some(at..at + 1),
            PanicLine::Continues => found = found.map(|lines| lines.start..at + 1),
            PanicLine::Crashed | PanicLine::Other => {}
        }
    }
    found
}

/// The index of the line with the frame that has crashed after the last panic of `log`, and its function.
pub fn crashed_frame(log: &[String]) -> Option<(usize, String)> {
    let (mut finder, mut found) = (PanicFinder::default(), None);
    for (at, line) in log.iter().enumerate() {
        match finder.line(line) {
            PanicLine::Names => found = None,
            PanicLine::Crashed => {
                found = native_function(&without_colours(line)).map(|name| (at, name.to_owned()))
            }
            PanicLine::Continues | PanicLine::Other => {}
        }
    }
    found
}

/// Whether the line is empty or indented, as the frames of stacks are.
pub fn is_frame(line: &str) -> bool {
    line.chars().next().is_none_or(char::is_whitespace)
}

/// `KeyError` of `KeyError: 7`, of `KeyError [E_KEY]: 7`, and of that word alone.
fn class_of(line: &str) -> Option<&str> {
    let is_of_name = |letter: char| letter.is_ascii_alphanumeric() || matches!(letter, '_' | '.' | '$');
    let (name, rest) = line.split_at(line.find(|letter| !is_of_name(letter)).unwrap_or(line.len()));
    let is_whole = rest.is_empty() || rest.starts_with(": ") || rest.starts_with(" [");
    (is_whole && name.starts_with(|letter: char| letter.is_ascii_alphabetic() || letter == '_'))
        .then_some(name)
}

/// Whether the message is in the next line, as in Rust since 1.73 and in C++.
fn is_followed_by_message(line: &str) -> bool {
    is_rust_panic(line) && line.ends_with(':') || line.starts_with("terminate called after throwing")
}

fn is_rust_panic(line: &str) -> bool {
    // A panic that cannot unwind is followed by one of the standard library, which says only that.
    line.starts_with("thread '") && line.contains(" panicked at ") && !line.contains("core/src/panicking.rs")
}

fn names_panic(line: &str) -> bool {
    const STARTS: [&str; 7] = [
        "panic: ",
        "fatal error: ",
        "fatal runtime error: ",
        "Fatal Python error: ",
        "FATAL ERROR: ",
        "Exception in thread \"",
        "[UnhandledPromiseRejection",
    ];
    STARTS.iter().any(|start| line.starts_with(start))
        || is_rust_panic(line)
        || line.contains("Assertion") && line.contains(" failed")
}

/// A line without the sequences that colour it. In recorded logs their escape character has become U+FFFD.
pub fn without_colours(line: &str) -> Cow<'_, str> {
    const ESCAPES: [char; 2] = ['\x1b', '\u{fffd}'];
    if !line.contains('\x1b') && !line.contains('\u{fffd}') {
        return Cow::Borrowed(line);
    }
    let (mut plain, mut rest) = (String::new(), line);
    while let Some(letter) = rest.chars().next() {
        rest = &rest[letter.len_utf8()..];
        let numbers = rest.strip_prefix('[').filter(|_| ESCAPES.contains(&letter));
        let after = numbers.map(|text| text.trim_start_matches(|it: char| it.is_ascii_digit() || it == ';'));
        match after.and_then(|text| text.strip_prefix('m')) {
            Some(text) => rest = text,
            None => plain.push(letter),
        }
    }
    Cow::Owned(plain)
}
