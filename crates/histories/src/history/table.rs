//! The history of a run in memory, while it is being recorded.
//!
//! The table is filled from the lines that the recorder has written, so a run and a later `harness check` judge the same, and the
//! clients, which share the recorder's lock, do not wait for it. Each line is parsed once.

use std::fs::File;
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::Path;

use super::History;
use super::reader::{Problem, ReadError, Reader, with_sent};

#[derive(Default)]
pub(super) struct Table {
    reader: Reader,
    /// How many bytes of the file it has.
    length: u64,
}

impl std::fmt::Debug for Table {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Table of {} operations", self.reader.count())
    }
}

impl Table {
    /// Reads the file up to `length`. After an error the table is empty, so that the next call gives that error too.
    pub fn fill(&mut self, path: &Path, length: u64) -> Result<(), ReadError> {
        let Table { mut reader, length: known } = std::mem::take(self);
        let opened = File::open(path).and_then(|mut file| file.seek(SeekFrom::Start(known)).map(|_| file));
        let file = opened.map_err(|error| ReadError {
            file: path.into(),
            line: None,
            problem: Problem::Io(error),
        })?;
        reader.read(&mut file.take(length - known), path)?;
        *self = Table { reader, length };
        Ok(())
    }

    /// A copy without the operations before row `first`.
    pub fn copy(&mut self, first: usize) -> History {
        self.reader.copy(first.min(self.reader.count()))
    }

    /// The whole file, and the writes that nodes sent each other beside it.
    pub fn finish(mut self, path: &Path, length: u64) -> Result<History, ReadError> {
        with_sent(path, || self.fill(path, length).map(|()| self.reader.finish()))
    }
}
