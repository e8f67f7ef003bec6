//! Lost writes and deletes that the node itself had acknowledged.

use histories::history::sent::{SentAnswer, SentWrite};

use crate::build::quorum::{Said, quorum};
use crate::build::{Build, history};
use crate::causes::sent::{cause, sent};

#[test]
fn own_writes_that_were_replaced_and_came_back_were_not_shown_late() {
    let told = |older_came_ms: u64| {
        let (mut build, mut messages, mut end) = (history("disk"), Vec::new(), Vec::new());
        for (round, key) in (0..).zip(["k0", "k1", "k2", "k3"]) {
            let (old, new, at) = (1 + 2 * round as i64, 2 + 2 * round as i64, 100 + 100 * round);
            build = build
                .write(1, "B", (key, old), "1B", [at, at + 10])
                .write(0, "A", (key, new), "2A", [at + 20, at + 30])
                .read(0, "A", (key, Some(old)), "1B", [at + 40, at + 45]);
            // Nothing is known of the first, so that only the others explain it.
            if round > 0 {
                build = build.read(0, "A", (key, Some(new)), "2A", [at + 70, at + 75]);
                messages.push(sent("B", "A", &old.to_string(), at + older_came_ms));
            }
            end.push(if round > 0 { (key, new, "2A") } else { (key, old, "1B") });
        }
        cause(build.agree(&end).parse(), messages, ("read-your-writes", "read-your-writes"))
    };
    assert!(told(5).contains("shows its own writes late"), "{}", told(5));
    assert!(!told(35).contains("showed it later"), "{}", told(35));
}

#[test]
fn an_older_write_that_replaced_a_newer_one() {
    let told = |arrived_ms: u64| {
        let mut build = history("disk");
        let mut messages = Vec::new();
        let keys = ["k1", "k2"];
        for (place, key) in keys.into_iter().enumerate() {
            let (older, newer) = (1 + place as i64, 11 + place as i64);
            build = build
                .write(10 + place as u64, "B", (key, older), &format!("{}B", 3 + place), [100, 110])
                .write(20 + place as u64, "A", (key, newer), &format!("{}A", 5 + place), [200, 210]);
            messages.push(sent("B", "A", &older.to_string(), arrived_ms));
        }
        let old = [("k1", 1, "3B"), ("k2", 2, "4B")];
        let new = [("k1", 11, "5A"), ("k2", 12, "6A")];
        cause(build.ends(&old, &new, &new).parse(), messages, ("convergence", "diverged"))
    };
    let replaces = "A let older writes replace newer ones: it had taken k1 = 11 (ts 5 of A) when B sent it the older 1 at \
                    0.300 s, and kept that.";
    assert_eq!(told(300), replaces);
    assert_eq!(told(150), "", "it had the older one before");
}

/// A receives B's writes while handling its own newer ones.
#[test]
fn an_older_write_that_came_at_the_same_time() {
    let told = |own: usize| {
        let (mut build, mut messages, mut held) = (history("disk"), Vec::new(), Vec::new());
        let keys = ["k1", "k2", "k3", "k4", "k5"];
        for (place, key) in keys.into_iter().enumerate().take(2 + own) {
            let (older, newer) = (1 + place as i64, 11 + place as i64);
            build = build.write(10 + place as u64, "B", (key, older), "3B", [100, 210]).write(
                20 + place as u64,
                "A",
                (key, newer),
                "5A",
                [200, 210],
            );
            messages.push(sent("B", "A", &older.to_string(), 205));
            held.push(if place < 2 { (key, older, "3B") } else { (key, newer, "5A") });
        }
        let new: Vec<_> = held.iter().zip(11..).map(|((key, ..), value)| (*key, value, "5A")).collect();
        cause(build.ends(&held, &new, &new).parse(), messages, ("convergence", "diverged"))
    };
    let replaces = "A let older writes replace newer ones: while it took k1 = 11 (ts 5 of A), B sent it the older 1 at \
                    0.205 s, and kept that.";
    assert_eq!(told(3), replaces);
    assert!(!told(0).contains("replace"), "A may not take its own writes at all");
}

