//! Recognises errors in a node's output: stack traces and panics of Python, Node.js, Java, Go and Rust.
//!
//! If an error ends only a thread or a request handler, the node keeps running and the log is the only sign
//! of it. Recognised errors are recorded in the history, so that a violation at that time can quote them.
//!
//! Errors of connections that the peer refused, closed or did not answer are ignored, as correct programs
//! print them all the time under faults. They count if they ended a whole thread.

use std::collections::HashMap;
use std::sync::LazyLock;

use regex::Regex;

/// Maximum length of an error, in characters.
const MAX_CHARS: usize = 200;
/// Minimum interval between reports of the same error from the same source line, seconds.
const AGAIN_AFTER_S: f64 = 0.1;
/// Maximum number of different errors reported per life of a node.
const MAX_KINDS: usize = 100;
/// Maximum number of lines of a Python traceback, including those that other threads print in between.
const MAX_PYTHON_LINES: usize = 300;

/// An error that a node printed.
#[derive(Clone, Debug, PartialEq)]
pub struct LoggedError {
    /// When its first line arrived, seconds since the start of the run.
    pub at_s: f64,
    /// The message as printed.
    pub text: String,
    /// Source location, if known: `node.py:17`.
    pub place: Option<String>,
}

/// Parses the lines of one output stream of one life of a node.
#[derive(Debug, Default)]
pub(crate) struct TraceParser {
    /// The last line that was not indented, and its time.
    last: String,
    last_at_s: f64,
    open: Option<PartialTrace>,
    /// When each kind of error was last reported.
    reported: HashMap<String, f64>,
}

/// An incomplete trace.
#[derive(Debug)]
enum PartialTrace {
    /// Python: the stack comes first, innermost frame last, then the error.
    Python { at_s: f64, thread: Option<String>, place: Option<String>, lines: usize },
    /// Rust: the message is in the next line.
    Rust { at_s: f64, head: String },
    /// Node.js and Java: the error came first; the stack follows, innermost frame first.
    Frames { at_s: f64, text: String },
    /// Go: likewise, but with two lines per frame. `own`: the previous line names a function of the program itself.
    GoFrames { at_s: f64, text: String, own: bool },
}

/// A stack frame of Node.js or Java: `    at handler (/app/node.js:17:11)`.
struct StackFrame {
    place: Option<String>,
    /// Whether it belongs to the program itself rather than a library.
    own: bool,
}

impl TraceParser {
    /// Processes the next line. Returns the error that it completes, if any.
    pub(crate) fn line(&mut self, at_s: f64, line: &str) -> Option<LoggedError> {
        let (done, taken) = match self.open.take() {
            Some(open) => self.continue_trace(open, line),
            None => (None, false),
        };
        let found = if taken { done } else { done.or(self.begin(at_s, line)) };
        if !line.is_empty() && !is_indented(line) && !line.starts_with("[signal ") {
            self.last.clear();
            self.last.extend(line.trim_end().chars().take(MAX_CHARS));
            self.last_at_s = at_s;
        }
        found.filter(|found| self.is_new(found))
    }

    /// Checks whether the line starts a trace. Returns the error if the trace is complete.
    fn begin(&mut self, at_s: f64, line: &str) -> Option<LoggedError> {
        if is_indented(line) {
            let call = StackFrame::read(line)?;
            // The following frames belong to the same error.
            let (at_s, text) = (self.last_at_s, std::mem::take(&mut self.last));
            if !["Error", "Exception", "Rejection"].iter().any(|word| text.contains(word)) {
                return None;
            }
            return self.follow(at_s, text, call);
        }
        if line.ends_with("Traceback (most recent call last):") {
            // The original error has been reported; or it is one of the garbage collector, which ends nothing.
            let left_out = [
                "During handling of the above exception",
                "The above exception was the direct cause",
                "Exception ignored in",
            ];
            if !left_out.iter().any(|start| self.last.starts_with(start)) {
                let thread = self.last.starts_with("Exception in thread").then(|| self.last.clone());
                self.open = Some(PartialTrace::Python { at_s, thread, place: None, lines: 0 });
            }
        } else if line.starts_with("thread '") && line.contains(" panicked at ") {
            let head: String = line.chars().take(MAX_CHARS).collect();
            // Before Rust 1.73 the message was on the same line.
            if !line.ends_with(':') {
                return Some(LoggedError { at_s, text: head, place: None });
            }
            self.open = Some(PartialTrace::Rust { at_s, head });
        } else if line.starts_with("goroutine ") && line.ends_with("]:") {
            let panics = self.last.starts_with("panic: ")
                || self.last.starts_with("fatal error: ")
                || self.last.contains(" panic serving ");
            let (at_s, text) = (self.last_at_s, self.last.clone());
            self.open = panics.then_some(PartialTrace::GoFrames { at_s, text, own: false });
        } else if line.starts_with("[UnhandledPromiseRejection") {
            let text = line.trim_end_matches(" {").chars().take(MAX_CHARS).collect();
            return Some(LoggedError { at_s, text, place: None });
        }
        None
    }

