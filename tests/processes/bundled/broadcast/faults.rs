//! Broadcast under kills, pauses and partitions.

use nix::sys::signal::Signal;

use super::support::{Chat, Process};
use crate::bundled::support::eventually;

fn a_killed_process_is_removed_and_its_next_life_let_in(flags: &[&str]) {
    let root = tempfile::tempdir().unwrap();
    let mut chat = Chat::start(3, flags, root.path());
    chat.processes[1].say("before");
    chat.agree(&[0, 1, 2], 1);
    chat.processes[1].node.kill();
    chat.processes[0].say("while it is dead");
    chat.view(&[0, 2], "p1,p3");
    chat.agree(&[0, 2], 2);
    chat.processes[1].start();
    chat.whole();
    chat.processes[1].say("back");
    chat.processes[2].hears("back");
    let texts = chat.agree(&[0, 2], 3);
    assert_eq!(texts, ["before", "while it is dead", "back"]);
    chat.processes[1].hears("back");
    assert_eq!(chat.processes[1].texts(), ["back"], "it begins where its view begins");
    assert!(chat.processes[1].told("DELIVER")[0].starts_with("3 p2 "), "at the same position");
}

#[test]
#[ignore = "slow tier: needs answers before the eviction timeout"]
fn a_killed_process_is_removed_and_its_next_life_let_in_over_udp() {
    a_killed_process_is_removed_and_its_next_life_let_in(&["--evict-after", "1000"]);
}

#[test]
#[ignore = "slow tier: needs answers before the eviction timeout"]
fn a_killed_process_is_removed_and_its_next_life_let_in_over_tcp() {
    a_killed_process_is_removed_and_its_next_life_let_in(&["--evict-after", "1000", "--tcp"]);
}

#[test]
fn a_silent_process_is_waited_for_if_asked_for_and_a_new_life_of_it_is_not_silence() {
    let root = tempfile::tempdir().unwrap();
    let mut chat = Chat::start(3, &["--evict-after", "0"], root.path());
    chat.processes[2].node.signal(Signal::SIGSTOP);
    chat.processes[0].say("one");
    chat.processes[0].tells("SENT", "one");
    chat.processes[1].say("two");
    chat.processes[1].tells("SENT", "two");
    assert_eq!(chat.processes[0].texts().len() + chat.processes[1].texts().len(), 0);
    chat.processes[2].node.signal(Signal::SIGCONT);
    chat.agree(&[0, 1, 2], 2);
    chat.processes[2].node.kill();
    chat.processes[2].start();
    chat.whole();
    chat.processes[2].say("three");
    chat.agree(&[0, 1], 3);
}

/// One process is paused or isolated past the eviction timeout, and sends meanwhile.
fn left_behind(flags: &[&str], leave: impl Fn(&Chat, bool)) {
    let root = tempfile::tempdir().unwrap();
    let mut chat = Chat::start(3, flags, root.path());
    chat.processes[0].say("before");
    chat.agree(&[0, 1, 2], 1);
    leave(&chat, true);
    chat.processes[2].say("alone");
    chat.processes[0].say("together");
    chat.view(&[0, 1], "p1,p2");
    chat.processes[0].hears("together");
    chat.agree(&[0, 1], 2);
    leave(&chat, false);
    chat.processes[2].tells("EVICTED", "");
    chat.whole();
    chat.processes[0].say("again");
    chat.processes.iter().for_each(|process| process.hears("again"));
    let (others, texts) = (chat.processes[0].texts(), chat.processes[2].texts());
    assert_eq!(others, chat.processes[1].texts());
    assert_eq!(texts[0], "before");
    assert_eq!(
        texts[1..],
        others[others.len() - texts.len() + 1..],
        "a gap where it was out, and nothing else"
    );
    assert!(!texts.contains(&"together".to_owned()), "{texts:?}");
}

fn freeze(chat: &Chat, frozen: bool) {
    chat.processes[2].node.signal(if frozen { Signal::SIGSTOP } else { Signal::SIGCONT });
}

#[test]
#[ignore = "slow tier: needs answers before the eviction timeout"]
fn a_paused_process_learns_of_its_eviction_and_is_let_in_again_over_udp() {
    left_behind(&["--evict-after", "1000"], freeze);
}

