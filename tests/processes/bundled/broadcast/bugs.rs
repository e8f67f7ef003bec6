//! Bugs in scenarios that `harness selftest` lacks. The simulation in `crates/nodes/src/broadcast/tests` checks which property
//! each violates, over many runs.

use std::collections::BTreeSet;

use nix::sys::signal::Signal;

use super::support::Chat;
use crate::bundled::support::eventually;

/// Three processes each send `rounds` lines, with `meanwhile` called before each round and loss towards p3.
/// Returns each one's deliveries.
fn talk(bug: &str, loss: u64, rounds: usize, meanwhile: impl Fn(&Chat, usize)) -> Vec<Vec<String>> {
    let root = tempfile::tempdir().unwrap();
    let flags = ["--evict-after", "0", "--bug", bug];
    let mut chat = Chat::start(3, if bug.is_empty() { &flags[..2] } else { &flags }, root.path());
    chat.links.lose(loss, |[_, to]| to == 2);
    for round in 0..rounds {
        meanwhile(&chat, round);
        for process in &mut chat.processes {
            process.say(&format!("{} {round:03}", process.node.id));
        }
    }
    chat.links.lose(0, |[_, to]| to == 2);
    let count = |chat: &Chat| chat.processes.iter().map(|process| process.texts().len()).collect::<Vec<_>>();
    let mut last = (count(&chat), 0);
    // With a bug, wait for two seconds without deliveries. Without one, the total is known.
    eventually("it is quiet", || {
        let now = count(&chat);
        last = if now == last.0 { (now, last.1 + 1) } else { (now, 0) };
        let done =
            if bug.is_empty() { last.0.iter().all(|count| *count == rounds * 3) } else { last.1 > 200 };
        if done { Ok(()) } else { Err(format!("{last:?}")) }
    });
    chat.processes.iter().map(|process| process.texts()).collect()
}

/// Whether two processes deliver two messages in different orders.
fn differ(heard: &[Vec<String>]) -> bool {
    let at = |texts: &[String], text: &String| texts.iter().position(|other| other == text);
    heard.iter().any(|one| {
        heard.iter().any(|other| {
            let common: Vec<usize> = one.iter().filter_map(|text| at(other, text)).collect();
            !common.is_sorted()
        })
    })
}

/// Whether a process delivers a duplicate.
fn doubled(heard: &[Vec<String>]) -> bool {
    heard.iter().any(|texts| texts.iter().collect::<BTreeSet<_>>().len() < texts.len())
}

/// Whether a process misses a message that another delivered.
fn lacks(heard: &[Vec<String>]) -> bool {
    heard.iter().any(|one| heard.iter().any(|other| other.iter().any(|text| !one.contains(text))))
}

/// Whether a sender's FIFO order is violated.
fn overtaken(heard: &[Vec<String>]) -> bool {
    heard.iter().any(|texts| {
        let of = |sender: &str| texts.iter().filter(|text| text.starts_with(sender)).collect::<Vec<_>>();
        ["p1", "p2", "p3"].iter().any(|sender| !of(sender).is_sorted())
    })
}

#[test]
fn the_correct_node_shows_no_bug_under_loss() {
    let heard = talk("", 200, 100, |_, _| {});
    assert!(!differ(&heard) && !doubled(&heard) && !lacks(&heard) && !overtaken(&heard), "{heard:?}");
}

#[test]
#[ignore = "slow tier: needs messages that race"]
fn a_fallback_shows_under_a_pause_too() {
    let pause = |chat: &Chat, round: usize| {
        if round % 20 == 10 {
            chat.processes[1].node.signal(Signal::SIGSTOP);
        }
        if round % 20 == 15 {
            let last = format!("p1 {:03}", round - 1);
            chat.processes[0].hears(&last);
            chat.processes[2].hears(&last);
            chat.processes[1].node.signal(Signal::SIGCONT);
        }
    };
    assert!(differ(&talk("timeout-fallback", 0, 60, pause)));
}

#[test]
#[ignore = "slow tier: needs messages that race"]
fn a_reply_comes_before_what_it_answers() {
    let replies = |bug: &str, rounds: usize| {
        let root = tempfile::tempdir().unwrap();
        let flags = ["--evict-after", "0", "--bug", bug];
        let mut chat = Chat::start(3, if bug.is_empty() { &flags[..2] } else { &flags }, root.path());
        chat.processes[0].say("first");
        chat.agree(&[0, 1, 2], 1);
        for round in 0..rounds {
            // Most of p1's datagrams are lost, so its last message reaches the others at different times.
            chat.links.lose(600, |[from, _]| from == 0);
            chat.processes[0].say(&format!("question {round}"));
            eventually("somebody hears it", || {
                let heard = |rank: usize| chat.processes[rank].texts().contains(&format!("question {round}"));
                if heard(1) || heard(2) { Ok(()) } else { Err(String::new()) }
            });
            let quick = if chat.processes[1].texts().contains(&format!("question {round}")) { 1 } else { 2 };
            chat.processes[quick].say(&format!("reply {round}"));
            chat.processes[3 - quick].hears(&format!("reply {round}"));
            chat.links.lose(0, |[from, _]| from == 0);
            chat.processes[3 - quick].hears(&format!("question {round}"));
            let texts = chat.processes[3 - quick].texts();
            let at = |text: String| texts.iter().position(|heard| *heard == text);
            if at(format!("reply {round}")) < at(format!("question {round}")) {
                return Some(round);
            }
        }
        None
    };
    assert_eq!(replies("", 5), None);
    assert!(replies("not-causal", 40).is_some());
}
