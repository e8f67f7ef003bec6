//! Groups findings of different checks about the same event into one problem, so that each problem is reported once.
//!
//! Two findings are about the same event if they have the same cause, or if they are about the same key and
//! either have an operation in common or say that the same node lacks something under that key in the end.
//! Two *kinds* of findings are one problem if this holds for at least half of the findings of the rarer kind.
//! Only checks with the same mode are grouped.

use std::cmp::Reverse;

use super::results::{CheckRow, ViolationRow};
use super::violations;
use checks::{CheckMode, Verdict};
use histories::history::hash::FastMap;
use loads::{Replica, Shape};

/// Kinds of findings that say that a node lacks something in the end.
const LACKING: [&str; 5] = ["diverged", "lost-update", "wrong-tie-winner", "lost-acknowledged", "forgotten"];

/// A violation with the check that found it.
pub type Found<'r> = (&'r CheckRow, &'r ViolationRow);

/// Findings that have the same origin.
pub struct Problem<'r> {
    pub mode: CheckMode,
    /// The findings, most informative first.
    pub found: Vec<Found<'r>>,
}

/// Groups everything that the checks of a run found, in the checks' order.
pub fn group(checks: &[CheckRow]) -> Vec<Problem<'_>> {
    let violated = checks.iter().filter(|check| check.verdict == Verdict::Invalid);
    let mut kinds: Vec<Vec<Found>> = Vec::new();
    for check in violated {
        for violation in &check.violations {
            let same = |kind: &&mut Vec<Found>| {
                kind[0].0.name == check.name
                    && kind[0].1.kind == violation.kind
                    && kind[0].1.assertion == violation.assertion
                    && kind[0].1.site == violation.site
            };
            match kinds.iter_mut().find(same) {
                Some(kind) => kind.push((check, violation)),
                None => kinds.push(vec![(check, violation)]),
            }
        }
    }
    let mut groups: Vec<usize> = (0..kinds.len()).collect();
    for later in 0..kinds.len() {
        for earlier in 0..later {
            if related(&kinds[earlier], &kinds[later]) {
                let (from, to) = (groups[later].max(groups[earlier]), groups[later].min(groups[earlier]));
                groups.iter_mut().filter(|group| **group == from).for_each(|group| *group = to);
            }
        }
    }
    let mut problems: Vec<Problem> = Vec::new();
    for first in 0..kinds.len() {
        let members = (0..kinds.len()).filter(|kind| groups[*kind] == first);
        let mut found: Vec<Found> = members.flat_map(|kind| kinds[kind].iter().copied()).collect();
        // A stable sort: first findings with a cause, then the most basic kinds, then those with the most frequent cause,
        // which points to a bug rather than a single event. Otherwise in the order of the checks.
        let mut explained: FastMap<String, usize> = FastMap::default();
        found
            .iter()
            .for_each(|(_, violation)| *explained.entry(without_numbers(&violation.cause)).or_default() += 1);
        found.sort_by_cached_key(|(_, violation)| {
            let cause = &*violation.cause;
            let explained = explained[&without_numbers(cause)];
            (cause.is_empty(), rank(&violation.kind), Reverse(explained), violation.logged.is_none())
        });
        if let Some((check, _)) = found.first() {
            problems.push(Problem { mode: check.mode, found });
        }
    }
    // Problems that make the run fail come first, and of these the ones from which others may follow.
    problems.sort_by_cached_key(|problem| {
        (
            !problem.mode.forbids_violations(),
            problem.found.iter().map(|(_, violation)| rank(&violation.kind)).min(),
        )
    });
    problems
}

/// Lower for a kind of violation that is more basic, and so should be mended first.
pub(crate) fn rank(kind: &str) -> usize {
    checks::kinds::of(kind).map_or(usize::MAX, |kind| kind.rank)
}

/// A cause without times and values, which differ in each finding.
pub fn without_numbers(cause: &str) -> String {
    cause.chars().filter(|letter| !letter.is_ascii_digit()).collect()
}

fn related(left: &[Found], right: &[Found]) -> bool {
    let modes = [left[0].0.mode, right[0].0.mode];
    let same_mode = modes[0] == modes[1] || modes.iter().all(|mode| mode.forbids_violations());
    let shared = |few: &[Found], many: &[Found]| {
        let met = few.iter().filter(|one| many.iter().any(|other| same_event(one, other))).count();
        2 * met >= few.len()
    };
    same_mode && if left.len() <= right.len() { shared(left, right) } else { shared(right, left) }
}

