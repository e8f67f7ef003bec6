//! The types of keys. Each gives both its JSON Schema and its decoder, so the two cannot disagree.

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::time::Duration;

use serde_json::{Value as Json, json};

use super::set::parse_value;
use super::{Field, Key, Node, Origin, Section, Val, units};

type Decode<T> = Box<dyn Fn(&Field<'_>) -> Option<T>>;

/// What a key may hold, and what holds if it is absent.
pub struct Type<T> {
    schema: Box<dyn Fn() -> Json>,
    decode: Decode<T>,
    absent: Absent<T>,
    /// A description that is computed, and so cannot be a doc comment.
    about: String,
}

enum Absent<T> {
    Nothing,
    /// As after `--set`.
    Written(String),
    Empty(fn() -> T),
    /// A mistake, whose message has this example.
    Required(&'static str),
}

impl<T: 'static> Type<T> {
    /// `decode` reports a mistake whenever it returns `None`.
    pub fn new(
        schema: impl Fn() -> Json + 'static,
        decode: impl Fn(&Field<'_>) -> Option<T> + 'static,
    ) -> Self {
        Self {
            schema: Box::new(schema),
            decode: Box::new(decode),
            absent: Absent::Nothing,
            about: String::new(),
        }
    }

    pub fn schema(&self) -> Json {
        (self.schema)()
    }

    pub fn decode(&self, field: &Field<'_>) -> Option<T> {
        (self.decode)(field)
    }

    /// Adds a default, which is decoded as `--set` would take it, and shown in the description.
    pub fn or(self, default: impl Display) -> Self {
        Self { absent: Absent::Written(default.to_string()), ..self }
    }

    /// Adds [`Default::default`], which the description does not show.
    pub fn or_empty(self) -> Self
    where
        T: Default,
    {
        Self { absent: Absent::Empty(T::default), ..self }
    }

    /// Makes absence a mistake. `example` is for the message.
    pub fn required(self, example: &'static str) -> Self {
        Self { absent: Absent::Required(example), ..self }
    }

    pub fn about(self, about: String) -> Self {
        Self { about, ..self }
    }

    /// Adds `rules` to the schema. Their decoding is up to the caller.
    pub fn with(self, rules: Json) -> Self {
        let inner = self.schema;
        let schema = move || {
            let mut schema = inner();
            rules.as_object().into_iter().flatten().for_each(|(name, rule)| schema[name] = rule.clone());
            schema
        };
        Self { schema: Box::new(schema), ..self }
    }

    /// Decodes the value further. `next` reports a mistake whenever it returns `None`.
    pub fn and_then<U: 'static>(self, next: impl Fn(T, &Field<'_>) -> Option<U> + 'static) -> Type<U> {
        Type::new(self.schema, move |field| next((self.decode)(field)?, field))
    }

    pub fn map<U: 'static>(self, convert: impl Fn(T) -> U + 'static) -> Type<U> {
        self.and_then(move |value, _| Some(convert(value)))
    }

    /// A list of such values; `of` names them in messages.
    pub fn list(self, of: &'static str) -> Type<Vec<T>> {
        let schema = move || json!({ "type": "array", "items": (self.schema)() });
        Type::new(schema, move |field| field.each(of, &self.decode))
    }

    /// For [`keys!`](crate::keys), which calls it once for each key.
    pub fn key(self, name: &'static str, doc: &'static str, schema: fn() -> Json) -> Key {
        let about = if self.about.is_empty() { doc.trim_start() } else { self.about.leak() };
        let is_required = matches!(self.absent, Absent::Required(_));
        let default = if let Absent::Written(text) = self.absent { &*text.leak() } else { "" };
        Key { name, about, schema, default, is_required }
    }

    /// The value of the key `name`. If that is absent or wrong, its default.
    pub fn read(&self, section: &Section<'_>, name: &str) -> Option<T> {
        let field = match self.absent {
            Absent::Required(example) => section.required(name, example),
            _ => section.field(name),
        };
        field.and_then(|field| self.decode(&field)).or_else(|| match &self.absent {
            Absent::Written(text) => {
                let at = Origin::file(0..0);
                let node = Node { val: parse_value(text, &at), at };
                self.decode(&Field { path: name.to_owned(), node: &node, sink: section.sink() })
            }
            Absent::Empty(empty) => Some(empty()),
            Absent::Nothing | Absent::Required(_) => None,
        })
    }
}

