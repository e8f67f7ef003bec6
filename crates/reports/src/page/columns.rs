//! Encodes the operations of a run for the page, by column, so that a million of them take less than 20 MB. Of more, the page has
//! a [sample](super::sample).
//!
//! Each column is a sequence of LEB128 numbers (seven bits per byte, the last byte below 128), encoded in
//! base64. Increasing values are stored as differences, signed ones as zigzag numbers, and names as indexes
//! into a table. Values that rarely change or are mostly absent (a client's node, errors) are stored only
//! where necessary, as indicated by a flag in the column `what`. `script/data.js` decodes the columns and
//! must be changed together with this file.

use std::fmt::Write as _;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Map, Value as Json, json};

use super::messages::{Message, Messages};
use super::sample::{Row, Sample};
use crate::style::{clean, one_line};
use histories::history::hash::FastMap;
use histories::history::{Delivery, History, Number, Op, Outcome, Value};
use loads::custom::CUSTOM;

/// Maximum length of a value, in characters; the history has it in full.
const VALUE_WIDTH: usize = 160;
/// Maximum length of an error, in characters.
const ERROR_WIDTH: usize = 240;
/// Maximum size of the text in a table, in bytes. Later names are shown as "not in this page".
const TABLE_BYTES: usize = 4 << 20;
/// JavaScript represents integers up to this exactly, with room for a flag bit.
const EXACT: u64 = 1 << 50;

/// Shown in place of text that exceeded the limit.
const LEFT_OUT: &str = "(not in this page; history.jsonl has it)";

/// A sequence of numbers.
#[derive(Default)]
struct Column(Vec<u8>);

impl Column {
    fn push(&mut self, mut number: u64) {
        while number > 127 {
            self.0.push(number as u8 | 128);
            number >>= 7;
        }
        self.0.push(number as u8);
    }

    fn push_signed(&mut self, number: i64) {
        self.push(zigzag(number));
    }

    fn embed(&self, name: &str, out: &mut String) {
        let _ = write!(out, "<script type=\"text/plain\" id=\"column-{name}\">");
        BASE64_STANDARD.encode_string(&self.0, out);
        out.push_str("</script>\n");
    }
}

/// Maps 0, -1, 1, -2 … to 0, 1, 2, 3 …
fn zigzag(number: i64) -> u64 {
    ((number << 1) ^ (number >> 63)) as u64
}

/// Distinct names in order of appearance.
#[derive(Default)]
struct NameTable {
    names: Vec<String>,
    ids: FastMap<Box<str>, u64>,
    bytes: usize,
    left_out: Option<u64>,
}

impl NameTable {
    /// The index of `name`, which is stored as a single line without control characters.
    fn id(&mut self, name: &str, width: usize) -> u64 {
        if let Some(id) = self.ids.get(name) {
            return *id;
        }
        // Once a name was omitted, all new ones are: a later, shorter name must not appear to be the first of its kind.
        if let Some(left_out) = self.left_out {
            return left_out;
        }
        if self.bytes + name.len().min(4 * width) > TABLE_BYTES {
            self.names.push(LEFT_OUT.to_owned());
            let left_out = self.names.len() as u64 - 1;
            self.left_out = Some(left_out);
            return left_out;
        }
        let shown = clean(&one_line(name, width));
        // In the page, each of these characters is escaped.
        self.bytes +=
            shown.len() + 5 * shown.matches(['<', '>']).count() + shown.matches(['"', '\\']).count();
        self.names.push(shown);
        let id = self.names.len() as u64 - 1;
        self.ids.insert(name.into(), id);
        id
    }

    /// Like `id`, plus 1; 0 for `None`.
    fn id_or_none(&mut self, name: Option<&str>, width: usize) -> u64 {
        name.map_or(0, |name| self.id(name, width) + 1)
    }
}

/// All columns and tables, while they are being filled.
#[derive(Default)]
struct Columns {
    begun: Column,
    took: Column,
    index: Column,
    process: Column,
    what: Column,
    node: Column,
    key: Column,
    value: Column,
    origin: Column,
    ts: Column,
    error: Column,
    functions: NameTable,
    nodes: NameTable,
    keys: NameTable,
    texts: NameTable,
    origins: NameTable,
    errors: NameTable,
    last_us: u64,
    last_index: i64,
    last_ts: i64,
    /// The node of each process's last operation.
    node_of: FastMap<u64, u64>,
    rows: u64,
    last_error: u64,
    /// End of the last operation, µs.
    end_us: u64,
}

impl Columns {
    fn value(&mut self, value: &Value) {
        match value {
            Value::Nil => self.value.push(0),
            Value::Number(Number::Int(int)) if int.unsigned_abs() < EXACT / 2 => {
                self.value.push(1 + (zigzag(*int) << 1));
            }
            other => self.value.push(2 + (self.texts.id(&other.to_string(), VALUE_WIDTH) << 1)),
        }
    }

