//! Request templates: text with `{{ key }}`, `{{ value }}` and `{{ token }}`, `{{ value.NAME }}` for a member of the value, and the
//! variables of the workload.
//!
//! One is rendered for every operation, so it is compiled to a list of segments; a template engine would be slower.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};

use super::request::Request;
use config::did_you_mean;
use histories::history::Value;
use histories::history::recorder::{string_json, value_json};
use loads::Shape;

/// The variables of a workload. One that a step of its set-up keeps has no value until then.
pub type Variables = BTreeMap<String, Arc<OnceLock<String>>>;

/// What a variable without a value reads as. It fits wherever a word or a number does.
const UNSET: &str = "0";

/// A compiled template.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Template(Vec<Segment>);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Segment {
    Text(String),
    Slot(Slot, Encoding),
    /// The member of a custom input at this path of names and places.
    Path(Vec<String>, Encoding),
    Variable(Arc<OnceLock<String>>, Encoding),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Slot {
    Key,
    Value,
    /// The member with this place in a value of this shape.
    Member(Shape, usize),
    Token,
}

/// How inserted values are encoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// Percent-encoded, for a path or a query.
    Url,
    /// As JSON: a string in quotes, a number bare.
    Json,
    /// Unchanged.
    Raw,
    /// In base64 (RFC 4648 §4, padded), for systems whose keys and values are bytes.
    Base64,
    /// Only its length in bytes, for protocols that announce it.
    Length,
}

const SLOTS: [(&str, Slot); 3] = [("key", Slot::Key), ("value", Slot::Value), ("token", Slot::Token)];
const ENCODINGS: [(&str, Encoding); 5] = [
    ("url", Encoding::Url),
    ("json", Encoding::Json),
    ("raw", Encoding::Raw),
    ("base64", Encoding::Base64),
    ("length", Encoding::Length),
];

impl Template {
    /// A template without slots.
    pub fn text(text: &str) -> Self {
        Self(vec![Segment::Text(text.to_owned())])
    }

    /// Compiles `source` for values of the shape `input`; slots without a filter use `encoding`. A variable is inserted
    /// as it is, as in a workload.
    pub fn compile(
        source: &str,
        encoding: Encoding,
        input: Shape,
        variables: &Variables,
    ) -> Result<Self, String> {
        let mut segments = Vec::new();
        let mut rest = source;
        while let Some(open) = rest.find("{{") {
            if open > 0 {
                segments.push(Segment::Text(rest[..open].to_owned()));
            }
            let inside = &rest[open + 2..];
            let close = inside.find("}}").ok_or("`{{` is never closed with `}}`")?;
            segments.push(slot(&inside[..close], encoding, input, variables)?);
            rest = &inside[close + 2..];
        }
        if !rest.is_empty() {
            segments.push(Segment::Text(rest.to_owned()));
        }
        Ok(Self(segments))
    }

    /// Whether the template contains the key.
    pub fn names_key(&self) -> bool {
        self.slots().any(|slot| slot == Slot::Key)
    }

    /// Whether the template is more than one line.
    pub fn has_line_end(&self) -> bool {
        self.0.iter().any(|segment| matches!(segment, Segment::Text(text) if text.contains(['\n', '\r'])))
    }

    /// How often the template contains the value.
    pub fn values(&self) -> usize {
        self.slots().filter(|slot| *slot == Slot::Value).count()
    }

    /// Whether the template contains the value, or its member with this place.
    pub fn has_member(&self, place: usize) -> bool {
        self.slots().any(|slot| slot == Slot::Value || matches!(slot, Slot::Member(_, own) if own == place))
    }

    /// The parts of a custom input that it contains. The empty path is the whole.
    pub fn paths(&self) -> impl Iterator<Item = &[String]> {
        self.0.iter().filter_map(|segment| match segment {
            Segment::Path(path, _) => Some(&path[..]),
            Segment::Slot(Slot::Value, _) => Some(&[]),
            _ => None,
        })
    }

