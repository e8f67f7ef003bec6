//! Values, numbers and versions, as in `history.jsonl`. `docs/reference/history-format.md` describes that file.

use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use serde_json::Value as Json;

use super::name::Name;

/// A number: an integer if possible, else a float. Both are compared by value.
///
/// Timestamps of nodes may be integers (Lamport clocks) or floats (`time.time()`).
#[derive(Clone, Copy, Debug)]
pub enum Number {
    /// An integer.
    Int(i64),
    /// Anything else; never NaN when read from JSON.
    Float(f64),
    /// Two numbers with a dot between them, in a version that is a text: 17.9 comes before 17.15. `digits` is the length of
    /// `part` as it was written.
    Dotted {
        /// The number before the dot.
        whole: i64,
        /// The number after it.
        part: u32,
        /// Its length.
        digits: u8,
    },
}

impl Number {
    /// Converts to JSON; integers stay integers.
    pub fn to_json(self) -> Json {
        match self {
            Number::Int(int) => Json::from(int),
            Number::Float(float) => Json::from(float),
            Number::Dotted { .. } => Json::from(self.to_string()),
        }
    }

    /// The number in a version: a number, or a text that contains one.
    pub fn of_version(value: &Value) -> Option<Self> {
        match value {
            Value::Number(number) => Some(*number),
            Value::Text(text) => Self::from_text(text),
            _ => None,
        }
    }

    /// The number or the two numbers of a text.
    pub fn from_text(text: &str) -> Option<Self> {
        const MAX_DIGITS: usize = 9;
        let text = text.trim();
        // Most texts are names, for which the parser below would build an error.
        if !text.starts_with(|first: char| first.is_ascii_digit() || first == '-') {
            return None;
        }
        let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        match text.split_once('.').filter(|(whole, part)| is_digits(whole) && is_digits(part)) {
            Some((whole, part)) if part.len() <= MAX_DIGITS => {
                let (whole, digits) = (whole.parse().ok()?, part.len() as u8);
                Some(Number::Dotted { whole, part: part.parse().ok()?, digits })
            }
            _ => Self::from_json(&Json::Number(serde_json::from_str(text).ok()?)),
        }
    }

    /// The digits of a text that is a date and the time of day in UTC: `2026-12-20T14:24:11.123Z`.
    pub fn from_date(text: &str) -> Option<Self> {
        Self::from_text(&with_date_as_number(text)?)
    }

    /// From a JSON number; an integral float (`17.0`) becomes the integer it equals.
    pub fn from_json(json: &Json) -> Option<Self> {
        let Json::Number(number) = json else { return None };
        if let Some(int) = number.as_i64() {
            return Some(Number::Int(int));
        }
        number.as_f64().map(Number::from_f64)
    }

    pub(super) fn from_f64(float: f64) -> Self {
        const EXACT: f64 = 9_007_199_254_740_992.0;
        if float.fract() == 0.0 && float.abs() <= EXACT {
            Number::Int(float as i64)
        } else {
            Number::Float(float)
        }
    }

    /// The nearest float.
    pub fn as_f64(self) -> f64 {
        match self {
            Number::Int(int) => int as f64,
            Number::Float(float) => float,
            // As text: the nearest float to the sum of two others may be another one.
            Number::Dotted { whole, .. } => self.to_string().parse().unwrap_or(whole as f64),
        }
    }

    /// The canonical form for comparing and hashing: an integer if the value fits, so that `Float(17.0)` equals
    /// `Int(17)`.
    fn normal(self) -> Self {
        // 2^63, the smallest integer that is too large for an `i64`; its negative is `i64::MIN`.
        const BEYOND: f64 = 9_223_372_036_854_775_808.0;
        match self {
            Number::Float(float) if float.fract() == 0.0 && (-BEYOND..BEYOND).contains(&float) => {
                Number::Int(float as i64)
            }
            other => other,
        }
    }
}

/// By value, without rounding: converting integers beyond 2^53 to floats would make equality intransitive.
impl Ord for Number {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        match (self, other) {
            (Number::Int(left), Number::Int(right)) => left.cmp(right),
            _ => self.cmp_any(*other),
        }
    }
}

