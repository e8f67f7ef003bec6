//! The check `watch`: written histories, and simulated watchers against a brute-force oracle.

mod oracle;
mod sim;

use std::collections::BTreeSet;
use std::path::Path;

use checks::{CheckMode, CheckResult, Run, Verdict, judge, watchers_owed};
use histories::history::{History, reader};
use loads::watch::{Promise, Watch};
use serde_json::{Value as Json, json};

use crate::tiers::{Size, in_both_tiers, soak};
use sim::{Bug, Positions, Setting, simulate};

/// A history of the key k at the node A, with an event each millisecond. Methods return the index of their event.
#[derive(Clone, Default)]
struct Lines {
    text: String,
    count: u64,
    ms: u64,
}

impl Lines {
    fn new(promise: Promise, durability: &str) -> Self {
        let mut lines = Self::default();
        let run =
            json!({"nodes": ["A"], "durability": durability, "load": "register", "delivery": promise.name()});
        lines.harness("run", run);
        lines.phase("main");
        lines
    }

    fn add(&mut self, mut event: Json) -> u64 {
        (event["index"], event["time"]) = (self.count.into(), (self.ms * 1_000_000).into());
        self.text += &format!("{event}\n");
        (self.count, self.ms) = (self.count + 1, self.ms + 1);
        self.count - 1
    }

    fn harness(&mut self, f: &str, value: Json) {
        self.add(json!({"process": "nemesis", "type": "info", "f": f, "value": value, "node": "A"}));
    }

    fn phase(&mut self, name: &str) {
        self.harness("phase", name.into());
    }

    /// The wait for watchers ends after 10 s.
    fn wait(&mut self, how: &str) {
        self.ms += 10_000;
        self.harness(
            "watched",
            json!({"how": how, "missing": 0, "took_ms": 10_000, "unchanged_ms": 10_000, "starved_ms": 0}),
        );
    }

    fn write(&mut self, value: u64, kind: &str) -> u64 {
        self.add(
            json!({"process": value, "type": kind, "f": "write", "key": "k", "value": value, "node": "A"}),
        )
    }

    /// `position`: of its confirmation; `None`: it is refused. Returns the indexes of both events.
    fn subscribe(&mut self, process: u64, watch: Watch, position: Option<Json>) -> (u64, u64) {
        let kind = if position.is_some() { "ok" } else { "fail" };
        let line = |kind, value| json!({"process": process, "type": kind, "f": "subscribe", "key": "k", "value": value, "node": "A"});
        (
            self.add(line("invoke", watch.to_value().to_json())),
            self.add(line(kind, position.unwrap_or_default())),
        )
    }

    fn event(&mut self, process: u64, value: Json, position: Option<u64>) -> u64 {
        self.add(json!({"process": "node", "type": "info", "f": "deliver", "key": "k", "value": value, "offset": position,
            "node": "A", "subscriber": process}))
    }

    fn unsubscribed(&mut self, process: u64) {
        self.add(json!({"process": "node", "type": "info", "f": "unsubscribed", "value": null, "node": "A", "subscriber": process}));
    }

    fn record(&self) -> History {
        reader::read_from(self.text.as_bytes(), Path::new("h.jsonl")).unwrap()
    }

    fn judge(&self) -> CheckResult {
        judge([("watch", CheckMode::Required)], &Run::prepared(&mut self.record())).remove(0).2
    }

    /// An acknowledged write, which these processes get at ten times its value.
    fn change(&mut self, value: u64, processes: &[u64]) {
        self.write(value, "invoke");
        self.write(value, "ok");
        for process in processes {
            self.event(*process, value.into(), Some(10 * value));
        }
    }

    /// The subscription of `process` ends, and `process + 100` resumes it.
    fn resume(&mut self, process: u64, after: u64, is_compacted: bool) {
        self.unsubscribed(process);
        let watch = Watch { watcher: 100 + process % 100, after: Some(after), is_compacted };
        self.subscribe(process + 100, watch, Some(Json::Null));
    }

    fn ended(&self, how: &str) -> CheckResult {
        let mut lines = self.clone();
        lines.phase("heal");
        lines.wait(how);
        lines.judge()
    }
}

/// The watchers 100 and 101 have subscribed, and got the value 1.
fn begun(promise: Promise, durability: &str) -> Lines {
    let mut lines = Lines::new(promise, durability);
    for watcher in [100, 101] {
        lines.subscribe(watcher, Watch { watcher, ..Watch::default() }, Some(Json::Null));
    }
    lines.change(1, &[100, 101]);
    lines
}

fn kinds(result: &CheckResult) -> Vec<&str> {
    result.violations.iter().map(|violation| violation.kind).collect()
}

fn is_unknown(result: &CheckResult, why: &str) {
    assert!(
        result.verdict == Verdict::Unknown && result.reason.as_ref().unwrap().contains(why),
        "{result:#?}"
    );
}

