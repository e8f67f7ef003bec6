//! The input of a check: a file, the history in a run's folder, or a pipe.

use std::cell::{Cell, RefCell};
use std::fs::File;
use std::io::{self, BufWriter, Read};
use std::os::unix::fs::{FileExt as _, FileTypeExt as _};
use std::path::{Path, PathBuf};

use histories::history::{export, import};

/// The most that is read from a pipe: some five million operations.
const MAX_PIPED: u64 = 1 << 30;
/// The names of the history in a run's folder, ours and Jepsen's; those that say most come first.
const HISTORIES: [&str; 5] = ["history.jsonl", "history.edn", "history.json", "history.txt", "jepsen.log"];

/// The file that `path` names: itself, or the history in it if it is a run's folder or has a run called `latest`.
pub(in crate::cli) fn history_file(path: &Path) -> Result<PathBuf, String> {
    if !path.is_dir() {
        return Ok(path.to_owned());
    }
    let names = HISTORIES.iter().flat_map(|name| [(*name).to_owned(), format!("{name}.gz")]);
    let mut files = [path.to_owned(), path.join("latest")]
        .into_iter()
        .flat_map(|run| names.clone().map(move |name| run.join(name)));
    files.find(|file| file.is_file()).ok_or_else(|| {
        format!("{}: this folder has no history: expected one of {}", path.display(), HISTORIES.join(", "))
    })
}

/// A history that can be read several times: to detect its format, and by two kinds of checks.
pub(in crate::cli) struct Input {
    name: PathBuf,
    pipe: Option<Pipe>,
    /// Whether it was [restored](Input::restored_run) from EDN.
    is_restored: bool,
}

impl Input {
    /// Opens a file, the history in a run's folder, or standard input (`-`).
    pub(in crate::cli) fn open(path: &Path) -> Result<Self, String> {
        let failed = |error| unreadable(path, &error);
        if path.as_os_str() == "-" {
            let pipe = Some(Pipe::new(io::stdin(), MAX_PIPED).map_err(failed)?);
            return Ok(Self { name: "standard input".into(), pipe, is_restored: false });
        }
        let is_pipe = path.metadata().is_ok_and(|file| {
            let kind = file.file_type();
            kind.is_fifo() || kind.is_char_device() || kind.is_socket()
        });
        let pipe = is_pipe.then(|| Pipe::new(File::open(path)?, MAX_PIPED)).transpose().map_err(failed)?;
        Ok(Self { name: history_file(path)?, pipe, is_restored: false })
    }

    pub(in crate::cli) fn name(&self) -> &Path {
        &self.name
    }

    /// The run's history as it was recorded, if this is all of it in EDN.
    pub(super) fn restored_run(&self) -> Result<Option<Self>, String> {
        let failed =
            |error| format!("{}: cannot be copied to a temporary file: {error}", self.name.display());
        let open = || tempfile::tempfile().map(BufWriter::new);
        let Some(copy) = export::restore_run(self.read()?, &self.name, open).map_err(failed)? else {
            return Ok(None);
        };
        let pipe = copy.into_inner().map_err(io::Error::from).and_then(Pipe::of_copy).map_err(failed)?;
        Ok(Some(Self { name: self.name.clone(), pipe: Some(pipe), is_restored: true }))
    }

    /// The file beside which a run has its other files. Its `history.edn` stands for its `history.jsonl`.
    pub(super) fn recorded_as(&self) -> PathBuf {
        match self.is_restored && self.name.ends_with("history.edn") {
            true => self.name.with_file_name(HISTORIES[0]),
            false => self.name.clone(),
        }
    }

    /// The text, from the beginning.
    pub(in crate::cli) fn read(&self) -> Result<Box<dyn Read + '_>, String> {
        let text = match &self.pipe {
            None => File::open(&self.name).and_then(import::decoded),
            Some(pipe) => import::decoded(PipeReader { pipe, at: 0 }),
        };
        text.map_err(|error| unreadable(&self.name, &error))
    }
}

fn unreadable(name: &Path, error: &io::Error) -> String {
    format!("{}: cannot be read: {error}", name.display())
}

/// A pipe, and a temporary copy of what has been read from it. It is read only as far as a parser gets, so that
/// endless output that is no history is refused at once.
struct Pipe {
    source: RefCell<Box<dyn Read>>,
    copy: File,
    copied: Cell<u64>,
    limit: u64,
}

impl Pipe {
    fn new(source: impl Read + 'static, limit: u64) -> io::Result<Self> {
        Ok(Pipe {
            source: RefCell::new(Box::new(source)),
            copy: tempfile::tempfile()?,
            copied: Cell::new(0),
            limit,
        })
    }

    /// One that was read to its end.
    fn of_copy(copy: File) -> io::Result<Self> {
        let limit = copy.metadata()?.len();
        Ok(Pipe { source: RefCell::new(Box::new(io::empty())), copy, copied: Cell::new(limit), limit })
    }
}

struct PipeReader<'a> {
    pipe: &'a Pipe,
    at: u64,
}

impl Read for PipeReader<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let Pipe { source, copy, copied, limit } = self.pipe;
        let count = if self.at < copied.get() {
            copy.read_at(into, self.at)?
        } else {
            let count = source.borrow_mut().read(into)?;
            if self.at + count as u64 > *limit {
                let why = format!(
                    "more than {} MiB came through the pipe; a longer history must be a file",
                    limit >> 20
                );
                return Err(io::Error::other(why));
            }
            copy.write_all_at(&into[..count], self.at)?;
            copied.set(self.at + count as u64);
            count
        };
        self.at += count as u64;
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endless_pipe_is_copied_only_up_to_the_limit() {
        let pipe = Pipe::new(io::repeat(b' '), 1 << 20).unwrap();
        let error = io::copy(&mut PipeReader { pipe: &pipe, at: 0 }, &mut io::sink()).unwrap_err();
        assert_eq!(
            error.to_string(),
            "more than 1 MiB came through the pipe; a longer history must be a file"
        );
        assert!(pipe.copy.metadata().unwrap().len() <= 1 << 20);
    }
}
