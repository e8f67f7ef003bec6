//! The journal of a grading: one JSON object per line, written to disk before the result is used.
//!
//! An incomplete last line, as after a crash of the machine, is ignored. The last record of a unit counts. If
//! a submission is prepared again with different files, its earlier results no longer count.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read as _, Seek as _, Write as _};
use std::path::{Path, PathBuf};

use nix::fcntl::{Flock, FlockArg};

use super::record::{ClassPart, JournalLine, Prepared, UnitId, UnitRecord};

/// The journal's name in the output folder.
pub const JOURNAL: &str = "grading.jsonl";

/// Opens or creates the journal in an output folder.
///
/// # Errors
/// `AlreadyExists`: a file of the user's has its name.
pub(super) fn open(folder: &Path) -> io::Result<File> {
    output::file::journal(&folder.join(JOURNAL), "{\"record\":")
}

/// Output folders of other gradings beside `out`, such as those of other parts of the class.
pub fn beside(out: &Path) -> Vec<PathBuf> {
    let entries = out.parent().and_then(|parent| parent.read_dir().ok());
    let folders = entries.into_iter().flatten().flatten().map(|entry| entry.path());
    folders.filter(|folder| folder != out && folder.join(JOURNAL).is_file()).collect()
}

#[derive(Debug, thiserror::Error)]
pub enum JournalError {
    #[error("{}: {source}", path.display())]
    Io { path: PathBuf, source: io::Error },
    /// The message has the path.
    #[error("{0}")]
    Open(#[source] io::Error),
    /// Another process is grading into the same folder.
    #[error("{}: another grading is writing there; wait for it, or choose another --out", path.display())]
    Busy { path: PathBuf },
    /// A line is not a valid record.
    #[error("{}:{line}: not a record of this program: {what}", path.display())]
    Content {
        path: PathBuf,
        /// The line, from 1.
        line: usize,
        what: String,
    },
}

/// All results of a class so far.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct KnownResults {
    pub part: Option<ClassPart>,
    /// How each submission was prepared.
    pub prepared: BTreeMap<String, Prepared>,
    /// The units that have been run.
    pub units: BTreeMap<UnitId, UnitRecord>,
}

impl KnownResults {
    pub fn add(&mut self, record: JournalLine) {
        match record {
            JournalLine::Part(part) => self.part = Some(part),
            JournalLine::Prepared(prepared) => {
                let name = prepared.submission.clone();
                let before = self.prepared.insert(name.clone(), prepared);
                if before.is_some_and(|before| before.fingerprint != self.prepared[&name].fingerprint) {
                    self.units.retain(|unit, _| unit.submission != name);
                }
            }
            JournalLine::Unit(unit) => {
                self.units.insert(unit.unit.clone(), unit);
            }
            JournalLine::Superseded(superseded) => {
                self.prepared.retain(|name, _| !superseded.submissions.contains(name));
                for unit in &superseded.units {
                    self.units.remove(unit);
                }
            }
        }
    }

    /// Reads a journal; empty if the file does not exist.
    pub fn read(path: &Path) -> Result<Self, JournalError> {
        let text = match std::fs::read(path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(KnownResults::default()),
            Err(source) => return Err(JournalError::Io { path: path.to_owned(), source }),
        };
        let mut known = KnownResults::default();
        let whole = text.iter().rposition(|byte| *byte == b'\n').map_or(0, |at| at + 1);
        for (at, line) in text[..whole].split(|byte| *byte == b'\n').enumerate() {
            if line.is_empty() {
                continue;
            }
            known.add(serde_json::from_slice(line).map_err(|error| JournalError::Content {
                path: path.to_owned(),
                line: at + 1,
                what: error.to_string(),
            })?);
        }
        Ok(known)
    }
}

/// A journal opened for writing, locked against other processes.
#[derive(Debug)]
pub struct Journal {
    file: Flock<File>,
    path: PathBuf,
    /// Length of all complete records, bytes.
    len: u64,
}

impl Journal {
    /// Opens the journal in an output folder, whatever its content.
    pub fn lock(folder: &Path) -> Result<Self, JournalError> {
        let path = folder.join(JOURNAL);
        let io = |source| JournalError::Io { path: path.clone(), source };
        let file = open(folder).map_err(JournalError::Open)?;
        let mut file = match Flock::lock(file, FlockArg::LockExclusiveNonblock) {
            Ok(file) => file,
            Err((_, nix::errno::Errno::EWOULDBLOCK)) => return Err(JournalError::Busy { path }),
            Err((_, errno)) => return Err(io(errno.into())),
        };
        let mut text = Vec::new();
        file.rewind().and_then(|()| file.read_to_end(&mut text)).map_err(io)?;
        let whole = text.iter().rposition(|byte| *byte == b'\n').map_or(0, |at| at + 1);
        Ok(Journal { file, path, len: whole as u64 })
    }

