//! Events in JSON: an array of objects or one object after another. A separate parser, because building a tree for
//! every line would take more time than everything else.

use std::io::Read;

use serde_json::{Map, Value as Json};

use super::ParseError;
use super::bytes::Bytes;
use super::pairing::{Draft, Event, EventType, Pairing};
use super::strings::{Dialect, string, text};

/// The greatest nesting depth of values.
const MAX_DEPTH: usize = 64;

pub(super) fn read<R: Read>(bytes: &mut Bytes<R>, pairing: &mut Pairing) -> Result<(), ParseError> {
    let mut parser = Parser { bytes, token: Vec::new(), depth: 0 };
    let array = parser.next_byte() == Some(b'[');
    if array {
        parser.bytes.bump();
        if parser.next_byte() == Some(b']') {
            parser.bytes.bump();
            return parser.end();
        }
    }
    loop {
        match parser.next_byte() {
            Some(b'{') => {}
            None if !array => return Ok(()),
            found => return Err(parser.expected("an event, `{\"process\":…,\"type\":…}`", found)),
        }
        let line = parser.bytes.line;
        match parser.event(pairing) {
            Ok(event) => pairing.push(event).map_err(|rule| ParseError::Broken(line, rule))?,
            // The recorder was killed while it wrote its last line, which is ignored.
            Err(_) if !array && parser.bytes.peek().is_none() && parser.bytes.previous() != b'\n' => {
                pairing.calls.notes.push(format!("line {line} is incomplete and was ignored"));
                return Ok(());
            }
            Err(trouble) => return Err(trouble),
        }
        if array {
            match parser.next_byte() {
                Some(b',') => parser.bytes.bump(),
                Some(b']') => {
                    parser.bytes.bump();
                    return parser.end();
                }
                found => return Err(parser.expected("`,` or `]` after an event", found)),
            }
        }
    }
}

struct Parser<'a, R> {
    bytes: &'a mut Bytes<R>,
    token: Vec<u8>,
    depth: usize,
}

