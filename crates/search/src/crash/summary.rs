//! What a search for crashes has found and covered.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use tracer::FileSystem;
use tracer::record::{Moment, Tear};

use super::life::Stage;
use crate::kind::ViolationKind;
use checks::evidence::Entry;
use reports::document::{Doc, code, field, gap, line, painted, paragraph, paragraphs};
use reports::style::Paint;
use reports::verdict::{EXIT_BROKEN, EXIT_INTERRUPTED, EXIT_INVALID, EXIT_UNKNOWN, EXIT_VALID};

/// A search that has tried fewer states, and has others left, has hardly looked.
const ENOUGH: u64 = 30;

/// A distinct violation, and the smallest loss that was seen to cause it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Finding {
    #[serde(flatten)]
    pub kind: ViolationKind,
    pub story: String,
    /// What the program has said of it, with `*` for numbers, paths and the like.
    #[serde(default)]
    pub error: String,
    /// Whether the first of its crashes is a kill.
    #[serde(default)]
    pub begins_with_kill: bool,
    /// Other violations of the same state.
    pub also: Vec<ViolationKind>,
    /// That of the last crash that loses anything, or else of the last; [`Stage::Error`] after a call that fails.
    pub stage: Stage,
    /// When all its crashes come, in words.
    pub when: String,
    /// The mildest one on which it can happen; `None`: no write to a file is lost.
    pub file_system: Option<FileSystem>,
    pub tear: Tear,
    /// The kinds of the files that lose something in it.
    pub files: Vec<String>,
    /// The system calls that matter.
    pub calls: Vec<String>,
    /// Whether no smaller part of the loss fails, as far as it was tried to the end.
    pub is_minimal: bool,
    /// How often the damaged files were tried again, and how often they failed then.
    pub repeated: (u32, u32),
    /// Has the damaged files.
    pub folder: PathBuf,
    /// The ids of the states that led to it.
    pub states: Vec<u64>,
    pub after_ms: u64,
}

impl Finding {
    /// Whether both are probably the same bug.
    pub fn is_like(&self, other: &Finding) -> bool {
        // A recovery may be a first start again, and goes on to take a write.
        let is_later = |finding: &Finding| matches!(finding.stage, Stage::Recovery | Stage::NewWrite);
        let has_said_the_same =
            [self, other].iter().all(|it| !it.error.is_empty() && it.stage != Stage::FirstStart);
        (self.kind == other.kind || self.also.contains(&other.kind) || other.also.contains(&self.kind))
            // One that was stored without an error may be any.
            && (self.error == other.error || self.error.is_empty() || other.error.is_empty())
            && self.files == other.files
            && (self.stage == other.stage || is_later(self) || is_later(other) || has_said_the_same)
    }

    pub fn cause(&self) -> String {
        let Some(file_system) = self.file_system else {
            let crash = if self.begins_with_kill { "kill" } else { "crash" };
            return format!("a {crash} {}, in which no write to a file is lost", self.when);
        };
        let disk = match self.tear {
            Tear::None => "",
            Tear::Flush if file_system != FileSystem::Ext4 => "",
            Tear::Flush => {
                ", but only in the milliseconds until the data has arrived that ext4 writes at a rename over a file"
            }
            Tear::Page => ", on a disk that can tear a page of 4 KiB",
            Tear::Append => ", but it needs an append that is cut within a page, which ext4 itself prevents",
        };
        let only = if file_system == FileSystem::default() { "" } else { " only" };
        let crash = if self.begins_with_kill { "kill" } else { "power loss" };
        format!("a {crash} {}; possible{only} in the model {}{disk}", self.when, file_system.name())
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Share {
    pub tried: u64,
    pub all: u64,
}

impl Share {
    pub fn add(&mut self, is_tried: bool) {
        (self.tried, self.all) = (self.tried + u64::from(is_tried), self.all + 1);
    }
}

#[derive(Clone, Debug, Default, Serialize)]
pub struct Coverage {
    /// Of the recorded run. A point counts as tried with one of its states.
    pub points: BTreeMap<Moment, Share>,
    pub kinds: Share,
    /// Of [`Stage::Error`]: the calls that fail.
    pub states: BTreeMap<Stage, Share>,
}

impl Coverage {
    pub fn in_all(&self) -> Share {
        let add = |sum: Share, one: &Share| Share { tried: sum.tried + one.tried, all: sum.all + one.all };
        self.states.values().fold(Share::default(), add)
    }
}

/// The outcome of a search, with all that it has resumed.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Summary {
    pub workload: String,
    pub seed: u64,
    pub file_system: FileSystem,
    pub findings: Vec<Finding>,
    /// Findings of an earlier search that did not occur again.
    pub gone: Vec<Finding>,
    pub coverage: Coverage,
    pub passed: u64,
    /// States whose files were equal to those of another.
    pub same: u64,
    pub failed: u64,
    pub undecided: u64,
    /// Why the first undecided state is so, and the folder with its files.
    pub doubt: Option<(String, PathBuf)>,
    /// By required check: the states in which it could have found something.
    pub checks: BTreeMap<String, u64>,
    /// What the search must have seen to be valid.
    pub evidence: Vec<Entry>,
    /// How often the program has recovered in this command, and how long that took in all.
    pub recoveries: u64,
    pub took_ms: u64,
    /// What was not tried for other reasons than time, in words.
    pub left_out: Vec<String>,
    /// Why the search could not go on.
    pub problem: Option<String>,
    pub interrupted: bool,
}

impl Summary {
    /// Finding nothing counts as valid only if each state had a verdict, and each required check could have found something.
    pub fn exit_code(&self) -> u8 {
        match () {
            () if !self.findings.is_empty() => EXIT_INVALID,
            () if self.problem.is_some() => EXIT_BROKEN,
            () if self.interrupted => EXIT_INTERRUPTED,
            () if self.doubt().is_some() => EXIT_UNKNOWN,
            () => EXIT_VALID,
        }
    }

