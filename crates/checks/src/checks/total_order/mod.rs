//! `total-order`: every process delivers each broadcast message once, in one order that respects causality.
//! `causal-order` and `fifo-order`: the same with a weaker order, in which processes may deliver concurrent messages
//! differently. `same-order`: the one order alone, which need not respect causality. `any-order`: no order at all.
//!
//! **Definitions.** Hadzilacos and Toueg, *A Modular Approach to Fault-Tolerant Broadcasts and Related Problems*, 1994,
//! in the wording of Défago, Schiper and Urbán, *Total Order Broadcast and Multicast Algorithms*, ACM Computing
//! Surveys 2004. A *process* is one life of a node: a restarted node is a new process that joins later. A process is
//! *correct* if it ran from the first start to the end of the run.
//!
//! | kind | what it proves |
//! |---|---|
//! | `from-nowhere` (integrity) | a message was delivered that nobody had sent by then |
//! | `duplicate` (integrity) | a process delivered a message twice |
//! | `own-message-missing` (validity) | a correct process never delivered a message that it was asked to send |
//! | `missing` (agreement) | a correct process never delivered a message that another one delivered |
//! | `order` (total order) | two processes delivered two messages in different orders |
//! | `gap` (total order) | a process delivered `m2`, never `m1`, and another one delivered `m1` before `m2` |
//! | `not-fifo` (FIFO order) | a process delivered a sender's later message before an earlier one |
//! | `not-causal` (causal order) | a process delivered a message before one that its sender had delivered when it sent it |
//!
//! **Options of the contract.** With `uniform`, the guarantees also bind crashed processes: the others must deliver
//! what one of them delivered before it crashed, in the same order. Without it, only correct processes are compared.
//! With `views`, an unreachable process may have been removed from the group. It need not deliver messages sent before it
//! rejoins, but its deliveries must still be in order. If nodes report removals (`removals_told`), a node without a report
//! must deliver everything, and no message may be missing between two removals or after the last. Otherwise removals are
//! inferred from outages: see `away.rs`. Blocking while a process is gone is correct, and without `views` the only correct
//! behaviour, so validity is judged only while no process is missing. A group that still blocks when all are back is
//! `unknown`, as many algorithms assume that no process loses its state.
//!
//! **Soundness.** Messages are unique, so a delivery identifies its message. A delivery is recorded after it happened,
//! so a delivery recorded before a message was handed to the same process is a cause of that message. A message handed
//! over before another one was invoked precedes it. "Never" requires a run that healed and settled; a process that
//! lacks another's delivery is reported only if that delivery happened in the first half of the settle phase or
//! earlier. Output left in the pipe of a
//! killed process counts as delivered by it. Violations name only the deliveries and sends that contradict each other.
//!
//! If no process ever prints a message of its own, although others print it, it may deliver them all the same: only the
//! messages of others are compared, and unless `own-messages = false` declares it, the verdict is at best `unknown`.
//!
//! **Complexity.** For p processes and n messages O(p² n).

mod arrival;
mod away;
mod cause;
mod early;
mod facts;
mod judge;
mod level;
mod power;
mod repeated;
mod stalled;
mod timestamps;
mod violation;

use crate::counts;
use crate::facts::misread;
use crate::facts::own_texts::WithoutOwnTexts;
use crate::findings::messages::conclude;
use crate::{Capability, Check, CheckResult, Run, Verdict};
use facts::Broadcasts;
use level::OrderLevel;
pub use power::blamable;
use violation::OrderViolation;

pub static TOTAL_ORDER: Check = Check {
    name: "total-order",
    about: "Every process delivers the same messages, once, in one order that respects cause and effect.",
    check: |run| OrderLevel::Total.check(run),
    ..ORDER
};

pub static SAME_ORDER: Check = Check {
    name: "same-order",
    about: "Every process delivers the same messages, once, in the same order.",
    check: |run| OrderLevel::Same.check(run),
    ..ORDER
};

pub static CAUSAL_ORDER: Check = Check {
    name: "causal-order",
    about: "Every process delivers the same messages, once, each after those that its sender had seen.",
    check: |run| OrderLevel::Causal.check(run),
    ..ORDER
};

pub static FIFO_ORDER: Check = Check {
    name: "fifo-order",
    about: "Every process delivers the same messages, once, those of each sender in its order.",
    check: |run| OrderLevel::Fifo.check(run),
    ..ORDER
};

pub static ANY_ORDER: Check = Check {
    name: "any-order",
    about: "Every process delivers the same messages, once.",
    check: |run| OrderLevel::Any.check(run),
    ..ORDER
};

