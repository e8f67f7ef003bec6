//! A traced process gets signals and ends like any other, and none outlives its tracer.

use std::fs;

use libc::{SIGCONT, SIGKILL, SIGSTOP, SIGTERM};
use tracer::Traced;

use crate::clocks::{HOUR, jump, shift};
use crate::node::{DISK, Node, Process, wait_until};
use crate::programs;

/// The letter of its state. `None` if it has ended.
fn state(pid: i64) -> Option<char> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    stat.rsplit_once(") ")?.1.chars().next().filter(|state| !"ZX".contains(*state))
}

#[test]
fn a_paused_process_does_nothing_until_it_is_continued() {
    let node = Node::new(DISK);
    let (puppet, other) = (node.puppet(), node.puppet());
    let fd = puppet.open("log", 0);
    puppet.signal(SIGSTOP);
    wait_until("it has stopped", || state(puppet.pid.into()) == Some('t'));
    puppet.send(&format!("call {} {fd} 'x 1", libc::SYS_write));
    // Meanwhile the tracer has every chance to let it go on by mistake.
    (0..50).for_each(|_| other.sync(other.open("other", 0)));
    assert_eq!(node.read("log").unwrap(), "");
    puppet.signal(SIGCONT);
    assert_eq!(puppet.next(), Some(1));
}

#[test]
fn a_signal_reaches_the_whole_group() {
    let node = Node::new(DISK);
    let puppet = node.puppet();
    puppet.ask("fork");
    puppet.signal(SIGTERM);
    assert_eq!(puppet.next(), None);
}

#[test]
fn dropping_the_tracer_ends_all_that_it_traces() {
    let node = Node::new(DISK);
    let puppet = node.puppet();
    puppet.ask("fork");
    let daemon = puppet.call(libc::SYS_setsid, "");
    puppet.signal(SIGSTOP);
    drop(node);
    assert_eq!((state(puppet.pid.into()), state(daemon)), (None, None));
}

#[test]
fn nothing_is_left_after_sigkill_of_the_harness() {
    let harness = Process::start(&mut programs::command("harness"));
    let children: Vec<i64> = std::iter::from_fn(|| harness.next().filter(|pid| *pid != 0)).collect();
    assert_eq!(children.len(), 2, "the puppet and the bell");
    assert_eq!(unsafe { libc::kill(harness.pid, SIGKILL) }, 0);
    wait_until("they have ended", || children.iter().all(|pid| state(*pid).is_none()));
}

#[test]
fn a_program_that_a_second_thread_starts_is_traced_in_full() {
    let node = Node::new(Traced::BOTH);
    node.tracer.set_clock(jump(HOUR));
    let puppet = node.puppet();
    assert_eq!(puppet.ask("exec"), 0);
    // It cannot hide either.
    puppet.call(libc::SYS_prctl, &format!("{} 0", libc::PR_SET_DUMPABLE));
    assert!(shift(&puppet, "0", libc::CLOCK_REALTIME).contains(&HOUR));
    assert_eq!(node.tracer.counts().clock_processes, 1);
    puppet.write(puppet.store("log", "1"), "2");
    node.cut();
    assert_eq!((node.read("log").unwrap(), node.tracer.counts().clock_processes), ("1".into(), 0));
}