    fn doubt(&self) -> Option<String> {
        let blind = self.checks.iter().find(|(_, states)| **states == 0);
        let (Share { tried, all }, kinds) = (self.coverage.in_all(), self.coverage.kinds);
        match () {
            () if self.undecided + self.failed > 0 => Some("not every state came to a verdict".to_owned()),
            () if self.passed == 0 => Some("no state was tried; a longer --for gives it time".to_owned()),
            () if tried < all.min(ENOUGH) || 2 * kinds.tried < kinds.all => Some(format!(
                "only {tried} of {all} states were tried, at {} of {} kinds of points; the same command tries more",
                kinds.tried, kinds.all
            )),
            () if self.coverage.states.get(&Stage::Error).is_some_and(|errors| errors.tried == 0) => {
                Some("no call was made to fail; a longer --for gives it time".to_owned())
            }
            () => self.evidence.iter().find_map(|entry| entry.open.clone()).or_else(|| {
                blind.map(|(check, _)| format!("the required check {check} could decide no state"))
            }),
        }
    }

    fn is_complete(&self) -> bool {
        self.coverage.states.values().all(|share| share.tried == share.all)
    }

    pub fn document(&self) -> Doc {
        let mut out = Doc::default();
        for finding in &self.findings {
            let ((tried, failed), folder) = (finding.repeated, finding.folder.display());
            out += line(painted(
                Paint::Bad,
                format!("FOUND  {}, after {} s", finding.kind, finding.after_ms / 1000),
            )) + field("seen", paragraph(&finding.story))
                + field("cause", paragraph(finding.cause()) + code(&finding.calls.join("\n")))
                + field("", paragraph(format!("The damaged files failed again {failed} times of {tried}.")))
                + field("to send", line(folder.to_string()))
                + field("again", line(format!("sh {folder}/repeat.sh")))
                + gap();
        }
        for Finding { kind, folder, .. } in &self.gone {
            out += paragraph(format!(
                "{kind} was found earlier ({}), but did not occur again",
                folder.display()
            )) + gap();
        }
        out += self.covered() + field("not tried", paragraphs(&self.left_out));
        if let Some((why, folder)) = &self.doubt {
            out += field("unknown", paragraph(why) + line(format!("its files are in {}", folder.display())));
        }
        let conclusion = match self.exit_code() {
            EXIT_INVALID => &checks::counted(self.findings.len(), "finding"),
            EXIT_VALID if self.is_complete() => "nothing found; all states were tried",
            EXIT_VALID => "nothing found; the same command tries the other states",
            EXIT_UNKNOWN => &format!("unknown, as {}", self.doubt().unwrap_or_default()),
            _ => "ended early with nothing found",
        };
        out + gap() + line(format!("{}: {conclusion}", self.workload))
    }

    fn covered(&self) -> Doc {
        let Coverage { points, kinds, states } = &self.coverage;
        let of = |Share { tried, all }: &Share, what: &str| format!("{tried} of {all} {what}");
        let moments =
            [(Moment::Sync, "syncs"), (Moment::Rename, "renames"), (Moment::Truncation, "truncations")];
        let mut shown: Vec<String> =
            moments.iter().filter_map(|(moment, what)| Some(of(points.get(moment)?, what))).collect();
        shown.extend(points.get(&Moment::End).filter(|end| end.tried > 0).map(|_| "the end".to_owned()));
        let points = (kinds.all > 0).then(|| format!("{}; {}", shown.join(", "), of(kinds, "kinds")));
        let stages = [
            (Stage::FirstStart, "in the first start"),
            (Stage::Load, "under the load"),
            (Stage::Shutdown, "during and after a clean shutdown"),
            (Stage::Command, "during and after the command"),
            (Stage::Kill, "of a kill, before a power loss"),
            (Stage::SecondLoad, "with a whole load after the recovery"),
            (Stage::Recovery, "of a second crash, during recovery"),
            (Stage::NewWrite, "after a new write"),
            (Stage::Error, "with a call that fails"),
        ];
        let states = stages
            .iter()
            .filter_map(|(stage, what)| Some(of(states.get(stage).filter(|it| it.all > 0)?, what)));
        let counts = [
            (self.passed, "passed"),
            (self.same, "equal to another"),
            (self.failed, "failed"),
            (self.undecided, "unknown"),
        ];
        let counts: Vec<String> = counts
            .iter()
            .filter(|(count, _)| *count > 0)
            .map(|(count, word)| format!("{count} {word}"))
            .collect();
        let verdicts = (!counts.is_empty())
            .then(|| format!("{}, in the model {}", counts.join(", "), self.file_system.name()));
        let checks: Vec<String> =
            self.checks.iter().map(|(check, states)| format!("{check} in {states}")).collect();
        field("points", paragraphs(points))
            + field("states", paragraphs(states))
            + field("verdicts", paragraphs(verdicts))
            + field("decided", paragraphs((self.passed > 0).then(|| checks.join(", "))))
            + field("time", paragraph(format!("{} recoveries in {} s", self.recoveries, self.took_ms / 1000)))
    }
}
