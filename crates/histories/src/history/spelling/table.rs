//! Statistics about the members of answers in a run.

use super::answers::{AnswerKind, AnsweredValue, Answers, Contents};
use super::names::Meaning;
use crate::history::calls::{ValueId, Values};
use crate::history::hash::FastMap;
use crate::history::{ByName, History, Name, Number, Op, Value};

/// The most different origins that are counted; there are fewer nodes.
const MAX_ORIGINS: usize = 64;

/// A member of answers of one kind.
pub struct Column {
    /// The kind of answer.
    pub kind: AnswerKind,
    /// Its path: `version/clock`.
    pub path: String,
    /// The possible meanings of its name.
    pub name: Meaning,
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
    by_node: Vec<(Name, [(f64, f64); 2])>,
}

/// Statistics of a column's values as node names.
#[derive(Default)]
pub struct Texts {
    /// All different values.
    pub all: Vec<ValueId>,
    /// The column's value for values that were written at the answering node.
    own: Vec<(Name, ValueId)>,
    /// The column's values for values that were written at another node, with their number, by the id of the answering node.
    foreign: FastMap<(u32, ValueId), (Name, u32)>,
}

impl Numbers {
    fn add(&mut self, number: Number, written: Option<(Name, f64)>) {
        let (least, greatest) = self.range.unwrap_or((number, number));
        self.range = Some((least.min(number), greatest.max(number)));
        let Some((node, asked_s)) = written else { return };
        let point = (asked_s, number.as_f64());
        match self.by_node.iter_mut().find(|(own, _)| *own == node) {
            None => self.by_node.push((node, [point, point])),
            Some((_, [first, last])) => {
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
        self.by_node
            .iter()
            .map(|(_, points)| points)
            .filter(|[first, last]| last.0 - first.0 >= 1.0)
            .all(goes)
    }
}

impl Texts {
    /// `node` showed `content` beside a value that was written at `writer`.
    fn add(&mut self, node: Name, content: ValueId, writer: Option<Name>) {
        if content == ValueId::NIL || self.all.len() > MAX_ORIGINS {
            return;
        }
        if !self.all.contains(&content) {
            self.all.push(content);
        }
        match writer {
            Some(writer) if writer != node => {
                self.foreign.entry((node.id(), content)).or_insert((node, 0)).1 += 1
            }
            Some(_) if self.own(node).is_none() => self.own.push((node, content)),
            _ => {}
        }
    }

    fn own(&self, node: Name) -> Option<ValueId> {
        self.own.iter().find(|(own, _)| *own == node).map(|(_, content)| *content)
    }

    /// The name of `node` in versions.
    pub fn name_of(&self, node: Name, contents: &Contents) -> Name {
        let is_its_name = |id: &ValueId| matches!(contents.value(*id), Value::Text(text) if *text == *node);
        let own = self.own(node).filter(|_| !self.all.iter().any(is_its_name));
        own.map_or(node, |own| contents.value(own).plain().into())
    }

    /// Whether the column has the answering node instead of the origin: its value is then the same for values that
    /// were written elsewhere.
    pub fn name_the_answering(&self, nodes: &[String], contents: &Contents) -> bool {
        let plain = |id: ValueId| contents.value(id).plain();
        // Only nodes that take no writes have it, such as followers, and nothing shows whom it names.
        if self.own.is_empty() && !self.all.iter().any(|text| nodes.contains(&plain(*text))) {
            return true;
        }
        let (mut answering, mut all) = (0, 0);
        for (&(_, text), &(node, count)) in &self.foreign {
            let is_own = self.own(node).map_or_else(|| plain(text) == *node, |own| own == text);
            answering += if is_own { count } else { 0 };
            all += count;
        }
        answering * 2 > all
    }
}

/// The acknowledged writes of each node: the end of each, and the latest invocation among those that ended by then.
struct AcceptedWrites(ByName<Vec<(u64, u64)>>);

impl AcceptedWrites {
    fn new(history: &History) -> Self {
        let mut accepted = ByName::default();
        for op in history.ops.iter().filter(|op| op.f == Name::WRITE && op.is_ok()) {
            if let Some(node) = op.node {
                accepted.get_or_insert_with(node, Vec::new).push((op.end_ns(), op.invoked_ns));
            }
        }
        for writes in accepted.values_mut() {
            writes.sort();
            let mut latest = 0;
            for (_, began) in writes {
                latest = latest.max(*began);
                *began = latest;
            }
        }
        AcceptedWrites(accepted)
    }

    /// Whether `node` received and acknowledged a write between these times.
    fn between(&self, node: Name, from_ns: u64, until_ns: u64) -> bool {
        let Some(writes) = self.0.get(node) else { return false };
        let ended = writes.partition_point(|(ended, _)| *ended < until_ns);
        ended > 0 && writes[ended - 1].1 > from_ns
    }
}

/// The answers of a history, with statistics of their members.
pub struct AnswerTable<'a> {
    /// One for each member and kind of answer.
    pub columns: Vec<Column>,
    pub answers: &'a Answers,
    history: &'a History,
    shown: &'a [AnsweredValue],
    /// The value of each of `shown`; `None`: its snapshot has no such key.
    values: Vec<Option<ValueId>>,
}

/// A value in an answer.
#[derive(Clone, Copy)]
pub struct Shown<'a> {
    pub answer: &'a AnsweredValue,
    pub op: &'a Op,
    /// The node that answered.
    pub node: Name,
    pub value: ValueId,
}

