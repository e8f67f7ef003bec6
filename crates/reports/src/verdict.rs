//! Derives the verdict and exit code of a run from typed facts. This is the only place that does.
//!
//! Everything that keeps a run from being valid is a [`Ground`]. The first of them, in the order of that type, decides.

use super::problems;
use super::results::{BypassRow, CheckRow, Failure, FaultRow, NodeRow, Results};
use checks::evidence::{self, Because, Entry};
use checks::{CheckMode, Verdict, list};
use histories::history::machine::Seen;
use histories::history::{Harm, Impact, Maintenance};

/// Exit code: all required checks are valid.
pub const EXIT_VALID: u8 = 0;
/// Exit code: a violation was found.
pub const EXIT_INVALID: u8 = 1;
/// Bad usage or a mistake in a workload file.
pub const EXIT_USAGE: u8 = 2;
/// Exit code: inconclusive, as a required check is unknown.
pub const EXIT_UNKNOWN: u8 = 3;
/// Exit code: the system under test or the harness could not be run.
pub const EXIT_BROKEN: u8 = 4;
/// Exit code: ended by Ctrl-C or SIGTERM.
pub const EXIT_INTERRUPTED: u8 = 130;

/// Each with its meaning, as the manual has it.
pub const EXIT_CODES: [(u8, &str); 6] = [
    (EXIT_VALID, "Every required check is valid."),
    (EXIT_INVALID, "A violation was found."),
    (EXIT_USAGE, "A flag or a workload is wrong, or a history cannot be read."),
    (
        EXIT_UNKNOWN,
        "Unknown: a required check is unknown, a fault tested nothing, or the nodes served too few operations.",
    ),
    (
        EXIT_BROKEN,
        "The run did not go as planned: the system could not be run, a fault did not take effect, a client program, checker or \
         director made a mistake, or the disk of the results or of standard output was full.",
    ),
    (
        EXIT_INTERRUPTED,
        "Ctrl-C or SIGTERM. The run so far is checked, and the code is 1 if that proves a violation.",
    ),
];

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conclusion {
    pub verdict: Verdict,
    pub exit_code: u8,
    /// The reasons, most important first; empty if valid.
    pub why: Vec<String>,
}

/// Why a run is not valid, most important first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Ground {
    /// The harness stopped a node because of a limit that no check judges, the client program or the director made a mistake, or the disk of the results was full.
    /// A system need not survive these, and what follows from them cannot be told from its own errors.
    Disturbed,
    /// A node broke Maelstrom's protocol during the load. That holds whatever else went wrong.
    Slipped,
    /// A check proved a violation, which holds in the same way.
    Violated,
    /// A fault did not take effect, a link was bypassed, or the harness failed otherwise.
    Broken,
    /// A fault found no target, although the harness did its part: the system had no leader to kill, say.
    Untested,
    /// The run has not seen all that it must.
    Unseen,
    /// A check that was expected to fail is valid. That proves something only if none of the above kept the anomaly away.
    NoAnomaly,
    /// A check that counts is unknown.
    Undecided,
}

impl Ground {
    fn outcome(self) -> (Verdict, u8) {
        match self {
            Ground::Slipped | Ground::Violated | Ground::NoAnomaly => (Verdict::Invalid, EXIT_INVALID),
            Ground::Disturbed | Ground::Broken => (Verdict::Unknown, EXIT_BROKEN),
            Ground::Untested | Ground::Unseen | Ground::Undecided => (Verdict::Unknown, EXIT_UNKNOWN),
        }
    }

    fn of(failure: &Failure) -> Self {
        if failure.limit.is_some() || failure.client_program || failure.director || failure.disk_full {
            Ground::Disturbed
        } else if failure.slip {
            Ground::Slipped
        } else {
            Ground::Broken
        }
    }
}