const ORDER: Check = Check {
    default_mode: |_| None,
    counted: &[("processes", "process", "processes")],
    loads: &[&loads::BROADCAST],
    requires: &[Capability::FixedMembers],
    ..Check::DEFAULT
};

impl OrderLevel {
    fn check(self, run: &Run) -> CheckResult {
        let history = run.history;
        let misread = misread::deliveries(history);
        let cleaned = WithoutOwnTexts::new(history, "broadcast");
        let history = cleaned.as_ref().map_or(history, |cleaned| &cleaned.history);
        let facts = Broadcasts::new(history);
        let mut found = if misread.is_none() { judge::judge(&facts, self) } else { Vec::new() };
        let misread = misread.or_else(|| misread::partly_decoded(history));
        if misread.is_some() {
            // What seems to be missing may have been delivered.
            found.retain(|violation| violation.missed().is_none());
        }
        // Drops inconclusive violations; returns the reason if there were any.
        let mut leave_out = |proves_nothing: &dyn Fn(&OrderViolation) -> bool, why: &'static str| {
            let all = found.len();
            found.retain(|violation| !proves_nothing(violation));
            (found.len() < all).then_some(why)
        };
        let unread = leave_out(
            &|violation| {
                history.contract.types_blindly && matches!(violation, OrderViolation::OwnMissing { .. })
            },
            "messages that nobody delivered may have been typed before the node's menu was there; with again = true in [ready] \
             of the protocol file, each is typed when the node asks for it",
        );
        let early = leave_out(
            &|violation| violation.missed().is_some_and(|(process, id)| facts.may_join_after(process, id)),
            "a process lacks only the first messages, which may have been sent before it belonged to the group; if it prints that it \
             is ready, match = '…' in [ready] of the protocol file waits for that",
        );
        let delivering = facts.sequences.iter().filter(|sequence| !sequence.items.is_empty()).count();
        let evidence = counts([
            ("messages", facts.messages.len() as u64),
            ("deliveries", history.deliveries.len() as u64),
            ("processes", facts.sequences.len() as u64),
            ("concurrent", facts.concurrent()),
        ]);
        let contract = &history.contract;
        let unfinished = history.unfinished();
        let unknown = match delivering {
            _ if misread.is_some() => misread.as_deref(),
            0 if contract.views && !contract.removals_told => Some(
                "no process delivered anything, and each may have been removed from the group while a fault was in force; \
                 views = false in [cluster] says that nobody ever is",
            ),
            0 => Some(
                "no process delivered anything: each has to print a message on standard output when it delivers it, as `deliver` of the \
                 protocol file says, and to flush the line",
            ),
            1 => Some(
                "only one process delivered anything, so there was nobody to compare it with; to have others, name at least two `nodes` in \
                 `[cluster]`, and let the first `[[fault]]` begin later",
            ),
            _ if facts.hides_own && !contract.hides_own => Some(
                "no process prints the messages that it sent itself, which may mean that it never delivers them: if it does, add \
                 own-messages = false to [cluster], and they are left out of its order",
            ),
            _ if contract.hides_own && self.is_one() && !facts.shows_an_order() => Some(
                "no two nodes show the messages of two others, so their orders cannot be compared: where nodes do not show \
                 their own messages, there have to be four (workloads/broadcast/five-peers.toml has five)",
            ),
            _ => unfinished.as_deref(),
        };
        let excused = facts.excused();
        let nobody = facts.delivered_by_nobody();
        let sent = facts.messages.len();
        let told = format!("{nobody} of {sent} messages were delivered by nobody");
        // Without views a group may wait for a missing process; with views it must continue.
        let unheard = told.clone() + ", so most of what was asked of the group was not put to the test";
        let stalled = facts.stalled();
        let taken = history.ops.iter().filter(|op| op.is_ok()).count() as u64;
        let too_few = run.history.declared.messages.filter(|asked| taken < *asked).map(|asked| {
            format!("the nodes took only {taken} of the {asked} `messages` of [load]; a longer `duration` gives them more time")
        });
        let unknown = unknown
            .or(unread)
            .or(early)
            .or(stalled.as_deref())
            .or(too_few.as_deref())
            .or((contract.views && 2 * nobody > sent).then_some(&*unheard));
        let mut result = CheckResult { excused, ..conclude(&facts, found, evidence, unknown) };
        if nobody > 0 && result.verdict == Verdict::Valid {
            result.reason =
                Some(format!("{told}: their senders, or those they had to wait for, were gone or cut off"));
        }
        cleaned.iter().for_each(|cleaned| cleaned.note(&mut result));
        result
    }
}
