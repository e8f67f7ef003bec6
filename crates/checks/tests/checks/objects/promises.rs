//! The order of queues, locks, banks and counters that settle, each against a brute-force oracle on small random histories.

use std::collections::{BTreeMap, BTreeSet};

use checks::Verdict;
use checks::models::Model;
use histories::history::calls::OPEN;
use histories::history::{Outcome, Value};
use histories::seed::Rng;
use serde_json::json;

use super::oracle::{innocent, minimal_when_relaxed};
use super::{Small, check, compact, judged, kinds, stat, whole};
use crate::tiers::{Size, in_both_tiers};

/// A function, its input and its output.
type Said = (&'static str, Value, Value);

/// Interleaves the operations of the clients at random. Some fail, and one of unknown outcome ends its client.
fn interleaved(rng: &mut Rng, mut clients: Vec<Vec<Said>>) -> Vec<Small> {
    let mut history: Vec<Small> = Vec::new();
    let mut open: Vec<Option<usize>> = vec![None; clients.len()];
    let (mut position, mut client) = (0, 0);
    while clients.iter().any(|ops| !ops.is_empty()) || open.iter().any(Option::is_some) {
        position += 1;
        if rng.below(2) == 0 {
            client = rng.below(clients.len() as u64) as usize;
        }
        if let Some(at) = open[client].take() {
            match rng.below(14) {
                0 => clients[client].clear(),
                1 => (history[at].outcome, history[at].ret) = (Outcome::Fail, position),
                _ => (history[at].outcome, history[at].ret) = (Outcome::Ok, position),
            }
        } else if !clients[client].is_empty() {
            let (f, input, output) = clients[client].remove(0);
            let (process, outcome) = (client as u32, Outcome::Info);
            open[client] = Some(history.len());
            history.push(Small { invoke: position, ret: OPEN, process, f, input, output, outcome });
        }
    }
    history
}

/// Calls `compare` with many random histories. It returns the check's verdict, and each must occur.
fn compare(
    size: Size,
    label: &str,
    clients: fn(&mut Rng) -> Vec<Vec<Said>>,
    compare: fn(&[Small]) -> Verdict,
) {
    let (mut verdicts, histories) = ([0; 3], size.pick(1_000, 20_000));
    for seed in 0..histories {
        let mut rng = Rng::new(seed, label);
        let clients = clients(&mut rng);
        verdicts[compare(&interleaved(&mut rng, clients)) as usize] += 1;
    }
    println!("{label}: {verdicts:?} valid, unknown, invalid");
    assert!(verdicts.iter().all(|count| *count >= histories * 3 / 100), "{label}: {verdicts:?}");
}

fn int(rng: &mut Rng, below: u64) -> Value {
    Value::int(rng.below(below) as i64)
}

fn done<'h>(history: &'h [Small], f: &str) -> Vec<&'h Small> {
    history.iter().filter(|small| small.ok(f)).collect()
}

// ---- queue-order ----

fn queue_clients(rng: &mut Rng) -> Vec<Vec<Said>> {
    let mut clients: Vec<Vec<Said>> = vec![Vec::new(); 2];
    let mut values = [0, 1, 2, 3, rng.below(4) as i64];
    for value in &values[..4] {
        clients[rng.below(2) as usize].push(("enqueue", Value::int(*value), Value::Nil));
    }
    values.swap(rng.below(4) as usize, rng.below(4) as usize);
    for value in &values[..4 + rng.below(2) as usize] {
        clients[rng.below(2) as usize].push(("dequeue", Value::Nil, Value::int(*value)));
    }
    clients
}

/// Whether each dequeue of unknown outcome can be given an element, so that no element leaves after a later one.
fn is_in_order(history: &[Small]) -> bool {
    let unknown: Vec<&Small> =
        history.iter().filter(|small| small.f == "dequeue" && small.outcome == Outcome::Info).collect();
    let puts = history.iter().filter(|small| small.f == "enqueue" && small.outcome != Outcome::Fail);
    let taken = |put: &Small| -> Vec<&Small> {
        done(history, "dequeue").into_iter().filter(|taken| taken.output == put.input).collect()
    };
    (0..4_i64.pow(unknown.len() as u32)).any(|choice| {
        let began = |put: &Small| {
            let chosen = (0..unknown.len()).filter(|at| choice >> (2 * at) & 3 == whole(&put.input));
            chosen.map(|at| unknown[at]).chain(taken(put)).map(|taken| taken.invoke).min().unwrap()
        };
        puts.clone().filter(|first| !taken(first).is_empty()).all(|first| {
            let mut later = puts.clone().filter(|second| first.ret < second.invoke).flat_map(taken);
            later.all(|second| began(first) < second.ret)
        })
    })
}

