//! JSON in memory. A value is checked and borrowed, and converted only if it is used: building a tree for every event
//! would take more time than everything else.

use std::borrow::Cow;

use serde_json::Value as Json;

use super::bytes::Bytes;
use super::error::{ParseError, expected};
use super::limits::Size;
use super::strings::{Dialect, string, text};
use crate::history::event::Value;

/// The result of a step. The error is boxed, so that the usual results fit into registers.
pub type Parsed<T> = Result<T, Box<ParseError>>;

/// A value whose syntax has been checked.
#[derive(Clone, Copy, Default)]
pub enum Token<'a> {
    /// `null`, or a member that is absent.
    #[default]
    Null,
    Int(i64),
    /// The content of a string without escapes.
    Plain(&'a [u8]),
    /// The source of any other value.
    Other(&'a [u8]),
}

impl<'a> Token<'a> {
    /// The value of a text that is known to be JSON.
    pub fn of(source: &'a [u8]) -> Self {
        match source.first() {
            Some(b'{' | b'[') => Token::Other(source),
            _ => Cursor::within(source).value().unwrap_or_default(),
        }
    }

    #[inline]
    pub fn is_null(self) -> bool {
        matches!(self, Token::Null)
    }

    #[inline]
    pub fn as_u64(self) -> Option<u64> {
        match self {
            Token::Int(int) => u64::try_from(int).ok(),
            Token::Other(digits) => str::from_utf8(digits).ok()?.parse().ok(),
            _ => None,
        }
    }

    /// The content of a string.
    #[inline]
    pub fn as_text(self) -> Option<Cow<'a, str>> {
        match self {
            Token::Plain(plain) => Some(text(plain)),
            Token::Other(source @ [b'"', ..]) => Some(text(&unescaped(source).ok()?).into_owned().into()),
            _ => None,
        }
    }

    /// The names and values of an object.
    pub fn members(self) -> Option<impl Iterator<Item = (Cow<'a, str>, Token<'a>)>> {
        let Token::Other([b'{', rest @ ..]) = self else { return None };
        let (mut cursor, mut first) = (Cursor::within(rest), true);
        Some(std::iter::from_fn(move || {
            let name = cursor.name(std::mem::take(&mut first)).ok()??;
            Some((name.as_text()?, cursor.value().ok()?))
        }))
    }

    /// The members of an object that have these names; `None` if it is no object.
    #[inline]
    pub fn pick<const N: usize>(self, names: [&str; N]) -> Option<[Token<'a>; N]> {
        let Token::Other([b'{', rest @ ..]) = self else { return None };
        let (mut cursor, mut first, mut picked) = (Cursor::within(rest), true, [Token::Null; N]);
        while let Some(name) = cursor.name(std::mem::take(&mut first)).ok()? {
            let (name, value) = (name.name(), cursor.value().ok()?);
            if let Some(at) = names.iter().position(|wanted| *wanted.as_bytes() == *name) {
                picked[at] = value;
            }
        }
        Some(picked)
    }

    /// The name of a member, for comparing it.
    #[inline]
    pub fn name(self) -> Cow<'a, [u8]> {
        match self {
            Token::Plain(plain) => plain.into(),
            Token::Other(source) => unescaped(source).unwrap_or_default().into(),
            _ => Cow::default(),
        }
    }

    /// The elements of a list.
    pub fn items(self) -> Option<impl Iterator<Item = Token<'a>>> {
        let Token::Other([b'[', rest @ ..]) = self else { return None };
        let (mut cursor, mut first) = (Cursor::within(rest), true);
        Some(std::iter::from_fn(move || {
            cursor.item(std::mem::take(&mut first)).ok()?.then(|| cursor.value().ok())?
        }))
    }

    #[inline]
    pub fn to_json(self) -> Json {
        match self {
            Token::Null => Json::Null,
            Token::Int(int) => int.into(),
            Token::Plain(plain) => text(plain).into(),
            Token::Other(source) => self.other_to_json(source),
        }
    }

    fn other_to_json(self, source: &[u8]) -> Json {
        if let Some(members) = self.members() {
            return members.map(|(name, value)| (name, value.to_json())).collect();
        }
        if let Some(items) = self.items() {
            return items.map(Token::to_json).collect();
        }
        self.as_text().map(Json::from).or_else(|| word(source)).unwrap_or_default()
    }

    /// As [`Value::from_json`] of [`Token::to_json`], without the tree where that is possible.
    #[inline]
    pub fn to_value(self) -> Value {
        match self {
            Token::Null => Value::Nil,
            Token::Int(int) => Value::int(int),
            Token::Plain(plain) => Value::Text(text(plain).into()),
            Token::Other([b'[', ..]) => {
                let mut canonical = String::new();
                self.write_canonical(&mut canonical);
                Value::Json(canonical.into())
            }
            Token::Other(_) => Value::from_json(&self.to_json()),
        }
    }

    fn write_canonical(self, out: &mut String) {
        match (self, self.items()) {
            (Token::Int(int), _) => out.push_str(itoa::Buffer::new().format(int)),
            (_, Some(items)) => {
                out.push('[');
                for (at, item) in items.enumerate() {
                    out.push_str(if at > 0 { "," } else { "" });
                    item.write_canonical(out);
                }
                out.push(']');
            }
            (_, None) => match self.to_value() {
                Value::Json(canonical) => out.push_str(&canonical),
                scalar => out.push_str(&scalar.to_json().to_string()),
            },
        }
    }
}

