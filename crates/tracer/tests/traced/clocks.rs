//! Wrong clocks. Each reading of the node lies between two real ones, so no test depends on how fast the machine is.

use std::ops::RangeInclusive;
use std::time::Duration;

use libc::{CLOCK_MONOTONIC, CLOCK_REALTIME, clockid_t};
use tracer::Skew;

use crate::node::{CLOCK, Node, Process, wait_until};
use crate::programs::waits::{SECOND, now};

pub const HOUR: i64 = 3600 * SECOND;

pub fn jump(jump_ns: i64) -> Skew {
    Skew { jump_ns, ..Skew::default() }
}

/// The bounds of how far the process's reading is ahead of `clock`.
pub fn shift(process: &Process, way: &str, clock: clockid_t) -> RangeInclusive<i64> {
    let (before, read, after) = (now(clock), process.ask(&format!("read {way}")), now(clock));
    read - after..=read - before
}

fn shift_of(process: &Process, clock: clockid_t) -> RangeInclusive<i64> {
    shift(process, &clock.to_string(), clock)
}

#[test]
fn a_jump_moves_the_wall_clocks_only() {
    let node = Node::new(CLOCK);
    let puppet = node.puppet();
    for jump_ns in [0, HOUR, -HOUR - 1, 0] {
        node.tracer.set_clock(jump(jump_ns));
        for clock in [CLOCK_REALTIME, libc::CLOCK_REALTIME_COARSE, libc::CLOCK_TAI] {
            assert!(shift_of(&puppet, clock).contains(&jump_ns), "clock {clock} at {jump_ns}");
        }
        for clock in [CLOCK_MONOTONIC, libc::CLOCK_MONOTONIC_RAW, libc::CLOCK_BOOTTIME] {
            assert!(shift_of(&puppet, clock).contains(&0), "clock {clock} at {jump_ns}");
        }
        let old = cfg!(target_arch = "x86_64").then_some("raw-time");
        for way in ["gettimeofday", "time", "raw-gettimeofday", "raw-clock_gettime"].into_iter().chain(old) {
            let is_coarse = matches!(way, "time" | "raw-time");
            let (clock, unit) =
                if is_coarse { (libc::CLOCK_REALTIME_COARSE, SECOND) } else { (CLOCK_REALTIME, 1000) };
            let shift = shift(&puppet, way, clock);
            assert!((*shift.start()..shift.end() + unit).contains(&jump_ns), "{way} at {jump_ns}: {shift:?}");
        }
        assert!(puppet.ask(&format!("read {}", libc::CLOCK_PROCESS_CPUTIME_ID)) < HOUR);
    }
}

#[test]
fn the_wall_clock_stops_at_1970() {
    let node = Node::new(CLOCK);
    node.tracer.set_clock(jump(i64::MIN));
    let puppet = node.puppet();
    assert_eq!((puppet.ask("read 0"), puppet.ask("read raw-clock_gettime")), (0, 0));
}

#[test]
fn a_grandchild_follows_live() {
    let node = Node::new(CLOCK);
    node.tracer.set_clock(jump(HOUR));
    let puppet = node.puppet();
    assert_eq!((puppet.ask("fork"), puppet.ask("fork")), (0, 0));
    assert!(shift_of(&puppet, CLOCK_REALTIME).contains(&HOUR));
    node.tracer.set_clock(jump(-HOUR));
    assert!(shift_of(&puppet, CLOCK_REALTIME).contains(&-HOUR));
    assert_eq!((node.tracer.counts().clock_processes, node.tracer.counts().clock_escapes), (3, 0));
    puppet.signal(libc::SIGKILL);
    wait_until("no process is left", || node.tracer.counts().clock_processes == 0);
}

#[test]
fn drift_gains_at_its_rate_and_only_monotonic_clocks_keep_the_gain() {
    let node = Node::new(CLOCK);
    let puppet = node.puppet();
    let set = |skew| {
        let before = now(CLOCK_MONOTONIC);
        node.tracer.set_clock(skew);
        (before, now(CLOCK_MONOTONIC))
    };
    let began = set(Skew { drift: 4.0, ..Skew::default() });
    wait_until("it has gained", || *shift_of(&puppet, CLOCK_MONOTONIC).start() > SECOND / 10);
    set(Skew { drift: 4.0, ..jump(HOUR) });
    let (before, wall, after) =
        (now(CLOCK_MONOTONIC), shift_of(&puppet, CLOCK_REALTIME), now(CLOCK_MONOTONIC));
    assert!(wall.end() - HOUR >= 4 * (before - began.1) && wall.start() - HOUR <= 4 * (after - began.0));
    let ended = set(Skew::default());
    assert!(shift_of(&puppet, CLOCK_REALTIME).contains(&0));
    let kept = shift_of(&puppet, CLOCK_MONOTONIC);
    assert!(*kept.end() >= 4 * (ended.0 - began.1) && *kept.start() <= 4 * (ended.1 - began.0));
}