#[test]
fn a_gap_is_told_with_its_neighbours_and_the_resumption() {
    let mut lines = begun(Promise::ExactlyOnce, "disk");
    lines.change(2, &[100]);
    lines.resume(101, 10, false);
    lines.change(3, &[100, 201]);
    let result = lines.ended("agreed");
    let story = "Watcher 101 at A got 1 (position 10) at 0.009 s, resumed after position 10 at 0.014 s, and then got 3 (position 30) at \
                 0.019 s, but never 2 (position 20).";
    assert_eq!((kinds(&result), &*result.violations[0].story), (vec!["subscriber-gap"], story));
    assert_eq!(
        (&result.violations[0].ops, &result.evidence["resumptions"]),
        (&vec![9, 12, 14, 19], &json!(1))
    );
}

#[test]
fn a_compaction_excuses_just_what_it_took() {
    let after = |gone| {
        let mut lines = begun(Promise::ExactlyOnce, "disk");
        [2, 3].into_iter().for_each(|value| lines.change(value, &[100]));
        lines.resume(101, gone, true);
        lines
    };
    let with_next = |mut lines: Lines| {
        lines.change(4, &[100, 201]);
        lines.ended("agreed")
    };
    let result = with_next(after(30));
    assert_eq!((result.verdict, &result.evidence["compacted"]), (Verdict::Valid, &json!(2)));
    assert_eq!(kinds(&with_next(after(29))), ["subscriber-gap"]);
    // Nothing is gone before it is written, whatever its position.
    let mut lines = after(1000);
    lines.change(4, &[100]);
    assert_eq!(kinds(&lines.ended("stuck")), ["watcher-behind"]);
}

#[test]
fn a_compaction_beyond_the_newest_position_earns_nothing() {
    let mut lines = begun(Promise::ExactlyOnce, "disk");
    lines.change(2, &[100]);
    lines.resume(101, 1000, true);
    lines.change(3, &[100, 201]);
    is_unknown(&lines.ended("agreed"), "up to 1000 are gone, but a later write got a lower position");
}

#[test]
fn a_resumption_excuses_what_nobody_got_if_it_was_sent_before_the_last_delivery() {
    let verdict = |is_sent_before: bool| {
        let mut lines = begun(Promise::ExactlyOnce, "disk");
        lines.change(2, &[]);
        let mut steps: [&dyn Fn(&mut Lines); 2] = [&|lines| lines.change(3, &[]), &|lines| {
            [100, 101].into_iter().for_each(|process| _ = lines.event(process, 2.into(), Some(20)));
        }];
        steps.rotate_left(usize::from(!is_sent_before));
        steps.iter().for_each(|step| step(&mut lines));
        [100, 101].into_iter().for_each(|process| lines.resume(process, 20, false));
        lines.change(4, &[200, 201]);
        lines.ended("agreed").verdict
    };
    assert_eq!([verdict(true), verdict(false)], [Verdict::Valid, Verdict::Invalid]);
}

#[test]
fn a_replay_is_progress_where_repeats_are_allowed_but_one_event_again_and_again_is_not() {
    let mut lines = begun(Promise::AtLeastOnce, "disk");
    lines.change(2, &[100, 101]);
    lines.change(3, &[100]);
    lines.resume(101, 20, false);
    let mut received = |value: u64| {
        lines.event(201, value.into(), Some(10 * value));
        watchers_owed(&Run::prepared(&mut lines.record())).received
    };
    let [first, again, next] = [received(1), received(1), received(2)];
    assert_eq!([again, next], [first, first + 1]);
}

#[test]
fn a_watcher_that_always_finds_its_events_gone_earns_nothing() {
    let mut lines = begun(Promise::ExactlyOnce, "disk");
    for value in 2..6 {
        lines.change(value, &[100]);
        lines.resume(100 * (value - 1) + 1, 10 * value, true);
    }
    is_unknown(
        &lines.ended("agreed"),
        "watcher 101 at A of k got 1 event, and 4 more were said to be compacted",
    );
}

#[test]
fn a_watcher_is_behind_only_after_the_patience() {
    for promise in Promise::ALL {
        let mut lines = begun(promise, "disk");
        lines.change(2, &[100]);
        assert_eq!(watchers_owed(&Run::prepared(&mut lines.record())).events, 1);
        assert_eq!(kinds(&lines.ended("stuck")), ["watcher-behind"]);
        is_unknown(&lines.ended("moving"), "at-most");
        is_unknown(&lines.judge(), "did not wait");
        lines.unsubscribed(101);
        is_unknown(&lines.ended("stuck"), "could not stay subscribed");
    }
}

#[test]
fn a_loss_that_the_durability_allows_is_no_gap() {
    let ended = |durability| {
        let mut lines = begun(Promise::ExactlyOnce, durability);
        lines.change(2, &[]);
        lines.harness("exit", json!({"pid": 1, "signal": 9, "expected": true}));
        lines.harness("start", json!({"pid": 2}));
        lines.change(3, &[100, 101]);
        lines.ended("agreed")
    };
    is_unknown(&ended("memory"), "`durability`");
    assert_eq!(kinds(&ended("disk")), ["subscriber-gap"]);
}