impl Number {
    fn cmp_any(self, other: Self) -> Ordering {
        match (self.normal(), other.normal()) {
            (Number::Dotted { whole, part, .. }, Number::Dotted { whole: other, part: beside, .. }) => {
                (whole, part).cmp(&(other, beside))
            }
            // Between its whole number and the next one.
            (Number::Dotted { whole, .. }, other) => Number::Int(whole).cmp(&other).then(Ordering::Greater),
            (other, Number::Dotted { whole, .. }) => other.cmp(&Number::Int(whole)).then(Ordering::Less),
            (Number::Int(left), Number::Int(right)) => left.cmp(&right),
            (Number::Float(left), Number::Float(right)) => left.total_cmp(&right),
            // The float is not a 64-bit integer, and rounding preserves the order. Only the largest integers round to
            // an equal float, 2^63, and are less than it.
            (Number::Int(int), Number::Float(float)) => (int as f64).total_cmp(&float).then(Ordering::Less),
            (Number::Float(float), Number::Int(int)) => {
                float.total_cmp(&(int as f64)).then(Ordering::Greater)
            }
        }
    }
}

impl PartialOrd for Number {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}
impl PartialEq for Number {
    #[inline]
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}
impl Eq for Number {}
impl Hash for Number {
    fn hash<H: Hasher>(&self, state: &mut H) {
        match self.normal() {
            Number::Int(int) => int.hash(state),
            Number::Float(float) => float.to_bits().hash(state),
            Number::Dotted { whole, part, .. } => (whole, part).hash(state),
        }
    }
}
impl fmt::Display for Number {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Number::Int(int) => write!(f, "{int}"),
            Number::Float(float) => write!(f, "{float}"),
            Number::Dotted { whole, part, digits } => {
                write!(f, "{whole}.{part:0>width$}", width = usize::from(*digits))
            }
        }
    }
}

/// A value that was written or read. Kept small, as histories may have millions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Value {
    /// No value: a missing key or argument.
    #[default]
    Nil,
    /// A boolean.
    Bool(bool),
    Number(Number),
    Text(Arc<str>),
    /// Anything else, as its canonical JSON text.
    Json(Arc<str>),
}

impl Value {
    /// An integer value.
    pub fn int(int: i64) -> Self {
        Value::Number(Number::Int(int))
    }

    /// The value as text, strings without quotes.
    pub fn plain(&self) -> String {
        match self {
            Value::Text(text) => text.to_string(),
            other => other.to_string(),
        }
    }

    /// From JSON; `null` is [`Value::Nil`]. Equal JSON values become equal, whatever the order of members, and `1.0`
    /// equals `1`.
    pub fn from_json(json: &Json) -> Self {
        match json {
            Json::Null => Value::Nil,
            Json::Bool(truth) => Value::Bool(*truth),
            // Converted to a float it would equal its neighbours.
            Json::Number(number) if !number.is_i64() && number.is_u64() => {
                Value::Json(number.to_string().into())
            }
            Json::Number(_) => Number::from_json(json).map_or(Value::Nil, Value::Number),
            Json::String(text) => Value::Text(text.as_str().into()),
            other => Value::Json(canonical(other).to_string().into()),
        }
    }

    /// Converts to JSON.
    pub fn to_json(&self) -> Json {
        match self {
            Value::Nil => Json::Null,
            Value::Bool(truth) => Json::from(*truth),
            Value::Number(number) => number.to_json(),
            Value::Text(text) => Json::from(&**text),
            Value::Json(text) => serde_json::from_str(text).unwrap_or(Json::Null),
        }
    }

    /// Whether this is [`Value::Nil`].
    #[inline]
    pub fn is_nil(&self) -> bool {
        matches!(self, Value::Nil)
    }
}

