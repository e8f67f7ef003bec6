//! `results.json`, schema 1. `results.schema.json` describes it for users; a test ensures that both agree.
//!
//! Fields may be added, but not renamed or removed without a new schema version. Fields added after the first
//! release have defaults, so that older files remain readable.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value as Json};

use super::ci_log::{Escape, defuse};
use checks::evidence::Entry;
pub use checks::evidence::Untested;
use checks::isolation::Edge;
use checks::{Check, CheckMode, Measures, Verdict};
use histories::history::assertion::Kind;
use histories::history::machine::MachineEvidence;
use histories::history::model::Settled;
use histories::history::nemesis::Evidence;
use histories::history::{Durability, Outcome, Phase};
use loads::Replica;

/// The JSON Schema of `results.json`.
pub const JSON_SCHEMA: &str = include_str!("results.schema.json");
/// The schema version written and read by this build.
pub const SCHEMA: u64 = 1;

/// What must be said wherever simulated runs have found nothing.
pub const SIMULATED: &str = "time was simulated, so data races and slow code were not tested";

/// The results of one run, as in `results.json` and the output of `--json`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Results {
    /// [`SCHEMA`].
    pub schema: u64,
    /// The workload's name.
    pub workload: String,
    /// The path of the workload file, as given by the user.
    #[serde(default)]
    pub file: String,
    /// The seed in force.
    pub seed: u64,
    pub verdict: Verdict,
    /// The corresponding exit code (0, 1, 3 or 4).
    pub exit_code: u8,
    /// Reasons for the verdict; empty if valid.
    #[serde(default)]
    pub why: Vec<String>,
    /// Start of the run, RFC 3339, UTC.
    pub started: String,
    /// Total duration including setup and cleanup, ms.
    pub duration_ms: u64,
    /// The command that repeats the run with the same seed.
    #[serde(default)]
    pub rerun: String,
    /// The command as it was typed, if its flags were translated to a workload, as those of `harness maelstrom` are.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command: Option<String>,
    /// The results folder, as given by the user; `None` if nothing was written.
    #[serde(default)]
    pub folder: Option<String>,
    /// Which writes must survive a crash, as declared.
    #[serde(default)]
    pub durability: Durability,
    /// Number of replicas that hold an acknowledged write, if declared.
    #[serde(default)]
    pub write_quorum: Option<u64>,
    /// Number of replicas queried by a strong read, if declared.
    #[serde(default)]
    pub read_quorum: Option<u64>,
    /// The workload's variables, rendered.
    #[serde(default)]
    pub vars: BTreeMap<String, String>,
    /// For a run of a matrix: the value of each axis; otherwise empty.
    #[serde(default)]
    pub cell: BTreeMap<String, String>,
    /// The parts of the nodes' answers that were interpreted as versions: `clock of node`.
    #[serde(default)]
    pub answer_versions: Vec<String>,
    /// The checks, in the workload's order.
    pub checks: Vec<CheckRow>,
    /// The assertions inside the nodes; absent if they reported none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub assertions: Vec<AssertionRow>,
    /// The faults, in order of their start.
    pub faults: Vec<FaultRow>,
    /// The nodes, in the workload's order.
    pub nodes: Vec<NodeRow>,
    /// Summary of the clients' operations.
    pub load: LoadRow,
    /// What the router counted; absent unless the nodes speak Maelstrom's protocol.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub messages: Option<MessagesRow>,
    /// How the replicas converged.
    #[serde(default)]
    pub settle: SettleRow,
    /// The probability that a rare fault would have been detected; `null` if unknown.
    #[serde(default)]
    pub power: Option<PowerRow>,
    /// Whether nodes that promise durability on disk lost their power, and were not only killed; absent if none was ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fsync_tested: Option<bool>,
    /// Whether the harness did not start the nodes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ran_already: bool,
    /// Whether the run's time was simulated.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub simulated: bool,
    /// How long the harness stood still, because it was stopped or its machine slept, ms.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub suspended_ms: u64,
    /// The start of each phase, in order.
    #[serde(default)]
    pub phases: Vec<PhaseRow>,
    /// Traffic between nodes that bypassed their link.
    #[serde(default)]
    pub bypasses: Vec<BypassRow>,
    /// Answers that did not match the protocol file.
    #[serde(default)]
    pub not_understood: Vec<NotUnderstood>,
    /// What the run had to see to be valid, and whether it did.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub evidence: Vec<Entry>,
    /// The reasons of its open entries that say that operations were not served.
    #[serde(default)]
    pub unserved: Vec<String>,
    /// What the run was not held to, in phrases.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_promised: Vec<String>,
    /// Sentences about what did not work for a long time, also under faults. They do not affect the verdict.
    #[serde(default)]
    pub downtime: Vec<String>,
    /// Failures of the harness, or of the system under test as a whole.
    #[serde(default)]
    pub failures: Vec<Failure>,
    /// Other information for the reader.
    #[serde(default)]
    pub notes: Vec<String>,
    /// Isolation of the nodes; absent if not requested.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub isolation: Option<IsolationRow>,
    /// Versions of the harness and its environment.
    #[serde(default)]
    pub versions: Versions,
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CheckRow {
    pub name: String,
    /// The guarantee that it checks, in one sentence.
    #[serde(default)]
    pub promise: String,
    /// `false`: it is a checker of the user, whatever its name. Always set in the results of a run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub built_in: Option<bool>,
    /// How its verdict affects that of the run.
    pub mode: CheckMode,
    pub verdict: Verdict,
    /// The reason, if the verdict is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// See [`checks::CheckResult::why_unknown`].
    #[serde(skip)]
    pub why_unknown: Option<checks::WhyUnknown>,
    /// Counts of what it has judged.
    pub evidence: Map<String, Json>,
    /// The listed violations, worst first.
    pub violations: Vec<ViolationRow>,
    #[serde(default)]
    pub violations_total: u64,
    /// Number of losses excused by the contract.
    pub excused: u64,
    /// Measurements, independent of the verdict.
    #[serde(default)]
    pub stats: Map<String, Json>,
}