fn same_event((check, left): &Found, (_, right): &Found) -> bool {
    if left.kind == right.kind && left.site != right.site {
        return false;
    }
    let lacking = |violation: &ViolationRow| LACKING.contains(&&*violation.kind);
    // Under the key of a topic there are many messages, and an answer with the whole log is about all of them.
    let of_messages = check.is_of_messages();
    let is_log =
        |op: u64| of_messages && left.proof.iter().any(|row| row.op == op && row.spec().output == Shape::Log);
    let both_lack = !of_messages
        && lacking(left)
        && lacking(right)
        && left.nodes.iter().any(|node| right.nodes.contains(node));
    let one_cause = !left.cause.is_empty() && left.cause == right.cause;
    // In a chat each delivery is part of many findings, which may have nothing else in common.
    let shares_op = || match of_messages && left.key.is_none() {
        true => left.ops == right.ops,
        false => left.ops.iter().any(|op| right.ops.contains(op) && !is_log(*op)),
    };
    one_cause || left.key == right.key && (both_lack || shares_op())
}

/// The check under which the problem of a violation is described, if it is not `check` itself.
pub fn described_by<'r>(
    problems: &[Problem<'r>],
    check: &CheckRow,
    violation: &ViolationRow,
) -> Option<&'r str> {
    let part = |(_, found): &Found| std::ptr::eq(*found, violation);
    let problem = problems.iter().find(|problem| problem.found.iter().any(part))?;
    Some(&*problem.found[0].0.name).filter(|name| *name != check.name)
}

impl<'r> Problem<'r> {
    /// The most informative finding.
    pub fn first(&self) -> &'r ViolationRow {
        self.found[0].1
    }

    /// The checks that found it, in their order.
    pub fn checks(&self) -> Vec<&'r CheckRow> {
        let mut checks: Vec<&CheckRow> = Vec::new();
        for (check, _) in &self.found {
            if !checks.iter().any(|known| known.name == check.name) {
                checks.push(check);
            }
        }
        checks
    }

    /// What went wrong: `The replicas disagree on 28 keys [diverged]`.
    pub fn title(&self) -> String {
        violations::headline(self.first())
    }

    /// The findings to write out: one per kind, and only one per set of operations.
    pub fn chosen(&self, most: usize) -> Vec<&'r ViolationRow> {
        let mut chosen: Vec<&ViolationRow> = Vec::new();
        for (_, violation) in &self.found {
            let is_covered =
                |known: &&ViolationRow| known.kind == violation.kind || known.ops == violation.ops;
            if chosen.len() < most && !chosen.iter().any(is_covered) {
                chosen.push(violation);
            }
        }
        chosen
    }
}