fn queue_order(size: Size) {
    compare(size, "queue-order", queue_clients, |history| {
        let answer = check("queue-order", history);
        assert_eq!(answer.verdict != Verdict::Invalid, is_in_order(history), "{history:#?}");
        innocent(Model::Queue, &answer, history);
        for proof in &answer.proofs {
            // Dequeues of unknown outcome stay, and so do those that delivered an element of the proof before.
            let alone = |ops: &[u32]| {
                let kept = (0..history.len())
                    .filter(|at| history[*at].f == "dequeue" || ops.contains(&(*at as u32)));
                is_in_order(&kept.map(|at| history[at].clone()).collect::<Vec<_>>())
            };
            assert!(!alone(&proof.ops), "{proof:?} of {history:#?}");
            assert!(!proof.minimal || proof.ops.len() == 4, "{proof:?}");
        }
        answer.verdict
    });
}

// ---- lock and fencing ----

fn lock_clients(rng: &mut Rng) -> Vec<Vec<Said>> {
    let client = |rng: &mut Rng| {
        let token = int(rng, 6);
        let write = Value::from_json(&json!({"token": token.to_json(), "value": 1}));
        let mut ops = vec![("acquire", Value::Nil, token.clone())];
        ops.extend((rng.below(2) == 0).then_some(("write", write, Value::Nil)));
        ops.extend((rng.below(5) > 0).then_some(("release", token, Value::Nil)));
        ops
    };
    (0..2 + rng.below(2)).map(|_| client(rng)).collect()
}

/// Whether each of `rest` can get the lock at some moment of its acquire, and keep it until its successful release, while
/// no other has it. `taken` are the times of the others. Moments lie between events, several between any two.
fn can_take_turns(history: &[Small], rest: &[&Small], taken: &[(u32, u32)]) -> bool {
    let Some((acquire, rest)) = rest.split_first() else { return true };
    let release = done(history, "release").into_iter().find(|release| release.process == acquire.process);
    (acquire.invoke..acquire.ret).any(|event| {
        (1..4).any(|part| {
            let from = 4 * event + part;
            let to = release.map_or(from, |release| 4 * release.invoke);
            taken.iter().all(|other| to < other.0 || other.1 < from)
                && can_take_turns(history, rest, &[taken, &[(from, to)]].concat())
        })
    })
}

/// The history of a lock that refuses each `acquire` that completes between another and its release.
fn refusing(history: &[Small]) -> Vec<Small> {
    let mut history = history.to_vec();
    let mut acquires: Vec<usize> = (0..history.len()).filter(|at| history[*at].ok("acquire")).collect();
    acquires.sort_by_key(|at| history[*at].ret);
    let mut free_from = 0;
    for at in acquires {
        let Small { process, ret, .. } = history[at];
        match history.iter().find(|small| small.f == "release" && small.process == process) {
            _ if ret < free_from => history[at].outcome = Outcome::Fail,
            release => free_from = release.map_or(OPEN, |release| release.invoke),
        }
    }
    history
}

fn lock(size: Size) {
    compare(size, "lock", lock_clients, |history| {
        // Random answers are seldom those of a correct lock.
        let history = &if history.len() % 2 == 0 { refusing(history) } else { history.to_vec() };
        let answer = check("lock", history);
        let is_right = can_take_turns(history, &done(history, "acquire"), &[]);
        assert_eq!(answer.verdict != Verdict::Invalid, is_right, "{history:#?}");
        answer.proofs.iter().for_each(|proof| minimal_when_relaxed("lock", proof, history));
        answer.verdict
    });
}

/// An operation and its token.
type Stamped<'h> = (&'h Small, i64);