/// The canonical form: members sorted by name, integral floats as integers.
fn canonical(json: &Json) -> Json {
    match json {
        Json::Array(items) => items.iter().map(canonical).collect(),
        Json::Object(members) => {
            let mut members: serde_json::Map<String, Json> =
                members.iter().map(|(name, member)| (name.clone(), canonical(member))).collect();
            members.sort_keys();
            Json::Object(members)
        }
        Json::Number(number) if number.is_f64() => {
            Number::from_json(json).map_or_else(|| json.clone(), Number::to_json)
        }
        other => other.clone(),
    }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Nil => f.write_str("nothing"),
            Value::Bool(truth) => write!(f, "{truth}"),
            Value::Number(number) => write!(f, "{number}"),
            Value::Text(text) => write!(f, "{text:?}"),
            Value::Json(text) => f.write_str(text),
        }
    }
}

/// The version that a store gave a write: a Lamport timestamp and the node that accepted the write.
///
/// Ordered by `ts`, then by `origin` (see [`Tie`](super::Tie) for stores that break ties the other way).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Version {
    /// The timestamp.
    pub ts: Number,
    /// The node that assigned it; empty if the store does not say.
    pub origin: Name,
}

impl Version {
    /// `{"ts":9,"origin":"B"}`; without `origin` if it is empty.
    pub fn to_json(self) -> Json {
        let mut map = serde_json::Map::new();
        map.insert("ts".into(), self.ts.to_json());
        if !self.origin.is_empty() {
            map.insert("origin".into(), Json::from(&*self.origin));
        }
        Json::Object(map)
    }

    /// Parses the output of [`Version::to_json`]; `None` if `ts` is missing or not a number.
    pub fn from_json(json: &Json) -> Option<Self> {
        let ts = Number::of_version(&Value::from_json(json.get("ts")?))?;
        let origin = json.get("origin").and_then(Json::as_str).unwrap_or_default().into();
        Some(Version { ts, origin })
    }

    /// A version that is one text: numbers and, perhaps, the name of the node after them, as in `9@A`, `1797765302.1.A` or
    /// `2026-12-20T14:24:11.123Z/A`.
    pub fn from_text(text: &str) -> Option<Self> {
        if let Some(text) = with_date_as_number(text) {
            return Self::from_text(&text).filter(|version| !version.origin.is_empty());
        }
        let text = text.trim();
        if let Some(ts) = Number::from_text(text) {
            return Some(Version { ts, origin: Name::EMPTY });
        }
        let end = text.find(|letter: char| !letter.is_ascii_digit() && letter != '.')?;
        let (ts, mut origin) = text.split_at(end);
        let dot = ts.strip_suffix('.');
        if dot.is_none() {
            origin = origin.strip_prefix(['@', ':', '-', '_', '/', '|', '#', ',', ';', ' '])?.trim_start();
        }
        // A date without the time of day is no version.
        let is_name = origin.starts_with(char::is_alphabetic) || text[end..].starts_with('@');
        let ts = Number::from_text(dot.unwrap_or(ts))?;
        (is_name && !origin.is_empty()).then(|| Version { ts, origin: origin.into() })
    }
}

/// A text that begins with a date and the time of day, with their digits as a number, which has the same order:
/// `20261220142411.123/A`.
fn with_date_as_number(text: &str) -> Option<String> {
    const FORM: &str = "0000-00-00T00:00:00";
    let (date, rest) = text.trim().split_at_checked(FORM.len())?;
    let fits = |(own, form): (char, char)| own == form || form == '0' && own.is_ascii_digit();
    if !date.chars().zip(FORM.chars()).all(fits) {
        return None;
    }
    let digits: String = date.chars().filter(char::is_ascii_digit).collect();
    let end = rest.find(|letter: char| !letter.is_ascii_digit() && letter != '.').unwrap_or(rest.len());
    let (fraction, rest) = rest.split_at(end);
    let name = rest.strip_prefix('Z').or_else(|| rest.strip_prefix("+00:00")).unwrap_or(rest);
    Some(format!("{digits}{fraction}{name}"))
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.origin.is_empty() {
            write!(f, "ts {}", self.ts)
        } else {
            write!(f, "ts {} of {}", self.ts, self.origin)
        }
    }
}

