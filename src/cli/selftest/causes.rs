//! Text that a violation's cause must contain to identify a bundled bug's mechanism.

/// (System, bug, texts): a cause must [contain](contains) one of the texts. Omits bugs with self-explanatory violations, and those
/// that the history cannot explain.
const CAUSES: &[(&str, &str, &[&str])] = &[
    ("lww", "no-tie-break", &["does not decide", "no common rule for ties"]),
    (
        "lww",
        "last-arrival-wins",
        &["let older writes replace newer ones", "let an older write replace", "the older"],
    ),
    ("lww", "no-receive-rule", &["did not advance its clock for that write"]),
    ("lww", "no-tick", &["clocks never advance"]),
    ("lww", "racy-tick", &["at the same time, and its clock did not advance between them"]),
    ("lww", "fire-and-forget", &["No message with … ever came to", "during \"partition"]),
    ("lww", "no-catch-up", &["was down when"]),
    ("lww", "forgets-on-crash", &["not after it was restarted", "and never showed that write"]),
    ("lww", "clock-reset", &["clock went back when it was restarted"]),
    ("lww", "ack-before-apply", &["that it had acknowledged up to"]),
    ("lww", "cached-reads", &["that it had acknowledged up to", "had already sent … to"]),
    ("lww", "bounded-queue", &["No message with … ever came to"]),
    ("lww", "relabels-origin", &["is named as the origin of a write that"]),
    ("lww", "key-collision", &["share one place in the store"]),
    ("lww", "nil-default", &["for a key that does not exist"]),
    ("lww", "wall-clock", &["takes its timestamps from the machine's clock"]),
    ("lww", "no-fsync", &["when the power failed"]),
    ("lww", "ack-before-fsync", &["when the power failed"]),
    ("lww", "rename-without-fsync", &["when the power failed"]),
    ("quorum", "no-fsync", &["when the power failed"]),
    ("quorum", "ack-before-fsync", &["when the power failed"]),
    ("quorum", "rename-without-fsync", &["when the power failed"]),
    ("quorum", "claims-quorum", &["answers claims"]),
    ("quorum", "counts-itself-twice", &["answers claims"]),
    ("quorum", "local-strong-read", &["without asking another node"]),
    ("quorum", "first-answer-wins", &["had sent … answered", "itself had", "and returned that value"]),
    ("quorum", "racy-version", &["read the same last version for both"]),
    ("quorum", "ack-then-replicate", &["sent it to another node only at", "without ever sending it"]),
    ("quorum", "delete-not-replicated", &["keys that were deleted at"]),
    ("quorum", "overwrites-on-heal", &["under a new version"]),
    ("quorum", "two-leaders", &["could reach no majority"]),
    ("quorum", "versions-begin-anew", &["Versions went back"]),
    ("quorum", "refuses-with-quorum", &["unless all nodes could be reached"]),
    ("quorum", "no-versions", &["itself had confirmed the newer write"]),
    ("quorum", "unread-pending", &["did not wait for the session's write"]),
    ("quorum", "no-term-check", &["did not refuse …, a write of the earlier term"]),
    ("quorum", "url-sorts-first", &["No node was seen as a candidate"]),
    (
        "pubsub",
        "ack-before-commit",
        &[
            "acknowledged …, but could not connect to",
            "before another node had answered",
            "sent it to another node only at",
            "without ever sending it",
            "no other node had answered",
        ],
    ),
    ("pubsub", "no-fsync", &["not after it was restarted", "it was not on"]),
    ("pubsub", "votes-for-shorter-log", &["was elected (term"]),
    ("pubsub", "dedup-evicts", &["as the same message each time"]),
    ("pubsub", "dedup-local", &["as the same message each time"]),
    ("pubsub", "vote-twice", &["did not keep its term over a restart"]),
    ("pubsub", "commits-old-term", &["such messages in a row, and shows them as committed"]),
    ("pubsub", "off-by-one-truncate", &["from that place in its log, but kept this one"]),
    ("pubsub", "dirty-history", &["although it was not committed, and replaced it later"]),
    ("pubsub", "subscriber-gap", &["lost between that log and the subscriber"]),
    ("pubsub", "reorders-topic", &["swapped them itself"]),
    ("broadcast", "duplicates-on-retry", &["sent … times."]),
    ("broadcast", "deliver-on-arrival", &["did not wait for the other message"]),
    ("broadcast", "min-proposal", &["whatever the others answer"]),
    ("broadcast", "no-sender-tie-break", &["The order of arrival decides"]),
    (
        "broadcast",
        "timeout-fallback",
        &["while a node was silent", "though nothing had come from another node"],
    ),
    ("broadcast", "not-fifo", &["on to other nodes out of order"]),
    ("broadcast", "not-causal", &["wait for another sender's message"]),
];

/// The texts for a bug; empty: none is expected.
pub fn expected(system: &str, bug: &str) -> &'static [&'static str] {
    let known = CAUSES.iter().find(|(of, name, _)| *of == system && *name == bug);
    known.map_or(&[], |(.., texts)| texts)
}

/// Whether `cause` contains `text`, in which `…` stands for the write or message that it names.
pub fn contains(cause: &str, text: &str) -> bool {
    text.split('…').try_fold(cause, |rest, part| Some(rest.split_once(part)?.1)).is_some()
}
