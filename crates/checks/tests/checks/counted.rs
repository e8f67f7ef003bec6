//! Versions that count the writes of each key: each key has its own counter, and no node has a clock.

use crate::build::{Build, history};

/// A counts three writes of j and two of k, and then `more`.
fn counted(durability: &str, restarts: bool, more: &[(&str, &str)]) -> Build {
    let before = [("j", "1A"), ("k", "1A"), ("j", "2A"), ("k", "2A"), ("j", "3A")];
    let write = |build: Build, place: usize, (key, version): (&str, &str), from: u64| {
        let ms = from + 20 * place as u64;
        build.write(0, "A", (key, (from + place as u64) as i64), version, [ms, ms + 10])
    };
    let add = |build: Build, writes: &[(&str, &str)], from: u64| {
        writes.iter().enumerate().fold(build, |build, (place, one)| write(build, place, *one, from))
    };
    let build = add(history(durability), &before, 100);
    let build = if restarts { build.restart("A", 300, 400) } else { build };
    add(build, more, 500)
}

fn causes(build: &Build) -> Vec<String> {
    let found = build.judge("lww").violations;
    found.iter().map(|violation| format!("{}: {}", violation.kind, violation.cause)).collect()
}

/// The next write of k gets a number that k has had, but none of it is compared with those of j.
#[test]
fn a_counter_that_goes_back_is_compared_with_itself() {
    let more = [("k", "1A"), ("j", "4A")];
    let held = [("j", 501, "4A"), ("k", 103, "2A")];
    let told = |restarts| causes(&counted("disk", restarts, &more).agree(&held));
    let restarted = "A's version of k went back when it was restarted at 0.400 s: ts 2 before, ts 1 after.";
    let back = "A's version of k goes back without a restart: it gave ts 2, and later ts 1.";
    for (told, cause) in [(told(true), restarted), (told(false), back)] {
        assert!(!told.is_empty() && told.iter().all(|told| told.ends_with(cause)), "{told:#?}");
    }
    // A node whose versions all come from one clock.
    let clock =
        counted("disk", false, &[("k", "9A"), ("j", "4A")]).agree(&[("j", 501, "4A"), ("k", 500, "9A")]);
    let told = causes(&clock);
    assert!(told.iter().any(|told| told.contains("A's clock goes back without a restart")), "{told:#?}");
}

#[test]
fn counters_that_a_restart_keeps_or_may_lose() {
    let kept = [("k", "3A"), ("j", "4A")];
    counted("disk", true, &kept).agree(&[("j", 501, "4A"), ("k", 500, "3A")]).innocent();
    let lost = [("k", "1A"), ("j", "1A")];
    counted("memory", true, &lost).agree(&[("j", 501, "1A"), ("k", 500, "1A")]).innocent();
}

/// Its numbers are as small as those that count the writes of a key, but never get smaller.
#[test]
fn a_clock_with_long_ticks_counts_nothing() {
    let versions = [("j", "1A"), ("k", "1A"), ("j", "1A"), ("k", "2A"), ("j", "2A"), ("k", "2A")];
    let build = versions.iter().enumerate().fold(history("disk"), |build, (place, (key, version))| {
        let ms = 100 + 20 * place as u64;
        build.write(0, "A", (key, place as i64), version, [ms, ms + 10])
    });
    let told = causes(&build.agree(&[("j", 4, "2A"), ("k", 5, "2A")]));
    assert!(told.iter().any(|told| told.contains("A's clock does not advance with each write")), "{told:#?}");
}
