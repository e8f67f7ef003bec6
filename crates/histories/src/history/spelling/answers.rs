//! The members of all answers of a run. There may be millions, so names and contents are stored once and referred to by number.

use crate::history::calls::{ValueId, Values};
use crate::history::hash::FastMap;
use crate::history::syntax::json::Token;
use crate::history::{Contract, History, Name, Number, Value, Version};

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
#[derive(Clone, Copy)]
pub struct AnsweredValue {
    /// The index of the operation in [`History::ops`].
    pub row: u32,
    pub key: Name,
    /// The index of its first member in [`Answers::members`].
    first: u32,
    /// Its index in [`Answers::shapes`].
    shape: u32,
}

/// The contents of members.
#[derive(Default)]
pub struct Contents {
    values: Values,
    /// Finds a text without allocating it first.
    texts: FastMap<Box<str>, ValueId>,
    /// The number in each value of the table, if it has one.
    numbers: Vec<Option<Number>>,
}

impl Contents {
    fn id(&mut self, value: Value) -> ValueId {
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
    /// In the order of the history.
    pub shown: Vec<AnsweredValue>,
    /// The kind of answer and the path of each column: `version/clock`.
    pub columns: Vec<(AnswerKind, String)>,
    pub contents: Contents,
    /// The path of a member that is a vector clock.
    pub vector: Option<String>,
    /// The contents of the members of all answers.
    members: Vec<ValueId>,
    /// The columns of an answer's members. Most answers have the same.
    shapes: Vec<Box<[u32]>>,
    shape_ids: FastMap<Box<[u32]>, u32>,
    /// By kind of answer and path.
    column_ids: [FastMap<String, u32>; 3],
    /// Buffers for the shape of an answer and the path of a member.
    shape: Vec<u32>,
    path: String,
}

impl Answers {
    /// Adds the recorded members of the completed operation in `row`.
    pub fn add(&mut self, history: &History, row: usize, fields: Token<'_>) {
        let (op, contract, count) = (&history.ops[row], &history.contract, self.shown.len());
        match (op.node, op.snapshot(), op.key) {
            (Some(_), Some(_), _) => {
                let [entries, reads] = fields.pick(["entries", "reads"]).unwrap_or_default();
                for (by_key, kind) in [(entries, AnswerKind::Entry), (reads, AnswerKind::Read)] {
                    for (key, fields) in by_key.members().into_iter().flatten() {
                        self.add_members(contract, kind, fields);
                        self.end_value(row, Name::new(&key));
                    }
                }
            }
            (Some(_), None, Some(key)) if !op.value.is_nil() => {
                let kind = if op.f == Name::WRITE { AnswerKind::Ack } else { AnswerKind::Read };
                self.add_members(contract, kind, fields);
                self.end_value(row, key);
            }
            _ => {}
        }
        // The operation is listed even so, as it loses its recorded version like all that have members.
        if self.shown.len() == count {
            self.end_value(row, Name::EMPTY);
        }
    }

    /// Makes one value of the members that were added since the last one.
    fn end_value(&mut self, row: usize, key: Name) {
        let shape = self.shape_ids.get(&self.shape[..]).copied().unwrap_or_else(|| {
            self.shape_ids.insert(self.shape[..].into(), self.shapes.len() as u32);
            self.shapes.push(self.shape[..].into());
            self.shapes.len() as u32 - 1
        });
        let first = (self.members.len() - self.shape.len()) as u32;
        self.shown.push(AnsweredValue { row: row as u32, key, first, shape });
        self.shape.clear();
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
        self.shape.push(column);
        self.members.push(content);
    }

    /// `None` if it has no members.
    pub fn kind(&self, shown: &AnsweredValue) -> Option<AnswerKind> {
        Some(self.columns[*self.shapes[shown.shape as usize].first()? as usize].0)
    }

    /// The column and the content of each member.
    pub fn members(&self, shown: &AnsweredValue) -> impl Iterator<Item = (usize, ValueId)> {
        let columns = self.shapes[shown.shape as usize].iter().map(|column| *column as usize);
        columns.zip(self.members[shown.first as usize..].iter().copied())
    }

    /// The content of the member in `column`.
    pub fn member(&self, shown: &AnsweredValue, column: usize) -> Option<ValueId> {
        self.members(shown).find(|(own, _)| *own == column).map(|(_, content)| content)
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
    let is_number = |json: Token<'_>| matches!(json, Token::Int(_)) || json.to_json().is_number();
    if let Some(members) = json.members() {
        let mut members = members.peekable();
        return members.peek().is_some()
            && members.all(|(name, json)| names_a_node(&name, nodes) && is_number(json));
    }
    // Two numbers may also be a timestamp and the number of its node.
    json.items().is_some_and(|mut list| nodes.len() > 2 && list.all(is_number))
        && json.items().is_some_and(|list| list.count() == nodes.len())
}