impl CheckRow {
    /// Whether it has found a violation that its mode forbids.
    pub fn refutes(&self) -> bool {
        self.mode.forbids_violations() && self.verdict == Verdict::Invalid
    }

    /// `None` for a program of the user, whatever its name.
    pub fn check(&self) -> Option<&'static Check> {
        checks::find(&self.name).filter(|_| !self.is_own())
    }

    pub fn needs(&self, need: checks::Need) -> bool {
        self.check().is_some_and(|check| check.needs.contains(&need))
    }

    /// Whether it is a program of the user.
    pub(super) fn is_own(&self) -> bool {
        self.built_in == Some(false)
    }

    /// Whether it is only for loads whose nodes show what they hold in this way.
    pub(super) fn reads(&self, replica: Replica) -> bool {
        self.check().is_some_and(|check| check.reads(replica))
    }

    /// Whether it judges messages rather than the values of keys.
    pub(super) fn is_of_messages(&self) -> bool {
        self.check().is_some_and(Check::is_of_messages)
    }

    /// Whether it judges the nodes' processes rather than their answers.
    pub fn is_of_processes(&self) -> bool {
        self.check().is_some_and(|check| check.must_see.is_empty())
    }

    /// Whether it judges the assertions inside the nodes.
    pub fn is_of_assertions(&self) -> bool {
        self.check().is_some_and(|check| check.keys_are_assertions)
    }

    /// See [`Check::is_of_every_run`].
    pub(super) fn is_of_every_run(&self) -> bool {
        self.check().is_some_and(|check| check.is_of_every_run)
    }

    pub(super) fn measures(&self) -> Measures {
        self.check().map_or(Measures::Other, |check| check.measures)
    }

    /// What is shown in place of the verdict of a check that only measures: its `valid` means no more than that there was
    /// something to measure.
    pub fn figure(&self) -> Option<String> {
        let count = |name: &str| self.evidence.get(name).and_then(Json::as_u64);
        // Rounded so that 0% and 100% mean none and all.
        let percent = |part: u64, all: u64| match part {
            0 => 0,
            _ if part >= all => 100,
            _ => (100.0 * part as f64 / all as f64).round().clamp(1.0, 99.0) as u64,
        };
        match self.measures() {
            _ if self.verdict != Verdict::Valid => None,
            Measures::Availability => {
                let all = count("ok")?.saturating_add(count("fail")?).saturating_add(count("info")?);
                Some(format!("{}% ok", percent(count("ok")?, all)))
            }
            Measures::Staleness => {
                Some(format!("{}% stale", percent(count("stale_reads")?, count("reads")?)))
            }
            Measures::Agreement | Measures::Failover | Measures::Other => None,
        }
    }

    /// Its figure, or else its verdict.
    pub fn outcome(&self) -> String {
        self.figure().unwrap_or_else(|| self.verdict.name().to_owned())
    }

    /// What was excused, and by which declaration, if anything.
    pub(super) fn excuse(&self) -> Option<String> {
        let by = match self.reads(Replica::Deliveries) {
            true => "`views`: the group may remove a node that it did not hear for a while",
            false => "the declared durability",
        };
        (self.excused > 0)
            .then(|| format!("{} excused by {by}", checks::counted_as(self.excused, "loss", "losses")))
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ViolationRow {
    /// The kind, a stable name: `diverged`, `lost-update` …
    pub kind: String,
    /// What went wrong in all violations of this kind in its check, with their count, as a sentence without a full stop. Empty in
    /// the results of earlier versions.
    #[serde(default)]
    pub headline: String,
    /// Whether it is a proof however slow the machine was.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub timeless: bool,
    /// The workload's advice for this kind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hint: Option<String>,
    /// The affected key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The message of the assertion that failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub assertion: Option<String>,
    /// Of the end of a process: the place in its code, if its log tells.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<String>,
    /// The affected nodes.
    pub nodes: Vec<String>,
    /// What was promised and what happened instead.
    pub story: String,
    /// Why it happened, if the history shows it.
    pub cause: String,
    /// An error that an affected node logged at that time: `B's log says at 3.201 s: KeyError: 'clock' (node.py:17)`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub logged: Option<String>,
    /// Indices of the operations that prove it, as in `history.jsonl`.
    pub ops: Vec<u64>,
    /// The faults in force at the time.
    pub faults: Vec<String>,
    /// The same faults, as indices into [`Results::faults`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub under: Vec<usize>,
    /// A text diagram, for some violations.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub diagram: Option<String>,
    /// The cycle of transactions that proves it, if one does.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cycle: Vec<Edge>,
    /// Of a proof against linearizability: operations in an order that fits, and last the one that fits no order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub order: Vec<u64>,
    /// The same operations in detail.
    #[serde(default)]
    pub proof: Vec<ProofRow>,
    /// What each node held under the key at the end of the run.
    #[serde(default)]
    pub now: Vec<HeldRow>,
}

/// An assertion inside the nodes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AssertionRow {
    pub kind: Kind,
    pub message: String,
    /// Empty if unknown.
    pub file: String,
    /// 0 if unknown.
    pub line: u64,
    /// The nodes at which it was true at least once, and those at which it was false.
    pub true_at: Vec<String>,
    pub false_at: Vec<String>,
}

