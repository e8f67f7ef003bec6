//! The final reads of a counter or a set, which are all that an eventually consistent one promises.

use super::reading::OtherReading;
use crate::history::Outcome;
use crate::history::calls::{Call, Calls, OPEN};
use crate::history::hash::{FastMap, FastSet};

/// A pause of this length after the last update was left for the replicas to agree, ns.
const SETTLING_NS: i64 = 1_000_000_000;

const WHICH_ARE_FINAL: &str =
    "the file does not show which reads are final, and that decides here: mark them with `:final? true`";

/// The history without the reads that are not final.
///
/// Final reads are those that are [marked](Calls::final_reads). Without marks they are the last read of each client, if it
/// began after the last update, and after the longest pause of a second or more. Without such a pause only the very last
/// one may be final, which is the other reading.
pub fn with_final_reads_only(calls: &Calls) -> (Calls, Option<OtherReading>) {
    if !calls.final_reads.is_empty() {
        return (keeping(calls, calls.final_reads.clone()), None);
    }
    let (mut possible, mut certain) = (FastSet::default(), FastSet::default());
    let (order, starts) = calls.by_key();
    for range in starts.windows(2) {
        let of_key = order[range[0] as usize..range[1] as usize].iter().map(|at| &calls.calls[*at as usize]);
        let (reads, has_paused) = last_reads(calls, &of_key.collect::<Vec<_>>());
        let very_last = reads.iter().max().copied();
        certain.extend(reads.iter().copied().filter(|read| has_paused || Some(*read) == very_last));
        possible.extend(reads);
    }
    let other =
        (certain != possible).then(|| OtherReading { calls: keeping(calls, certain), why: WHICH_ARE_FINAL });
    (keeping(calls, possible), other)
}

fn is_read(calls: &Calls, call: &Call) -> bool {
    matches!(calls.name(call), "read" | "get")
}

/// The invocations of the reads of one key that may be final, and whether a pause precedes them.
fn last_reads(calls: &Calls, of_key: &[&Call]) -> (Vec<u32>, bool) {
    let updates = of_key.iter().filter(|call| !is_read(calls, call) && call.outcome != Outcome::Fail);
    let updated = updates.map(|call| if call.ret == OPEN { call.invoke } else { call.ret }).max();
    let after = of_key.partition_point(|call| Some(call.invoke) <= updated);
    let began_ns = |at: usize| Some(calls.times_ns(of_key[at])?[0]);
    let pause = |at: usize| Some((began_ns(at)?.saturating_sub(began_ns(at - 1)?), at));
    let longest = (after.max(1)..of_key.len()).filter_map(pause).max().filter(|(ns, _)| *ns >= SETTLING_NS);
    let late = of_key[longest.map_or(after, |(_, at)| at)..].iter().filter(|call| is_read(calls, call));
    let last: FastMap<u32, &Call> = late.map(|call| (call.process, *call)).collect();
    let answered = last.into_values().filter(|call| call.outcome == Outcome::Ok);
    (answered.map(|call| call.invoke).collect(), longest.is_some())
}

fn keeping(calls: &Calls, finals: FastSet<u32>) -> Calls {
    let mut kept = calls.clone();
    kept.calls.retain(|call| !is_read(calls, call) || finals.contains(&call.invoke));
    kept.final_reads = finals;
    kept.expect_final_reads();
    // Without the other reads, times do not show when an element became visible.
    kept.keep_times(|_, _| None);
    kept
}
