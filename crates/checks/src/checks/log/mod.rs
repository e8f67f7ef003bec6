//! `log`: replicas of a log keep each acknowledged message, once and in the same order.
//!
//! **Definition.** Each topic is one log, an atomic broadcast among replicas (Ongaro and Ousterhout, *In Search of an
//! Understandable Consensus Algorithm*, 2014, §5.3 "State Machine Safety": no two servers apply different entries at an
//! index). For clients, appends are linearizable: a message acknowledged before another was sent precedes it. A value
//! identifies its message; a message sent again after an unknown outcome is the same message and must appear once.
//!
//! | kind | what it proves |
//! |---|---|
//! | `lost-acknowledged` | no node's final log has an acknowledged message |
//! | `unreplicated` | a node acknowledged a message before another one can have confirmed it ([`unreplicated`]) |
//! | `duplicated` | a log has a message twice |
//! | `reordered` | two answers have two messages in different orders, or a message precedes one that was acknowledged before it was sent |
//! | `diverged` | two nodes' logs differ after the faults ended |
//! | `silent` | a node never returned its log after the faults ended |
//! | `vanished` | a node showed or delivered a message that no final log has: it was not committed |
//! | `gap` | an answer omits a message between two that it has |
//! | `from-nowhere` | a message that nobody can have published by then |
//! | `two-offsets` | one message at two offsets, or two messages at one |
//! | `subscriber-gap`, `subscriber-duplicate`, `subscriber-order` | deliveries to a subscriber are not a contiguous part of the log |
//!
//! **The log** of a topic is the final answer with which most nodes agree; of a correct log that is the longest. An
//! answer contains the last entries of a log, so every answer, at any time and from any node, must be a contiguous part
//! of the log: entries that are shown are committed, and committed entries stay. A follower may lag behind.
//!
//! **Order.** Where all nodes show the newest entry first, all answers are read from their end ([`newest_first`]).
//!
//! **Limited answers**, such as pages, show only part of the log ([`limit`]). Then a message counts as lost only if the order
//! of the requests places it inside that part; for all others the verdict is `unknown`.
//!
//! **Excused losses** depend on the declared durability: with `memory` an acknowledged message may be lost if any node
//! was restarted after it, with `replicated` if every node was.
//!
//! **Soundness.** Only `ok` answers count. Final answers are the last ones of the settle phase, and differences between
//! nodes count only if the phase was over. A message of unknown outcome may be appended at any time, even between these
//! final requests. So only messages that were acknowledged, shown or delivered before the first final request must be
//! in a final answer, and a node or subscriber that merely lacks the end of the log is at fault only if part of that
//! end was known in the first half of the settle phase. A subscription must deliver what was sent after it was
//! confirmed, as long as its connection lasts.
//!
//! **Complexity.** Linear in the entries shown, with hash tables by message.

mod anomaly;
mod begins_again;
mod cause;
mod deposed;
mod facts;
mod judge;
mod limit;
mod newest_first;
mod swapped;
mod unreplicated;
mod violation;

use serde_json::{Map, Value as Json, json};

use crate::counts;
use crate::facts::own_texts::WithoutOwnTexts;
use crate::findings::messages::conclude;
use crate::{Capability, Check, Measures, Verdict};
use facts::{Logs, Topic};
use histories::history::Fault;

pub static LOG: Check = Check {
    name: "log",
    about: "Every node's log has every acknowledged message, once, in one order, and subscribers are sent that order.",
    default_mode: |_| None,
    measures: Measures::Failover,
    silences: &["silent"],
    check: |run| {
        let history = run.history;
        let cleaned = WithoutOwnTexts::new(history, "publish");
        let mut facts = Logs::new(cleaned.as_ref().map_or(history, |cleaned| &cleaned.history));
        let reversed = newest_first::reversed(&facts);
        if let Some(history) = &reversed {
            facts = Logs::new(history);
        }
        let history = facts.history;
        let judge::LogFindings { found, excused, unseen } = judge::judge(&facts);
        let acked = facts.topics.iter().flat_map(Topic::acked).count() as u64;
        let evidence = counts([
            ("topics", facts.topics.len() as u64),
            ("acknowledged", acked),
            ("answers", facts.topics.iter().map(|topic| topic.answers.len() as u64).sum()),
            ("deliveries", facts.topics.iter().flat_map(Topic::deliveries).count() as u64),
        ]);
        let unfinished = history.unfinished().or_else(|| limit::reason(&facts, unseen, run.setup));
        // Losses show only in the final logs.
        let is_unseen = |topic: &Topic| topic.finals.is_empty() && topic.acked().next().is_some();
        let unknown = match acked {
            0 => Some("no message was acknowledged; `harness try` shows what a node answers to one"),
            _ if facts.misread.is_some() => facts.misread.as_deref(),
            _ if facts.shared_offsets.is_some() => facts.shared_offsets.as_deref(),
            _ if unfinished.is_some() => unfinished.as_deref(),
            _ => facts.topics.iter().any(is_unseen).then_some(run.setup.file_or_program(
                "no node told its log after the heal; that needs `[history]` in the protocol file, and a run that goes on until it ends by \
                 itself",
                "no node told its log after the heal; that needs a client program that answers `history`, and a run that goes on until it \
                 ends by itself",
            )),
        };
        let mut result = conclude(&facts, found, evidence, unknown);
        result.excused = excused;
        result.stats = stats(&facts);
        cleaned.iter().for_each(|cleaned| cleaned.note(&mut result));
        if result.verdict == Verdict::Valid {
            let caveats = result.reason.take().into_iter().chain(unreplicated::unseen(history));
            result.reason = caveats.reduce(|first, second| format!("{first}; {second}"));
        }
        result
    },
    loads: &[&loads::LOG],
    requires: &[Capability::FixedMembers],
    ..Check::DEFAULT
};

/// How far timestamps go backwards along the log, in the system's own unit, and how long publishers waited after each
/// fault.
fn stats(facts: &Logs) -> Map<String, Json> {
    let mut stats = Map::new();
    if !facts.topics.iter().all(Topic::is_equal) && facts.topics.iter().all(Topic::has_same_messages) {
        stats.insert("only_order_differs".into(), true.into());
    }
    let (mut stamped, mut backwards, mut most) = (0_u64, 0_u64, 0.0_f64);
    for entries in facts.topics.iter().map(Topic::log) {
        let mut newest = f64::MIN;
        for ts in entries.iter().filter_map(|entry| entry.ts) {
            stamped += 1;
            let ts = ts.as_f64();
            if ts < newest {
                backwards += 1;
                most = most.max(newest - ts);
            }
            newest = newest.max(ts);
        }
    }
    if stamped > 0 {
        stats.insert(
            "timestamps".into(),
            json!({"entries": stamped, "backwards": backwards, "backwards_most": most}),
        );
    }
    let row = |fault: &Fault| json!({"fault": fault.label, "next_ack_ms": wait(facts, fault.began_ns)});
    let rows: Vec<Json> = facts.history.faults.iter().map(row).collect();
    if !rows.is_empty() {
        stats.insert("failover".into(), rows.into());
    }
    stats
}

/// Time from `began_ns` to the first acknowledgement of a message sent after it, ms.
fn wait(facts: &Logs, began_ns: u64) -> Option<u64> {
    let messages = facts.topics.iter().flat_map(|topic| topic.messages.values());
    let acks = messages.flat_map(|message| &message.ops).filter(|op| op.is_ok() && op.invoked_ns >= began_ns);
    acks.filter_map(|op| op.returned_ns()).min().map(|next_ns| (next_ns - began_ns) / 1_000_000)
}