impl Value {
    /// The elements of a list; `None` if it is no list.
    pub fn items(&self) -> Option<impl Iterator<Item = Value>> {
        let Value::Json(source) = self else { return None };
        Some(Token::Other(source.as_bytes()).items()?.map(Token::to_value))
    }

    /// The names and values of a map, ordered by name; `None` if it is no map.
    pub fn members(&self) -> Option<impl Iterator<Item = (Cow<'_, str>, Value)>> {
        let Value::Json(source) = self else { return None };
        Some(Token::Other(source.as_bytes()).members()?.map(|(name, value)| (name, value.to_value())))
    }
}

/// A position in a text. After an error it is at the byte that was not expected, or at the end if the text is cut short.
pub struct Cursor<'a> {
    text: &'a [u8],
    pub at: usize,
    /// The line of the file, from 1.
    pub line: u64,
    size: Size,
}

impl<'a> Cursor<'a> {
    #[inline]
    pub fn new(text: &'a [u8], line: u64, size: Size) -> Self {
        Cursor { text, at: 0, line, size }
    }

    /// In the source of a [`Token`].
    #[inline]
    fn within(source: &'a [u8]) -> Self {
        Cursor::new(source, 1, Size::unlimited())
    }

    /// What has not been read.
    #[inline]
    pub fn rest(&self) -> &'a [u8] {
        self.text.get(self.at..).unwrap_or_default()
    }

    /// Advances past `literal`, if the text goes on with it.
    #[inline(always)]
    pub fn eat<const N: usize>(&mut self, literal: &[u8; N]) -> bool {
        let found = self.rest().first_chunk() == Some(literal);
        if found {
            self.at += N;
        }
        found
    }

    /// The next byte that is not white space.
    #[inline]
    pub fn next_byte(&mut self) -> Option<u8> {
        loop {
            match *self.text.get(self.at)? {
                b' ' | b'\t' | b'\r' => {}
                b'\n' => self.line += 1,
                byte => return Some(byte),
            }
            self.at += 1;
        }
    }

    #[cold]
    pub fn expected(&self, what: &str) -> Box<ParseError> {
        Box::new(expected(self.line, what, self.rest().first().copied()))
    }

    /// The name of the next member of an object, which may be its `first`; `None` at the object's end.
    #[inline(always)]
    pub fn name(&mut self, first: bool) -> Parsed<Option<Token<'a>>> {
        let rest = self.rest();
        if let Some([b'"', content @ ..]) = if first { Some(rest) } else { rest.strip_prefix(b",") }
            && let (name, [b'"', b':', rest @ ..]) = content.split_at(plain_length(content))
        {
            self.size.add(0, self.line)?;
            self.advance_to(rest);
            return Ok(Some(Token::Plain(name)));
        }
        if self.eat(b"}") { Ok(None) } else { self.any_name(first) }
    }

    fn any_name(&mut self, first: bool) -> Parsed<Option<Token<'a>>> {
        match (self.next_byte(), first) {
            (Some(b'}'), _) => {
                self.at += 1;
                return Ok(None);
            }
            (Some(b','), false) => self.at += 1,
            (_, true) => {}
            (_, false) => return Err(self.expected("`,` or `}` after a field")),
        }
        if self.next_byte() != Some(b'"') {
            return Err(self.expected("a field's name, a string"));
        }
        let name = self.value()?;
        if self.next_byte() != Some(b':') {
            return Err(self.expected("`:` after a field's name"));
        }
        self.size.add(0, self.line)?;
        self.at += 1;
        Ok(Some(name))
    }

    /// Whether a list has another element, which may be its `first`.
    #[inline]
    fn item(&mut self, first: bool) -> Parsed<bool> {
        match (self.next_byte(), first) {
            (Some(b']'), _) => {
                self.at += 1;
                return Ok(false);
            }
            (Some(b','), false) => self.at += 1,
            (_, true) => {}
            (_, false) => return Err(self.expected("`,` or `]`")),
        }
        self.size.add(0, self.line)?;
        Ok(true)
    }

    /// The next value.
    #[inline(always)]
    pub fn value(&mut self) -> Parsed<Token<'a>> {
        let Some((token, rest)) = simple(self.rest()) else { return self.any_value() };
        self.advance_to(rest);
        Ok(token)
    }

    /// Advances until only `rest` is left, past a text without line breaks.
    #[inline]
    pub fn advance_to(&mut self, rest: &[u8]) {
        self.at = self.text.len() - rest.len();
    }

    fn any_value(&mut self) -> Parsed<Token<'a>> {
        let first = self.next_byte();
        match (first, simple(self.rest())) {
            (_, Some((token, rest))) => {
                self.advance_to(rest);
                Ok(token)
            }
            (Some(b'"'), _) => self.escaped_string(),
            (Some(b'{' | b'['), _) => self.nested(),
            (Some(b'-' | b'0'..=b'9' | b't' | b'f' | b'n' | b'N' | b'I'), _) => self.word(),
            _ => Err(self.expected("a value")),
        }
    }

    fn nested(&mut self) -> Parsed<Token<'a>> {
        self.size.enter(self.line)?;
        let (begin, mut first) = (self.at, true);
        let is_list = self.text[begin] == b'[';
        self.at += 1;
        while if is_list { self.item(first)? } else { self.name(first)?.is_some() } {
            self.value()?;
            first = false;
        }
        self.size.leave();
        Ok(Token::Other(&self.text[begin..self.at]))
    }

    /// A number, `true`, `false` or `null`.
    fn word(&mut self) -> Parsed<Token<'a>> {
        const MAX_DIGITS: usize = 1024;
        let rest = self.rest();
        let source = &rest[..rest.iter().take(MAX_DIGITS + 1).take_while(|byte| is_in_word(**byte)).count()];
        self.at += source.len();
        let what = match word(source) {
            _ if source.len() > MAX_DIGITS => format!("this number is longer than {MAX_DIGITS} digits"),
            Some(Json::Null) => return Ok(Token::Null),
            Some(json) => return Ok(json.as_i64().map_or(Token::Other(source), Token::Int)),
            None => format!("expected a value, found `{}`", text(source)),
        };
        Err(Box::new(ParseError::Malformed(self.line, what)))
    }

    /// The current byte must be the opening quote.
    #[cold]
    fn escaped_string(&mut self) -> Parsed<Token<'a>> {
        let begin = self.at;
        self.at += 1;
        loop {
            self.at += plain_length(self.rest());
            match self.rest() {
                [b'"', ..] => break,
                [b'\\', b'"' | b'\\', ..] => self.at += 2,
                [b'\\', ..] => self.at += 1,
                _ => return Err(self.expected("`\"` at the string's end")),
            }
        }
        let source = &self.text[begin..=self.at];
        if let Err(ParseError::Malformed(_, what) | ParseError::Broken(_, what)) = unescaped(source) {
            return Err(Box::new(ParseError::Malformed(self.line, what)));
        }
        self.at += 1;
        Ok(Token::Other(source))
    }
}

