//! Typed access to a document's tables, collecting mistakes.

use std::cell::{Cell, RefCell};
use std::fmt::Display;
use std::ops::RangeInclusive;
use std::path::Path;
use std::time::Duration;

use serde_json::{Value as Json, json};

use super::set::parse_value;
use super::{Entry, Node, Origin, Problem, Problems, Source, Table, Val, did_you_mean, list, nearest, units};

/// Collects the mistakes of one document.
#[derive(Debug)]
pub struct Sink<'a> {
    /// The document.
    pub source: &'a Source,
    /// The folder to which paths in the document are relative.
    pub folder: &'a Path,
    problems: RefCell<Vec<Problem>>,
    count: Cell<usize>,
}

impl<'a> Sink<'a> {
    /// An empty collection.
    pub fn new(source: &'a Source) -> Self {
        Self::in_folder(source, Path::new("."))
    }

    pub fn in_folder(source: &'a Source, folder: &'a Path) -> Self {
        Sink { source, folder, problems: RefCell::default(), count: Cell::default() }
    }

    /// Adds a mistake, unless it was added before.
    pub fn push(&self, problem: Problem) {
        self.count.update(|count| count + 1);
        let mut problems = self.problems.borrow_mut();
        // Only the first are shown, and comparing all of a huge file with each other would take minutes.
        if !problems.iter().take(1_000).any(|known| *known == problem) {
            problems.push(problem);
        }
    }

    /// Adds a mistake at `at`.
    pub fn fail(
        &self,
        at: &Origin,
        title: impl Into<String>,
        label: impl Into<String>,
        help: Option<String>,
    ) {
        self.push(Problem { help, ..Problem::at(at.clone(), title, label) });
    }

    /// How often a mistake was reported so far.
    pub fn count(&self) -> usize {
        self.count.get()
    }

    /// The result of `decode`, unless that reports a mistake.
    pub fn unless_wrong<T>(&self, decode: impl FnOnce() -> Option<T>) -> Option<T> {
        let before = self.count();
        decode().filter(|_| self.count() == before)
    }

    /// What was decoded, or all mistakes in the order of the text.
    pub fn finish<T>(self, decoded: Option<T>) -> Result<T, Problems> {
        let mut list = self.problems.into_inner();
        list.sort_by_key(|problem| {
            let at = problem.at.as_ref();
            let file = at.and_then(|at| Some(at.included.as_ref()?.name.clone()));
            (at.is_some_and(|at| at.flag.is_some()), file, at.map(|at| at.range.start))
        });
        match decoded {
            Some(decoded) if list.is_empty() => Ok(decoded),
            // Cannot happen: every function that returns `None` reports a mistake.
            None if list.is_empty() => {
                Err(Problems::whole(&self.source.name, "the file cannot be understood".to_owned(), None))
            }
            _ => Err(Problems { source: self.source.clone(), list }),
        }
    }
}

/// A key that a table may have. Defaults, the schema and suggestions come from this definition.
#[derive(Clone, Debug)]
pub struct Key {
    pub name: &'static str,
    /// Its description in the schema, which editors show.
    pub about: &'static str,
    pub schema: fn() -> Json,
    /// The value of an absent key, as after `--set`; empty: none. See [`Table::fill`].
    pub default: &'static str,
    pub is_required: bool,
}

pub const fn key(name: &'static str, about: &'static str, schema: fn() -> Json) -> Key {
    Key { name, about, schema, default: "", is_required: false }
}

impl AsRef<str> for Key {
    fn as_ref(&self) -> &str {
        self.name
    }
}

impl Key {
    /// The same key with a default.
    pub const fn or(self, default: &'static str) -> Key {
        Key { default, ..self }
    }
}

impl Table {
    /// Adds the defaults of those of `keys` that are absent.
    pub fn fill<'k>(&mut self, keys: impl IntoIterator<Item = &'k Key>) {
        for key in keys.into_iter().filter(|key| !key.default.is_empty()) {
            self.or_insert(key.name, key.default);
        }
    }

    /// Adds `key` if it is absent, with `value` as `--set` would take it.
    pub fn or_insert(&mut self, key: &str, value: &str) {
        if self.get(key).is_none() {
            let at = Origin::file(0..0);
            let node = Node { val: parse_value(value, &at), at: at.clone() };
            self.entries.push(Entry { key: key.to_owned(), key_at: at, node });
        }
    }
}

