//! `watch`: watchers get the events that the workload promises them (`docs/reference/watches.md`).
//!
//! **Definition.** The writes of a key that took effect have one order, which agrees with real time and with positions. A
//! *stream* is what a watcher gets from a subscription and from those that resume it. It may begin anywhere, but no later than
//! with the first write that was sent after it was confirmed. From there it is that order (`exactly-once`), is so once repeats are
//! left out (`at-least-once`), or is a part of it with the same end (`latest`).
//!
//! | kind | what it proves |
//! |---|---|
//! | `from-nowhere` | an event that nobody had written to the key |
//! | `failed-write-visible` | the event of a write that certainly failed |
//! | `subscriber-duplicate` | a stream has an event twice |
//! | `subscriber-order` | a stream has an event after a newer one |
//! | `two-offsets` | one event has two positions |
//! | `watchers-disagree` | two streams have two events in different orders, or end with different values |
//! | `subscriber-gap` | a stream lacks an event between its beginning and a later event |
//! | `watcher-behind` | an open stream lacks its end, after the heal and the run's patience |
//!
//! **Soundness.** A write is owed only if it was acknowledged, or some watcher got it. One write is before another only if it was
//! acknowledged or delivered before the other was sent, has a lower position, or came first in some stream; no position is expected
//! to follow from another. What a resumption may have skipped is not owed ([`streams::Hole`]). Nothing depends on how long an event
//! took, except at the end: a watcher is behind only if the wait for it ended for lack of progress, and it was subscribed and the
//! write done for half of that time. Once the declared durability allows a loss, only events that nobody wrote are violations.
//! Events without a value, and values that were written twice, do not tell their write and are not judged.
//!
//! **Complexity.** For each key, its writes times its streams, and its events times the streams that have the same event.

mod judge;
mod streams;
mod violation;

use std::collections::BTreeMap;

use crate::findings::proofs::Proofs;
use crate::findings::text::counted;
use crate::{Capability, Check, CheckResult, Need, Run, Sight, Understands, Verdict, counts};
use histories::history::Phase;
use histories::history::model::Agreement;
use judge::{Anomaly, Judged};
use loads::watch::Promise;
use streams::Key;

pub static WATCH: Check = Check {
    name: loads::watch::CHECK,
    about: "Watchers get the events that they are promised, in order, also when they resume.",
    default_mode: |_| None,
    needs: &[Need::Events],
    silences: &["watcher-behind"],
    // It counts events itself, where the other sights count answers.
    must_see: &[Sight::Answer],
    counted: &[
        ("watchers", "watcher", "watchers"),
        ("events", "event", "events"),
        ("resumptions", "resumption", "resumptions"),
        ("compactions", "compaction", "compactions"),
        ("compacted", "event excused as compacted", "events excused as compacted"),
    ],
    check,
    loads: &[&loads::REGISTER, &loads::LOG],
    understands: Understands::UniqueValues,
    requires: &[Capability::WholeReplicas],
    ..Check::DEFAULT
};

/// So many compactions of one watcher are no longer bad luck, if they took most of its events.
const MANY_COMPACTIONS: u64 = 3;

/// What a run still has to wait for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Owed {
    /// The events that are missing from the ends of streams.
    pub events: u64,
    /// The watchers that lack some, and have no subscription.
    pub unsubscribed: u64,
    /// The events so far, each counted once for a stream. A watcher that may go back to a checkpoint also progresses by repeats.
    pub received: u64,
}

/// What the watchers of a run that is still going on are owed.
pub fn watchers_owed(run: &Run) -> Owed {
    let mut owed = Owed::default();
    for key in streams::keys(run) {
        let judged = judge::judge(&key, run, u64::MAX);
        for stream in &key.streams {
            let replayed = if key.promise == Promise::AtLeastOnce { stream.replayed() } else { 0 };
            owed.received += (stream.has.len() + replayed) as u64;
        }
        for lag in &judged.lags {
            owed.events += lag.events;
            owed.unsubscribed += u64::from(key.streams[lag.stream].open.is_none());
        }
    }
    owed
}

/// What a watcher, or all at a node, were given.
#[derive(Clone, Copy, Default)]
struct Tally {
    events: u64,
    resumptions: u64,
    compactions: u64,
    compacted: u64,
}

