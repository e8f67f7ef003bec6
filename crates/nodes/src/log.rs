//! A node's durable log.
//!
//! A text file with one record per line: eight hex digits of CRC-32, a space, and the record as JSON. A record
//! contains all pending changes, so that concurrent writes share one fsync. It is written only when the previous one
//! is on disk. So only the last record can be incomplete after a crash, and its changes were not acknowledged.
//!
//! A log that a disk has cut short, or damaged at its end, looks the same. So a second file, `NAME.length`, has one record
//! with a length up to which the log was synced. It needs no sync of its own: an older length is true as well.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Seek as _, SeekFrom, Write as _};
use std::marker::PhantomData;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use crc32fast::hash as crc32;
use nix::fcntl::{Flock, FlockArg};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// A log shorter than this, in bytes, is never compacted.
const COMPACT_ABOVE_BYTES: u64 = 1 << 20;

/// A mistake in keeping a log, which only a power loss or a damaged file shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskBug {
    NoFsync,
    /// A record is synced just after it was reported to be on disk.
    AckBeforeFsync,
    /// Each change writes the whole state to a new file, which replaces the log without having been synced.
    RenameWithoutFsync,
    /// Every record that can be parsed is believed.
    NoChecksum,
}

/// An error of a node's log.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// The file or its directory cannot be used.
    #[error("cannot {action} {}: {error}", path.display())]
    Io {
        /// The failed action.
        action: &'static str,
        path: PathBuf,
        error: io::Error,
    },
    /// Another process uses it.
    #[error("{} is in use by another node; each needs a different --data-dir or --id", .0.display())]
    InUse(PathBuf),
    /// A record in the middle is damaged, which no crash can cause.
    #[error(
        "{}: the record at byte {offset} is damaged, but intact ones follow it, so acknowledged writes are lost; \
         restore the file, or delete it to start again from the peers' data", path.display()
    )]
    Damaged {
        path: PathBuf,
        /// The start of the record, in bytes.
        offset: u64,
    },
    /// Its end is missing or damaged, although it had been synced.
    #[error(
        "{}: only {intact} of the {synced} bytes that were synced are intact, so acknowledged writes are lost; restore the \
         file, or delete it to start again from the peers' data", path.display()
    )]
    Shortened { path: PathBuf, intact: u64, synced: u64 },
}

#[derive(Debug, PartialEq)]
pub struct Recovered<R> {
    /// The records, in order.
    pub records: Vec<R>,
    /// The length of an incomplete record that was removed from the end.
    pub torn_bytes: u64,
}

impl<R> Default for Recovered<R> {
    fn default() -> Self {
        Recovered { records: Vec::new(), torn_bytes: 0 }
    }
}

/// An open log of records `R`.
#[derive(Debug)]
pub struct Log<R> {
    path: PathBuf,
    file: Flock<File>,
    length: u64,
    /// `NAME.length`; a log with a bug has none.
    length_file: Option<File>,
    bug: Option<DiskBug>,
    compact_above: u64,
    record: PhantomData<fn(R) -> R>,
}

impl<R: Serialize + DeserializeOwned> Log<R> {
    /// Opens `path`, creating it and its directory if missing, removes an incomplete last record, and reads the
    /// others.
    pub fn open(path: &Path, bug: Option<DiskBug>) -> Result<(Self, Recovered<R>), LogError> {
        let io = |action| move |error| LogError::Io { action, path: path.to_owned(), error };
        let directory = directory_of(path);
        fs::create_dir_all(directory).map_err(io("make the directory of"))?;
        let length_path = with_suffix(path, ".length");
        if !path.exists() {
            // Whoever deletes a log wants to start anew.
            let _ = fs::remove_file(&length_path);
        }
        let file = open_file(path).map_err(io("open"))?;
        let file = lock(file, path)?;
        let text = fs::read(path).map_err(io("read"))?;
        let (recovered, intact) = match bug {
            Some(DiskBug::NoChecksum) => (read_unchecked(&text), text.len()),
            _ => read_records(&text)
                .map_err(|offset| LogError::Damaged { path: path.to_owned(), offset: offset as u64 })?,
        };
        let length_file =
            bug.is_none().then(|| open_file(&length_path)).transpose().map_err(io("note the length of"))?;
        let synced = fs::read(&length_path).ok().filter(|_| bug.is_none());
        let synced = synced.and_then(|line| decode::<String>(line.trim_ascii_end())?.parse().ok());
        if let Some(synced) = synced.filter(|synced| *synced > intact as u64) {
            return Err(LogError::Shortened { path: path.to_owned(), intact: intact as u64, synced });
        }
        let mut log = Log {
            path: path.to_owned(),
            file,
            length: intact as u64,
            length_file,
            bug,
            compact_above: COMPACT_ABOVE_BYTES,
            record: PhantomData,
        };
        log.file.set_len(log.length).map_err(io("cut the torn tail off"))?;
        log.file.seek(SeekFrom::End(0)).map_err(io("read"))?;
        log.file.sync_all().map_err(io("sync"))?;
        sync_directory(directory).map_err(io("sync the directory of"))?;
        Ok((log, recovered))
    }