#[test]
fn negative_drift_slows_the_wall_clock_only() {
    let node = Node::new(CLOCK);
    let puppet = node.puppet();
    node.tracer.set_clock(Skew { drift: -0.5, ..Skew::default() });
    wait_until("it has lost", || *shift_of(&puppet, CLOCK_REALTIME).end() < -SECOND / 100);
    assert!(shift_of(&puppet, CLOCK_MONOTONIC).contains(&0));
    assert!(puppet.ask(&format!("wait futex {CLOCK_REALTIME} {}", SECOND / 50)) >= 0);
}

#[test]
fn a_strobe_goes_back_and_forth() {
    let node = Node::new(CLOCK);
    let puppet = node.puppet();
    node.tracer.set_clock(Skew { strobe: Some((HOUR, Duration::from_millis(3))), ..Skew::default() });
    for expected in [HOUR, 0, HOUR, 0] {
        wait_until("it has flipped", || {
            let shift = shift_of(&puppet, CLOCK_REALTIME);
            assert!(shift.contains(&0) || shift.contains(&HOUR));
            shift.contains(&expected)
        });
    }
    // Some of these read the clock when it is ahead, and begin to wait when it is not, before or after their deadline.
    node.tracer.set_clock(Skew { strobe: Some((HOUR, Duration::from_micros(7))), ..Skew::default() });
    for span in [1, 1_000_000].repeat(30) {
        puppet.ask(&format!("wait futex {CLOCK_REALTIME} {span}"));
    }
}

/// Without translation a wait would end at once, or take an hour.
#[test]
fn a_wait_lasts_as_long_as_was_meant() {
    const SPAN: i64 = SECOND / 100;
    let node = Node::new(CLOCK);
    let puppet = node.puppet();
    for jump_ns in [HOUR, -HOUR] {
        node.tracer.set_clock(jump(jump_ns));
        for way in ["clock_nanosleep", "futex", "pi-futex", "timerfd", "timer", "semaphore"] {
            assert!(puppet.ask(&format!("wait {way} {CLOCK_REALTIME} {SPAN}")) >= 0, "{way} at {jump_ns}");
        }
    }
}

#[test]
fn a_wait_that_has_begun_ends_when_the_clock_is_set_past_its_deadline() {
    let node = Node::new(CLOCK);
    let puppet = node.puppet();
    for from_ns in [0, -HOUR] {
        for way in ["clock_nanosleep", "futex", "pi-futex", "semaphore"] {
            node.tracer.set_clock(jump(from_ns));
            puppet.send(&format!("wait {way} {CLOCK_REALTIME} {HOUR}"));
            // Setting it again and again covers the case that the wait had not begun yet.
            let mut ahead_ns = from_ns;
            wait_until(way, || {
                ahead_ns += 2 * HOUR;
                node.tracer.set_clock(jump(ahead_ns));
                puppet.said().next().is_some()
            });
        }
    }
}

#[test]
fn a_wait_on_a_monotonic_clock_that_is_ahead_is_not_longer_by_that() {
    let node = Node::new(CLOCK);
    let puppet = node.puppet();
    node.tracer.set_clock(Skew { drift: 100.0, ..Skew::default() });
    wait_until("it has gained", || *shift_of(&puppet, CLOCK_MONOTONIC).start() > 40 * SECOND);
    node.tracer.set_clock(Skew::default());
    let gain = *shift_of(&puppet, CLOCK_MONOTONIC).start();
    for way in ["clock_nanosleep", "futex", "timerfd", "timer"] {
        let late = puppet.ask(&format!("wait {way} {CLOCK_MONOTONIC} {}", SECOND / 100));
        assert!((0..gain).contains(&late), "{way} is {late} ns late");
    }
}

#[test]
fn monotonic_clocks_never_go_back_while_the_drift_changes() {
    let node = Node::new(CLOCK);
    let puppet = node.puppet();
    puppet.ask("race");
    for drift in [100.0, 0.0, 3.0, -0.5].into_iter().cycle().take(200) {
        node.tracer.set_clock(Skew { drift, ..Skew::default() });
    }
    assert_eq!(puppet.ask("read 1"), 0);
}