impl AssertionRow {
    /// Whether the run got where the assertion wants tests to get; `None`: it has no such wish.
    pub fn is_covered(&self) -> Option<bool> {
        self.kind.is_coverage().then(|| !self.true_at.is_empty() || self.has_failed())
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.kind.can_fail() && !self.false_at.is_empty()
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ProofRow {
    /// Index of its `invoke` event.
    pub op: u64,
    /// The client process; `null` if there was no request, as for a delivery to a node's own user.
    pub process: Option<u64>,
    /// The node that received the request.
    pub node: Option<String>,
    pub f: String,
    pub key: Option<String>,
    /// The name under which the node was asked, if its protocol has other words than the history, and no keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sent_as: Option<String>,
    /// Whether it is of a custom load. Then its name means nothing, and `value` is a text with input and output.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub custom: bool,
    /// The value written or read; `null`: no such key. For a snapshot, the value of the violation's key.
    pub value: Json,
    /// `{"ts":9,"origin":"B"}`, if the answer contained a version.
    pub version: Option<Json>,
    /// `ok`, `fail` or `info`.
    pub outcome: String,
    /// Start, ms since the start of the run.
    pub invoked_ms: f64,
    /// End, ms since the start of the run; `null`: never returned.
    pub returned_ms: Option<f64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// What one node held under a violation's key at the end of the run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct HeldRow {
    pub node: String,
    /// Whether it answered at all during the settle phase.
    pub answered: bool,
    /// The value; `null`: none.
    pub value: Json,
    /// The version, if the node reports it.
    pub version: Option<Json>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct FaultRow {
    /// Its number in the schedule and in the history; `None`: the results are of an earlier version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<u64>,
    /// `kill`, `pause`, `partition` …
    pub f: String,
    /// The target nodes, separated by commas; for a fault on links its label.
    pub target: String,
    /// Human-readable: "partition A | B C".
    #[serde(default)]
    pub label: String,
    /// Start, ms since the start of the run.
    pub began_ms: u64,
    /// End, ms since the start of the run; `null`: the run ended first.
    pub ended_ms: Option<u64>,
    /// Whether there is evidence that it took effect.
    pub took_effect: bool,
    /// What was done and observed.
    #[serde(default)]
    pub evidence: Evidence,
    /// What it did to the disk, the files or the clock of each node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub machines: Vec<MachineEvidence>,
    /// Number of client operations in progress at some time during the fault.
    pub overlapping_ops: u64,
    /// Why it tested nothing, if so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub untested: Option<Untested>,
}

impl FaultRow {
    /// Whether it took effect and could have brought out a bug.
    pub fn has_tested(&self) -> bool {
        self.took_effect && self.untested.is_none()
    }

    /// Whether it is unknown if it took effect: the evidence is collected when a fault ends, and the run ended first.
    pub fn is_unobserved(&self) -> bool {
        !self.took_effect && self.ended_ms.is_none() && self.evidence.why_not.is_none()
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NodeRow {
    pub id: String,
    /// All exits of its processes, except those of the final cleanup.
    pub exits: Vec<ExitRow>,
}

/// An exit of a node's process.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ExitRow {
    /// When it was detected, ms since the start of the run.
    pub at_ms: u64,
    pub pid: u64,
    /// Whether the harness ended it.
    pub expected: bool,
    /// Whether it ended by itself and was right to: its disk had failed, or its files were damaged or wiped.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub excused: bool,
    /// The signal that killed it.
    pub signal: Option<i32>,
    /// The exit code, if it exited by itself.
    pub code: Option<i32>,
    /// The limit of `[cluster.limits]` for which it was killed: `memory 512 MiB exceeded (631 MiB)`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<String>,
    /// Its last log lines, if the exit was unexpected.
    #[serde(default)]
    pub log: Vec<String>,
}

impl ExitRow {
    /// Whether the node is to blame for it.
    pub fn is_crash(&self) -> bool {
        !self.expected && !self.excused
    }
}

/// Summary of the clients' operations.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct LoadRow {
    /// Requested operations per second over all clients; 0: unlimited.
    pub asked_rate: f64,
    /// Operations invoked per second, regardless of their outcome.
    pub achieved_rate: f64,
    /// Operations that happened.
    pub ok: u64,
    /// Operations that certainly did not happen.
    pub fail: u64,
    /// Operations with an unknown outcome.
    pub info: u64,
    /// Why operations failed or have an unknown outcome, most frequent reason first; at most eight.
    #[serde(default)]
    pub not_ok: Vec<FailureReason>,
    /// Number of clients.
    #[serde(default)]
    pub clients: u64,
    /// Operations that were due while all clients were waiting for answers, and were therefore never invoked.
    #[serde(default)]
    pub skipped: u64,
    /// The fault that caused most of the clients' waiting time and slowed operations considerably; `null` if
    /// there is none.
    #[serde(default)]
    pub held_up_by: Option<String>,
    /// Duration of the load, ms.
    #[serde(default)]
    pub duration_ms: u64,
}

/// The messages of nodes that speak Maelstrom's protocol, counted as it counts them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct MessagesRow {
    /// Messages with no client at either end, lost ones and those of services included.
    pub of_servers: u64,
    /// All other messages.
    pub of_clients: u64,
    /// The operations by which these are divided: those of the load and the final reads.
    pub operations: u64,
    /// The 99th percentile of the time from when a message was due until it was delivered, ms.
    pub late_p99_ms: f64,
}

/// A reason why operations failed or have an unknown outcome.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailureReason {
    /// `fail` or `info`.
    pub outcome: Outcome,
    /// The node that received the requests.
    pub node: String,
    /// What was received instead of an answer.
    pub why: String,
    /// Number of operations.
    pub count: u64,
}

/// How the replicas converged after the heal.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct SettleRow {
    /// Replicas that differ are considered final if nothing changes for this long, ms.
    pub within_ms: u64,
    /// Whether the system promises to converge within that time.
    #[serde(default)]
    pub promised: bool,
    /// Time to converge, ms after the heal; `null`: they had not converged at the end of the run.
    pub converged_ms: Option<u64>,
    /// Whether what several nodes hold was read and compared; `null`: the results are of an earlier version.
    #[serde(default)]
    pub compared: Option<bool>,
    /// The wait before the replicas were read (`settle.after`), ms; `null`: they were watched from the heal on.
    #[serde(default)]
    pub after_ms: Option<u64>,
    /// How the settle phase ended; `null`: it did not.
    #[serde(default)]
    pub end: Option<Settled>,
}

