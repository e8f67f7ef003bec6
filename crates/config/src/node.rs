//! The tree of a document, with the position of each part.

use std::ops::Range;
use std::sync::Arc;

use toml::de::{DeTable, DeValue};

/// The text of a document.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Source {
    /// The file's name, as given by the user.
    pub name: String,
    /// The file's content.
    pub text: String,
}

impl Source {
    /// The text at `at`, in a file or a flag; empty if the range is invalid.
    pub fn slice<'a>(&'a self, at: &'a Origin) -> &'a str {
        let text = at.flag.as_deref().unwrap_or(&self.of(at).text);
        text.get(at.range.clone()).unwrap_or_default()
    }

    /// The file that `at` is in: this one, or one that it includes.
    pub fn of<'a>(&'a self, at: &'a Origin) -> &'a Source {
        at.included.as_deref().unwrap_or(self)
    }
}

/// A position in a file or in a flag.
#[derive(Clone, Debug, PartialEq)]
pub struct Origin {
    /// The flag as typed (`--set load.rate=9`); `None`: the file.
    pub flag: Option<Arc<str>>,
    /// The file, if it is not the document itself.
    pub included: Option<Arc<Source>>,
    /// Byte range in the file or the flag.
    pub range: Range<usize>,
}

impl Origin {
    pub fn file(range: Range<usize>) -> Self {
        Origin { flag: None, included: None, range }
    }

    /// A range of a flag's text.
    pub fn flag(text: &Arc<str>, range: Range<usize>) -> Self {
        Origin { flag: Some(Arc::clone(text)), included: None, range }
    }
}

/// A value and its position.
#[derive(Clone, Debug)]
pub struct Node {
    pub val: Val,
    /// Its position.
    pub at: Origin,
}

/// A TOML value.
#[derive(Clone, Debug)]
pub enum Val {
    /// A string, unescaped.
    Text(String),
    /// An integer. TOML has only those of an `i64`, but larger ones must be shown in error messages.
    Int(i128),
    /// A float, NaN and infinities included.
    Float(f64),
    /// A boolean.
    Bool(bool),
    /// A date or time, as written.
    Date(toml::value::Datetime),
    /// An array.
    List(Vec<Node>),
    Table(Table),
}

impl Val {
    /// A string, a number or a boolean as text.
    pub fn scalar(&self) -> Option<String> {
        match self {
            Val::Text(text) => Some(text.clone()),
            Val::Int(int) => Some(int.to_string()),
            Val::Float(float) => Some(float.to_string()),
            Val::Bool(yes) => Some(yes.to_string()),
            _ => None,
        }
    }

    pub fn is_word(&self, word: &str) -> bool {
        matches!(self, Val::Text(text) if text == word)
    }

    pub fn is_text(&self) -> bool {
        matches!(self, Val::Text(_))
    }

    pub fn is_list(&self) -> bool {
        matches!(self, Val::List(_))
    }

    pub fn is_table(&self) -> bool {
        matches!(self, Val::Table(_))
    }

    /// The type with its article, for messages such as "expected a number, found a string".
    pub fn describe(&self) -> &'static str {
        match self {
            Val::Text(_) => "a string",
            Val::Int(_) => "an integer",
            Val::Float(_) => "a float",
            Val::Bool(_) => "a boolean",
            Val::Date(_) => "a date",
            Val::List(_) => "a list",
            Val::Table(_) => "a table",
        }
    }
}

/// A table: its entries in the order of the document.
#[derive(Clone, Debug, Default)]
pub struct Table {
    /// The entries; keys are unique.
    pub entries: Vec<Entry>,
}

/// One key of a table.
#[derive(Clone, Debug)]
pub struct Entry {
    /// The key, unescaped.
    pub key: String,
    /// The key's position.
    pub key_at: Origin,
    pub node: Node,
}

