//! `served` and `always-served`.

use checks::logged::nearby_error;
use serde_json::{Value as Json, json};

use super::{Asked, found, judged, ok, run, with};
use crate::build::{Build, history};
use crate::events;

fn write(ms: u64, node: &'static str) -> Asked {
    Asked { key: Some("k1"), ..ok(ms, node, "write", json!(1), json!(1)) }
}

fn waits(op: Asked, until: u64) -> Asked {
    Asked { times: [op.times[0], until], ..op.ends("info") }
}

fn cut() -> Build {
    let mut build = history("disk");
    build.events.extend(events::fault("partition", [50, 900], r#"["B"]"#, "partition B", ""));
    build
}

#[test]
fn each_kind_of_operation_must_succeed_unless_faults_or_refusals_explain_it() {
    let cas = Asked { key: Some("k1"), ..ok(100, "B", "cas", json!([1, 2]), Json::Null) };
    let with_write = |op: Asked| [write(10, "A"), op];
    assert_eq!(judged("served", &with_write(cas.clone())), "valid");
    assert_eq!(judged("served", &with_write(cas.clone().ends("fail"))), "unknown");
    assert_eq!(judged("served", &with_write(waits(cas.clone(), 1100))), "never-served");
    assert_eq!(found(&with(cut(), &with_write(waits(cas, 1100))).judge("served")), "unknown");
    assert_eq!(judged("served", &[]), "unknown");
}

#[test]
fn a_load_that_was_ended_early_does_not_show_that_an_operation_never_succeeds() {
    let whole = || run(&[write(100, "A").ends("fail")]).event(1, "phase", None, "\"main\"");
    let mut ended = whole();
    ended.events.retain(|(_, event)| !event.contains("\"settle\""));
    assert_eq!([whole(), ended].map(|build| found(&build.judge("served"))), ["never-served", "unknown"]);
}

#[test]
fn a_node_has_stopped_only_if_it_leaves_requests_waiting_to_the_end() {
    let ops =
        [write(10, "B"), waits(write(100, "B"), 5100), waits(write(5200, "B"), 10_200), write(10_300, "B")];
    assert_eq!([judged("served", &ops), judged("served", &ops[..2])], ["valid", "valid"]);
    assert_eq!(judged("served", &ops[..3]), "stopped-serving");
    assert_eq!(found(&with(cut(), &ops[..3]).judge("served")), "valid", "it may still be recovering");
}

#[test]
fn total_availability_excuses_a_killed_node_but_no_partition() {
    let ops = [write(10, "A"), write(150, "B").ends("fail"), write(250, "B").ends("fail"), write(400, "B")];
    assert_eq!(found(&with(cut(), &ops).judge("always-served")), "unserved");
    let killed = |node| history("disk").restart(node, 100, 200).event(300, "ready", Some(node), "{}");
    let excused = with(killed("B"), &ops).judge("always-served");
    assert_eq!((found(&excused), excused.excused), ("valid".to_owned(), 2));
    assert_eq!(found(&with(killed("C"), &ops).judge("always-served")), "unserved");
    assert_eq!(run(&ops).judge("served").evidence["succeeded"], 2);
}

#[test]
fn timeouts_on_a_busy_machine_prove_nothing() {
    let ops = [write(10, "B"), waits(write(100, "B"), 5100), waits(write(5200, "B"), 10_200)];
    for node in [Some("C"), None] {
        let busy = history("disk").event(10_200, "starved", node, r#"{"waited_ms":9000,"watched_ms":10100}"#);
        let busy = with(busy, &ops);
        assert_eq!([found(&busy.judge("served")), found(&busy.judged("always-served"))], ["unknown"; 2]);
    }
    assert_eq!(judged("always-served", &ops), "unserved");
}

#[test]
fn the_error_after_which_a_node_never_served_is_shown() {
    let ops = [write(10, "B"), waits(write(900, "B"), 5900), waits(write(6000, "B"), 11_000)];
    let shown = |ms: u64| {
        let error = format!(r#"{{"at_ms":{ms},"text":"KeyError","place":null}}"#);
        let build = with(history("disk").event(ms, "logged", Some("B"), &error), &ops);
        nearby_error(&build.parse(), &build.judge("served").violations[0])
    };
    assert_eq!([shown(5), shown(50)], [None, Some("B's log says at 0.050 s: KeyError".to_owned())]);
}
