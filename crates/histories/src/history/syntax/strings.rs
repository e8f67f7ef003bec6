//! Parsing the strings of JSON and EDN.

use std::borrow::Cow;
use std::io::Read;

use super::bytes::Bytes;
use super::error::{ParseError, expected};

/// The longest string or symbol of EDN, in bytes. JSON is limited before its strings are read.
pub const MAX_TOKEN: usize = 16 * 1024 * 1024;

/// The syntax of strings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    /// Without line breaks; `/` may be escaped.
    Json,
    /// May contain line breaks.
    Edn,
    /// Clojure's `#"\d+"`: as in EDN, but escapes stay as they are.
    Regex,
}

/// Reads a string into `token`. The current byte must be the opening quote.
#[inline]
pub fn string<R: Read>(
    bytes: &mut Bytes<R>,
    token: &mut Vec<u8>,
    dialect: Dialect,
) -> Result<(), ParseError> {
    let began = bytes.line;
    bytes.bump();
    token.clear();
    loop {
        let rest = bytes.rest();
        let plain = rest.iter().position(|byte| matches!(byte, b'"' | b'\\' | b'\n')).unwrap_or(rest.len());
        token.extend_from_slice(&rest[..plain]);
        bytes.skip(plain);
        if token.len() > MAX_TOKEN && dialect != Dialect::Json {
            return Err(ParseError::Malformed(bytes.line, "this string is longer than 16 MiB".into()));
        }
        match (bytes.peek(), dialect) {
            (Some(b'"'), _) => {
                bytes.bump();
                return Ok(());
            }
            (Some(b'\\'), Dialect::Regex) => {
                bytes.bump();
                token.push(b'\\');
                if let Some(escaped) = bytes.peek() {
                    token.push(escaped);
                    bytes.bump_any();
                }
            }
            (Some(b'\\'), _) => {
                bytes.bump();
                escape(bytes, token, dialect)?;
            }
            (Some(b'\n'), Dialect::Edn | Dialect::Regex) => {
                token.push(b'\n');
                bytes.bump_any();
            }
            (None, Dialect::Edn | Dialect::Regex) => {
                return Err(ParseError::Malformed(began, "expected `\"` to close this string".into()));
            }
            (found @ (None | Some(b'\n')), Dialect::Json) => {
                return Err(expected(bytes.line, "`\"` at the string's end", found));
            }
            // The string continues in the next window.
            (Some(_), _) => {}
        }
    }
}

/// Invalid UTF-8 bytes are mapped to private-use characters, beginning with this one.
const INVALID_BYTES: u32 = 0x10_F700;

/// A token as text. Different tokens give different texts, even if they are invalid UTF-8; with replacement
/// characters different values could become equal.
#[inline]
pub fn text(token: &[u8]) -> Cow<'_, str> {
    const FIRST_BYTE: u8 = 0xF4;
    match std::str::from_utf8(token) {
        Ok(text) if text.is_ascii() || memchr::memchr(FIRST_BYTE, token).is_none() => Cow::Borrowed(text),
        _ => Cow::Owned(with_invalid_bytes_mapped(token)),
    }
}

#[cold]
fn with_invalid_bytes_mapped(token: &[u8]) -> String {
    let mut text = String::with_capacity(token.len());
    let mapped =
        |byte: &u8| char::from_u32(INVALID_BYTES + u32::from(*byte)).unwrap_or(char::REPLACEMENT_CHARACTER);
    for chunk in token.utf8_chunks() {
        for letter in chunk.valid().chars() {
            // Characters in the private range are mapped as well, so that they cannot be confused with invalid bytes.
            if (INVALID_BYTES..INVALID_BYTES + 0x100).contains(&u32::from(letter)) {
                text.extend(letter.encode_utf8(&mut [0; 4]).as_bytes().iter().map(mapped));
            } else {
                text.push(letter);
            }
        }
        text.extend(chunk.invalid().iter().map(mapped));
    }
    text
}

/// Reads an escape after `\`.
fn escape<R: Read>(bytes: &mut Bytes<R>, token: &mut Vec<u8>, dialect: Dialect) -> Result<(), ParseError> {
    let found = bytes.peek();
    let letter = match found {
        Some(b't') => '\t',
        Some(b'r') => '\r',
        Some(b'n') => '\n',
        Some(b'b') => '\u{8}',
        Some(b'f') => '\u{c}',
        Some(b'"') => '"',
        Some(b'\\') => '\\',
        Some(b'/') if dialect == Dialect::Json => '/',
        Some(b'u') => {
            bytes.bump();
            return code(bytes, token);
        }
        _ => return Err(expected(bytes.line, "an escape such as `\\n` or `\\u00e9`", found)),
    };
    bytes.bump();
    token.extend_from_slice(letter.encode_utf8(&mut [0; 4]).as_bytes());
    Ok(())
}

