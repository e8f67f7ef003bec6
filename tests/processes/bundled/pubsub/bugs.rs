//! What bugs do in detail, and what the correct node does in their place. That each is found, `harness selftest` tests.

use std::time::{SystemTime, UNIX_EPOCH};

use super::support::{Client, Cluster, Message, Pubsub as _, ids};
use crate::bundled::support::{Node, eventually};

/// Runs `act` on a cluster without the bug (`true`) and with it.
fn compare<T>(bug: &str, act: impl Fn(&mut Cluster, bool) -> T) -> (T, T) {
    let root = tempfile::tempdir().unwrap();
    let run = |words: &[&str]| {
        let mut cluster = Cluster::start(3, words, &root.path().join(words.len().to_string()));
        cluster.leader();
        act(&mut cluster, words.is_empty())
    };
    (run(&[]), run(&["--bug", bug]))
}

/// Makes logs diverge: the isolated leader appends `cut-0` …, a new leader commits `new-0` ….
/// Returns the old leader and the clients waiting for its responses.
fn two_logs(cluster: &Cluster) -> (usize, Vec<Client>) {
    cluster.publish("t", "first");
    let old = cluster.leader();
    let mut waiting: Vec<Client> = (0..3).map(|_| cluster.nodes[old].client()).collect();
    cluster.links.isolate(old, true);
    for (n, client) in waiting.iter_mut().enumerate() {
        client.send(&format!("PUB t --id cut-{n} text")).unwrap();
    }
    eventually("it has appended them", || {
        let status = cluster.nodes[old].status();
        let ahead = status["last_index"].as_u64() >= status["commit_index"].as_u64().map(|at| at + 3);
        if ahead { Ok(()) } else { Err(status.to_string()) }
    });
    let new = cluster.leader_among(&cluster.others(old));
    for n in 0..3 {
        let answer = cluster.nodes[new].client().ask(&format!("PUB t --id new-{n} text"));
        assert_eq!(answer, format!("OK published new-{n}"));
    }
    (old, waiting)
}

/// A node's message ids, once they include `last`.
fn shown(cluster: &Cluster, node: usize, last: &str) -> Vec<String> {
    eventually("the node has the last message", || {
        let messages = cluster.nodes[node].client().history("t 1000000").unwrap();
        let ids: Vec<String> = messages.into_iter().map(|message| message.id).collect();
        if ids.iter().any(|id| id == last) { Ok(ids) } else { Err(format!("{ids:?}")) }
    })
}

const AGREED: [&str; 4] = ["first", "new-0", "new-1", "new-2"];

#[test]
#[ignore = "slow tier: needs elections and answers in time"]
fn acknowledged_before_it_is_committed() {
    let act = |cluster: &mut Cluster, _: bool| {
        let (old, mut waiting) = two_logs(cluster);
        cluster.links.isolate(old, false);
        let answers = waiting.iter_mut().map(|client| client.line().unwrap());
        let acknowledged = answers.filter(|answer| answer.starts_with("OK published cut-")).count();
        (acknowledged, ids(&cluster.agree("t")) == AGREED)
    };
    let (correct, wrong) = compare("ack-before-commit", act);
    // With the bug, either log may win: the acknowledged entries may still be committed later.
    assert_eq!((correct, wrong.0), ((0, true), 3));
}

/// The followers restart before their leader, having forgotten their votes.
#[test]
#[ignore = "slow tier: needs elections and answers in time"]
fn a_term_has_two_leaders() {
    let act = |cluster: &mut Cluster, _: bool| {
        let old = cluster.leader();
        let term = cluster.nodes[old].status()["term"].as_u64().unwrap();
        cluster.nodes.iter_mut().for_each(Node::kill);
        for other in cluster.others(old) {
            cluster.nodes[other].start();
        }
        let new = cluster.leader_among(&cluster.others(old));
        cluster.nodes[new].status()["term"].as_u64().unwrap() > term
    };
    assert_eq!(compare("vote-twice", act), (true, false));
}

#[test]
#[ignore = "slow tier: needs elections and answers in time"]
fn older_entries_count_as_committed() {
    let act = |cluster: &mut Cluster, _: bool| {
        let (old, _waiting) = two_logs(cluster);
        cluster.links.isolate(old, false);
        shown(cluster, old, "new-2")
    };
    let (correct, wrong) = compare("commits-old-term", act);
    assert_eq!(correct, AGREED);
    assert!(wrong.iter().any(|id| id.starts_with("cut-")) && wrong.len() > 4, "{wrong:?}");
}

#[test]
#[ignore = "slow tier: needs elections and answers in time"]
fn one_entry_too_many_is_kept() {
    let act = |cluster: &mut Cluster, _: bool| {
        let (old, _waiting) = two_logs(cluster);
        cluster.links.isolate(old, false);
        shown(cluster, old, "new-2")
    };
    let (correct, wrong) = compare("off-by-one-truncate", act);
    assert_eq!(correct, AGREED);
    // One of them replaces the first entry of the new leader's term.
    assert!(wrong[1].starts_with("cut-"), "{wrong:?}");
    assert_eq!([&wrong[..1], &wrong[2..]].concat(), AGREED);
}