    /// Appends one record and returns when it is on disk.
    ///
    /// # Errors
    /// An I/O error. The record may then be incomplete, so nothing more may be appended.
    pub fn append(&mut self, record: &R) -> Result<(), LogError> {
        let written = encode(record).and_then(|line| {
            if self.bug == Some(DiskBug::RenameWithoutFsync) {
                return Ok(());
            }
            self.file.write_all(&line)?;
            self.length += line.len() as u64;
            if !matches!(self.bug, Some(DiskBug::NoFsync | DiskBug::AckBeforeFsync)) {
                self.file.sync_data()?;
            }
            self.note_length(self.length)
        });
        written.map_err(|error| LogError::Io { action: "append to", path: self.path.clone(), error })
    }

    /// Called once the last record has been reported to be on disk.
    ///
    /// # Errors
    /// An I/O error.
    pub fn reported(&mut self) -> Result<(), LogError> {
        let synced = if self.bug == Some(DiskBug::AckBeforeFsync) { self.file.sync_data() } else { Ok(()) };
        synced.map_err(|error| LogError::Io { action: "sync", path: self.path.clone(), error })
    }

    fn note_length(&self, length: u64) -> io::Result<()> {
        // All lines are equally long, so each replaces the last one whole.
        self.length_file.iter().try_for_each(|file| file.write_all_at(&encode(&format!("{length:020}"))?, 0))
    }

    /// Whether it is time for [`Log::compact`].
    pub fn is_long(&self) -> bool {
        self.length > self.compact_above || self.bug == Some(DiskBug::RenameWithoutFsync)
    }

    /// Replaces the log by one `record` of the whole state, and returns when that is on disk. After a crash either
    /// the old or the new log exists.
    ///
    /// # Errors
    /// An I/O error, or another process has locked the new file.
    pub fn compact(&mut self, record: &R) -> Result<(), LogError> {
        let path = with_suffix(&self.path, ".new");
        let io = |action| {
            let path = path.clone();
            move |error| LogError::Io { action, path, error }
        };
        let mut file = lock(open_file(&path).map_err(io("open"))?, &path)?;
        let line = encode(record).map_err(io("write"))?;
        file.set_len(0).map_err(io("empty"))?;
        file.write_all(&line).map_err(io("write"))?;
        if !matches!(self.bug, Some(DiskBug::NoFsync | DiskBug::RenameWithoutFsync)) {
            file.sync_all().map_err(io("sync"))?;
        }
        // The old length is not true of the new log.
        let forgotten =
            self.note_length(0).and_then(|()| self.length_file.iter().try_for_each(File::sync_data));
        forgotten.map_err(io("note the length of"))?;
        fs::rename(&path, &self.path).map_err(io("rename"))?;
        sync_directory(directory_of(&self.path)).map_err(io("sync the directory of"))?;
        self.file = file;
        self.length = line.len() as u64;
        self.compact_above = COMPACT_ABOVE_BYTES.max(self.length * 3);
        Ok(())
    }
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut path = path.as_os_str().to_owned();
    path.push(suffix);
    path.into()
}

