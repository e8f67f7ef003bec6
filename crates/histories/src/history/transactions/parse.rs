//! Parses the steps of one event into buffers that are used again for the next.
//!
//! Nearly all steps consist of small numbers and plain names, and are taken straight from the text of the file. Whatever
//! that scan does not know goes through the parser of the format, which also finds the mistakes.

use serde_json::Value as Json;

use super::steps::shortened;
use crate::history::Value;
use crate::history::calls::{ValueId, Values};
use crate::history::hash::FastMap;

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
    /// Takes the steps with which `text` begins, in EDN or in valid JSON; `nil` is how the format spells that. Returns
    /// their length in bytes, or `None` if they are unusual, have a line break or do not end within the text.
    pub(super) fn scan(&mut self, text: &[u8], nil: &[u8]) -> Option<usize> {
        self.steps.clear();
        self.elements.clear();
        let mut rest = text.strip_prefix(b"[")?;
        loop {
            match spaced(rest) {
                [b']', after @ ..] => return Some(text.len() - after.len()),
                [b'[', after @ ..] => rest = self.scan_step(after, nil)?,
                _ => return None,
            }
        }
    }

    #[inline]
    fn scan_step<'t>(&mut self, text: &'t [u8], nil: &[u8]) -> Option<&'t [u8]> {
        let (verb, rest) = name(spaced(text))?;
        let verb = Verb::named(verb)?;
        let (key, rest) = self.scan_atom(spaced(rest), nil)?;
        let (operand, rest) = match spaced(rest) {
            [b'[', inside @ ..] if verb == Verb::Read => {
                let start = self.elements.len();
                let mut rest = spaced(inside);
                while *rest.first()? != b']' {
                    let (element, after) = self.scan_atom(rest, nil)?;
                    self.elements.push(element);
                    rest = spaced(after);
                }
                (Operand::List(start, self.elements.len()), &rest[1..])
            }
            other => self.scan_atom(other, nil).map(|(value, rest)| (Operand::One(value), rest))?,
        };
        self.steps.push(Parsed { verb, key, operand });
        spaced(rest).strip_prefix(b"]")
    }

    #[inline]
    fn scan_atom<'t>(&mut self, text: &'t [u8], nil: &[u8]) -> Option<(ValueId, &'t [u8])> {
        const MAX_DIGITS: usize = 9;
        let (value, rest) = match text {
            // In Clojure, further digits after a zero are octal.
            [b'0', rest @ ..] => (ValueId::small(0)?, rest),
            [b'1'..=b'9', ..] => {
                let (mut number, mut digits) = (0_i64, 0_usize);
                while digits < MAX_DIGITS
                    && let Some(digit @ b'0'..=b'9') = text.get(digits).copied()
                {
                    number = number * 10 + i64::from(digit - b'0');
                    digits += 1;
                }
                (ValueId::small(number)?, &text[digits..])
            }
            [b'n', ..] => (ValueId::NIL, text.strip_prefix(nil)?),
            _ => {
                let (name, rest) = name(text)?;
                (self.id_of_name(name)?, rest)
            }
        };
        ends_atom(rest).then_some((value, rest))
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

#[inline]
fn spaced(mut text: &[u8]) -> &[u8] {
    while let [b' ' | b',', rest @ ..] = text {
        text = rest;
    }
    text
}

#[inline]
fn ends_atom(rest: &[u8]) -> bool {
    matches!(rest.first(), Some(b' ' | b',' | b']'))
}

/// The content of a keyword or a string of plain letters, and what follows it.
#[inline]
fn name(text: &[u8]) -> Option<(&[u8], &[u8])> {
    let (first, content) = text.split_first()?;
    let is_plain = |byte: &&u8| byte.is_ascii_alphanumeric() || matches!(**byte, b'-' | b'_');
    let (name, rest) = content.split_at(content.iter().take_while(is_plain).count());
    let rest = match *first {
        b'"' => rest.strip_prefix(b"\"")?,
        b':' if !name.is_empty() => rest,
        _ => return None,
    };
    ends_atom(rest).then_some((name, rest))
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
        for (text, nil) in [(json, "null"), (edn, "nil")] {
            assert_eq!(parser.scan(format!("{text}}}").as_bytes(), nil.as_bytes()), Some(text.len()));
            assert_eq!(state(&parser), expected);
            assert!(
                (0..text.len()).all(|cut| parser.scan(&text.as_bytes()[..cut], nil.as_bytes()).is_none())
            );
        }
    }

    #[test]
    fn a_scan_leaves_unusual_values_to_the_parser() {
        for value in ["1.5", "-1", "010", "1N", "1234567890", "nile", ":a/b", "\"a b\"", "1 2", "\n1", "[1]"]
        {
            let text = format!("[[:w :x {value}]]");
            assert_eq!(Parser::default().scan(text.as_bytes(), b"nil"), None, "{value}");
        }
    }
}
