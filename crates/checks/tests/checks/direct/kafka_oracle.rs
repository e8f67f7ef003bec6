//! `kafka` against its definition: all logs are tried.

use std::collections::BTreeSet;

use checks::Verdict;
use histories::seed::Rng;
use serde_json::json;

use super::kafka::{poll, send};
use super::{Asked, run};

const OFFSETS: i64 = 4;
const MESSAGES: i64 = 3;

/// Offsets with their messages, ascending.
type Log = Vec<(i64, i64)>;

fn all_logs() -> Vec<Log> {
    (0..OFFSETS).fold(vec![Log::new()], |logs, offset| {
        let longer = logs.iter().flat_map(|log| {
            let new = (1..=MESSAGES).filter(|message| log.iter().all(|(_, known)| known != message));
            new.map(move |message| [&log[..], &[(offset, message)]].concat())
        });
        longer.chain(logs.iter().cloned()).collect()
    })
}

fn explains(log: &Log, ops: &[Asked]) -> bool {
    let sends = || ops.iter().filter(|op| op.f == "send");
    let is_sent = |message: i64, ms: u64| {
        sends().any(|op| op.input == message && op.outcome != "fail" && op.times[0] < ms)
    };
    let fits = |op: &Asked| {
        if op.f == "send" {
            let earlier = sends().filter(|other| other.process == op.process && other.times[0] < op.times[0]);
            return log.iter().any(|(offset, message)| op.output == *offset && op.input == *message)
                && earlier
                    .filter_map(|other| other.output.as_i64())
                    .all(|offset| Some(offset) < op.output.as_i64());
        }
        let rest: Log =
            log.iter().copied().filter(|(offset, _)| Some(*offset) >= op.input["k1"].as_i64()).collect();
        (0..=rest.len()).map(|length| &rest[..length]).any(|shown| {
            op.output["k1"] == json!(shown) && shown.iter().all(|(_, message)| is_sent(*message, op.times[1]))
        })
    };
    log.iter().all(|(_, message)| is_sent(*message, u64::MAX))
        && ops.iter().filter(|op| op.outcome == "ok").all(fits)
}

/// Answers from one log, of which some are changed.
fn drawn(rng: &mut Rng, logs: &[Log]) -> Vec<Asked> {
    let log = rng.pick(logs).unwrap();
    let mut times: Vec<u64> = (1..=6).map(|place| 10 * place).collect();
    if rng.below(3) == 0 {
        rng.shuffle(&mut times);
    }
    let mut ops = Vec::new();
    for (message, ms) in (1..=MESSAGES).zip(&times) {
        let offset = log.iter().find(|(_, logged)| *logged == message).map(|(offset, _)| *offset);
        let op = match (offset, rng.below(12)) {
            (_, 0) => send(*ms, "A", message, rng.below(OFFSETS as u64) as i64),
            (_, 1) | (None, 2..6) => send(*ms, "A", message, 0).ends("fail"),
            (Some(offset), 4..) => Asked { process: 1 + rng.below(3), ..send(*ms, "A", message, offset) },
            _ => send(*ms, "A", message, 0).ends("info"),
        };
        ops.push(op);
    }
    for ms in &times[MESSAGES as usize..] {
        let from = rng.below(OFFSETS as u64) as i64;
        let mut shown: Log = log.iter().copied().filter(|(offset, _)| *offset >= from).collect();
        shown.truncate(rng.below(4) as usize);
        match rng.below(16) {
            0 => shown = rng.pick(logs).unwrap().clone(),
            1 => shown.reverse(),
            2 => shown.retain(|_| rng.below(2) == 0),
            _ => {}
        }
        ops.push(poll(*ms, "B", from, &shown));
    }
    ops
}

#[test]
fn a_history_is_invalid_just_if_no_log_explains_it_and_proofs_are_minimal() {
    let (logs, mut rng) = (all_logs(), Rng::new(1, "kafka"));
    let (mut kinds, mut explained) = (BTreeSet::new(), 0);
    for _ in 0..1000 {
        let ops = drawn(&mut rng, &logs);
        let (history, result) = (run(&ops).parse(), run(&ops).judge("kafka"));
        let is_explained = logs.iter().any(|log| explains(log, &ops));
        assert_eq!(result.verdict != Verdict::Invalid, is_explained, "{ops:#?} {result:#?}");
        explained += u32::from(is_explained);
        for violation in &result.violations {
            kinds.insert(violation.kind);
            let is_named = |op: &&Asked| {
                violation
                    .ops
                    .iter()
                    .any(|index| history.op(*index).unwrap().invoked_ns == op.times[0] * 1_000_000)
            };
            let proof: Vec<Asked> = ops.iter().filter(is_named).cloned().collect();
            assert!(run(&proof).kinds("kafka").contains(&violation.kind), "{ops:#?} {violation:#?}");
            for place in 0..proof.len() {
                let fewer = [&proof[..place], &proof[place + 1..]].concat();
                assert!(!run(&fewer).kinds("kafka").contains(&violation.kind), "{ops:#?} {violation:#?}");
            }
        }
    }
    assert!(explained > 200 && kinds.len() == 8, "{explained} {kinds:?}");
}
