//! Detecting which members of the nodes' answers are versions.
//!
//! Implementations use different names for the same thing: `ts` and `origin`, `clock` and `node`, `version: [9,
//! "B"]`. They also use the same name for different things: `node` may be the origin of a value or the answering
//! node, `clock` the write's timestamp or the node's current clock, `time` the time of the answer. So names only give
//! candidates, which are selected by their values in the whole run:
//!
//! - A timestamp belongs to a value: when a node returns the value again, it returns the same timestamp, although its
//!   clock has advanced. The answer to a write has the same timestamp as later reads of that write. If all entries of a
//!   snapshot have one number, it is the node's.
//! - An origin is the node at which the value was written, not the one that answers.
//!
//! This happens when a history is read, so a later check of the history gives the same versions as the run.
//!
//! **Soundness.** If members *may* be versions but are not certain (a timestamp without an origin, the time of day
//! under an ambiguous name, too few answers), they are used, but [`Spelling::sure`] is false, and checks must not
//! report violations because of them.

mod answers;
mod dots;
mod names;
pub mod siblings;
mod table;

use std::borrow::Cow;

use serde_json::Value as Json;

use super::calls::ValueId;
pub use super::model::Spelling;
use super::syntax::json::Token;
use super::{History, Name, Number, Version, refused};
use crate::history::hash::FastMap;
pub use answers::names_a_node;
use answers::{AnswerKind, AnsweredValue, Answers};
use siblings::Siblings;
use table::{AnswerTable, Column, Shown};

/// One in this many answers may contradict the interpretation of a member, because programs may have bugs.
const MAX_EXCEPTIONS: u32 = 8;

impl History {
    /// The history without versions that are not certain; `None` if they are.
    pub fn without_guesses(&self) -> Option<History> {
        let guessed =
            self.spelling.as_ref().filter(|spelling| !spelling.sure && !spelling.taken.is_empty())?;
        let asks = guessed.taken.first().cloned();
        let mut plain = self.clone();
        plain.spelling = Some(Spelling { sure: true, asks, ..Spelling::default() });
        plain.ops.iter_mut().for_each(|op| op.change_versions(|_, _| None));
        Some(plain)
    }
}

/// `clock of node` with its names in quotes.
pub fn quoted(names: &str) -> String {
    format!("`{}`", names.replace(" of ", "` of `"))
}

/// Two members that form a version.
struct Pair {
    kind: AnswerKind,
    timestamp: usize,
    /// `None`: the node that was asked to write.
    origin: Option<usize>,
    sure: bool,
}

/// Sets the version of each operation and each entry of a snapshot. `answers` has the index of each operation and the
/// recorded members.
pub fn detect_versions(history: &mut History, mut answers: Vec<(usize, Json)>) {
    let mut detector = Detector { siblings: siblings::take_all(&mut answers), ..Detector::default() };
    for (row, fields) in &answers {
        detector.answers.add(history, *row, Token::of(fields.to_string().as_bytes()));
    }
    detector.apply(history, 0);
}

/// Collects the recorded `fields` of answers while a history is read, and then detects the versions.
#[derive(Default)]
pub(super) struct Detector {
    answers: Answers,
    siblings: Vec<Siblings>,
}

impl Detector {
    /// Adds those of the completed operation in `row`.
    pub(super) fn add(&mut self, history: &mut History, row: usize, fields: Token<'_>) {
        if is_plain(fields) {
            return self.answers.add(history, row, fields);
        }
        let mut rest = vec![(row, fields.to_json())];
        refused::take(history, &mut rest);
        self.siblings.extend(siblings::take_all(&mut rest));
        rest.iter()
            .for_each(|(_, fields)| self.answers.add(history, row, Token::of(fields.to_string().as_bytes())));
    }

    /// Sets the version of each operation and each entry of a snapshot. `history` has the operations from row `first` on.
    pub(super) fn apply(&self, history: &mut History, first: usize) {
        siblings::apply(history, &self.siblings, first);
        let in_part = |shown: &AnsweredValue| {
            let mut shown = *shown;
            shown.row = shown.row.checked_sub(first as u32)?;
            Some(shown)
        };
        let all = &self.answers.shown[..];
        let shown = if first == 0 { Cow::from(all) } else { all.iter().filter_map(in_part).collect() };
        if !shown.is_empty() {
            name_versions(history, &self.answers, &shown);
        }
        dots::decide(history);
    }
}