#[test]
#[ignore = "slow tier: needs answers before the eviction timeout"]
fn a_paused_process_learns_of_its_eviction_and_is_let_in_again_over_tcp() {
    left_behind(&["--evict-after", "1000", "--tcp"], freeze);
}

#[test]
#[ignore = "slow tier: needs answers before the eviction timeout"]
fn an_isolated_process_learns_of_its_eviction_and_is_let_in_again() {
    left_behind(&["--evict-after", "1000"], |chat, cut| chat.links.isolate(2, cut));
}

#[test]
fn a_pause_shorter_than_the_patience_costs_nothing() {
    let root = tempfile::tempdir().unwrap();
    // Longer than this test may take.
    let mut chat = Chat::start(3, &["--evict-after", "120000"], root.path());
    for round in 0..5 {
        chat.processes[1].node.signal(Signal::SIGSTOP);
        for process in &mut chat.processes {
            process.say(&format!("{} {round}", process.node.id));
        }
        chat.processes[0].tells("SENT", &format!("p1 {round}"));
        chat.processes[1].node.signal(Signal::SIGCONT);
        chat.agree(&[0, 1, 2], (round + 1) * 3);
    }
    assert!(chat.processes.iter().all(|process| process.told("VIEW").len() == 1));
}

#[test]
#[ignore = "slow tier: needs answers before the eviction timeout"]
fn half_of_four_cannot_go_on_and_do_not() {
    let root = tempfile::tempdir().unwrap();
    let mut chat = Chat::start(4, &["--evict-after", "300"], root.path());
    chat.processes[3].node.signal(Signal::SIGSTOP);
    chat.processes[2].node.signal(Signal::SIGSTOP);
    chat.processes[0].say("is anybody there");
    chat.processes[0].tells("SENT", "is anybody there");
    // time itself is tested: ten times the suspicion timeout
    std::thread::sleep(std::time::Duration::from_secs(3));
    for process in &chat.processes[..2] {
        assert_eq!((process.texts().len(), process.told("VIEW").len()), (0, 1), "{:?}", process.lines());
    }
    chat.processes[2].node.signal(Signal::SIGCONT);
    chat.processes[1].hears("is anybody there");
    chat.processes[3].node.signal(Signal::SIGCONT);
    chat.whole();
}

#[test]
#[ignore = "slow tier: needs answers before the eviction timeout"]
fn when_a_majority_dies_the_rest_say_so_and_all_begin_again() {
    let root = tempfile::tempdir().unwrap();
    let mut chat = Chat::start(3, &["--evict-after", "500"], root.path());
    chat.processes[0].say("before");
    chat.agree(&[0, 1, 2], 1);
    let group =
        |process: &Process| process.told("VIEW").last().unwrap().split(' ').next().unwrap().to_owned();
    let first = group(&chat.processes[2]);
    chat.processes[0].node.kill();
    chat.processes[1].node.kill();
    chat.processes[0].start();
    chat.processes[1].start();
    chat.processes[2].tells("DISSOLVED", "");
    eventually("all are in a new group", || {
        let groups: Vec<String> =
            chat.processes.iter().filter(|one| !one.members().is_empty()).map(group).collect();
        let new = groups.len() == 3 && groups.iter().all(|group| *group == groups[0] && *group != first);
        if new { Ok(()) } else { Err(format!("{groups:?}")) }
    });
    chat.processes[2].say("after");
    chat.processes[0].hears("after");
    assert!(chat.processes[0].told("DELIVER")[0].starts_with("1 p3 "));
}

#[test]
#[ignore = "slow tier: needs answers before the eviction timeout"]
fn two_go_on_when_one_was_killed_and_is_back() {
    let root = tempfile::tempdir().unwrap();
    let mut chat = Chat::start(2, &[], root.path());
    chat.processes[1].say("before");
    chat.agree(&[0, 1], 1);
    chat.processes[1].node.kill();
    chat.processes[0].say("nobody hears this yet");
    chat.processes[0].tells("SENT", "nobody");
    chat.processes[1].start();
    chat.whole();
    chat.processes[0].hears("nobody hears this yet");
    chat.processes[1].say("after");
    chat.processes[0].hears("after");
    assert_eq!(chat.processes[0].texts(), ["before", "nobody hears this yet", "after"]);
}
