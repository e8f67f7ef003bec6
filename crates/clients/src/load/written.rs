//! The values that clients write, to recognise them in snapshots and in the traffic between nodes.

use std::borrow::Cow;
use std::collections::{HashMap, HashSet};
use std::hash::BuildHasher as _;
use std::ops::Range;

use foldhash::fast::FixedState;
use parking_lot::Mutex;

use super::binary;
use histories::history::sent::{is_in_word, word_of, words};
use histories::history::{Number, Value};

/// The most writes kept. Recognising a part of them is sufficient.
const MAX_WRITES: usize = 1 << 20;

/// The most letters before the number in a key or message of a load, as in `k17`.
const MAX_LETTERS: usize = 4;

/// A lower number is not looked for in binary data, where it may be a length, a tag or a port.
const MIN_BINARY: i64 = 1 << 16;

/// Hashes of words.
#[derive(Debug, Default)]
struct WordHashes {
    /// For the first word of each value, which is unique, its key if that is needed too.
    values: HashMap<u64, Option<u64>, FixedState>,
    /// These keys.
    keys: HashSet<u64, FixedState>,
    /// Every key that was written.
    written_keys: HashSet<u64, FixedState>,
    value_filter: WordFilter,
    key_filter: WordFilter,
    /// See [`WrittenValues::omit_keys`].
    omits_keys: bool,
}

/// A bit for the length and the first letter of each word that was added. It excludes most other words without a hash.
#[derive(Debug, Default)]
struct WordFilter([[u64; 2]; 32]);

impl WordFilter {
    fn add(&mut self, word: &[u8]) {
        let (row, column, bit) = Self::place(word);
        self.0[row][column] |= bit;
    }

    fn may_have(&self, word: &[u8]) -> bool {
        let (row, column, bit) = Self::place(word);
        self.0[row][column] & bit != 0
    }

    fn place(word: &[u8]) -> (usize, usize, u64) {
        let first = usize::from(word.first().copied().unwrap_or_default());
        (word.len() % 32, first / 64 % 2, 1 << (first % 64))
    }
}

/// A write in binary data.
#[derive(Debug, PartialEq, Eq)]
pub struct BinaryWrite {
    /// As [`WrittenValues::hash_of`] returns it.
    pub hash: u64,
    pub value: i64,
    /// Where the value begins.
    pub at: usize,
    /// Where the key is.
    pub key: Range<usize>,
}

#[derive(Debug, Default)]
pub struct WrittenValues(Mutex<WordHashes>);

impl WrittenValues {
    /// Nodes are not told keys, and their messages are JSON. A number is then recognised by the name of the member that it is in,
    /// as it could also be an id or a version.
    pub fn omit_keys(&self) {
        self.0.lock().omits_keys = true;
    }

    pub(super) fn clear(&self) {
        let mut known = self.0.lock();
        *known = WordHashes { omits_keys: known.omits_keys, ..WordHashes::default() };
    }

    pub fn note(&self, key: Option<&str>, value: &Value) {
        self.note_among(MAX_WRITES, key, value);
    }

    /// Notes a word of the harness itself, which must be recognised however many writes there were.
    pub fn note_probe(&self, word: &Value) {
        self.note_among(usize::MAX, None, word);
    }

    fn note_among(&self, most: usize, key: Option<&str>, value: &Value) {
        let mut digits = itoa::Buffer::new();
        let text = match value {
            Value::Number(Number::Int(int)) => Cow::Borrowed(digits.format(*int)),
            other => Cow::Owned(other.plain()),
        };
        let (word, key) = (word_of(text.as_bytes()).as_bytes(), key.map(str::as_bytes));
        let mut known = self.0.lock();
        if known.values.len() < most {
            known.written_keys.extend(key.map(hash));
            // A number alone is ambiguous, as it could be a port or a timestamp: it must occur together with its key.
            let key = key.filter(|_| matches!(value, Value::Number(_)) && !known.omits_keys);
            known.values.insert(hash(word), key.map(hash));
            known.value_filter.add(word);
            if let Some(key) = key {
                known.keys.insert(hash(key));
                known.key_filter.add(key);
            }
        }
    }

    /// Whether a client has written `value` to `key` or tried to.
    pub fn has(&self, key: &str, value: &Value) -> bool {
        let known = self.0.lock().values.get(&first_word(value)).copied();
        known.is_some_and(|under| under.is_none_or(|under| under == hash(key.as_bytes())))
    }

