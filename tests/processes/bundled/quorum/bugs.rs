//! What bugs do in detail, and what the correct node does in their place. That each is found, `harness selftest` tests.

use std::time::Duration;

use nix::sys::signal::Signal;
use serde_json::{Value as Json, json};

use super::support::{Cluster, ask, command, internal, put, put_ok, read, repair, status, store, value};
use super::voter;
use crate::bundled::links::Transport;
use crate::bundled::support::{Node, eventually};
use crate::ports::free_port;

/// Runs `act` on a cluster without the bug (`true`) and then with it.
fn compare<T>(w: &str, bug: &str, act: impl Fn(&mut Cluster, bool) -> T) -> (T, T) {
    let run = |bug: &str| {
        let root = tempfile::tempdir().unwrap();
        act(&mut Cluster::start(&command(w, "2", bug), root.path()), bug.is_empty())
    };
    (run(""), run(bug))
}

/// [`compare`] with links that can be cut.
fn compare_linked<T>(bug: &str, act: impl Fn(&Cluster, bool) -> T) -> (T, T) {
    let run = |bug: &str| {
        let root = tempfile::tempdir().unwrap();
        act(&Cluster::start_with(Transport::Tcp, &command("2", "2", bug), root.path()), bug.is_empty())
    };
    (run(""), run(bug))
}

/// The response to a write at the leader, right after `down` other nodes were killed.
fn put_without(cluster: &mut Cluster, down: usize) -> (u16, Json) {
    let leader = cluster.leader();
    for other in cluster.others(leader).into_iter().take(down) {
        cluster.nodes[other].kill();
    }
    let (code, answer) = put(&cluster.nodes[leader], "k", 1);
    assert_ne!(code, 503, "the leader has changed: {answer}");
    (code, answer)
}

#[test]
#[ignore = "slow tier: needs elections and answers in time"]
fn a_leader_that_counts_itself_twice_and_one_more_are_a_quorum_of_three() {
    assert_eq!(compare("3", "counts-itself-twice", |cluster, _| put_without(cluster, 1).0), (500, 200));
}

#[test]
#[ignore = "slow tier: needs elections and answers in time"]
fn the_first_answer_may_be_null() {
    // A node without a local value uses another replica's.
    let root = tempfile::tempdir().unwrap();
    let cluster = Cluster::start(&command("2", "3", "first-answer-wins"), root.path());
    cluster.leader();
    repair(&cluster.nodes[0], "k", 1, 1_000_000_001);
    assert_eq!(value(&cluster.nodes[1], "k", "consistency=strong"), Some(json!(1)));
}

#[test]
fn old_and_new_are_mixed_up() {
    let root = tempfile::tempdir().unwrap();
    let held = |bug: &str| {
        let mut node = Node::new(&command("1", "1", bug), "n1", free_port(), &[], &root.path().join(bug));
        node.start();
        repair(&node, "k", "new", 1_000_000_002);
        repair(&node, "k", "old", 1_000_000_001);
        value(&node, "k", "consistency=eventual").unwrap()
    };
    assert_eq!((held(""), held("no-versions")), (json!("new"), json!("old")));
}

#[test]
#[ignore = "slow tier: needs elections and answers in time"]
fn a_read_takes_the_last_answer_for_the_newest_and_spreads_it() {
    let read_and_spread = |cluster: &mut Cluster, _: bool| {
        cluster.leader();
        repair(&cluster.nodes[1], "k", "old", 1_000_000_001);
        repair(&cluster.nodes[2], "k", "old", 1_000_000_001);
        repair(&cluster.nodes[0], "k", "new", 1_000_000_002);
        ["strong", "eventual"]
            .map(|level| value(&cluster.nodes[0], "k", &format!("consistency={level}")).unwrap())
    };
    assert_eq!(
        compare("2", "no-versions", read_and_spread),
        (["new", "new"].map(Json::from), ["old", "old"].map(Json::from))
    );
}

#[test]
#[ignore = "slow tier: needs elections and answers in time"]
fn a_delete_stays_with_the_leader() {
    let deleted = |cluster: &mut Cluster, correct: bool| {
        let leader = cluster.leader();
        put_ok(&cluster.nodes[leader], "k", 1);
        cluster.agree(|store| store["store"]["k"]["value"] == 1);
        assert_eq!(ask(&cluster.nodes[leader], "DELETE", "/key/k", "").unwrap().0, 200);
        assert_eq!(value(&cluster.nodes[leader], "k", "consistency=strong"), None);
        // Later writes arrive, by replication and anti-entropy.
        put_ok(&cluster.nodes[leader], "later", 1);
        eventually("the later write is everywhere", || {
            let stores: Vec<Json> = cluster.nodes.iter().map(store).collect();
            let everywhere = stores.iter().all(|store| store["store"]["later"].is_object());
            let gone = stores.iter().all(|store| store["tombstones"]["k"].is_number());
            if everywhere && (gone || !correct) { Ok(()) } else { Err(format!("{stores:?}")) }
        });
        let [one, other] = cluster.others(leader);
        let held = [leader, one, other].map(|at| value(&cluster.nodes[at], "k", "consistency=eventual"));
        held.map(|value| value.is_some())
    };
    assert_eq!(compare("2", "delete-not-replicated", deleted), ([false, false, false], [false, true, true]));
}

