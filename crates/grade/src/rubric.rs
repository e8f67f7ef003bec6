//! The rubric by which a class is graded.

use checks::counted;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

/// Placeholder in [`SubmissionRules::node`] for the submission's folder.
pub const DIR: &str = "{{ dir }}";

/// A rubric, as in its file, with resolved paths.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Rubric {
    pub name: String,
    /// A description; may be empty.
    pub about: String,
    /// The seed from which those of all units are derived.
    pub seed: u64,
    /// The requirements for submissions, and how they are started.
    pub submission: SubmissionRules,
    /// The graded items, in order, with distinct names.
    pub items: Vec<RubricItem>,
    /// The solutions with which the rubric itself is tested. They have no effect on a class's grades.
    pub references: Vec<Reference>,
}

/// A solution, right or wrong, whose points are known. It has a `dir`, a `node` or both.
#[derive(Clone, Debug, PartialEq)]
pub struct Reference {
    /// Safe as the name of a folder.
    pub name: String,
    /// Its files, which are treated as a submission. They need not exist where a class is graded.
    pub dir: Option<PathBuf>,
    /// Replaces [`SubmissionRules::node`].
    pub node: Option<String>,
    pub points: RangeInclusive<f64>,
}

/// The requirements for submissions, and how they are started.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SubmissionRules {
    /// The command that starts a node, used for `{{ node }}` in workloads, with [`DIR`] for the submission's folder.
    /// Empty with `compose`.
    pub node: String,
    /// Further commands like `node`, each for the variable of that name in the workloads that have one.
    pub programs: BTreeMap<String, String>,
    /// The rules that are tried in turn for a submission that lacks a required file. They have no alternatives themselves.
    pub alternatives: Vec<SubmissionRules>,
    /// Set if the submission's Compose file starts its nodes.
    pub compose: Option<ComposeRules>,
    /// Required files, relative to the submission's folder.
    pub requires: Vec<String>,
    /// A build command, run once in the submission's folder.
    pub build: Option<String>,
    /// Time limit of the build.
    pub build_timeout: Duration,
    /// Whether the build may use the network of this machine.
    pub build_network: bool,
    /// Environment variables of the build and the nodes.
    pub env: BTreeMap<String, String>,
    /// Resource limits of a node: settings of a workload's `[cluster.limits]`, as for `--set`.
    pub limits: Vec<String>,
    /// Maximum unpacked size, bytes.
    pub max_size: u64,
}

#[derive(Clone, Debug, PartialEq)]
pub struct ComposeRules {
    /// Relative to the submission's folder; `None`: as Compose finds it.
    pub file: Option<String>,
    /// The images of this machine that a submission may use and build on.
    pub images: Vec<String>,
}

/// A workload and its points.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RubricItem {
    /// Its name; by default the workload's file name without extension.
    pub name: String,
    /// A description; may be empty.
    pub about: String,
    pub workload: PathBuf,
    /// Where students have that file, if the rubric is an [assignment's](crate::assignment).
    pub in_handout: Option<PathBuf>,
    /// Number of runs, each with its own seed; at least 1.
    pub repeats: u32,
    /// Time limit of a run.
    pub timeout: Duration,
    pub time: Time,
    /// Whether its nodes use ports fixed by the workload, so that two runs cannot be concurrent.
    pub fixed_ports: bool,
    /// Those of the submission's `programs` for which the workload has a variable.
    pub programs: Vec<String>,
    /// The tables of the workload whose nodes run the submission, as `--set` names them.
    pub tables: Vec<String>,
    /// The nodes of its other tables.
    pub instructors_nodes: Vec<String>,
    /// The files that the commands of the workload's checkers and models name.
    pub checker_files: Vec<PathBuf>,
    /// The `.proto` files of its protocol.
    pub proto_files: Vec<PathBuf>,
    /// The protocol file of the workload, as an absolute path; `None`: a built-in protocol.
    pub protocol: Option<PathBuf>,
    /// Additional settings, as for `--set`.
    pub set: Vec<String>,
    /// Additional variables, as for `--var`.
    pub vars: Vec<String>,
    /// The graded checks, in the file's order; at least one.
    pub checks: Vec<CheckPoints>,
    /// How repeats become points.
    pub credit: Credit,
    /// Whether students can see it (Gradescope's `visibility`).
    pub visible: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub struct CheckPoints {
    /// Its name in the workload's `[checks]`.
    pub check: String,
    /// Points if all repeats pass; not negative.
    pub points: f64,
}

/// How the results of repeats are converted to points.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Credit {
    /// In proportion to the decided repeats that passed.
    #[default]
    Share,
    /// All points if no decided repeat failed, otherwise none.
    AllOrNothing,
}

/// The time in which an item runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Time {
    #[default]
    Real,
    /// Its result does not depend on the machine's load. A run that cannot be simulated takes place in real time.
    Simulated,
}

histories::named!(Time { Real = "real", Simulated = "simulated" });
histories::named!(Credit { Share = "share", AllOrNothing = "all-or-nothing" });

impl Rubric {
    /// A one-line summary: the number of items, of runs per submission, and of points.
    pub fn summary(&self) -> String {
        let runs: u64 = self.items.iter().map(|item| u64::from(item.repeats)).sum();
        format!(
            "{}: {}, {} a submission, {} points, seed {}",
            self.name,
            counted(self.items.len(), "item"),
            counted(runs, "run"),
            self.points(),
            self.seed
        )
    }

    pub fn points(&self) -> f64 {
        self.items.iter().map(RubricItem::points).sum()
    }
}

impl RubricItem {
    /// Its workload, and the files that this names.
    pub fn files(&self) -> impl Iterator<Item = &PathBuf> {
        [&self.workload].into_iter().chain(&self.protocol).chain(&self.checker_files).chain(&self.proto_files)
    }

    /// The total number of points of its checks.
    pub fn points(&self) -> f64 {
        self.checks.iter().map(|check| check.points).sum()
    }
}
