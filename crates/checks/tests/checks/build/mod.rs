//! Builds handwritten histories. Times are in milliseconds; a version is `"9A"` (ts 9 of A), `"9@10"` (of 10), `"9"` or `""`.

use std::path::Path;

use checks::{CHECKS, Check, CheckResult, Verdict, find};
use histories::history::{History, reader};
use loads::register::REGISTER;

use crate::events;

/// The checks of replicated stores.
pub fn of_stores() -> impl Iterator<Item = &'static Check> {
    let of_runs = CHECKS.iter().copied().filter(|check| check.plain.is_none());
    let others = [
        "recovery",
        "crashes",
        "forbidden-lines",
        "assertions",
        "served",
        "service",
        "always-served",
        "local-writes",
        "elections",
        "known-leader",
        "monotonic-copies",
        "replies",
        "goals",
        "watch",
    ];
    of_runs.filter(move |check| check.loads.contains(&&REGISTER) && !others.contains(&check.name))
}

pub mod foreign;
pub mod messages;
pub mod quorum;

#[derive(Clone)]
pub struct Build {
    pub contract: String,
    pub events: Vec<(u64, String)>,
}

/// A history of nodes A, B and C that ran from 0 to 1000 ms, then settled for 500 ms.
pub fn history(durability: &str) -> Build {
    let contract = format!(
        r#"{{"contract":{{"nodes":["A","B","C"],"durability":"{durability}","settle_within_ms":500}}}}"#
    );
    let mut build = Build { contract, events: Vec::new() };
    for node in ["A", "B", "C"] {
        build = build.event(0, "start", Some(node), r#"{"pid":1}"#);
    }
    build.event(1, "phase", None, "\"main\"").event(1000, "phase", None, "\"heal\"")
}

fn version(text: &str) -> String {
    let digits = text.trim_end_matches(|letter: char| letter.is_ascii_alphabetic());
    match text.split_once('@').unwrap_or((digits, &text[digits.len()..])) {
        ("", _) => String::new(),
        (ts, "") => format!(r#","version":{{"ts":{ts}}}"#),
        (ts, origin) => format!(r#","version":{{"ts":{ts},"origin":"{origin}"}}"#),
    }
}

impl Build {
    /// Declares which version wins if timestamps are equal: `higher` or `lower`.
    pub fn tie(mut self, rule: &str) -> Self {
        self.contract =
            self.contract.replace("\"durability\"", &format!("\"tie\":\"{rule}\",\"durability\""));
        self
    }

    /// Declares these promises. A history without any is judged as one of an earlier version.
    pub fn promising(mut self, promises: serde_json::Value) -> Self {
        let mut run: serde_json::Value = serde_json::from_str(&self.contract).unwrap();
        run["promises"] = promises;
        self.contract = run.to_string();
        self
    }

    pub fn event(mut self, ms: u64, f: &str, node: Option<&str>, value: &str) -> Self {
        self.events.push((ms, events::nemesis(f, node, value)));
        self
    }

    /// Adds a `kill` with its window, the exit and the restart.
    pub fn restart(mut self, node: &str, from: u64, until: u64) -> Self {
        self.events.extend(events::kill(node, [from, until]));
        self
    }

    fn op(mut self, times: [u64; 2], head: &str, kind: &str, tail: &str) -> Self {
        let [from, until] = times;
        let asked =
            if head.contains("\"write\"") { tail.split(",\"version\"").next().unwrap_or("") } else { "" };
        self.events.push((from, format!(r#"{head},"type":"invoke"{asked}"#)));
        if kind != "open" {
            self.events.push((until, format!(r#"{head},"type":"{kind}"{tail}"#)));
        }
        self
    }

    pub fn write(
        self,
        process: u64,
        at: &str,
        (key, value): (&str, i64),
        shown: &str,
        times: [u64; 2],
    ) -> Self {
        self.write_as("ok", process, at, (key, value), shown, times)
    }

    pub fn write_as(
        self,
        kind: &str,
        process: u64,
        at: &str,
        (key, value): (&str, i64),
        shown: &str,
        times: [u64; 2],
    ) -> Self {
        let head = format!(r#""process":{process},"f":"write","key":"{key}","node":"{at}""#);
        self.op(times, &head, kind, &format!(r#","value":{value}{}"#, version(shown)))
    }

    pub fn read(
        self,
        process: u64,
        at: &str,
        (key, value): (&str, Option<i64>),
        shown: &str,
        times: [u64; 2],
    ) -> Self {
        let head = format!(r#""process":{process},"f":"read","key":"{key}","node":"{at}""#);
        let value = value.map_or("null".into(), |value| value.to_string());
        self.op(times, &head, "ok", &format!(r#","value":{value}{}"#, version(shown)))
    }

    pub fn snapshot(self, node: &str, held: &[(&str, i64, &str)], times: [u64; 2]) -> Self {
        let process = 100 + node.as_bytes()[0] as u64;
        let head = format!(r#""process":{process},"f":"snapshot","node":"{node}""#);
        let held: Vec<String> = held
            .iter()
            .map(|(key, value, shown)| format!(r#""{key}":{{"value":{value}{}}}"#, version(shown)))
            .collect();
        self.op(times, &head, "ok", &format!(r#","value":{{{}}}"#, held.join(",")))
    }

    /// Adds the settle phase with the final state of each node.
    pub fn ends(self, a: &[(&str, i64, &str)], b: &[(&str, i64, &str)], c: &[(&str, i64, &str)]) -> Self {
        self.event(1001, "phase", None, "\"settle\"")
            .snapshot("A", a, [1400, 1410])
            .snapshot("B", b, [1400, 1410])
            .snapshot("C", c, [1400, 1410])
            .event(1501, "phase", None, "\"done\"")
    }

    /// [`Build::ends`] with the same state for all three.
    pub fn agree(self, held: &[(&str, i64, &str)]) -> Self {
        self.ends(held, held, held)
    }

    pub fn text(&self) -> String {
        let mut events = self.events.clone();
        events.sort_by_key(|(ms, _)| *ms);
        let run = (0, format!(r#""process":"nemesis","type":"info","f":"run","value":{}"#, self.contract));
        events.insert(0, run);
        let lines = events
            .iter()
            .enumerate()
            .map(|(index, (ms, text))| format!("{{\"index\":{index},\"time\":{},{text}}}\n", ms * 1_000_000));
        lines.collect()
    }

    pub fn parse(&self) -> History {
        let text = self.text();
        reader::read_from(text.as_bytes(), Path::new("by-hand.jsonl"))
            .unwrap_or_else(|error| panic!("{error}\n{text}"))
    }

    pub fn judge(&self, check: &str) -> CheckResult {
        let mut history = self.parse();
        // The reader would allow it all that runs were allowed before they had promises.
        history.promises = history.declared.promises.clone().unwrap_or_default();
        find(check).unwrap().check(&history)
    }

    /// The kinds of violation, sorted.
    pub fn kinds(&self, check: &str) -> Vec<&'static str> {
        let mut kinds: Vec<_> = self.judge(check).violations.iter().map(|violation| violation.kind).collect();
        kinds.sort_unstable();
        kinds.dedup();
        kinds
    }

    /// Expects that no check finds a violation.
    pub fn innocent(&self) {
        for check in of_stores() {
            let result = check.check(&self.parse());
            assert_ne!(result.verdict, Verdict::Invalid, "{}: {:#?}", check.name, result.violations);
        }
    }
}

impl Build {
    /// Adds an event: everything after `index` and `time`.
    pub fn raw(mut self, ms: u64, text: &str) -> Self {
        self.events.push((ms, text.to_owned()));
        self
    }
}