/// Whether recorded `fields` certainly have members, and only those of the node's answer. The names of those that the
/// harness adds begin with a slash.
fn is_plain(fields: Token<'_>) -> bool {
    let Token::Other(source @ [b'{', ..]) = fields else { return false };
    let may_begin_a_name = |at: usize| source[at] == b'\\' || source[at - 1] == b'"';
    source.contains(&b'"') && !memchr::memchr2_iter(b'/', b'\\', source).any(may_begin_a_name)
}

fn name_versions(history: &mut History, answers: &Answers, shown: &[AnsweredValue]) {
    let table = AnswerTable::new(history, answers, shown);
    let pairs = pairs(&table, history);
    let spelling = Spelling {
        taken: names(&table, &pairs),
        sure: pairs.iter().all(|pair| pair.sure),
        asks: if pairs.is_empty() { unnamed(&table) } else { None },
        vector: answers.vector.clone().filter(|_| pairs.is_empty()),
    };
    let origins = pairs.iter().find(|pair| pair.kind != AnswerKind::Ack).and_then(|pair| pair.origin);
    let AnswerTable { columns, .. } = table;
    // By the id of a node: its name in the versions of reads. By content: that as a name.
    let (mut writers, mut names) = (FastMap::<u32, Name>::default(), FastMap::<ValueId, Name>::default());
    let mut version = |shown: &AnsweredValue, node: Name| {
        let kind = answers.kind(shown)?;
        let of_writer = origins.filter(|_| kind == AnswerKind::Ack);
        let (ts, origin) = pairs.iter().find_map(|pair| pair.read(answers, shown, of_writer.is_some()))?;
        let origin = match (origin, of_writer) {
            (Some(named), _) => {
                *names.entry(named).or_insert_with(|| answers.contents.value(named).plain().into())
            }
            (None, Some(id)) => *writers
                .entry(node.id())
                .or_insert_with(|| columns[id].texts.name_of(node, &answers.contents)),
            (None, None) => Name::EMPTY,
        };
        Some(Version { ts, origin })
    };
    // Versions that were recorded from the names in a single answer are not reliable, so all are replaced.
    for answer in shown.chunk_by(|one, next| one.row == next.row) {
        let op = &mut history.ops[answer[0].row as usize];
        let node = op.node.unwrap_or_default();
        if op.snapshot().is_none() {
            op.set_version(version(&answer[0], node));
            continue;
        }
        let each = answer.iter().rev().filter_map(|shown| Some((shown.key.id(), version(shown, node)?)));
        let by_key: FastMap<u32, Version> = each.collect();
        op.change_versions(|key, _| by_key.get(&key?.id()).copied());
    }
    history.spelling = Some(spelling);
}

impl Pair {
    /// The timestamp and the origin of a value. An incomplete version would compare wrongly, so it is none unless the origin
    /// `is_implied`.
    fn read(
        &self,
        answers: &Answers,
        shown: &AnsweredValue,
        is_implied: bool,
    ) -> Option<(Number, Option<ValueId>)> {
        let ts = answers.contents.number(answers.member(shown, self.timestamp)?)?;
        let origin =
            self.origin.and_then(|id| answers.member(shown, id)).filter(|content| *content != ValueId::NIL);
        (origin.is_some() || self.origin.is_none() || is_implied).then_some((ts, origin))
    }
}

