//! Watchers of client programs. That of the fast tier is a shell script, whose keys are files and whose positions are line numbers.

use serde_json::Value as Json;

use crate::programs::{command, lab, run};
use crate::support::{Lab, cases, check};

/// Serves a subscription. `EVENT` runs after each event, and the subscription ends after every second one.
const WATCHES: &str = r#"
case $f in
    write | publish) echo "$value" >> "$key"; say '"type":"ok"'; continue ;;
    read) last=$(tail -n 1 "$key" 2> /dev/null); say "\"type\":\"ok\",\"value\":${last:-null}"; continue ;;
    history) say "\"type\":\"ok\",\"value\":[$(cat "$key" 2> /dev/null | paste -s -d , -)]"; continue ;;
    subscribe)
        touch "$key"
        case $line in *after*) at=$((value + LATE)) ;; *) at=$(($(wc -l < "$key"))) ;; esac
        say "\"type\":\"ok\",\"position\":$at"
        for _ in 1 2; do
            at=$((at + 1))
            until event=$(sed -n "${at}p" "$key"); [ -n "$event" ]; do sleep 0.05; done
            say "\"type\":\"event\",\"value\":$event,\"position\":$at"
            EVENT
        done
        say '"type":"fail"' ;;
esac
"#;

const WATCHED: [&str; 7] = [
    "load.kind=register",
    "load.subscribers=1",
    "load.keys=1",
    "load.rate=20",
    "load.duration=1s",
    "client.failover=true",
    "checks={watch='required'}",
];

fn watching(late: &str, event: &str) -> Lab {
    lab(":", &WATCHES.replace("LATE", late).replace("EVENT", event))
}

/// So that there are events however busy the machine is.
fn requests(f: &str) -> String {
    let each = (1..=6).map(|number| format!("{{at='900ms',node='A',f='{f}',key='k1',value='v{number}'}}"));
    format!("request=[{}]", each.collect::<Vec<_>>().join(","))
}

fn resumes(event: &str, f: &str, sets: &[&str]) {
    let results =
        run(&watching("0", event), &[&WATCHED[..], &[&requests(f)], sets].concat()).expect_code(0).json();
    let watch = check(&results, "watch");
    assert!(watch["verdict"] == "valid" && watch["evidence"]["resumptions"].as_u64() > Some(0), "{watch}");
}

cases!(a_watcher_resumes {
    after_its_stream_has_ended => resumes(":", "write", &[]),
    after_its_program_has_crashed => resumes("exit 1", "write", &[]),
    in_a_log => resumes(":", "publish", &["load.kind=log"]),
});

#[test]
fn a_watcher_that_resumes_late_is_caught_and_try_tells_it() {
    let lab = watching("1", ":");
    let results =
        run(&lab, &[&WATCHED[..], &[&requests("write"), "settle.within=1s"]].concat()).expect_code(1).json();
    assert_eq!(check(&results, "watch")["violations"][0]["kind"], "subscriber-gap", "{results}");
    let sets = WATCHED.map(|set| format!("--set={set}"));
    let words: Vec<&str> =
        ["try", "workload.toml"].into_iter().chain(sets.iter().map(String::as_str)).collect();
    let late = command(&lab, &words);
    assert!(late.stdout.replace('\n', " ").contains("does not bring the event"), "{}", late.stdout);
    let right = command(&watching("0", ":"), &words);
    assert!(right.expect_code(0).stdout.contains(r#""after":1"#), "{}", right.stdout);
}

fn is_told(event: &str, expected: &str) {
    let results =
        run(&watching("0", event), &[&WATCHED[..], &["load.duration=10m"]].concat()).expect_code(4).json();
    let what = results["failures"][0]["what"].as_str().unwrap();
    assert!(what.starts_with("the client program ") && what.contains(expected), "{what}");
    assert_eq!(results["checks"], Json::Array(Vec::new()));
}

cases!(a_mistake_is_told {
    an_event_after_the_end => is_told(r#"say '"type":"fail"'"#, "is no open subscription"),
    a_position_that_is_no_number => is_told(r#"say '"type":"event","value":1,"position":"1-0"'"#, "`position`"),
});

#[test]
fn what_cannot_be_watched_is_refused() {
    for (sets, expected) in [
        (&["load.subscribers=1"][..], "a load of kind \"set\" has no events"),
        (&["load.kind=register", "checks={watch='required'}"], "has no watchers to judge"),
        (&["load.kind=register", "checks={watch='required'}", "load.subscribers=100"], "makes 400 watchers"),
        (&["load.delivery=exactly"], "exactly-once"),
    ] {
        let ended = run(&lab(":", ":"), sets);
        assert!(ended.expect_code(2).stderr.contains(expected), "{}", ended.stderr);
    }
}

fn etcd(seed: u64, more: &[&str]) -> Json {
    let (lab, seed) = (Lab::new("etcd-watch"), format!("--seed={seed}"));
    let results =
        lab.start_file("etcd/watch".as_ref(), &[&["--json", "--quiet", &seed], more].concat()).wait().json();
    lab.nothing_left();
    results
}

fn etcd_passes(seed: u64, more: &[&str]) {
    let results = etcd(seed, more);
    let has = |name: &str| check(&results, "watch")["evidence"][name].as_u64() > Some(0);
    assert!(results["exit_code"] == 0 && has("resumptions") && has("compactions"), "{results:#}");
}

#[test]
#[ignore = "slow tier: needs etcd with etcdctl and its driver"]
fn etcd_resumes_watches_after_a_compaction() {
    let faults =
        "fault=[{at='1s',for='2s',kill='follower'},{at='1500ms',run={name='compact',node='leader'}}]";
    etcd_passes(1, &["--set=load.duration=5s", "--set=load.keys=1", "--set", faults]);
}

#[test]
#[ignore = "slow tier: needs etcd with etcdctl and its driver"]
fn etcd_passes_and_a_late_watcher_does_not_with_more_seeds() {
    (1..=5).for_each(|seed| etcd_passes(seed, &[]));
    let results = etcd(1, &["--var=late=1"]);
    assert_eq!(check(&results, "watch")["violations"][0]["kind"], "subscriber-gap", "{results:#}");
}
