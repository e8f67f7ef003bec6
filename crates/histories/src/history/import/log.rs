//! Events as lines of text: Jepsen's `history.txt`, and the same lines in its logs.
//!
//! ```text
//! 3  :fail  :cas  [1 2]  :timeout
//! INFO  jepsen.util - 0  :invoke  :read  nil
//! INFO [2019-04-01 11:25:23,722] jepsen worker 0 - jepsen.util 0  :invoke  :read  nil
//! 2026-03-30 22:26:45,322{GMT}  INFO  [jepsen worker 0] jepsen.print: 0  :invoke  :read  nil
//! ```
//!
//! The columns are process, type, function, value and error. Other lines are counted in a note.

use std::borrow::Cow;
use std::io::Read;

use serde_json::Value as Json;

use super::draft::{Draft, Field, Spelling};
use super::edn::Edn;
use super::event::EventType;
use super::pairing::Pairing;
use crate::history::syntax::bytes::Bytes;
use crate::history::syntax::error::{ParseError, counted};
use crate::history::syntax::strings::text;
use crate::history::syntax::wrapper::contains;

/// The longest line, in bytes.
const MAX_LINE: usize = 16 * 1024 * 1024;
/// The loggers that Jepsen's versions write operations with.
const LOGGERS: [&str; 2] = ["jepsen.util", "jepsen.print"];

/// Whether a file that begins with `head` is a log. Its first operation may come much later.
pub(super) fn is_log(head: &[u8]) -> bool {
    LOGGERS.iter().chain(&["jepsen.core", "jepsen.cli"]).any(|logger| contains(head, logger.as_bytes()))
        || text(head).lines().any(|line| Columns::bare(line).is_some())
}

pub(super) fn read<R: Read>(bytes: &mut Bytes<R>, pairing: &mut Pairing) -> Result<(), ParseError> {
    let mut read = Vec::new();
    let (mut skipped, mut first_skipped, mut logged) = (0, 0, false);
    while bytes.peek().is_some() {
        let line = bytes.line;
        let ended = next_line(bytes, &mut read)?;
        let text = text(&read);
        let text = without_colours(&text);
        // The analysis at the end of a log quotes operations, without a logger.
        let bare = if logged { None } else { Columns::bare(&text) };
        let Some(columns) = bare.or_else(|| Columns::logged(&text).inspect(|_| logged = true)) else {
            if !pairing.calls.calls.is_empty()
                && text.contains("jepsen.core")
                && text.contains("Running test")
            {
                let what =
                    "a second test begins here: expected one history in a file, as in each test's folder";
                return Err(ParseError::Malformed(line, what.into()));
            }
            if !text.trim().is_empty() {
                first_skipped = if skipped == 0 { line } else { first_skipped };
                skipped += 1;
            }
            continue;
        };
        let may_be_torn = !ended && !pairing.is_empty();
        match columns.draft(line, may_be_torn, pairing) {
            Ok(mut draft) => draft.finish(Spelling::Edn, pairing)?,
            Err(_) if may_be_torn => pairing.note_incomplete(line),
            Err(what) => return Err(ParseError::Malformed(line, what)),
        }
    }
    if pairing.is_empty() {
        let what = "this log has no operations: expected lines such as `jepsen.util - 0 :invoke :read nil`";
        return Err(ParseError::Malformed(1, what.into()));
    }
    if skipped > 0 {
        let count = counted(skipped, "line is not an event and was", "lines are not events and were");
        pairing.calls.notes.push(format!("{count} skipped, beginning with line {first_skipped}"));
    }
    Ok(())
}

/// Reads a line, which a carriage return also ends. Returns whether it has an end.
fn next_line<R: Read>(bytes: &mut Bytes<R>, into: &mut Vec<u8>) -> Result<bool, ParseError> {
    into.clear();
    while bytes.peek().is_some() {
        let rest = bytes.rest();
        let end = memchr::memchr2(b'\n', b'\r', rest);
        let plain = end.unwrap_or(rest.len());
        into.extend_from_slice(&rest[..plain]);
        bytes.skip(plain);
        if into.len() > MAX_LINE {
            return Err(ParseError::Malformed(bytes.line, "this line is longer than 16 MiB".into()));
        }
        if end.is_some() {
            bytes.bump_any();
            return Ok(true);
        }
    }
    Ok(false)
}

/// Removes the codes for colours, `ESC [ 3 2 m`, that a console's output may have.
fn without_colours(line: &str) -> Cow<'_, str> {
    if memchr::memchr(0x1b, line.as_bytes()).is_none() {
        return Cow::Borrowed(line);
    }
    let mut parts = line.split("\x1b[");
    let first = parts.next().unwrap_or_default();
    let is_parameter = |letter: char| letter.is_ascii_digit() || letter == ';';
    let texts = parts.map(|part| part.trim_start_matches(is_parameter).strip_prefix('m').unwrap_or(part));
    Cow::Owned(std::iter::once(first).chain(texts).collect())
}

