//! Speed of the consistency level and object checks, relative to sorting the same operations by time:
//! `cargo bench --bench levels`; `-- --objects` skips the levels. Medians of CPU time.

use std::time::Duration;

use checks::Verdict;
use checks::generate::{Anomaly, SimulationConfig, Store, inject, simulate};
use checks::plain::{self, CheckOptions};
use histories::history::calls::{Call, Calls};
use histories::history::{Outcome, Value};
use histories::seed::Rng;

const CHECKS: [&str; 10] = [
    "eventual",
    "causal-convergence",
    "causal",
    "read-your-writes",
    "monotonic-reads",
    "monotonic-writes",
    "writes-follow-reads",
    "regular",
    "safe",
    "sequential",
];

/// This process's CPU time, which unlike wall time is stable under load.
fn used() -> Duration {
    let mut now = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: `now` is a valid place for the answer.
    let failed = unsafe { libc::clock_gettime(libc::CLOCK_PROCESS_CPUTIME_ID, &mut now) };
    assert_eq!(failed, 0, "the processor time cannot be told");
    Duration::new(now.tv_sec as u64, now.tv_nsec as u32)
}

fn median(mut run: impl FnMut(), runs: usize) -> Duration {
    let mut times: Vec<Duration> = (0..runs)
        .map(|_| {
            let before = used();
            run();
            used() - before
        })
        .collect();
    times.sort_unstable();
    times[runs / 2]
}

/// The baseline: sorting the shuffled operations by time.
fn sorting(calls: &Calls) -> Duration {
    let mut shuffled = calls.calls.clone();
    Rng::new(1, "shuffle").shuffle(&mut shuffled);
    median(
        || {
            let mut copy = shuffled.clone();
            copy.sort_unstable_by_key(|call| call.invoke);
            assert!(copy.is_sorted_by_key(|call| call.invoke));
        },
        5,
    )
}

fn measure(title: &str, calls: &Calls, checks: &[&str], runs: usize) {
    let sort = sorting(calls);
    println!("\n{title}: {} operations, sorted in {:.2} ms", calls.calls.len(), sort.as_secs_f64() * 1e3);
    for name in checks {
        let Some(check) = plain::find(name) else { panic!("no check {name}") };
        let judge = || check.judge(calls, &CheckOptions::default()).unwrap_or_else(|why| panic!("{why}"));
        let answer = judge();
        let took = median(|| drop(judge()), runs);
        let proof = answer.proofs.first().map_or(String::new(), |proof| {
            let minimal = if proof.minimal { "" } else { ", not shown minimal" };
            format!(
                "  {} ({} shown), first proof of {}{minimal}",
                proof.kind,
                answer.proofs.len(),
                proof.ops.len()
            )
        });
        let verdict = match answer.verdict {
            Verdict::Valid => "valid",
            Verdict::Invalid => "invalid",
            Verdict::Unknown => "unknown",
        };
        println!(
            "  {name:<20} {:>9.1} ms  {:>7.1} of sorting  {verdict}{proof}{}",
            took.as_secs_f64() * 1e3,
            took.as_secs_f64() / sort.as_secs_f64(),
            answer.reason.map_or(String::new(), |why| format!("  ({why})"))
        );
    }
}