    /// Whether `key` may exist: a client has written it or tried to.
    pub fn may_have_key(&self, key: &str) -> bool {
        let known = self.0.lock();
        known.values.len() >= MAX_WRITES || known.written_keys.contains(&hash(key.as_bytes()))
    }

    /// Whether a client has written `value` to any key or tried to.
    pub fn has_value(&self, value: &Value) -> bool {
        self.0.lock().values.contains_key(&first_word(value))
    }

    /// The hash by which [`Self::find_in`] reports a write of `value`.
    pub fn hash_of(value: &Value) -> u64 {
        first_word(value)
    }

    /// The writes that a text contains, in any format: the hash of each, and where its value is. The answer to a `question`
    /// need not repeat the key.
    pub fn find_in(&self, text: &[u8], question: &[u8]) -> Vec<(u64, Range<usize>)> {
        let known = self.0.lock();
        let (mut values, mut keys) = (Vec::new(), Vec::<u64>::new());
        let mut member = Member::Unknown;
        for (at, word) in words(text) {
            if known.omits_keys && member.next(text, at, word) != Member::Values {
                continue;
            }
            if known.value_filter.may_have(word)
                && let Some((hash, key)) = known.values.get_key_value(&hash(word))
            {
                values.push((*hash, *key, at..at + word.len()));
            }
            if known.key_filter.may_have(word) {
                keys.push(hash(word));
            }
        }
        drop(known);
        if !values.is_empty() {
            keys.extend(words(question).map(|(_, word)| hash(word)));
            keys.sort_unstable();
        }
        let is_write = |key: &Option<u64>| key.is_none_or(|key| keys.binary_search(&key).is_ok());
        let writes = values.into_iter().filter(|(_, key, _)| is_write(key));
        writes.map(|(hash, _, word)| (hash, word)).collect()
    }

    /// The numbers that binary data contains near the key to which they were written, at most one for each key in it.
    pub fn find_in_binary(&self, bytes: &[u8]) -> Vec<BinaryWrite> {
        if !binary::is_binary(bytes) {
            return Vec::new();
        }
        let known = self.0.lock();
        let write = |key: Range<usize>| {
            let key_hash = Some(hash(&bytes[key.clone()])).filter(|key| known.keys.contains(key))?;
            let mut numbers =
                binary::numbers_near(bytes, key.clone()).filter(|(_, value)| *value >= MIN_BINARY);
            numbers.find_map(|(at, value)| {
                let hash = hash(itoa::Buffer::new().format(value).as_bytes());
                (known.values.get(&hash) == Some(&Some(key_hash))).then(|| BinaryWrite {
                    hash,
                    value,
                    at,
                    key: key.clone(),
                })
            })
        };
        binary::keys(bytes).filter_map(write).collect()
    }

    /// The words of values that follow their keys in `bytes` without a separator: `k7100412`, `k7v100412`.
    pub fn find_joined<'b>(&self, bytes: &'b [u8]) -> Vec<&'b [u8]> {
        const MAX_DIGITS: usize = 10;
        let known = self.0.lock();
        let mut found = Vec::new();
        for name in names(bytes).map(|name| &bytes[name]) {
            found.extend(Some(name).filter(|name| known.values.get(&hash(name)) == Some(&None)));
            let letters = name.iter().take_while(|byte| byte.is_ascii_alphabetic()).count();
            for (key, rest) in (letters + 1..name.len().min(letters + MAX_DIGITS)).map(|at| name.split_at(at))
            {
                // What follows the number may look like further digits.
                let numbers = (1..=rest.len().min(MAX_DIGITS)).map(|length| &rest[..length]);
                let written = numbers.filter(|word| known.values.get(&hash(word)) == Some(&Some(hash(key))));
                found.extend(written);
            }
        }
        found
    }

    /// Whether a key or message occurs only joined to other letters or digits, as after a length without a separator
    /// (`0015k7`) or in an encoded text (`%22k7%22`), or a value in a member whose name says nothing.
    /// [`Self::find_in`] does not recognise such writes.
    pub fn has_joined_words(&self, text: &[u8]) -> bool {
        if let Some(known) = Some(self.0.lock()).filter(|known| known.omits_keys) {
            let mut member = Member::Unknown;
            let mut unclear =
                words(text).filter(|(at, word)| member.next(text, *at, word) == Member::Unknown);
            return unclear.any(|(_, word)| known.values.contains_key(&hash(word)));
        }
        let is_name = |name: &[u8]| {
            let (name, known) = (hash(name), self.0.lock());
            known.keys.contains(&name) || known.values.get(&name).is_some_and(Option::is_none)
        };
        let is_apart = |name: &[u8]| words(text).any(|(_, word)| word == name);
        let touches = |at: Option<usize>| at.and_then(|at| text.get(at)).is_some_and(is_in_word);
        names(text).any(|name| {
            let is_joined = touches(name.start.checked_sub(1)) || touches(Some(name.end));
            is_joined && is_name(&text[name.clone()]) && !is_apart(&text[name])
        })
    }
}

