//! The members of all answers of a run. There may be millions, so names and contents are stored once and referred to by number.

use std::ops::Range;
use std::sync::Arc;

use crate::history::calls::{ValueId, Values};
use crate::history::hash::FastMap;
use crate::history::syntax::json::Token;
use crate::history::syntax::recent::Recent;
use crate::history::{Contract, History, Number, Value, Version};

/// The kind of an answer. A member may have different meanings in different kinds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum AnswerKind {
    /// An entry of a snapshot.
    Entry,
    /// The answer to a read, whose members may also describe the answering node.
    Read,
    /// The answer to a write.
    Ack,
}

/// One value that a node returned or acknowledged, with the other members of the answer.
pub struct AnsweredValue {
    /// The index of the operation in [`History::ops`].
    pub place: u32,
    pub kind: AnswerKind,
    /// The node that answered, for [`Answers::name`].
    pub node: u32,
    /// The key, for [`Answers::name`].
    pub key: u32,
    /// The value, once [`Answers::look_up_values`] has been called.
    pub value: ValueId,
    members: Range<u32>,
}

/// The contents of members, and the values of operations.
#[derive(Default)]
pub struct Contents {
    values: Values,
    /// Finds a text without allocating it first.
    texts: FastMap<Box<str>, ValueId>,
    /// The number in each value of the table, if it has one.
    numbers: Vec<Option<Number>>,
}

impl Contents {
    pub fn id(&mut self, value: Value) -> ValueId {
        if let Some(small) = self.values.find(&value).filter(|id| id.as_small().is_some()) {
            return small;
        }
        let id = self.values.intern(value);
        let place = id.raw() as usize;
        if place >= self.numbers.len() {
            self.numbers.resize(place, None);
            self.numbers.push(Number::of_version(&self.values.get(id)));
        }
        id
    }

    fn text_id(&mut self, text: &str) -> ValueId {
        self.texts.get(text).copied().unwrap_or_else(|| {
            let id = self.id(Value::Text(text.into()));
            self.texts.insert(text.into(), id);
            id
        })
    }

    pub fn value(&self, id: ValueId) -> Value {
        self.values.get(id)
    }

    /// See [`Number::of_version`].
    pub fn number(&self, id: ValueId) -> Option<Number> {
        match id.as_small() {
            Some(small) => Some(Number::Int(i64::from(small))),
            None => *self.numbers.get(id.raw() as usize)?,
        }
    }
}

#[derive(Default)]
pub struct Answers {
    /// The indices in [`History::ops`] of the operations that have members.
    pub places: Vec<u32>,
    /// In the order of the history.
    pub shown: Vec<AnsweredValue>,
    /// The kind of answer and the path of each column: `version/clock`.
    pub columns: Vec<(AnswerKind, String)>,
    pub contents: Contents,
    /// The path of a member that is a vector clock.
    pub vector: Option<String>,
    /// Column and content.
    members: Vec<(u32, ValueId)>,
    /// By kind of answer and path.
    column_ids: [FastMap<String, u32>; 3],
    names: Vec<Arc<str>>,
    name_ids: FastMap<Arc<str>, u32>,
    recent_names: Recent,
    /// A buffer for the path of a member.
    path: String,
}

impl Answers {
    /// Adds the recorded members of the completed operation with index `place`.
    pub fn add(&mut self, history: &History, place: usize, fields: Token<'_>) {
        let (op, contract, place) = (&history.ops[place], &history.contract, place as u32);
        self.places.push(place);
        let Some(node) = op.node.as_ref().map(|node| self.name_id(node)) else { return };
        let Some(held) = &op.snapshot else {
            if let Some(key) = op.key.as_ref().filter(|_| !op.value.is_nil()) {
                let kind = if &*op.f == "write" { AnswerKind::Ack } else { AnswerKind::Read };
                self.add_value(contract, (place, kind, node), key, fields);
            }
            return;
        };
        let [entries, reads] = fields.pick(["entries", "reads"]).unwrap_or_default();
        for (by_key, kind) in [(entries, AnswerKind::Entry), (reads, AnswerKind::Read)] {
            for (key, fields) in by_key.members().into_iter().flatten() {
                if let Some((key, _)) = held.get_key_value(&*key) {
                    self.add_value(contract, (place, kind, node), key, fields);
                }
            }
        }
    }

    fn add_value(
        &mut self,
        contract: &Contract,
        (place, kind, node): (u32, AnswerKind, u32),
        key: &Arc<str>,
        fields: Token<'_>,
    ) {
        let first = self.members.len() as u32;
        self.add_members(contract, kind, fields);
        let (key, members) = (self.name_id(key), first..self.members.len() as u32);
        self.shown.push(AnsweredValue { place, kind, node, key, value: ValueId::NIL, members });
    }

