//! A schedule that is written as a plain workload has the same faults at the same times.

use std::path::Path;

use config::built_in;
use histories::history::Maintenance;
use proptest::prelude::*;
use workload::fault::ScheduledFault;
use workload::fault::kinds::FAULTS;
use workload::fault::roles::Roles;
use workload::{Overrides, PlainWorkload, Workload};

use super::properties::with_nodes;
use super::{edited, led, parse};

/// All that a fault does, for each node that may lead when it begins.
fn effects(fault: &ScheduledFault, nodes: &[String]) -> String {
    let ScheduledFault { id, f, target, label, at, until, demands, drawn, pending, .. } = fault;
    let mut text = format!("{id} {f} {target:?} {label} {at:?} {until:?} {demands:?} {drawn}");
    let Some(pending) = pending else { return text };
    text += &format!(" {:?} {}", pending.when, pending.follows);
    for leader in nodes {
        let followers = nodes.iter().filter(|node| *node != leader).cloned().collect();
        // The roles of a moment are known only in a run.
        let effect =
            pending.resolve(label, Some(&Roles { leading: Vec::new(), leader: leader.clone(), followers }));
        text += &format!("\n{:?}", effect.map(|effect| (effect.label, effect.target, effect.demands)));
    }
    // Where no node tells whether it leads, the leader is drawn.
    if pending.resolve(label, None).is_err() {
        text += &format!("\n{:?}", pending.pick(nodes));
    }
    text
}

fn load(text: &str, seed: u64) -> Workload {
    let overrides = Overrides { seed: Some(seed), ..Overrides::default() };
    Workload::parse(text, Path::new("w.toml"), &overrides).unwrap_or_else(|errors| panic!("{errors}"))
}

#[test]
fn moments_and_chains_are_written() {
    let text = built_in::text("pubsub/rare/during-election").unwrap();
    let plain = written(&load(text, 1));
    assert!(plain.contains("when = \"electing\"\nfollows = true\n"), "{plain}");
    let wrong = text.replace("\"electing\"", "\"elected\"");
    let errors = Workload::parse(&wrong, Path::new("w.toml"), &Overrides::default()).unwrap_err().to_string();
    assert!(errors.contains("aims at the candidate") && errors.contains("when = \"electing\""), "{errors}");
}

/// Asserts that the plain form of `workload` means the same with another seed, and returns it.
pub(super) fn written(workload: &Workload) -> String {
    let text = PlainWorkload::of(workload).to_string();
    let again = load(&text, workload.seed ^ 1);
    let nodes = &workload.cluster.nodes;
    assert_eq!(text.matches("\n[[fault]]").count(), workload.faults.len(), "{text}");
    assert_eq!(again.faults.len(), workload.faults.len(), "{text}");
    for (one, other) in workload.faults.iter().zip(&again.faults) {
        assert_eq!(effects(one, nodes), effects(other, nodes), "{:?}", one.written);
    }
    assert_eq!(again.requests, workload.requests);
    assert_eq!(
        PlainWorkload::of(&again).settings.get("load"),
        PlainWorkload::of(workload).settings.get("load")
    );
    assert_eq!((&again.vars, &again.checks), (&workload.vars, &workload.checks));
    text
}

#[test]
fn every_shipped_workload_can_be_written_plainly() {
    let mut faults = 0;
    for (name, text) in built_in::workloads() {
        // It has programs beside it, and a test of its own.
        if name.starts_with("jepsen/") {
            continue;
        }
        let mut table: toml::Table = text.parse().unwrap();
        // The programs of other people's systems need not be installed, and the text is read without the files beside it.
        let cluster =
            table.entry("cluster").or_insert_with(|| toml::Table::new().into()).as_table_mut().unwrap();
        cluster.insert("command".to_owned(), "true".into());
        cluster.remove("files");
        let steps = table.get_mut("setup").and_then(toml::Value::as_array_mut);
        steps.into_iter().for_each(|steps| steps.retain(|step| step.get("run").is_none()));
        for seed in 0..if table.contains_key("chaos") { 8 } else { 1 } {
            println!("{name}, seed {seed}");
            let workload = load(&table.to_string(), seed);
            faults += workload.faults.len();
            written(&workload);
        }
    }
    assert!(faults > 500, "only {faults} faults");
}