impl<'a> AnswerTable<'a> {
    /// `shown`: those of `answers` whose operations `history` has.
    pub fn new(history: &'a History, answers: &'a Answers, shown: &'a [AnsweredValue]) -> Self {
        // Until now it was not known whether an answer shows a set of values.
        let mut all = Values::default();
        let mut values = Vec::with_capacity(shown.len());
        for answer in shown.chunk_by(|one, next| one.row == next.row) {
            let op = &history.ops[answer[0].row as usize];
            // The members of a snapshot are mostly in the order of its keys, which then need no search.
            let mut in_order = op.snapshot().into_iter().flatten().peekable();
            for shown in answer {
                let next = in_order.next_if(|(key, _)| **key == shown.key).map(|(_, held)| held);
                let value = op
                    .snapshot()
                    .map_or(Some(&op.value), |held| Some(&next.or_else(|| held.get(&shown.key))?.value));
                values.push(value.map(|value| all.intern(value.clone())));
            }
        }
        let table = AnswerTable { columns: Vec::new(), answers, history, shown, values };
        let mut columns = Vec::from_iter(answers.columns.iter().map(|(kind, path)| Column::new(*kind, path)));
        table.count_shared_numbers(&mut columns);
        table.add_contents(&mut columns, all);
        table.compare_successive_answers(&mut columns);
        AnswerTable { columns, ..table }
    }