fn directory_of(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

fn open_file(path: &Path) -> io::Result<File> {
    OpenOptions::new().read(true).write(true).create(true).truncate(false).open(path)
}

fn lock(file: File, path: &Path) -> Result<Flock<File>, LogError> {
    Flock::lock(file, FlockArg::LockExclusiveNonblock).map_err(|(_, errno)| match errno {
        nix::errno::Errno::EWOULDBLOCK => LogError::InUse(path.to_owned()),
        other => LogError::Io { action: "lock", path: path.to_owned(), error: other.into() },
    })
}

/// A new or renamed file survives a power failure only once its directory is synced.
fn sync_directory(directory: &Path) -> io::Result<()> {
    File::open(directory)?.sync_all()
}

fn encode(record: &impl Serialize) -> io::Result<Vec<u8>> {
    let mut line = with_checksum(&serde_json::to_vec(record)?);
    line.push(b'\n');
    Ok(line)
}

/// `body` behind its checksum: eight hexadecimal digits and a space.
pub(crate) fn with_checksum(body: &[u8]) -> Vec<u8> {
    [format!("{:08x} ", crc32(body)).as_bytes(), body].concat()
}

pub(crate) fn decode<R: DeserializeOwned>(line: &[u8]) -> Option<R> {
    let (sum, body) = line.split_at_checked(9)?;
    let sum = std::str::from_utf8(sum).ok()?.strip_suffix(' ')?;
    let intact = u32::from_str_radix(sum, 16).ok()? == crc32(body);
    intact.then(|| serde_json::from_slice(body).ok()).flatten()
}

/// As [`DiskBug::NoChecksum`] reads a log.
fn read_unchecked<R: DeserializeOwned>(text: &[u8]) -> Recovered<R> {
    let parsed =
        text.split(|byte| *byte == b'\n').filter_map(|line| serde_json::from_slice(line.get(9..)?).ok());
    Recovered { records: parsed.collect(), torn_bytes: 0 }
}

/// The records of `text` and the length of its intact part. The error is the start of a damaged record that is not
/// the last.
fn read_records<R: DeserializeOwned>(text: &[u8]) -> Result<(Recovered<R>, usize), usize> {
    let mut recovered = Recovered::default();
    let mut intact = 0;
    let mut rest = text;
    while !rest.is_empty() {
        let end = rest.iter().position(|byte| *byte == b'\n');
        let Some(record) = end.and_then(|end| decode(&rest[..end])) else {
            if rest.split(|byte| *byte == b'\n').skip(1).any(|line| decode::<R>(line).is_some()) {
                return Err(intact);
            }
            break;
        };
        recovered.records.push(record);
        let length = end.map_or(rest.len(), |end| end + 1);
        intact += length;
        rest = &rest[length..];
    }
    recovered.torn_bytes = (text.len() - intact) as u64;
    Ok((recovered, intact))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(n: u64) -> String {
        format!("record {n} that is longer than its frame")
    }

    fn filled(path: &Path, more: u64) -> Recovered<String> {
        let (mut log, before) = Log::<String>::open(path, None).unwrap();
        let count = before.records.len() as u64;
        for n in count + 1..=count + more {
            log.append(&record(n)).unwrap();
        }
        drop(log);
        Log::open(path, None).unwrap().1
    }

    #[test]
    fn the_checksum_is_crc32() {
        assert_eq!(crc32(b"123456789"), 0xcbf4_3926);
    }

    #[test]
    fn appended_records_are_read_in_order() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("made/on/the/way/A.log");
        let recovered = filled(&path, 3);
        assert_eq!(recovered.records, [record(1), record(2), record(3)]);
        assert_eq!(filled(&path, 1).records.len(), 4);
    }

    #[test]
    fn an_incomplete_last_record_is_removed() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("A.log");
        filled(&path, 2);
        let whole = fs::read(&path).unwrap();
        let first = whole.iter().position(|byte| *byte == b'\n').unwrap() + 1;
        for cut in first..whole.len() {
            fs::remove_file(&path).unwrap();
            filled(&path, 1);
            fs::write(&path, &whole[..cut]).unwrap();
            let recovered = Log::<String>::open(&path, None).unwrap().1;
            assert_eq!(recovered.records, [record(1)], "cut at {cut}");
            assert_eq!(recovered.torn_bytes, (cut - first) as u64);
            let recovered = filled(&path, 1);
            assert_eq!((recovered.records.len(), recovered.torn_bytes), (2, 0));
        }
    }

    #[test]
    fn no_flipped_bit_and_no_truncation_of_what_was_synced_goes_unnoticed() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("A.log");
        filled(&path, 2);
        let whole = fs::read(&path).unwrap();
        for at in 0..whole.len() {
            let mut flipped = whole.clone();
            flipped[at] ^= 1;
            for damaged in [&flipped[..], &whole[..at]] {
                fs::write(&path, damaged).unwrap();
                let opened = Log::<String>::open(&path, None);
                assert!(
                    matches!(opened, Err(LogError::Damaged { .. } | LogError::Shortened { .. })),
                    "at {at}"
                );
            }
        }
    }

    #[test]
    fn damage_in_the_middle_is_an_error() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("A.log");
        filled(&path, 3);
        let mut bytes = fs::read(&path).unwrap();
        let second = bytes.iter().position(|byte| *byte == b'\n').unwrap() + 1;
        bytes[second + 15] ^= 4;
        fs::write(&path, &bytes).unwrap();
        let error = Log::<String>::open(&path, None).unwrap_err();
        assert!(matches!(error, LogError::Damaged { offset, .. } if offset == second as u64), "{error}");
        assert_eq!(fs::read(&path).unwrap(), bytes, "the file must not change");
    }

    #[test]
    fn a_compacted_log_can_be_appended_to() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("A.log");
        filled(&path, 50);
        let (mut log, _) = Log::<String>::open(&path, None).unwrap();
        let before = log.length;
        log.compact(&record(50)).unwrap();
        assert!(log.length < before / 10);
        log.append(&record(51)).unwrap();
        assert!(matches!(Log::<String>::open(&path, None), Err(LogError::InUse(_))));
        drop(log);
        assert_eq!(Log::<String>::open(&path, None).unwrap().1.records, [record(50), record(51)]);
    }
}
