//! Saves what a search has found: a workload, and a failed run of it.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use super::trial::Trial;
use histories::history::reader;
use reports::results::json_text;
use reports::shrunk::{self, Shrinking};
use reports::{junit, page};

/// The file of a workload that a search hands out.
pub struct SavedWorkload<'a> {
    pub path: &'a Path,
    /// The command that runs it.
    pub rerun: String,
}

impl SavedWorkload<'_> {
    /// Keeps `run` in a new folder among `results`, and returns that. Its reports then name this file instead of the trial's, and
    /// with `shrinking` its page says which faults were needed.
    ///
    /// # Errors
    /// It has no files, or they cannot be moved or written.
    pub fn keep(&self, run: Trial, results: &Path, shrinking: Option<&Shrinking>) -> io::Result<PathBuf> {
        let mut kept = run.results.clone().map_err(io::Error::other)?;
        let folder = run.keep(results)?;
        let folder = folder.strip_prefix(std::env::current_dir()?).unwrap_or(&folder);
        kept.folder = Some(folder.display().to_string());
        kept.file = self.path.display().to_string();
        kept.rerun.clone_from(&self.rerun);
        kept.write(&folder.join("results.json"))?;
        fs::write(folder.join("junit.xml"), junit::render(&kept))?;
        if let Some(shrinking) = shrinking {
            fs::write(folder.join(shrunk::FILE_NAME), json_text(shrinking))?;
        }
        let record = reader::read(&folder.join("history.jsonl")).ok();
        let files = page::RunFiles::read(folder, &kept, record.as_ref());
        fs::write(folder.join("report.html"), page::render(&kept, &files))?;
        Ok(folder.to_owned())
    }
}