/// The first word, and the text after it.
fn word(text: &str) -> (&str, &str) {
    let text = text.trim_ascii_start();
    text.split_at(text.bytes().position(|byte| byte.is_ascii_whitespace()).unwrap_or(text.len()))
}

/// A line that is an event.
struct Columns<'a> {
    process: &'a str,
    kind: &'a str,
    rest: &'a str,
}

impl<'a> Columns<'a> {
    /// `None` if the text is something else. A number and any keyword are an event, so that a wrong type is an error.
    fn of(text: &'a str) -> Option<Self> {
        let (process, rest) = word(text);
        let (kind, rest) = word(rest);
        let signs = [
            process.parse::<u64>().is_ok(),
            kind.starts_with(':'),
            EventType::from_name(kind.as_bytes()).is_some(),
        ];
        (signs.into_iter().filter(|sign| *sign).count() >= 2).then_some(Columns { process, kind, rest })
    }

    /// A line of `history.txt`. Without tabs, a line of a printed map such as `:level :info` is none.
    fn bare(line: &'a str) -> Option<Self> {
        Columns::of(line).filter(|columns| {
            columns.process.parse::<u64>().is_ok()
                || columns.process == ":nemesis"
                || columns.rest.trim_start_matches(' ').starts_with('\t')
        })
    }

    /// A message of one of the [`LOGGERS`].
    fn logged(line: &'a str) -> Option<Self> {
        let at = memchr::memchr_iter(b'j', line.as_bytes())
            .find(|at| LOGGERS.iter().any(|logger| line[*at..].starts_with(logger)))?;
        let (_, message) = word(&line[at..]);
        match word(message) {
            ("-" | ":" | "|", message) => Columns::of(message),
            _ => Columns::of(message),
        }
    }

    /// With `needs_value`, an event without a value is an error; else its value is nil.
    fn draft(&self, line: u64, needs_value: bool, pairing: &mut Pairing) -> Result<Draft, String> {
        let mut draft = Draft::new(line);
        let name = || Json::from(self.process.trim_start_matches(':').trim_matches('"'));
        match self.process.parse() {
            Ok(number) => draft.set_integer(Field::Process, number, pairing),
            Err(_) => draft.set(Field::Process, None, name(), pairing),
        }
        let kind = EventType::from_name(self.kind.as_bytes()).ok_or_else(|| {
            format!("expected a type of :invoke, :ok, :fail or :info, found `{}`", self.kind)
        })?;
        draft.kind = Some(Ok(kind));
        // Most lines end with a keyword and nil or an integer, which need no parser.
        let (f, value) = word(self.rest);
        let value = value.trim_ascii();
        let simple =
            if value == "nil" { Some(Json::Null) } else { value.parse::<i64>().ok().map(Json::from) };
        if let Some(simple) = simple.filter(|_| f.starts_with(':')) {
            draft.set_name(Field::F, f.as_bytes(), pairing);
            draft.value = simple;
            return Ok(draft);
        }
        // The window holds the whole text, so that what is left of it is the error.
        let mut bytes = Bytes::with_window(self.rest.as_bytes(), self.rest.len());
        let mut edn = Edn::new(&mut bytes);
        for field in [Field::F, Field::Value] {
            if edn.next_byte().is_none() && !needs_value {
                break;
            }
            match edn.value() {
                Ok(read) => draft.set(field, None, read, pairing),
                Err(ParseError::Malformed(_, what) | ParseError::Broken(_, what)) if needs_value => {
                    return Err(what);
                }
                Err(error) => {
                    edn.flaw = Some(error);
                    draft.value = Json::from(value);
                    break;
                }
            }
        }
        draft.flaw = edn.flaw.map(|(ParseError::Malformed(_, what) | ParseError::Broken(_, what))| {
            ParseError::Malformed(line, what)
        });
        let error = text(bytes.rest().trim_ascii());
        if !error.is_empty() && draft.flaw.is_none() {
            // Only a tab tells an error from the rest of a value that was printed without quotes.
            if matches!(kind.name(), "invoke" | "ok")
                && !bytes.rest().contains(&b'\t')
                && !error.starts_with([':', '['])
            {
                draft.flaw =
                    Some(ParseError::Malformed(line, format!("expected one value, found also `{error}`")));
            }
            let name = pairing.watched().then(|| "error".to_owned());
            draft.set(Field::Error, name, Json::from(error), pairing);
        }
        Ok(draft)
    }
}
