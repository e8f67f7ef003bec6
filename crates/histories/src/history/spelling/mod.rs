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

use std::sync::Arc;

use serde_json::Value as Json;

use super::calls::ValueId;
pub use super::model::Spelling;
use super::syntax::json::Token;
use super::{History, Number, Op, Value, Version, refused};
use crate::history::hash::FastMap;
pub use answers::names_a_node;
use answers::{AnswerKind, AnsweredValue, Answers};
use siblings::Siblings;
use table::{AnswerTable, Column};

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
        plain.ops.iter_mut().for_each(remove_versions);
        Some(plain)
    }
}

/// Removes an operation's versions.
fn remove_versions(op: &mut Op) {
    op.version = None;
    if let Some(held) = &mut op.snapshot {
        Arc::make_mut(held).values_mut().for_each(|held| held.version = None);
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
    for (place, fields) in &answers {
        detector.answers.add(history, *place, Token::of(fields.to_string().as_bytes()));
    }
    detector.finish(history);
}

/// Collects the recorded `fields` of answers while a history is read, and then detects the versions.
#[derive(Default)]
pub(super) struct Detector {
    answers: Answers,
    siblings: Vec<Siblings>,
}

impl Detector {
    /// Adds those of the completed operation with index `place`.
    pub(super) fn add(&mut self, history: &mut History, place: usize, fields: Token<'_>) {
        if is_plain(fields) {
            return self.answers.add(history, place, fields);
        }
        let mut rest = vec![(place, fields.to_json())];
        refused::take(history, &mut rest);
        self.siblings.extend(siblings::take_all(&mut rest));
        rest.iter().for_each(|(_, fields)| {
            self.answers.add(history, place, Token::of(fields.to_string().as_bytes()))
        });
    }

    /// Sets the version of each operation and each entry of a snapshot.
    pub(super) fn finish(self, history: &mut History) {
        siblings::apply(history, &self.siblings);
        if !self.answers.places.is_empty() {
            name_versions(history, self.answers);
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

fn name_versions(history: &mut History, answers: Answers) {
    // Versions recorded from the names in a single answer are not reliable.
    for place in &answers.places {
        remove_versions(&mut history.ops[*place as usize]);
    }
    let table = AnswerTable::new(history, answers);
    let pairs = pairs(&table, history);
    let origins = pairs.iter().find(|pair| pair.kind != AnswerKind::Ack).and_then(|pair| pair.origin);
    let spelling = Spelling {
        taken: names(&table, &pairs),
        sure: pairs.iter().all(|pair| pair.sure),
        asks: if pairs.is_empty() { unnamed(&table) } else { None },
        vector: table.answers.vector.clone().filter(|_| pairs.is_empty()),
    };
    let mut names: FastMap<Value, Arc<str>> = FastMap::default();
    for shown in &table.answers.shown {
        let Some((ts, origin)) = pairs.iter().find_map(|pair| pair.read(&table, shown, origins)) else {
            continue;
        };
        let origin = Arc::clone(names.entry(origin).or_insert_with_key(|origin| origin.plain().into()));
        let op = &mut history.ops[shown.place as usize];
        let version = match &mut op.snapshot {
            Some(held) => {
                Arc::make_mut(held).get_mut(table.answers.name(shown.key)).map(|held| &mut held.version)
            }
            None => Some(&mut op.version),
        };
        if let Some(version) = version {
            version.get_or_insert(Version { ts, origin });
        }
    }
    history.spelling = Some(spelling);
}

impl Pair {
    /// The version of a value, if both members are present: incomplete versions would compare wrongly.
    fn read(
        &self,
        table: &AnswerTable,
        shown: &AnsweredValue,
        origins: Option<usize>,
    ) -> Option<(Number, Value)> {
        let (answers, contents) = (&table.answers, &table.answers.contents);
        let ts =
            contents.number(answers.member(shown, self.timestamp).filter(|_| self.kind == shown.kind)?)?;
        let named =
            self.origin.and_then(|id| answers.member(shown, id)).filter(|content| *content != ValueId::NIL);
        let origin = match (named, self.kind, origins) {
            (Some(origin), ..) => contents.value(origin),
            // The name of the node in other versions.
            (None, AnswerKind::Ack, Some(id)) => table.columns[id].texts.name_of(answers.name(shown.node)),
            (None, ..) if self.origin.is_some() => return None,
            (None, ..) => Value::Text("".into()),
        };
        Some((ts, origin))
    }
}

/// The versions of each kind of answer, the most likely first.
fn pairs(table: &AnswerTable, history: &History) -> Vec<Pair> {
    let mut pairs: Vec<Pair> = Vec::new();
    // The timestamp that each node returned for each value.
    let mut known: FastMap<(u32, ValueId), Number> = FastMap::default();
    for kind in [AnswerKind::Entry, AnswerKind::Read, AnswerKind::Ack] {
        let of_kind = || table.answers.shown.iter().filter(|shown| shown.kind == kind);
        let mut against = compare(table, kind, |shown| known.get(&(shown.node, shown.value)).copied());
        if kind == AnswerKind::Ack && against.is_empty() {
            // No node has shown a write of its own again. Its peers' copies can only confirm, as they may have restamped it.
            let at_peers: FastMap<_, _> = known.iter().map(|((_, value), ts)| (*value, *ts)).collect();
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
        let has = |shown: &AnsweredValue, pair: &Pair| table.answers.member(shown, pair.timestamp).is_some();
        let mut best: Vec<Pair> = Vec::new();
        for pair in pairs.drain(first..) {
            let beside = |better: &Pair| of_kind().any(|shown| has(shown, &pair) && has(shown, better));
            if !best.iter().any(beside) {
                best.push(pair);
            }
        }
        pairs.append(&mut best);
        // Answers to writes come last, so nothing is compared with them.
        for shown in of_kind().filter(|_| kind != AnswerKind::Ack) {
            let read = pairs[first..].iter().find_map(|pair| pair.read(table, shown, None));
            if let Some((ts, _)) = read {
                known.entry((shown.node, shown.value)).or_insert(ts);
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
    known: impl Fn(&AnsweredValue) -> Option<Number>,
) -> FastMap<usize, [u32; 2]> {
    let mut against: FastMap<usize, [u32; 2]> = FastMap::default();
    for shown in table.answers.shown.iter().filter(|shown| shown.kind == kind) {
        let Some(known) = known(shown) else { continue };
        for (id, content) in table.answers.members(shown) {
            let differs = table.answers.contents.number(content) != Some(known);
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
        let answering = column.name.ambiguous && texts.name_the_answering(&history.contract.nodes);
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
