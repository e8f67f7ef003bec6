//! Choosing files of a node by a pattern, and damaging one of them.

use std::fmt;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use glob::{MatchOptions, Pattern};

use config::Field;
use histories::history::machine::Seen;
use histories::seed::Rng;

use super::reads::Unread;
use super::tree::{self, Root, open};
use super::wound::Wound;

/// A shell's pattern for the end of a path: `*.log`, `wal/*`.
#[derive(Clone, Debug, PartialEq)]
pub struct FilePattern(Pattern);

impl FilePattern {
    /// # Errors
    /// Why `text` is none.
    pub fn new(text: &str) -> Result<Self, &'static str> {
        match text.trim_start_matches("./") {
            "" => Err("it is empty"),
            pattern if pattern.contains("{{") => {
                Err("it is no template, and need only match the end of a path")
            }
            pattern if pattern.split('/').any(|part| part == "..") => Err("it leads out of the node's files"),
            pattern => Pattern::new(pattern).map(Self).map_err(|error| error.msg),
        }
    }

    pub(crate) fn decode(field: &Field<'_>) -> Option<Self> {
        let text = field.text()?;
        let fail =
            |why| field.fail(format!("is {text:?}: {why}"), "expected a pattern such as \"wal/*.log\"");
        Self::new(text).map_err(fail).ok()
    }

    /// Whether it matches the last components of `path`, or all of them.
    pub fn matches(&self, path: &Path) -> bool {
        let options = MatchOptions { require_literal_separator: true, ..MatchOptions::new() };
        let path = path.to_string_lossy();
        let mut ends = [0].into_iter().chain(path.match_indices('/').map(|(at, _)| at + 1));
        ends.any(|at| self.0.matches_with(&path[at..], options))
    }

    /// Whether it matches `path`, or names it as a folder on the way to its files.
    pub fn leads_through(&self, path: &Path) -> bool {
        let text = self.0.as_str();
        let folders = text.match_indices('/').map(|(at, _)| &text[..at]);
        // A bare wildcard would take every link of the node for such a folder.
        let mut named = folders.filter(|folder| folder.contains(|letter| !"*/".contains(letter)));
        self.matches(path) || named.any(|folder| Self::new(folder).is_ok_and(|it| it.matches(path)))
    }
}

impl fmt::Display for FilePattern {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.0.as_str())
    }
}

/// What happens to the files of a node that is down.
#[derive(Clone, Debug, PartialEq)]
pub enum FileChange {
    Damage(Damage),
    /// They are set back to what they were before its first start.
    Reset,
}

impl FileChange {
    /// Why it found nothing to change at `node`.
    pub(super) fn missed(&self, node: &str) -> String {
        match self {
            Self::Damage(_) => format!("{node} has no such file with data in it"),
            Self::Reset => format!("{node} had stored nothing in files of its own"),
        }
    }
}