impl CheckRow {
    /// The number of violations with their unit: `28 keys`, `348 messages`, `1 violation`.
    pub fn count(&self) -> String {
        let of_keys = self.violations.iter().any(|violation| violation.key.is_some());
        let is_of_answers = [Replica::Answers, Replica::Drained, Replica::Nothing]
            .into_iter()
            .any(|replica| self.reads(replica));
        let what = match self.is_of_messages() {
            true => "wrong message",
            // Checks of answers count what is wrong within a key.
            false if of_keys && !is_of_answers && !self.is_own() => "wrong key",
            false => "violation",
        };
        checks::counted(self.violations_total, what)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::results::ProofRow;

    /// A violation of `kind` under `key` by `node`, proved by `ops`.
    fn found(kind: &str, key: &str, node: &str, ops: &[u64], cause: &str) -> ViolationRow {
        ViolationRow {
            timeless: false,
            headline: String::new(),
            hint: None,
            assertion: None,
            site: None,
            kind: kind.to_owned(),
            key: (!key.is_empty()).then(|| key.to_owned()),
            nodes: vec![node.to_owned()],
            story: String::new(),
            cause: cause.to_owned(),
            logged: None,
            ops: ops.to_vec(),
            faults: Vec::new(),
            under: Vec::new(),
            diagram: None,
            cycle: Vec::new(),
            order: Vec::new(),
            proof: Vec::new(),
            now: Vec::new(),
        }
    }

    fn check(name: &str, violations: Vec<ViolationRow>) -> CheckRow {
        CheckRow {
            name: name.to_owned(),
            promise: String::new(),
            built_in: None,
            mode: CheckMode::Required,
            verdict: Verdict::Invalid,
            reason: None,
            evidence: Default::default(),
            violations_total: violations.len() as u64,
            violations,
            excused: 0,
            why_unknown: None,
            stats: Default::default(),
        }
    }

    fn seen_by(problem: &Problem) -> String {
        checks::list(&crate::finding::Finding::of(problem).checks)
    }

    /// The problems found for two violations of two checks, as `title; seen by …`.
    fn problems_found(one: ViolationRow, other: ViolationRow) -> Vec<String> {
        let checks = [check("convergence", vec![one]), check("lww", vec![other])];
        group(&checks).iter().map(|problem| format!("{}; {}", problem.title(), seen_by(problem))).collect()
    }

    #[test]
    fn checks_of_objects_do_not_count_keys() {
        for name in ["set", "queue-order", "lock"] {
            assert_eq!(check(name, vec![found("lost", "k", "A", &[1], "")]).count(), "1 violation");
        }
    }

    fn add(op: u64) -> ProofRow {
        ProofRow {
            op,
            process: Some(op),
            node: Some("A".to_owned()),
            f: "add".to_owned(),
            key: None,
            sent_as: None,
            custom: false,
            value: 1.into(),
            version: None,
            outcome: "ok".to_owned(),
            invoked_ms: 0.0,
            returned_ms: None,
            error: None,
        }
    }

    #[test]
    fn a_transaction_has_its_name_and_its_steps_once() {
        let steps = "r k4 nothing, append k4 100005, append k7 100006, r k4 (1 element: 100005)";
        let proof = vec![ProofRow { f: "txn".to_owned(), value: steps.into(), ..add(27) }];
        let plain = ViolationRow { proof, ..found("G2-item", "", "A", &[27], "") };
        let head = "p27 A  T27  ok  from 0.000 s";
        assert_eq!(crate::violations::proof(&plain), format!("{head}\nT27: {steps}"));
        let drawn = ViolationRow { diagram: Some(steps.to_owned()), ..plain };
        assert_eq!(crate::violations::proof(&drawn), head);
        assert_eq!(group(&[check("serializable", vec![drawn])])[0].title(), "G2-item");
    }

    #[test]
    fn a_long_proof_is_shown_by_its_ends() {
        let ops: Vec<u64> = (0..500).collect();
        let long = ViolationRow {
            proof: ops.iter().copied().map(add).collect(),
            ..found("lost", "k", "A", &ops, "")
        };
        let text = crate::violations::proof(&long);
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!((lines.len(), lines[12]), (25, "… 476 more, which are in results.json …"));
        assert!(lines[24].starts_with("p499 A"), "{text}");
    }

    #[test]
    fn findings_about_the_same_event_are_one_problem() {
        let stale = |key, ops: &[u64]| found("stale", key, "A", ops, "");
        assert_eq!(
            problems_found(stale("k", &[1, 2]), stale("k", &[2, 3])),
            ["stale: k; convergence and lww"]
        );
        assert_eq!(
            problems_found(stale("k", &[1, 2]), stale("k", &[3, 4])),
            ["stale: k; convergence", "stale: k; lww"]
        );
        assert_eq!(
            problems_found(stale("j", &[1, 2]), stale("k", &[2, 3])),
            ["stale: j; convergence", "stale: k; lww"]
        );
        // Each check proves with different operations that a node lacks something in the end.
        let lacks = |kind, node| found(kind, "k", node, &[u64::from(node.as_bytes()[0])], "");
        let [diverged, lost, other] = [
            lacks("diverged", "B"),
            ViolationRow { ops: vec![9], ..lacks("lost-update", "B") },
            lacks("lost-update", "C"),
        ];
        assert_eq!(problems_found(diverged.clone(), lost), ["diverged: k; convergence and lww"]);
        assert_eq!(problems_found(diverged, other), ["diverged: k; convergence", "lost-update: k; lww"]);
        // Findings with the same cause are one problem regardless of their keys.
        let caused = |key, why| found("stale", key, "A", &[u64::from(key.as_bytes()[0])], why);
        assert_eq!(problems_found(caused("j", "X."), caused("k", "X.")), ["stale: j; convergence and lww"]);
        assert_eq!(
            problems_found(caused("j", "X."), caused("k", "Y.")),
            ["stale: j; convergence", "stale: k; lww"]
        );
    }

    #[test]
    fn a_relabelled_write_comes_before_what_follows_from_it() {
        let of = |kind, op| found(kind, "k", "B", &[op], "A sent it with two timestamps.");
        let problems = problems_found(of("diverged", 1), of("relabelled", 2));
        assert_eq!(problems, ["relabelled: k; lww and convergence"]);
    }

    #[test]
    fn findings_about_other_messages_of_a_topic_are_other_problems() {
        let row = |op, f: &str| ProofRow { f: f.to_owned(), ..add(op) };
        let problems = |f| {
            let of = |kind, ops: [u64; 2]| ViolationRow {
                proof: ops.iter().map(|op| row(*op, f)).collect(),
                ..found(kind, "topic", "A", &ops, "")
            };
            let log = check("log", vec![of("lost-acknowledged", [1, 9]), of("diverged", [8, 9])]);
            group(&[log]).iter().map(Problem::title).collect::<Vec<_>>()
        };
        assert_eq!(problems("history"), ["lost-acknowledged", "diverged"]);
        assert_eq!(problems("publish"), ["lost-acknowledged"]);
    }

    #[test]
    fn findings_about_one_delivery_of_a_chat_are_several_problems() {
        let chat = |name| {
            let [twice, order] = [("duplicate", &[1, 2][..]), ("order", &[1, 3, 4, 5])]
                .map(|(kind, ops)| found(kind, "", "A", ops, ""));
            check(name, vec![twice, order])
        };
        let checks = ["total-order", "same-order"].map(chat);
        let titles: Vec<String> = group(&checks).iter().map(Problem::title).collect();
        assert_eq!(titles, ["duplicate", "order"]);
    }

    #[test]
    fn kinds_are_grouped_if_half_of_their_findings_match() {
        let keys = ["k1", "k2", "k3", "k4"];
        let all = |kind, first_op: u64| {
            (first_op..).zip(keys).map(|(op, key)| found(kind, key, "A", &[op], "")).collect::<Vec<_>>()
        };
        let mut others = all("stale", 1);
        let problems = |others: &[ViolationRow]| {
            group(&[check("lww", all("lamport", 1)), check("quorum", others.to_vec())]).len()
        };
        assert_eq!(problems(&others), 1);
        others.iter_mut().take(2).for_each(|violation| violation.ops = vec![99]);
        assert_eq!(problems(&others), 1);
        others[2].ops = vec![99];
        assert_eq!(problems(&others), 2);
    }

    #[test]
    fn a_problem_from_which_others_follow_comes_first() {
        let checks = [
            check("linearizability", vec![found("not-linearizable", "j", "B", &[7], "")]),
            check("quorum", vec![found("impossible-quorum", "k", "A", &[1], "")]),
        ];
        assert_eq!(group(&checks)[0].title(), "impossible-quorum: k");
    }

    #[test]
    fn problems_that_fail_the_run_and_findings_with_a_cause_come_first() {
        let of_lww = vec![found("lost-update", "k", "B", &[1], ""), found("lamport", "k", "A", &[1], "Why.")];
        let measured = CheckRow {
            mode: CheckMode::Reported,
            ..check("staleness", vec![found("stale", "k", "A", &[1], "Why.")])
        };
        let checks = [
            measured,
            check("convergence", vec![found("diverged", "k", "B", &[7], "")]),
            check("lww", of_lww),
        ];
        let problems = group(&checks);
        let [required, reported] = &problems[..] else { panic!("{}", problems.len()) };
        assert_eq!(
            (required.title(), seen_by(required)),
            ("lamport: k".into(), "lww and convergence".into())
        );
        assert_eq!((reported.mode, seen_by(reported)), (CheckMode::Reported, "staleness".into()));
        // Each problem is described under one check, and the others refer to it.
        assert_eq!(described_by(&problems, &checks[1], &checks[1].violations[0]), Some("lww"));
        assert_eq!(described_by(&problems, &checks[2], &checks[2].violations[0]), None);
        // One finding per kind, and per set of operations.
        let kinds: Vec<&str> = required.chosen(3).iter().map(|found| &*found.kind).collect();
        assert_eq!(kinds, ["lamport", "diverged"]);
        let finding = crate::finding::Finding::of(required);
        let related: Vec<&str> = finding.related.iter().map(|found| &*found.kind).collect();
        assert_eq!((&*finding.kind, &related[..]), ("lamport", &["diverged", "lost-update"][..]));
    }

    #[test]
    fn the_cause_of_the_most_findings_comes_first() {
        let one = |key, why| found("diverged", key, "B", &[1], why);
        let causes = |often: [&'static str; 2]| {
            let found =
                vec![one("k1", ""), one("k2", "Only here."), one("k3", often[0]), one("k4", often[1])];
            let checks = [check("convergence", found)];
            group(&checks)[0].found.iter().map(|(_, found)| found.cause.clone()).collect::<Vec<_>>()
        };
        assert_eq!(causes(["Always."; 2]), ["Always.", "Always.", "Only here.", ""]);
        let times = ["Lost at 1.5 s.", "Lost at 2.345 s."];
        assert_eq!(causes(times), [times[0], times[1], "Only here.", ""]);
    }

    #[test]
    fn violations_are_counted_in_keys_or_messages() {
        let keys = |count: u64| (0..count).map(|key| found("diverged", &format!("k{key}"), "B", &[key], ""));
        assert_eq!(check("convergence", keys(28).collect()).count(), "28 wrong keys");
        assert_eq!(check("convergence", keys(1).collect()).count(), "1 wrong key");
        let silent = check("convergence", vec![found("no-answer", "", "B", &[], "")]);
        assert_eq!(silent.count(), "1 violation");
        let mut log = check("log", vec![found("lost-acknowledged", "topic", "B", &[1], "")]);
        log.violations_total = 348;
        assert_eq!(log.count(), "348 wrong messages");
    }
}