    /// Continues an open trace. Returns the error if it is complete, and whether the line belongs to the trace.
    fn continue_trace(&mut self, open: PartialTrace, line: &str) -> (Option<LoggedError>, bool) {
        match open {
            PartialTrace::Python { at_s, thread, place, lines } => {
                if !is_indented(line) && is_python_error(line) {
                    let text: String = thread.iter().map(|thread| format!("{thread} ")).collect();
                    let text = (text + line).chars().take(MAX_CHARS).collect();
                    return (Some(LoggedError { at_s, text, place }), true);
                }
                let place = python_place(line).or(place);
                self.open = (lines < MAX_PYTHON_LINES).then_some(PartialTrace::Python {
                    at_s,
                    thread,
                    place,
                    lines: lines + 1,
                });
                (None, true)
            }
            PartialTrace::Rust { at_s, head } => {
                let text = format!("{head} {line}").chars().take(MAX_CHARS).collect();
                (Some(LoggedError { at_s, text, place: None }), true)
            }
            PartialTrace::GoFrames { at_s, text, own } => {
                if line.is_empty() {
                    return (Some(LoggedError { at_s, text, place: None }), true);
                }
                if let Some(place) = go_place(line).filter(|_| own) {
                    return (Some(LoggedError { at_s, text, place: Some(place) }), true);
                }
                self.open = Some(PartialTrace::GoFrames { at_s, text, own: is_own_function(line) });
                (None, true)
            }
            PartialTrace::Frames { at_s, text } => match StackFrame::read(line) {
                Some(call) => (self.follow(at_s, text, call), true),
                None => (Some(LoggedError { at_s, text, place: None }), false),
            },
        }
    }

    /// Continues until a frame belongs to the program itself.
    fn follow(&mut self, at_s: f64, text: String, call: StackFrame) -> Option<LoggedError> {
        if call.own {
            return Some(LoggedError { at_s, text, place: call.place });
        }
        self.open = Some(PartialTrace::Frames { at_s, text });
        None
    }

    fn is_new(&mut self, error: &LoggedError) -> bool {
        // The message can contain varying thread names or keys, so the source location is preferred.
        let kind = error.place.as_ref().unwrap_or(&error.text);
        let ended_a_thread = error.text.starts_with("Exception in thread");
        if error.text.contains("KeyboardInterrupt") || !ended_a_thread && is_of_a_connection(&error.text) {
            return false;
        }
        let reported_s = self.reported.get(kind).copied();
        let is_new = match reported_s {
            Some(reported_s) => error.at_s - reported_s >= AGAIN_AFTER_S,
            None => self.reported.len() < MAX_KINDS,
        };
        if is_new {
            self.reported.insert(kind.clone(), error.at_s);
        }
        is_new
    }
}

fn is_indented(line: &str) -> bool {
    line.starts_with([' ', '\t'])
}

/// Whether the error says that the peer refused, closed or did not answer a connection.
fn is_of_a_connection(text: &str) -> bool {
    const SIGNS: [&str; 13] = [
        "connection refused",
        "connectionrefused",
        "connection reset",
        "connectionreset",
        "connection aborted",
        "broken pipe",
        "timed out",
        "timeouterror",
        "econnrefused",
        "econnreset",
        "epipe",
        "etimedout",
        "fetch failed",
    ];
    let text = text.to_lowercase();
    SIGNS.iter().any(|sign| text.contains(sign))
}

/// Matches `KeyError: 'clock'`, `json.decoder.JSONDecodeError: …` and `AssertionError`: a class name, alone
/// or followed by a message.
fn is_python_error(line: &str) -> bool {
    let name = line.split_once(": ").map_or(line, |(name, _)| name);
    let class = name.rsplit('.').next().unwrap_or(name);
    let named = name.chars().all(|letter| letter.is_alphanumeric() || matches!(letter, '_' | '.'));
    named
        && class.contains(char::is_lowercase)
        && (class.starts_with(char::is_uppercase) || name.contains('.'))
}

/// File name and line of `  File "/app/node.py", line 17, in do_POST`, if it belongs to the program itself.
fn python_place(line: &str) -> Option<String> {
    let (file, rest) = line.trim_start().strip_prefix("File \"")?.split_once("\", line ")?;
    let number: String = rest.chars().take_while(char::is_ascii_digit).collect();
    let own = !["/lib/python", "site-packages", "dist-packages", "<"].iter().any(|part| file.contains(part));
    own.then(|| format!("{}:{number}", file.rsplit('/').next().unwrap_or(file)))
}

/// Whether a line such as `main.(*Server).put(0xc000012345)` names a function of the program itself.
fn is_own_function(line: &str) -> bool {
    // Standard library packages have no dot in the first part of their path and are not named main.
    let path = line.split(['(', '/']).next().unwrap_or_default();
    line.starts_with("main.") || line.contains('/') && path.contains('.')
}

fn go_place(line: &str) -> Option<String> {
    static PLACE: LazyLock<Option<Regex>> = LazyLock::new(|| Regex::new(r"^\s+.*?([^/\s]+\.go:\d+)").ok());
    Some(PLACE.as_ref()?.captures(line)?[1].to_owned())
}

impl StackFrame {
    fn read(line: &str) -> Option<Self> {
        static PLACE: LazyLock<Option<Regex>> = LazyLock::new(|| {
            Regex::new(r"([^\s()/\\:]+\.(?:[cm]?[jt]s|[jt]sx|java|kt|scala|cs)):(?:line )?(\d+)").ok()
        });
        const NO_FILE: [&str; 5] =
            ["(<anonymous>)", "(Native Method)", "(Unknown Source)", "(node:", "at node:"];
        const NOT_OWN: [&str; 7] =
            ["at java.", "at javax.", "at jdk.", "at sun.", "at com.sun.", "node_modules/", "(internal/"];
        let call = line.trim_start();
        if !is_indented(line) || !call.starts_with("at ") {
            return None;
        }
        let found = PLACE.as_ref()?.captures(call);
        let place = found.map(|found| format!("{}:{}", &found[1], &found[2]));
        if place.is_none() && !NO_FILE.iter().any(|mark| call.contains(mark)) {
            return None;
        }
        let own = place.is_some() && !NOT_OWN.iter().any(|mark| call.contains(mark));
        Some(StackFrame { place, own })
    }
}

#[cfg(test)]
mod tests;
