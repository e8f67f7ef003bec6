//! Which workload must find which bundled bug, with which check and which kind of violation.

use std::sync::LazyLock;

use super::causes;

/// A check that finds a bug, and the accepted kinds of its worst violation. A violation of another kind does not
/// count.
pub type Proof = (&'static str, &'static [&'static str]);

/// Not a check: a node is stopped at the only limit of its workload.
pub const AT_LIMIT: Proof = ("limits", &[]);

/// A workload that must find a bug with any seed, or that the correct node must pass.
#[derive(Clone, Copy, Debug)]
pub struct Case {
    /// The bug's name; `None`: the correct node; [`PROMISES_TOO_MUCH`]: the correct node with a wrong workload.
    pub bug: Option<&'static str>,
    /// The workload file, relative to `workloads/`.
    pub workload: &'static str,
    /// At least one of these must be found. Empty for the correct node, which must have no violation.
    pub proofs: &'static [Proof],
}

/// The bundled nodes.
const SYSTEMS: [&str; 5] = ["lww", "quorum", "pubsub", "broadcast", "maelstrom"];

impl Case {
    /// One of [`SYSTEMS`]: the workload's folder, or else the first.
    pub fn system(&self) -> &'static str {
        let folder = self.workload.split('/').next();
        SYSTEMS.into_iter().find(|system| folder == Some(*system)).unwrap_or(SYSTEMS[0])
    }

    /// The words after `harness node` that start the correct node. Maelstrom's must be told its workload.
    pub fn node(&self) -> String {
        match self.workload.strip_prefix("maelstrom/") {
            Some(file) => format!("maelstrom {}", file.trim_end_matches(".toml")),
            None => self.system().to_owned(),
        }
    }

    /// A cause must contain one of these; empty: none is expected.
    pub fn causes(&self) -> &'static [&'static str] {
        match (self.bug, self.workload) {
            // The kills may lose only messages that a follower has forwarded, and no cause follows those to the leader. The case with
            // a partition loses the leader's own, and demands the cause.
            (Some("ack-before-commit"), "pubsub/leader-kill.toml") | (None, _) => &[],
            // There a node may lose its data, but not its clock.
            (Some("forgets-on-crash"), "lab2/restart.toml") => causes::expected("lww", "clock-reset"),
            (Some(bug), _) => causes::expected(self.system(), bug),
        }
    }

    /// Values for `--set`, with which the bug shows with every seed, also on a busy machine.
    pub fn settings(&self) -> &'static [&'static str] {
        match self.bug {
            // Refusals count once an election is overdue, and every wait for a CPU during the outage postpones that. With the 3 s of
            // the workload, waits of 40% leave nothing of the outage. The bundled node elects in 600 ms, and here it need not.
            Some("refuses-with-quorum") => &["cluster.elect-within=1250ms", "load.rate=60"],
            // All three replicas have to stall at the same write. With a slow disk and many clients, each stalls at another.
            Some("ack-before-fsync") if self.system() == "quorum" => &[
                "load.clients=1",
                "load.rate=10",
                "load.once=1",
                "load.mix={write=1}",
                "load.duration=14s",
                "fault=[{at='1s',every='2500ms',for='200ms',power-loss={node='all',at-sync=1}}]",
            ],
            // These hit only about six writes of a run. If later writes replace all six, or they are deletes of absent keys, the run
            // is rightly valid. So each write gets a key of its own.
            Some("drops-few") if self.workload.starts_with("quorum/lab/") => {
                &["load.once=1", "load.mix={strong-read=1,write=1}", "load.route={write='leader'}"]
            }
            Some("drops-few" | "sends-not-all") if self.system() == "lww" => &["load.once=1"],
            // The cause needs several uncommitted messages in the topic of the one that is kept. The old leader takes about eight, one
            // from each of its clients, and of two topics one may get only that one.
            Some("off-by-one-truncate") => &["load.keys=1"],
            _ => &[],
        }
    }

    /// Whether it takes half a minute or more, so that it only runs on request.
    pub fn is_long(&self) -> bool {
        self.workload.contains("lab")
    }
}

const fn finds(bug: &'static str, workload: &'static str, proofs: &'static [Proof]) -> Case {
    Case { bug: Some(bug), workload, proofs }
}

/// Used instead of a bug's name for a workload with guarantees that no node can keep.
pub const PROMISES_TOO_MUCH: &str = "promises-too-much";

