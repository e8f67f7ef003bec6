//! Events in EDN, and a parser of what Clojure prints: nil, booleans, numbers, strings, characters, keywords, symbols,
//! vectors, lists, maps, sets, tagged values, comments and `#_` discards; beyond EDN also namespaced maps, regular
//! expressions, vars and Java objects.
//!
//! Types without a JSON equivalent are converted: keywords and symbols to their names, lists to vectors, sets to
//! sorted vectors, characters to strings, and tagged values to the value without the tag.
//!
//! Clojure also prints what cannot be read back or compared, such as a keyword with a space in it or the address of an
//! object. Such a *flaw* is an error only in the value of an operation, not in an error's text or a nemesis's event.

use std::io::Read;

use serde_json::{Map, Value as Json};

use super::draft::{Draft, Field, Spelling};
use super::pairing::Pairing;
use crate::history::syntax::bytes::Bytes;
use crate::history::syntax::error::{ParseError, expected};
use crate::history::syntax::json::number;
use crate::history::syntax::limits::{MAX_KEY, Size};
use crate::history::syntax::strings::{Dialect, MAX_TOKEN, string, text};
use crate::history::syntax::wrapper::{SECOND_LIST, is_list_of_events};

const CUT_SHORT: &str = "this value was cut short by *print-length* or *print-level*: expected all of it";
const AN_OBJECT: &str =
    "this value is a Java object, whose text does not show what it equals: expected plain data";

pub(super) fn read<R: Read>(bytes: &mut Bytes<R>, pairing: &mut Pairing) -> Result<(), ParseError> {
    let mut parser = Edn::new(bytes);
    parser.untag()?;
    if matches!(parser.next_byte(), Some(b'[' | b'(')) {
        parser.events(pairing)?;
    } else {
        while parser.next_byte().is_some() && parser.event(pairing, pairing.is_empty())? {
            parser.untag()?;
        }
    }
    match parser.next_byte() {
        None => Ok(()),
        found => Err(parser.expected("the end of the file", found)),
    }
}

/// Reads EDN values from a file.
pub(super) struct Edn<'a, R> {
    bytes: &'a mut Bytes<R>,
    token: Vec<u8>,
    size: Size,
    /// The first flaw since this was last taken.
    pub(super) flaw: Option<ParseError>,
}

impl<'a, R: Read> Edn<'a, R> {
    pub(super) fn new(bytes: &'a mut Bytes<R>) -> Self {
        Edn { bytes, token: Vec::new(), size: Size::new(false), flaw: None }
    }

    #[cold]
    fn flawed(&mut self, what: impl Into<String>) {
        self.flaw.get_or_insert(ParseError::Malformed(self.bytes.line, what.into()));
    }

    fn malformed<T>(&self, what: impl Into<String>) -> Result<T, ParseError> {
        Err(ParseError::Malformed(self.bytes.line, what.into()))
    }

    fn expected(&self, what: &str, found: Option<u8>) -> ParseError {
        expected(self.bytes.line, what, found)
    }

    /// The next byte that is not part of white space, a comma or a comment.
    pub(super) fn next_byte(&mut self) -> Option<u8> {
        loop {
            match self.bytes.peek() {
                Some(b' ' | b'\t' | b'\r' | b'\n' | b',') => self.bytes.bump_any(),
                Some(b';') => {
                    while !matches!(self.bytes.peek(), None | Some(b'\n')) {
                        self.bytes.bump();
                    }
                }
                other => return other,
            }
        }
    }

    /// Skips `#tag`, `#_ form` and `^meta` in front of a form.
    fn untag(&mut self) -> Result<(), ParseError> {
        loop {
            match self.next_byte() {
                Some(b'^') => {
                    self.bytes.bump();
                    self.value()?;
                }
                Some(b'#') => {
                    self.bytes.bump();
                    match self.bytes.peek() {
                        Some(b'_') => {
                            self.bytes.bump();
                            self.value()?;
                        }
                        Some(byte) if byte.is_ascii_alphabetic() || byte == b':' => self.atom()?,
                        found => return Err(self.expected("a tag after `#`", found)),
                    }
                }
                // Files that were joined may each begin with a byte order mark, which looking ahead skips.
                Some(0xEF) if self.bytes.look_ahead().first() != Some(&0xEF) => {}
                _ => return Ok(()),
            }
        }
    }