/// A history of one object with `CLIENTS` concurrent operations. `ask` gives the n-th one's function, input and output.
fn object(operations: u32, ask: impl Fn(u32) -> (&'static str, Value, Value)) -> Calls {
    const CLIENTS: u32 = 50;
    let mut calls = Calls::new();
    for n in 0..operations {
        let (f, input, output) = ask(n);
        let call = Call {
            process: n % CLIENTS,
            key: 0,
            input: calls.values.intern(input),
            output: calls.values.intern(output),
            invoke: 2 * n,
            ret: 2 * (n + CLIENTS) - 1,
            f: calls.function(f),
            outcome: Outcome::Ok,
        };
        calls.calls.push(call);
    }
    calls
}

fn objects() {
    const OPERATIONS: u32 = 1_000_000;
    let int = |n: u32| Value::int(i64::from(n));
    let all: Vec<u32> = (0..OPERATIONS - 50).collect();
    let everything = Value::from_json(&serde_json::json!(all));
    let set = object(OPERATIONS, |n| match n + 1 == OPERATIONS {
        true => ("read", Value::Nil, everything.clone()),
        false => ("add", int(n), int(n)),
    });
    measure("a set, read once at the end", &set, &["set", "set-visible"], 5);
    // Reads return the sum of completed adds; concurrent adds are optional.
    let counter = object(OPERATIONS, |n| match n % 2 {
        0 => ("add", int(1), int(1)),
        _ => ("read", Value::Nil, int(n.saturating_sub(49).div_ceil(2))),
    });
    measure("a counter, half of it reads", &counter, &["counter", "counter-visible"], 5);
    let queue = object(OPERATIONS, |n| match n % 2 {
        0 => ("enqueue", int(n / 2), int(n / 2)),
        _ => ("dequeue", Value::Nil, int(n / 2)),
    });
    measure(
        "a queue, half of it dequeues",
        &queue,
        &["queue", "at-least-once", "at-most-once", "queue-order"],
        5,
    );
    let ids = object(OPERATIONS, |n| ("generate", Value::Nil, int(n)));
    measure("a source of ids", &ids, &["unique-ids"], 5);
    let json = |json: serde_json::Value| Value::from_json(&json);
    // One write in ten has an old token, and is refused.
    let is_late = |n: u32| n % 40 == 38;
    let mut lock = object(OPERATIONS, |n| match n % 4 {
        0 | 1 => ("acquire", Value::Nil, int(n / 4)),
        2 => {
            let token = if is_late(n) { 0 } else { n / 4 };
            ("write", json(serde_json::json!({"token": token, "value": n})), Value::Nil)
        }
        _ => ("release", int(n / 4), Value::Nil),
    });
    // Holders take turns, and each refuses one other client.
    for (n, call) in (0..).zip(&mut lock.calls) {
        (call.process, call.ret) = ((n / 4 + u32::from(n % 4 == 1)) % 50, call.invoke + 1);
        call.outcome = if n % 4 == 1 || is_late(n) { Outcome::Fail } else { Outcome::Ok };
    }
    measure("a lock with fenced writes", &lock, &["lock", "fencing"], 5);
    let balances = |n: u32| {
        let moved = |account: u32| i64::from(n >> (5 * (account / 2)) & 31) * [1, -1][account as usize % 2];
        json((0..8).map(|account| (account.to_string(), 100 + moved(account))).collect())
    };
    let bank = object(OPERATIONS, |n| match n % 2 {
        0 if n == 0 => ("open", balances(0), Value::Nil),
        0 => ("transfer", json(serde_json::json!({"from": n % 8, "to": n % 7, "amount": n % 5})), Value::Nil),
        _ => ("read", Value::Nil, balances(n)),
    });
    measure("a bank of 8 accounts, half of it reads", &bank, &["bank", "bank-total"], 5);
}

fn main() {
    objects();
    if std::env::args().any(|argument| argument == "--objects") {
        return;
    }
    let wanted = SimulationConfig {
        store: Store::Causal,
        operations: 100_000,
        sessions: 50,
        keys: 100,
        unknown_percent: 0,
        seed: 7,
    };
    let causal = simulate(&wanted);
    measure("a causal store, 50 sessions, 100 keys", &causal, &CHECKS[..9], 3);
    let mut thin = causal.clone();
    if inject(&mut thin, Anomaly::ThinAirRead, 1).is_some() {
        measure("with a thin-air read", &thin, &["causal", "sequential"], 3);
    }
    let unknown = simulate(&SimulationConfig { unknown_percent: 5, ..wanted.clone() });
    measure("with 5% of writes of unknown outcome", &unknown, &CHECKS[..9], 3);
    let sequential = simulate(&SimulationConfig { store: Store::Sequential, ..wanted.clone() });
    measure("a sequential store", &sequential, &CHECKS, 1);
    let eventual = simulate(&SimulationConfig { store: Store::Eventual, ..wanted.clone() });
    measure("an eventual store, sticky sessions", &eventual, &CHECKS[..9], 3);
    let roaming = simulate(&SimulationConfig { store: Store::EventualRoaming, ..wanted });
    measure("an eventual store, roaming sessions", &roaming, &CHECKS, 1);
}
