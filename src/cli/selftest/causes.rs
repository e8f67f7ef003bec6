//! What the cause of a violation must say about a bundled bug, so that it names the bug's own mechanism.

/// (System, bug, texts): a cause must contain one of the texts. Bugs whose violations already say everything, and those
/// that the history cannot explain, are missing.
const CAUSES: &[(&str, &str, &[&str])] = &[
    ("lww", "no-tie-break", &["does not decide", "no common rule for ties"]),
    (
        "lww",
        "last-arrival-wins",
        &["let older writes replace newer ones", "let an older write replace it", "the older"],
    ),
    ("lww", "no-receive-rule", &["did not advance its clock for that write"]),
    ("lww", "no-tick", &["clocks never advance"]),
    ("lww", "racy-tick", &["the second read the clock before the first had advanced it"]),
    ("lww", "fire-and-forget", &["No message with it ever came to", "during \"partition"]),
    ("lww", "no-catch-up", &["was down when"]),
    ("lww", "forgets-on-crash", &["not after it was restarted", "and never showed it"]),
    ("lww", "clock-reset", &["clock went back when it was restarted"]),
    ("lww", "ack-before-apply", &["that it had acknowledged up to"]),
    ("lww", "cached-reads", &["that it had acknowledged up to", "had already sent it to"]),
    ("lww", "bounded-queue", &["No message with it ever came to"]),
    ("lww", "relabels-origin", &["is named as the origin of a write that"]),
    ("lww", "nil-default", &["for a key that does not exist"]),
    ("lww", "wall-clock", &["takes its timestamps from the machine's clock"]),
    ("quorum", "claims-quorum", &["answers claims"]),
    ("quorum", "counts-itself-twice", &["answers claims"]),
    ("quorum", "local-strong-read", &["without asking another node"]),
    ("quorum", "first-answer-wins", &["had sent it to", "itself had it", "and returned that value"]),
    ("quorum", "racy-version", &["read the same last version for both"]),
    ("quorum", "ack-then-replicate", &["sent it to another node only at", "without ever sending it"]),
    ("quorum", "delete-not-replicated", &["keys that were deleted at"]),
    ("quorum", "overwrites-on-heal", &["under a new version"]),
    ("quorum", "two-leaders", &["could reach no majority"]),
    ("quorum", "versions-begin-anew", &["Versions went back"]),
    ("quorum", "refuses-with-quorum", &["unless all nodes could be reached"]),
    (
        "pubsub",
        "ack-before-commit",
        &[
            "acknowledged it, but could not connect to",
            "before another node had answered",
            "sent it to another node only at",
            "without ever sending it",
            "no other node had answered",
        ],
    ),
    ("pubsub", "no-fsync", &["not after it was restarted", "it was not on"]),
    ("pubsub", "votes-for-shorter-log", &["had never been sent it"]),
    ("pubsub", "dedup-evicts", &["as the same message each time"]),
    ("pubsub", "dedup-local", &["as the same message each time"]),
    ("broadcast", "duplicates-on-retry", &["sent it to"]),
    ("broadcast", "no-retransmit", &["sent it to"]),
];

/// The texts for a bug; empty: none is expected.
pub fn expected(system: &str, bug: &str) -> &'static [&'static str] {
    let known = CAUSES.iter().find(|(of, name, _)| *of == system && *name == bug);
    known.map_or(&[], |(.., texts)| texts)
}