#[test]
#[ignore = "slow tier: needs elections and answers in time"]
fn a_deposed_leader_goes_on() {
    let goes_on = |cluster: &mut Cluster, correct: bool| {
        let old = cluster.leader();
        cluster.nodes[old].signal(Signal::SIGSTOP);
        let new = cluster.leader_among(&cluster.others(old));
        put_ok(&cluster.nodes[new], "k", "new");
        cluster.nodes[old].signal(Signal::SIGCONT);
        let (code, _) = put(&cluster.nodes[old], "k", "deposed");
        if correct {
            assert_eq!(cluster.leader(), new);
        }
        let roles = [old, new].map(|at| status(&cluster.nodes[at])["role"].clone());
        // With the bug, the write is acknowledged but superseded: no other node sees it.
        let shown = value(&cluster.nodes[new], "k", "consistency=strong").unwrap();
        (code == 200, roles == [json!("leader"), json!("leader")], shown)
    };
    let (correct, bug) = compare("2", "no-term-check", goes_on);
    assert_eq!(correct, (false, false, json!("new")));
    assert_eq!(bug, (true, true, json!("new")));
}

#[test]
fn a_write_of_an_old_term_is_taken() {
    let root = tempfile::tempdir().unwrap();
    let node = voter(&root, "no-term-check");
    internal(&node, "heartbeat", &json!({"term": 9, "leaderId": "n2"}));
    let late =
        json!({"term": 7, "leaderId": "n3", "item": {"key": "k", "value": 1, "version": 7_000_000_001_u64}});
    assert_eq!(
        internal(&node, "replicate", &late),
        (200, json!({"success": true, "nodeId": "n1", "term": 7}))
    );
}

#[test]
#[ignore = "slow tier: needs elections and answers in time"]
fn each_side_has_a_leader() {
    let both_sides = |cluster: &Cluster, correct: bool| {
        cluster.leader();
        // n1 has the lowest id and leads its side again; the lower of the other two leads theirs.
        cluster.links.isolate(0, true);
        let leaders = eventually("a leader on the larger side, and maybe on the other", || {
            let statuses: Vec<Json> = cluster.nodes.iter().map(status).collect();
            let leads = |at: usize| statuses[at]["role"] == "leader";
            let other = leads(1) || leads(2);
            let terms: Vec<&Json> = (0..3).filter(|&at| leads(at)).map(|at| &statuses[at]["term"]).collect();
            let lonely = statuses[0]["leaderId"].is_null();
            let found =
                if correct { other && lonely } else { other && terms.len() == 2 && terms[0] == terms[1] };
            if found { Ok(terms.len()) } else { Err(format!("{statuses:?}")) }
        });
        cluster.links.isolate(0, false);
        cluster.leader();
        leaders
    };
    assert_eq!(compare_linked("two-leaders", both_sides), (1, 2));
}

#[test]
#[ignore = "slow tier: needs elections and answers in time"]
fn nobody_leads() {
    let root = tempfile::tempdir().unwrap();
    let cluster = Cluster::start(&command("2", "2", "url-sorts-first"), root.path());
    // time itself is tested: three maximum election timeouts.
    std::thread::sleep(Duration::from_millis(1800));
    for node in &cluster.nodes {
        let status = status(node);
        assert_eq!((&status["role"], &status["leaderId"]), (&json!("follower"), &json!(null)), "{status}");
        assert_eq!(put(node, "k", 1).0, 503);
    }
    assert_eq!(read(&cluster.nodes[0], "k", "consistency=strong").0, 404, "reads need no leader");
}

#[test]
#[ignore = "slow tier: needs elections and answers in time"]
fn a_healed_leader_pushes_its_old_map() {
    let after_heal = |cluster: &Cluster, correct: bool| {
        let old = cluster.leader();
        put_ok(&cluster.nodes[old], "k", "old");
        cluster.links.isolate(old, true);
        let new = cluster.leader_among(&cluster.others(old));
        put_ok(&cluster.nodes[new], "k", "new");
        cluster.links.isolate(old, false);
        let expected = if correct { "new" } else { "old" };
        cluster.agree(|store| store["store"]["k"]["value"] == expected)["store"]["k"]["value"].clone()
    };
    assert_eq!(compare_linked("overwrites-on-heal", after_heal), (json!("new"), json!("old")));
}
