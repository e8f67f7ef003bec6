//! Follows one log file as it grows.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read as _, Seek as _, SeekFrom};
use std::os::unix::fs::{FileExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::Path;

use cluster::{Forbidden, Search};

/// A longer line is searched in parts of this many bytes.
const PART_BYTES: u64 = 1 << 16;
/// So many bytes before a place tell whether the file was written anew.
const TAIL_BYTES: u64 = 256;

/// A place in a file, with the bytes before it.
#[derive(Clone, Debug, Default)]
pub(super) struct Mark {
    offset: u64,
    tail: Vec<u8>,
}

impl Mark {
    fn at(file: &File, offset: u64) -> io::Result<Self> {
        let mut tail = vec![0; offset.min(TAIL_BYTES) as usize];
        file.read_exact_at(&mut tail, offset.saturating_sub(TAIL_BYTES))?;
        Ok(Self { offset, tail })
    }

    pub fn at_end(file: &File) -> io::Result<Self> {
        Self::at(file, file.metadata()?.len())
    }

    fn is_in(&self, file: &File) -> bool {
        Self::at(file, self.offset).is_ok_and(|now| now.tail == self.tail)
    }
}

pub(super) fn open(path: &Path) -> io::Result<File> {
    let with =
        |more| File::options().read(true).custom_flags(libc::O_NOFOLLOW | libc::O_NONBLOCK | more).open(path);
    // The time of access tells whether the node has read a damaged file. Only the owner and root may leave it as it is.
    #[cfg(target_os = "linux")]
    if let Ok(file) = with(libc::O_NOATIME) {
        return Ok(file);
    }
    with(0)
}

#[derive(Debug)]
pub(super) struct Reader {
    /// It stays open, so that the file is followed under any later name.
    file: File,
    /// The end of what it had before the run, which no node of this run has written.
    old: Option<Mark>,
    /// The end of the last line, or part of one, that was searched.
    searched: Mark,
    search: Search,
}

impl Reader {
    /// `old`: the ends of files that had its name before the run.
    pub fn new<'a>(file: File, old: impl IntoIterator<Item = &'a Mark>) -> Self {
        let old = old.into_iter().find(|mark| mark.is_in(&file)).cloned();
        Self { searched: old.clone().unwrap_or_default(), old, file, search: Search::default() }
    }

    pub fn is_written(&self) -> bool {
        self.old.as_ref().is_none_or(|old| self.file.metadata().is_ok_and(|about| about.len() > old.offset))
    }

    pub fn is_removed(&self) -> bool {
        self.file.metadata().is_ok_and(|about| about.nlink() == 0)
    }

    /// Whether what was searched is no longer in its place.
    pub fn is_rewritten(&self) -> bool {
        !self.searched.is_in(&self.file)
    }

    /// Has the file searched anew, if the bytes from `offset` on were searched already.
    pub fn rewind(&mut self, offset: u64) {
        if offset < self.searched.offset {
            self.old.take_if(|old| !old.is_in(&self.file));
            (self.searched, self.search) = (self.old.clone().unwrap_or_default(), Search::default());
        }
    }

    /// Searches what is new. `is_final`: the last line will not be completed.
    pub fn read(&mut self, forbidden: &Forbidden, at_s: f64, is_final: bool) -> io::Result<()> {
        let (mut offset, mut searched) = (self.searched.offset, self.searched.offset);
        // A node may write faster than this reads.
        let length = self.file.metadata()?.len().saturating_sub(offset);
        (&self.file).seek(SeekFrom::Start(offset))?;
        let (mut lines, mut part, mut text) = (BufReader::new((&self.file).take(length)), vec![], vec![]);
        while (&mut lines).take(PART_BYTES).read_until(b'\n', &mut part)? > 0 {
            // Zeros are a hole, or space that was reserved for later lines.
            let end = part.iter().rposition(|byte| *byte != 0).map_or(0, |at| at + 1);
            text.extend(part.iter().filter(|byte| **byte != 0));
            let is_long = text.len() as u64 >= PART_BYTES;
            let is_whole = part.ends_with(b"\n") || is_final && !is_long;
            if end > 0 && (is_whole || is_long) {
                let line = String::from_utf8_lossy(&text);
                self.search.part(forbidden, at_s, line.trim_end_matches(['\r', '\n']), is_whole);
                text.clear();
                searched = offset + end as u64;
            }
            offset += part.len() as u64;
            part.clear();
        }
        // If the file has shrunk meanwhile, the mark is in no file, and the next search notices that.
        if searched > self.searched.offset {
            self.searched =
                Mark::at(&self.file, searched).unwrap_or(Mark { offset: searched, tail: Vec::new() });
        }
        Ok(())
    }
}
