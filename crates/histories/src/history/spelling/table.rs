//! Statistics about the members of answers in a run.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::answers::{AnswerKind, Answers};
use super::names::Name;
use crate::history::calls::ValueId;
use crate::history::hash::FastMap;
use crate::history::{History, Number, Value};

/// The most different origins that are counted; there are fewer nodes.
const MAX_ORIGINS: usize = 64;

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
    own: FastMap<Arc<str>, Value>,
    /// The column's values for values that were written at another node, with their number.
    foreign: FastMap<(Arc<str>, Value), u32>,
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
            let is_own = self.own.get(node).map_or_else(|| text.plain() == **node, |own| own == text);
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
pub struct AnswerTable {
    /// One for each member and kind of answer.
    pub columns: Vec<Column>,
    pub answers: Answers,
}

impl AnswerTable {
    pub fn new(history: &History, mut answers: Answers) -> Self {
        answers.look_up_values(history);
        let columns = answers.columns.iter().map(|(kind, path)| Column::new(*kind, path)).collect();
        let mut table = AnswerTable { columns, answers };
        table.count_shared_numbers();
        table.add_contents(history);
        table.compare_successive_answers(history);
        table
    }

    fn count_shared_numbers(&mut self) {
        for answer in self.answers.shown.chunk_by(|one, next| one.place == next.place) {
            let mut ranges: FastMap<usize, (u32, Number, Number)> = FastMap::default();
            let entries = answer.iter().filter(|shown| shown.kind == AnswerKind::Entry);
            for (id, content) in entries.flat_map(|shown| self.answers.members(shown)) {
                let Some(number) = self.answers.contents.number(content) else { continue };
                let (count, least, greatest) = ranges.entry(id).or_insert((0, number, number));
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

    /// Adds each content to the statistics of its column.
    fn add_contents(&mut self, history: &History) {
        let AnswerTable { columns, answers } = self;
        let writes = (0_u32..).zip(&history.ops).filter(|(_, op)| &*op.f == "write");
        let written: FastMap<ValueId, u32> =
            writes.map(|(place, op)| (answers.contents.id(op.value.clone()), place)).collect();
        for shown in &answers.shown {
            let write = written.get(&shown.value).map(|place| &history.ops[*place as usize]);
            let writer = write.and_then(|op| Some((op.node.as_deref()?, op.invoked_ns as f64 / 1e9)));
            let (node, value) = (answers.name(shown.node), answers.contents.value(shown.value));
            for (id, content) in answers.members(shown) {
                let column = &mut columns[id];
                if column.name.origin.is_some() {
                    column.texts.add(node, answers.contents.value(content), writer.map(|(node, _)| node));
                }
                let Some(number) = answers.contents.number(content) else { continue };
                // The answer may have it as a text.
                column.numbers.echoed += u32::from(Value::Number(number) == value);
                column.numbers.add(number, writer);
            }
        }
    }

    /// Compares each number with the previous one that its node showed for the key.
    fn compare_successive_answers(&mut self, history: &History) {
        let AnswerTable { columns, answers } = self;
        let accepted = AcceptedWrites::new(history);
        let subject = |at: &u32| (answers.shown[*at as usize].node, answers.shown[*at as usize].key);
        let mut order: Vec<u32> = (0..answers.shown.len() as u32).collect();
        order.sort_by_cached_key(subject);
        // For each column, the last answer with a number in it, and that number.
        let mut last: Vec<Option<(u32, Number)>> = vec![None; columns.len()];
        for at in order {
            let shown = &answers.shown[at as usize];
            for (id, content) in answers.members(shown) {
                let Some(number) = answers.contents.number(content) else { continue };
                let previous = last[id].replace((at, number));
                let Some((earlier, before)) =
                    previous.filter(|(earlier, _)| subject(earlier) == subject(&at))
                else {
                    continue;
                };
                let (earlier, numbers) = (&answers.shown[earlier as usize], &mut columns[id].numbers);
                if earlier.value != shown.value {
                    numbers.rose += u32::from(number > before);
                    numbers.fell += u32::from(number < before);
                } else if number == before {
                    numbers.same += 1;
                    let [earlier, later] = [earlier, shown].map(|shown| &history.ops[shown.place as usize]);
                    let moved =
                        accepted.between(answers.name(shown.node), earlier.end_ns(), later.invoked_ns);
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
    /// `node` showed `content` beside a value that was written at `writer`.
    fn add(&mut self, node: &Arc<str>, content: Value, writer: Option<&str>) {
        if content.is_nil() || self.all.len() > MAX_ORIGINS {
            return;
        }
        if !self.all.contains(&content) {
            self.all.insert(content.clone());
        }
        match writer {
            Some(writer) if writer != &**node => {
                *self.foreign.entry((Arc::clone(node), content)).or_default() += 1
            }
            Some(_) if !self.own.contains_key(node) => drop(self.own.insert(Arc::clone(node), content)),
            _ => {}
        }
    }
}