/// What the numbers in a member of a JSON object are, by its name.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Member {
    Values,
    Ids,
    Unknown,
}

impl Member {
    /// Is given each word of `text` in order, and returns what it is.
    fn next(&mut self, text: &[u8], at: usize, word: &[u8]) -> Member {
        const OF_VALUES: [&str; 9] = ["mess", "msg", "elem", "val", "item", "seen", "set", "batch", "gossip"];
        const OF_OTHERS: [&str; 8] = ["id", "ids", "count", "len", "seq", "index", "version", "offset"];
        if word[0].is_ascii_digit() {
            return *self;
        }
        if text[at + word.len()..]
            .strip_prefix(b"\"")
            .is_some_and(|rest| rest.trim_ascii_start().starts_with(b":"))
        {
            let name = String::from_utf8_lossy(word).to_lowercase();
            *self = match name.as_str() {
                "msg_id" | "in_reply_to" => Member::Ids,
                _ if OF_OTHERS.iter().any(|end| name.ends_with(end)) => Member::Unknown,
                _ if OF_VALUES.iter().any(|part| name.contains(part)) => Member::Values,
                _ => Member::Unknown,
            };
        }
        // A text is never a number by chance.
        Member::Values
    }
}

/// The parts of a text that may be a key or a message: a few letters and a number.
fn names(text: &[u8]) -> impl Iterator<Item = Range<usize>> {
    let begins_number = |at: &usize| text[*at].is_ascii_digit() && text[at - 1].is_ascii_alphabetic();
    (1..text.len()).filter(begins_number).flat_map(move |number| {
        let end = number + text[number..].iter().take_while(|byte| byte.is_ascii_digit()).count();
        let letters = text[..number].iter().rev().take_while(|byte| byte.is_ascii_alphabetic());
        (1..=letters.take(MAX_LETTERS).count()).map(move |letters| number - letters..end)
    })
}

fn first_word(value: &Value) -> u64 {
    hash(word_of(value.plain().as_bytes()).as_bytes())
}

