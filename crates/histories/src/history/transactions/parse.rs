//! Parses the steps of one event into buffers that are used again for the next.
//!
//! Nearly all steps consist of small numbers and plain names, and are taken straight from the text of the file. Whatever
//! that scan does not know goes through the parser of the format, which also finds the mistakes.

use serde_json::Value as Json;

use super::steps::shortened;
use crate::history::Value;
use crate::history::calls::{ValueId, Values};
use crate::history::hash::FastMap;
use crate::history::syntax::strings::Dialect;

/// Steps of up to so many bytes are within the limits on an event.
const MAX_SCANNED: usize = 1 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verb {
    Read,
    Write,
    Append,
}

impl Verb {
    #[inline]
    fn named(name: &[u8]) -> Option<Verb> {
        match name.strip_prefix(b":").unwrap_or(name) {
            b"r" | b"read" => Some(Verb::Read),
            b"w" | b"write" => Some(Verb::Write),
            b"append" => Some(Verb::Append),
            _ => None,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operand {
    One(ValueId),
    /// The start and the end in [`Parser::elements`]. What is appended is always one element.
    List(usize, usize),
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Parsed {
    pub(super) verb: Verb,
    pub(super) key: ValueId,
    pub(super) operand: Operand,
}

#[derive(Default)]
pub(super) struct Parser {
    pub(super) steps: Vec<Parsed>,
    pub(super) elements: Vec<ValueId>,
    pub(super) values: Values,
    /// The ids of names, to find them without making a [`Value`].
    names: FastMap<Box<[u8]>, ValueId>,
}

impl Parser {
    /// Takes the steps with which `text` begins, and checks their syntax. Returns their length in bytes, or `None` if
    /// they are unusual, have a line break or do not end within the text.
    #[inline]
    pub(super) fn scan(&mut self, text: &[u8], dialect: Dialect) -> Option<usize> {
        self.steps.clear();
        self.elements.clear();
        let text = &text[..text.len().min(MAX_SCANNED)];
        let inside = text.strip_prefix(b"[")?;
        let rest = match dialect {
            Dialect::Json => self.scan_steps::<true>(inside),
            _ => self.scan_steps::<false>(inside),
        };
        Some(text.len() - rest?.len())
    }

    fn scan_steps<'t, const JSON: bool>(&mut self, text: &'t [u8]) -> Option<&'t [u8]> {
        let mut rest = spaced::<JSON>(text);
        loop {
            match rest {
                [b']', after @ ..] => return Some(after),
                [b'[', after @ ..] => rest = next_item::<JSON>(self.scan_step::<JSON>(after)?)?,
                _ => return None,
            }
        }
    }

    #[inline(always)]
    fn scan_step<'t, const JSON: bool>(&mut self, text: &'t [u8]) -> Option<&'t [u8]> {
        let (verb, rest) = name::<JSON>(spaced::<JSON>(text))?;
        let verb = Verb::named(verb)?;
        let (key, rest) = self.scan_atom::<JSON>(next_item::<JSON>(rest)?)?;
        let (operand, rest) = match next_item::<JSON>(rest)? {
            [b'[', inside @ ..] if verb == Verb::Read => {
                let start = self.elements.len();
                let mut rest = spaced::<JSON>(inside);
                while *rest.first()? != b']' {
                    let (element, after) = self.scan_atom::<JSON>(rest)?;
                    self.elements.push(element);
                    rest = next_item::<JSON>(after)?;
                }
                (Operand::List(start, self.elements.len()), &rest[1..])
            }
            other => self.scan_atom::<JSON>(other).map(|(value, rest)| (Operand::One(value), rest))?,
        };
        self.steps.push(Parsed { verb, key, operand });
        spaced::<JSON>(rest).strip_prefix(b"]")
    }