/// The JSON Schema of a table with `keys`, of which also `required` are mandatory.
pub fn table_schema(keys: &[Key], required: &[&str]) -> Json {
    let properties: serde_json::Map<String, Json> = keys
        .iter()
        .map(|key| {
            let mut schema = (key.schema)();
            schema["description"] = match key.default {
                "" | "{}" => key.about.into(),
                default => format!("{} (default {default})", key.about).into(),
            };
            (key.name.to_owned(), schema)
        })
        .collect();
    let own = keys.iter().filter(|key| key.is_required).map(|key| key.name);
    let required: Vec<&str> = required.iter().copied().chain(own).collect();
    json!({ "type": "object", "additionalProperties": false, "required": required, "properties": properties })
}

/// The JSON Schema (draft 2020-12) of a whole document, for editors.
pub fn document_schema(title: &str, about: &str, keys: &[Key]) -> Json {
    const DRAFT: &str = "https://json-schema.org/draft/2020-12/schema";
    let mut document = json!({ "$schema": DRAFT, "title": title, "description": about });
    if let (Json::Object(document), Json::Object(rest)) = (&mut document, table_schema(keys, &[])) {
        document.extend(rest);
    }
    document
}

/// A table being decoded. Unknown keys are reported when it is opened.
#[derive(Debug)]
pub struct Section<'a> {
    path: String,
    table: &'a Table,
    at: &'a Origin,
    sink: &'a Sink<'a>,
    hidden: &'a [&'a str],
}

impl<'a> Section<'a> {
    /// Opens `table`, which may have `keys`. `path` is its name in messages (empty: the document itself).
    pub fn open(
        path: &str,
        table: &'a Table,
        at: &'a Origin,
        keys: &[impl AsRef<str>],
        sink: &'a Sink<'a>,
    ) -> Self {
        let names = || keys.iter().map(AsRef::as_ref);
        for entry in table.entries.iter().filter(|entry| !names().any(|name| name == entry.key)) {
            let place = if path.is_empty() { "at the top level".to_owned() } else { format!("in {path}") };
            let title = format!("unknown key `{}` {place}", entry.key);
            match nearest(&entry.key, names()) {
                Some(near) => sink.fail(&entry.key_at, title, format!("did you mean `{near}`?"), None),
                None => {
                    let help = format!("the keys {place} are {}", list(keys, "and"));
                    sink.fail(&entry.key_at, title, "", Some(help));
                }
            }
        }
        Section { path: path.to_owned(), table, at, sink, hidden: &[] }
    }

    /// The same table, as if it lacked the keys `hidden`.
    #[must_use]
    pub fn without(&self, hidden: &'a [&'a str]) -> Self {
        Section { path: self.path.clone(), hidden, ..*self }
    }

    /// The field `key`, if the table has it.
    pub fn field(&self, key: &str) -> Option<Field<'a>> {
        self.table
            .get(key)
            .filter(|_| !self.hidden.contains(&key))
            .map(|entry| Field::of(&self.path, entry, self.sink))
    }

    /// The field `key`; its absence is a mistake. `example` is for the message.
    pub fn required(&self, key: &str, example: &str) -> Option<Field<'a>> {
        let field = self.field(key);
        if field.is_none() {
            let place = if self.path.is_empty() { "the file".to_owned() } else { self.path.clone() };
            self.sink.fail(
                self.at,
                format!("{place} has no `{key}`"),
                format!("expected one, such as {example}"),
                None,
            );
        }
        field
    }

    /// Every key with its field, in the order of the document.
    pub fn fields(&self) -> impl Iterator<Item = (&'a Entry, Field<'a>)> + '_ {
        let shown = self.table.entries.iter().filter(|entry| !self.hidden.contains(&entry.key.as_str()));
        shown.map(|entry| (entry, Field::of(&self.path, entry, self.sink)))
    }

    /// Reports the key `key` as [`Field::fail`] does, if the table has it.
    pub fn reject(&self, key: &str, title: impl Display, label: impl Into<String>) {
        if let Some(field) = self.field(key) {
            field.fail(title, label);
        }
    }

    /// Reports a mistake in the table as a whole.
    pub fn fail(&self, title: impl Into<String>, label: impl Into<String>, help: Option<String>) {
        self.sink.fail(self.at, title, label, help);
    }

    pub fn sink(&self) -> &'a Sink<'a> {
        self.sink
    }
}

/// A value being decoded. The methods report mistakes and then return `None`.
#[derive(Clone, Debug)]
pub struct Field<'a> {
    /// Its path for messages: `load.rate`.
    pub path: String,
    pub node: &'a Node,
    /// Collects the mistakes.
    pub sink: &'a Sink<'a>,
}