#[test]
#[ignore = "slow tier: needs elections and answers in time"]
fn history_shows_what_is_not_committed() {
    let act = |cluster: &mut Cluster, _: bool| {
        let (old, _waiting) = two_logs(cluster);
        eventually("it has given up", || {
            let status = cluster.nodes[old].status();
            if status["role"] == "leader" { Err(status.to_string()) } else { Ok(()) }
        });
        let dirty = cluster.nodes[old].client().history("t 100").unwrap();
        cluster.links.isolate(old, false);
        (dirty.len(), ids(&cluster.agree("t")) == AGREED)
    };
    assert_eq!(compare("dirty-history", act), ((1, true), (4, true)));
}

/// Publishes an id again after `between` others, at a new leader if `kill`. Returns how often it is in the log, and whether it was
/// called a duplicate.
fn again(between: usize, kill: bool) -> impl Fn(&mut Cluster, bool) -> (usize, bool) {
    move |cluster, _| {
        cluster.publish("t", "first");
        for n in 0..between {
            cluster.publish("t", &format!("m{n}"));
        }
        let leader = cluster.leader();
        if kill {
            cluster.nodes[leader].kill();
            cluster.leader_among(&cluster.others(leader));
        }
        let answer = cluster.publish("t", "first");
        cluster.nodes[leader].kill();
        cluster.nodes[leader].start();
        let messages = cluster.agree("t");
        let times = ids(&messages).iter().filter(|id| **id == "first").count();
        (times, answer == "OK duplicate first")
    }
}

#[test]
#[ignore = "slow tier: needs elections and answers in time"]
fn a_node_that_evicts_ids_remembers_a_hundred() {
    assert_eq!(compare("dedup-evicts", again(99, false)), ((1, true), (1, true)));
}

#[test]
#[ignore = "slow tier: needs elections and answers in time"]
fn an_evicted_id_is_published_again() {
    assert_eq!(compare("dedup-evicts", again(100, false)), ((1, true), (2, false)));
}

#[test]
#[ignore = "slow tier: needs elections and answers in time"]
fn a_leader_remembers_its_local_ids() {
    assert_eq!(compare("dedup-local", again(3, false)), ((1, true), (1, true)));
}

#[test]
#[ignore = "slow tier: needs elections and answers in time"]
fn local_ids_are_lost_with_their_leader() {
    assert_eq!(compare("dedup-local", again(3, true)), ((1, true), (2, false)));
}

fn now_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as u64
}

/// Isolates a follower during publishes, then reconnects it. Returns its subscriber and messages.
fn caught_up(cluster: &Cluster) -> (Client, Vec<Message>) {
    let leader = cluster.leader();
    let behind = cluster.others(leader)[0];
    let mut subscriber = cluster.nodes[behind].client();
    assert_eq!(subscriber.ask("SUB t"), "OK subscribed t");
    cluster.links.isolate(behind, true);
    let mut producer = cluster.nodes[leader].client();
    for n in 0..40 {
        assert_eq!(producer.ask(&format!("PUB t --id m{n} text")), format!("OK published m{n}"));
    }
    let last = producer.history("t 1").unwrap()[0].hybrid.0;
    eventually("the messages are old", || if now_ms() > last + 400 { Ok(()) } else { Err(String::new()) });
    cluster.links.isolate(behind, false);
    shown(cluster, behind, "m39");
    cluster.publish("t", "end");
    shown(cluster, behind, "end");
    (subscriber, cluster.nodes[behind].client().history("t 100").unwrap())
}

#[test]
#[ignore = "slow tier: needs elections and answers in time"]
fn a_subscriber_misses_what_its_node_caught_up_on() {
    let act = |cluster: &mut Cluster, _: bool| {
        let (mut subscriber, held) = caught_up(cluster);
        let mut got = vec![subscriber.message()];
        while got.last().unwrap().id != "end" {
            got.push(subscriber.message());
        }
        (got == held, held.len(), got.len())
    };
    let (correct, wrong) = compare("subscriber-gap", act);
    assert_eq!(correct, (true, 41, 41));
    assert!(!wrong.0 && wrong.1 == 41 && wrong.2 < 41, "{wrong:?}");
}

#[test]
#[ignore = "slow tier: needs elections and answers in time"]
fn neighbours_in_a_topic_swap() {
    let act = |cluster: &mut Cluster, _: bool| {
        let (_, held) = caught_up(cluster);
        let expected: Vec<String> = (0..40).map(|n| format!("m{n}")).chain(["end".into()]).collect();
        // Offsets are in order even if messages are not.
        assert!(held.iter().zip(0..).all(|(message, offset)| message.offset == offset));
        ids(&held) == expected
    };
    assert_eq!(compare("reorders-topic", act), (true, false));
}
