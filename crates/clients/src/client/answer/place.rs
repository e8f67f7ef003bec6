//! Places in an answer.

use std::borrow::Cow;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use regex::Regex;
use serde_json_borrow::{Map, Value as Json};

#[derive(Clone, Debug)]
pub(in crate::client) enum Place {
    /// A JSON pointer (RFC 6901). The empty one matches the whole body if that is a number, string or null.
    Pointer(Pointer),
    /// A JSON pointer to a base64 string (RFC 4648 §4), which is decoded to text.
    Base64(Pointer),
    /// The first group of a regular expression on the body's text, or the whole match if it has no group. Within an entry: on
    /// an entry that is a text.
    Regex(Regex),
    /// Whether two pointers lead to the same value, such as a node's own id and that of its leader.
    Same([Pointer; 2]),
}

impl Place {
    pub fn pointers(&self) -> &[Pointer] {
        match self {
            Place::Pointer(pointer) | Place::Base64(pointer) => std::slice::from_ref(pointer),
            Place::Same(pointers) => pointers,
            Place::Regex(_) => &[],
        }
    }
}

/// A parsed JSON pointer: `serde_json` would parse it, with allocations, at each access.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::client) struct Pointer(Vec<Token>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct Token {
    name: String,
    index: Option<usize>,
}

impl Pointer {
    /// `text` is empty or starts with `/`.
    pub fn new(text: &str) -> Self {
        let token = |part: &str| Token {
            name: part.replace("~1", "/").replace("~0", "~"),
            index: part.parse().ok().filter(|_| part == "0" || !part.starts_with(['0', '+'])),
        };
        Self(text.split('/').skip(1).map(token).collect())
    }

    /// Whether it points to `path` or to an ancestor of it, the whole answer excluded.
    pub fn contains(&self, path: &[&str]) -> bool {
        !self.is_whole()
            && self.0.len() <= path.len()
            && self.0.iter().zip(path).all(|(token, name)| token.name == *name)
    }

    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|token| token.name.as_str())
    }

    pub(super) fn is_whole(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn find<'j>(&self, json: &'j Json<'j>) -> Option<&'j Json<'j>> {
        Self::follow(&self.0, json)
    }

    /// The list, if it points to the first element of one.
    pub(super) fn list_of_first<'j>(&self, json: &'j Json<'j>) -> Option<&'j [Json<'j>]> {
        let (last, parents) = self.0.split_last()?;
        let list = Self::follow(parents, json).filter(|_| last.index == Some(0))?;
        list.as_array()
    }

    fn follow<'j>(tokens: &[Token], json: &'j Json<'j>) -> Option<&'j Json<'j>> {
        tokens.iter().try_fold(json, |json, token| match json {
            Json::Object(map) => member(map, &token.name),
            Json::Array(list) => list.get(token.index?),
            _ => None,
        })
    }
}

/// The member of an object. Of several with one name the last counts, as for most parsers.
pub(super) fn member<'j>(object: &'j Map<'j>, name: &str) -> Option<&'j Json<'j>> {
    object.as_vec().iter().rfind(|(own, _)| **own == *name).map(|(_, json)| json)
}

/// What is found at each of `places`.
pub(super) fn find<'b>(
    places: &'b [Place],
    json: Option<&'b Json<'b>>,
    text: Option<&'b str>,
) -> impl Iterator<Item = Cow<'b, Json<'b>>> {
    places.iter().filter_map(move |place| match place {
        Place::Pointer(pointer) if pointer.is_whole() => {
            json.filter(|json| matches!(json, Json::Null | Json::Number(_) | Json::Str(_))).map(Cow::Borrowed)
        }
        Place::Pointer(pointer) => pointer.find(json?).map(Cow::Borrowed),
        Place::Base64(pointer) => {
            let bytes = BASE64_STANDARD.decode(pointer.find(json?)?.as_str()?).ok()?;
            Some(Cow::Owned(Json::from(String::from_utf8(bytes).ok()?)))
        }
        Place::Same([one, other]) => Some(Cow::Owned(Json::Bool(one.find(json?)? == other.find(json?)?))),
        Place::Regex(regex) => {
            let found = regex.captures(text.or_else(|| json?.as_str())?)?;
            let group = found.get(1).or_else(|| found.get(0))?;
            Some(Cow::Owned(Json::from(group.as_str())))
        }
    })
}
