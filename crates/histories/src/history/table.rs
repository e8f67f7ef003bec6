//! The history of a run in memory, while it is being recorded.
//!
//! The table is filled from the lines that the [`Recorder`] has written, so a run and a later `harness check` judge the same, and the
//! clients, which share the recorder's lock, do not wait for it. Each line is parsed once.

use std::fs::File;
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::Path;
use std::sync::{Arc, MutexGuard, PoisonError};
use std::time::Duration;

use super::History;
use super::reader::{Problem, ReadError, Reader, with_sent};
use super::recorder::Recorder;

/// The pause between two reads of [`Recorder::keep_table_filled`].
const PAUSE: Duration = Duration::from_millis(100);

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
    fn read_up_to(&mut self, path: &Path, length: u64) -> Result<(), ReadError> {
        let opened =
            File::open(path).and_then(|mut file| file.seek(SeekFrom::Start(self.length)).map(|_| file));
        let file = opened.map_err(|error| ReadError {
            file: path.into(),
            line: None,
            problem: Problem::Io(error),
        })?;
        self.reader.read(&mut file.take(length - self.length), path)?;
        self.length = length;
        Ok(())
    }
}

impl Recorder {
    /// Has a thread fill the table for as long as the recorder lives and the table has not been taken. Without it, the table is filled
    /// when it is asked for.
    pub fn keep_table_filled(self: &Arc<Self>) {
        let recorder = Arc::downgrade(self);
        let fill = move || {
            while recorder
                .upgrade()
                .is_some_and(|it| it.lock_table().as_mut().is_some_and(|table| it.fill(table).is_ok()))
            {
                std::thread::sleep(PAUSE);
            }
        };
        let _ = std::thread::Builder::new().name("table".into()).spawn(fill);
    }

    /// A copy of all that has been recorded, without the operations before row `first`.
    ///
    /// # Errors
    /// The file has been damaged.
    pub fn history_from(&self, first: usize) -> Result<History, ReadError> {
        self.flush();
        let mut table = self.lock_table();
        let table = table.get_or_insert_default();
        self.fill(table)?;
        Ok(table.reader.copy(first.min(table.reader.count())))
    }

    /// The table itself, with the [writes that nodes sent each other](super::sent) beside the file.
    ///
    /// # Errors
    /// The file has been damaged.
    pub fn take_history(&self) -> Result<History, ReadError> {
        self.flush();
        let mut table = self.lock_table().take().unwrap_or_default();
        with_sent(self.path(), || self.fill(&mut table).map(|()| table.reader.finish()))
    }

    /// After an error the table is empty, so that the next one who asks gets that error too.
    fn fill(&self, table: &mut Table) -> Result<(), ReadError> {
        table.read_up_to(self.path(), self.written().bytes).inspect_err(|_| *table = Table::default())
    }

    fn lock_table(&self) -> MutexGuard<'_, Option<Table>> {
        self.table.lock().unwrap_or_else(|poisoned| {
            let mut table = PoisonError::into_inner(poisoned);
            *table = None;
            table
        })
    }
}