/// The versions of each kind of answer, the most likely first.
fn pairs(table: &AnswerTable, history: &History) -> Vec<Pair> {
    let mut pairs: Vec<Pair> = Vec::new();
    // The timestamp that each node returned for each value.
    let mut known: FastMap<(u32, ValueId), ValueId> = FastMap::default();
    let answers = table.answers;
    for kind in [AnswerKind::Entry, AnswerKind::Read, AnswerKind::Ack] {
        let mut against = compare(table, kind, |shown| known.get(&(shown.node.id(), shown.value)).copied());
        if kind == AnswerKind::Ack && against.is_empty() {
            // No node has shown a write of its own again. Its peers' copies can only confirm, as they may have restamped it.
            let mut at_peers = FastMap::default();
            for shown in table.of_kind(AnswerKind::Entry).chain(table.of_kind(AnswerKind::Read)) {
                at_peers.extend(known.get(&(shown.node.id(), shown.value)).map(|ts| (shown.value, *ts)));
            }
            against = compare(table, kind, |shown| at_peers.get(&shown.value).copied());
            against.retain(|_, [_, differs]| *differs == 0);
        }
        let first = pairs.len();
        for (id, column) in table.columns.iter().enumerate().filter(|(_, column)| column.kind == kind) {
            // A member of an answer to a write must have the same name in reads.
            if kind == AnswerKind::Ack && !named_by_reads(table, column, &pairs[..first]) {
                continue;
            }
            let compared = against.get(&id).copied().unwrap_or_default();
            let Some(sure) = may_be_timestamp(table, column, compared, &history.contract.version) else {
                continue;
            };
            let (origin, whole) = match kind {
                AnswerKind::Ack => {
                    let in_reads = pairs[..first].iter().find_map(|pair| pair.origin);
                    let has_its_name = |own: &usize| {
                        in_reads
                            .is_some_and(|id| table.columns[*own].own_name() == table.columns[id].own_name())
                    };
                    let origin = origin_beside(table, id, history).filter(has_its_name);
                    (origin, pairs[..first].iter().any(|pair| pair.sure))
                }
                _ => {
                    let origin = origin_beside(table, id, history);
                    (origin, origin.is_some())
                }
            };
            let whole = whole || !history.contract.version.is_empty();
            pairs.push(Pair { kind, timestamp: id, origin, sure: sure && whole });
        }
        pairs[first..].sort_by_key(|pair| {
            let column = &table.columns[pair.timestamp];
            (!pair.sure, column.numbers.is_time_of_day(), column.name.timestamp.unwrap_or(u8::MAX))
        });
        // If an answer has several candidates, the best one is used.
        let has = |shown: Shown, pair: &Pair| answers.member(shown.answer, pair.timestamp).is_some();
        let mut best: Vec<Pair> = Vec::new();
        for pair in pairs.drain(first..) {
            let beside =
                |better: &Pair| table.of_kind(kind).any(|shown| has(shown, &pair) && has(shown, better));
            if !best.iter().any(beside) {
                best.push(pair);
            }
        }
        pairs.append(&mut best);
        // Answers to writes come last, so nothing is compared with them.
        for shown in table.of_kind(kind).take_while(|_| kind != AnswerKind::Ack) {
            let pair = pairs[first..].iter().find(|pair| pair.read(answers, shown.answer, false).is_some());
            if let Some(ts) = pair.and_then(|pair| answers.member(shown.answer, pair.timestamp)) {
                known.entry((shown.node.id(), shown.value)).or_insert(ts);
            }
        }
    }
    // If there are certain versions, the others are dropped.
    if pairs.iter().any(|pair| pair.sure) {
        pairs.retain(|pair| pair.sure);
    }
    pairs
}

/// How often each column of this kind of answer agrees with, and differs from, the timestamp that is `known` for the value.
fn compare(
    table: &AnswerTable,
    kind: AnswerKind,
    known: impl Fn(Shown) -> Option<ValueId>,
) -> FastMap<usize, [u32; 2]> {
    let mut against: FastMap<usize, [u32; 2]> = FastMap::default();
    let contents = &table.answers.contents;
    for shown in table.of_kind(kind) {
        let Some(known) = known(shown) else { continue };
        for (id, content) in table.answers.members(shown.answer) {
            let differs = contents.number(content) != contents.number(known);
            against.entry(id).or_default()[usize::from(differs)] += 1;
        }
    }
    against
}

impl Column {
    /// Its name without the path.
    fn own_name(&self) -> &str {
        let mut parts = self.path.rsplit('/').filter(|part| part.parse::<usize>().is_err());
        parts.next().unwrap_or(&self.path)
    }
}

/// Whether a member of answers to writes has the same name as a version in `pairs`. If `pairs` is empty, whether
/// reads have no member of that name.
fn named_by_reads(table: &AnswerTable, column: &Column, pairs: &[Pair]) -> bool {
    let same = |other: &Column| other.own_name() == column.own_name();
    match pairs.is_empty() {
        true => !table.columns.iter().any(|other| other.kind != AnswerKind::Ack && same(other)),
        false => pairs.iter().any(|pair| same(&table.columns[pair.timestamp])),
    }
}