/// Whether the operations have an order that agrees with real time, in which each `follows` the one before.
fn can_be_ordered<'h>(
    rest: &[Stamped<'h>],
    last: Option<Stamped<'h>>,
    follows: &dyn Fn(Stamped<'h>, Stamped<'h>) -> bool,
) -> bool {
    rest.is_empty()
        || (0..rest.len()).any(|at| {
            let next = rest[at];
            last.is_none_or(|last| follows(next, last))
                && rest.iter().all(|(other, _)| other.ret > next.0.invoke)
                && can_be_ordered(&[&rest[..at], &rest[at + 1..]].concat(), Some(next), follows)
        })
}

fn fencing(size: Size) {
    compare(size, "fencing", lock_clients, |history| {
        let answer = check("fencing", history);
        let grants: Vec<_> = done(history, "acquire").into_iter().map(|op| (op, whole(&op.output))).collect();
        let token = |write: &Small| write.input.to_json()["token"].as_i64().unwrap();
        let writes: Vec<_> = done(history, "write").into_iter().map(|op| (op, token(op))).collect();
        let mut expected = Vec::new();
        // A client whose process has ended goes on as another, and may still hold the lock.
        let is_succeeded = |last: &Small, next: &Small| {
            let mut unknown = history.iter().filter(|small| small.outcome == Outcome::Info);
            unknown.any(|small| small.process == last.process && small.invoke < next.invoke)
        };
        let grows = |next: Stamped, last: Stamped| {
            next.1 > last.1 || next.1 == last.1 && is_succeeded(last.0, next.0)
        };
        expected.extend((!can_be_ordered(&grants, None, &grows)).then_some("old-token"));
        expected.extend(
            (!can_be_ordered(&writes, None, &|next, last| next.1 >= last.1)).then_some("stale-write"),
        );
        assert_eq!(kinds(&answer), expected, "{history:#?}");
        if answer.verdict == Verdict::Valid && history.iter().any(|small| small.f == "write") {
            let answered =
                history.iter().filter(|small| small.f == "write" && small.outcome != Outcome::Info);
            let unguarded: Vec<_> = answered.map(|op| (op, token(op))).collect();
            let passes = can_be_ordered(&unguarded, None, &|next, last| next.1 >= last.1);
            assert!(!passes, "a resource that accepts every write would pass too: {history:#?}");
        }
        for proof in &answer.proofs {
            let kept: Vec<Small> = proof.ops.iter().map(|op| history[*op as usize].clone()).collect();
            assert_eq!((kinds(&check("fencing", &kept)), kept.len()), (vec![proof.kind], 2), "{proof:?}");
        }
        answer.verdict
    });
}

// ---- bank ----

fn bank_clients(rng: &mut Rng) -> Vec<Vec<Said>> {
    let read = |rng: &mut Rng| {
        let moved = rng.below(7) as i64;
        let shown = match rng.below(20) {
            0 => json!({"a": 10}),
            1 => json!({"a": 5, "b": 5, "c": 0}),
            2 => json!({"a": 10, "b": null}),
            3 => json!({"a": 5 - moved, "b": 5}),
            4 => json!({"a": "4", "b": "6"}),
            5 => json!({}),
            _ => json!({"a": 5 - moved, "b": 5 + moved}),
        };
        ("read", Value::Nil, Value::from_json(&shown))
    };
    let said = |f, input: serde_json::Value| (f, Value::from_json(&input), Value::Nil);
    let transfer = said("transfer", json!({"from": "a", "to": "b", "amount": 1}));
    vec![
        vec![said("open", json!({"a": 5, "b": 5})), transfer, read(rng)],
        vec![read(rng), read(rng), read(rng)],
    ]
}

fn bank_by_definition(history: &[Small]) -> Vec<&'static str> {
    let Some(open) = done(history, "open").pop() else { return Vec::new() };
    let mistake = |read: &Small| {
        let amount = |json: &serde_json::Value| json.as_i64().or_else(|| json.as_str()?.parse().ok());
        let shown = read.output.to_json();
        let shown: BTreeMap<&str, Option<i64>> =
            shown.as_object()?.iter().map(|(name, json)| (name.as_str(), amount(json))).collect();
        match (shown.get("a"), shown.get("b")) {
            _ if read.invoke < open.ret || shown.is_empty() => None,
            _ if shown.contains_key("c") => Some("unexpected-account"),
            (Some(Some(a)), Some(Some(b))) if a + b != 10 => Some("wrong-total"),
            (Some(Some(a)), Some(Some(b))) => (*a.min(b) < 0).then_some("negative-balance"),
            _ => Some("missing-account"),
        }
    };
    done(history, "read").into_iter().filter_map(mistake).collect()
}