/// All that the verdict of a run depends on.
#[derive(Clone, Copy, Debug, Default)]
pub struct Basis<'r> {
    pub checks: &'r [CheckRow],
    pub faults: &'r [FaultRow],
    pub bypasses: &'r [BypassRow],
    pub failures: &'r [Failure],
    pub evidence: &'r [Entry],
    pub nodes: &'r [NodeRow],
    /// How long the harness stood still, ms.
    pub suspended_ms: u64,
}

impl<'r> Basis<'r> {
    pub fn conclude(&self) -> Conclusion {
        self.conclude_telling(|_| true)
    }

    /// The conclusion, with the reasons of those grounds that are `told`.
    fn conclude_telling(&self, told: fn(Ground) -> bool) -> Conclusion {
        let mut grounds = self.grounds();
        grounds.sort_by_key(|(ground, _)| *ground);
        let (verdict, exit_code) =
            grounds.first().map_or((Verdict::Valid, EXIT_VALID), |(ground, _)| ground.outcome());
        // That is the likely reason why too little was seen.
        let ended = ended_by_themselves(self.nodes).filter(|_| exit_code == EXIT_UNKNOWN);
        // Any time limit may have passed in a suspension, so nothing is known to be broken.
        let suspension = suspension(self.suspended_ms).filter(|_| verdict == Verdict::Unknown);
        let exit_code = if suspension.is_some() { EXIT_UNKNOWN } else { exit_code };
        let why = suspension
            .into_iter()
            .chain(ended)
            .chain(grounds.into_iter().filter(|(ground, _)| told(*ground)).map(|(_, sentence)| sentence))
            .collect();
        Conclusion { verdict, exit_code, why }
    }

    /// The bypasses that made a fault void, each with that fault. Without a fault on links they do no harm.
    pub fn bypassed(&self) -> impl Iterator<Item = (&'r BypassRow, &'r FaultRow)> + use<'r> {
        let fault = self.faults.iter().find(|fault| is_link_fault(fault));
        self.bypasses.iter().filter_map(move |bypass| Some((bypass, fault?)))
    }

    fn grounds(&self) -> Vec<(Ground, String)> {
        let Basis { checks, faults, .. } = *self;
        let is_judged = |failure: &&Failure| {
            let mut found = checks.iter().filter(|check| check.refutes()).flat_map(|check| &check.violations);
            failure.limit.is_some()
                && found.any(|it| it.kind == "out-of-memory" && it.nodes.iter().eq(&failure.node))
        };
        let failures = self.failures.iter().filter(|failure| !is_judged(failure));
        let failures = failures.map(|failure| (Ground::of(failure), failure.what.clone()));
        let idle = faults.iter().filter(|fault| !fault.took_effect && !is_aimless(fault));
        let absent = of(checks, CheckMode::ExpectedToFail, Verdict::Valid);
        let violated = violated(checks);
        // After a violation or a failure, it is no news that the run has not ended well.
        let is_sound = violated.is_empty() && self.failures.is_empty();
        let unseen = evidence::open(self.evidence)
            .filter(|(because, _)| is_sound || !matches!(because, Because::Heal | Because::Loss));
        let others = [
            (Ground::Violated, violated),
            (Ground::Broken, idle.map(without_effect).chain(self.bypassed().map(void)).collect()),
            (Ground::Untested, aimless(faults)),
            (Ground::Unseen, unseen.map(|(_, why)| why.to_owned()).collect()),
            (Ground::NoAnomaly, absent.map(missing_anomaly).collect()),
            (Ground::Undecided, checks.iter().filter(|check| is_open(check, checks)).map(unknown).collect()),
        ];
        let each =
            |(ground, sentences): (Ground, Vec<String>)| sentences.into_iter().map(move |it| (ground, it));
        failures.chain(others.into_iter().flat_map(each)).collect()
    }
}

/// Says how long the harness stood still, if it did.
pub fn suspension(suspended_ms: u64) -> Option<String> {
    (suspended_ms > 0).then(|| format!("the harness was suspended for {:.1} s", suspended_ms as f64 / 1e3))
}