fn hash(word: &[u8]) -> u64 {
    FixedState::default().hash_one(word)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_is_recognised_only_with_its_key() {
        let written = WrittenValues::default();
        written.note(Some("k17"), &Value::int(88));
        written.note(Some("k2"), &Value::int(8001));
        let count = |text: &str| written.find_in(text.as_bytes(), b"").len();
        assert_eq!(count(r#"{"key":"k17","value":88,"ts":5,"origin":"A"}"#), 1);
        assert_eq!(count(r#"{"k17":{"value":"88"},"k2":[8001]}"#), 2);
        assert_eq!(count("Host: 127.0.0.1:8001\r\nContent-Length: 88\r\n\r\n{\"beat\":88}"), 0);
        assert_eq!(count(r#"{"key":"k17","value":888}"#), 0);
        assert!(written.has("k17", &Value::int(88)) && !written.has("k2", &Value::int(88)));
        written.note(Some("k3"), &Value::Text("word".into()));
        assert_eq!(["k17", "k3", "k4"].map(|key| written.may_have_key(key)), [true, true, false]);
    }

    /// What these libraries make of the key k17, the value 100412, the timestamp 9 and the origin A.
    const ENCODED: &[(&str, &[u8])] = &[
        ("pickle", b"\x80\x04\x95\x15\x00\x00\x00\x00\x00\x00\x00(\x8c\x03k17\x94J<\x88\x01\x00K\x09\x8c\x01A\x94t\x94."),
        ("pickle 2", b"\x80\x02(X\x03\x00\x00\x00k17q\x00J<\x88\x01\x00K\x09X\x01\x00\x00\x00Aq\x01tq\x02."),
        ("MessagePack", b"\x84\xa3key\xa3k17\xa5value\xce\x00\x01\x88<\xa2ts\x09\xa6origin\xa1A"),
        ("BSON, a double", b"!\x00\x00\x00\x02key\x00\x04\x00\x00\x00k17\x00\x01value\x00\x00\x00\x00\x00\xc0\x83\xf8@\x00"),
        ("Protocol Buffers", b"\x0a\x03k17\x10\xbc\x90\x06\x18\x09\x22\x01A"),
        ("struct, value first", b"\x00\x00\x00\x00\x00\x01\x88<\x00\x00\x00\x00\x00\x00\x00\x09k17\x00\x00\x00\x00\x00A"),
        ("CBOR", b"\xa4ckeyck17evalue\x1a\x00\x01\x88<bts\x09foriginaA"),
        ("Avro", b"\x06k17\xf8\xa0\x0c\x12\x02A"),
    ];

    #[test]
    fn a_number_in_binary_data_is_recognised_only_with_its_key() {
        for (format, bytes) in ENCODED {
            let found = |writes: &[(&str, i64)]| {
                let written = WrittenValues::default();
                writes.iter().for_each(|(key, value)| written.note(Some(key), &Value::int(*value)));
                written.find_in_binary(bytes).iter().map(|write| write.value).collect::<Vec<_>>()
            };
            assert_eq!(found(&[("k17", 100_411), ("k17", 100_412), ("k1", 100_413)]), [100_412], "{format}");
            assert_eq!(found(&[("k17", 100_411), ("k1", 100_412), ("k17", 9)]), [0; 0], "{format}");
        }
    }

    #[test]
    fn random_bytes_beside_a_key_are_seldom_taken_for_its_value() {
        const MESSAGES: usize = 20_000;
        let written = WrittenValues::default();
        (0..20).for_each(|count| written.note(Some("k17"), &Value::int(100_001 + 8 * count)));
        let mut rng = histories::seed::Rng::new(1, "ids of requests");
        let is_mistaken = |_: &usize| {
            let id: Vec<u8> = (0..16).map(|_| rng.below(256) as u8).collect();
            !written.find_in_binary(&[b"\x0a\x03k17\x12\x10", &id[..]].concat()).is_empty()
        };
        assert!((0..MESSAGES).filter(is_mistaken).count() <= MESSAGES / 5_000);
    }

    #[test]
    fn keys_that_touch_other_text_are_noticed() {
        let written = WrittenValues::default();
        written.note(Some("k17"), &Value::int(100_088));
        written.note(None, &Value::Text("m5.xxxx".into()));
        let is_joined = |text: &str| written.has_joined_words(text.as_bytes());
        let joined =
            ["0015k17 100088 45 A0015", "?key=%22k17%22", r"PUT\nk17\n100088", "k17-100088", "0007m5.xxxx"];
        assert_eq!(joined.map(is_joined), [true; 5]);
        let apart = [
            "k17 100088",
            r#"{"k17":"m5.xxxx"}"#,
            "id=A-k17 key=k17",
            "4f12ab99 k170 disk1 m15",
            "2026-12-20",
        ];
        assert_eq!(apart.map(is_joined), [false; 5]);
    }

    #[test]
    fn a_value_is_found_right_after_its_own_key() {
        let written = WrittenValues::default();
        written.note(Some("w3"), &Value::int(100_003));
        written.note(Some("w31"), &Value::int(100_004));
        written.note(Some("k8"), &Value::Text("v100005.xx".into()));
        let found = written.find_joined(b"$KV.kv.w31000037x w3100004 w31100004 k8v100005.xx");
        assert_eq!(found.join(&b' '), b"100003 100004 v100005");
    }

    #[test]
    fn a_message_is_recognised_without_a_key() {
        let written = WrittenValues::default();
        written.note(None, &Value::Text("m12.xxxx".into()));
        let (line, json) =
            (written.find_in(b"deliver m12.xxxx", b""), written.find_in(b"{\"text\":\"m12.xxxx\"}", b""));
        assert_eq!((line.len(), &line[0].1), (1, &(8..11)));
        assert_eq!(line[0].0, json[0].0);
        assert_eq!(written.find_in(b"m1 m2 12", b"").len(), 0);
    }
}
