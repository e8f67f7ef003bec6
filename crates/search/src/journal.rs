//! The file from which a search resumes: one JSON object a line.

use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::marker::PhantomData;
use std::path::{Path, PathBuf};

use nix::fcntl::{Flock, FlockArg};
use serde::Serialize;
use serde::de::DeserializeOwned;

use output::file;

/// A line of a journal.
pub trait Entry: Serialize + DeserializeOwned {
    const FILE: &str;
    /// What messages call the search.
    const SEARCH: &str;
    /// How the first line begins.
    const START: &str;
}

/// The file, which no other search can open meanwhile.
pub struct Journal<Line> {
    file: Flock<File>,
    path: PathBuf,
    lines: PhantomData<Line>,
}

impl<Line: Entry> Journal<Line> {
    /// Opens or creates the journal in `folder`, and returns its lines. An incomplete last one is removed.
    pub fn open(folder: &Path) -> Result<(Self, Vec<Line>), String> {
        let (path, search) = (folder.join(Line::FILE), Line::SEARCH);
        let failed = |error: std::io::Error| format!("{}: {error}", path.display());
        std::fs::create_dir_all(folder).map_err(failed)?;
        let file = file::journal(&path, Line::START).map_err(|error| error.to_string())?;
        let mut file = Flock::lock(file, FlockArg::LockExclusiveNonblock).map_err(|_| {
            format!(
                "{}: another {search} is writing there; wait for it, or choose another --out",
                path.display()
            )
        })?;
        let mut text = Vec::new();
        file.read_to_end(&mut text).map_err(failed)?;
        text.truncate(text.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1));
        let mut lines = Vec::new();
        for (number, line) in text.split_inclusive(|byte| *byte == b'\n').enumerate() {
            let wrong =
                |error| format!("{}:{}: not a record of a {search}: {error}", path.display(), number + 1);
            lines.push(serde_json::from_slice(line).map_err(wrong)?);
        }
        file.set_len(text.len() as u64).map_err(failed)?;
        Ok((Journal { file, path, lines: PhantomData }, lines))
    }

    pub fn append(&mut self, line: &Line) -> io::Result<()> {
        let text = serde_json::to_string(line)? + "\n";
        self.file.write_all(text.as_bytes()).map_err(file::at(&self.path))
    }
}
