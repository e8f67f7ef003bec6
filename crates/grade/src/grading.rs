//! What a grading is given, and the events that it reports.

use std::path::{Path, PathBuf};

use super::journal;
use super::prepare::BuildIsolation;
use super::record::{ClassPart, Superseded, UnitId, UnitRecord};
use super::rubric::{Rubric, RubricItem, Time};
use super::submission::Submission;
use runner::Stop;
use runner::host::HostWatch;

pub struct Grading<'a> {
    pub rubric: &'a Rubric,
    /// The rubric's file, of which the output folder gets a copy; `None`: it must not be stored.
    pub rubric_text: Option<&'a str>,
    pub submissions: &'a [Submission],
    /// Whether all earlier results are superseded.
    pub fresh: bool,
    /// The output folder, which must exist.
    pub out: &'a Path,
    pub part: ClassPart,
    /// Maximum number of concurrent runs.
    pub jobs: usize,
    /// Whether fewer are started if the machine has no room for them.
    pub by_load: bool,
    /// Whether each run gets a network of its own.
    pub own_network: bool,
    /// If the submissions are mutants: the name of the unchanged solution. Each is then graded only until it has lost a point or
    /// timed out, and none once that one has.
    pub unchanged: Option<&'a str>,
    /// Isolation of builds, and folders that are hidden from builds and nodes: other submissions and their results.
    pub build_isolation: BuildIsolation<'a>,
    /// Isolation of nodes, as for `harness run --isolation`.
    pub isolation: &'a str,
    /// The harness executable.
    pub harness: &'a Path,
    /// Tells whether the machine was overloaded.
    pub host: &'a HostWatch,
    pub stop: Stop<'a>,
    /// Called for each event.
    pub tell: &'a (dyn Fn(&Event<'_>) + Sync),
}

impl Grading<'_> {
    pub(super) fn item(&self, unit: &UnitId) -> Option<&RubricItem> {
        self.rubric.items.iter().find(|item| item.name == unit.item)
    }

    /// Whether a unit is tried in simulated time. The simulator needs namespaces.
    pub(super) fn simulates(&self, unit: &UnitId) -> bool {
        self.own_network && self.item(unit).is_some_and(|item| item.time == Time::Simulated)
    }

    /// Everything that is hidden from builds and nodes. Other parts of the class may be graded at the same time, so their
    /// results are looked for each time. The harness is among it, since its bundled nodes solve the labs.
    pub(super) fn hidden(&self) -> Vec<PathBuf> {
        let path = std::env::var_os("PATH").unwrap_or_default();
        let installed = std::env::split_paths(&path).map(|folder| folder.join("harness"));
        let programs = installed.chain([self.harness.to_owned()]).filter_map(|it| it.canonicalize().ok());
        let programs = histories::sorted(programs.filter(|program| program.is_file()));
        [self.build_isolation.hidden, &journal::beside(self.out), &programs].concat()
    }
}

/// An event of a grading.
#[derive(Debug)]
pub enum Event<'a> {
    /// Earlier results no longer count.
    Regrade(&'a Superseded),
    /// Number of units with a result, and of all units.
    Counted(usize, usize),
    /// A submission that cannot be graded, and the reason.
    Refused(&'a str, &'a str),
    /// This many units need no run.
    Skipped(usize),
    /// A unit is being run; the number of the attempt.
    Began(&'a UnitId, u32),
    /// A unit will be run again, for this reason.
    Again(&'a UnitId, &'a str),
    Done(&'a UnitRecord),
}