#[test]
fn a_deletion_that_a_node_no_longer_had() {
    // `arrived_ms`: when the older writes came again. `kept`: keys with a newer value, which A keeps.
    let told = |arrived_ms: &[u64], kept: usize| {
        let (mut build, mut messages) = (history("disk"), Vec::new());
        let (mut end, keys) = (Vec::new(), ["d1", "d2", "v1", "v2", "v3"]);
        for (place, key) in keys.into_iter().enumerate().take(2 + kept) {
            let (older, process) = (1 + place as i64, 20 + place as u64);
            build = build.write(10 + place as u64, "B", (key, older), "3B", [100, 110]);
            if key.starts_with('d') {
                let delete =
                    format!(r#""process":{process},"f":"delete","key":"{key}","node":"A","value":null"#);
                build = build.raw(200, &format!(r#"{delete},"type":"invoke""#));
                let version = r#""version":{"ts":9,"origin":"A"}"#;
                build = build.raw(210, &format!(r#"{delete},"type":"ok",{version}"#));
                end.push((key, older, "3B"));
            } else {
                build = build.write(process, "A", (key, 10 + older), "9A", [200, 210]);
                end.push((key, 10 + older, "9A"));
            }
            messages.extend(arrived_ms.iter().map(|ms| sent("B", "A", &older.to_string(), *ms)));
        }
        cause(build.agree(&end).parse(), messages, ("lww", "lost-update"))
    };
    let took = "A took the older 1 that B sent it at 0.300 s, 90 ms after it had deleted d1.";
    assert_eq!(told(&[150, 300], 1), took);
    let forgot = " Where it had a newer value it ignored older ones, so it no longer had the deletion.";
    assert_eq!(told(&[150, 300], 3), format!("{took}{forgot}"));
    assert_eq!(told(&[300, 305], 1), took, "sent twice at almost the same time");
    let sent = "B sent A the older 1 at 0.300 s, 90 ms after A had deleted d1, and A holds it in the end.";
    assert_eq!(told(&[300, 400], 3), sent, "either message may have brought it back");
}

#[test]
fn a_write_that_a_read_proves_was_never_taken() {
    let told = |read_ms: &[u64], arrived_ms: u64| {
        let build = history("disk").write(1, "B", ("k", 1), "3B", [100, 110]);
        let build =
            build.read(3, "A", ("k", Some(1)), "3B", [120, 130]).write(2, "A", ("k", 2), "5A", [200, 210]);
        let build =
            read_ms.iter().fold(build, |build, ms| build.read(3, "A", ("k", Some(1)), "3B", [*ms, ms + 10]));
        let messages = vec![sent("B", "A", "1", 115), sent("B", "A", "1", arrived_ms)];
        let (old, new) = ([("k", 1, "3B")], [("k", 2, "5A")]);
        cause(build.ends(&old, &new, &new).parse(), messages, ("convergence", "diverged"))
    };
    assert_eq!(told(&[300], 400), "A acknowledged k=2, but never showed that write.");
    let sent =
        "B sent A the older 1 at 0.250 s, 40 ms after A had acknowledged 2, and A holds it in the end.";
    assert_eq!(told(&[300], 250), sent, "the older one may have replaced it");
    assert_eq!(told(&[], 190), "", "nobody asked");
}

#[test]
fn a_read_that_misses_what_its_node_had_sent_on() {
    let told = |sent_ms: u64| {
        let build = history("disk").write(0, "A", ("k", 1), "1A", [100, 110]);
        let build = build.read(1, "A", ("k", None), "", [200, 210]).write(0, "A", ("k", 2), "2A", [300, 310]);
        let messages = vec![sent("A", "B", "1", sent_ms)];
        cause(build.agree(&[("k", 2, "2A")]).parse(), messages, ("lww", "version-backwards"))
    };
    assert_eq!(told(120), "A had already sent k=1 to B at 0.120 s, before it answered.");
    assert_eq!(told(220), "A acknowledged k=1, but never showed that write.");
}

#[test]
fn that_a_node_confirmed_a_copy_does_not_explain_its_loss() {
    let told = |answer: &str| {
        let build = quorum("disk", 2, 2).does(1, "A", Said::write("k", 1, "1", ""), [100, 110]).does(
            1,
            "A",
            Said::write("k", 2, "2", ""),
            [200, 210],
        );
        let [old, new]: [&[(&str, i64, &str)]; 2] = [&[("k", 1, "1")], &[("k", 2, "2")]];
        let answer = SentAnswer { time: 204_000_000, text: answer.to_owned() };
        let messages = vec![SentWrite { answer: Some(answer), ..sent("A", "B", "2", 203) }];
        cause(build.settles(new, old, old).parse(), messages, ("quorum", "too-few-replicas"))
    };
    assert_eq!(told("200 {\"success\": true}"), "");
    assert_eq!(told("500"), "");
}

#[test]
fn a_value_that_came_back_under_a_new_version() {
    let told = |sent_ms: &[u64], version: &str| {
        let build = quorum("disk", 2, 2).does(1, "A", Said::write("k", 1, "1", ""), [100, 110]).does(
            2,
            "B",
            Said::write("k", 2, "2", ""),
            [200, 210],
        );
        let end: &[(&str, i64, &str)] = &[("k", 1, version)];
        let messages = sent_ms.iter().map(|ms| sent("A", "B", "1", *ms)).collect();
        cause(build.settles(end, end, end).parse(), messages, ("quorum", "lost-acknowledged"))
    };
    let came = "A sent B the older 1 at 0.300 s, 90 ms after B had acknowledged 2, and B holds it in the end";
    assert_eq!(told(&[120, 300, 400], "9"), format!("{came}, under a new version (ts 9 of A)."));
    assert_eq!(told(&[300], "1"), format!("{came}."));
    assert_eq!(told(&[120], "9"), "", "it came before");
    assert_eq!(told(&[120, 121, 122, 123, 124, 300], "9"), "", "others may have come, and were not recorded");
}

#[test]
fn an_older_value_with_a_new_version_was_right_to_replace_a_write() {
    let (mut build, mut messages) = (quorum("disk", 2, 2), Vec::new());
    for (older, key) in [(1, "k1"), (2, "k2")] {
        let [old, new] = [older, 10 + older].map(|ts| ts.to_string());
        build = build.does(older, "B", Said::write(key, older as i64, &old, ""), [100, 110]);
        build = build.does(10 + older, "A", Said::write(key, 10 + older as i64, &new, ""), [200, 210]);
        messages.push(sent("B", "A", &old, 300));
    }
    let held = [("k1", 1, "21"), ("k2", 2, "22")];
    let anew = "B sent A the older 1 at 0.300 s, and A holds it in the end, under a new version (ts 21";
    let is_told = |build: Build| {
        cause(build.settles(&held, &held, &held).parse(), messages.clone(), ("quorum", "lost-acknowledged"))
            .starts_with(anew)
    };
    assert!(is_told(build.clone()));
    // The restart of the ending hides the cause only if it may have taken the write.
    let restarted = |before: &[_]| {
        let restart =
            |build: Build, node| build.snapshot(node, before, [20_100, 20_110]).restart(node, 20_200, 20_300);
        ["A", "B", "C"].into_iter().fold(build.clone(), restart).event(
            20_501,
            "ending",
            None,
            r#"{"restarted_ms":20199}"#,
        )
    };
    assert!(is_told(restarted(&held)));
    assert!(!is_told(restarted(&[("k1", 11, "11"), ("k2", 12, "12")])));
}

#[test]
fn a_read_of_a_deleted_key_at_a_node_that_takes_no_deletes() {
    let mut build = quorum("disk", 2, 2);
    for (value, key, [written, deleted]) in [(1, "k1", ["1", "3"]), (2, "k2", ["2", "4"])] {
        build = build.does(value, "A", Said::write(key, value as i64, written, ""), [100, 110]);
        build = build.does(value, "A", Said::delete(key, deleted), [200, 210]);
    }
    let held = [("k1", 1, "1"), ("k2", 2, "2")];
    let build = build.does(3, "B", Said::strong("k1", Some(1), "1"), [300, 310]).settles(&[], &held, &held);
    assert_eq!(
        cause(build.parse(), Vec::new(), ("quorum", "deleted-value-returned")),
        "B still holds 2 of the 2 keys that were deleted at A and not written again."
    );
}

#[test]
fn a_write_that_loses_a_tie_is_not_called_its_winner() {
    let build = history("disk")
        .write(1, "B", ("k", 1), "9B", [100, 110])
        .read(2, "A", ("k", Some(1)), "9B", [150, 160])
        .write(0, "A", ("k", 2), "9A", [200, 210])
        .read(0, "A", ("k", Some(1)), "9B", [300, 310])
        .agree(&[("k", 1, "9B")]);
    let told = cause(build.parse(), vec![sent("A", "B", "2", 205)], ("read-your-writes", "read-your-writes"));
    assert_eq!(told, "A's clock did not go above ts 9, which it had received.");
}