/// The built-in workloads that the self-test runs.
pub const SHIPPED: &[&str] = &[
    "outage.toml",
    "outage-disk.toml",
    "delay.toml",
    "concurrent.toml",
    "partition.toml",
    "pause.toml",
    "restart.toml",
    "power-loss.toml",
    "bad-disk.toml",
    "corrupt-file.toml",
    "skew.toml",
    "chaos.toml",
    "lab2/outage.toml",
    "lab2/delay.toml",
    "lab2/concurrent.toml",
    "lab2/partition.toml",
    "lab2/pause.toml",
    "lab2/restart.toml",
    "lab2/chaos.toml",
    "lab2/rule1-tick.toml",
    "lab2/rule2-replicate.toml",
    "lab2/rule3-receive.toml",
    "lab2/rule4-order.toml",
    "lab2/rule5-ties.toml",
    "lab2/rule6-refill.toml",
    "lab2/rule6-retry.toml",
    "lab2/rule6-return.toml",
    "lab2/rule7-restart.toml",
    "quorum/outage.toml",
    "quorum/leader-kill.toml",
    "quorum/leader-kill-mid-write.toml",
    "quorum/leader-pause.toml",
    "quorum/isolate-leader.toml",
    "quorum/partition.toml",
    "quorum/two-down.toml",
    "quorum/power-loss.toml",
    "quorum/corrupt-file.toml",
    "quorum/pause.toml",
    "quorum/delete.toml",
    "quorum/lag.toml",
    "quorum/chaos.toml",
    "quorum/set.toml",
    "quorum/cas.toml",
    "quorum/set-visible.toml",
    "quorum/counter.toml",
    "quorum/queue.toml",
    "quorum/lock.toml",
    "quorum/bank.toml",
    "quorum/unique-ids.toml",
    "quorum/txn.toml",
    "quorum/write-skew.toml",
    "quorum/lost-update.toml",
    "quorum/dirty-read.toml",
    "quorum/weak.toml",
    "quorum/weak-promised.toml",
    "quorum/exercise1.toml",
    "quorum/exercise2.toml",
    "quorum/exercise4.toml",
    "quorum/lab/outage.toml",
    "quorum/lab/leader-kill.toml",
    "quorum/lab/leader-pause.toml",
    "quorum/lab/partition.toml",
    "quorum/lab/two-down.toml",
    "quorum/lab/pause.toml",
    "quorum/lab/delete.toml",
    "quorum/lab/lag.toml",
    "quorum/lab/chaos.toml",
    "quorum/lab/rule1-elect.toml",
    "quorum/lab/rule1-votes.toml",
    "quorum/lab/rule2-order.toml",
    "quorum/lab/rule2-versions.toml",
    "quorum/lab/rule3-write.toml",
    "quorum/lab/rule4-serve.toml",
    "quorum/lab/rule5-strong.toml",
    "quorum/lab/rule6-session.toml",
    "quorum/lab/rule7-delete.toml",
    "quorum/lab/rule8-catch-up.toml",
    "quorum/lab/rule8-partition.toml",
    "quorum/lab/rule9-stale.toml",
    "quorum/lab/rule9-terms.toml",
    "quorum/lab/rule9-versions.toml",
    "pubsub/steady.toml",
    "pubsub/leader-kill.toml",
    "pubsub/leader-pause.toml",
    "pubsub/follower-pause.toml",
    "pubsub/rolling-restart.toml",
    "pubsub/partition.toml",
    "pubsub/duplicates.toml",
    "pubsub/restart-all.toml",
    "pubsub/split-vote.toml",
    "pubsub/chaos.toml",
    "pubsub/lab/rule8-clocks.toml",
    "pubsub/rare/after-acknowledgement.toml",
    "pubsub/rare/after-election.toml",
    "pubsub/rare/first-acknowledgement.toml",
    "pubsub/rare/during-election.toml",
    "broadcast/quiet.toml",
    "broadcast/concurrent.toml",
    "broadcast/slow-link.toml",
    "broadcast/lossy.toml",
    "broadcast/deaf-peer.toml",
    "broadcast/silent-peer.toml",
    "broadcast/partition.toml",
    "broadcast/killed-sender.toml",
    "broadcast/five-peers.toml",
    "broadcast/ten-peers.toml",
    "broadcast/chaos.toml",
    "broadcast/lab/rule1-deliver.toml",
    "broadcast/lab/rule2-once.toml",
    "broadcast/lab/rule3-fifo.toml",
    "broadcast/lab/rule4-order.toml",
    "broadcast/lab/rule5-ties.toml",
    "broadcast/lab/rule6-wait.toml",
    "broadcast/lab/rule7-memory.toml",
    "maelstrom/echo.toml",
    "maelstrom/unique-ids.toml",
    "maelstrom/broadcast.toml",
    "maelstrom/g-set.toml",
    "maelstrom/g-counter.toml",
    "maelstrom/pn-counter.toml",
    "maelstrom/lin-kv.toml",
    "maelstrom/kafka.toml",
    "maelstrom/txn-list-append.toml",
    "maelstrom/txn-rw-register.toml",
];