impl<R: Read> Parser<'_, R> {
    fn next_byte(&mut self) -> Option<u8> {
        loop {
            match self.bytes.peek() {
                Some(b' ' | b'\t' | b'\r' | b'\n') => self.bytes.bump_any(),
                other => return other,
            }
        }
    }

    fn expected(&self, what: &str, found: Option<u8>) -> ParseError {
        ParseError::Malformed(self.bytes.line, format!("expected {what}, found {}", show(found)))
    }

    fn end(&mut self) -> Result<(), ParseError> {
        match self.next_byte() {
            None => Ok(()),
            found => Err(self.expected("the end of the file", found)),
        }
    }

    fn event(&mut self, pairing: &mut Pairing) -> Result<Event, ParseError> {
        let mut draft = Draft::new(self.bytes.line);
        self.bytes.bump();
        let mut first = true;
        while self.field(&mut first)? {
            match self.token.as_slice() {
                b"process" => draft.process = Some(self.value()?),
                b"type" => draft.kind = Some(self.kind()?),
                b"f" => {
                    self.text("the function's name")?;
                    draft.f = Some(pairing.calls.function(&text(&self.token)));
                }
                b"key" => {
                    draft.key = if self.next_byte() == Some(b'"') {
                        self.text("a key")?;
                        Some(pairing.calls.text_key(&text(&self.token)))
                    } else {
                        let key = self.value()?;
                        (!key.is_null()).then(|| pairing.calls.key(crate::history::Value::from_json(&key)))
                    };
                }
                b"value" => draft.value = self.value()?,
                b"time" => draft.time = self.value()?.as_i64(),
                b"index" => draft.index = self.value()?.as_u64(),
                name if pairing.watched() => {
                    let name = text(name).into_owned();
                    draft.more.push((name, self.value()?));
                }
                _ => self.skip()?,
            }
        }
        let mut event = draft.finish(|field| format!("\"{field}\""))?;
        let snapshot =
            pairing.calls.functions.get(usize::from(event.f)).is_some_and(|name| &**name == "snapshot");
        if snapshot && !pairing.watched() {
            event.value = Json::Null;
        }
        Ok(event)
    }

    /// Reads the name of the next field into `token`; `false` at the object's end.
    fn field(&mut self, first: &mut bool) -> Result<bool, ParseError> {
        match (self.next_byte(), *first) {
            (Some(b'}'), _) => {
                self.bytes.bump();
                return Ok(false);
            }
            (Some(b','), false) => {
                self.bytes.bump();
                self.next_byte();
            }
            (_, true) => {}
            (found, false) => return Err(self.expected("`,` or `}` after a field", found)),
        }
        *first = false;
        self.text("a field's name")?;
        match self.next_byte() {
            Some(b':') => {
                self.bytes.bump();
                Ok(true)
            }
            found => Err(self.expected("`:` after a field's name", found)),
        }
    }

    fn kind(&mut self) -> Result<EventType, ParseError> {
        self.text("the event's type")?;
        EventType::from_name(&self.token).ok_or_else(|| {
            let found = text(&self.token);
            ParseError::Malformed(
                self.bytes.line,
                format!("expected a type {}, found `{found}`", EventType::NAMES),
            )
        })
    }

    /// Reads a string into `token`.
    fn text(&mut self, what: &str) -> Result<(), ParseError> {
        match self.next_byte() {
            Some(b'"') => string(self.bytes, &mut self.token, Dialect::Json),
            found => Err(self.expected(&format!("{what}, a string"), found)),
        }
    }

    fn value(&mut self) -> Result<Json, ParseError> {
        match self.next_byte() {
            Some(b'"') => {
                self.text("a value")?;
                Ok(Json::String(text(&self.token).into_owned()))
            }
            Some(b'{') => self.nested(|parser| {
                let mut map = Map::new();
                let mut first = true;
                while parser.field(&mut first)? {
                    let name = text(&parser.token).into_owned();
                    let value = parser.value()?;
                    map.insert(name, value);
                }
                Ok(Json::Object(map))
            }),
            Some(b'[') => self.nested(|parser| {
                let mut items = Vec::new();
                loop {
                    match (parser.next_byte(), items.is_empty()) {
                        (Some(b']'), _) => {
                            parser.bytes.bump();
                            return Ok(Json::Array(items));
                        }
                        (Some(b','), false) => parser.bytes.bump(),
                        (_, true) => {}
                        (found, false) => return Err(parser.expected("`,` or `]`", found)),
                    }
                    items.push(parser.value()?);
                }
            }),
            Some(b'-' | b'0'..=b'9' | b't' | b'f' | b'n') => self.word(),
            found => Err(self.expected("a value", found)),
        }
    }

    fn nested(
        &mut self,
        inner: impl FnOnce(&mut Self) -> Result<Json, ParseError>,
    ) -> Result<Json, ParseError> {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            return Err(ParseError::Malformed(
                self.bytes.line,
                format!("values are nested deeper than {MAX_DEPTH}"),
            ));
        }
        self.bytes.bump();
        let value = inner(self);
        self.depth -= 1;
        value
    }

    /// A number or `true`, `false`, `null`.
    fn word(&mut self) -> Result<Json, ParseError> {
        // Fast path: nearly all numbers are short integers within the window.
        let rest = self.bytes.rest();
        let digits = rest.iter().take(19).take_while(|byte| byte.is_ascii_digit()).count();
        if (1..=18).contains(&digits) && matches!(rest.get(digits), Some(b',' | b'}' | b']')) {
            let int = rest[..digits].iter().fold(0_i64, |int, byte| int * 10 + i64::from(byte - b'0'));
            self.bytes.skip(digits);
            return Ok(Json::from(int));
        }
        self.token.clear();
        while let Some(byte @ (b'0'..=b'9' | b'a'..=b'z' | b'E' | b'.' | b'+' | b'-')) = self.bytes.peek() {
            self.token.push(byte);
            self.bytes.bump();
            if self.token.len() > 1024 {
                return Err(ParseError::Malformed(
                    self.bytes.line,
                    "this number is longer than 1024 digits".into(),
                ));
            }
        }
        match self.token.as_slice() {
            b"null" => return Ok(Json::Null),
            b"true" => return Ok(Json::Bool(true)),
            b"false" => return Ok(Json::Bool(false)),
            _ => {}
        }
        let text = text(&self.token);
        number(&text).ok_or_else(|| {
            ParseError::Malformed(self.bytes.line, format!("expected a value, found `{text}`"))
        })
    }

    fn skip(&mut self) -> Result<(), ParseError> {
        if self.next_byte() == Some(b'"') { self.text("a value") } else { self.value().map(drop) }
    }
}

/// Parses a number. An integer beyond 64 bits becomes a string: as a float it would equal its neighbours.
pub(super) fn number(text: &str) -> Option<Json> {
    if let Ok(int) = text.parse::<i64>() {
        return Some(Json::from(int));
    }
    let digits = text.strip_prefix(['-', '+']).unwrap_or(text);
    if digits.starts_with(|first: char| !first.is_ascii_digit()) {
        return None;
    }
    if !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return Some(Json::from(text));
    }
    text.parse::<f64>().ok().and_then(serde_json::Number::from_f64).map(Json::Number)
}

pub(super) fn show(found: Option<u8>) -> String {
    match found {
        None => "the end of the file".into(),
        Some(byte) if byte.is_ascii_graphic() => format!("`{}`", char::from(byte)),
        Some(b'\n') => "the end of the line".into(),
        Some(byte) => format!("byte 0x{byte:02x}"),
    }
}