/// What happens to one file.
#[derive(Clone, Debug, PartialEq)]
pub struct Damage {
    /// `None`: any file that the node has written.
    pub path: Option<FilePattern>,
    pub how: HowDamaged,
    pub seed: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HowDamaged {
    /// So many bits, each in another byte.
    Flip(u64),
    /// By so many bytes; `None`: at a drawn place.
    Truncate(Option<u64>),
}

impl Damage {
    /// Damages a file below `roots`, of a node that is down and was first started at `since`. `None`: there is no such file.
    ///
    /// Each byte of data is as likely as any other. Zeros at the end of a file are no data: logs are often allocated ahead.
    /// Without a `path`, the `unread` files are chosen only if there are no others.
    ///
    /// # Errors
    /// A folder cannot be read, or the file not be changed.
    pub fn apply(
        &self,
        roots: &[Root],
        since: SystemTime,
        unread: &Unread,
    ) -> io::Result<Option<(Seen, Wound)>> {
        let candidates = match &self.path {
            Some(pattern) => tree::files(roots, |name, _| pattern.matches(name))?,
            None => tree::written(roots, since)?,
        };
        let mut files = Vec::new();
        for (path, name) in candidates {
            files.push((data_length(&open(&path, false)?)?, name, path));
        }
        files.retain(|(data, ..)| *data > 0);
        if self.path.is_none() && files.iter().any(|(_, name, _)| !unread.has(name)) {
            files.retain(|(_, name, _)| !unread.has(name));
        }
        files.sort_by(|one, other| one.1.cmp(&other.1));
        let mut rng = Rng::new(self.seed, "damage");
        let mut drawn = rng.below(files.iter().map(|(data, ..)| data).sum::<u64>().max(1));
        let is_hit = |(data, ..): &(u64, PathBuf, PathBuf)| {
            drawn.checked_sub(*data).map(|rest| drawn = rest).is_none()
        };
        let Some((data, name, path)) = files.into_iter().find(is_hit) else { return Ok(None) };
        let file = open(&path, true)?;
        let length = file.metadata()?.len();
        let (mut flipped, mut truncated_to) = (Vec::new(), None);
        let wound = match self.how {
            HowDamaged::Flip(bits) => {
                let masks = masks(data, bits, &mut rng);
                flipped.extend(masks.iter().map(|(place, _)| place));
                Wound::flip(file, &masks)?
            }
            HowDamaged::Truncate(by) => {
                let to = by.map_or_else(|| rng.below(data), |by| data.saturating_sub(by));
                Wound::truncate(file, *truncated_to.insert(to))?
            }
        };
        Ok(Some((
            Seen::CorruptFile { path: name.display().to_string(), length, flipped, truncated_to },
            wound,
        )))
    }
}

/// The length of a file without the zeros at its end. Beyond 256 MiB of them, the rest counts as data.
fn data_length(file: &File) -> io::Result<u64> {
    const BLOCK: usize = 1 << 16;
    let length = file.metadata()?.len();
    let (mut end, mut block) = (length, vec![0; BLOCK]);
    while end > length.saturating_sub(256 << 20) {
        let start = end.saturating_sub(BLOCK as u64);
        let block = &mut block[..(end - start) as usize];
        file.read_exact_at(block, start)?;
        if *block != [0; BLOCK][..block.len()] {
            return Ok(start + block.iter().rposition(|byte| *byte != 0).map_or(0, |last| last as u64 + 1));
        }
        end = start;
    }
    Ok(end)
}

/// The positions of the bytes, in order, each with the bit to flip.
fn masks(data: u64, bits: u64, rng: &mut Rng) -> Vec<(u64, u8)> {
    let mut places = std::collections::BTreeSet::new();
    while (places.len() as u64) < bits.min(data) {
        places.insert(rng.below(data));
    }
    places.into_iter().map(|place| (place, 1 << rng.below(8))).collect()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::fault::reads::WatchedStart;

    fn pattern(text: &str) -> FilePattern {
        FilePattern(Pattern::new(text).unwrap())
    }

    fn damage(folder: &Path, path: Option<&str>, how: HowDamaged, seed: u64) -> Option<Seen> {
        wound(folder, Damage { path: path.map(pattern), how, seed }, &Unread::default()).map(|(seen, _)| seen)
    }

    fn wound(folder: &Path, damage: Damage, unread: &Unread) -> Option<(Seen, Wound)> {
        damage.apply(&[(folder.to_owned(), PathBuf::new())], SystemTime::UNIX_EPOCH, unread).unwrap()
    }

    /// In memory, where access times are kept however the disks are mounted.
    fn folder_with_access_times() -> tempfile::TempDir {
        tempfile::tempdir_in("/dev/shm").unwrap()
    }

    #[test]
    fn kinds_of_file_that_a_start_did_not_read_are_spared_unless_they_are_named_or_alone() {
        let folder = folder_with_access_times();
        let at = |name: &str| folder.path().join(name);
        let write = |names: &[&str]| names.iter().for_each(|name| fs::write(at(name), [b'x'; 99]).unwrap());
        let files = || tree::written(&[(at(""), PathBuf::new())], SystemTime::UNIX_EPOCH).unwrap();
        write(&["LOG", "7.wal", "8.wal"]);
        let start = WatchedStart::begin(&files());
        fs::read(at("8.wal")).unwrap();
        fs::rename(at("LOG"), at("LOG.old.1")).unwrap();
        let unread = start.end(&files());
        write(&["LOG", "LOG.old.22", "1.sst"]);
        let hit = |path: Option<&str>| {
            histories::sorted((0..40).map(|seed| {
                let damage = Damage { path: path.map(pattern), how: HowDamaged::Flip(1), seed };
                let Some((Seen::CorruptFile { path, .. }, _)) = wound(folder.path(), damage, &unread) else {
                    panic!("nothing was damaged")
                };
                path
            }))
        };
        assert_eq!(hit(None), ["1.sst", "7.wal", "8.wal"]);
        assert_eq!(hit(Some("*")).len(), 6);
        ["1.sst", "7.wal", "8.wal"].iter().for_each(|name| fs::remove_file(at(name)).unwrap());
        assert_eq!(hit(None), ["LOG", "LOG.old.1", "LOG.old.22"]);
    }

    #[test]
    fn a_read_is_seen_and_the_damage_is_undone_unless_the_node_wrote_there() {
        let folder = folder_with_access_times();
        let path = folder.path().join("wal");
        for how in [HowDamaged::Flip(3), HowDamaged::Truncate(Some(700))] {
            let damaged = || {
                fs::write(&path, [b'x'; 2000]).unwrap();
                wound(folder.path(), Damage { path: None, how, seed: 1 }, &Unread::default()).unwrap().1
            };
            assert_eq!(damaged().take_whether_read(), Some(false));
            let mut read = damaged();
            assert_ne!(fs::read(&path).unwrap(), [b'x'; 2000]);
            assert_eq!(read.take_whether_read(), Some(true));
            assert!(read.repair().unwrap() && fs::read(&path).unwrap() == [b'x'; 2000]);
            let overwritten = damaged();
            let other = vec![b'y'; fs::read(&path).unwrap().len()];
            fs::write(&path, &other).unwrap();
            assert!(!overwritten.repair().unwrap() && fs::read(&path).unwrap() == other);
            let removed = damaged();
            fs::remove_file(&path).unwrap();
            assert!(!removed.repair().unwrap());
        }
    }

    #[test]
    fn a_pattern_matches_whole_components_at_the_end_of_a_path() {
        let matches = |text: &str| pattern(text).matches(Path::new("/run/A/data/wal/1.log"));
        assert_eq!(["*.log", "wal/*", "data/**/*.log", "/run/*/data/wal/1.log"].map(matches), [true; 4]);
        assert_eq!(["log", "al/*", "data/*", "wal", "/wal/*"].map(matches), [false; 5]);
    }

    #[test]
    fn exactly_the_reported_bits_of_the_data_are_flipped_and_the_seed_chooses_them() {
        let folder = tempfile::tempdir().unwrap();
        let before = [vec![b'x'; 50], vec![0; 200_000]].concat();
        let flip = |seed| {
            fs::write(folder.path().join("wal"), &before).unwrap();
            let Some(Seen::CorruptFile { flipped, .. }) =
                damage(folder.path(), None, HowDamaged::Flip(7), seed)
            else {
                panic!("nothing was damaged")
            };
            let after = fs::read(folder.path().join("wal")).unwrap();
            let differing = (0..before.len()).filter(|at| (before[*at] ^ after[*at]).count_ones() == 1);
            assert_eq!(differing.map(|at| at as u64).collect::<Vec<_>>(), flipped);
            assert!(flipped.len() == 7 && flipped[6] < 50, "{flipped:?}");
            flipped
        };
        assert!(flip(1) == flip(1) && flip(1) != flip(2));
    }

    #[test]
    fn truncation_counts_from_the_end_of_the_data() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("wal"), b"0123456789\0\0\0").unwrap();
        fs::write(folder.path().join("other"), b"kept").unwrap();
        damage(folder.path(), Some("wal"), HowDamaged::Truncate(Some(4)), 1).unwrap();
        assert_eq!(fs::read(folder.path().join("wal")).unwrap(), b"012345");
        assert_eq!(fs::read(folder.path().join("other")).unwrap(), b"kept");
    }

    #[test]
    fn no_file_outside_is_damaged_through_a_link() {
        let folder = tempfile::tempdir().unwrap();
        let (own, outside) = (folder.path().join("A"), folder.path().join("outside"));
        [&own, &outside].into_iter().for_each(|folder| fs::create_dir(folder).unwrap());
        fs::write(outside.join("file"), "mine").unwrap();
        std::os::unix::fs::symlink(&outside, own.join("folder")).unwrap();
        std::os::unix::fs::symlink(outside.join("file"), own.join("soft")).unwrap();
        fs::hard_link(outside.join("file"), own.join("hard")).unwrap();
        assert_eq!(damage(&own, Some("*"), HowDamaged::Flip(1), 1), None);
    }
}