/// The value at the start of `text` and the text after it, if it is of one of the usual kinds: a string without escapes,
/// a natural number of 63 bits, or `null`.
#[inline(always)]
pub fn simple(text: &[u8]) -> Option<(Token<'_>, &[u8])> {
    let (token, rest) = match text {
        [b'"', content @ ..] => {
            let (plain, rest) = content.split_at(plain_length(content));
            return Some((Token::Plain(plain), rest.strip_prefix(b"\"")?));
        }
        [b'0'..=b'9', ..] => natural(text).map(|(int, rest)| (Token::Int(int), rest))?,
        _ => (Token::Null, text.strip_prefix(b"null")?),
    };
    (!is_in_word(*rest.first()?)).then_some((token, rest))
}

/// The digits at the start of `text` as a number, and the text after them.
#[inline(always)]
fn natural(text: &[u8]) -> Option<(i64, &[u8])> {
    let (mut natural, mut digits) = (0_u64, 0);
    while let digit @ 0..=9 = text.get(digits)?.wrapping_sub(b'0') {
        natural = natural.wrapping_mul(10).wrapping_add(u64::from(digit));
        digits += 1;
    }
    // Up to 19 digits cannot have wrapped.
    Some((i64::try_from(natural).ok().filter(|_| digits < 20)?, &text[digits..]))
}