impl<'a> Field<'a> {
    /// The value of `entry` in the table called `table`.
    fn of(table: &str, entry: &'a Entry, sink: &'a Sink<'a>) -> Self {
        let prefix = table.trim_matches(['[', ']']);
        let path = if prefix.is_empty() { entry.key.clone() } else { format!("{prefix}.{}", entry.key) };
        Field { path, node: &entry.node, sink }
    }

    /// Reports a wrong value: `title` continues a sentence that begins with the path, `label` says what was expected.
    pub fn fail(&self, title: impl Display, label: impl Into<String>) {
        self.fail_help(title, label, None);
    }

    /// As [`Field::fail`], for a mistake that leaves no value: returns `None`.
    pub fn refuse<T>(&self, title: impl Display, label: impl Into<String>) -> Option<T> {
        self.fail(title, label);
        None
    }

    /// As [`Field::fail`], with a suggestion.
    pub fn fail_help(&self, title: impl Display, label: impl Into<String>, help: Option<String>) {
        self.sink.fail(&self.node.at, format!("`{}` {title}", self.path), label, help);
    }

    /// Reports a command that cannot be run because of its `word`.
    pub fn fail_to_run(&self, word: String, why: String, hint: Option<String>) {
        let (title, at) = (format!("`{}` cannot be run: {why}", self.path), Some(self.node.at.clone()));
        let unrunnable = Some(Box::new((word, why)));
        self.sink.push(Problem { title, at, label: hint.unwrap_or_default(), help: None, unrunnable });
    }

    /// Reports a value of the wrong type.
    pub fn wrong_type<T>(&self, expected: &str) -> Option<T> {
        let help = match (&self.node.val, &self.node.at.flag) {
            (Val::Int(_) | Val::Float(_) | Val::Bool(_) | Val::Date(_), Some(_))
                if expected.starts_with("a string") =>
            {
                let text = self.sink.source.slice(&self.node.at);
                Some(format!("a value in quotes is a string: '\"{text}\"'"))
            }
            _ => None,
        };
        self.fail_help(format!("is {}", self.node.val.describe()), format!("expected {expected}"), help);
        None
    }