    /// The slots whose value is inserted, not just its length.
    fn slots(&self) -> impl Iterator<Item = Slot> + '_ {
        self.0.iter().filter_map(|segment| match segment {
            Segment::Text(_)
            | Segment::Path(..)
            | Segment::Variable(..)
            | Segment::Slot(_, Encoding::Length) => None,
            Segment::Slot(slot, _) => Some(*slot),
        })
    }

    /// Appends the template with the values of `request`.
    pub fn render(&self, out: &mut Vec<u8>, request: &Request<'_>) {
        for segment in &self.0 {
            match segment {
                Segment::Text(text) => out.extend_from_slice(text.as_bytes()),
                Segment::Variable(text, encoding) => {
                    word(out, text.get().map_or(UNSET, String::as_str), *encoding)
                }
                Segment::Slot(Slot::Key, encoding) => word(out, request.key, *encoding),
                Segment::Slot(Slot::Token, encoding) => word(out, request.token, *encoding),
                Segment::Slot(Slot::Value, encoding) => value(out, request.value, *encoding),
                Segment::Path(path, encoding) => {
                    let whole = request.value.to_json();
                    let member = whole.pointer(&format!("/{}", path.join("/")));
                    value(out, &member.map_or(Value::Nil, Value::from_json), *encoding);
                }
                Segment::Slot(Slot::Member(shape, place), encoding) => {
                    value(out, &shape.member(request.value, *place), *encoding);
                }
            }
        }
    }
}

fn slot(inside: &str, encoding: Encoding, input: Shape, variables: &Variables) -> Result<Segment, String> {
    let (name, filter) = match inside.split_once('|') {
        Some((name, filter)) => (name.trim(), Some(filter.trim())),
        None => (inside.trim(), None),
    };
    let members: Vec<String> = input.members().iter().map(|member| format!("value.{member}")).collect();
    let members = members.iter().enumerate().map(|(place, name)| (name.as_str(), Slot::Member(input, place)));
    let filter = filter.map(|filter| lookup(filter, &ENCODINGS, "there is no filter")).transpose()?;
    let encoding = filter.unwrap_or(encoding);
    if let Some(path) = name.strip_prefix("value.").filter(|_| input == Shape::Any) {
        return Ok(Segment::Path(path.split('.').map(str::to_owned).collect(), encoding));
    }
    let variables = variables
        .iter()
        .map(|(name, text)| (&**name, Segment::Variable(Arc::clone(text), filter.unwrap_or(Encoding::Raw))));
    let slots = SLOTS.into_iter().chain(members).map(|(name, slot)| (name, Segment::Slot(slot, encoding)));
    lookup(name, &Vec::from_iter(slots.chain(variables)), "there is no")
}

/// Of several with one name the last counts.
fn lookup<T: Clone>(word: &str, list: &[(&str, T)], message: &str) -> Result<T, String> {
    if let Some((_, found)) = list.iter().rfind(|(name, _)| *name == word) {
        return Ok(found.clone());
    }
    let names: Vec<&str> = list.iter().map(|(name, _)| *name).collect();
    Err(format!("{message} `{word}` in a template{}", suggest(word, &names)))
}

/// `; did you mean …?` when `word` is close to one of `known`, else the list of them.
pub(super) fn suggest(word: &str, known: &[&str]) -> String {
    let list = format!("expected one of {}", known.join(", "));
    format!("; {}", did_you_mean(word, known.iter().copied(), &list))
}

fn word(out: &mut Vec<u8>, word: &str, encoding: Encoding) {
    match encoding {
        Encoding::Json => string_json(out, word),
        _ => encode(out, word.as_bytes(), encoding),
    }
}

fn value(out: &mut Vec<u8>, value: &Value, encoding: Encoding) {
    let start = out.len();
    match value {
        Value::Text(text) if encoding != Encoding::Json => out.extend_from_slice(text.as_bytes()),
        other => value_json(out, other),
    }
    if !matches!(encoding, Encoding::Json | Encoding::Raw) {
        let text = out.split_off(start);
        encode(out, &text, encoding);
    }
}