/// The probability that a rare fault would have been detected.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct PowerRow {
    /// Number of writes whose loss would have been detected; for chats and logs, of messages.
    pub writes: u64,
    /// The probability of detecting a fault that affects each write with probability 0.01.
    pub one_write_in_100: f64,
    /// Number of reads for which a stale answer would have been detected.
    pub reads: u64,
    /// The probability of detecting a fault that affects each read with probability 0.01.
    pub one_read_in_100: f64,
    /// Whether `writes` holds only for a write that misses some replicas, and not for one that all lose.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub only_replication: bool,
    /// Whether the load had no reads of values, so that nothing is said of them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub without_reads: bool,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PhaseRow {
    pub phase: Phase,
    /// Its start, ms since the start of the run.
    pub began_ms: u64,
}

/// Traffic between two nodes that bypassed their link.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct BypassRow {
    /// The node that opened the connection.
    pub from: String,
    /// The node it reached.
    pub to: String,
    /// Number of such connections observed.
    pub seen: u64,
}

/// Answers of a node that did not match the protocol file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NotUnderstood {
    /// The node that gave it.
    pub node: String,
    pub f: String,
    /// What was expected but missing.
    pub why: String,
    /// Number of answers.
    pub count: u64,
    /// An example of the answer's body, at most 512 characters.
    pub raw: String,
}

