//! Nodes that exit unexpectedly during a run.

use histories::history::reader;

use crate::support::{Spec, check, python};

/// B prints `first` in its first process, and runs `again` in the later ones. Only 1 KiB of its log is kept.
fn restarted(first: &str, again: &str) -> Spec {
    let script =
        format!("if [ {{{{ id }}}} != B ]; then :; elif mkdir life 2>&-; then {first}; else {again}; fi");
    let spec = Spec {
        head: format!("sh -c '{script}; exec \"$@\"' sh {{{{ node }}}}"),
        cluster: "limits = { log = \"1KiB\" }\nforbid-in-log = [\"^panic: old\"]",
        load: "rate = 20\nduration = \"500ms\"",
        settle: "100ms",
        checks: "availability = \"reported\"",
        ..Spec::new("restarted")
    };
    spec.fault("0s", "10ms", "kill = \"B\"")
}

#[test]
fn an_abort_is_shown_with_its_panic_however_long_the_stack_and_a_forbidden_line_however_late() {
    let spec =
        restarted("seq 2000; echo panic: old", "echo panic: new; seq -f \" frame%g\" 2000; kill -ABRT $$");
    let (lab, ended) = spec.run_with(&[]);
    assert!(!ended.expect_code(1).stdout.contains("frame2000"), "{}", ended.stdout);
    let results = lab.last_results();
    let story = |name: &str| check(&results, name)["violations"][0]["story"].as_str().unwrap().to_owned();
    assert!(story("crashes").ends_with("(SIGABRT). The last error in its log is `panic: new`."), "{results}");
    assert!(story("forbidden-lines").starts_with("B printed `panic: old`"), "{results}");
    assert!(std::fs::read_to_string(lab.folder().join("junit.xml")).unwrap().contains("panic: new"));
}

#[test]
fn a_crash_is_not_explained_by_the_log_of_an_earlier_process() {
    let results = restarted("echo panic: survived", "kill -ABRT $$").run().1.expect_code(1).json();
    let story = check(&results, "crashes")["violations"][0]["story"].as_str().unwrap();
    assert!(story.ends_with("It logged nothing."), "{story}");
    assert_eq!(check(&results, "forbidden-lines")["verdict"], "valid");
}

#[test]
fn a_node_may_listen_on_another_of_its_addresses_after_a_restart() {
    let moved = restarted(":", "set -- \"$@\" --host {{ host }}");
    let spec = Spec { checks: "convergence = \"optional\"", settle: "20s", ..moved };
    let results = spec.run().1.json();
    assert_eq!(check(&results, "crashes")["verdict"], "valid", "{results}");
    assert_ne!(check(&results, "convergence")["verdict"], "invalid", "{results}");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn an_unexpected_exit_is_reported_and_the_heal_restarts_the_node() {
    let node = python("hostile/crashes_midway.py");
    let spec = Spec {
        node,
        durability: "memory",
        client: "timeout = \"2s\"\nmax-in-flight = 2",
        ..Spec::new("crash")
    };
    let spec = Spec { load: "rate = 90\nduration = \"3s\"\nkeys = 6\nrotate = \"500ms\"", ..spec };
    let (lab, ended) = spec.run_with(&[]);
    let results = lab.last_results();

    let exits = results["nodes"][1]["exits"].as_array().unwrap();
    assert_eq!(exits.len(), 1, "{exits:?}");
    assert_eq!((&exits[0]["code"], &exits[0]["expected"]), (&7.into(), &false.into()), "{exits:?}");
    let log = exits[0]["log"].as_array().unwrap();
    assert!(log.iter().any(|line| line == "KeyError: 'clock'"), "{log:?}");

    assert!(ended.stdout.contains("KeyError: 'clock'"), "{}", ended.stdout);
    assert!(ended.stderr.contains("B ") && ended.stderr.contains("exit code 7"), "{}", ended.stderr);

    // Restarted at the heal, and included in the final snapshots.
    let history = reader::read(&lab.history()).unwrap();
    let lives = &history.lives["B"];
    assert_eq!(lives.len(), 2, "{lives:?}");
    let heal_ns = history.phase_began_ns(histories::history::Phase::Heal).unwrap();
    let ended_ns = lives[0].ended_ns.unwrap();
    assert!(ended_ns < heal_ns && lives[1].started_ns >= heal_ns && lives[1].ready_ns.is_some(), "{lives:?}");
    assert!(history.final_snapshots().contains_key("B"));
    ended.expect_code(1);
    assert_eq!(check(&results, "crashes")["violations"][0]["kind"], "ended");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn a_node_that_does_not_restart_is_reported() {
    let node = python("threading_ok.py");
    // B exits at once if it finds the directory of its first life.
    let head = "sh -c 'if [ {{ id }} = B ] && ! mkdir life; then echo once is enough; exit 9; fi; exec \"$0\" \"$@\"' \
                {{ node }}";
    let spec = Spec { node, head: head.to_owned(), durability: "memory", settle: "3s", ..Spec::new("once") };
    let (lab, ended) = spec.fault("500ms", "500ms", "kill = \"B\"").run_with(&[]);
    ended.expect_code(1);
    assert!(ended.stdout.contains("once is enough"), "{}", ended.stdout);
    let history = reader::read(&lab.history()).unwrap();
    let codes: Vec<_> = history.lives["B"].iter().map(|life| (life.expected, life.code)).collect();
    assert_eq!(codes, [(true, None), (false, Some(9)), (false, Some(9))]);
}