/// Appends `text`, which is JSON already if that is the encoding.
fn encode(out: &mut Vec<u8>, text: &[u8], encoding: Encoding) {
    /// All but RFC 3986's unreserved characters.
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    match encoding {
        Encoding::Json | Encoding::Raw => out.extend_from_slice(text),
        Encoding::Url => {
            percent_encode(text, ESCAPED).for_each(|part| out.extend_from_slice(part.as_bytes()))
        }
        Encoding::Base64 => out.extend_from_slice(BASE64_STANDARD.encode(text).as_bytes()),
        Encoding::Length => out.extend_from_slice(text.len().to_string().as_bytes()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rendered(source: &str, encoding: Encoding, key: &str, value: &Value) -> String {
        let mut out = Vec::new();
        let request = Request { token: "7 é", ..Request::new("write", key, value) };
        Template::compile(source, encoding, Shape::Value, &Variables::new())
            .unwrap()
            .render(&mut out, &request);
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn each_place_has_its_encoding() {
        let text = Value::Text("a \"b\"".into());
        assert_eq!(
            rendered("/get?key={{ key }}", Encoding::Url, "k 1/ü&", &Value::Nil),
            "/get?key=k%201%2F%C3%BC%26"
        );
        assert_eq!(
            rendered("{\"key\": {{key}}, \"value\": {{ value }}}", Encoding::Json, "k\"1", &Value::int(17)),
            r#"{"key": "k\"1", "value": 17}"#
        );
        assert_eq!(
            rendered("v={{ value | url }}&k={{ key | raw }}", Encoding::Json, "k", &text),
            "v=a%20%22b%22&k=k"
        );
        assert_eq!(rendered("{{ value }}", Encoding::Json, "k", &text), r#""a \"b\"""#);
        assert_eq!(rendered("{{ token }} {{ token | url }}", Encoding::Raw, "k", &text), "7 é 7%20%C3%A9");
        let both = "{\"key\": \"{{ key | base64 }}\", \"value\": \"{{ value | base64 }}\"}";
        assert_eq!(
            rendered(both, Encoding::Json, "k12", &Value::int(17)),
            r#"{"key": "azEy", "value": "MTc="}"#
        );
        assert_eq!(rendered("${{ key | length }} {{ value | length }}", Encoding::Raw, "kü", &text), "$3 5");
        assert_eq!(rendered("{{ value | length }}", Encoding::Raw, "k", &Value::int(100_017)), "6");
        assert_eq!(rendered("{ not a slot }", Encoding::Json, "k", &text), "{ not a slot }");
    }

    #[test]
    fn members_of_lists_and_objects_have_names() {
        for shape in [Shape::Tuple(&["old", "new"]), Shape::Record(&["old", "new"])] {
            let compile = |source| Template::compile(source, Encoding::Json, shape, &Variables::new());
            let template = compile("{{ value.old }} {{ value.new }} {{ value.new | url }}").unwrap();
            let (mut out, value) = (Vec::new(), shape.of(&[Value::Nil, Value::Text("a b".into())]));
            template.render(&mut out, &Request::new("swap", "k", &value));
            assert_eq!(String::from_utf8(out).unwrap(), r#"null "a b" a%20b"#);
            assert_eq!(
                [0, 1].map(|place| compile("{{ value.new }}").unwrap().has_member(place)),
                [false, true]
            );
            let error = compile("{{ value.nwe }}").unwrap_err();
            assert_eq!(error, "there is no `value.nwe` in a template; did you mean `value.new`?");
        }
    }

    #[test]
    fn a_length_is_not_the_thing_itself() {
        let template = Template::compile(
            "{{ key | length }} {{ value | length }} {{ value }}",
            Encoding::Raw,
            Shape::Value,
            &Variables::new(),
        );
        let template = template.unwrap();
        assert_eq!((template.names_key(), template.values()), (false, 1));
    }

    #[test]
    fn mistakes_are_reported_with_a_suggestion() {
        let error =
            |source| Template::compile(source, Encoding::Url, Shape::Value, &Variables::new()).unwrap_err();
        assert_eq!(error("/{{ kye }}"), "there is no `kye` in a template; did you mean `key`?");
        assert_eq!(error("/{{ key | ulr }}"), "there is no filter `ulr` in a template; did you mean `url`?");
        assert_eq!(error("/{{ zzz }}"), "there is no `zzz` in a template; expected one of key, value, token");
        assert_eq!(error("/{{ key "), "`{{` is never closed with `}}`");
    }
}