fn bank(size: Size) {
    compare(size, "bank", bank_clients, |history| {
        let mut expected = bank_by_definition(history);
        let verdicts = ["bank", "bank-total"].map(|name| {
            expected.retain(|kind| name == "bank" || *kind != "negative-balance");
            let answer = check(name, history);
            assert_eq!(answer.total, expected.len() as u64, "{history:#?}");
            assert_eq!(kinds(&answer), Vec::from_iter(BTreeSet::from_iter(expected.clone())), "{history:#?}");
            for proof in &answer.proofs {
                let kept = (0..history.len())
                    .filter(|at| history[*at].f == "open" || proof.ops.contains(&(*at as u32)));
                let kept: Vec<Small> = kept.map(|at| history[at].clone()).collect();
                assert_eq!((bank_by_definition(&kept), kept.len()), (vec![proof.kind], 2), "{proof:?}");
            }
            answer.verdict
        });
        verdicts[0]
    });
}

// ---- a counter that settles ----

fn counter_clients(rng: &mut Rng) -> Vec<Vec<Said>> {
    let client = |rng: &mut Rng| {
        let add = ("add", Value::int(1 + rng.below(2) as i64), Value::Nil);
        vec![
            add,
            ("read", Value::Nil, int(rng, 3)),
            ("read", Value::Nil, Value::int(2 + rng.below(2) as i64)),
        ]
    };
    let mut clients = vec![client(rng), client(rng)];
    if rng.below(10) == 0 {
        clients.iter_mut().for_each(|ops| ops.truncate(1));
    }
    clients
}

/// The second read of each client is final.
fn settling_counter(size: Size) {
    compare(size, "settling", counter_clients, |history| {
        let is_final = |read: &Small| {
            history.iter().filter(|other| other.process == read.process && other.invoke < read.invoke).count()
                == 2
        };
        let mut calls = compact(history);
        calls.expect_final_reads();
        calls.final_reads.extend(history.iter().filter(|read| is_final(read)).map(|read| read.invoke));
        let answer = judged("counter", &calls);
        let strict = judged("counter-visible", &calls);
        assert_eq!(kinds(&strict).contains(&"too-low"), stat(&answer, "stale") > 0, "{history:#?}");

        let adds: Vec<&Small> = history.iter().filter(|small| small.f == "add").collect();
        // The sums of all subsets of additions that the read may include.
        let sums = |read: &Small, binds: bool| -> BTreeSet<i64> {
            let allows = |add: &Small, taken: bool| match taken {
                true => add.outcome != Outcome::Fail && add.invoke < read.ret,
                false => !(binds && add.outcome == Outcome::Ok && add.ret < read.invoke),
            };
            let choices = (0..1_u32 << adds.len())
                .map(|bits| adds.iter().enumerate().map(move |(at, add)| (add, bits >> at & 1 == 1)));
            let choices = choices.filter(|choice| choice.clone().all(|(add, taken)| allows(add, taken)));
            choices
                .map(|choice| choice.map(|(add, taken)| i64::from(taken) * whole(&add.input)).sum())
                .collect()
        };
        let (mut expected, mut within, mut stale) = (BTreeSet::new(), Vec::new(), 0);
        for read in done(history, "read") {
            let (value, possible) = (whole(&read.output), sums(read, is_final(read)));
            if possible.iter().all(|sum| value < *sum) {
                expected.insert("lost");
            } else if possible.iter().all(|sum| value > *sum) {
                expected.insert("too-high");
            } else {
                stale += u64::from(sums(read, true).iter().all(|sum| value < *sum));
                expected.extend((is_final(read) && !possible.contains(&value)).then_some("no-such-sum"));
                within.push(read);
            }
        }
        for read in within.iter().filter(|read| is_final(read)) {
            let higher = within.iter().filter(|other| other.output > read.output);
            if higher.clone().any(|other| is_final(other))
                && higher.clone().any(|other| other.ret < read.invoke)
            {
                expected.insert("diverged");
            }
        }
        assert_eq!(
            (kinds(&answer), stat(&answer, "stale")),
            (Vec::from_iter(expected), stale),
            "{history:#?}"
        );
        answer.verdict
    });
}

in_both_tiers!(queue_order, lock, fencing, bank, settling_counter);
