//! The rule that VALID is earned, as a table: every load, through each kind of client that it has, against systems that are
//! plainly broken, judged by each of its checks alone. A new load or check joins by being in its registry.

mod run;
mod store;

use std::collections::BTreeSet;

use checks::{CHECKS, CheckMode, Run, Sight, Verdict, find, judge};
use histories::history::History;
use loads::{LOADS, Load, Replica};
use reports::build::RunFacts;
use reports::results::Results;

/// What differs between the histories that the kinds of client leave.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Client {
    /// A protocol file: answers have versions.
    Protocol,
    /// A client program: they have none.
    Program,
    /// A client program whose driver chooses the node: operations name none.
    Driver,
    /// Maelstrom's protocol: values are small and repeat, and there are no snapshots.
    Maelstrom,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Saboteur {
    /// The control: a correct system.
    Nobody,
    RefusesAll,
    Refuses(&'static str),
    StoresNothing,
    ReturnsGarbage,
    NeverReplicates,
    /// A node aborts once, and otherwise the system is correct.
    Crashes,
}

/// The checks whose contract a saboteur keeps. All others must not let it pass.
const KEPT: &[(Saboteur, &[&str])] = &[
    // There is nothing to store.
    (Saboteur::StoresNothing, &["echo"]),
    (Saboteur::NeverReplicates, &["echo"]),
    // It judges the versions of writes, not what is read.
    (Saboteur::ReturnsGarbage, &["monotonic-writes"]),
    // These allow a client that stays at its node never to see what the others write.
    (
        Saboteur::NeverReplicates,
        &["read-your-writes", "monotonic-reads", "monotonic-writes", "writes-follow-reads"],
    ),
    (
        Saboteur::NeverReplicates,
        &["sequential", "causal-convergence", "causal", "read-uncommitted", "own-writes"],
    ),
    // Each node keeps what it has acknowledged, each element comes out once, and each copy of a bank has all the money.
    (
        Saboteur::NeverReplicates,
        &["durability", "queue", "at-least-once", "at-most-once", "bank", "bank-total"],
    ),
    // It forbids only offsets that nobody has committed.
    (Saboteur::NeverReplicates, &["listed-offsets"]),
    // It measures, and forbids nothing.
    (Saboteur::NeverReplicates, &["staleness"]),
];

/// The checks for which these runs have nothing: a quorum, roles, a power loss, goals, watchers, assertions, writes under a fault.
const NEVER_DECIDED: &[&str] = &[
    "quorum",
    "leader",
    "recovery",
    "goals",
    "watch",
    "assertions",
    "local-writes",
    "elections",
    "known-leader",
    "majority-writes",
];

fn cells() -> impl Iterator<Item = (&'static Load, Client)> {
    let has = |load: &Load, client| match client {
        Client::Protocol => true,
        Client::Program | Client::Driver => load.replica != Replica::Deliveries,
        Client::Maelstrom => loads::OF_MAELSTROM.contains(&load),
    };
    let clients = [Client::Protocol, Client::Program, Client::Driver, Client::Maelstrom];
    LOADS
        .iter()
        // It has no operations of its own, and its checks of values are the user's.
        .filter(|load| load.custom.is_none())
        .flat_map(move |load| clients.map(|client| (*load, client)))
        .filter(move |(load, client)| has(load, *client))
}

/// The results of a run whose workload requires these checks.
fn results(history: &History, checks: &[&str]) -> Results {
    let mut history = history.clone();
    let required = checks.iter().map(|check| (*check, CheckMode::Required));
    let implied = CHECKS.iter().filter(|check| check.is_of_every_run && !checks.contains(&check.name));
    let asked: Vec<_> = required.chain(implied.map(|check| (check.name, CheckMode::Optional))).collect();
    history.asked = asked.iter().map(|(check, mode)| (check.to_string(), mode.to_string())).collect();
    let run = Run::prepared(&mut history);
    let checked = judge(asked, &run);
    Results::build(&run, checked, RunFacts::default())
}

/// The checks of the load with which, each alone, the run is VALID.
fn passed(load: &'static Load, history: &History) -> Vec<&'static str> {
    checks::of_load(load)
        .map(|it| it.name)
        .filter(|check| results(history, &[check]).verdict == Verdict::Valid)
        .collect()
}

fn assert_passes_nothing(saboteur: Saboteur) {
    let passes = |(load, client)| {
        let checks = passed(load, &run::simulate(load, client, saboteur));
        (!checks.is_empty()).then(|| format!("{load} through {client:?}: {checks:?}"))
    };
    assert_eq!(cells().filter_map(passes).collect::<Vec<_>>(), [""; 0]);
}

/// Of the checks that judge values, the saboteur passes those in [`KEPT`] and no others.
fn assert_passes_only_what_it_keeps(saboteur: Saboteur) {
    let kept: BTreeSet<&str> =
        KEPT.iter().filter(|row| row.0 == saboteur).flat_map(|row| row.1).copied().collect();
    let (mut used, mut wrong) = (BTreeSet::new(), Vec::new());
    for (load, client) in cells() {
        let mut checks = passed(load, &run::simulate(load, client, saboteur));
        checks.retain(|check| find(check).unwrap().must_see.contains(&Sight::Effect));
        used.extend(checks.iter().copied());
        checks.retain(|check| !kept.contains(check));
        wrong.extend((!checks.is_empty()).then(|| format!("{load} through {client:?}: {checks:?}")));
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    assert_eq!(used, kept, "an exception is no longer needed");
}

#[test]
fn a_correct_system_is_never_blamed_and_passes_every_check_somewhere() {
    let mut undecided: BTreeSet<&str> = CHECKS.iter().map(|check| check.name).collect();
    for (load, client) in cells() {
        let history = run::simulate(load, client, Saboteur::Nobody);
        let all = results(&history, &checks::of_load(load).map(|it| it.name).collect::<Vec<_>>());
        // Total availability leaves no room for a transfer or a swap that is rightly refused.
        let has_refused = history.ops.iter().any(|op| !op.is_ok());
        let blamed = all.failing_checks().find(|check| !(has_refused && check.name == "always-served"));
        assert_eq!(blamed.map(|check| &check.violations), None, "{load} through {client:?}");
        let checks = passed(load, &history);
        let judges_values = |check: &&str| find(check).unwrap().must_see.contains(&Sight::Effect);
        // Only the nodes can be asked for their logs.
        let is_blind = client == Client::Driver && load.replica == Replica::Logs;
        assert!(is_blind || checks.iter().any(judges_values), "{load} through {client:?}: {:#?}", all.why);
        undecided.retain(|check| !checks.contains(check));
    }
    assert_eq!(undecided, NEVER_DECIDED.iter().copied().collect());
}

#[test]
fn a_system_that_refuses_everything_passes_nothing() {
    assert_passes_nothing(Saboteur::RefusesAll);
}

#[test]
fn a_system_that_refuses_one_kind_of_operation_passes_nothing() {
    for (load, client) in cells() {
        let correct = run::simulate(load, client, Saboteur::Nobody);
        let used = load.ops.iter().filter(|op| correct.ops.iter().any(|done| *done.f == *op.name));
        for op in used {
            let history = run::simulate(load, client, Saboteur::Refuses(op.name));
            assert_eq!(passed(load, &history), [""; 0], "{load} through {client:?} without `{}`", op.name);
        }
    }
}

#[test]
fn a_system_that_crashes_passes_nothing() {
    assert_passes_nothing(Saboteur::Crashes);
}

#[test]
fn a_system_that_stores_nothing_passes_only_what_it_keeps() {
    assert_passes_only_what_it_keeps(Saboteur::StoresNothing);
}

#[test]
fn a_system_that_returns_garbage_passes_only_what_it_keeps() {
    assert_passes_only_what_it_keeps(Saboteur::ReturnsGarbage);
}

#[test]
fn a_system_that_never_replicates_passes_only_what_it_keeps() {
    assert_passes_only_what_it_keeps(Saboteur::NeverReplicates);
}