    /// What follows the atom is for the caller to check.
    #[inline(always)]
    fn scan_atom<'t, const JSON: bool>(&mut self, text: &'t [u8]) -> Option<(ValueId, &'t [u8])> {
        const MAX_DIGITS: usize = 9;
        match text {
            // In Clojure, further digits after a zero are octal.
            [b'0', rest @ ..] => Some((ValueId::small(0)?, rest)),
            [first @ b'1'..=b'9', ..] => {
                let (mut number, mut digits) = (u32::from(first - b'0'), 1);
                while digits < MAX_DIGITS
                    && let digit @ 0..=9 = text.get(digits)?.wrapping_sub(b'0')
                {
                    number = number * 10 + u32::from(digit);
                    digits += 1;
                }
                Some((ValueId::small(number.into())?, &text[digits..]))
            }
            [b'n', b'u', b'l', b'l', rest @ ..] if JSON => Some((ValueId::NIL, rest)),
            [b'n', b'i', b'l', rest @ ..] if !JSON => Some((ValueId::NIL, rest)),
            _ => {
                let (name, rest) = name::<JSON>(text)?;
                Some((self.id_of_name(name)?, rest))
            }
        }
    }

    fn id_of_name(&mut self, name: &[u8]) -> Option<ValueId> {
        if let Some(id) = self.names.get(name) {
            return Some(*id);
        }
        let id = self.values.intern(Value::Text(str::from_utf8(name).ok()?.into()));
        self.names.insert(name.into(), id);
        Some(id)
    }

    /// Takes steps of any shape. The error says what was expected.
    pub(super) fn take(&mut self, value: &Json) -> Result<(), String> {
        self.steps.clear();
        self.elements.clear();
        let found = |json: &Json| shortened(&json.to_string());
        let Json::Array(steps) = value else {
            return Err(format!("expected a transaction, a list of steps, found {}", found(value)));
        };
        for step in steps {
            let Some([verb, key, operand]) = step.as_array().map(Vec::as_slice) else {
                return Err(format!("expected a step [function key value], found {}", found(step)));
            };
            let Some(verb) = verb.as_str().and_then(|verb| Verb::named(verb.as_bytes())) else {
                return Err(format!("expected a step of r, w or append, found {}", found(verb)));
            };
            let operand = match operand {
                Json::Array(elements) if verb != Verb::Append => {
                    let start = self.elements.len();
                    self.elements.extend(elements.iter().map(|element| self.values.intern_json(element)));
                    Operand::List(start, self.elements.len())
                }
                other => Operand::One(self.values.intern_json(other)),
            };
            self.steps.push(Parsed { verb, key: self.values.intern_json(key), operand });
        }
        Ok(())
    }
}

#[inline(always)]
fn spaced<const JSON: bool>(mut text: &[u8]) -> &[u8] {
    while let [first, rest @ ..] = text
        && (*first == b' ' || !JSON && *first == b',')
    {
        text = rest;
    }
    text
}

/// Goes from the end of an item of a list to the next one, or to the `]`.
#[inline(always)]
fn next_item<const JSON: bool>(text: &[u8]) -> Option<&[u8]> {
    if !JSON {
        return matches!(text.first(), Some(b' ' | b',' | b']')).then(|| spaced::<JSON>(text));
    }
    match spaced::<JSON>(text) {
        [b',', rest @ ..] => Some(spaced::<JSON>(rest)).filter(|rest| rest.first() != Some(&b']')),
        end @ [b']', ..] => Some(end),
        _ => None,
    }
}

/// The content of a keyword or a string of plain letters, and what follows it.
#[inline(always)]
fn name<const JSON: bool>(text: &[u8]) -> Option<(&[u8], &[u8])> {
    let (first, content) = text.split_first()?;
    let is_plain = |byte: &&u8| byte.is_ascii_alphanumeric() || matches!(**byte, b'-' | b'_');
    let (name, rest) = content.split_at(content.iter().take_while(is_plain).count());
    match *first {
        b'"' => Some((name, rest.strip_prefix(b"\"")?)),
        b':' if !JSON && !name.is_empty() => Some((name, rest)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scan_gives_what_the_parser_gives() {
        let json = r#"[["append","x",10],["r","x",[0,10]],["r",7,null],["w","y","a-b"]]"#;
        let mut parser = Parser::default();
        let state = |parser: &Parser| format!("{:?} {:?}", parser.steps, parser.elements);
        parser.take(&serde_json::from_str(json).unwrap()).unwrap();
        let expected = state(&parser);
        let edn = r#"[[:append :x 10] [:r :x [0 10]], [:r 7 nil] [:w :y "a-b"]]"#;
        for (text, dialect) in [(json, Dialect::Json), (edn, Dialect::Edn)] {
            assert_eq!(parser.scan(format!("{text}}}").as_bytes(), dialect), Some(text.len()));
            assert_eq!(state(&parser), expected);
            assert!((0..text.len()).all(|cut| parser.scan(&text.as_bytes()[..cut], dialect).is_none()));
        }
    }

    #[test]
    fn a_scan_takes_only_json_that_is_valid() {
        let good = br#"[["r", 1, [2,30] ] ,["w","x",null]]"#;
        assert_eq!(Parser::default().scan(good, Dialect::Json), Some(good.len()));
        for at in 0..good.len() {
            for piece in ["", " ", ",", "]", "[", ":", "0", "\"", ".", "e"] {
                for resumed in [at, at + 1] {
                    let text = [&good[..at], piece.as_bytes(), &good[resumed..]].concat();
                    let Some(length) = Parser::default().scan(&text, Dialect::Json) else { continue };
                    assert!(
                        serde_json::from_slice::<Json>(&text[..length]).is_ok(),
                        "{}",
                        text.escape_ascii()
                    );
                }
            }
        }
    }

    #[test]
    fn a_scan_leaves_unusual_values_to_the_parser() {
        for value in ["1.5", "-1", "010", "1N", "1234567890", "nile", ":a/b", "\"a b\"", "1 2", "\n1", "[1]"]
        {
            let text = format!("[[:w :x {value}]]");
            assert_eq!(Parser::default().scan(text.as_bytes(), Dialect::Edn), None, "{value}");
        }
    }
}
