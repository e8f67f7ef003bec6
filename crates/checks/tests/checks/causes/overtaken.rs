//! How nodes resolved several writes of a key, each cause with a positive and a similar negative case.

use histories::history::SentWrites;
use histories::history::sent::SentWrite;

use crate::build::history;
use crate::build::quorum::{Said, quorum};
use crate::causes::sent::{answered, cause, cause_with, sent};

/// B holds 1, which A had taken before 2.
#[test]
fn an_older_write_that_came_after_a_newer_one() {
    let told = |messages: Vec<SentWrite>| {
        let build =
            history("disk").write(0, "A", ("k", 1), "", [100, 110]).write(0, "A", ("k", 2), "", [200, 210]);
        let (new, old) = ([("k", 2, "")], [("k", 1, "")]);
        cause(build.ends(&new, &old, &new).parse(), messages, ("convergence", "diverged"))
    };
    let newer = |ms| answered(sent("A", "B", "2", ms), ms + 1, "200 {}");
    let after = "A sent B the older 1 at 0.300 s, 88 ms after B had received 2, and B holds it in the end.";
    assert_eq!(told(vec![newer(211), sent("A", "B", "1", 300)]), after);
    assert_eq!(told(vec![sent("A", "B", "1", 205), newer(211)]), "", "it came before");
    assert_eq!(told(vec![newer(211), sent("A", "B", "1", 300), newer(400)]), "", "the newer one came last");
    let answer = |asked: &str| {
        told(vec![newer(211), SentWrite { asked: Some(asked.into()), ..sent("A", "B", "1", 300) }])
    };
    assert_eq!([answer("GET /all"), answer("GET /key/k")], [after, ""], "B may only have asked for a client");
    // Without an answer, messages that come at almost the same time may be read in another order.
    let unanswered = |ms| told(vec![sent("A", "B", "2", 211), sent("A", "B", "1", ms)]);
    assert!(unanswered(400).starts_with("A sent B the older 1 at 0.400 s"), "{}", unanswered(400));
    assert!(!unanswered(250).contains("older"), "{}", unanswered(250));
}

/// A replaced its own write, before it had acknowledged that, by one with a lower timestamp.
#[test]
fn a_lower_timestamp_that_replaced_a_higher_one() {
    let told = |ts: &str, ms: u64| {
        let build =
            history("disk").write(0, "A", ("k", 2), "9A", [100, 300]).write(1, "B", ("k", 1), ts, [100, 300]);
        let (own, other) = ([("k", 2, "9A")], [("k", 1, ts)]);
        let messages = vec![sent("A", "B", "2", 150), sent("B", "A", "1", ms)];
        cause(build.ends(&other, &own, &own).parse(), messages, ("lww", "lost-update"))
    };
    let lower = "B sent A the older 1 at 0.200 s, 50 ms after A had sent out 2, and A holds it in the end.";
    assert_eq!(told("8B", 200), lower);
    assert!(!told("8B", 120).contains("older"), "it came before: {}", told("8B", 120));
}

/// The older 1 is delayed longer than the newer 2. `came_ms`: its arrival at B, which confirmed 2 at 208 ms.
#[test]
fn a_read_of_an_older_write_that_came_late() {
    let told = |read_quorum: u64, came_ms: u64, kind: (&str, &str)| {
        let build = quorum("disk", 4 - read_quorum, read_quorum)
            .does(1, "A", Said::write("k", 1, "", ""), [100, 110])
            .does(1, "A", Said::write("k", 2, "", ""), [200, 210])
            .does(1, "B", Said::read("session-read", "k", Some(1), ""), [220, 222])
            .does(2, "A", Said::strong("k", Some(1), ""), [220, 222]);
        let end: &[(&str, i64, &str)] = &[("k", 2, "")];
        let messages = [sent("A", "B", "1", 203), answered(sent("A", "B", "2", 205), 208, "200 {}")];
        let rows = format!("A,B,tcp,9,203.000,{came_ms}.000\nA,B,tcp,9,205.000,206.000\n");
        let sent = SentWrites::new(messages, true).with_times(rows.as_bytes()).unwrap();
        cause_with(build.settles(end, end, end).parse(), sent, kind)
    };
    let late = "The older 1 that A had sent B came there only at 0.209 s, 1 ms after B had received 2";
    let session = ("read-your-writes", "read-your-writes");
    assert_eq!(told(2, 209, session), format!("{late}, and B answered with it."));
    assert!(!told(2, 207, session).contains("older"), "{}", told(2, 207, session));
    // A had 2 itself, but asked B as well.
    let strong = ("quorum", "stale-strong-read");
    assert_eq!(told(2, 209, strong), format!("A itself had k=2. {late}."));
    assert!(!told(2, 207, strong).contains("itself had"), "{}", told(2, 207, strong));
}