    /// Reads a vector or list of events.
    fn events(&mut self, pairing: &mut Pairing) -> Result<(), ParseError> {
        let close = if self.next_byte() == Some(b'[') { b']' } else { b')' };
        self.bytes.bump();
        loop {
            self.untag()?;
            if self.next_byte() == Some(close) {
                self.bytes.bump();
                return Ok(());
            }
            self.event(pairing, false)?;
        }
    }

    /// Reads a map and adds it as an event. With `may_wrap` it may hold the list of events; the result is then false.
    fn event(&mut self, pairing: &mut Pairing, may_wrap: bool) -> Result<bool, ParseError> {
        let found = self.next_byte();
        if found != Some(b'{') {
            return Err(self.expected("an event, `{:process 0, :type :invoke, …}`", found));
        }
        let (mut draft, mut wraps) = (Draft::new(self.bytes.line), false);
        self.size = Size::new(pairing.is_ours());
        self.bytes.bump();
        loop {
            self.skip_discards()?;
            match self.next_byte() {
                Some(b'}') => {
                    self.bytes.bump();
                    break;
                }
                Some(b':') => {
                    self.bytes.bump();
                    self.atom()?;
                }
                Some(b'"') => string(self.bytes, &mut self.token, Dialect::Edn)?,
                found => return Err(self.expected("a keyword such as `:process`, or `}`", found)),
            }
            self.size.add(self.token.len(), self.bytes.line)?;
            if may_wrap
                && !draft.has_process()
                && self.next_byte().is_some()
                && is_list_of_events(&self.token, self.bytes.look_ahead())
            {
                if !pairing.calls.calls.is_empty() {
                    return self.malformed(SECOND_LIST);
                }
                self.events(pairing)?;
                wraps = true;
                continue;
            }
            let field = Field::named(&self.token);
            // The usual fields are read without making a value of them.
            if self.next_byte() == Some(b':') && matches!(field, Field::Type | Field::F) {
                self.bytes.bump();
                self.atom()?;
                draft.set_name(field, &self.token, pairing);
                continue;
            }
            if !field.is_extra()
                && let Some(integer) = self.bytes.short_integer()
            {
                draft.set_integer(field, integer, pairing);
                continue;
            }
            if field == Field::Value
                && let Some(length) = pairing.scan(self.bytes.rest(), Dialect::Edn)
            {
                self.bytes.skip(length);
                continue;
            }
            let name = (field.is_extra() && pairing.watched()).then(|| text(&self.token).into_owned());
            self.flaw = None;
            draft.set(field, name, self.value()?, pairing);
            if self.flaw.is_some() && matches!(field, Field::Value | Field::Key) {
                draft.flaw = self.flaw.take();
            }
        }
        if !wraps {
            draft.finish(Spelling::Edn, pairing)?;
        }
        Ok(!wraps)
    }

    fn skip_discards(&mut self) -> Result<(), ParseError> {
        while self.next_byte() == Some(b'#') {
            if self.value_or_discard()?.is_some() {
                return self.malformed("expected a keyword such as `:process`, found a tagged value");
            }
        }
        Ok(())
    }

    /// Reads a keyword, symbol, number or tag into `token`.
    fn atom(&mut self) -> Result<(), ParseError> {
        self.token.clear();
        while let Some(byte) = self.bytes.peek() {
            if matches!(byte, b' ' | b'\t' | b'\r' | b'\n' | b',' | b'"' | b';')
                || matches!(byte, b'(' | b')' | b'[' | b']' | b'{' | b'}')
            {
                break;
            }
            self.token.push(byte);
            self.bytes.bump();
            if self.token.len() > MAX_TOKEN {
                return self.malformed("this name is longer than 16 MiB");
            }
        }
        Ok(())
    }