/// Replicas with different final states.
const DIVERGED: Proof = ("convergence", &["diverged"]);
/// Values that were never written to the key, in the final state or in a read.
const PHANTOM: &[Proof] = &[("convergence", &["phantom-value"]), ("lww", &["phantom-value"])];
/// A clock that is behind timestamps that its node had seen.
const CLOCK_BEHIND: &[Proof] = &[("lww", &["lamport", "lost-update"])];
/// A clock that does not advance: a write has the same version as another, or loses to an older one.
const STOPPED_CLOCK: &[Proof] = &[("lww", &["two-values-one-version", "lost-update", "lamport"])];
const LOST_TIE: &[Proof] = &[("lww", &["wrong-tie-winner"]), DIVERGED];
const LOST: &[Proof] = &[("lww", &["lost-update", "wrong-tie-winner", "version-backwards"]), DIVERGED];
const OWN: Proof = ("read-your-writes", &["read-your-writes"]);
const STALE_OWN: &[Proof] = &[OWN];
const STALE: &[Proof] = &[OWN, ("monotonic-reads", &["monotonic-reads"])];

/// An acknowledged write that was lost.
const DROPPED: &[Proof] = &[("lww", &["lost-update", "version-backwards"]), OWN];
/// An answer that is older than an earlier one of its node.
const OLD: &[Proof] = &[("lww", &["version-backwards"]), OWN, ("monotonic-reads", &["monotonic-reads"])];
/// A clock that was reset when its node was restarted, even if the data was not lost.
const RESTARTED: &[Proof] = &[("lww", &["lamport", "lost-update"])];

/// An acknowledged write that a power loss took.
const UNSYNCED: &[Proof] = &[("durability", &["lost-acknowledged", "forgotten"])];
/// What a damaged file holds, served as if a client had written it.
const GARBLED: &[Proof] = &[("convergence", &["phantom-value", "diverged"])];

/// Impossible claims about the number of copies.
const IMPOSSIBLE: &[Proof] = &[("quorum", &["impossible-quorum"])];
/// Strong reads that missed an acknowledged write.
const STALE_STRONG: &[Proof] =
    &[("quorum", &["stale-strong-read", "deleted-value-returned"]), NOT_LINEARIZABLE];
const NOT_LINEARIZABLE: Proof = ("linearizability", &["not-linearizable"]);
const LOST_WRITE: &[Proof] = &[("durability", &["lost-acknowledged"]), ("quorum", &["lost-acknowledged"])];
/// An acknowledged write that no replica has, found at the end or by a read.
const MISSED: &[Proof] = &[
    ("quorum", &["lost-acknowledged", "stale-strong-read", "deleted-value-returned"]),
    ("durability", &["lost-acknowledged"]),
    NOT_LINEARIZABLE,
];
/// Old values in place of new ones; any of several checks may find them.
const MIXED_UP: &[Proof] =
    &[("quorum", &["stale-strong-read", "deleted-value-returned", "lost-acknowledged"]), DIVERGED];
/// Old values that overwrote new ones.
const OVERWRITTEN: &[Proof] = &[
    ("durability", &["lost-acknowledged"]),
    ("quorum", &["lost-acknowledged", "stale-strong-read", "deleted-value-returned"]),
    DIVERGED,
];
/// A delete that did not reach all replicas.
const UNDELETED: &[Proof] = &[("quorum", &["deleted-value-returned"]), DIVERGED];
const OLD_LEADER: &[Proof] = &[("leader", &["deposed-leader-acknowledged"])];
const TWO_LEADERS: &[Proof] = &[("leader", &["two-leaders-one-term"])];
const NO_LEADER: &[Proof] = &[("leader", &["no-leader"])];