/// Everything besides the checks that affects the verdict of a run.
pub fn beside_checks(results: &Results) -> Vec<String> {
    Basis { checks: &[], nodes: &[], suspended_ms: 0, ..results.basis() }.conclude().why
}

/// The reasons for the verdict of a run that are not [findings](crate::finding).
pub(crate) fn beside_findings(results: &Results) -> Vec<String> {
    results.basis().conclude_telling(|ground| ground != Ground::Violated).why
}

impl Results {
    pub fn basis(&self) -> Basis<'_> {
        let Results { checks, faults, bypasses, failures, evidence, nodes, .. } = self;
        Basis { checks, faults, bypasses, failures, evidence, nodes, suspended_ms: self.suspended_ms }
    }

    /// Adds a failure that occurred after the verdict, and updates the verdict accordingly.
    pub fn fail(&mut self, what: String) {
        self.failures.push(Failure { what, ..Failure::default() });
        let conclusion = self.basis().conclude();
        (self.verdict, self.exit_code, self.why) = (conclusion.verdict, conclusion.exit_code, conclusion.why);
    }
}

/// Whether the check, one of `checks`, makes the run inconclusive. An optional one does so only if no other check was
/// decided, as such a run has shown nothing, or if an assertion could not be read.
pub fn is_open(check: &CheckRow, checks: &[CheckRow]) -> bool {
    // That nodes ran says nothing about their answers.
    let is_decided = |check: &CheckRow| {
        check.mode != CheckMode::Reported && check.verdict != Verdict::Unknown && !check.is_of_processes()
    };
    let may_have_failed = check.is_of_assertions() && check.evidence.contains_key(checks::assertions::UNREAD);
    check.verdict == Verdict::Unknown
        && match check.mode {
            CheckMode::Required | CheckMode::ExpectedToFail => true,
            CheckMode::Optional => {
                check.is_of_every_run() || may_have_failed || !checks.iter().any(is_decided)
            }
            CheckMode::Reported => false,
        }
}

fn of(checks: &[CheckRow], mode: CheckMode, verdict: Verdict) -> impl Iterator<Item = &CheckRow> {
    checks.iter().filter(move |check| check.mode == mode && check.verdict == verdict)
}

/// One sentence per problem, regardless of how many checks found it.
fn violated(checks: &[CheckRow]) -> Vec<String> {
    let problems = problems::group(checks).into_iter().filter(|problem| problem.mode.forbids_violations());
    let mut reasons: Vec<String> = problems.map(|problem| problem.title()).collect();
    // The summary of several runs has only verdicts.
    let bare = checks.iter().filter(|check| check.refutes() && check.violations.is_empty());
    reasons.extend(bare.map(|check| format!("{} is violated", check.name)));
    reasons
}

pub(crate) fn missing_anomaly(check: &CheckRow) -> String {
    format!("{} was expected to fail, but no violation was found", check.name)
}

pub(crate) fn unknown(check: &CheckRow) -> String {
    let reason = check.reason.as_deref().unwrap_or("it gave no reason");
    format!("{} could not be decided: {reason}", check.name)
}

/// Whether the fault may affect links, and so is void if traffic bypasses these.
pub(super) fn is_link_fault(fault: &FaultRow) -> bool {
    Harm::of(&fault.f).is_none()
        && Maintenance::of(&fault.f).is_none()
        && Impact::of(&fault.f).is_none_or(Impact::is_on_links)
}

/// Whether the system gave the fault nothing to act on, or refused it.
fn is_aimless(fault: &FaultRow) -> bool {
    let is_refused = Maintenance::of(&fault.f).is_some() && fault.ended_ms.is_some();
    !fault.took_effect && (fault.evidence.aimless == Some(true) || is_refused)
}

/// The command of a `run` fault.
fn command_of(fault: &FaultRow) -> Option<&str> {
    match &fault.machines.first().filter(|_| Maintenance::of(&fault.f) == Some(Maintenance::Command))?.seen {
        Seen::Command { command, .. } => Some(command),
        _ => None,
    }
}

