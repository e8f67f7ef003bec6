//! `hunt.jsonl`: a line for each run and each finding, from which a hunt resumes.

use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};

use nix::fcntl::{Flock, FlockArg};
use serde::{Deserialize, Serialize};

use super::plan::Plan;
use super::summary::{Finding, Summary, Tried};
use crate::output::file;

pub const JOURNAL: &str = "hunt.jsonl";
/// How [`Line::Hunt`] begins.
const START: &str = "{\"hunt\":";

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Line {
    /// The first line. `subject` is a hash of the workload and the way of searching.
    Hunt {
        subject: u64,
        seed: u64,
    },
    Run {
        number: u64,
        plan: Option<Plan>,
        states: Vec<u64>,
        tried: Tried,
    },
    /// It replaces earlier findings of its kind.
    Found(Finding),
}

/// What the text of a journal says of its hunt, which may still go on.
///
/// # Errors
/// A complete line is not a record.
pub fn recorded(text: &str) -> Result<Summary, String> {
    let mut summary = Summary::default();
    for (number, line) in text.split_inclusive('\n').filter(|line| line.ends_with('\n')).enumerate() {
        match serde_json::from_str(line)
            .map_err(|_| format!("line {} is not a record of a hunt", number + 1))?
        {
            Line::Hunt { seed, .. } => summary.seed = seed,
            Line::Run { tried, .. } => summary.tried.add(&tried),
            Line::Found(finding) => {
                summary.findings.retain(|earlier| earlier.kind != finding.kind);
                summary.findings.push(finding);
            }
        }
    }
    Ok(summary)
}

/// The file, which no other hunt can open meanwhile.
pub struct Journal {
    file: Flock<File>,
    path: PathBuf,
}

impl Journal {
    /// Opens or creates the journal in `folder`, and returns its lines. An incomplete last one is removed.
    pub fn open(folder: &Path) -> Result<(Self, Vec<Line>), String> {
        let path = folder.join(JOURNAL);
        let failed = |error: std::io::Error| format!("{}: {error}", path.display());
        std::fs::create_dir_all(folder).map_err(failed)?;
        let file = file::journal(&path, START).map_err(|error| error.to_string())?;
        let mut file = Flock::lock(file, FlockArg::LockExclusiveNonblock).map_err(|_| {
            format!("{}: another hunt is writing there; wait for it, or choose another --out", path.display())
        })?;
        let mut text = Vec::new();
        file.read_to_end(&mut text).map_err(failed)?;
        text.truncate(text.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1));
        let mut lines = Vec::new();
        for (number, line) in text.split_inclusive(|byte| *byte == b'\n').enumerate() {
            let wrong = |error| format!("{}:{}: not a record of a hunt: {error}", path.display(), number + 1);
            lines.push(serde_json::from_slice(line).map_err(wrong)?);
        }
        file.set_len(text.len() as u64).map_err(failed)?;
        Ok((Journal { file, path }, lines))
    }

    pub fn append(&mut self, line: &Line) -> io::Result<()> {
        let text = serde_json::to_string(line)? + "\n";
        self.file.write_all(text.as_bytes()).map_err(file::at(&self.path))
    }
}