#[test]
fn concurrent_writes_of_which_nodes_kept_different_ones() {
    let told = |to_b: &str, second_ms: u64| {
        let second = [second_ms, second_ms + 50];
        let build =
            history("disk").write(0, "A", ("k", 1), "", [100, 150]).write(1, "B", ("k", 2), "", second);
        let send = |from: &str, to, write| {
            let ms = if from == "A" { 120 } else { second_ms + 20 };
            answered(sent(from, to, write, ms), ms + 1, "200 {}")
        };
        let messages =
            vec![send("A", to_b, "1"), send("B", "A", "2"), send("A", "C", "1"), send("B", "C", "2")];
        let (one, other) = ([("k", 1, "")], [("k", 2, "")]);
        cause(build.ends(&one, &other, &other).parse(), messages, ("convergence", "diverged"))
    };
    let kept = "A, B and C got all of these writes and kept different ones.";
    assert_eq!([100, 200].map(|ms| told("B", ms)), [kept; 2]);
    assert_eq!(told("C", 100), "", "B never got 1");
}

/// B confirms writes that it ignores.
#[test]
fn a_node_that_confirms_what_it_ignores() {
    let told = |came_ms: u64, kind: (&str, &str)| {
        let build = quorum("memory", 2, 2)
            .status(900, "A", "leader", Some(1), [20, 25])
            .status(901, "B", "follower", Some(1), [200, 205])
            .status(901, "B", "follower", Some(3), [400, 405])
            .does(1, "A", Said::write("k", 1, "1", ""), [100, 700]);
        let (new, old): (&[(&str, i64, &str)], _) = (&[("k", 1, "1")], &[][..]);
        let messages = vec![answered(sent("A", "B", "1", came_ms), came_ms + 1, "200 {}")];
        cause(build.settles(new, old, old).parse(), messages, kind)
    };
    let term = "B was in term 3 at 0.405 s, and no leader was ever seen in a later term than 1: it took nothing from them \
                any more.";
    for kind in [("convergence", "diverged"), ("quorum", "too-few-replicas")] {
        assert_eq!(told(500, kind), term);
        assert_eq!(told(300, kind), term, "it went ahead between the two answers");
        assert_eq!(told(150, kind), "", "it was not ahead yet");
    }
}

/// The full state of `from` in one message.
fn state(from: &str, to: &str, writes: &[&str], ms: u64) -> Vec<SentWrite> {
    let message = format!("POST /sync [{}]", writes.join(","));
    writes.iter().map(|write| SentWrite { message: message.clone(), ..sent(from, to, write, ms) }).collect()
}

/// B repeatedly sends A its full state with the older 1, and C with the newer 2. `shown`: when A shows 2.
#[test]
fn an_exchange_of_whole_states_that_brings_back_older_values() {
    let told = |shown: Option<u64>, of_b: &[u64], of_c: &[u64]| {
        let build = history("disk")
            .write(1, "B", ("j", 7), "2B", [80, 90])
            .write(1, "B", ("k", 1), "3B", [100, 110])
            .write(0, "A", ("k", 2), "5A", [200, 210]);
        let build = shown
            .into_iter()
            .fold(build, |build, ms| build.read(2, "A", ("k", Some(2)), "5A", [ms, ms + 10]));
        let of_b = of_b.iter().flat_map(|ms| state("B", "A", &["7", "1"], *ms));
        let of_c = of_c.iter().flat_map(|ms| state("C", "A", &["7", "2"], *ms));
        let [old, new] = [("k", 1, "3B"), ("k", 2, "5A")].map(|k| [("j", 7, "2B"), k]);
        cause(build.ends(&old, &old, &new).parse(), of_b.chain(of_c).collect(), ("convergence", "diverged"))
    };
    let brought = |at: &str, after: &str| {
        format!("B sent A the older 1 at {at} s, {after}, and A holds it in the end.")
    };
    assert_eq!(told(None, &[150, 250, 350], &[]), brought("0.250", "40 ms after A had acknowledged 2"));
    let again = brought("0.450", "150 ms after A had received 2");
    assert_eq!(told(None, &[150, 250, 350, 450], &[300]), again);
    assert!(!told(None, &[150, 250], &[300]).contains("older"), "the newer one came last");
    assert!(!told(None, &[150], &[]).contains("older"), "it came before");
    let had = "A had k=2 at 0.230 s and lost it again, without a restart.";
    assert_eq!(told(Some(220), &[150, 250, 350, 450], &[]), had);
}

/// A read shows the older 1, which B repeats more often than is recorded.
#[test]
fn a_write_that_a_repeated_state_may_have_replaced_was_not_lost_at_once() {
    let told = |times: u64| {
        let build = history("disk").write(1, "B", ("k", 1), "3B", [100, 110]);
        let build =
            build.write(0, "A", ("k", 2), "5A", [200, 210]).read(2, "A", ("k", Some(1)), "3B", [300, 310]);
        let messages = (0..times).flat_map(|time| state("B", "A", &["7", "1"], 120 + 10 * time)).collect();
        let (old, new) = ([("k", 1, "3B")], [("k", 2, "5A")]);
        cause(build.ends(&old, &new, &new).parse(), messages, ("convergence", "diverged"))
    };
    assert_eq!(told(4), "A acknowledged k=2, but never showed that write.");
    assert_eq!(told(5), "");
}