/// Reads a UTF-16 code unit after `\u`. Characters beyond 16 bits are surrogate pairs such as `\ud83e\udd80`. An
/// unpaired surrogate is written as the bytes that UTF-8 would use for it.
fn code<R: Read>(bytes: &mut Bytes<R>, token: &mut Vec<u8>) -> Result<(), ParseError> {
    let unit = hex(bytes)?;
    // A high surrogate is already in the token when the low one is read.
    let first = match token[..] {
        [.., 0xED, high @ 0xA0..=0xAF, low] => {
            Some(0xD000 | u32::from(high & 0x3F) << 6 | u32::from(low & 0x3F))
        }
        _ => None,
    };
    let pair = first.filter(|_| (0xDC00..0xE000).contains(&unit));
    let whole = pair.map(|first| 0x10000 + ((first - 0xD800) << 10) + (unit - 0xDC00));
    match whole.or(Some(unit)).and_then(char::from_u32) {
        Some(letter) => {
            token.truncate(token.len() - if whole.is_some() { 3 } else { 0 });
            token.extend_from_slice(letter.encode_utf8(&mut [0; 4]).as_bytes());
        }
        None => token
            .extend([0xE0 | unit >> 12, 0x80 | unit >> 6 & 0x3F, 0x80 | unit & 0x3F].map(|byte| byte as u8)),
    }
    Ok(())
}

fn hex<R: Read>(bytes: &mut Bytes<R>) -> Result<u32, ParseError> {
    let mut code = 0;
    for _ in 0..4 {
        let found = bytes.peek();
        let Some(digit) = found.and_then(|byte| char::from(byte).to_digit(16)) else {
            return Err(expected(bytes.line, "four hexadecimal digits after `\\u`", found));
        };
        code = code * 16 + digit;
        bytes.bump();
    }
    Ok(code)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads a string with windows of several sizes; returns the string or the error.
    fn read(text: &str, dialect: Dialect) -> String {
        let with = |window| {
            let mut bytes = Bytes::with_window(text.as_bytes(), window);
            bytes.peek();
            let mut token = Vec::new();
            match string(&mut bytes, &mut token, dialect) {
                Ok(()) => super::text(&token).into_owned(),
                Err(ParseError::Malformed(line, what) | ParseError::Broken(line, what)) => {
                    format!("{line}: {what}")
                }
            }
        };
        let whole = with(1024);
        for window in 1..8 {
            assert_eq!(with(window), whole, "{text:?} in a window of {window}");
        }
        whole
    }

    #[test]
    fn both_dialects_share_most_escapes() {
        for (text, expected) in [
            (r#""plain""#, "plain"),
            (r#""a \"quoted\" \\ \n\t\r\b\f""#, "a \"quoted\" \\ \n\t\r\u{8}\u{c}"),
            (r#""\u00e9\ud83e\udd80é🦀""#, "é🦀é🦀"),
            (r#""\ud83e!""#, "\u{10f7ed}\u{10f7a0}\u{10f7be}!"),
            (r#""\ud83e\u0041""#, "\u{10f7ed}\u{10f7a0}\u{10f7be}A"),
            (r#""\ud83e\n""#, "\u{10f7ed}\u{10f7a0}\u{10f7be}\n"),
            (r#""\u00g0""#, "1: expected four hexadecimal digits after `\\u`, found `g`"),
            (r#""\x""#, "1: expected an escape such as `\\n` or `\\u00e9`, found `x`"),
        ] {
            for dialect in [Dialect::Json, Dialect::Edn] {
                assert_eq!(read(text, dialect), expected, "{dialect:?} {text}");
            }
        }
    }

    proptest::proptest! {
        #![proptest_config(proptest::prelude::ProptestConfig {
            rng_seed: proptest::test_runner::RngSeed::Fixed(1),
            failure_persistence: None,
            ..Default::default()
        })]

        /// Characters of all lengths, surrogates, invalid bytes and private-use characters.
        #[test]
        fn different_bytes_give_different_texts(parts in proptest::collection::vec(0_usize..9, 0..5),
                                       others in proptest::collection::vec(0_usize..9, 0..5)) {
            const PARTS: [&[u8]; 9] =
                [b"a", b"\xc3\xa9", b"\xff", b"\xfe", b"\xc3", b"\xa9", b"\xed\xa0\xbe", "\u{fffd}".as_bytes(), "\u{10f7ff}".as_bytes()];
            let bytes = |parts: &[usize]| parts.iter().map(|part| PARTS[*part]).collect::<Vec<_>>().concat();
            let (one, other) = (bytes(&parts), bytes(&others));
            proptest::prop_assert_eq!(super::text(&one) == super::text(&other), one == other);
            if let Ok(text) = std::str::from_utf8(&one) {
                proptest::prop_assert_eq!(super::text(&one) == text, !text.contains('\u{10f7ff}'));
            }
        }
    }

    #[test]
    fn dialects_differ_in_line_breaks_and_slashes() {
        assert_eq!(read("\"a\nb\"", Dialect::Edn), "a\nb");
        assert_eq!(
            read("\"a\nb\"", Dialect::Json),
            "1: expected `\"` at the string's end, found the end of the line"
        );
        assert_eq!(read("\"a\nb", Dialect::Edn), "1: expected `\"` to close this string");
        assert_eq!(
            read("\"a", Dialect::Json),
            "1: expected `\"` at the string's end, found the end of the file"
        );
        assert_eq!(read(r#""\/""#, Dialect::Json), "/");
        assert_eq!(
            read(r#""\/""#, Dialect::Edn),
            "1: expected an escape such as `\\n` or `\\u00e9`, found `/`"
        );
    }
}