/// An acknowledged message that is missing from all logs.
const LOST_ACKED: &[Proof] = &[("log", &["lost-acknowledged"])];
/// Logs that differ, either in the final states or from an earlier read.
const LOGS_DIFFER: &[Proof] =
    &[("log", &["lost-acknowledged", "diverged", "vanished", "reordered", "two-offsets"])];
/// Entries that a node returned before they were committed, and that the final log does not have.
const NOT_THE_LOG: &[Proof] = &[("log", &["vanished", "reordered", "gap", "two-offsets"])];

/// Two processes that delivered two messages in different orders.
const DISORDER: &[Proof] = &[("total-order", &["order", "not-causal", "not-fifo", "gap"])];

/// All cases, by system: the correct node under every workload, then the bugs.
pub static CASES: LazyLock<Vec<Case>> = LazyLock::new(|| {
    let is_wrong = |workload: &str| {
        BUGS.iter().any(|case| case.bug == Some(PROMISES_TOO_MUCH) && case.workload == workload)
    };
    let correct = SHIPPED.iter().map(|workload| Case { bug: None, workload, proofs: &[] });
    let mut cases: Vec<Case> =
        correct.filter(|case| !is_wrong(case.workload)).chain(BUGS.iter().copied()).collect();
    cases.sort_by_key(|case| SYSTEMS.iter().position(|system| *system == case.system()));
    cases
});

