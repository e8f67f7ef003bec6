//! Follows one log file as it grows.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read as _, Seek as _, SeekFrom};
use std::ops::Range;
use std::os::unix::fs::{FileExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::Path;

use cluster::{Pattern, Search};
use histories::history::printed::ForbiddenLine;

/// A longer line is searched in parts of this many bytes.
const PART_BYTES: u64 = 1 << 16;
/// So many bytes before the place that was reached tell whether the file was written anew.
const TAIL_BYTES: u64 = 256;

/// The first match of each pattern in what was read.
pub(super) type Matches = io::Result<Vec<ForbiddenLine>>;

#[derive(Debug)]
pub(super) struct Reader {
    /// It stays open, so that the file is followed under any later name.
    file: File,
    /// The end of the last line, or part of one, that was searched.
    searched: u64,
    tail: Vec<u8>,
    search: Search,
}

impl Reader {
    pub fn open(path: &Path) -> io::Result<Self> {
        let flags = libc::O_NOFOLLOW | libc::O_NONBLOCK;
        let with = |flags| File::options().read(true).custom_flags(flags).open(path);
        // The time of access tells whether the node has read a damaged file. Only the owner and root may leave it as it is.
        let file = with(flags | libc::O_NOATIME).or_else(|_| with(flags))?;
        Ok(Self { file, searched: 0, tail: Vec::new(), search: Search::default() })
    }

    /// Its device and number.
    pub fn inode(&self) -> io::Result<(u64, u64)> {
        self.file.metadata().map(|about| (about.dev(), about.ino()))
    }

    pub fn searched(&self) -> u64 {
        self.searched
    }

    pub fn is_removed(&self) -> bool {
        self.file.metadata().is_ok_and(|about| about.nlink() == 0)
    }

    /// Up to `most` bytes before `offset`; none if the file is shorter.
    fn before(&self, offset: u64, most: u64) -> Vec<u8> {
        let mut bytes = vec![0; offset.min(most) as usize];
        self.file.read_exact_at(&mut bytes, offset.saturating_sub(most)).map_or(Vec::new(), |()| bytes)
    }

    /// Whether what was searched is no longer in its place.
    pub fn is_rewritten(&self) -> bool {
        self.searched > 0 && (self.tail.is_empty() || self.before(self.searched, TAIL_BYTES) != self.tail)
    }

    /// Whether a change of these bytes takes away a part of what has not been searched.
    pub fn would_lose(&self, bytes: &Range<u64>) -> bool {
        let (start, mut first) = (bytes.start.max(self.searched), [0]);
        start < bytes.end && self.file.read_exact_at(&mut first, start).is_ok() && first != [0]
    }

    /// Goes on at `offset`, or at the end if the file is shorter.
    pub fn go_to(&mut self, offset: u64) {
        self.search = Search::default();
        self.reach(offset.min(self.file.metadata().map_or(0, |about| about.len())));
    }

    fn reach(&mut self, offset: u64) {
        (self.searched, self.tail) = (offset, self.before(offset, TAIL_BYTES));
    }

    /// Searches what is new. `is_final`: the last line will not be completed.
    pub fn read(&mut self, patterns: &[Pattern], at_s: f64, is_final: bool) -> Matches {
        self.read_until(u64::MAX, patterns, at_s, is_final)
    }

    /// Searches the lines again in which these bytes were replaced or cut off.
    pub fn read_again(&mut self, bytes: &Range<u64>, patterns: &[Pattern], at_s: f64) -> Matches {
        let reached = self.searched;
        if bytes.start >= reached {
            return Ok(Vec::new());
        }
        let in_line =
            self.before(bytes.start, PART_BYTES).iter().rev().take_while(|it| **it != b'\n').count();
        self.go_to(bytes.start - in_line as u64);
        if bytes.end >= reached {
            return Ok(Vec::new());
        }
        let matches = self.read_until(bytes.end, patterns, at_s, false)?;
        self.reach(reached.max(self.searched));
        Ok(matches)
    }

    /// Stops after the line that has the byte at `last`.
    fn read_until(&mut self, last: u64, patterns: &[Pattern], at_s: f64, is_final: bool) -> Matches {
        let (mut offset, mut searched) = (self.searched, self.searched);
        // A node may write faster than this reads.
        let length = self.file.metadata()?.len().saturating_sub(offset);
        (&self.file).seek(SeekFrom::Start(offset))?;
        let (mut lines, mut part, mut text) = (BufReader::new((&self.file).take(length)), vec![], vec![]);
        let mut matches = Vec::new();
        while searched <= last && (&mut lines).take(PART_BYTES).read_until(b'\n', &mut part)? > 0 {
            // Zeros are a hole, or space that was reserved for later lines.
            let end = part.iter().rposition(|byte| *byte != 0).map_or(0, |at| at + 1);
            text.extend(part.iter().filter(|byte| **byte != 0));
            let is_long = text.len() as u64 >= PART_BYTES;
            let is_whole = part.ends_with(b"\n") || is_final && !is_long;
            if end > 0 && (is_whole || is_long) {
                let line = String::from_utf8_lossy(&text);
                matches.extend(self.search.part(
                    patterns,
                    at_s,
                    line.trim_end_matches(['\r', '\n']),
                    is_whole,
                ));
                text.clear();
                searched = offset + end as u64;
            }
            offset += part.len() as u64;
            part.clear();
        }
        if searched > self.searched {
            self.reach(searched);
        }
        Ok(matches)
    }
}