fn check(run: &Run) -> CheckResult {
    let history = run.history;
    // An earlier wait is of no use if the load went on afterwards.
    let healed_ns = history.phase_began_ns(Phase::Heal).unwrap_or(u64::MAX);
    let wait = run.history.watched.filter(|(ended_ns, _)| *ended_ns >= healed_ns);
    let due_ns = wait.map_or(0, |(ended_ns, how)| {
        ended_ns.saturating_sub((how.unchanged_ms / 2).max(how.look_ms).saturating_mul(1_000_000))
    });
    let how = wait.map(|(_, how)| how.how);
    let keys = streams::keys(run);
    let mut proofs = Proofs::new(history);
    let (mut all, mut watchers, mut nodes) = (Tally::default(), BTreeMap::new(), BTreeMap::new());
    for key in &keys {
        let Judged { mut anomalies, lags, compacted } = judge::judge(key, run, due_ns);
        for lag in lags.into_iter().filter(|_| how == Some(Agreement::Stuck)) {
            let stream = &key.streams[lag.stream];
            match stream.open.filter(|op| op.end_ns() <= due_ns) {
                Some(_) => anomalies.push(lag.anomaly),
                None => proofs.doubt(format!(
                    "{} lacks {} of {}, but could not stay subscribed in the end; `harness try` shows what `subscribe` is answered",
                    violation::watcher(history, stream),
                    counted(lag.events, "event"),
                    key.name
                )),
            }
        }
        anomalies.iter().for_each(|anomaly| report(&mut proofs, run, key, anomaly));
        for (stream, compacted) in key.streams.iter().zip(compacted) {
            if let Some(position) = key.false_compaction(stream) {
                proofs.doubt(format!(
                    "{} was told that the events of {} up to {position} are gone, but a later write got a lower position; `compacted` must \
                     be a position that the system has reached",
                    violation::watcher(history, stream),
                    key.name
                ));
            }
            let of_watcher = &mut watchers.entry(stream.watcher).or_insert((key, stream, Tally::default())).2;
            for tally in [&mut all, of_watcher, nodes.entry(stream.node).or_default()] {
                tally.events += stream.has.len() as u64;
                tally.resumptions += stream.resumptions;
                tally.compactions += stream.holes.iter().filter(|hole| hole.is_compacted).count() as u64;
                tally.compacted += compacted;
            }
        }
    }
    if all.events == 0 && all.compactions == 0 {
        proofs.doubt(
            "no watcher got an event; that needs `subscribers` in `[load]` and a client program that answers `subscribe`",
        );
    }
    match how {
        Some(Agreement::Agreed | Agreement::Stuck) => {}
        Some(_) => proofs.doubt("the watchers had not caught up, but may not have been done; to wait longer, set `at-most` in `[settle]`"),
        None => proofs.doubt("the run did not wait for its watchers; that needs `watch` in `[checks]`, and a run that ends by itself"),
    }
    let mostly_compacted = |who: String, tally: &Tally| {
        format!(
            "{who} got {}, and {} more were said to be compacted; they are judged if the system keeps them for longer, or a `[[fault]]` that compacts is rarer",
            counted(tally.events, "event"),
            tally.compacted
        )
    };
    for (key, stream, tally) in watchers.values() {
        if tally.compactions >= MANY_COMPACTIONS && tally.compacted > tally.events {
            proofs.doubt(mostly_compacted(
                format!("{} of {}", violation::watcher(history, stream), key.name),
                tally,
            ));
        }
    }
    for (node, tally) in &nodes {
        if tally.compacted > tally.events {
            proofs.doubt(mostly_compacted(format!("the watchers at {node}"), tally));
        } else if tally.events == 0 && !history.may_stay_away(node) {
            proofs.doubt(format!(
                "no watcher at {node} got an event; `harness try` shows what `subscribe` is answered"
            ));
        }
    }
    let first_fault =
        history.faults.iter().filter(|fault| fault.took_effect).min_by_key(|fault| fault.began_ns);
    let events = || keys.iter().flat_map(|key| &key.streams).flat_map(|stream| &stream.got);
    if let Some(fault) = first_fault.filter(|fault| events().all(|got| got.delivery.time_ns < fault.began_ns))
    {
        proofs.doubt(format!(
            "no event came after \"{}\" had begun, so it was not seen what faults do to watchers; with a longer {} some do",
            fault.label,
            run.setup.duration()
        ));
    }
    let mut result = proofs.conclude(counts([
        ("watchers", watchers.len() as u64),
        ("events", all.events),
        ("resumptions", all.resumptions),
        ("compactions", all.compactions),
        ("compacted", all.compacted),
    ]));
    if result.verdict == Verdict::Valid {
        result.reason = caveat(&keys);
    }
    result
}

/// What a `valid` does not cover.
fn caveat(keys: &[Key]) -> Option<String> {
    let anew = keys.iter().flat_map(|key| &key.streams).filter(|stream| !stream.is_last).count();
    let missed = (anew > 0).then(|| {
        format!(
            "watchers began anew {}, as they had no `position`; what they missed meanwhile is not judged",
            counted(anew, "time")
        )
    });
    let untold = keys.iter().any(|key| key.has_untold);
    let untold = untold
        .then(|| "the events of deletes, and of values that were written twice, are not judged".to_owned());
    missed.into_iter().chain(untold).reduce(|first, second| format!("{first}; {second}"))
}

/// Adds `anomaly` as a violation, or as a doubt if a loss that is allowed would explain it: positions may then be given out again.
fn report(proofs: &mut Proofs, run: &Run, key: &Key, anomaly: &Anomaly) {
    let kind = anomaly.kind();
    match anomaly.shown_ns(key).filter(|shown_ns| run.copies().may_be_cut(0, *shown_ns)) {
        Some(_) => proofs.doubt(format!(
            "it found `{kind}` under {}, but the nodes may have lost writes by then; it is judged if `durability` in `[cluster]` promises \
             that they do not",
            key.name
        )),
        None => proofs.add_with((kind, Some(key.name)), || violation::of(run.history, key, anomaly)),
    }
}
