//! Builds [`Steps`] from the invocations and completions of transactions, and refuses what cannot be judged.

use serde_json::Value as Json;

use super::parse::{Operand, Parsed, Parser, Verb};
use super::steps::{Action, Key, Step, Steps};
use crate::history::Value;
use crate::history::calls::ValueId;
use crate::history::hash::FastMap;
use crate::history::syntax::strings::Dialect;

/// Ids of transactions and steps must fit a [`ValueId::small`], and twice as many vertices must fit 32 bits.
const MAX_STEPS: usize = 1 << 30;

/// Why a transaction was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    Malformed,
    /// The history may be a good one, but its reads do not show who wrote what they found.
    Unsuitable,
}

#[derive(Default)]
pub(crate) struct Decoder {
    steps: Steps,
    parser: Parser,
    key_ids: FastMap<(u32, ValueId), u32>,
    /// Whether the parser has the steps of the current event, whose value is then not looked at.
    pub(crate) scanned: bool,
    pub(crate) refusal: Option<Refusal>,
}

impl Decoder {
    /// Tries to take the steps of the current event from the text. Returns their length in bytes.
    #[inline]
    pub(crate) fn scan(&mut self, text: &[u8], dialect: Dialect) -> Option<usize> {
        let length = self.parser.scan(text, dialect);
        self.scanned = length.is_some();
        length
    }

    #[cold]
    fn refuse(&mut self, refusal: Refusal, why: String) -> String {
        self.refusal = Some(refusal);
        why
    }

    /// Adds a transaction, invoked as `f` on the key `scope`, and returns its id.
    pub(crate) fn invoke(&mut self, f: &str, scope: u32, value: &Json) -> Result<u32, String> {
        if !std::mem::take(&mut self.scanned) {
            let refusal =
                if f == "txn" && !value.is_null() { Refusal::Malformed } else { Refusal::Unsuitable };
            self.parser.take(value).map_err(|why| self.refuse(refusal, why))?;
        }
        if self.parser.steps.is_empty() && f != "txn" {
            return Err(self.refuse(Refusal::Unsuitable, format!("expected a transaction, found a {f}")));
        }
        if self.steps.all.len().max(self.steps.ends.len()) + self.parser.steps.len() >= MAX_STEPS {
            return Err(
                self.refuse(Refusal::Malformed, format!("more steps than can be checked ({MAX_STEPS})"))
            );
        }
        let txn = self.steps.ends.len() as u32;
        for at in 0..self.parser.steps.len() {
            let Parsed { verb, key, operand } = self.parser.steps[at];
            let key = self.key(scope, key);
            let action = match (verb, operand) {
                (Verb::Read, _) => Action::Unanswered,
                (Verb::Append, Operand::One(value)) => Action::Append(value),
                (Verb::Write, Operand::One(value)) if value != ValueId::NIL => Action::Write(value),
                _ => {
                    let why = "expected a write of a value that is neither nil nor a list";
                    return Err(self.refuse(Refusal::Unsuitable, why.to_owned()));
                }
            };
            if let Some(value) = action.written() {
                self.write(key, verb, value)?;
            }
            self.steps.all.push(Step { txn, key, action });
        }
        self.steps.ends.push(self.steps.all.len() as u32);
        Ok(txn)
    }

    fn key(&mut self, scope: u32, name: ValueId) -> u32 {
        let keys = &mut self.steps.keys;
        *self.key_ids.entry((scope, name)).or_insert_with(|| {
            keys.push(Key {
                scope,
                name,
                is_list: false,
                is_register: false,
                list: Vec::new(),
                writes: Vec::new(),
            });
            keys.len() as u32 - 1
        })
    }

    /// Records that the next step writes or appends `value`.
    fn write(&mut self, key: u32, verb: Verb, value: ValueId) -> Result<(), String> {
        let known = &mut self.steps.keys[key as usize];
        known.is_list |= verb == Verb::Append;
        known.is_register |= verb == Verb::Write;
        let (name, is_both) = (known.name, known.is_list && known.is_register);
        let is_repeated = !self.steps.add_write(key, value);
        if !is_both && !is_repeated {
            return Ok(());
        }
        let (name, value) = (self.parser.values.get(name).plain(), self.parser.values.get(value));
        let unique = "expected each value once for a key, so that a read shows who wrote it";
        let why = match (is_both, verb) {
            (true, _) => format!("{name} is written and appended to: expected only one of the two"),
            (_, Verb::Append) => format!("{value} is appended to {name} twice: {unique}"),
            _ => format!("{value} is written to {name} twice: {unique}"),
        };
        Err(self.refuse(Refusal::Unsuitable, why))
    }

