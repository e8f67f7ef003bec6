//! Events in JSON: an array of objects, one object after another, or an object that holds the array.

use std::io::Read;

use super::draft::{Draft, Field, Spelling};
use super::event::{Actor, Event, EventType};
use super::order::Time;
use super::pairing::Pairing;
use crate::history::syntax::bytes::Bytes;
use crate::history::syntax::error::{ParseError, expected};
use crate::history::syntax::json::{Cursor, Token};
use crate::history::syntax::limits::{MAX_TEXT, Size, too_long};
use crate::history::syntax::line::Line;
use crate::history::syntax::strings::Dialect;
use crate::history::syntax::wrapper::SECOND_LIST;

const AN_EVENT: &str = "an event, `{\"process\":…,\"type\":…}`";

pub(super) fn read<R: Read>(bytes: &mut Bytes<R>, pairing: &mut Pairing) -> Result<(), ParseError> {
    if next_byte(bytes) == Some(b'[') {
        events(bytes, pairing)?;
        return end(bytes);
    }
    loop {
        match next_byte(bytes) {
            Some(b'{') => {}
            Some(b',') => {
                bytes.bump();
                continue;
            }
            // Files that were joined may each begin with a byte order mark, which looking ahead skips.
            Some(0xEF) if bytes.look_ahead().first() != Some(&0xEF) => continue,
            Some(0) if !pairing.is_empty() && is_padding(bytes) => {
                pairing.note_incomplete(bytes.line);
                return Ok(());
            }
            None => return Ok(()),
            found => return Err(expected(bytes.line, AN_EVENT, found)),
        }
        let place = if pairing.is_empty() { Place::First } else { Place::Alone };
        if object(bytes, pairing, place)? {
            events(bytes, pairing)?;
            while object(bytes, pairing, Place::AfterList)? {
                if !pairing.calls.calls.is_empty() {
                    return Err(ParseError::Malformed(bytes.line, SECOND_LIST.into()));
                }
                events(bytes, pairing)?;
            }
            return end(bytes);
        }
    }
}

/// Where an object stands in the file.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    /// At its start. It may be an event, or hold the list of them.
    First,
    /// After other events. It may be the last one, which a killed recorder did not finish.
    Alone,
    InList,
    /// It is the first one, and its members after the list of events are to be read.
    AfterList,
}

#[inline]
fn next_byte<R: Read>(bytes: &mut Bytes<R>) -> Option<u8> {
    loop {
        match bytes.peek() {
            Some(b' ' | b'\t' | b'\r' | b'\n') => bytes.bump_any(),
            other => return other,
        }
    }
}

fn end<R: Read>(bytes: &mut Bytes<R>) -> Result<(), ParseError> {
    match next_byte(bytes) {
        None => Ok(()),
        found => Err(expected(bytes.line, "the end of the file", found)),
    }
}

/// Whether the rest of the file is NUL bytes, which some file systems leave after a power failure, or nothing.
fn is_padding<R: Read>(bytes: &mut Bytes<R>) -> bool {
    while bytes.rest().iter().all(|byte| *byte == 0) {
        if !bytes.extend() {
            return bytes.rest().len() < MAX_TEXT;
        }
    }
    false
}

/// Reads an array of events.
fn events<R: Read>(bytes: &mut Bytes<R>, pairing: &mut Pairing) -> Result<(), ParseError> {
    bytes.bump();
    loop {
        match next_byte(bytes) {
            Some(b'{') => object(bytes, pairing, Place::InList)?,
            Some(b']') => {
                bytes.bump();
                return Ok(());
            }
            found => return Err(expected(bytes.line, AN_EVENT, found)),
        };
        match next_byte(bytes) {
            Some(b',') => bytes.bump(),
            Some(b']') => {}
            found => return Err(expected(bytes.line, "`,` or `]` after an event", found)),
        }
    }
}

