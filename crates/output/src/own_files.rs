//! Remembers what the harness wrote into a folder, so that it replaces nothing else there.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use super::file::{self, at, first_name, folder_of, in_the_way};

/// The list of what was written. Each line has a mark and a name, and is on the disk before the file is.
const LIST: &str = ".harness-written";
const HEADING: &str = "# What harness wrote in this folder. It replaces nothing else here.";
/// Where adopted files are copied before they are replaced.
const EARLIER: &str = ".harness-earlier";
/// The mark of a folder that is the harness's whatever it holds.
const CLAIMED: &str = "claimed";
/// What precedes the checksum in the mark of an adopted file.
const ADOPTED: &str = "adopted-";

/// The files of the harness in one folder. Names are relative to it.
#[derive(Debug)]
pub struct OwnFiles {
    root: PathBuf,
    /// By name, in JSON: the checksums of all that was written to it, and other marks.
    marks: BTreeMap<String, BTreeSet<String>>,
    has_told_of_copies: bool,
}

/// What has a name now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Found {
    Nothing,
    /// A file with the very text that is to be written, whoever wrote it.
    Same,
    Own,
    Adopted,
    Foreign,
}

impl OwnFiles {
    /// Reads what is known of `root`, which need not exist. Nothing is created before the first write.
    pub fn of(root: &Path) -> Self {
        let mut files = OwnFiles { root: root.to_owned(), marks: BTreeMap::new(), has_told_of_copies: false };
        files.read_list();
        files
    }

    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Whether the harness ever wrote, claimed or adopted `name`.
    pub fn knows(&self, name: &Path) -> bool {
        self.marks.contains_key(&key(name))
    }

    /// Makes sure that `name` can be written or claimed, so that long work need not end with that error.
    ///
    /// # Errors
    /// `AlreadyExists`: something of the user's has that name, and is not a file with just `text`.
    pub fn check(&mut self, name: &Path, text: Option<&str>) -> io::Result<()> {
        match self.find(name, text) {
            Found::Foreign => Err(in_the_way(&self.root.join(name))),
            _ => Ok(()),
        }
    }

    /// Writes a file at once, with its folders.
    ///
    /// # Errors
    /// Those of [`check`](Self::check) and of the file system. The message has the path.
    pub fn write(&mut self, name: &Path, text: &str) -> io::Result<()> {
        let path = self.root.join(name);
        match self.find(name, Some(text)) {
            Found::Foreign => return Err(in_the_way(&path)),
            Found::Same => return Ok(()),
            Found::Adopted => self.keep_copy(name)?,
            Found::Nothing | Found::Own => {}
        }
        self.note(name, checksum(text.as_bytes()))?;
        fs::create_dir_all(folder_of(&path)).and_then(|()| file::replace(&path, text)).map_err(at(&path))
    }

    /// Like [`write`](Self::write), but takes the next name if one is the user's: `a.svg`, `a-2.svg` … Returns the path.
    pub fn write_beside(&mut self, name: &Path, text: &str) -> io::Result<PathBuf> {
        let name = first_name(name, |name| self.check(name, Some(text)).is_ok());
        self.write(&name, text).map(|()| self.root.join(name))
    }

    /// The first of `a.toml`, `a-2.toml` … that nothing has.
    pub fn unused(&self, name: &Path) -> PathBuf {
        first_name(name, |name| self.root.join(name).symlink_metadata().is_err())
    }

    /// Makes `name` a place that the harness fills and empties as it likes.
    ///
    /// # Errors
    /// As for [`write`](Self::write).
    pub fn claim(&mut self, name: &Path) -> io::Result<()> {
        self.check(name, None)?;
        self.note(name, CLAIMED.to_owned())
    }

    /// Like [`claim`](Self::claim), but takes the next name if one is the user's. Returns the path.
    pub fn claim_beside(&mut self, name: &Path) -> io::Result<PathBuf> {
        let name = first_name(name, |name| self.check(name, None).is_ok());
        self.claim(&name).map(|()| self.root.join(name))
    }

