//! Parts of a history that is still being written. Each has all that the harness has done, and either the last operations, or all
//! operations on some keys.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read as _, Seek as _, SeekFrom};
use std::path::Path;

use histories::history::hash::FastSet;
use histories::history::{History, reader};
use histories::history::{Op, Value};

/// A part begins so many bytes before the end of the last one, which is about 11,000 operations on registers.
const OVERLAP: u64 = 4 << 20;
/// A part goes on for at most so many times as much, however much has been recorded since the last one.
const LONGEST: u64 = 3;

/// The keys are dealt into so many buckets. One key alone may have too few answers to tell which of their members are versions.
pub const BUCKETS: u32 = 16;

/// Where the next part begins, and what it needs from before.
pub struct Recent {
    overlap: u64,
    /// The start of a line.
    begins: u64,
    /// Where the last part ended.
    ended: u64,
    /// The lines of the harness before `begins`.
    of_harness: Vec<u8>,
}

impl Default for Recent {
    fn default() -> Self {
        Self::of(OVERLAP)
    }
}

impl Recent {
    pub fn of(overlap: u64) -> Self {
        Recent { overlap, begins: 0, ended: 0, of_harness: Vec::new() }
    }

    /// Where the next part of a history of `length` bytes ends. None is skipped, as a violation may not come again.
    pub fn next_end(&self, length: u64) -> u64 {
        length.min(self.ended + LONGEST * self.overlap)
    }

    /// The part that ends after `length` bytes of the history at `path`; `None`: the history is short enough to be taken whole.
    pub fn read(&mut self, path: &Path, length: u64) -> io::Result<Option<History>> {
        let ended = std::mem::replace(&mut self.ended, length);
        let wanted = ended.saturating_sub(self.overlap);
        if wanted == 0 {
            return Ok(None);
        }
        let mut file = File::open(path)?;
        file.seek(SeekFrom::Start(self.begins))?;
        let mut file = BufReader::with_capacity(64 << 10, file.take(length - self.begins));
        let mut line = Vec::new();
        while self.begins < wanted && file.read_until(b'\n', &mut line)? > 0 {
            self.begins += line.len() as u64;
            if process_of(&line).is_some_and(|(process, _)| process == b"\"nemesis\"") {
                self.of_harness.extend_from_slice(&line);
            }
            line.clear();
        }
        let mut text = self.of_harness.clone();
        let mut begun = FastSet::<Vec<u8>>::default();
        while file.read_until(b'\n', &mut line)? > 0 {
            // The first event of a client may complete what it had invoked before.
            let is_cut = process_of(&line).is_some_and(|(process, is_invocation)| {
                let is_first = !begun.contains(process) && begun.insert(process.to_vec());
                is_first && !is_invocation && !process.starts_with(b"\"")
            });
            if !is_cut {
                text.extend_from_slice(&line);
            }
            line.clear();
        }
        let mut record = reader::read_from(&text[..], path).map_err(io::Error::other)?;
        forget_reads_of_earlier_writes(&mut record.ops);
        Ok(Some(record))
    }
}

/// The bucket that has `key`.
pub fn bucket_of(key: &str) -> u32 {
    let member = format!("\"key\":{}", serde_json::Value::from(key));
    crc32fast::hash(member.split(',').next().unwrap_or_default().as_bytes()) % BUCKETS
}

/// The first `length` bytes of the history at `path`, without the operations on the keys of other buckets.
pub fn read_bucket(path: &Path, length: u64, bucket: u32) -> io::Result<History> {
    let mut file = BufReader::with_capacity(64 << 10, File::open(path)?.take(length));
    let (mut text, mut start) = (Vec::new(), 0);
    while file.read_until(b'\n', &mut text)? > 0 {
        // The recorder writes it after the function.
        let key = text[start..].split(|byte| *byte == b',').nth(5).filter(|it| it.starts_with(b"\"key\":\""));
        if key.is_some_and(|key| crc32fast::hash(key) % BUCKETS != bucket) {
            text.truncate(start);
        }
        start = text.len();
    }
    reader::read_from(&text[..], path).map_err(io::Error::other)
}

/// The process of an event, and whether it is an invocation. The recorder begins each line with index, time, process and type.
fn process_of(line: &[u8]) -> Option<(&[u8], bool)> {
    let mut members = line.split(|byte| *byte == b',').skip(2);
    Some((members.next()?.strip_prefix(b"\"process\":")?, members.next()? == b"\"type\":\"invoke\""))
}

/// These would look like reads of values that nobody wrote.
fn forget_reads_of_earlier_writes(ops: &mut Vec<Op>) {
    let written: FastSet<Value> = ops.iter().filter(|op| op.writes()).map(|op| op.value.clone()).collect();
    ops.retain(|op| op.level().is_none() || op.value.is_nil() || written.contains(&op.value));
}