    /// Takes what the reads of a committed transaction found. A completion with nil does not say.
    pub(crate) fn complete(&mut self, txn: u32, value: &Json) -> Result<(), String> {
        if !std::mem::take(&mut self.scanned) {
            if value.is_null() {
                return Ok(());
            }
            self.parser.take(value).map_err(|why| self.refuse(Refusal::Malformed, why))?;
        }
        let invoked = self.steps.of(txn);
        if invoked.len() != self.parser.steps.len() {
            let (asked, answered) = (invoked.len(), self.parser.steps.len());
            let why = format!("expected as many steps as were invoked, {asked}, found {answered}");
            return Err(self.refuse(Refusal::Malformed, why));
        }
        for (at, step) in invoked.enumerate() {
            let Parsed { verb, key: name, operand } = self.parser.steps[at];
            let Step { key, action, .. } = self.steps.get(step);
            let is_same = match action {
                Action::Append(value) => verb == Verb::Append && operand == Operand::One(value),
                Action::Write(value) => verb == Verb::Write && operand == Operand::One(value),
                _ => verb == Verb::Read,
            };
            if !is_same || self.steps.keys[key as usize].name != name {
                let why = format!("step {} differs from its invocation: expected the same steps", at + 1);
                return Err(self.refuse(Refusal::Malformed, why));
            }
            if verb == Verb::Read {
                self.steps.all[step as usize].action = self.answer(key, operand);
            }
        }
        Ok(())
    }

    fn answer(&mut self, key: u32, operand: Operand) -> Action {
        let read = match operand {
            Operand::One(value) if value == ValueId::NIL => return Action::Nothing,
            Operand::One(value) => return Action::Value(value),
            Operand::List(start, end) if start == end => return Action::Nothing,
            Operand::List(start, end) => &self.parser.elements[start..end],
        };
        let list = &mut self.steps.keys[key as usize].list;
        let shared = list.len().min(read.len());
        if list[..shared] == read[..shared] {
            list.extend_from_slice(&read[shared..]);
            return Action::Prefix(read.len() as u32);
        }
        self.steps.strays.push(read.to_vec());
        Action::Stray(self.steps.strays.len() as u32 - 1)
    }

    /// `scopes`: the keys of the operations.
    pub(crate) fn finish(self, scopes: Vec<Value>) -> Steps {
        let mut steps = Steps { scopes, values: self.parser.values, ..self.steps };
        if !steps.strays.is_empty() {
            prefer_longest(&mut steps);
        }
        steps
    }
}

/// Makes the longest read of each key its list, also where an earlier read contradicts it. Of several it
/// takes the one that was invoked first, so that the order in which they were decoded does not matter.
fn prefer_longest(steps: &mut Steps) {
    let Steps { all, keys, strays, .. } = steps;
    let mut replaced: FastMap<u32, Vec<ValueId>> = FastMap::default();
    let mut is_read_whole = vec![false; keys.len()];
    for step in all.iter() {
        let (list, is_read) = (&mut keys[step.key as usize].list, &mut is_read_whole[step.key as usize]);
        match step.action {
            Action::Prefix(length) => *is_read |= length as usize == list.len(),
            Action::Stray(stray) if strays[stray as usize].len() >= list.len() + usize::from(*is_read) => {
                let first = std::mem::replace(list, strays[stray as usize].clone());
                replaced.entry(step.key).or_insert(first);
                *is_read = true;
            }
            _ => {}
        }
    }
    for step in all.iter_mut() {
        let (Some(first), list) = (replaced.get(&step.key), &keys[step.key as usize].list) else { continue };
        match step.action {
            Action::Prefix(length) if !list.starts_with(&first[..length as usize]) => {
                step.action = Action::Stray(strays.len() as u32);
                strays.push(first[..length as usize].to_vec());
            }
            Action::Stray(stray) if list.starts_with(&strays[stray as usize]) => {
                step.action = Action::Prefix(strays[stray as usize].len() as u32);
            }
            _ => {}
        }
    }
}