/// The faults that found no target. Those that `[chaos]` drew are not required one by one, as long as others took effect.
fn aimless(faults: &[FaultRow]) -> Vec<String> {
    let none_took = faults.iter().all(|fault| !fault.took_effect);
    // A command may rightly fail under other faults, so once is enough.
    let succeeded: Vec<&str> =
        faults.iter().filter(|fault| fault.took_effect).filter_map(command_of).collect();
    let counted_on = |fault: &&FaultRow| {
        (none_took || fault.evidence.drawn != Some(true))
            && command_of(fault).is_none_or(|command| !succeeded.contains(&command))
    };
    faults.iter().filter(|fault| is_aimless(fault)).filter(counted_on).map(without_effect).collect()
}

fn without_effect(fault: &FaultRow) -> String {
    let at_s = fault.began_ms as f64 / 1e3;
    if fault.is_unobserved() {
        return format!("the fault \"{}\" at {at_s:.1} s was still in force when the run ended", fault.label);
    }
    let why = fault.evidence.why_not.as_ref().map(|why| format!(": {why}")).unwrap_or_default();
    format!("the fault \"{}\" at {at_s:.1} s did not take effect{why}", fault.label)
}

fn void((bypass, fault): (&BypassRow, &FaultRow)) -> String {
    let BypassRow { from, to, seen } = bypass;
    format!("{from} reached {to} past its link (seen {seen} times), so \"{}\" may not have held", fault.label)
}

