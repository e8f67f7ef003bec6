//! One line of a run's history, whose members must have the types that the recorder gives them.

use std::borrow::Cow;

use super::problem::Problem;
use crate::history::syntax::error::{ParseError, printable};
use crate::history::syntax::json::{Cursor, Token};
use crate::history::syntax::limits::Size;
use crate::history::syntax::line::Line;
use crate::history::syntax::recent::Recent;
use crate::history::syntax::strings::text;
use crate::history::{Name, Outcome};

/// A cache of the names that events repeat.
#[derive(Default)]
pub(super) struct Names(Recent<Name>);

impl Names {
    /// `None` if it is no string.
    #[inline]
    pub(super) fn of_token(&mut self, name: Token<'_>) -> Option<Name> {
        match name {
            Token::Plain(name) => Some(self.0.id(name, || Name::new(&text(name)))),
            other => Some(Name::new(&other.as_text()?)),
        }
    }
}

/// Parses `text` into `members`.
#[inline]
pub(super) fn parse<'a>(text: &'a [u8], members: &mut Line<'a>) -> Result<(), Problem> {
    // The recorder writes neither, so the file was damaged. A hole in it may happen to end within a string.
    let damaged = match text.iter().fold(0, |bits, byte| bits | byte | byte.wrapping_sub(1)) {
        ..0x80 => None,
        _ => memchr::memchr(0, text).or_else(|| Some(str::from_utf8(text).err()?.valid_up_to())),
    };
    if let Some(at) = damaged {
        return Err(Problem::Malformed {
            column: at + 1,
            what: format!("byte 0x{:02x} is no text", text[at]),
        });
    }
    let mut cursor = Cursor::new(text, 1, Size::new(true));
    let error = match text.starts_with(b"{").then(|| members.read(&mut cursor)) {
        Some(Ok(())) if cursor.next_byte().is_none() => return Ok(()),
        Some(Ok(())) => cursor.expected("the end of the line"),
        Some(Err(error)) => error,
        None => cursor.expected("an object"),
    };
    let (ParseError::Malformed(_, what) | ParseError::Broken(_, what)) = *error;
    // The parser speaks of files, so a line that is no JSON at all is described by the library.
    Err(match serde_json::from_slice::<serde::de::IgnoredAny>(text) {
        Ok(_) => Problem::Malformed { column: cursor.at + 1, what },
        Err(error) => {
            let said = error.to_string();
            let what = said.rsplit_once(" at line ").map_or(&*said, |(what, _)| what);
            Problem::Malformed { column: error.column(), what: what.to_owned() }
        }
    })
}

/// The field `process`.
#[derive(Clone, Copy)]
pub(super) enum Process {
    Client(u64),
    Nemesis,
    /// A node, for events that are not answers.
    Node,
}

/// What every event has.
pub(super) struct RunLine<'a> {
    text: &'a [u8],
    pub(super) members: &'a Line<'a>,
    pub(super) index: u64,
    pub(super) time: u64,
    pub(super) process: Process,
    /// `None` for an invocation.
    pub(super) outcome: Option<Outcome>,
    pub(super) f: Name,
}

impl<'a> RunLine<'a> {
    /// `members` are those of `text`.
    #[inline]
    pub(super) fn new(text: &'a [u8], members: &'a Line<'a>, names: &mut Names) -> Result<Self, Problem> {
        let Line { index, time, process, kind, f, .. } = members;
        let index = index.as_u64().ok_or_else(|| invalid(text, "index", *index, A_NUMBER))?;
        let time = time.as_u64().ok_or_else(|| invalid(text, "time", *time, A_NUMBER))?;
        let process = match (process.as_u64(), &*process.name()) {
            (Some(client), _) => Process::Client(client),
            (_, b"nemesis") => Process::Nemesis,
            (_, b"node") => Process::Node,
            _ => return Err(invalid(text, "process", *process, r#"a process number, "nemesis" or "node""#)),
        };
        let outcome = match &*kind.name() {
            b"invoke" => None,
            b"ok" => Some(Outcome::Ok),
            b"fail" => Some(Outcome::Fail),
            b"info" => Some(Outcome::Info),
            _ => return Err(invalid(text, "type", *kind, "one of `invoke`, `ok`, `fail`, `info`")),
        };
        let f = names.of_token(*f).ok_or_else(|| invalid(text, "f", *f, "a string"))?;
        Ok(RunLine { text, members, index, time, process, outcome, f })
    }

    /// The `value` of a member that may be absent, as `convert` reads it.
    #[inline]
    pub(super) fn optional<T>(
        &self,
        field: &str,
        value: Token<'a>,
        expected: &str,
        convert: impl FnOnce(Token<'a>) -> Option<T>,
    ) -> Result<Option<T>, Problem> {
        if value.is_null() {
            return Ok(None);
        }
        convert(value).map(Some).ok_or_else(|| invalid(self.text, field, value, expected))
    }

    pub(super) fn number(&self, field: &str, value: Token<'a>) -> Result<Option<u64>, Problem> {
        self.optional(field, value, A_NUMBER, Token::as_u64)
    }

    #[inline]
    pub(super) fn text(&self, field: &str, value: Token<'a>) -> Result<Option<Cow<'a, str>>, Problem> {
        self.optional(field, value, "a string", Token::as_text)
    }

    #[inline]
    pub(super) fn name(
        &self,
        field: &str,
        value: Token<'a>,
        names: &mut Names,
    ) -> Result<Option<Name>, Problem> {
        self.optional(field, value, "a string", |name| names.of_token(name))
    }
}

const A_NUMBER: &str = "a whole number from 0";

/// The error for a member of the line `text`.
#[cold]
fn invalid(text: &[u8], field: &str, found: Token<'_>, expected: &str) -> Problem {
    let column =
        memchr::memmem::find(text, format!("\"{field}\"").as_bytes()).map_or(text.len(), |at| at + 1);
    let what = match (found, found.as_text().map(|found| printable(&found))) {
        (Token::Null, _) => format!("missing field `{field}`"),
        (_, Some(found)) if field == "type" => format!("unknown variant `{found}`, expected {expected}"),
        (_, Some(found)) => format!("invalid value: string \"{found}\", expected {expected}"),
        (_, None) => {
            format!("invalid value: {}, expected {expected}", printable(&found.to_json().to_string()))
        }
    };
    Problem::Malformed { column, what }
}
