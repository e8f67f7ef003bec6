//! A row of the index: what a run, a hunt or a grading has found.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use serde::Deserialize;

use super::head::Head;
use super::layout::{Kind, has, has_file};
use super::root::Root;
use checks::{Verdict, counted};
use grade::journal::JOURNAL;
use grade::outputs::names;
use grade::score::{round, show};
use reports::shrunk::{self, Shrinking};
use reports::verdict::{EXIT_INVALID, EXIT_VALID};
use run::folder::{self, HISTORY, PAGE, RESULTS};
use search::hunt;

/// The most bytes that are read of a journal or of grades.
const MOST_BYTES: u64 = 256 << 20;
/// The most bytes that are read of the first line of a history.
const MOST_LINE_BYTES: u64 = 1 << 20;

/// What stands in the column of verdicts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Status {
    Judged(Verdict),
    Graded,
    /// It still goes on, or was killed.
    Unfinished,
    Unreadable,
}

impl Status {
    pub const ALL: [Self; 6] = [
        Self::Judged(Verdict::Valid),
        Self::Judged(Verdict::Invalid),
        Self::Judged(Verdict::Unknown),
        Self::Graded,
        Self::Unfinished,
        Self::Unreadable,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::Judged(verdict) => verdict.name(),
            Self::Graded => "graded",
            Self::Unfinished => "unfinished",
            Self::Unreadable => "unreadable",
        }
    }
}

#[derive(Debug)]
pub(super) struct Entry {
    pub folder: PathBuf,
    pub kind: Kind,
    pub status: Status,
    /// That of the workload or the rubric, or else of a folder.
    pub name: String,
    /// The name of its page in its folder, if it has one or one can be made.
    pub page: Option<&'static str>,
    /// When a run began, or a hunt or a grading last wrote.
    pub time: SystemTime,
    /// Its seed, size and the like, in a few words each.
    pub facts: Vec<String>,
    /// What it found, or why that is not known.
    pub remark: String,
}

#[derive(Deserialize)]
struct Grades {
    rubric: String,
    of: f64,
    submissions: Vec<Grade>,
}

#[derive(Deserialize)]
struct Grade {
    points: f64,
    needs_review: bool,
}

impl Entry {
    pub fn read(root: &Root, folder: PathBuf, kind: Kind) -> Self {
        let began = folder::began(&folder);
        let named = if began.is_some() { folder.parent().unwrap_or(&folder) } else { &folder };
        let mut entry = Entry {
            kind,
            status: Status::Unfinished,
            name: named.file_name().unwrap_or_default().display().to_string(),
            page: None,
            time: began.unwrap_or_else(|| modified(&folder)),
            facts: Vec::new(),
            remark: String::new(),
            folder,
        };
        let (file, read) = match kind {
            Kind::Run | Kind::Shrunk | Kind::GradedRun => (RESULTS, entry.read_run(root)),
            Kind::Hunt => (hunt::JOURNAL, entry.read_hunt(root)),
            Kind::Grading => (names::GRADES, entry.read_grading(root)),
        };
        if let Err(why) = read {
            (entry.status, entry.remark) = (Status::Unreadable, format!("{file} cannot be read: {why}"));
        }
        entry
    }

    fn open(&self, root: &Root, name: &str) -> Result<File, String> {
        root.open(&self.folder.join(name)).map_err(|error| error.to_string())
    }

    fn text(&self, root: &Root, name: &str) -> Result<String, String> {
        io::read_to_string(self.open(root, name)?.take(MOST_BYTES)).map_err(|error| error.to_string())
    }

    fn read_run(&mut self, root: &Root) -> Result<(), String> {
        self.page = has_file(&self.folder, HISTORY).then_some(PAGE);
        if !has(&self.folder, RESULTS) {
            self.remark = format!("The run has no {RESULTS}: it still goes on, or it was killed.");
            self.read_first_event(root);
            return Ok(());
        }
        let head = Head::read(&self.open(root, RESULTS)?)?;
        (self.status, self.name, self.page) = (Status::Judged(head.verdict), head.workload, Some(PAGE));
        self.time = humantime::parse_rfc3339(&head.started).unwrap_or(self.time);
        self.facts.extend(head.cell.iter().map(|(name, value)| format!("{name}={value}")));
        self.facts.extend([format!("seed {}", head.seed), format!("{:.1} s", head.duration_ms as f64 / 1e3)]);
        let shrinking =
            (self.kind == Kind::Shrunk).then(|| self.text(root, shrunk::FILE_NAME).ok()).flatten();
        self.remark = match shrinking.and_then(|text| serde_json::from_str::<Shrinking>(&text).ok()) {
            Some(shrinking) => format!("{}; {}", shrinking.violation, shrinking.sentence()),
            None => head.why.join("; "),
        };
        Ok(())
    }

    /// The first event of a history names the workload and the seed.
    fn read_first_event(&mut self, root: &Root) {
        let Ok(history) = self.open(root, HISTORY) else { return };
        let (workload, seed) = folder::named(history.take(MOST_LINE_BYTES));
        if let Some(workload) = workload {
            self.name = workload;
        }
        self.facts.extend(seed.map(|seed| format!("seed {seed}")));
    }

    fn read_hunt(&mut self, root: &Root) -> Result<(), String> {
        self.time = modified(&self.folder.join(hunt::JOURNAL));
        let summary = hunt::recorded(&self.text(root, hunt::JOURNAL)?)?;
        self.facts = vec![format!("seed {}", summary.seed), counted(summary.tried.runs(), "run")];
        let found: Vec<String> = summary.findings.iter().map(|finding| finding.kind.to_string()).collect();
        let (verdict, remark) = match summary.exit_code() {
            EXIT_INVALID => (Verdict::Invalid, format!("The hunt found {}.", found.join("; "))),
            // The verdict of a run with a violation is known before the finding has been shrunk and recorded.
            _ if summary.tried.invalid > 0 => {
                let runs = counted(summary.tried.invalid, "invalid run");
                (Verdict::Unknown, format!("The hunt had {runs}, and has recorded no finding yet."))
            }
            EXIT_VALID => (Verdict::Valid, "The hunt has found nothing so far.".to_owned()),
            _ => (Verdict::Unknown, "Too few runs with faults came to a verdict.".to_owned()),
        };
        (self.status, self.remark) = (Status::Judged(verdict), remark);
        Ok(())
    }

    fn read_grading(&mut self, root: &Root) -> Result<(), String> {
        self.time = modified(&self.folder.join(JOURNAL));
        self.page = has_file(&self.folder, names::PAGE).then_some(names::PAGE);
        if !has(&self.folder, names::GRADES) {
            self.remark =
                format!("The grading has no {}: it still goes on, or it was killed.", names::GRADES);
            return Ok(());
        }
        let Grades { rubric, of, submissions } =
            serde_json::from_str(&self.text(root, names::GRADES)?).map_err(|error| error.to_string())?;
        let average =
            submissions.iter().map(|grade| grade.points).sum::<f64>() / submissions.len().max(1) as f64;
        (self.status, self.name) = (Status::Graded, rubric);
        self.facts.push(counted(submissions.len(), "submission"));
        self.remark = format!("{} of {} points on average", show(round(average)), show(of));
        let open = submissions.iter().filter(|grade| grade.needs_review).count();
        if open > 0 {
            self.remark += &format!("; {} to review", counted(open, "submission"));
        }
        Ok(())
    }
}

fn modified(path: &Path) -> SystemTime {
    path.symlink_metadata().and_then(|about| about.modified()).unwrap_or(SystemTime::UNIX_EPOCH)
}
