//! Events in JSON: an array of objects or one object after another. A separate parser, because building a tree for
//! every line would take more time than everything else.

use std::io::Read;

use serde_json::{Map, Value as Json};

use super::ParseError;
use super::bytes::Bytes;
use super::event::{Draft, Field, Spelling};
use super::limits::{MAX_DEPTH, Size};
use super::pairing::Pairing;
use super::strings::{Dialect, string, text};
use super::wrapper::{SECOND_LIST, is_list_of_events};

const AN_EVENT: &str = "an event, `{\"process\":…,\"type\":…}`";

pub(super) fn read<R: Read>(bytes: &mut Bytes<R>, pairing: &mut Pairing) -> Result<(), ParseError> {
    let mut parser = Parser { bytes, token: Vec::new(), depth: 0, size: Size::new(false) };
    if parser.next_byte() == Some(b'[') {
        parser.events(pairing)?;
        return parser.end();
    }
    loop {
        match parser.next_byte() {
            Some(b'{') => {}
            Some(b',') => {
                parser.bytes.bump();
                continue;
            }
            // Files that were joined may each begin with a byte order mark, which looking ahead skips.
            Some(0xEF) if parser.bytes.look_ahead().first() != Some(&0xEF) => continue,
            None => return Ok(()),
            found => return Err(parser.expected(AN_EVENT, found)),
        }
        let (line, first) = (parser.bytes.line, pairing.is_empty());
        let mut draft = Draft::new(line);
        match parser.event(&mut draft, pairing, first) {
            Ok(true) => draft.finish(Spelling::Json, pairing)?,
            Ok(false) => return parser.end(),
            // The recorder was killed while it wrote its last line, which is ignored.
            Err(_) if !first && parser.bytes.peek().is_none() && parser.bytes.previous() != b'\n' => {
                pairing.note_incomplete(line);
                return Ok(());
            }
            Err(trouble) => return Err(trouble),
        }
    }
}

struct Parser<'a, R> {
    bytes: &'a mut Bytes<R>,
    token: Vec<u8>,
    depth: usize,
    size: Size,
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

    /// Reads an array of events.
    fn events(&mut self, pairing: &mut Pairing) -> Result<(), ParseError> {
        self.bytes.bump();
        loop {
            match self.next_byte() {
                Some(b'{') => {}
                Some(b']') => {
                    self.bytes.bump();
                    return Ok(());
                }
                found => return Err(self.expected(AN_EVENT, found)),
            }
            let mut draft = Draft::new(self.bytes.line);
            self.event(&mut draft, pairing, false)?;
            draft.finish(Spelling::Json, pairing)?;
            match self.next_byte() {
                Some(b',') => self.bytes.bump(),
                Some(b']') => {}
                found => return Err(self.expected("`,` or `]` after an event", found)),
            }
        }
    }

    /// Reads an object. With `may_wrap` it may hold the list of events; these are then added, and the result is false.
    #[inline]
    fn event(
        &mut self,
        draft: &mut Draft,
        pairing: &mut Pairing,
        may_wrap: bool,
    ) -> Result<bool, ParseError> {
        self.size = Size::new(pairing.is_ours());
        self.bytes.bump();
        let (mut first, mut wraps) = (true, false);
        while self.field(&mut first)? {
            let field = Field::named(&self.token);
            let is_text = self.next_byte() == Some(b'"');
            if may_wrap && !draft.has_process() && is_list_of_events(&self.token, self.bytes.look_ahead()) {
                if !pairing.calls.calls.is_empty() {
                    return Err(ParseError::Malformed(self.bytes.line, SECOND_LIST.into()));
                }
                self.events(pairing)?;
                wraps = true;
                continue;
            }
            // The usual fields are read without making a value of them.
            if !field.is_further()
                && let Some(integer) = self.bytes.short_integer()
            {
                draft.set_integer(field, integer, pairing);
                continue;
            }
            match field {
                Field::Type | Field::F if is_text => {
                    self.text("a name")?;
                    draft.set_name(field, &self.token, pairing);
                }
                Field::Key if is_text => {
                    self.text("a key")?;
                    draft.key = Some(pairing.calls.text_key(&text(&self.token)));
                }
                Field::Other if is_text && !pairing.watched() => self.text("a value")?,
                _ => {
                    let name =
                        (field.is_further() && pairing.watched()).then(|| text(&self.token).into_owned());
                    draft.set(field, name, self.value()?, pairing);
                }
            }
        }
        // No check of operations uses the value of a snapshot, which is large.
        let is_snapshot = |f: u16| &*pairing.calls.functions[usize::from(f)] == "snapshot";
        if !pairing.watched() && draft.f.is_some_and(is_snapshot) {
            draft.value = Json::Null;
        }
        Ok(!wraps)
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

    /// Reads a string into `token`.
    fn text(&mut self, what: &str) -> Result<(), ParseError> {
        match self.next_byte() {
            Some(b'"') => {
                string(self.bytes, &mut self.token, Dialect::Json)?;
                self.size.add(self.token.len(), self.bytes.line)
            }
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
            Some(b'-' | b'0'..=b'9' | b't' | b'f' | b'n' | b'N' | b'I') => self.word(),
            found => Err(self.expected("a value", found)),
        }
    }

    fn nested(
        &mut self,
        inner: impl FnOnce(&mut Self) -> Result<Json, ParseError>,
    ) -> Result<Json, ParseError> {
        self.size.add(0, self.bytes.line)?;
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
        self.size.add(0, self.bytes.line)?;
        if let Some(integer) = self.bytes.short_integer() {
            return Ok(Json::from(integer));
        }
        self.token.clear();
        while let Some(byte @ (b'0'..=b'9' | b'a'..=b'z' | b'A'..=b'Z' | b'.' | b'+' | b'-')) =
            self.bytes.peek()
        {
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
            // Python writes these. They get their names in EDN.
            b"NaN" => return Ok("##NaN".into()),
            b"Infinity" => return Ok("##Inf".into()),
            b"-Infinity" => return Ok("##-Inf".into()),
            _ => {}
        }
        self.size.add(self.token.len(), self.bytes.line)?;
        let text = text(&self.token);
        number(&text).ok_or_else(|| {
            ParseError::Malformed(self.bytes.line, format!("expected a value, found `{text}`"))
        })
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
