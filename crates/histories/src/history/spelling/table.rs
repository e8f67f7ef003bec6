//! Statistics about the members of answers in a run.

use std::collections::BTreeSet;

use serde_json::Value as Json;

use super::names::Name;
use crate::history::hash::FastMap;
use crate::history::{History, Number, Op, Value, Version};

/// The most different origins that are counted; there are fewer nodes.
const MAX_ORIGINS: usize = 64;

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
pub struct AnsweredValue<'h> {
    /// The index of the operation in [`History::ops`].
    pub place: usize,
    /// The operation.
    pub op: &'h Op,
    /// The kind of answer.
    pub kind: AnswerKind,
    /// The node that answered.
    pub node: &'h str,
    pub key: &'h str,
    pub value: &'h Value,
    /// The members: column and content.
    pub members: Vec<(usize, Value)>,
}

/// A member of answers of one kind.
pub struct Column {
    /// The kind of answer.
    pub kind: AnswerKind,
    /// Its path: `version/clock`.
    pub path: String,
    /// The possible meanings of its name.
    pub name: Name,
    /// Statistics of its numbers.
    pub numbers: Numbers,
    /// Statistics of its values as node names.
    pub texts: Texts,
}

/// Statistics of the numbers in a column.
#[derive(Default)]
pub struct Numbers {
    /// How often a node returned a value again with the same number.
    pub same: u32,
    /// How often the node had accepted a write in between, so that its clock had advanced.
    pub kept: u32,
    /// How often a node returned a value again with another number.
    pub changed: u32,
    /// How often a node returned a new value of a key with a greater number.
    pub rose: u32,
    /// The same with a smaller number.
    pub fell: u32,
    /// How many answers with several entries had one number for all of them, and how many had different ones.
    pub shared: [u32; 2],
    /// How often it was equal to the value itself.
    pub echoed: u32,
    /// The least and the greatest number.
    pub range: Option<(Number, Number)>,
    /// For each node the invocation time (s) and the number of its first and last write.
    by_node: FastMap<String, [(f64, f64); 2]>,
}

/// Statistics of a column's values as node names.
#[derive(Default)]
pub struct Texts {
    /// All different values.
    pub all: BTreeSet<Value>,
    /// The column's value for values that were written at the answering node.
    own: FastMap<String, Value>,
    /// The column's values for values that were written at another node, with their number.
    foreign: FastMap<(String, Value), u32>,
}

impl Numbers {
    fn add(&mut self, number: Number, written: Option<(&str, f64)>) {
        let (least, greatest) = self.range.unwrap_or((number, number));
        self.range = Some((least.min(number), greatest.max(number)));
        let Some((node, asked_s)) = written else { return };
        let point = (asked_s, number.as_f64());
        match self.by_node.get_mut(node) {
            None => {
                self.by_node.insert(node.to_owned(), [point, point]);
            }
            Some([first, last]) => {
                *first = if point.0 < first.0 { point } else { *first };
                *last = if point.0 > last.0 { point } else { *last };
            }
        }
    }

    /// Whether all numbers are equal.
    pub fn is_constant(&self) -> bool {
        self.range.is_some_and(|(least, greatest)| least == greatest)
    }

    /// Whether the numbers follow the time of day, in s, ms, µs or ns since 1970 or as the digits of a date. A logical clock
    /// that was only initialised with that time does not.
    pub fn is_time_of_day(&self) -> bool {
        const SINCE_1970: f64 = 1e9;
        const DATES: std::ops::Range<f64> = 2e13..2.1e13;
        if self.range.is_some_and(|(_, greatest)| DATES.contains(&greatest.as_f64())) {
            return true;
        }
        if self.range.is_none_or(|(_, greatest)| greatest.as_f64() < SINCE_1970) {
            return false;
        }
        let goes = |[first, last]: &[(f64, f64); 2]| {
            let (took_s, grew) = (last.0 - first.0, last.1 - first.1);
            let goes = |unit: f64| (grew - took_s * unit).abs() <= (0.03 * took_s * unit).max(1.5);
            [1.0, 1e3, 1e6, 1e9].into_iter().any(|unit| last.1 >= SINCE_1970 * unit && goes(unit))
        };
        // Shorter periods are not meaningful.
        self.by_node.values().filter(|[first, last]| last.0 - first.0 >= 1.0).all(goes)
    }
}

impl Texts {
    /// The name of `node` in versions.
    pub fn name_of(&self, node: &str) -> Value {
        let text = Value::Text(node.into());
        match self.all.contains(&text) {
            true => text,
            false => self.own.get(node).cloned().unwrap_or(text),
        }
    }

    /// Whether the column has the answering node instead of the origin: its value is then the same for values that
    /// were written elsewhere.
    pub fn name_the_answering(&self, nodes: &[String]) -> bool {
        // Only nodes that take no writes have it, such as followers, and nothing shows whom it names.
        if self.own.is_empty() && !self.all.iter().any(|text| nodes.contains(&text.plain())) {
            return true;
        }
        let (mut answering, mut all) = (0, 0);
        for ((node, text), count) in &self.foreign {
            let is_own = self.own.get(node).map_or_else(|| text.plain() == *node, |own| own == text);
            answering += if is_own { *count } else { 0 };
            all += count;
        }
        answering * 2 > all
    }
}