    fn get(&self, at: usize) -> Option<Shown<'a>> {
        let (answer, op) = (&self.shown[at], &self.history.ops[self.shown[at].row as usize]);
        Some(Shown { answer, op, node: op.node?, value: self.values[at]? })
    }

    /// The values in one kind of answer, in the order of the history.
    pub fn of_kind(&self, kind: AnswerKind) -> impl Iterator<Item = Shown<'a>> {
        self.indices(kind).filter_map(|at| self.get(at))
    }

    fn indices(&self, kind: AnswerKind) -> impl Iterator<Item = usize> {
        (0..self.shown.len()).filter(move |at| self.answers.kind(&self.shown[*at]) == Some(kind))
    }

    /// The column and the number of each member that has one.
    fn numbers(&self, answer: &AnsweredValue) -> impl Iterator<Item = (usize, Number)> {
        self.answers
            .members(answer)
            .filter_map(|(id, content)| Some((id, self.answers.contents.number(content)?)))
    }

    fn count_shared_numbers(&self, columns: &mut [Column]) {
        let mut entries = self.of_kind(AnswerKind::Entry).peekable();
        while let Some(row) = entries.peek().map(|shown| shown.answer.row) {
            let mut ranges: FastMap<usize, (u32, Number, Number)> = FastMap::default();
            while let Some(shown) = entries.next_if(|shown| shown.answer.row == row) {
                for (id, number) in self.numbers(shown.answer) {
                    let (count, least, greatest) = ranges.entry(id).or_insert((0, number, number));
                    (*count, *least, *greatest) = (*count + 1, number.min(*least), number.max(*greatest));
                }
            }
            for (id, (_, least, greatest)) in ranges.into_iter().filter(|(_, (count, ..))| *count > 1) {
                columns[id].numbers.shared[usize::from(least != greatest)] += 1;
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

    /// Adds each content to the statistics of its column. `values` has those of the answers.
    fn add_contents(&self, columns: &mut [Column], mut values: Values) {
        let ops = &self.history.ops;
        let writes = (0_u32..).zip(ops).filter(|(_, op)| op.f == Name::WRITE);
        let written: FastMap<ValueId, u32> =
            writes.map(|(row, op)| (values.intern(op.value.clone()), row)).collect();
        for shown in (0..self.shown.len()).filter_map(|at| self.get(at)) {
            let write = written.get(&shown.value).map(|row| &ops[*row as usize]);
            let writer = write.and_then(|op| Some((op.node?, op.invoked_ns as f64 / 1e9)));
            let value = values.get(shown.value);
            for (id, content) in self.answers.members(shown.answer) {
                let column = &mut columns[id];
                if column.name.origin.is_some() {
                    column.texts.add(shown.node, content, writer.map(|(node, _)| node));
                }
                let Some(number) = self.answers.contents.number(content) else { continue };
                // The answer may have it as a text.
                column.numbers.echoed += u32::from(matches!(value, Value::Number(value) if value == number));
                column.numbers.add(number, writer);
            }
        }
    }

    /// Compares each number with the previous one that its node showed for the key.
    fn compare_successive_answers(&self, columns: &mut [Column]) {
        let accepted = AcceptedWrites::new(self.history);
        for kind in [AnswerKind::Entry, AnswerKind::Read] {
            let subjects = self.indices(kind).filter_map(|at| {
                let shown = self.get(at)?;
                Some((shown.answer.key.id(), shown.node.id(), at as u32))
            });
            let mut order = Vec::from_iter(subjects);
            order.sort_unstable();
            // For each column, the last answer with a number in it, and that number.
            let mut last: Vec<Option<(Shown, Number)>> = vec![None; columns.len()];
            for shown in order.iter().filter_map(|(.., at)| self.get(*at as usize)) {
                for (id, number) in self.numbers(shown.answer) {
                    let is_alike =
                        |(it, _): &(Shown, _)| (it.node, it.answer.key) == (shown.node, shown.answer.key);
                    let Some((earlier, before)) = last[id].replace((shown, number)).filter(is_alike) else {
                        continue;
                    };
                    let numbers = &mut columns[id].numbers;
                    if earlier.value != shown.value {
                        numbers.rose += u32::from(number > before);
                        numbers.fell += u32::from(number < before);
                    } else if number == before {
                        numbers.same += 1;
                        // Entries of snapshots are judged without it.
                        let moved = kind == AnswerKind::Read
                            && accepted.between(shown.node, earlier.op.end_ns(), shown.op.invoked_ns);
                        numbers.kept += u32::from(moved);
                    } else {
                        numbers.changed += 1;
                    }
                }
            }
        }
    }
}

impl Column {
    fn new(kind: AnswerKind, path: &str) -> Self {
        let name = Meaning::of(path);
        Column { kind, path: path.to_owned(), name, numbers: Numbers::default(), texts: Texts::default() }
    }
}