/// A workload is listed for a bug only if it finds the bug in at least 99 of 100 runs.
const BUGS: &[Case] = &[
    finds("no-tie-break", "concurrent.toml", LOST_TIE),
    finds("last-arrival-wins", "concurrent.toml", LOST),
    finds("last-arrival-wins", "delay.toml", LOST),
    finds("no-receive-rule", "concurrent.toml", CLOCK_BEHIND),
    finds("no-receive-rule", "delay.toml", CLOCK_BEHIND),
    finds("no-tick", "concurrent.toml", STOPPED_CLOCK),
    finds("racy-tick", "concurrent.toml", &[("lww", &["two-values-one-version"])]),
    finds("fire-and-forget", "outage.toml", &[DIVERGED]),
    finds("fire-and-forget", "partition.toml", &[DIVERGED]),
    finds("no-catch-up", "outage.toml", &[DIVERGED]),
    finds("forgets-on-crash", "restart.toml", &[("durability", &["lost-acknowledged", "forgotten"])]),
    finds("forgets-on-crash", "outage-disk.toml", &[("durability", &["lost-acknowledged", "forgotten"])]),
    finds("clock-reset", "restart.toml", CLOCK_BEHIND),
    finds("no-fsync", "power-loss.toml", UNSYNCED),
    finds("ack-before-fsync", "power-loss.toml", UNSYNCED),
    finds("rename-without-fsync", "power-loss.toml", UNSYNCED),
    finds("no-checksum", "corrupt-file.toml", GARBLED),
    finds("ack-before-apply", "concurrent.toml", STALE_OWN),
    finds("ack-before-apply", "delay.toml", STALE_OWN),
    finds("cached-reads", "concurrent.toml", STALE),
    finds("cached-reads", "delay.toml", STALE),
    finds("bounded-queue", "outage.toml", &[DIVERGED]),
    finds("bounded-queue", "partition.toml", &[DIVERGED]),
    finds("relabels-origin", "concurrent.toml", &[("lww", &["relabelled"]), DIVERGED]),
    finds("key-collision", "concurrent.toml", PHANTOM),
    finds("key-collision", "delay.toml", PHANTOM),
    finds("nil-default", "concurrent.toml", PHANTOM),
    finds("nil-default", "outage.toml", PHANTOM),
    finds("wall-clock", "skew.toml", CLOCK_BEHIND),
    // Bugs that affect one operation in a hundred need the lab's workloads, which have enough operations.
    finds("drops-few", "lab2/partition.toml", DROPPED),
    finds("drops-few", "lab2/outage.toml", DROPPED),
    finds("sends-not-all", "lab2/partition.toml", &[DIVERGED]),
    finds("sends-not-all", "lab2/delay.toml", &[DIVERGED]),
    finds("old-answers", "lab2/partition.toml", OLD),
    finds("old-answers", "lab2/outage.toml", OLD),
    finds("clock-reset", "lab2/restart.toml", RESTARTED),
    finds("forgets-on-crash", "lab2/restart.toml", RESTARTED),
    finds("drops-few", "quorum/lab/outage.toml", MISSED),
    finds("drops-few", "quorum/lab/pause.toml", MISSED),
    finds("drops-few", "quorum/set.toml", &[("set", &["lost"])]),
    // Under `quorum/lab/outage`, the restart of a node without a disk excuses most of them.
    finds("old-answers", "quorum/lab/pause.toml", STALE_STRONG),
    finds("racy-version", "quorum/lab/two-down.toml", &[("quorum", &["two-values-one-version"])]),
    finds(PROMISES_TOO_MUCH, "quorum/weak-promised.toml", &[NOT_LINEARIZABLE]),
    finds("no-fsync", "quorum/power-loss.toml", LOST_WRITE),
    finds("ack-before-fsync", "quorum/power-loss.toml", LOST_WRITE),
    finds("rename-without-fsync", "quorum/power-loss.toml", LOST_WRITE),
    finds("no-checksum", "quorum/corrupt-file.toml", GARBLED),
    finds("claims-quorum", "quorum/two-down.toml", IMPOSSIBLE),
    finds("counts-itself-twice", "quorum/two-down.toml", IMPOSSIBLE),
    finds("first-answer-wins", "quorum/lag.toml", STALE_STRONG),
    finds("first-answer-wins", "quorum/delete.toml", STALE_STRONG),
    finds("no-versions", "quorum/lag.toml", MIXED_UP),
    finds("no-versions", "quorum/partition.toml", MIXED_UP),
    finds("local-strong-read", "quorum/lag.toml", STALE_STRONG),
    finds("local-strong-read", "quorum/delete.toml", STALE_STRONG),
    finds("unread-pending", "quorum/lag.toml", STALE_OWN),
    finds("delete-not-replicated", "quorum/delete.toml", UNDELETED),
    finds("delete-not-replicated", "quorum/outage.toml", UNDELETED),
    finds("no-term-check", "quorum/leader-pause.toml", OLD_LEADER),
    finds("no-term-check", "quorum/isolate-leader.toml", OLD_LEADER),
    finds("two-leaders", "quorum/isolate-leader.toml", TWO_LEADERS),
    finds("two-leaders", "quorum/partition.toml", TWO_LEADERS),
    finds("url-sorts-first", "quorum/outage.toml", NO_LEADER),
    finds("versions-begin-anew", "quorum/leader-kill.toml", MISSED),
    finds("ack-then-replicate", "quorum/leader-kill-mid-write.toml", LOST_WRITE),
    finds("ack-then-replicate", "quorum/lag.toml", STALE_STRONG),
    finds("overwrites-on-heal", "quorum/partition.toml", OVERWRITTEN),
    finds("refuses-with-quorum", "quorum/outage.toml", &[("quorum", &["refused-with-quorum"])]),
    finds("racy-cas", "quorum/cas.toml", &[("linearizability", &["not-linearizable"])]),
    finds("invents-element", "quorum/set-visible.toml", &[("set-visible", &["phantom"])]),
    finds("repeats-element", "quorum/set-visible.toml", &[("set-visible", &["duplicated"])]),
    finds("hides-element", "quorum/set-visible.toml", &[("set-visible", &["vanished", "stale", "lost"])]),
    finds("loses-increment", "quorum/counter.toml", &[("counter", &["lost", "no-such-sum"])]),
    finds("counts-twice", "quorum/counter.toml", &[("counter", &["too-high", "no-such-sum"])]),
    finds("inflates-count", "quorum/counter.toml", &[("counter", &["too-high", "no-such-sum"])]),
    finds(
        "keeps-unconfirmed",
        "quorum/counter.toml",
        &[("counter", &["diverged", "too-high", "no-such-sum"])],
    ),
    finds("loses-element", "quorum/queue.toml", &[("queue", &["lost"])]),
    finds("invents-element", "quorum/queue.toml", &[("queue", &["phantom"])]),
    finds("repeats-element", "quorum/queue.toml", &[("queue", &["duplicated"])]),
    finds("takes-newest", "quorum/queue.toml", &[("queue-order", &["out-of-order"])]),
    finds("grants-held-lock", "quorum/lock.toml", &[("lock", &["two-holders"])]),
    finds("ignores-token", "quorum/lock.toml", &[("fencing", &["stale-write"])]),
    finds("makes-money", "quorum/bank.toml", &[("bank", &["wrong-total"])]),
    finds("loses-money", "quorum/bank.toml", &[("bank", &["wrong-total"])]),
    finds("overdraws", "quorum/bank.toml", &[("bank", &["negative-balance"])]),
    finds("ids-begin-anew", "quorum/unique-ids.toml", &[("unique-ids", &["duplicated"])]),
    finds("skips-read-check", "quorum/txn.toml", &[("strict-serializable", &["G2-item"])]),
    finds("keeps-aborted", "quorum/txn.toml", &[("strict-serializable", &["G1a", "dirty-update"])]),
    finds("ack-before-commit", "pubsub/leader-kill.toml", LOST_ACKED),
    finds("ack-before-commit", "pubsub/partition.toml", LOST_ACKED),
    finds("votes-for-shorter-log", "pubsub/leader-kill.toml", LOGS_DIFFER),
    finds("no-fsync", "pubsub/restart-all.toml", LOST_ACKED),
    finds("vote-twice", "pubsub/restart-all.toml", &[("leader", &["two-leaders-one-term"])]),
    finds("commits-old-term", "pubsub/partition.toml", LOGS_DIFFER),
    finds("off-by-one-truncate", "pubsub/partition.toml", LOGS_DIFFER),
    finds("dirty-history", "pubsub/partition.toml", NOT_THE_LOG),
    finds("dedup-evicts", "pubsub/duplicates.toml", &[("log", &["duplicated"])]),
    finds("dedup-local", "pubsub/duplicates.toml", &[("log", &["duplicated"])]),
    finds("subscriber-gap", "pubsub/follower-pause.toml", &[("log", &["subscriber-gap"])]),
    finds("reorders-topic", "pubsub/steady.toml", LOGS_DIFFER),
    finds("orders-by-clock", "pubsub/lab/rule8-clocks.toml", &[("log", &["reordered"])]),
    finds("drops-uncommitted", "pubsub/rare/after-acknowledgement.toml", LOGS_DIFFER),
    finds("matches-on-election", "pubsub/rare/after-election.toml", LOGS_DIFFER),
    finds("keeps-later-term", "pubsub/rare/after-election.toml", LOGS_DIFFER),
    finds("votes-for-longer-log", "pubsub/rare/first-acknowledgement.toml", LOGS_DIFFER),
    finds("counts-pre-votes", "pubsub/rare/during-election.toml", TWO_LEADERS),
    finds("deliver-on-arrival", "broadcast/concurrent.toml", DISORDER),
    finds("no-sender-tie-break", "broadcast/concurrent.toml", DISORDER),
    finds("min-proposal", "broadcast/concurrent.toml", DISORDER),
    finds("timeout-fallback", "broadcast/silent-peer.toml", DISORDER),
    finds("timeout-fallback", "broadcast/partition.toml", DISORDER),
    finds("duplicates-on-retry", "broadcast/lossy.toml", &[("total-order", &["duplicate"])]),
    finds("no-retransmit", "broadcast/deaf-peer.toml", &[("total-order", &["missing", "gap"])]),
    finds("not-fifo", "broadcast/concurrent.toml", &[("total-order", &["not-fifo"])]),
    finds("not-causal", "broadcast/slow-link.toml", &[("total-order", &["not-causal", "order"])]),
    finds("never-forgets", "broadcast/lab/rule7-memory.toml", &[AT_LIMIT]),
    finds("cuts-echo", "maelstrom/echo.toml", &[("echo", &["wrong-echo"])]),
    finds("ids-without-node", "maelstrom/unique-ids.toml", &[("unique-ids", &["duplicated"])]),
    finds("no-retry", "maelstrom/broadcast.toml", &[("set", &["lost"])]),
    finds("lists-twice", "maelstrom/g-set.toml", &[("set", &["duplicated"])]),
    finds("merges-equal-adds", "maelstrom/g-counter.toml", &[("counter", &["lost"])]),
    finds("drops-decrements", "maelstrom/pn-counter.toml", &[("counter", &["lost"])]),
    finds("local-reads", "maelstrom/lin-kv.toml", &[NOT_LINEARIZABLE]),
    finds("poll-skips", "maelstrom/kafka.toml", &[("kafka", &["skipped"])]),
    finds("local-commits", "maelstrom/kafka.toml", &[("committed-offsets", &["lost-commit"])]),
    finds(
        "never-replicates",
        "maelstrom/txn-list-append.toml",
        &[("strict-serializable", &["incompatible-order"])],
    ),
    finds("hides-own-writes", "maelstrom/txn-rw-register.toml", &[("strict-serializable", &["internal"])]),
];