/// The acknowledged writes of each node: the end of each, and the latest invocation among those that ended by then.
struct AcceptedWrites<'h>(FastMap<&'h str, Vec<(u64, u64)>>);

impl<'h> AcceptedWrites<'h> {
    fn new(history: &'h History) -> Self {
        let mut accepted: FastMap<&str, Vec<(u64, u64)>> = FastMap::default();
        for op in history.ops.iter().filter(|op| &*op.f == "write" && op.is_ok()) {
            if let Some(node) = &op.node {
                accepted.entry(node).or_default().push((op.end_ns(), op.invoked_ns));
            }
        }
        for writes in accepted.values_mut() {
            writes.sort_unstable();
            let mut latest = 0;
            for (_, began) in writes {
                latest = latest.max(*began);
                *began = latest;
            }
        }
        AcceptedWrites(accepted)
    }

    /// Whether `node` received and acknowledged a write between these times.
    fn between(&self, node: &str, from_ns: u64, until_ns: u64) -> bool {
        let Some(writes) = self.0.get(node) else { return false };
        let ended = writes.partition_point(|(ended, _)| *ended < until_ns);
        ended > 0 && writes[ended - 1].1 > from_ns
    }
}

/// All answers of a run, with statistics of their members.
pub struct AnswerTable<'h> {
    /// One for each member and kind of answer.
    pub columns: Vec<Column>,
    /// In the order of the history.
    pub shown: Vec<AnsweredValue<'h>>,
    /// The path of a member that is a vector clock.
    pub vector: Option<String>,
}

impl<'h> AnswerTable<'h> {
    /// Analyses the answers: index of the operation and members.
    pub fn new(history: &'h History, answers: &'h [(usize, Json)]) -> Self {
        let mut table = AnswerTable { columns: Vec::new(), shown: Vec::new(), vector: None };
        let mut ids: FastMap<AnswerKind, FastMap<String, usize>> = FastMap::default();
        let declared = history.contract.version.first();
        let is_declared = |path: &str| {
            declared.is_some_and(|name| name == path || name == path.rsplit('/').next().unwrap_or(path))
        };
        for (place, fields) in answers {
            let op = &history.ops[*place];
            let Some(node) = op.node.as_deref() else { continue };
            let mut add = |kind, key: &'h str, value: &'h Value, fields: &'h Json| {
                let mut members = Vec::new();
                let ids = ids.entry(kind).or_default();
                let nodes = &history.contract.nodes;
                each(fields, nodes, &mut String::new(), &mut |path, content| {
                    let Some(content) = content else {
                        table.vector.get_or_insert_with(|| path.to_owned());
                        return;
                    };
                    // Usually a date alone is no version.
                    let date = match &content {
                        Value::Text(text) if is_declared(path) => Number::from_date(text),
                        _ => None,
                    };
                    let content = date.map_or(content, Value::Number);
                    let id = ids.get(path).copied().unwrap_or_else(|| {
                        ids.insert(path.to_owned(), table.columns.len());
                        table.columns.push(Column::new(kind, path));
                        table.columns.len() - 1
                    });
                    members.push((id, content));
                });
                table.shown.push(AnsweredValue { place: *place, op, kind, node, key, value, members });
            };
            let Some(held) = &op.snapshot else {
                if let Some(key) = op.key.as_deref().filter(|_| !op.value.is_nil()) {
                    add(
                        if &*op.f == "write" { AnswerKind::Ack } else { AnswerKind::Read },
                        key,
                        &op.value,
                        fields,
                    );
                }
                continue;
            };
            for (name, kind) in [("entries", AnswerKind::Entry), ("reads", AnswerKind::Read)] {
                for (key, fields) in fields.get(name).and_then(Json::as_object).into_iter().flatten() {
                    if let Some((key, held)) = held.get_key_value(key.as_str()) {
                        add(kind, key, &held.value, fields);
                    }
                }
            }
        }
        table.add_statistics(history);
        table
    }

    fn count_shared_numbers(&mut self) {
        for answer in self.shown.chunk_by(|one, next| one.place == next.place) {
            let mut ranges: FastMap<usize, (u32, Number, Number)> = FastMap::default();
            let entries = answer.iter().filter(|shown| shown.kind == AnswerKind::Entry);
            for (id, content) in entries.flat_map(|shown| &shown.members) {
                let Some(number) = Number::of_version(content) else { continue };
                let (count, least, greatest) = ranges.entry(*id).or_insert((0, number, number));
                (*count, *least, *greatest) = (*count + 1, number.min(*least), number.max(*greatest));
            }
            for (id, (_, least, greatest)) in ranges.into_iter().filter(|(_, (count, ..))| *count > 1) {
                self.columns[id].numbers.shared[usize::from(least != greatest)] += 1;
            }
        }
    }

    /// Whether a member is about the answering node: all entries of a snapshot have the same number. A clock that never
    /// advances also gives them one number, but that is the only one in the run.
    pub fn is_about_the_node(&self, column: &Column) -> bool {
        let of_that_name = || self.columns.iter().filter(|other| other.path == column.path);
        let is_shared = |other: &Column| other.numbers.shared[0] > other.numbers.shared[1];
        let varies = |other: &Column| other.numbers.range.is_some_and(|(least, greatest)| least < greatest);
        of_that_name().any(is_shared) && of_that_name().any(varies)
    }

    fn add_statistics(&mut self, history: &'h History) {
        let accepted = AcceptedWrites::new(history);
        let writes = history.ops.iter().filter(|op| &*op.f == "write");
        let written: FastMap<&Value, &Op> = writes.map(|op| (&op.value, op)).collect();
        self.count_shared_numbers();
        let mut last: FastMap<(&str, &str, usize), (&Value, Number, u64)> = FastMap::default();
        for shown in &self.shown {
            let writer = written.get(shown.value).and_then(|op| Some((op.node.as_deref()?, op.invoked_ns)));
            for (id, content) in &shown.members {
                let column = &mut self.columns[*id];
                if column.name.origin.is_some() {
                    column.texts.add(shown, content, writer.map(|(node, _)| node));
                }
                let Some(number) = Number::of_version(content) else { continue };
                // The answer may have it as a text.
                column.numbers.echoed += u32::from(Value::Number(number) == *shown.value);
                column.numbers.add(number, writer.map(|(node, asked_ns)| (node, asked_ns as f64 / 1e9)));
                let now = (shown.value, number, shown.op.end_ns());
                let Some((value, before, answered_ns)) = last.insert((shown.node, shown.key, *id), now)
                else {
                    continue;
                };
                let numbers = &mut column.numbers;
                if value != shown.value {
                    numbers.rose += u32::from(number > before);
                    numbers.fell += u32::from(number < before);
                } else if number == before {
                    numbers.same += 1;
                    let moved = accepted.between(shown.node, answered_ns, shown.op.invoked_ns);
                    numbers.kept += u32::from(moved);
                } else {
                    numbers.changed += 1;
                }
            }
        }
    }
}

