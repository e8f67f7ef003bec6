//! The steps of all transactions of a history, in flat arrays: 16 bytes a step, however long the list that it read.

use std::ops::Range;

use crate::history::Value;
use crate::history::calls::{ValueId, Values};
use crate::history::hash::FastMap;

/// The most characters of a key or a value in a message.
const MAX_SHOWN: usize = 24;
/// The most elements of a list in a message.
const MAX_ELEMENTS: usize = 8;

/// What a step did.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    Append(ValueId),
    Write(ValueId),
    /// A read whose answer is not known.
    Unanswered,
    /// A read of nil or of an empty list.
    Nothing,
    /// A read of anything but a list.
    Value(ValueId),
    /// A read of so many elements of [`Key::list`].
    Prefix(u32),
    /// A read of another list: an index into [`Steps::strays`].
    Stray(u32),
}

impl Action {
    pub(crate) fn written(self) -> Option<ValueId> {
        match self {
            Action::Append(value) | Action::Write(value) => Some(value),
            _ => None,
        }
    }

    pub(crate) fn is_answer(self) -> bool {
        !matches!(self, Action::Append(_) | Action::Write(_) | Action::Unanswered)
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Step {
    pub(crate) txn: u32,
    pub(crate) key: u32,
    pub(crate) action: Action,
}

#[derive(Clone, Debug)]
pub(crate) struct Key {
    /// The key of the whole operation, an index into [`Steps::scopes`]. Most transactions have none, which is 0.
    pub(crate) scope: u32,
    pub(crate) name: ValueId,
    pub(crate) is_list: bool,
    pub(crate) is_register: bool,
    /// The longest list that was read.
    pub(crate) list: Vec<ValueId>,
    /// The values that were greater than all before them, each with the step that wrote it. Most tests count upwards, and
    /// one table for all keys would not fit the processor's caches.
    pub(super) writes: Vec<(ValueId, u32)>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Steps {
    pub(crate) all: Vec<Step>,
    /// For each transaction, where its steps end.
    pub(crate) ends: Vec<u32>,
    pub(crate) keys: Vec<Key>,
    pub(crate) scopes: Vec<Value>,
    /// The lists that were read and are no prefix of the longest one. A correct store has none.
    pub(crate) strays: Vec<Vec<ValueId>>,
    /// The writes that are not in [`Key::writes`].
    pub(super) other_writes: FastMap<(u32, ValueId), u32>,
    pub(crate) values: Values,
}

impl Steps {
    #[inline]
    pub(crate) fn of(&self, txn: u32) -> Range<u32> {
        let start = txn.checked_sub(1).map_or(0, |before| self.ends[before as usize]);
        start..self.ends[txn as usize]
    }

    #[inline]
    pub(crate) fn get(&self, step: u32) -> Step {
        self.all[step as usize]
    }

    /// The step that wrote or appended a value to a key.
    #[inline]
    pub(crate) fn write_of(&self, key: u32, value: ValueId) -> Option<u32> {
        let rising = &self.keys[key as usize].writes;
        // Where the values of a key count up by one, a value shows its place.
        let guess = value.raw().wrapping_sub(rising.first()?.0.raw());
        if let Some((_, step)) = rising.get(guess as usize).filter(|(found, _)| *found == value) {
            return Some(*step);
        }
        match rising.binary_search_by_key(&value, |(value, _)| *value) {
            Ok(at) => Some(rising[at].1),
            Err(_) => self.other_writes.get(&(key, value)).copied(),
        }
    }

    /// Records that the next step writes a value. Returns false if an earlier one has.
    #[inline]
    pub(super) fn add_write(&mut self, key: u32, value: ValueId) -> bool {
        let (step, rising) = (self.all.len() as u32, &mut self.keys[key as usize].writes);
        if rising.last().is_none_or(|(last, _)| *last < value) {
            rising.push((value, step));
            return true;
        }
        self.write_of(key, value).is_none() && self.other_writes.insert((key, value), step).is_none()
    }

    /// The list that a step read; empty if it read none.
    pub(crate) fn list(&self, step: u32) -> &[ValueId] {
        let Step { key, action, .. } = self.get(step);
        match action {
            Action::Prefix(length) => &self.keys[key as usize].list[..length as usize],
            Action::Stray(stray) => &self.strays[stray as usize],
            _ => &[],
        }
    }

    pub(crate) fn show_value(&self, value: ValueId) -> String {
        if value == ValueId::NIL { "nil".to_owned() } else { shortened(&self.values.get(value).to_string()) }
    }

    pub(crate) fn show_key(&self, key: u32) -> String {
        let Key { scope, name, .. } = self.keys[key as usize];
        let name = shortened(&self.values.get(name).plain());
        match self.scopes.get(scope as usize).filter(|scope| !scope.is_nil()) {
            Some(scope) => format!("{}/{name}", shortened(&scope.plain())),
            // A bare number would look like a value: "appended 9 to 9".
            None if name.starts_with(|first: char| first.is_ascii_digit()) => format!("key {name}"),
            None => name,
        }
    }

    /// A key that nobody wrote is of the same kind as the others.
    fn shows_as_list(&self, key: u32) -> bool {
        !self.keys[key as usize].is_register && self.keys.iter().any(|key| key.is_list)
    }

    /// The key of a step with what was read or written: `x=[1 2]`. Of a long list the end is shown, which is the newest.
    pub(crate) fn show_pair(&self, step: u32) -> String {
        let Step { key, action, .. } = self.get(step);
        let value = match action {
            Action::Append(value) | Action::Write(value) | Action::Value(value) => self.show_value(value),
            Action::Unanswered => "?".to_owned(),
            Action::Nothing if !self.shows_as_list(key) => "nil".to_owned(),
            Action::Nothing | Action::Prefix(_) | Action::Stray(_) => {
                let list = self.list(step);
                let hidden = list.len().saturating_sub(MAX_ELEMENTS);
                let shown: Vec<String> = list[hidden..].iter().map(|value| self.show_value(*value)).collect();
                let more = if hidden > 0 { format!("({hidden} more) ") } else { String::new() };
                format!("[{more}{}]", shown.join(" "))
            }
        };
        format!("{}={value}", self.show_key(key))
    }

    /// A step in words: `read x=[1 2]`, `appended 3 to x`, `wrote y=4`.
    pub(crate) fn show(&self, step: u32) -> String {
        let Step { key, action, .. } = self.get(step);
        match action {
            Action::Append(value) => format!("appended {} to {}", self.show_value(value), self.show_key(key)),
            Action::Write(_) => format!("wrote {}", self.show_pair(step)),
            _ => format!("read {}", self.show_pair(step)),
        }
    }
}

/// The text on one line, and cut if it is long.
pub(super) fn shortened(text: &str) -> String {
    let visible = |letter: char| if letter.is_control() { char::REPLACEMENT_CHARACTER } else { letter };
    let kept: String = text.chars().take(MAX_SHOWN).map(visible).collect();
    if text.chars().nth(MAX_SHOWN).is_some() { kept + "..." } else { kept }
}