fn ended_by_themselves(nodes: &[NodeRow]) -> Option<String> {
    let ended = |node: &&NodeRow| node.exits.iter().any(|exit| !exit.expected && exit.limit.is_none());
    let ended: Vec<&str> = nodes.iter().filter(ended).map(|node| &*node.id).collect();
    let themselves = if ended.len() == 1 { "itself" } else { "themselves" };
    (!ended.is_empty()).then(|| format!("{} ended by {themselves}", list(&ended)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use histories::history::nemesis::Evidence;

    fn check(mode: CheckMode, verdict: Verdict) -> CheckRow {
        CheckRow {
            name: "lww".into(),
            promise: String::new(),
            built_in: None,
            mode,
            verdict,
            reason: (verdict == Verdict::Unknown).then(|| "no write".into()),
            evidence: Default::default(),
            violations: Vec::new(),
            violations_total: u64::from(verdict == Verdict::Invalid) * 2,
            excused: 0,
            why_unknown: None,
            stats: Default::default(),
        }
    }

    fn fault(f: &str, took_effect: bool) -> FaultRow {
        FaultRow {
            id: None,
            f: f.into(),
            target: "B".into(),
            label: format!("{f} B"),
            began_ms: 3001,
            ended_ms: Some(7004),
            took_effect,
            evidence: Evidence::default(),
            machines: Vec::new(),
            overlapping_ops: 0,
            untested: None,
        }
    }

    fn bypass() -> BypassRow {
        BypassRow { from: "A".into(), to: "B".into(), seen: 3 }
    }

    fn failure() -> Failure {
        Failure {
            what: "node B never became ready".into(),
            node: Some("B".into()),
            log: Vec::new(),
            ..Failure::default()
        }
    }

    fn conclude(
        checks: &[CheckRow],
        faults: &[FaultRow],
        bypasses: &[BypassRow],
        failures: &[Failure],
    ) -> Conclusion {
        Basis { checks, faults, bypasses, failures, ..Basis::default() }.conclude()
    }

    use CheckMode::{ExpectedToFail, Optional, Reported, Required};
    use Verdict::{Invalid, Unknown, Valid};

    const MODES: [CheckMode; 4] = [Required, Optional, Reported, ExpectedToFail];
    const VERDICTS: [Verdict; 3] = [Valid, Unknown, Invalid];

    #[test]
    fn violations_do_not_count_if_a_node_was_stopped_by_a_limit() {
        let limit = Some("memory 64 MiB exceeded (80 MiB)".to_owned());
        let stopped = Failure { what: "node B was stopped".into(), limit, ..Failure::default() };
        let conclusion = conclude(&[check(Required, Invalid)], &[], &[], &[stopped]);
        assert_eq!((conclusion.verdict, conclusion.exit_code), (Unknown, 4));
        assert_eq!(conclusion.why, ["node B was stopped", "lww is violated"]);
    }

    #[test]
    fn the_kind_of_a_failure_decides_and_not_its_wording() {
        let code = |what: &str, client_program| {
            let failure = Failure { what: what.into(), client_program, ..Failure::default() };
            conclude(&[check(Required, Invalid)], &[], &[], &[failure]).exit_code
        };
        assert_eq!(
            [code("the driver wrote nonsense", true), code("the client program is fine", false)],
            [4, 1]
        );
    }

    /// Compares all pairs of checks, in every mode and with every verdict, with and without a failure, with
    /// the table written as a separate specification.
    #[test]
    fn all_combinations_of_two_checks_match_the_specification() {
        let cases: Vec<(CheckMode, Verdict)> =
            MODES.iter().flat_map(|mode| VERDICTS.iter().map(move |verdict| (*mode, *verdict))).collect();
        let mut seen = std::collections::BTreeMap::new();
        for one in &cases {
            for two in &cases {
                for broken in [false, true] {
                    let pair = [*one, *two];
                    let is_idle =
                        |(mode, verdict): &(CheckMode, Verdict)| *mode == Reported || *verdict == Unknown;
                    let expected =
                        if pair.contains(&(Required, Invalid)) || pair.contains(&(Optional, Invalid)) {
                            (Invalid, 1)
                        } else if broken {
                            (Unknown, 4)
                        } else if pair.contains(&(ExpectedToFail, Valid)) {
                            (Invalid, 1)
                        } else if pair.contains(&(Required, Unknown))
                            || pair.contains(&(ExpectedToFail, Unknown))
                            || pair.contains(&(Optional, Unknown)) && pair.iter().all(is_idle)
                        {
                            (Unknown, 3)
                        } else {
                            (Valid, 0)
                        };
                    let checks = pair.map(|(mode, verdict)| check(mode, verdict));
                    let failures = if broken { vec![failure()] } else { Vec::new() };
                    let conclusion = conclude(&checks, &[], &[], &failures);
                    assert_eq!(
                        (conclusion.verdict, conclusion.exit_code),
                        expected,
                        "{pair:?} broken={broken}"
                    );
                    assert_eq!(conclusion.why.is_empty(), expected.1 == 0, "{pair:?} {:?}", conclusion.why);
                    *seen.entry(expected.1).or_insert(0) += 1;
                }
            }
        }
        assert_eq!(seen.keys().copied().collect::<Vec<u8>>(), [0, 1, 3, 4]);
    }

    #[test]
    fn each_mode_and_verdict_has_its_exit_code() {
        let code = |mode, verdict| conclude(&[check(mode, verdict)], &[], &[], &[]).exit_code;
        assert_eq!(code(Required, Valid), 0);
        assert_eq!(code(Required, Unknown), 3);
        assert_eq!(code(Required, Invalid), 1);
        assert_eq!(code(Optional, Valid), 0);
        assert_eq!(code(Optional, Invalid), 1);
        // Nothing else was judged.
        assert_eq!(code(Optional, Unknown), 3);
        assert_eq!(code(Reported, Invalid), 0);
        assert_eq!(code(Reported, Unknown), 0);
        assert_eq!(code(ExpectedToFail, Valid), 1);
        assert_eq!(code(ExpectedToFail, Unknown), 3);
        assert_eq!(code(ExpectedToFail, Invalid), 0);
        assert_eq!(conclude(&[], &[], &[], &[]).exit_code, 0);
    }

    #[test]
    fn a_fault_without_effect_is_a_failure_of_the_harness() {
        let conclusion =
            conclude(&[check(Required, Valid)], &[fault("kill", true), fault("pause", false)], &[], &[]);
        assert_eq!((conclusion.verdict, conclusion.exit_code), (Unknown, 4));
        assert_eq!(conclusion.why, ["the fault \"pause B\" at 3.0 s did not take effect"]);
    }

    #[test]
    fn a_run_is_unknown_if_a_fault_found_no_leader() {
        let nobody = |drawn: bool| FaultRow {
            evidence: Evidence {
                aimless: Some(true),
                drawn: Some(drawn),
                why_not: Some("no node said that it leads".into()),
                ..Evidence::default()
            },
            ..fault("kill", false)
        };
        let kept = [check(Required, Valid)];
        let conclusion = conclude(&kept, &[fault("kill", true), nobody(false)], &[], &[]);
        assert_eq!((conclusion.verdict, conclusion.exit_code), (Unknown, 3));
        assert_eq!(
            conclusion.why,
            ["the fault \"kill B\" at 3.0 s did not take effect: no node said that it leads"]
        );
        // A proven violation counts, but the absence of an expected anomaly proves nothing without the fault.
        assert_eq!(conclude(&[check(Required, Invalid)], &[nobody(false)], &[], &[]).exit_code, 1);
        assert_eq!(conclude(&[check(ExpectedToFail, Valid)], &[nobody(false)], &[], &[]).exit_code, 3);
        assert_eq!(conclude(&kept, &[nobody(false)], &[], &[failure()]).exit_code, 4);
        // Faults drawn by `[chaos]` are not required individually.
        assert_eq!(conclude(&kept, &[fault("kill", true), nobody(true)], &[], &[]).exit_code, 0);
        assert_eq!(conclude(&kept, &[nobody(true), nobody(true)], &[], &[]).exit_code, 3);
    }

    #[test]
    fn a_system_that_refuses_operations_is_not_valid() {
        let unserved = ["B did not serve 34 of 35 operations `write`".to_owned()];
        let evidence = [Entry::new(Because::Operation, "", Err(unserved[0].clone()))];
        let with = |check| Basis { checks: &[check], evidence: &evidence, ..Basis::default() }.conclude();
        let of = |verdict| with(check(Required, verdict));
        let codes = VERDICTS.map(|verdict| (of(verdict).verdict, of(verdict).exit_code));
        assert_eq!(codes, [(Unknown, 3), (Unknown, 3), (Invalid, 1)]);
        assert_eq!(of(Unknown).why, [unserved[0].as_str(), "lww could not be decided: no write"]);
        assert_eq!(of(Invalid).why, ["lww is violated", unserved[0].as_str()]);
        assert_eq!(with(check(ExpectedToFail, Valid)).exit_code, 3);
    }

    #[test]
    fn a_bypass_matters_only_with_a_link_fault() {
        let checks = [check(Required, Valid)];
        assert_eq!(conclude(&checks, &[fault("kill", true)], &[bypass()], &[]).exit_code, 0);
        let conclusion = conclude(&checks, &[fault("partition", true)], &[bypass()], &[]);
        assert_eq!((conclusion.verdict, conclusion.exit_code), (Unknown, 4));
        assert_eq!(
            conclusion.why,
            ["A reached B past its link (seen 3 times), so \"partition B\" may not have held"]
        );
    }

    #[test]
    fn a_proven_violation_counts_and_all_other_reasons_are_listed() {
        let checks = [check(Required, Invalid), check(ExpectedToFail, Valid), check(ExpectedToFail, Unknown)];
        let conclusion = conclude(&checks, &[], &[], &[failure()]);
        assert_eq!((conclusion.verdict, conclusion.exit_code), (Invalid, 1));
        assert_eq!(
            conclusion.why,
            [
                "lww is violated",
                "node B never became ready",
                "lww was expected to fail, but no violation was found",
                "lww could not be decided: no write",
            ]
        );
    }
}