    /// Takes over what a version wrote that kept no list. Nobody can tell whether such a file was changed since, so it is
    /// copied before it is replaced.
    pub fn adopt(&mut self, name: &Path) -> io::Result<()> {
        let path = self.root.join(name);
        match path.symlink_metadata() {
            _ if self.knows(name) => Ok(()),
            Ok(about) if about.is_dir() => self.note(name, CLAIMED.to_owned()),
            Ok(about) if about.is_file() => {
                let content = fs::read(&path).map_err(at(&path))?;
                self.note(name, format!("{ADOPTED}{}", checksum(&content)))
            }
            _ => Ok(()),
        }
    }

    fn find(&mut self, name: &Path, text: Option<&str>) -> Found {
        let found = self.look(name, text);
        if found != Found::Foreign {
            return found;
        }
        // Another process of the harness may have written it meanwhile.
        self.read_list();
        self.look(name, text)
    }

    fn look(&self, name: &Path, text: Option<&str>) -> Found {
        let path = self.root.join(name);
        // If it cannot be looked at, writing it fails with the better message.
        let Ok(about) = path.symlink_metadata() else { return Found::Nothing };
        let has = |mark: &str| self.marks.get(&key(name)).is_some_and(|marks| marks.contains(mark));
        if about.is_dir() && text.is_none() && has(CLAIMED) {
            return Found::Own;
        }
        let Some(content) = about.is_file().then(|| fs::read(&path).ok()).flatten() else {
            return Found::Foreign;
        };
        match checksum(&content) {
            _ if text.is_some_and(|text| text.as_bytes() == content) => Found::Same,
            sum if has(&sum) => Found::Own,
            sum if has(&format!("{ADOPTED}{sum}")) => Found::Adopted,
            _ => Found::Foreign,
        }
    }

    fn keep_copy(&mut self, name: &Path) -> io::Result<()> {
        let copy = self.root.join(self.unused(&Path::new(EARLIER).join(name)));
        fs::create_dir_all(folder_of(&copy))
            .and_then(|()| fs::copy(self.root.join(name), &copy))
            .map_err(at(&copy))?;
        if !std::mem::replace(&mut self.has_told_of_copies, true) {
            let copies = self.root.join(EARLIER);
            reports::eprintln!(
                "note: files of an earlier version are replaced; copies are in {}",
                copies.display()
            );
        }
        Ok(())
    }

    /// Without a readable list, no file counts as the harness's own.
    fn read_list(&mut self) {
        let list = fs::read(self.root.join(LIST)).unwrap_or_default();
        let list = String::from_utf8_lossy(&list);
        for (mark, name) in list.lines().skip(1).filter_map(|line| line.split_once(' ')) {
            self.marks.entry(name.to_owned()).or_default().insert(mark.to_owned());
        }
    }

    fn note(&mut self, name: &Path, mark: String) -> io::Result<()> {
        let (name, path) = (key(name), self.root.join(LIST));
        if self.marks.get(&name).is_some_and(|marks| marks.contains(&mark)) {
            return Ok(());
        }
        fs::create_dir_all(folder_of(&path)).map_err(at(&self.root))?;
        let mut list = file::journal(&path, HEADING)?;
        let mut append = || {
            let heading = HEADING.get(list.metadata()?.len() as usize..).unwrap_or_default();
            // The line feed comes first, as a full disk may have left an incomplete line.
            list.write_all(format!("{heading}\n{mark} {name}").as_bytes())?;
            list.sync_data()
        };
        append().map_err(at(&path))?;
        self.marks.entry(name).or_default().insert(mark);
        Ok(())
    }
}

fn key(name: &Path) -> String {
    serde_json::Value::from(name.to_string_lossy()).to_string()
}

/// The length and the CRC-32. It has to notice edits, not forgeries.
fn checksum(content: &[u8]) -> String {
    let mut crc = flate2::Crc::new();
    crc.update(content);
    format!("{}-{:08x}", content.len(), crc.sum())
}