/// A failure that affected the run as a whole.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Failure {
    /// Description, in one sentence.
    pub what: String,
    /// The affected node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The limit of `[cluster.limits]` that the node exceeded: `memory 512 MiB exceeded (631 MiB)`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<String>,
    /// Whether that node broke Maelstrom's protocol during the load, which counts as a violation.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub slip: bool,
    /// Whether it is a mistake of the client program, which violations may be the work of.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub client_program: bool,
    /// Whether it is a mistake of a checker or a model of the user.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub checker: bool,
    /// Whether it is a mistake of the director.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub director: bool,
    /// Whether the disk of the results was full, which may have harmed the nodes and the history too.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub disk_full: bool,
    /// Whether an `undo` has failed in a cluster that outlives the run.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub fault_stays: bool,
    /// The command that installs what the workload needs, if that is missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub install: Option<Box<str>>,
    /// The last lines of that node's log.
    #[serde(default)]
    pub log: Vec<String>,
}

/// The isolation of nodes, as tested before the run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct IsolationRow {
    /// Nodes could not write files outside of their own directory.
    pub files: bool,
    /// Nodes could not signal or trace processes of others.
    pub signals: bool,
    /// There was no network besides loopback.
    pub network: bool,
    /// The kernel limited processes, memory and CPU time; otherwise they were only monitored.
    pub groups: bool,
    /// The state of each of `net user mount pid ipc landlock memory cpu processes file disk`: `in force`,
    /// `watched`, or `not: ` followed by the reason.
    pub parts: BTreeMap<String, String>,
}

/// Versions of the harness and its environment.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Versions {
    /// Version of the harness.
    pub harness: String,
    /// The commit that the harness was built from, if known.
    pub commit: Option<String>,
    /// Operating system and architecture: `linux x86_64`.
    pub os: String,
    /// Kernel release, if known.
    pub kernel: Option<String>,
    /// Number of CPUs available to the run.
    pub cpus: u64,
}

/// The commit of the binary, or an empty text. The command line sets it, so that a new commit rebuilds no other crate.
pub static COMMIT: std::sync::OnceLock<&str> = std::sync::OnceLock::new();