#[cfg(test)]
mod tests {
    use std::hash::BuildHasher as _;

    use proptest::prelude::*;

    use super::*;

    #[test]
    fn integers_and_floats_are_compared() {
        assert_eq!(Number::from_json(&serde_json::json!(17.0)), Some(Number::Int(17)));
        assert!(Number::Int(2) < Number::Float(2.5));
        assert!(Number::Int(9_007_199_254_740_993) > Number::Int(9_007_199_254_740_992));
        assert!(Number::Int(9_007_199_254_740_993) > Number::Float(9_007_199_254_740_992.0));
        assert!(
            Number::Int(i64::MAX) < Number::Float(9.3e18) && Number::Int(i64::MIN) > Number::Float(-9.3e18)
        );
    }

    /// Values near the limits of the precision of integers and floats.
    fn any_json() -> impl Strategy<Value = Json> {
        const EDGES: [i64; 8] = [0, 1, -1, 1 << 53, -(1 << 53), 1 << 62, i64::MAX, i64::MIN];
        let near = (proptest::sample::select(EDGES.as_slice()), -2_i64..=2);
        let int = near.prop_map(|(edge, off)| edge.saturating_add(off));
        let above = (0_u64..3).prop_map(|off| Json::from((1_u64 << 63) + off));
        let scalar = prop_oneof![
            int.clone().prop_map(Json::from),
            int.clone().prop_map(|int| Json::from(int as f64)),
            int.clone().prop_map(|int| Json::from(int as f64 + 0.5)),
            above,
            int.prop_map(|int| Json::from(int.to_string())),
            Just(Json::Null),
        ];
        scalar.prop_recursive(2, 8, 3, |inner| {
            let members = proptest::collection::vec(("[ab]", inner.clone()), 0..3);
            let object = members.prop_map(|members| Json::Object(members.into_iter().collect()));
            prop_oneof![proptest::collection::vec(inner, 0..3).prop_map(Json::from), object]
        })
    }

    fn hash(value: &Value) -> u64 {
        std::hash::BuildHasherDefault::<std::hash::DefaultHasher>::default().hash_one(value)
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            cases: 4000,
            rng_seed: proptest::test_runner::RngSeed::Fixed(1),
            failure_persistence: None,
            ..Default::default()
        })]

        #[test]
        fn equality_is_transitive_and_agrees_with_order_and_hash(a in any_json(), b in any_json(), c in any_json()) {
            let (a, b, c) = (Value::from_json(&a), Value::from_json(&b), Value::from_json(&c));
            prop_assert_eq!(&a, &a);
            prop_assert_eq!(a == b, b == a);
            prop_assert!(!(a == b && b == c) || a == c, "{:?} {:?} {:?}", a, b, c);
            prop_assert!(!(a <= b && b <= c) || a <= c, "{:?} {:?} {:?}", a, b, c);
            prop_assert_eq!(a.cmp(&b), b.cmp(&a).reverse());
            prop_assert_eq!(a.cmp(&b) == Ordering::Equal, a == b);
            prop_assert!(a != b || hash(&a) == hash(&b), "{:?} {:?}", a, b);
            prop_assert_eq!(Value::from_json(&a.to_json()), a);
        }

        #[test]
        fn members_of_an_object_have_no_order(members in proptest::collection::btree_map("[a-e]", any_json(), 2..5)) {
            let object = |members: Vec<(String, Json)>| Value::from_json(&Json::Object(members.into_iter().collect()));
            let forwards: Vec<_> = members.into_iter().collect();
            let backwards: Vec<_> = forwards.iter().rev().cloned().collect();
            prop_assert_eq!(object(forwards), object(backwards));
        }
    }

    #[test]
    fn values_round_trip() {
        for json in [
            serde_json::json!(null),
            serde_json::json!(3),
            serde_json::json!("x"),
            serde_json::json!([1, "a"]),
        ] {
            assert_eq!(Value::from_json(&json).to_json(), json);
        }
    }
}