    /// Adds each member of `json`, which is at [`Self::path`]. A text such as `9@A` is treated as `[9, "A"]`.
    fn add_members(&mut self, contract: &Contract, kind: AnswerKind, json: Token<'_>) {
        if !self.path.is_empty() && is_vector_clock(json, &contract.nodes) {
            self.vector.get_or_insert_with(|| self.path.clone());
            return;
        }
        let length = self.path.len();
        let mut within = |name: &str, json: Token<'_>| {
            if length > 0 {
                self.path.push('/');
            }
            self.path.push_str(name);
            self.add_members(contract, kind, json);
            self.path.truncate(length);
        };
        if let Some(members) = json.members() {
            return members.for_each(|(name, json)| within(&name, json));
        }
        if let Some(list) = json.items() {
            return list.enumerate().for_each(|(place, json)| within(&place.to_string(), json));
        }
        let content = match json.as_text().as_deref() {
            Some(text) if !text.bytes().any(|byte| byte.is_ascii_digit()) => self.contents.text_id(text),
            Some(text) => match Version::from_text(text) {
                Some(Version { ts, origin }) if contract.nodes.iter().any(|node| **node == *origin) => {
                    within("0", Token::of(ts.to_json().to_string().as_bytes()));
                    return within("1", Token::Plain(origin.as_bytes()));
                }
                // Usually a date alone is no version.
                _ => match is_declared(contract, &self.path).then(|| Number::from_date(text)).flatten() {
                    Some(date) => self.contents.id(Value::Number(date)),
                    None => self.contents.text_id(text),
                },
            },
            None => self.contents.id(json.to_value()),
        };
        let ids = &mut self.column_ids[kind as usize];
        let column = ids.get(&self.path).copied().unwrap_or_else(|| {
            ids.insert(self.path.clone(), self.columns.len() as u32);
            self.columns.push((kind, self.path.clone()));
            self.columns.len() as u32 - 1
        });
        self.members.push((column, content));
    }

    /// Sets [`AnsweredValue::value`]. Until the end of the history it is not known whether an answer shows a set of values.
    pub fn look_up_values(&mut self, history: &History) {
        for shown in &mut self.shown {
            let op = &history.ops[shown.place as usize];
            let held = op.snapshot.as_ref().and_then(|held| held.get(&self.names[shown.key as usize]));
            shown.value = self.contents.id(held.map_or(&op.value, |held| &held.value).clone());
        }
    }

    /// The column and the content of each member.
    pub fn members(&self, shown: &AnsweredValue) -> impl Iterator<Item = (usize, ValueId)> {
        let members = &self.members[shown.members.start as usize..shown.members.end as usize];
        members.iter().map(|(column, content)| (*column as usize, *content))
    }

    /// The content of the member in `column`.
    pub fn member(&self, shown: &AnsweredValue, column: usize) -> Option<ValueId> {
        self.members(shown).find(|(own, _)| *own == column).map(|(_, content)| content)
    }

    /// The name of a node or a key.
    pub fn name(&self, id: u32) -> &Arc<str> {
        &self.names[id as usize]
    }

    fn name_id(&mut self, name: &Arc<str>) -> u32 {
        self.recent_names.id(name.as_bytes(), || {
            self.name_ids.get(name).copied().unwrap_or_else(|| {
                self.name_ids.insert(Arc::clone(name), self.names.len() as u32);
                self.names.push(Arc::clone(name));
                self.names.len() as u32 - 1
            })
        })
    }
}

/// Whether the workload names the member at `path` as the timestamp.
fn is_declared(contract: &Contract, path: &str) -> bool {
    contract
        .version
        .first()
        .is_some_and(|name| name == path || name == path.rsplit('/').next().unwrap_or(path))
}

/// Whether this member of a vector clock belongs to a node: it has the node's name, or one with a number for each life of it.
pub fn names_a_node(name: &str, nodes: &[String]) -> bool {
    let lives = |node: &String| {
        name.strip_prefix(&**node).is_some_and(|life| life.contains(|c: char| c.is_ascii_digit()))
    };
    nodes.iter().any(|node| node == name || lives(node))
}

/// Whether it has a number for each node, or for those that have written so far. No part of it is a version.
fn is_vector_clock(json: Token<'_>, nodes: &[String]) -> bool {
    let is_number = |json: Token<'_>| json.to_json().is_number();
    if let Some(members) = json.members() {
        let mut members = members.peekable();
        return members.peek().is_some()
            && members.all(|(name, json)| names_a_node(&name, nodes) && is_number(json));
    }
    // Two numbers may also be a timestamp and the number of its node.
    json.items().is_some_and(|mut list| nodes.len() > 2 && list.all(is_number))
        && json.items().is_some_and(|list| list.count() == nodes.len())
}