/// A key whose decoding depends on other keys, and is up to the function that reads its table.
pub fn by_hand(schema: impl Fn() -> Json + 'static) -> Type<()> {
    Type::new(schema, |_| Some(()))
}

pub fn truth() -> Type<bool> {
    Type::new(|| json!({ "type": "boolean" }), |field| field.truth())
}

pub fn text() -> Type<String> {
    Type::new(|| json!({ "type": "string" }), |field| field.text().map(str::to_owned))
}

/// A list of strings that can be passed to a program.
pub fn texts() -> Type<Vec<String>> {
    let without_nul = |text: String, field: &Field<'_>| match text.contains('\0') {
        true => field.refuse("holds a NUL character", "expected text"),
        false => Some(text),
    };
    text().and_then(without_nul).list("strings")
}

/// A string, a number or a boolean, as text.
pub fn scalar() -> Type<String> {
    Type::new(|| json!({ "type": ["string", "number", "boolean"] }), |field| field.scalar())
}

pub fn whole<T: Into<u64> + TryFrom<u64> + 'static>(range: RangeInclusive<T>) -> Type<T> {
    let (least, most) = range.into_inner();
    let (least, most): (u64, u64) = (least.into(), most.into());
    Type::new(
        move || json!({ "type": "integer", "minimum": least, "maximum": most }),
        move |field| field.whole(least..=most)?.try_into().ok(),
    )
}

pub fn number(range: RangeInclusive<f64>) -> Type<f64> {
    let (least, most) = range.into_inner();
    let shown = |limit: f64| if limit.fract() == 0.0 { json!(limit as i64) } else { json!(limit) };
    Type::new(
        move || json!({ "type": "number", "minimum": shown(least), "maximum": shown(most) }),
        move |field| field.number(least..=most),
    )
}

pub fn duration(range: RangeInclusive<Duration>) -> Type<Duration> {
    Type::new(duration_schema, move |field| field.duration(range.clone()))
}

/// A duration, in whole milliseconds.
pub fn millis(range: RangeInclusive<Duration>) -> Type<u64> {
    duration(range).map(|duration| duration.as_millis() as u64)
}

pub fn duration_schema() -> Json {
    json!({
        "type": "string",
        "description": "a duration with its unit: \"200ms\", \"3s\", \"1m 30s\"",
        "pattern": "^\\s*([0-9]+(\\.[0-9]+)?\\s*(nanos|nsec|ns|usec|us|µs|millis|msec|ms|seconds|second|secs|sec|s|\
            minutes|minute|mins|min|m|hours|hour|hrs|hr|h|days|day|d)\\s*)+$"
    })
}

/// A size in bytes. `example` is for messages.
pub fn size(example: &'static str) -> Type<u64> {
    const PATTERN: &str = "^\\s*[0-9]+(\\.[0-9]+)?\\s*([kKMGmg][iI]?)?[bB]\\s*$";
    Type::new(|| json!({ "type": "string", "pattern": PATTERN }), |field| field.unit(units::size, example))
}

/// One of `all`, by the word that it displays.
pub fn one_of<T: Display + Clone + 'static>(all: &[T]) -> Type<T> {
    let (all, words) = (all.to_vec(), Vec::from_iter(all.iter().map(T::to_string)));
    Type::new(move || json!({ "enum": words }), move |field| field.word(&all))
}

/// `first` if the value `is_first`, otherwise `second`.
pub fn either<T: 'static>(is_first: fn(&Val) -> bool, first: Type<T>, second: Type<T>) -> Type<T> {
    Type::new(
        move || json!({ "anyOf": [(first.schema)(), (second.schema)()] }),
        move |field| if is_first(&field.node.val) { (first.decode)(field) } else { (second.decode)(field) },
    )
}
