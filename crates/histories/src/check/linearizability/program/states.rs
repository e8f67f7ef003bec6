//! The states of a model that is a program, interned by their canonical JSON.
//!
//! A step may have several next states. The search knows only one, so a set of the model's states is a state of its own
//! (the powerset construction).

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::rc::Rc;

use serde_json::value::RawValue;

use crate::check::machine::NONE;
use crate::history::hash::{FastMap, FastSet};

const MAX_BYTES: usize = 1 << 20;
const MAX_DEPTH: usize = 100;
/// From this size on, only few states can be kept.
const LARGE_BYTES: usize = 1 << 16;
/// What a state takes besides its content.
const OVERHEAD_BYTES: usize = 96;

enum State {
    One(Rc<str>),
    /// At least two of the others, sorted.
    Several(Rc<[u32]>),
    Forgotten,
}

#[derive(Default)]
pub(super) struct States {
    all: Vec<State>,
    by_text: FastMap<Rc<str>, u32>,
    by_members: FastMap<Rc<[u32]>, u32>,
    pub(super) bytes: usize,
    pub(super) has_large: bool,
    /// Whether any is a set.
    pub(super) has_sets: bool,
}

impl States {
    /// # Errors
    /// What is wrong with the state, as an object: `a state of …`.
    pub(super) fn intern(&mut self, json: &RawValue) -> Result<u32, String> {
        if let Some(known) = self.by_text.get(json.get()) {
            return Ok(*known);
        }
        let mut text = String::with_capacity(json.get().len());
        canonical(json.get(), MAX_DEPTH, &mut text)?;
        if text.len() > MAX_BYTES {
            return Err(format!("a state of {} bytes; expected at most {MAX_BYTES}", text.len()));
        }
        if let Some(known) = self.by_text.get(text.as_str()) {
            return Ok(*known);
        }
        let text: Rc<str> = text.into();
        let id = self.add(State::One(text.clone()), text.len());
        self.by_text.insert(text, id);
        Ok(id)
    }

    /// The state that stands for any of these states of the model; [`NONE`] if there are none.
    pub(super) fn any_of(&mut self, members: &mut Vec<u32>) -> u32 {
        members.sort_unstable();
        members.dedup();
        match members[..] {
            [] => NONE,
            [one] => one,
            _ => self.by_members.get(&members[..]).copied().unwrap_or_else(|| {
                let members: Rc<[u32]> = members[..].into();
                let id = self.add(State::Several(members.clone()), size_of_val(&*members));
                self.by_members.insert(members, id);
                self.has_sets = true;
                id
            }),
        }
    }

    fn add(&mut self, state: State, bytes: usize) -> u32 {
        self.bytes += bytes + OVERHEAD_BYTES;
        self.has_large |= bytes >= LARGE_BYTES;
        self.all.push(state);
        self.all.len() as u32 - 1
    }

    /// The states of the model that a state stands for.
    pub(super) fn members<'a>(&'a self, state: &'a u32) -> &'a [u32] {
        match self.all.get(*state as usize) {
            Some(State::One(_)) => std::slice::from_ref(state),
            Some(State::Several(members)) => members,
            Some(State::Forgotten) | None => &[],
        }
    }

    /// The JSON of a state of the model; empty for any other.
    pub(super) fn text(&self, state: u32) -> &str {
        match self.all.get(state as usize) {
            Some(State::One(text)) => text,
            _ => "",
        }
    }

    /// The length of the JSON of all that a state stands for.
    pub(super) fn size(&self, state: u32) -> usize {
        self.members(&state).iter().map(|member| self.text(*member).len()).sum()
    }

    pub(super) fn show(&self, state: u32) -> String {
        self.members(&state).iter().map(|member| self.text(*member)).collect::<Vec<_>>().join(" or ")
    }

    /// Forgets all other states. These keep their numbers.
    pub(super) fn keep_only(&mut self, live: &[u32]) {
        let kept: FastSet<u32> =
            live.iter().flat_map(|state| self.members(state)).chain(live).copied().collect();
        self.bytes = 0;
        let mut stays = |id: u32, bytes: usize| {
            match kept.contains(&id) {
                true => self.bytes += bytes + OVERHEAD_BYTES,
                false => self.all[id as usize] = State::Forgotten,
            }
            kept.contains(&id)
        };
        self.by_text.retain(|text, id| stays(*id, text.len()));
        self.by_members.retain(|members, id| stays(*id, size_of_val(&**members)));
    }
}

/// Writes valid JSON so that equal values have equal texts. The values of histories would not do: they round integers
/// beyond 64 bits, which a model may well use as sets of bits.
fn canonical(json: &str, depth: usize, out: &mut String) -> Result<(), String> {
    let unreadable = |error: serde_json::Error| format!("a state that cannot be read ({error})");
    match json.as_bytes().first() {
        Some(b'[' | b'{') if depth == 0 => {
            return Err(format!("a state that is nested more than {MAX_DEPTH} deep"));
        }
        Some(b'[') => {
            out.push('[');
            let items: Vec<&RawValue> = serde_json::from_str(json).map_err(unreadable)?;
            for (at, item) in items.into_iter().enumerate() {
                out.extend((at > 0).then_some(','));
                canonical(item.get(), depth - 1, out)?;
            }
            out.push(']');
        }
        Some(b'{') => {
            out.push('{');
            let members: BTreeMap<String, &RawValue> = serde_json::from_str(json).map_err(unreadable)?;
            for (at, (name, member)) in members.into_iter().enumerate() {
                out.extend((at > 0).then_some(','));
                let _ = write!(out, "{}:", serde_json::Value::String(name));
                canonical(member.get(), depth - 1, out)?;
            }
            out.push('}');
        }
        Some(b'"') if json.contains('\\') => {
            let text: serde_json::Value = serde_json::from_str(json).map_err(unreadable)?;
            let _ = write!(out, "{text}");
        }
        Some(b'-' | b'0'..=b'9') if json == "-0" || json.contains(['.', 'e', 'E']) => {
            let number = json.parse::<f64>().ok().filter(|number| number.is_finite());
            // Adding zero removes the sign of a negative zero.
            let _ = match number.ok_or("a state with a number that is too large for a float")? + 0.0 {
                whole if whole.fract() == 0.0 && whole.abs() < 1e18 => write!(out, "{}", whole as i64),
                number => write!(out, "{number:?}"),
            };
        }
        _ => out.push_str(json),
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn states_are_equal_as_json() {
        let mut states = States::default();
        let mut id = |text: &str| states.intern(serde_json::from_str(text).unwrap()).unwrap();
        assert_eq!(id(r#"{"b": [1.0, -0.0], "a": "\u00e9"}"#), id(r#"{"a":"é","b":[1,0]}"#));
        assert_eq!(id("2.50"), id("25e-1"));
        assert_ne!(id("[1,2]"), id("[2,1]"));
        assert_ne!(id("1"), id("\"1\""));
        let large = id("1267650600228229401496703205377");
        assert_ne!(large, id("1267650600228229401496703205376"));
        assert_eq!(states.text(large), "1267650600228229401496703205377");
    }

    #[test]
    fn a_set_keeps_its_members_alive() {
        let mut states = States::default();
        let [a, b, c] =
            ["1", "2", "3"].map(|text| states.intern(serde_json::from_str(text).unwrap()).unwrap());
        let set = states.any_of(&mut vec![b, a, b]);
        states.keep_only(&[set]);
        assert_eq!((states.show(set).as_str(), states.members(&c)), ("1 or 2", &[][..]));
        assert_eq!(states.any_of(&mut vec![a, b]), set);
    }
}