    /// Makes the next record the first one.
    pub fn restart(&mut self) {
        self.len = 0;
    }

    /// Creates a journal in `folder` with the given content. Fails if one has records.
    pub fn begin(folder: &Path, known: &KnownResults) -> Result<(), JournalError> {
        let mut journal = Self::lock(folder)?;
        if journal.len > 0 {
            return Err(JournalError::Busy { path: journal.path });
        }
        let prepared = known.prepared.values().cloned().map(JournalLine::Prepared);
        let units = known.units.values().cloned().map(JournalLine::Unit);
        let part = known.part.iter().cloned().map(JournalLine::Part);
        part.chain(prepared).chain(units).try_for_each(|record| journal.write(&record))
    }

    /// Appends a record, and waits until it is on disk.
    pub fn write(&mut self, record: &JournalLine) -> Result<(), JournalError> {
        let mut line = serde_json::to_vec(record).unwrap_or_default();
        line.push(b'\n');
        // A crash or a full disk may have left an incomplete line.
        let cut = self.file.set_len(self.len);
        let written = cut.and_then(|()| self.file.write_all(&line)).and_then(|()| self.file.sync_data());
        written.map_err(|source| JournalError::Io { path: self.path.clone(), source })?;
        self.len += line.len() as u64;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::fs::OpenOptions;

    use super::*;

    fn prepared(name: &str, fingerprint: &str) -> JournalLine {
        let (submission, fingerprint) = (name.to_owned(), fingerprint.to_owned());
        JournalLine::Prepared(Prepared { submission, fingerprint, ..Prepared::default() })
    }

    #[test]
    fn a_journal_created_with_results_contains_them() {
        let dir = tempfile::tempdir().unwrap();
        let mut known = KnownResults::default();
        let class = ClassPart { which: 1, of: 2, submissions: vec!["ann".into(), "bob".into()] };
        for record in [JournalLine::Part(class), prepared("ann", "1"), unit("ann", 1, 1), unit("ann", 2, 2)] {
            known.add(record);
        }
        Journal::begin(dir.path(), &known).unwrap();
        assert_eq!(KnownResults::read(&dir.path().join(JOURNAL)).unwrap(), known);
        assert!(Journal::begin(dir.path(), &known).is_err());
    }

    fn unit(name: &str, repeat: u32, attempts: u32) -> JournalLine {
        let unit = UnitId { submission: name.to_owned(), item: "outage".to_owned(), repeat };
        JournalLine::Unit(UnitRecord { unit, attempts, ..UnitRecord::default() })
    }

    #[test]
    fn records_are_read_back_and_an_incomplete_line_is_ignored() {
        let dir = tempfile::tempdir().unwrap();
        let records = [prepared("ann", "1"), unit("ann", 1, 1), unit("ann", 2, 1), unit("ann", 1, 3)];
        {
            let mut journal = Journal::lock(dir.path()).unwrap();
            let known = KnownResults::read(&journal.path).unwrap();
            assert_eq!(known, KnownResults::default());
            records.iter().for_each(|record| journal.write(record).unwrap());
            let busy = Journal::lock(dir.path()).unwrap_err().to_string();
            assert!(busy.contains("another grading"), "{busy}");
        }
        let path = dir.path().join(JOURNAL);
        let mut file = OpenOptions::new().append(true).open(&path).unwrap();
        file.write_all(b"{\"record\":\"unit\",\"subm").unwrap();
        let mut journal = Journal::lock(dir.path()).unwrap();
        let known = KnownResults::read(&journal.path).unwrap();
        assert_eq!(known.units.values().map(|unit| unit.attempts).collect::<Vec<_>>(), [3, 1]);
        journal.write(&unit("bob", 1, 1)).unwrap();
        // Simulates a full disk during a grading.
        file.write_all(b"{\"record\":\"unit\",\"subm").unwrap();
        journal.write(&unit("bob", 1, 1)).unwrap();
        assert_eq!(KnownResults::read(&path).unwrap().units.len(), 3);
        // Prepared with different files, so earlier results are discarded.
        journal.write(&prepared("ann", "2")).unwrap();
        assert_eq!(KnownResults::read(&path).unwrap().units.len(), 1);
        std::fs::write(&path, "{\"record\":\"unit\"}\n").unwrap();
        let wrong = KnownResults::read(&path).unwrap_err().to_string();
        assert!(wrong.contains("grading.jsonl:1:"), "{wrong}");
    }
}