/// The number of bytes before the first quote, backslash or line break.
#[inline(always)]
fn plain_length(content: &[u8]) -> usize {
    const ONES: u64 = u64::from_le_bytes([1; 8]);
    // Eight bytes at a time. Only the lowest byte that is marked is certain to be equal.
    let equal = |word: u64, byte: u8| {
        let difference = word ^ (ONES * u64::from(byte));
        difference.wrapping_sub(ONES) & !difference & (ONES << 7)
    };
    let (words, tail) = content.as_chunks();
    for (at, word) in words.iter().enumerate() {
        let word = u64::from_le_bytes(*word);
        let found = equal(word, b'"') | equal(word, b'\\') | equal(word, b'\n');
        if found != 0 {
            return 8 * at + found.trailing_zeros() as usize / 8;
        }
    }
    8 * words.len() + tail.iter().take_while(|byte| !matches!(byte, b'"' | b'\\' | b'\n')).count()
}

/// The content of the string that has this source.
fn unescaped(source: &[u8]) -> Result<Vec<u8>, ParseError> {
    let (mut bytes, mut content) = (Bytes::with_window(source, source.len()), Vec::new());
    bytes.peek();
    string(&mut bytes, &mut content, Dialect::Json).map(|()| content)
}

#[inline]
fn is_in_word(byte: u8) -> bool {
    byte != b',' && (byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'+' | b'-'))
}

fn word(source: &[u8]) -> Option<Json> {
    match source {
        b"null" => Some(Json::Null),
        b"true" => Some(Json::Bool(true)),
        b"false" => Some(Json::Bool(false)),
        // Python writes these. They get their names in EDN.
        b"NaN" => Some("##NaN".into()),
        b"Infinity" => Some("##Inf".into()),
        b"-Infinity" => Some("##-Inf".into()),
        _ => number(&text(source)),
    }
}

/// Parses a number. An integer beyond 64 bits becomes a string: as a float it would equal its neighbours.
pub fn number(text: &str) -> Option<Json> {
    if let Ok(int) = text.parse::<i64>().map(Json::from).or_else(|_| text.parse::<u64>().map(Json::from)) {
        return Some(int);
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

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn any_json() -> impl Strategy<Value = Json> {
        let text = "[a\"\\\\/\n\u{1}é🦀 ]{0,12}";
        let scalar = prop_oneof![
            Just(Json::Null),
            any::<bool>().prop_map(Json::from),
            (any::<i64>(), 0..64).prop_map(|(int, shift)| Json::from(int >> shift)),
            any::<u64>().prop_map(Json::from),
            (-99..99).prop_map(|quarters| Json::from(f64::from(quarters) / 4.0)),
            text.prop_map(Json::from),
        ];
        scalar.prop_recursive(3, 12, 4, move |inner| {
            let object = prop::collection::vec((text, inner.clone()), 0..4).prop_map(Json::from_iter);
            prop_oneof![prop::collection::vec(inner, 0..4).prop_map(Json::from), object]
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            cases: 500,
            rng_seed: proptest::test_runner::RngSeed::Fixed(1),
            failure_persistence: None,
            ..Default::default()
        })]

        #[test]
        fn what_a_library_wrote_is_read_back(json in any_json()) {
            for source in [format!("{json},"), format!("{json:#} ")] {
                let mut cursor = Cursor::within(source.as_bytes());
                let token = cursor.value().ok().unwrap();
                prop_assert_eq!(&token.to_json(), &json);
                prop_assert_eq!(token.to_value(), Value::from_json(&json));
                prop_assert_eq!((cursor.at + 1, cursor.line), (source.len(), source.lines().count() as u64));
            }
        }

        #[test]
        fn lists_and_maps_give_their_parts(json in any_json()) {
            let value = Value::from_json(&json);
            let items = json.as_array().map(|items| Vec::from_iter(items.iter().map(Value::from_json)));
            prop_assert_eq!(value.items().map(Vec::from_iter), items);
            let members = json.as_object().map(|members| {
                crate::sorted(members.iter().map(|(name, json)| (Cow::from(name), Value::from_json(json))))
            });
            prop_assert_eq!(value.members().map(Vec::from_iter), members);
        }

        /// Readers rely on this to know that they must read on.
        #[test]
        fn a_text_that_is_cut_short_fails_at_its_end(json in any_json()) {
            let source = format!("[{json}]");
            for length in 0..source.len() {
                let mut cursor = Cursor::within(&source.as_bytes()[..length]);
                prop_assert!(cursor.value().is_err());
                prop_assert_eq!(cursor.at, length);
            }
        }
    }
}