    /// The next value.
    pub(super) fn value(&mut self) -> Result<Json, ParseError> {
        loop {
            if let Some(value) = self.value_or_discard()? {
                return Ok(value);
            }
        }
    }

    /// The next value; `None` if it is discarded.
    fn value_or_discard(&mut self) -> Result<Option<Json>, ParseError> {
        self.size.enter(self.bytes.line)?;
        let value = self.form();
        self.size.leave();
        let text = if let Ok(Some(Json::String(text))) = &value { text.len() } else { 0 };
        self.size.add(text, self.bytes.line)?;
        value
    }

    fn form(&mut self) -> Result<Option<Json>, ParseError> {
        let value = match self.next_byte() {
            Some(b'"') => self.string(Dialect::Edn).map(Json::String),
            Some(b'[') => self.sequence(b']').map(Json::Array),
            Some(b'(') => self.sequence(b')').map(Json::Array),
            Some(b'{') => self.map(None),
            Some(b'\\') => self.character(),
            Some(b'#') => {
                self.bytes.bump();
                if self.bytes.peek() == Some(b'_') {
                    self.bytes.bump();
                    let flaw = self.flaw.take();
                    self.value()?;
                    self.flaw = flaw;
                    return Ok(None);
                }
                self.after_hash()
            }
            Some(b'^') => {
                self.bytes.bump();
                self.value()?;
                self.value()
            }
            found @ (None | Some(b')' | b']' | b'}')) => Err(self.expected("a value", found)),
            Some(_) => self.word(),
        };
        value.map(Some)
    }

    /// The value that begins with the `#` before the current byte.
    fn after_hash(&mut self) -> Result<Json, ParseError> {
        match self.bytes.peek() {
            Some(b'{') => {
                let mut items = self.sequence(b'}')?;
                items.sort_by_cached_key(Json::to_string);
                Ok(Json::Array(items))
            }
            Some(b'"') => self.string(Dialect::Regex).map(Json::String),
            Some(b'<') => self.old_object(),
            _ => {
                self.atom()?;
                match self.token.as_slice() {
                    [] => {
                        self.flawed(CUT_SHORT);
                        Ok("#".into())
                    }
                    // `##Inf`, or a var: `#'jepsen.core/run!`
                    [b'#' | b'\'', ..] => Ok(Json::String(format!("#{}", text(&self.token)))),
                    [b':', namespace @ ..] => {
                        let namespace = text(namespace).into_owned();
                        match self.next_byte() {
                            Some(b'{') => self.map(Some(&namespace)),
                            found => Err(self.expected("a map after its namespace", found)),
                        }
                    }
                    b"object" => {
                        self.flawed(AN_OBJECT);
                        self.value()
                    }
                    _ => self.value(),
                }
            }
        }
    }

    /// `#<Socket Socket[addr=n1]>`, as Clojure printed objects before version 1.7. Any text may stand in it.
    fn old_object(&mut self) -> Result<Json, ParseError> {
        let (began, mut open) = (self.bytes.line, 0_usize);
        self.flawed(AN_OBJECT);
        self.token.clear();
        while let Some(byte) = self.bytes.peek().filter(|_| self.token.len() <= MAX_TOKEN) {
            self.bytes.bump_any();
            match byte {
                b'<' if self.bytes.peek() != Some(b' ') || open == 0 => open += 1,
                b'>' if !matches!(self.token.last(), Some(b'-' | b'=')) => open -= 1,
                _ => {}
            }
            self.token.push(byte);
            if open == 0 {
                return Ok(Json::String(format!("#{}", text(&self.token))));
            }
        }
        Err(ParseError::Malformed(began, "expected `>` to close this `#<`".into()))
    }

