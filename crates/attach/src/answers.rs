//! Infers patterns for non-JSON responses: value and version locations, acknowledgements and "no such key".

use std::time::Duration;

use regex::Regex;

use super::distinct::MAX_REFUSED;
use super::interface::HTTP_ERRORS;
use super::place::{self, quoted};
use super::search::{EFFECT_LIMIT, OperationTable, ProtocolSearch, SLOW_LIMIT};
use clients::client::{Exchange, Request};
use histories::history::Value;
use loads::register::{READ, WRITE};

/// How long a read may fail because no leader is elected yet.
const ELECTION_LIMIT: Duration = Duration::from_secs(5);
/// A key's first value minus its second.
const LESS: i64 = 100_000;
/// Timeout for a write at another node to become visible.
const COPY_LIMIT: Duration = Duration::from_secs(3);

impl ProtocolSearch<'_> {
    /// Writes an unused key at `node`. Returns the key, the write response and the probed node's read response, if the
    /// value becomes visible in time.
    fn written(
        &mut self,
        node: usize,
        write: &OperationTable,
        read: &OperationTable,
    ) -> Option<(String, String, String)> {
        let (key, value) = self.fresh();
        let (protocol, number) = (self.parsed(&[(WRITE.name, write)])?, Value::int(value));
        let request = Request::new(WRITE.name, &key, &number);
        let taken = self.system.ask(node, &protocol, &request, SLOW_LIMIT).1.answered?;
        let limit = if node == self.node { EFFECT_LIMIT } else { COPY_LIMIT };
        let shown = self.shown(read, &key, value, limit)?;
        Some((key, taken, shown))
    }

    /// Words that may vary between responses to `read`: node names, and words of `answer` that are absent from the
    /// response for a key written at another node.
    pub(super) fn varying(
        &mut self,
        write: &OperationTable,
        read: &OperationTable,
        answer: &str,
    ) -> Vec<String> {
        let (own, mut words) = (self.node, self.system.nodes.clone());
        let elsewhere = (0..words.len()).filter(|node| *node != own).chain([own]);
        let read = read.with("value", String::new());
        let other = elsewhere.into_iter().find_map(|node| self.written(node, write, &read));
        if let Some((_, _, other)) = other {
            let known: Vec<&str> = place::words(&other).map(|(_, word)| word).collect();
            let is_varying = |word: &&str| !known.contains(word) && word.parse::<u64>().is_err();
            let varying = place::words(answer).map(|(_, word)| word).filter(is_varying);
            words.extend(varying.map(str::to_owned));
        }
        words
    }

    /// Adds version locations to both requests, if the responses have a version: a number that grows only with writes of
    /// this key, and the name of the node that accepted the write.
    pub(super) fn with_version(
        &mut self,
        write: &OperationTable,
        read: &OperationTable,
    ) -> (OperationTable, OperationTable) {
        let (taken, shown) = self.find_version(write, read).unwrap_or_default();
        let add = |table: &OperationTable, places: Places| {
            places.into_iter().fold(table.clone(), |table, (name, place)| table.with(name, place))
        };
        (add(write, taken), add(read, shown))
    }

    fn find_version(&mut self, write: &OperationTable, read: &OperationTable) -> Option<(Places, Places)> {
        let ((key, value), (other, _)) = (self.fresh(), self.fresh());
        let written = |key: &str, value: i64| self.ask(WRITE.name, write, key, value).answered;
        let shown = |value| self.shown(read, &key, value, EFFECT_LIMIT);
        written(&key, value)?;
        let once = shown(value)?;
        written(&other, value)?;
        let still = shown(value)?;
        // A smaller value, so that numbers derived from it are not mistaken for a version.
        let taken = written(&key, value - LESS)?;
        let again = shown(value - LESS)?;
        let numbers = [&once, &still, &again].map(|answer| place::numbers(answer));
        let [first, second, third] = numbers.each_ref();
        let same_form = first.len() == second.len() && first.len() == third.len();
        let grows = |at: &usize| first[*at].1 == second[*at].1 && first[*at].1 < third[*at].1;
        let is_value = |at: &usize| first[*at].1 == value.unsigned_abs();
        let at = (0..first.len()).filter(|_| same_form).find(|at| grows(at) && !is_value(at))?;
        let mut names = self.system.nodes.clone();
        names.push(key);
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        let place = |answer: &str, at: usize, what: &str| {
            let before = answer[..at].rsplit('\n').next().unwrap_or_default();
            format!("re:(?m)^{}({what})", place::pattern(before, &names))
        };
        let mut in_read = vec![("ts", place(&again, third[at].0, r"\d+"))];
        let taken_at = place::numbers(&taken).into_iter().find(|(_, number)| *number == third[at].1);
        let mut in_write: Places =
            taken_at.map(|(at, _)| ("ts", place(&taken, at, r"\d+"))).into_iter().collect();
        if let Some(by) = self.origin(write, read) {
            let own = self.system.nodes.get(self.node).map_or("", String::as_str);
            let origin = |answer: &str, nth: usize| {
                let (at, _) = place::words(answer).filter(|(_, word)| *word == own).nth(nth)?;
                Some(("origin", place(answer, at, r"\w+")))
            };
            in_read.extend(origin(&again, by));
            // A version without its origin compares incorrectly with full versions.
            match origin(&taken, 0) {
                Some(origin) if !in_write.is_empty() => in_write.push(origin),
                _ => in_write.clear(),
            }
        }
        Some((in_write, in_read))
    }

    /// Which occurrence of the node's name in a read response is the origin of the write.
    fn origin(&mut self, write: &OperationTable, read: &OperationTable) -> Option<usize> {
        let (own, nodes) = (self.node, self.system.nodes.clone());
        let (_, _, mine) = self.written(own, write, read)?;
        let (by, (_, _, theirs)) = (0..nodes.len())
            .filter(|node| *node != own)
            .find_map(|node| Some((node, self.written(node, write, read)?)))?;
        let theirs: Vec<&str> = place::words(&theirs).map(|(_, word)| word).collect();
        let named = place::words(&mine).enumerate().filter(|(_, (_, word))| *word == nodes[own]);
        named.into_iter().position(|(at, _)| theirs.get(at).is_some_and(|word| *word == nodes[by]))
    }

    /// Rules that distinguish acknowledgements of writes from errors.
    pub(super) fn acknowledgement_rules(&mut self, write: &OperationTable, read: &OperationTable) -> String {
        if self.transport == "http" {
            return HTTP_ERRORS.to_owned();
        }
        let names = self.system.nodes.clone();
        let mut known: Vec<String> = Vec::new();
        for _ in 0..MAX_REFUSED {
            let (key, value) = self.fresh();
            let names: Vec<&str> = names.iter().map(String::as_str).chain([key.as_str()]).collect();
            // Responses to a key's first and second write may differ.
            for value in [value, value + 1] {
                let answer = self.ask(WRITE.name, write, &key, value).answered.unwrap_or_default();
                let pattern = format!("^{}$", place::pattern(&answer, &names));
                if !known.contains(&pattern) && self.shown(read, &key, value, EFFECT_LIMIT).is_some() {
                    known.push(pattern);
                }
            }
            if !known.is_empty() {
                break;
            }
        }
        let rule =
            |pattern: &String| format!("\n[[write.answer]]\nbody = {}\noutcome = \"ok\"\n", quoted(pattern));
        let known: String = known.iter().map(rule).collect();
        format!(
            "{known}\n[[write.answer]]         # any other answer: the outcome is unknown\noutcome = \"info\"\n"
        )
    }

    /// Reads until the response has the value, for up to `limit`. `None` counts as a rejected write.
    fn shown(&self, read: &OperationTable, key: &str, value: i64, limit: Duration) -> Option<String> {
        let shown =
            || self.ask(READ.name, read, key, 0).answered.filter(|body| body.contains(&value.to_string()));
        self.system.allow(limit).retry(shown, Option::is_some)
    }

    /// The rule that matches the response for a missing key.
    pub(super) fn missing_key_rule(&mut self, write: &OperationTable, read: &OperationTable) -> String {
        // An election may be in progress, possibly for only some keys.
        let (key, _) = self.fresh();

        let is_final =
            |answer: &Exchange| answer.status.is_none_or(|status| status < 500) || is_missing(answer);
        let answer = self.system.allow(ELECTION_LIMIT).retry(|| self.ask(READ.name, read, &key, 0), is_final);
        let is_missing = is_missing(&answer);
        let body = answer.answered.unwrap_or_default();
        let condition = match answer.status {
            Some(status @ 400..=499) => format!("status = {status}"),
            Some(500..) if !is_missing => return String::new(),
            _ => {
                let general = format!("^{}\\s*$", place::pattern(body.trim_end(), &[&key]));
                // A response of `0` for a missing key must not match other numbers.
                let own = self.node;
                let of_value = self.written(own, write, read).is_some_and(|(_, _, shown)| {
                    Regex::new(&general).is_ok_and(|general| general.is_match(&shown))
                });
                let exact = || format!("^{}\\s*$", regex::escape(body.trim_end()));
                format!("body = {}", quoted(&if of_value { exact() } else { general }))
            }
        };
        format!("\n[[read.answer]]          # no such key\n{condition}\noutcome = \"miss\"\n")
    }
}

/// Whether the error reports a missing key.
fn is_missing(answer: &Exchange) -> bool {
    let said = answer.answered.as_deref().unwrap_or_default().to_lowercase();
    ["not found", "no such key", "does not exist"].iter().any(|words| said.contains(words))
}

/// Locations in responses, by protocol file key.
type Places = Vec<(&'static str, String)>;