impl Column {
    fn new(kind: AnswerKind, path: &str) -> Self {
        let name = Name::of(path);
        Column { kind, path: path.to_owned(), name, numbers: Numbers::default(), texts: Texts::default() }
    }
}

impl Texts {
    fn add(&mut self, shown: &AnsweredValue<'_>, content: &Value, writer: Option<&str>) {
        if content.is_nil() || self.all.len() > MAX_ORIGINS {
            return;
        }
        if !self.all.contains(content) {
            self.all.insert(content.clone());
        }
        match writer {
            Some(writer) if writer != shown.node => {
                *self.foreign.entry((shown.node.to_owned(), content.clone())).or_default() += 1;
            }
            Some(_) if !self.own.contains_key(shown.node) => {
                self.own.insert(shown.node.to_owned(), content.clone());
            }
            _ => {}
        }
    }
}

/// Whether this member of a vector clock belongs to a node: it has the node's name, or one with a number for each life of it.
pub fn names_a_node(name: &str, nodes: &[String]) -> bool {
    let lives = |node: &String| {
        name.strip_prefix(&**node).is_some_and(|life| life.contains(|c: char| c.is_ascii_digit()))
    };
    nodes.iter().any(|node| node == name || lives(node))
}

/// Whether it has a number for each node, or for those that have written so far. No part of it is a version.
fn is_vector_clock(json: &Json, nodes: &[String]) -> bool {
    match json {
        Json::Object(members) => {
            !members.is_empty()
                && members.iter().all(|(name, json)| names_a_node(name, nodes) && json.is_number())
        }
        // Two numbers may also be a timestamp and the number of its node.
        Json::Array(list) => list.len() > 2 && list.len() == nodes.len() && list.iter().all(Json::is_number),
        _ => false,
    }
}

/// Calls `see` with the path and the value of each member; of a vector clock only with its path. A text such as `9@A` is
/// treated as `[9, "A"]`.
fn each(json: &Json, nodes: &[String], path: &mut String, see: &mut impl FnMut(&str, Option<Value>)) {
    if !path.is_empty() && is_vector_clock(json, nodes) {
        return see(path, None);
    }
    let length = path.len();
    let mut within = |name: &str, json: &Json| {
        if length > 0 {
            path.push('/');
        }
        path.push_str(name);
        each(json, nodes, path, see);
        path.truncate(length);
    };
    match json {
        Json::Object(members) => members.iter().for_each(|(name, json)| within(name, json)),
        Json::Array(list) => {
            list.iter().enumerate().for_each(|(place, json)| within(&place.to_string(), json));
        }
        Json::String(text) => match Version::from_text(text) {
            Some(Version { ts, origin }) if nodes.iter().any(|node| **node == *origin) => {
                within("0", &ts.to_json());
                within("1", &Json::from(&*origin));
            }
            _ => see(path, Some(Value::Text(text.as_str().into()))),
        },
        scalar => see(path, Some(Value::from_json(scalar))),
    }
}