    fn word(&mut self) -> Result<Json, ParseError> {
        self.atom()?;
        let text = text(&self.token);
        let flaw = match &*text {
            "nil" => return Ok(Json::Null),
            "true" => return Ok(Json::Bool(true)),
            "false" => return Ok(Json::Bool(false)),
            ":" => "expected a name after `:`".to_owned(),
            "..." => CUT_SHORT.to_owned(),
            name if name.starts_with(':') => return Ok(Json::String(name[1..].into())),
            name => {
                let digits = name.strip_prefix(['-', '+']).unwrap_or(name);
                if !digits.starts_with(|first: char| first.is_ascii_digit()) {
                    return Ok(Json::String(name.into()));
                }
                match clojure_number(name) {
                    Some(number) => return Ok(number),
                    None => format!("expected a number, found `{name}`"),
                }
            }
        };
        let text = text.into_owned();
        self.flawed(flaw);
        Ok(Json::String(text))
    }

    fn sequence(&mut self, close: u8) -> Result<Vec<Json>, ParseError> {
        self.bytes.bump();
        let mut items = Vec::new();
        loop {
            match self.next_byte() {
                Some(byte) if byte == close => {
                    self.bytes.bump();
                    return Ok(items);
                }
                None => return Err(self.expected(&format!("`{}`", char::from(close)), None)),
                Some(_) => items.extend(self.value_or_discard()?),
            }
        }
    }

    /// `namespace` is that of `#:db{:error 1}`, which is `{:db/error 1}`.
    fn map(&mut self, namespace: Option<&str>) -> Result<Json, ParseError> {
        let items = self.sequence(b'}')?;
        if items.len() % 2 == 1 {
            self.flawed("expected a value after a map's last key");
        }
        let mut map = Map::new();
        let mut items = items.into_iter();
        while let (Some(key), Some(value)) = (items.next(), items.next()) {
            let key = match (key, namespace) {
                (Json::String(name), Some(namespace)) if !name.contains('/') => format!("{namespace}/{name}"),
                (Json::String(name), _) => name,
                (other, _) => match other.to_string() {
                    text if text.len() <= MAX_KEY => text,
                    _ => {
                        return self
                            .malformed("a key of this map is a collection of more than 64 KiB as text");
                    }
                },
            };
            self.size.add_text(key.len(), self.bytes.line)?;
            map.insert(key, value);
        }
        map.sort_keys();
        Ok(Json::Object(map))
    }

    fn character(&mut self) -> Result<Json, ParseError> {
        self.bytes.bump();
        self.token.clear();
        if let Some(byte) = self.bytes.peek() {
            self.token.push(byte);
            self.bytes.bump_any();
        }
        let first = self.token.clone();
        self.atom()?;
        let whole = [first, self.token.clone()].concat();
        let text = text(&whole).into_owned();
        let code = text.strip_prefix('u').filter(|hex| hex.len() == 4);
        Ok(Json::String(match text.as_str() {
            "newline" => "\n".into(),
            "space" => " ".into(),
            "tab" => "\t".into(),
            "return" => "\r".into(),
            "backspace" => "\u{8}".into(),
            "formfeed" => "\u{c}".into(),
            _ => match code.and_then(|hex| u32::from_str_radix(hex, 16).ok()).and_then(char::from_u32) {
                Some(letter) => letter.into(),
                None => text,
            },
        }))
    }

    fn string(&mut self, dialect: Dialect) -> Result<String, ParseError> {
        string(self.bytes, &mut self.token, dialect)?;
        Ok(text(&self.token).into_owned())
    }
}

/// A number, also `12N`, `1.5M`, `0x1f` or `2r101`. A ratio is kept as text.
fn clojure_number(text: &str) -> Option<Json> {
    let plain = text.strip_suffix(['N', 'M']).unwrap_or(text);
    number(plain).or_else(|| {
        if let Some((above, below)) = plain.split_once('/') {
            return number(above).and(number(below)).map(|_| plain.into());
        }
        let (radix, digits) = match plain.trim_start_matches(['-', '+']).split_once(['x', 'X', 'r', 'R'])? {
            ("0", digits) => (16, digits),
            (radix, digits) => (radix.parse().ok().filter(|radix| (2..=36).contains(radix))?, digits),
        };
        let sign = if plain.starts_with('-') { "-" } else { "" };
        number(&format!("{sign}{}", u128::from_str_radix(digits, radix).ok()?))
    })
}
