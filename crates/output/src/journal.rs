//! The file from which a grading or a search resumes: one JSON object a line.
//!
//! An incomplete last line, as after a crash of the machine or on a full disk, is ignored. Errors have the path in their message.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::marker::PhantomData;
use std::path::{Path, PathBuf};

use nix::fcntl::{Flock, FlockArg};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::file::{self, at};

/// A line of a journal.
pub trait Entry: Serialize + DeserializeOwned {
    const FILE: &str;
    /// What messages call the work that it records.
    const WORK: &str;
    /// How the first line begins.
    const START: &str;
    /// Whether a line is on disk before its result is used.
    const IS_SYNCED: bool = false;
}

/// The complete lines in the text of a journal.
///
/// # Errors
/// One is no record. The message begins with its number.
pub fn parse<Line: Entry>(text: &[u8]) -> Result<Vec<Line>, String> {
    let lines = (1..).zip(text.split_inclusive(|byte| *byte == b'\n'));
    let parsed = |(number, line): (usize, &[u8])| {
        serde_json::from_slice(line)
            .map_err(|error| format!("{number}: not a record of a {}: {error}", Line::WORK))
    };
    lines.filter(|(_, line)| matches!(line, [_, .., b'\n'])).map(parsed).collect()
}

/// The lines of the journal at `path`; none if there is no such file.
pub fn read<Line: Entry>(path: &Path) -> io::Result<Vec<Line>> {
    match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        text => parse_file(path, &text.map_err(at(path))?),
    }
}

fn parse_file<Line: Entry>(path: &Path, text: &[u8]) -> io::Result<Vec<Line>> {
    parse(text).map_err(|why| io::Error::other(format!("{}:{why}", path.display())))
}

/// A journal that no other process can write meanwhile.
#[derive(Debug)]
pub struct Journal<Line> {
    /// Unlike the lock of a `File`, it is not kept by a child that has forked but not yet executed its program.
    file: Flock<File>,
    path: PathBuf,
    /// The bytes of all complete lines.
    length: u64,
    lines: PhantomData<Line>,
}

impl<Line: Entry> Journal<Line> {
    /// Opens or creates the journal in `folder`, whatever its lines say.
    ///
    /// # Errors
    /// `AlreadyExists`: a file of the user's has its name.
    pub fn lock(folder: &Path) -> io::Result<Self> {
        Self::lock_and_read(folder).map(|(journal, _)| journal)
    }

    fn lock_and_read(folder: &Path) -> io::Result<(Self, Vec<u8>)> {
        let path = folder.join(Line::FILE);
        fs::create_dir_all(folder).map_err(at(&path))?;
        let file = Flock::lock(file::journal(&path, Line::START)?, FlockArg::LockExclusiveNonblock);
        let file = file.map_err(|(_, errno)| match errno {
            nix::errno::Errno::EWOULDBLOCK => busy::<Line>(&path),
            errno => at(&path)(errno.into()),
        })?;
        let text = fs::read(&path).map_err(at(&path))?;
        let length = text.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end as u64 + 1);
        Ok((Self { file, path, length, lines: PhantomData }, text))
    }

    /// Like [`lock`](Self::lock), with its lines. An incomplete last one is removed.
    pub fn open(folder: &Path) -> io::Result<(Self, Vec<Line>)> {
        let (journal, text) = Self::lock_and_read(folder)?;
        let lines = parse_file(&journal.path, &text)?;
        journal.file.set_len(journal.length).map_err(at(&journal.path))?;
        Ok((journal, lines))
    }

    /// Creates a journal with these lines. Fails if `folder` has one with lines.
    pub fn create(folder: &Path, lines: impl IntoIterator<Item = Line>) -> io::Result<()> {
        let mut journal = Self::lock(folder)?;
        if journal.length > 0 {
            return Err(busy::<Line>(&journal.path));
        }
        lines.into_iter().try_for_each(|line| journal.append(&line))
    }

    /// Makes the next line the first one.
    pub fn restart(&mut self) {
        self.length = 0;
    }

    pub fn append(&mut self, line: &Line) -> io::Result<()> {
        let (text, failed) = (serde_json::to_string(line)? + "\n", at(&self.path));
        self.file
            .set_len(self.length)
            .and_then(|()| self.file.write_all(text.as_bytes()))
            .map_err(&failed)?;
        if Line::IS_SYNCED {
            self.file.sync_data().map_err(failed)?;
        }
        self.length += text.len() as u64;
        Ok(())
    }
}

fn busy<Line: Entry>(path: &Path) -> io::Error {
    at(path)(io::Error::other(format!(
        "another {} is writing there; wait for it, or choose another --out",
        Line::WORK
    )))
}
