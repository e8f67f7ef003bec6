//! The journal of a grading.
//!
//! The last record of a unit counts. If a submission is prepared again with different files, its earlier results no longer count.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use super::record::{ClassPart, Decision, JournalLine, Prepared, UnitId, UnitRecord};
use output::journal::{self, Entry};

/// The journal's name in the output folder.
pub const JOURNAL: &str = "grading.jsonl";

pub type Journal = journal::Journal<JournalLine>;

impl Entry for JournalLine {
    const FILE: &str = JOURNAL;
    const WORK: &str = "grading";
    const START: &str = "{\"record\":";
    const IS_SYNCED: bool = true;
}

/// Output folders of other gradings beside `out`, such as those of other parts of the class.
pub fn beside(out: &Path) -> Vec<PathBuf> {
    let entries = out.parent().and_then(|parent| parent.read_dir().ok());
    let folders = entries.into_iter().flatten().flatten().map(|entry| entry.path());
    folders.filter(|folder| folder != out && folder.join(JOURNAL).is_file()).collect()
}

/// All results of a class so far.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct KnownResults {
    pub part: Option<ClassPart>,
    /// How each submission was prepared.
    pub prepared: BTreeMap<String, Prepared>,
    /// The units that have been run.
    pub units: BTreeMap<UnitId, UnitRecord>,
    pub decisions: Vec<Decision>,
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
    pub fn read(path: &Path) -> io::Result<Self> {
        let mut known = Self::default();
        journal::read(path)?.into_iter().for_each(|record| known.add(record));
        Ok(known)
    }

    /// The records that give these results.
    pub fn records(&self) -> impl Iterator<Item = JournalLine> {
        let prepared = self.prepared.values().cloned().map(JournalLine::Prepared);
        let units = self.units.values().cloned().map(JournalLine::Unit);
        self.part.iter().cloned().map(JournalLine::Part).chain(prepared).chain(units)
    }
}

#[cfg(test)]
mod tests {
    use std::fs::OpenOptions;
    use std::io::Write as _;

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
        Journal::create(dir.path(), known.records()).unwrap();
        assert_eq!(KnownResults::read(&dir.path().join(JOURNAL)).unwrap(), known);
        assert!(Journal::create(dir.path(), known.records()).is_err());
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
            let known = KnownResults::read(&dir.path().join(JOURNAL)).unwrap();
            assert_eq!(known, KnownResults::default());
            records.iter().for_each(|record| journal.append(record).unwrap());
            let busy = Journal::lock(dir.path()).unwrap_err().to_string();
            assert!(busy.contains("another grading"), "{busy}");
        }
        let path = dir.path().join(JOURNAL);
        let mut file = OpenOptions::new().append(true).open(&path).unwrap();
        file.write_all(b"{\"record\":\"unit\",\"subm").unwrap();
        let mut journal = Journal::lock(dir.path()).unwrap();
        let known = KnownResults::read(&dir.path().join(JOURNAL)).unwrap();
        assert_eq!(known.units.values().map(|unit| unit.attempts).collect::<Vec<_>>(), [3, 1]);
        journal.append(&unit("bob", 1, 1)).unwrap();
        // Simulates a full disk during a grading.
        file.write_all(b"{\"record\":\"unit\",\"subm").unwrap();
        journal.append(&unit("bob", 1, 1)).unwrap();
        assert_eq!(KnownResults::read(&path).unwrap().units.len(), 3);
        // Prepared with different files, so earlier results are discarded.
        journal.append(&prepared("ann", "2")).unwrap();
        assert_eq!(KnownResults::read(&path).unwrap().units.len(), 1);
        std::fs::write(&path, "{\"record\":\"unit\"}\n").unwrap();
        let wrong = KnownResults::read(&path).unwrap_err().to_string();
        assert!(wrong.contains("grading.jsonl:1:"), "{wrong}");
    }
}