    fn moment(&mut self, begun_ns: u64, returned_ns: Option<u64>, index: u64) {
        let begun_us = begun_ns / 1000;
        self.begun.push(begun_us - self.last_us);
        self.last_us = begun_us;
        // 0: never returned.
        self.took.push(returned_ns.map_or(0, |ns| 1 + (ns / 1000).saturating_sub(begun_us)));
        self.end_us = self.end_us.max(returned_ns.map_or(begun_us, |ns| ns / 1000));
        self.index.push_signed(index as i64 - self.last_index);
        self.last_index = index as i64;
    }

    /// Stores process, node, function and outcome. `version`: 0 for none, 1 if it originates from this node,
    /// 2 if from another.
    fn who(&mut self, process: u64, node: Option<&str>, f: &str, outcome: Outcome, version: u64) {
        let node = self.nodes.id_or_none(node, VALUE_WIDTH);
        let same = self.node_of.insert(process, node) == Some(node);
        if !same {
            self.node.push(node);
        }
        let f = self.functions.id(f, VALUE_WIDTH);
        let outcome = match outcome {
            Outcome::Ok => 0,
            Outcome::Fail => 1,
            Outcome::Info => 2,
        };
        self.process.push(process);
        self.what.push(((f * 3 + outcome) * 3 + version) * 2 + u64::from(same));
    }

    fn op(&mut self, op: &Op, custom: bool) {
        self.moment(op.invoked_ns, op.returned_ns(), op.index);
        let origin = op.version().map(|version| version.origin);
        let version = match origin {
            None => 0,
            Some(origin) if op.node == Some(origin) => 1,
            Some(_) => 2,
        };
        self.who(op.process + 1, op.node.as_deref(), &op.f, op.outcome, version);
        self.key.push(self.keys.id_or_none(op.key.as_deref(), VALUE_WIDTH));
        match (op.snapshot(), op.entries()) {
            _ if custom => match (CUSTOM.describe)(op, &[]) {
                Value::Text(words) => self.value(&Value::Json(words)),
                nothing => self.value(&nothing),
            },
            (Some(held), _) => self.value(&Value::Json(format!("{} keys", held.len()).into())),
            (_, Some(entries)) => self.value(&Value::Json(format!("{} entries", entries.len()).into())),
            // What a transaction has read is only in its output.
            _ if op.is_ok() && loads::spec(&op.f).output == loads::Shape::Steps => self.value(op.output()),
            _ => self.value(&op.value),
        }
        if let Some(found) = op.version() {
            if version == 2 {
                self.origin.push(self.origins.id(&found.origin, VALUE_WIDTH));
            }
            match found.ts {
                Number::Int(int) if int.unsigned_abs() < EXACT / 4 => {
                    self.ts.push(zigzag(int - self.last_ts) << 1);
                    self.last_ts = int;
                }
                other => self.ts.push((self.texts.id(&other.to_string(), VALUE_WIDTH) << 1) | 1),
            }
        }
        if let Some(error) = op.error() {
            let id = self.errors.id(error, ERROR_WIDTH);
            self.error.push(self.rows - self.last_error);
            self.error.push(id);
            self.last_error = self.rows;
        }
        self.rows += 1;
    }

    /// A delivery has no duration and no request.
    fn delivery(&mut self, delivery: &Delivery) {
        self.moment(delivery.time_ns, Some(delivery.time_ns), delivery.index);
        let process = delivery.subscriber.map_or(0, |process| process + 1);
        self.who(process, Some(&delivery.node), "deliver", Outcome::Ok, 0);
        self.key.push(self.keys.id_or_none(delivery.key.as_deref(), VALUE_WIDTH));
        self.value(&delivery.entry.value);
        self.rows += 1;
    }

    fn row(&mut self, row: Row<'_>, custom: bool) {
        match row {
            Row::Op(op) => self.op(op, custom),
            Row::Delivery(delivery) => self.delivery(delivery),
        }
    }
}