/// Reads an object and adds it as an event. Returns true if it has stopped at a list of events instead.
fn object<R: Read>(bytes: &mut Bytes<R>, pairing: &mut Pairing, place: Place) -> Result<bool, ParseError> {
    let began = bytes.line;
    loop {
        let text = bytes.rest();
        let (mut cursor, mut line) =
            (Cursor::new(text, began, Size::new(pairing.is_ours())), Line::default());
        let parsed = match place {
            Place::Alone | Place::InList => {
                line.read_with(&mut cursor, |text| pairing.scan(text, Dialect::Json)).map(|()| false)
            }
            Place::First | Place::AfterList => {
                let is_first = place == Place::First && cursor.eat(b"{");
                line.read_members(&mut cursor, is_first, true, |_| None)
            }
        };
        let (length, ended) = (cursor.at, cursor.line);
        let error = match parsed {
            Ok(wraps) => {
                if !wraps && place != Place::AfterList {
                    add(&line, &text[..length], began, pairing)?;
                }
                bytes.skip(length);
                bytes.line = ended;
                return Ok(wraps);
            }
            Err(error) => *error,
        };
        let (is_cut, ends_line) = (length == text.len(), text[..length].ends_with(b"\n"));
        if is_cut && length >= MAX_TEXT {
            return Err(too_long(began));
        }
        if is_cut && bytes.extend() {
            continue;
        }
        bytes.skip(length);
        if place != Place::Alone || ends_line || !is_padding(bytes) {
            return Err(error);
        }
        bytes.skip(bytes.rest().len());
        pairing.note_incomplete(began);
        return Ok(false);
    }
}

/// Adds the event that has this `source` and begins on line `number`.
#[inline]
fn add(line: &Line, source: &[u8], number: u64, pairing: &mut Pairing) -> Result<(), ParseError> {
    // Nearly all events of long histories are like this one, and need none of the decisions of a draft.
    if let Line { index: Token::Int(index), time: Token::Int(time), details: None, .. } = *line
        && let (Token::Int(process), Token::Plain(kind), Token::Plain(f)) = (line.process, line.kind, line.f)
        && let Token::Plain(_) | Token::Null = line.key
        && let Some(value) = match line.value {
            Token::Null | Token::Int(_) => Some(line.value),
            _ => pairing.has_scanned().then_some(Token::Null),
        }
        && let (Ok(process), Some(kind)) = (u32::try_from(process), EventType::from_name(kind))
        && !pairing.watched()
    {
        let event = &mut Event {
            line: number,
            actor: Actor::Numbered(process),
            kind,
            f: pairing.function(f),
            key: if let Token::Plain(key) = line.key { Some(pairing.text_key(key)) } else { None },
            value: &value.to_json(),
            time: Some(Time::of_whole(time)),
            index: u64::try_from(index).ok(),
            error: None,
            is_final: false,
            more: &[],
        };
        return pairing.push(event).map_err(|rule| ParseError::Broken(number, rule));
    }
    add_draft(line, source, number, pairing)
}

#[inline(never)]
fn add_draft(line: &Line, source: &[u8], number: u64, pairing: &mut Pairing) -> Result<(), ParseError> {
    let mut draft = Draft::new(number);
    if pairing.watched() {
        for (name, value) in Token::of(source).members().into_iter().flatten() {
            let field = Field::named(name.as_bytes());
            draft.set(field, field.is_extra().then(|| name.into_owned()), value.to_json(), pairing);
        }
        return draft.finish(Spelling::Json, pairing);
    }
    set(&mut draft, Field::Index, line.index, pairing);
    set(&mut draft, Field::Time, line.time, pairing);
    set(&mut draft, Field::Process, line.process, pairing);
    set(&mut draft, Field::Type, line.kind, pairing);
    set(&mut draft, Field::F, line.f, pairing);
    set(&mut draft, Field::Key, line.key, pairing);
    // No check of operations uses the value of a snapshot, which is large.
    if !pairing.has_scanned() && !matches!(line.f, Token::Plain(b"snapshot")) {
        set(&mut draft, Field::Value, line.value, pairing);
    }
    if let Some(details) = &line.details {
        set(&mut draft, Field::Error, details.exception, pairing);
        set(&mut draft, Field::Error, details.error, pairing);
        set(&mut draft, Field::Final, details.is_final, pairing);
    }
    draft.finish(Spelling::Json, pairing)
}

/// The usual fields are taken without making a value of them.
fn set(draft: &mut Draft, field: Field, value: Token, pairing: &mut Pairing) {
    match (field, value) {
        (_, Token::Null) => {}
        (_, Token::Int(integer)) => draft.set_integer(field, integer, pairing),
        (Field::Type | Field::F, Token::Plain(name)) => draft.set_name(field, name, pairing),
        (Field::Key, Token::Plain(key)) => draft.key = Some(pairing.text_key(key)),
        _ => draft.set(field, None, value.to_json(), pairing),
    }
}