impl Versions {
    /// The versions on this machine.
    pub fn here() -> Self {
        let kernel = fs::read_to_string("/proc/sys/kernel/osrelease").ok();
        Versions {
            harness: env!("CARGO_PKG_VERSION").to_owned(),
            commit: COMMIT.get().filter(|commit| !commit.is_empty()).map(ToString::to_string),
            os: format!("{} {}", std::env::consts::OS, std::env::consts::ARCH),
            kernel: kernel.map(|release| release.trim().to_owned()),
            cpus: std::thread::available_parallelism().map_or(1, |count| count.get() as u64),
        }
    }
}

/// A `results.json` could not be read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    #[error("{}: {source}", path.display())]
    Io {
        path: PathBuf,
        /// Error of the operating system.
        source: io::Error,
    },
    /// The content is invalid.
    #[error("{}:{}:{}: not a results.json of this harness: {source}", path.display(), source.line(), source.column())]
    Content {
        path: PathBuf,
        /// The error and its position.
        source: serde_json::Error,
    },
    /// The schema version is different.
    #[error(
        "{}: it has schema {found}, this harness reads schema {SCHEMA}; use the harness that wrote it",
        path.display()
    )]
    Schema {
        path: PathBuf,
        /// Its schema version.
        found: u64,
    },
}

/// `data` as JSON, indented, with a final newline.
pub fn json_text(data: &impl Serialize) -> String {
    // Cannot fail: all keys are strings and all numbers are finite.
    let json = serde_json::to_string_pretty(data).expect("plain data is JSON");
    defuse(&json, Escape::Json) + "\n"
}

impl Results {
    /// The line that keeps a reader from taking the verdict for more than it is. After a violation there is no need.
    pub fn unpromised(&self) -> Option<String> {
        let is_needed = !self.not_promised.is_empty() && self.verdict == Verdict::Valid;
        is_needed.then(|| format!("Not promised: {}.", self.not_promised.join("; ")))
    }

    /// The check with these measurements.
    pub(super) fn measured(&self, what: Measures) -> Option<&CheckRow> {
        self.checks.iter().find(|check| check.measures() == what)
    }

    /// Formats as JSON, indented, with a final newline: the content of `results.json` and the output of `--json`.
    pub fn to_json(&self) -> String {
        json_text(self)
    }

    /// Writes `results.json` atomically.
    pub fn write(&self, path: &Path) -> io::Result<()> {
        let unfinished = path.with_extension("json.part");
        let written = fs::File::create(&unfinished)
            .and_then(|mut file| file.write_all(self.to_json().as_bytes()))
            .and_then(|()| fs::rename(&unfinished, path));
        if written.is_err() {
            // Do not leave an incomplete file behind.
            let _ = fs::remove_file(&unfinished);
        }
        written
    }

    /// Reads a `results.json`, or the one in the given folder.
    ///
    /// # Errors
    /// It does not exist, is invalid, or has another schema version.
    pub fn read(path: &Path) -> Result<Self, ReadError> {
        let path = if path.is_dir() { path.join("results.json") } else { path.to_owned() };
        let text =
            fs::read_to_string(&path).map_err(|source| ReadError::Io { path: path.clone(), source })?;
        let json: Json = serde_json::from_str(&text)
            .map_err(|source| ReadError::Content { path: path.clone(), source })?;
        if let Some(found) = json.get("schema").and_then(Json::as_u64)
            && found != SCHEMA
        {
            return Err(ReadError::Schema { path, found });
        }
        let mut results: Self =
            serde_json::from_str(&text).map_err(|source| ReadError::Content { path, source })?;
        results.complete_older();
        // Earlier versions wrote values whole.
        Ok(results.shortened())
    }

    /// The sentence that says so, if the disk of the results was full.
    pub fn full_disk(&self) -> Option<&str> {
        self.failures.iter().find(|failure| failure.disk_full).map(|failure| failure.what.as_str())
    }

    pub fn failing_checks(&self) -> impl Iterator<Item = &CheckRow> {
        self.checks.iter().filter(|check| match check.mode {
            CheckMode::ExpectedToFail => check.verdict == Verdict::Valid,
            _ => check.refutes(),
        })
    }
}