#[test]
fn an_event_has_one_position_unless_only_the_latest_is_promised() {
    let ended = |promise| {
        let mut lines = begun(promise, "disk");
        lines.change(2, &[100]);
        lines.event(101, 2.into(), Some(25));
        lines.ended("agreed")
    };
    assert_eq!(kinds(&ended(Promise::ExactlyOnce)), ["two-offsets"]);
    assert_eq!(ended(Promise::Latest).verdict, Verdict::Valid);
}

#[test]
fn events_without_a_value_are_not_enough() {
    let mut lines = Lines::new(Promise::Latest, "disk");
    lines.change(1, &[]);
    lines.subscribe(100, Watch { watcher: 100, ..Watch::default() }, Some(Json::Null));
    lines.event(100, Json::Null, None);
    is_unknown(&lines.ended("agreed"), "no watcher got an event");
}

fn settings(bug: Option<Bug>, writes: usize) -> impl Iterator<Item = Setting> {
    let positions = [Positions::Absent, Positions::Sparse, Positions::Shared];
    let pairs =
        Promise::ALL.into_iter().flat_map(move |promise| positions.map(|positions| (promise, positions)));
    pairs.flat_map(move |(promise, positions)| {
        [false, true].map(|has_witness| Setting { promise, positions, bug, writes, has_witness })
    })
}

/// Fails with a few of the cases that went wrong.
fn assert_none(wrong: &[String]) {
    let step = (wrong.len() / 5).max(1);
    assert!(
        wrong.is_empty(),
        "{} cases:\n{}",
        wrong.len(),
        wrong.iter().step_by(step).cloned().collect::<String>()
    );
}

fn correct_watchers_are_never_blamed(size: Size) {
    let mut wrong = Vec::new();
    for setting in [4, 30].into_iter().flat_map(|writes| settings(None, writes)) {
        let (seeds, mut valid) = (size.pick(20, soak(150)), 0);
        for seed in 0..seeds {
            let seen = simulate(seed, setting);
            let result = seen.lines.judge();
            if result.verdict == Verdict::Invalid
                || setting.writes <= 4 && !oracle::is_possible(&seen, setting)
            {
                wrong.push(format!("{seed} {setting:?} {:?}\n{}", result.violations, seen.lines.text));
            }
            valid += u64::from(result.verdict == Verdict::Valid);
        }
        wrong.extend(
            (valid * 4 <= seeds).then(|| format!("only {valid} of {seeds} are valid: {setting:?}\n")),
        );
    }
    assert_none(&wrong);
}

/// The check is sound always, and complete where each position is known and belongs to one write.
fn broken_watchers_are_judged_as_by_brute_force(size: Size) {
    let (gap, behind, order, disagree) =
        ("subscriber-gap", "watcher-behind", "subscriber-order", "watchers-disagree");
    let bugs: [(Bug, &[&str]); 9] = [
        (Bug::Skips, &[gap, behind]),
        (Bug::Repeats, &["subscriber-duplicate"]),
        (Bug::Swaps, &[order, disagree]),
        (Bug::ResumesLate, &[gap]),
        (Bug::ResumesEarly, &["subscriber-duplicate"]),
        (Bug::Invents, &["from-nowhere"]),
        (Bug::ShowsFailed, &["failed-write-visible"]),
        (Bug::Stalls, &[behind]),
        (Bug::LosesMore, &[gap]),
    ];
    let mut wrong = Vec::new();
    for (bug, expected) in bugs {
        let mut found = BTreeSet::new();
        for (setting, seed) in settings(Some(bug), 5)
            .flat_map(|setting| (0..size.pick(30, soak(800) / 10)).map(move |seed| (setting, seed)))
        {
            let seen = simulate(seed, setting);
            let result = seen.lines.judge();
            let is_complete = setting.has_witness
                && setting.positions == Positions::Sparse
                && setting.promise == Promise::ExactlyOnce;
            let is_blamed = result.verdict == Verdict::Invalid;
            if (is_blamed || is_complete) && is_blamed == oracle::is_possible(&seen, setting) {
                wrong.push(format!("{seed} {setting:?} {:?}\n{}", result.violations, seen.lines.text));
            }
            assert!(
                result.violations.iter().all(|violation| (1..=8).contains(&violation.ops.len())),
                "{result:#?}"
            );
            found.extend(result.violations.iter().map(|violation| violation.kind));
        }
        let is_caught = expected.iter().all(|kind| found.contains(kind));
        wrong.extend((!is_caught).then(|| format!("{bug:?} shows only as {found:?}\n")));
    }
    assert_none(&wrong);
}

in_both_tiers!(correct_watchers_are_never_blamed, broken_watchers_are_judged_as_by_brute_force);