/// Whether a column can be a timestamp, by its values: `None` if not, `Some(true)` if it is certain. `compared` is
/// how often it agreed with, and differed from, the timestamp in other answers; `declared` are the names declared in
/// the workload.
fn may_be_timestamp(
    table: &AnswerTable,
    column: &Column,
    compared: [u32; 2],
    declared: &[String],
) -> Option<bool> {
    let numbers = &column.numbers;
    let [agrees, differs] = compared;
    numbers.range?;
    if let Some(declared) = declared.first() {
        let is_it = *declared == column.path || declared == column.own_name();
        return (is_it && (column.kind != AnswerKind::Ack || differs == 0)).then_some(true);
    }
    column.name.timestamp?;
    let (holds, fails) = match column.kind {
        AnswerKind::Entry => (numbers.same, numbers.changed),
        AnswerKind::Read => (numbers.kept + agrees, numbers.changed + differs),
        // The current clock mostly has the same value as the write's timestamp, so a single difference is enough.
        AnswerKind::Ack => (agrees, differs * agrees.max(1)),
    };
    let is_time = numbers.is_time_of_day() && !column.name.is_of_the_lab();
    if fails * MAX_EXCEPTIONS > holds
        || (is_time && fails > 0)
        || (numbers.is_constant() && !column.name.is_clock())
        || table.is_about_the_node(column)
    {
        return None;
    }
    Some(!is_time && (holds > 0 || column.kind == AnswerKind::Entry))
}

/// The origin that belongs to a timestamp.
fn origin_beside(table: &AnswerTable, timestamp: usize, history: &History) -> Option<usize> {
    let beside = &table.columns[timestamp];
    let parent = |path: &str| path.rsplit_once('/').map(|(parent, _)| parent.to_owned());
    let declared = history.contract.version.get(1);
    let nodes = history.contract.nodes.len().max(1);
    let may_be = |id: &usize| {
        let column = &table.columns[*id];
        if column.kind != beside.kind || *id == timestamp {
            return false;
        }
        if let Some(declared) = declared {
            return *declared == column.path || declared == column.own_name();
        }
        // `9@A` and `[9, "A"]` are declared by one name.
        if !history.contract.version.is_empty() && column.path.ends_with("/1") {
            return parent(&column.path) == parent(&beside.path);
        }
        let texts = &column.texts;
        let answering = column.name.ambiguous
            && texts.name_the_answering(&history.contract.nodes, &table.answers.contents);
        column.name.origin.is_some() && !texts.all.is_empty() && texts.all.len() <= nodes && !answering
    };
    (0..table.columns.len()).filter(may_be).min_by_key(|id| {
        let column = &table.columns[*id];
        (parent(&column.path) != parent(&beside.path), column.name.ambiguous, column.name.origin)
    })
}

/// The names of the versions.
fn names(table: &AnswerTable, pairs: &[Pair]) -> Vec<String> {
    let mut names: Vec<String> = Vec::new();
    for pair in pairs {
        let path = |id: usize| table.columns[id].path.clone();
        let text = match pair.origin {
            // Answers to writes are left out if there are versions from reads.
            _ if pair.kind == AnswerKind::Ack && !names.is_empty() => continue,
            Some(origin) => format!("{} of {}", path(pair.timestamp), path(origin)),
            None => path(pair.timestamp),
        };
        if !names.contains(&text) {
            names.push(text);
        }
    }
    names
}

/// A member whose values look like timestamps, but whose name does not.
fn unnamed(table: &AnswerTable) -> Option<String> {
    let goes = |column: &&Column| {
        let numbers = &column.numbers;
        let stays = if column.kind == AnswerKind::Entry { numbers.same } else { numbers.kept };
        let grows = numbers.rose >= 3 && numbers.fell * MAX_EXCEPTIONS <= numbers.rose;
        column.kind != AnswerKind::Ack && stays > 0 && numbers.changed == 0 && grows && numbers.echoed == 0
    };
    let column = table.columns.iter().filter(goes).max_by_key(|column| column.numbers.rose)?;
    Some(column.path.trim_end_matches("/0").to_owned())
}

#[cfg(test)]
mod tests;
