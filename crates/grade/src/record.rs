//! Records of the journal: one line per preparation of a submission, and one per unit.

use serde::{Deserialize, Serialize};

use reports::finding::Finding;
pub use runner::host::HostLoad;

/// One repeat of one item of the rubric for one submission.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct UnitId {
    /// The submission's name.
    pub submission: String,
    /// The item's name.
    pub item: String,
    /// The number of the repeat, from 1.
    pub repeat: u32,
}

/// The result of one check in one unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Mark {
    /// The check was judged and found no violation.
    Passed,
    /// The check proved a violation, or the submission could not be run.
    Failed,
    /// There was nothing to judge, or it proved nothing; [`Blame`] says why.
    Undecided,
}

/// Who left checks of a unit undecided.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Blame {
    /// The submission itself may have brought it about, for example by not answering.
    #[default]
    Unknown,
    /// The harness failed; the same command runs it again.
    Harness,
    /// The machine was overloaded in every attempt; the same command runs it again.
    Machine,
}

/// How a submission that had started left its checks nothing to judge.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Breakdown {
    /// A node ended by itself.
    Crash,
    /// A node was stopped at a limit.
    Limit,
    /// A node went past its links.
    Bypass,
    /// Any other failure of a node after the load began, as when it is not ready after a restart.
    Midway,
}

impl Breakdown {
    /// What the program does.
    pub fn words(self) -> &'static str {
        match self {
            Breakdown::Crash => "crashes",
            Breakdown::Limit => "exceeds a limit",
            Breakdown::Bypass => "bypasses its links",
            Breakdown::Midway => "fails during the run",
        }
    }
}

/// A violation that made a run invalid, found only by checks that its item does not list.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Unscored {
    pub finding: Finding,
    /// Whether a busy machine may be the reason. The run is not repeated for that, as no points depend on it.
    pub is_doubtful: bool,
}

/// One check of one unit.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CheckMark {
    /// The check's name, one of the item's.
    pub check: String,
    pub mark: Mark,
    /// Whether it failed because the submission did not run (a node does not start, ended by itself, or
    /// answers nothing), rather than because of a violation.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub not_run: bool,
    /// With `not_run`: what happened, if the submission did start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub breakdown: Option<Breakdown>,
    /// Why it did not pass, in one sentence; otherwise empty.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub why: String,
    /// The most basic findings in which it has a part, at most three.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub found: Vec<Finding>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct UnitRecord {
    #[serde(flatten)]
    pub unit: UnitId,
    /// The run's seed, derived from the rubric's seed, the item and the repeat; equal for all submissions.
    pub seed: u64,
    /// Number of runs; more than one if earlier ones failed because of the machine.
    pub attempts: u32,
    /// The exit code of the last run; `None`: it did not exit by itself.
    pub exit_code: Option<u8>,
    /// The item's checks, in the rubric's order.
    pub checks: Vec<CheckMark>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unscored: Vec<Unscored>,
    /// Why checks are undecided, if any are.
    #[serde(default)]
    pub blame: Blame,
    /// Problems of the run as a whole (`why` in the results); empty if there were none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub why: Vec<String>,
    /// The last lines of a node's log, if the submission could not be run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub log: Vec<String>,
    /// The submission's own lines that a trace in a log names, each with its place.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub own_lines: Vec<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub simulated: bool,
    /// The run's folder, relative to the submission's folder in `submissions` or `hidden`.
    #[serde(default)]
    pub folder: String,
    /// The shell commands with which a student can repeat the run with the same seed.
    #[serde(default)]
    pub rerun: String,
    /// Duration of the last run, ms.
    #[serde(default)]
    pub duration_ms: u64,
    /// The load of the machine during the run.
    #[serde(default)]
    pub host: HostLoad,
    /// Fingerprint of everything in the rubric and its workloads that affects the run.
    #[serde(default)]
    pub basis: String,
    /// The active kinds of isolation: `files signals` …, or `none`.
    #[serde(default)]
    pub isolation: String,
}

/// The result of preparing a submission: unpacking, checking and building it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Prepared {
    /// The submission's name.
    pub submission: String,
    /// Fingerprint of its files.
    #[serde(default)]
    pub fingerprint: String,
    /// Why it cannot be graded, in one sentence for the student (a missing file, a failed build, an invalid
    /// archive); `None`: it can. If refused, all checks count as failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refused: Option<String>,
    /// The last lines of the build's output, if it failed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub log: Vec<String>,
    /// The build's isolation: `files signals`, or `none`; empty if there was no build.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub isolation: String,
    /// Whether it was refused because its program could not be found or unpacked, which a person may be able to do.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub review: bool,
    /// What was assumed or repaired to get from the files handed in to a program, in sentences for the student.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub assumed: Vec<String>,
    /// The version of the harness that prepared and ran it.
    #[serde(default = "first_version")]
    pub version: String,
    /// Fingerprint of the rubric's rules for submissions, to tell a change of these from a change of the files.
    #[serde(default)]
    pub rules: String,
    /// Fingerprint of the rubric's alternatives, if the first rules did not fit the submission.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub alternatives: String,
    /// Whether it may have been refused because this machine lacks a program for its language. The same command tries it again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_tool: bool,
}

/// The only version that did not record itself.
fn first_version() -> String {
    "0.1.0".to_owned()
}

/// Results that no longer count. Their files are in a folder of their own.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Superseded {
    /// The folder, relative to the output folder.
    pub folder: String,
    /// The reasons, one sentence each.
    pub why: Vec<String>,
    /// Submissions that must be prepared again.
    pub submissions: Vec<String>,
    /// Units that must be run again.
    pub units: Vec<UnitId>,
}

/// The part of a class that is graded into a folder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClassPart {
    /// The number of the part, from 1.
    pub which: usize,
    /// The number of parts.
    pub of: usize,
    /// All submissions of the class, including those of other parts.
    pub submissions: Vec<String>,
}

/// Points that a person gives. They are in [a file of their own](crate::decisions), and not in the journal.
#[derive(Clone, Debug, PartialEq)]
pub struct Decision {
    pub submission: String,
    /// The item and its check; `None`: the points are added to the total.
    pub check: Option<(String, String)>,
    pub points: f64,
    pub note: String,
}

impl Decision {
    pub const HEADINGS: [&str; 5] = ["submission", "item", "check", "points", "note"];
}

/// One line of the journal.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "record", rename_all = "kebab-case")]
pub enum JournalLine {
    /// The start of a grading.
    Part(ClassPart),
    /// A submission was prepared or refused.
    Prepared(Prepared),
    Unit(UnitRecord),
    /// A regrade began.
    Superseded(Superseded),
}