    pub fn text(&self) -> Option<&'a str> {
        match &self.node.val {
            Val::Text(text) => Some(text),
            _ => self.wrong_type("a string"),
        }
    }

    /// A string, a number or a boolean as text.
    pub fn scalar(&self) -> Option<String> {
        self.node.val.scalar().or_else(|| self.wrong_type("a string or a number"))
    }

    /// A boolean.
    pub fn truth(&self) -> Option<bool> {
        match &self.node.val {
            Val::Bool(truth) => Some(*truth),
            _ => self.wrong_type("true or false"),
        }
    }

    /// An integer in `range`.
    pub fn whole(&self, range: RangeInclusive<u64>) -> Option<u64> {
        let expected = format!("a whole number from {} to {}", range.start(), range.end());
        match self.node.val {
            Val::Int(int) => {
                let fits = u64::try_from(int).ok().filter(|int| range.contains(int));
                if fits.is_none() {
                    self.fail(format!("is {}", self.shown(int)), format!("expected {expected}"));
                }
                fits
            }
            _ => self.wrong_type(&expected),
        }
    }

    pub fn number(&self, range: RangeInclusive<f64>) -> Option<f64> {
        let expected = format!("a number from {} to {}", range.start(), range.end());
        let number = match self.node.val {
            Val::Int(int) => int as f64,
            Val::Float(float) => float,
            _ => return self.wrong_type(&expected),
        };
        if !range.contains(&number) {
            return self.refuse(format!("is {}", self.shown(number)), format!("expected {expected}"));
        }
        Some(number)
    }

    /// The value as written in the document if possible, since integers that are too large were saturated.
    fn shown(&self, value: impl ToString) -> String {
        let written = self.sink.source.slice(&self.node.at);
        if written.is_empty() || written.len() > 40 { value.to_string() } else { written.to_owned() }
    }

    pub fn duration(&self, range: RangeInclusive<Duration>) -> Option<Duration> {
        let duration = match &self.node.val {
            Val::Text(text) => {
                units::duration(text).map_err(|label| self.fail(format!("is {text:?}"), label)).ok()?
            }
            Val::Int(int) => {
                return self
                    .refuse("is a number without a unit", format!("expected \"{int}s\" or \"{int}ms\""));
            }
            _ => return self.wrong_type("a duration such as \"200ms\" or \"3s\""),
        };
        if !range.contains(&duration) {
            let (low, high) = (units::show_duration(*range.start()), units::show_duration(*range.end()));
            let shown = units::show_duration(duration);
            return self.refuse(format!("is {shown}"), format!("expected a duration from {low} to {high}"));
        }
        Some(duration)
    }

    /// A string that `parse` (of [`units`]) converts; `example` is for the message.
    pub fn unit<T>(&self, parse: fn(&str) -> Result<T, String>, example: &str) -> Option<T> {
        match &self.node.val {
            Val::Text(text) => parse(text).map_err(|label| self.fail(format!("is {text:?}"), label)).ok(),
            Val::Int(int) => {
                parse(&int.to_string()).map_err(|label| self.fail("is a number without a unit", label)).ok()
            }
            _ => self.wrong_type(&format!("a string such as \"{example}\"")),
        }
    }

    /// The one of `all` that displays as this word.
    pub fn word<T: Display + Clone>(&self, all: &[T]) -> Option<T> {
        let words: Vec<String> = all.iter().map(T::to_string).collect();
        let Val::Text(text) = &self.node.val else {
            return self.wrong_type(&format!("one of {}", list(&words, "or")));
        };
        let found = words.iter().position(|word| word == text);
        found.map(|index| all[index].clone()).or_else(|| {
            let expected = format!("expected {}", list(&words, "or"));
            self.refuse(
                format!("is {text:?}"),
                did_you_mean(text, words.iter().map(String::as_str), &expected),
            )
        })
    }

    /// The items of a list; `of` names them in the message.
    pub fn items(&self, of: &str) -> Option<Vec<Field<'a>>> {
        let Val::List(items) = &self.node.val else { return self.wrong_type(&format!("a list of {of}")) };
        let item = |(index, node)| Field { path: format!("{}.{index}", self.path), node, sink: self.sink };
        Some(items.iter().enumerate().map(item).collect())
    }

    /// Decodes each item of a list, also those after a wrong one; `of` names them in the message.
    pub fn each<T>(&self, of: &str, decode: impl FnMut(&Field<'a>) -> Option<T>) -> Option<Vec<T>> {
        self.items(of)?.iter().map(decode).collect::<Vec<_>>().into_iter().collect()
    }

    /// As [`Field::each`], for an array of tables such as `[[group]]`.
    pub fn each_table<T>(&self, decode: impl FnMut(&Field<'a>) -> Option<T>) -> Option<Vec<T>> {
        if !self.node.val.is_list() {
            return self.wrong_type(&format!("[[{}]]: a table in double brackets", self.path));
        }
        self.each("tables", decode)
    }

    /// As [`Field::each`], for the keys of a table; `expected` is for the message.
    pub fn each_entry<T, All: FromIterator<(String, T)>>(
        &self,
        expected: &str,
        mut decode: impl FnMut(&'a Entry, &Field<'a>) -> Option<T>,
    ) -> Option<All> {
        let entries = self.entries(expected)?.into_iter();
        let decoded = entries.map(|(entry, field)| Some((entry.key.clone(), decode(entry, &field)?)));
        decoded.collect::<Vec<_>>().into_iter().collect()
    }

    /// Reports the key of `entry` of this table as wrong, and returns `None`.
    pub fn refuse_key<T>(
        &self,
        entry: &Entry,
        title: impl Into<String>,
        label: impl Into<String>,
    ) -> Option<T> {
        self.sink.fail(&entry.key_at, title, label, None);
        None
    }

    /// The value of `key`, if this is a table that has it.
    pub fn get(&self, key: &str) -> Option<Field<'a>> {
        let Val::Table(table) = &self.node.val else { return None };
        Some(Field::of(&self.path, table.get(key)?, self.sink))
    }

    /// Every key of a table with its field; `expected` is for the message.
    pub fn entries(&self, expected: &str) -> Option<Vec<(&'a Entry, Field<'a>)>> {
        let Val::Table(table) = &self.node.val else { return self.wrong_type(expected) };
        Some(table.entries.iter().map(|entry| (entry, Field::of(&self.path, entry, self.sink))).collect())
    }

    pub fn section(&self, name: &str, keys: &[impl AsRef<str>]) -> Option<Section<'a>> {
        match &self.node.val {
            Val::Table(table) => Some(Section::open(name, table, &self.node.at, keys, self.sink)),
            _ => self.wrong_type("a table"),
        }
    }

    /// The position of the bytes `within` a string value. If the string has escapes, that of the whole value.
    pub fn part(&self, within: std::ops::Range<usize>) -> Origin {
        let Val::Text(text) = &self.node.val else { return self.node.at.clone() };
        let raw = self.sink.source.slice(&self.node.at);
        match raw.find(text.as_str()) {
            Some(offset) if !text.is_empty() => {
                let start = self.node.at.range.start + offset;
                Origin {
                    range: start + within.start..start + within.end.min(text.len()),
                    ..self.node.at.clone()
                }
            }
            _ => self.node.at.clone(),
        }
    }
}