/// Forms of faults, also those that `[chaos]` never draws. `SOME` stands for any target, and `ONE` for one that is a single node.
const FORMS: &[&str] = &[
    "kill = SOME",
    "stop = SOME",
    "restart = SOME",
    "pause = SOME",
    "slow = SOME",
    "slow = { node = SOME, running = 0.37, period = '250ms' }",
    "power-loss = SOME",
    "power-loss = { node = SOME, torn = true, at-sync = 7, path = 'wal/*' }",
    "power-loss = { node = SOME, at-rename = 2, path = 'state' }",
    "power-loss = { node = SOME, at-truncate = 3 }",
    "disk = { node = SOME, eio = true, full = true, slow = '1500us' }",
    "wipe = SOME",
    "corrupt-file = SOME",
    "corrupt-file = { node = SOME, path = '*.log', truncate = '1.5kB' }",
    "corrupt-file = { node = SOME, truncate = true }",
    "clock = { node = SOME, jump = '-90m', drift = 0.07, strobe = { by = '1s', every = '3ms' } }",
    "partition = 'halves'",
    "partition = 'random'",
    "partition = 'ring'",
    "partition = 'bridge'",
    "partition = [['n2'], ['n0']]",
    "partition = { isolate = ONE }",
    "partition = { isolate = 'random' }",
    "partition = { isolate = 'followers' }",
    "partition = { isolate = ONE, with = 'minority' }",
    "partition = { bridge = ONE }",
    "partition = { from = SOME, to = 'one' }",
    "partition = { from = 'followers', to = 'followers' }",
    "delay = '1500us'",
    "delay = { from = 'random', to = SOME, by = '1s', jitter = '3ms' }",
    "jitter = { from = SOME, by = '1s' }",
    "throttle = { to = SOME, rate = '1.5kB/s' }",
    "reset = SOME",
    "reset = { from = 'one', to = SOME }",
    "drop = 0.123456",
    "duplicate = { from = SOME, share = 1 }",
    "reorder = { from = SOME, to = 'one', share = 0.5, within = '20ms' }",
    "corrupt = { to = SOME, share = 0.0001 }",
];

/// The first four are single nodes.
const TARGETS: [&str; 10] = [
    "'n1'",
    "'one'",
    "'leader'",
    "'follower'",
    "['n0', 'n2']",
    "'random'",
    "'minority'",
    "'majority'",
    "'all'",
    "'followers'",
];

/// The last lasts beyond the load.
const TIMES: [&str; 4] = ["", "for = '500ms'\nevery = '4s'", "for = '1s'\nwhen = 'writing'", "for = '1h'"];

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 48,
        rng_seed: proptest::test_runner::RngSeed::Fixed(1),
        failure_persistence: None,
        ..Default::default()
    })]

    #[test]
    fn every_form_of_fault_can_be_written_plainly(
        seed in 0..=i64::MAX as u64,
        nodes in 3_usize..7,
        choices in prop::collection::vec((0..TARGETS.len(), 0..TIMES.len()), FORMS.len()),
    ) {
        let table = |(form, (target, times)): (&&str, &(usize, usize))| {
            let fault = form.replace("SOME", TARGETS[*target]).replace("ONE", TARGETS[target % 4]);
            format!("[[fault]]\nat = '1s'\n{}\n{fault}\n", TIMES[*times])
        };
        let tables: String = FORMS.iter().zip(&choices).map(table).collect();
        written(&load(&led(&with_nodes(nodes, &tables)), seed));
    }

    #[test]
    fn all_that_chaos_draws_can_be_written_plainly(
        seed in 0..=i64::MAX as u64,
        nodes in 3_usize..7,
        target in prop::sample::select(TARGETS.to_vec()),
    ) {
        let kinds: Vec<&str> = FAULTS.iter().map(|kind| kind.name).filter(|name| Maintenance::of(name).is_none()).collect();
        let chaos = format!("[chaos]\nfaults = {kinds:?}\nevery = '500ms'\ntargets = {target}\n");
        let workload = load(&led(&with_nodes(nodes, &chaos)), seed);
        written(&workload);
        let words = ["one", "random", "minority", "majority"].map(|word| format!("{word:?}"));
        for value in workload.faults.iter().map(|fault| fault.written.value.to_string()) {
            prop_assert!(!words.iter().any(|word| value.contains(word)), "{value}");
        }
    }
}

#[test]
fn the_times_of_a_long_run_are_exact() {
    let text = edited("duration = \"10s\"", "duration = \"2d\"") + "[chaos]\nevery = '3h'\n";
    written(&load(&text, 1));
}

#[test]
fn a_fault_keeps_its_follower_when_it_is_moved_or_others_are_removed() {
    let chaos = "[chaos]\nfaults = ['delay']\nevery = '500ms'\ntargets = 'follower'\n";
    let workload = load(&led(&with_nodes(7, chaos)), 1);
    let roles =
        Roles { leading: Vec::new(), leader: "n0".into(), followers: workload.cluster.nodes[1..].to_vec() };
    let hit =
        |fault: &ScheduledFault| fault.pending.as_ref().unwrap().resolve("", Some(&roles)).unwrap().demands;
    for fault in &workload.faults {
        let moved = ScheduledFault { at: fault.at / 2, ..fault.clone() };
        let alone = PlainWorkload { faults: vec![moved], ..PlainWorkload::of(&workload) };
        assert_eq!(hit(&load(&alone.to_string(), 2).faults[0]), hit(fault));
    }
}

#[test]
fn mistakes_in_draws_are_named() {
    let errors = |lines: &str| {
        parse(&edited("kill = \"B\"", &format!("kill = 'one'\n{lines}"))).unwrap_err().to_string()
    };
    for draws in ["''", "'7'", &format!("'+{}'", "f".repeat(31)), &format!("'{}'", "g".repeat(32))] {
        assert!(errors(&format!("draws = {draws}")).contains("expected 32 hexadecimal digits"), "{draws}");
    }
    let repeated = errors(&format!("draws = '{}'\nevery = '5s'", "f".repeat(32)));
    assert!(repeated.contains("would give each repetition the same targets"), "{repeated}");
}