impl Table {
    pub fn get(&self, key: &str) -> Option<&Entry> {
        self.entries.iter().find(|entry| entry.key == key)
    }

    /// The table at `key`, if there is one.
    pub fn table(&self, key: &str) -> Option<&Table> {
        match &self.get(key)?.node.val {
            Val::Table(table) => Some(table),
            _ => None,
        }
    }

    /// The table at `key`, mutable.
    pub fn table_mut(&mut self, key: &str) -> Option<&mut Table> {
        match &mut self.get_mut(key)?.val {
            Val::Table(table) => Some(table),
            _ => None,
        }
    }

    /// The value of `key`, mutable.
    pub fn get_mut(&mut self, key: &str) -> Option<&mut Node> {
        self.entries.iter_mut().find(|entry| entry.key == key).map(|entry| &mut entry.node)
    }
}

impl Node {
    /// From a parsed value; `origin` turns its spans into origins.
    pub fn from_toml(value: &DeValue<'_>, at: Origin, origin: &dyn Fn(Range<usize>) -> Origin) -> Node {
        let val = match value {
            DeValue::String(text) => Val::Text(text.to_string()),
            DeValue::Integer(int) => {
                let saturated = if int.as_str().starts_with('-') { i128::MIN } else { i128::MAX };
                Val::Int(i128::from_str_radix(int.as_str(), int.radix()).unwrap_or(saturated))
            }
            DeValue::Float(float) => Val::Float(float.as_str().parse().unwrap_or(f64::NAN)),
            DeValue::Boolean(yes) => Val::Bool(*yes),
            DeValue::Datetime(date) => Val::Date(*date),
            DeValue::Array(items) => Val::List(
                items
                    .iter()
                    .map(|item| Node::from_toml(item.get_ref(), origin(item.span()), origin))
                    .collect(),
            ),
            DeValue::Table(table) => Val::Table(Table::from_toml(table, origin)),
        };
        Node { val, at }
    }

    /// Converts to a `toml` value, for writing.
    pub fn to_toml(&self) -> toml::Value {
        match &self.val {
            Val::Text(text) => toml::Value::String(text.clone()),
            Val::Int(int) => toml::Value::Integer(i64::try_from(*int).unwrap_or(if *int < 0 {
                i64::MIN
            } else {
                i64::MAX
            })),
            Val::Float(float) => toml::Value::Float(*float),
            Val::Bool(yes) => toml::Value::Boolean(*yes),
            Val::Date(date) => toml::Value::Datetime(*date),
            Val::List(items) => toml::Value::Array(items.iter().map(Node::to_toml).collect()),
            Val::Table(table) => toml::Value::Table(table.to_toml()),
        }
    }
}

impl Table {
    /// Notes that all of it comes from the included file `source`.
    pub fn note_source(&mut self, source: &Arc<Source>) {
        fn note(node: &mut Node, source: &Arc<Source>) {
            node.at.included = Some(Arc::clone(source));
            match &mut node.val {
                Val::List(items) => items.iter_mut().for_each(|item| note(item, source)),
                Val::Table(table) => table.note_source(source),
                _ => {}
            }
        }
        for entry in &mut self.entries {
            entry.key_at.included = Some(Arc::clone(source));
            note(&mut entry.node, source);
        }
    }

    /// Converts to a `toml` table, for writing.
    pub fn to_toml(&self) -> toml::Table {
        self.entries.iter().map(|entry| (entry.key.clone(), entry.node.to_toml())).collect()
    }

    /// From a parsed table; `origin` turns its spans into origins.
    pub fn from_toml(table: &DeTable<'_>, origin: &dyn Fn(Range<usize>) -> Origin) -> Table {
        let entries = table.iter().map(|(key, value)| Entry {
            key: key.get_ref().to_string(),
            key_at: origin(key.span()),
            node: Node::from_toml(value.get_ref(), origin(value.span()), origin),
        });
        Table { entries: entries.collect() }
    }
}