/// Writes the columns of the rows in `sample` as elements of the page, and returns the tables and other data for the script.
/// `custom`: whether the load is.
pub(super) fn embed(
    history: &History,
    sample: &Sample<'_>,
    custom: bool,
    out: &mut String,
) -> Map<String, Json> {
    // What is near a violation gets its place in the tables first.
    let mut near = Columns::default();
    sample.in_detail().for_each(|row| near.row(row, custom));
    let mut columns =
        Columns { keys: near.keys, texts: near.texts, errors: near.errors, ..Columns::default() };
    for node in &history.contract.nodes {
        columns.nodes.id(node, VALUE_WIDTH);
    }
    sample.rows().for_each(|row| columns.row(row, custom));
    for (name, column) in [
        ("begun", &columns.begun),
        ("took", &columns.took),
        ("index", &columns.index),
        ("process", &columns.process),
        ("what", &columns.what),
        ("node", &columns.node),
        ("key", &columns.key),
        ("value", &columns.value),
        ("origin", &columns.origin),
        ("ts", &columns.ts),
        ("error", &columns.error),
    ] {
        column.embed(name, out);
    }
    let tables = json!({
        "count": columns.rows,
        "every": sample.every,
        "detail_us": sample.detail_us(),
        "end_us": columns.end_us,
        "functions": columns.functions.names,
        "nodes": columns.nodes.names,
        "keys": columns.keys.names,
        "texts": columns.texts.names,
        "origins": columns.origins.names,
        "errors": columns.errors.names,
    });
    match tables {
        Json::Object(tables) => tables,
        _ => Map::new(),
    }
}

/// The same for the messages between nodes, which `script/messages.js` decodes. If not all texts have room, those nearest to `focus_ms` get it.
pub(super) fn embed_messages(
    messages: &Messages,
    history: &History,
    focus_ms: f64,
    out: &mut String,
) -> Json {
    /// Maximum number of values named for a message.
    const NAMED: usize = 3;
    let [mut sent, mut took, mut link, mut bytes, mut carried] = <[Column; 5]>::default();
    let (mut values, mut last_us) = (NameTable::default(), 0);
    let us = |ms: f64| ((ms * 1e3).round() as u64).min(EXACT);
    for (message, writes) in messages.list().iter().zip(messages.carried(Some(history))) {
        let sent_us = us(message.sent_ms);
        sent.push(sent_us - std::mem::replace(&mut last_us, sent_us));
        // 0: lost.
        took.push(message.received_ms.map_or(0, |ms| 1 + us(ms).saturating_sub(sent_us)));
        link.push(u64::from(message.from) * messages.nodes().len() as u64 + u64::from(message.to));
        bytes.push(message.bytes);
        let mut named: Vec<String> = writes.iter().take(NAMED).map(|sent| sent.write.to_string()).collect();
        named.extend((writes.len() > NAMED).then(|| format!("{} more", writes.len() - NAMED)));
        carried.push(
            values.id_or_none((!named.is_empty()).then(|| checks::list(&named)).as_deref(), VALUE_WIDTH),
        );
    }
    let (texts, text) = message_texts(messages.list(), focus_ms);
    for (name, column) in [
        ("text", text),
        ("sent", sent),
        ("took", took),
        ("link", link),
        ("bytes", bytes),
        ("carried", carried),
    ] {
        column.embed(&format!("message-{name}"), out);
    }
    let nodes: Vec<String> = messages.nodes().iter().map(|node| clean(node)).collect();
    json!({"count": messages.list().len(), "nodes": nodes, "carried": values.names, "texts": texts, "end_us": last_us})
}

fn message_texts(messages: &[Message], focus_ms: f64) -> (Vec<String>, Column) {
    const ROOM: usize = 2 << 20;
    let mut nearest = Vec::from_iter(messages.iter().enumerate().filter(|(_, it)| it.text.is_some()));
    nearest.sort_by_key(|(_, message)| (message.sent_ms - focus_ms).abs() as u64);
    let (mut texts, mut ids, mut column) = (NameTable::default(), vec![0; messages.len()], Column::default());
    for (at, message) in nearest {
        if texts.bytes < ROOM {
            ids[at] = texts.id_or_none(message.text.as_deref(), ERROR_WIDTH);
        }
    }
    ids.into_iter().for_each(|id| column.push(id));
    (texts.names, column)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_encoded_with_variable_length() {
        let mut column = Column::default();
        for number in [0, 127, 128, 300, u64::MAX] {
            column.push(number);
        }
        column.push_signed(-2);
        assert_eq!(column.0[..6], [0, 127, 0x80, 1, 0xac, 2]);
        assert_eq!(column.0.len(), 6 + 10 + 1);
        assert_eq!(column.0.last(), Some(&3));
        assert_eq!([0, -1, 1, i64::MIN].map(zigzag), [0, 1, 2, u64::MAX]);
    }

    #[test]
    fn names_beyond_the_table_limit_share_a_placeholder() {
        let mut table = NameTable::default();
        let long = "x".repeat(VALUE_WIDTH);
        for number in 0..40_000 {
            table.id(&format!("{number} {long}"), VALUE_WIDTH);
        }
        assert!(table.bytes <= TABLE_BYTES && table.names.len() < 40_000);
        assert_eq!(table.names.last().map(String::as_str), Some(LEFT_OUT));
        let last = table.names.len() as u64 - 1;
        assert_eq!(table.id("something new that has no room either", 160), last);
        assert_eq!(table.id(&format!("0 {long}"), VALUE_WIDTH), 0, "what is there is found");
    }
}
