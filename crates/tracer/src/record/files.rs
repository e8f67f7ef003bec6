//! Files as values: what is at some paths, to be compared, and written to a real file system.

use std::collections::BTreeMap;
use std::ffi::CString;
use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, fchown, symlink};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use super::Content;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Attributes {
    pub mode: u32,
    /// The user and the group.
    pub owner: (u32, u32),
    pub extended: BTreeMap<CString, Vec<u8>>,
    pub modified: Option<SystemTime>,
}

/// States that differ only in times are not worth a recovery each.
impl Hash for Attributes {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        (self.mode, self.owner, &self.extended).hash(hasher);
    }
}

impl Attributes {
    pub fn of(file: &File) -> io::Result<Self> {
        let about = file.metadata()?;
        let extended = match crate::attributes::all(file) {
            // A folder that may not be read is held by its path only.
            Err(_) if about.is_dir() => BTreeMap::new(),
            extended => extended?,
        };
        Ok(Self {
            mode: about.mode() & 0o7777,
            owner: (about.uid(), about.gid()),
            extended,
            modified: about.modified().ok(),
        })
    }

    fn apply(&self, file: &File) -> io::Result<()> {
        crate::attributes::set(file, &self.extended)?;
        self.modified.map_or(Ok(()), |time| file.set_modified(time))?;
        let about = file.metadata()?;
        if (about.uid(), about.gid()) != self.owner {
            fchown(file, Some(self.owner.0), Some(self.owner.1))?;
        }
        file.set_permissions(fs::Permissions::from_mode(self.mode))
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Entry {
    Absent,
    Folder(Attributes),
    File(Attributes, Content),
    /// Another name of the file at this path, which sorts before it.
    HardLink(PathBuf),
    SymbolicLink(PathBuf),
}

/// Absolute paths, as the node sees them. With a folder, all that is in it is listed. Other paths are as they were before any run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Files(pub BTreeMap<PathBuf, Entry>);

impl Files {
    /// Equal for equal files.
    pub fn fingerprint(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        self.0.iter().filter(|(_, entry)| **entry != Entry::Absent).for_each(|found| found.hash(&mut hasher));
        hasher.finish()
    }

    /// Adds what `other` says of the paths of which nothing is said yet.
    pub fn fill_in(&mut self, other: &Files) {
        let is_new = |path: &Path| !path.ancestors().any(|path| self.0.contains_key(path));
        let new: Vec<_> = other.0.iter().filter(|(path, _)| is_new(path)).collect();
        self.0.extend(new.into_iter().map(|(path, entry)| (path.clone(), entry.clone())));
    }

    /// The paths that are in no listed folder.
    pub fn tops(&self) -> impl Iterator<Item = &Path> {
        let is_top = |path: &&Path| !path.ancestors().skip(1).any(|above| self.0.contains_key(above));
        self.0.keys().map(PathBuf::as_path).filter(is_top)
    }

    /// Makes the real files equal to these. `real` tells where a path is.
    ///
    /// Inode numbers cannot be chosen. None is that of a file which is replaced here, so a program that needs its old numbers
    /// does not get them by luck twice in a row.
    ///
    /// # Errors
    /// The message has the path.
    pub fn install(&self, real: &dyn Fn(&Path) -> PathBuf) -> io::Result<()> {
        let at = |path: &Path| {
            let path = path.to_owned();
            move |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", path.display()))
        };
        let mut replaced = Vec::new();
        self.tops().try_for_each(|top| remove(&real(top), &mut replaced).map_err(at(top)))?;
        for (path, entry) in &self.0 {
            create(&real(path), entry, real).map_err(at(path))?;
        }
        // A folder may forbid writing.
        for (path, entry) in self.0.iter().rev() {
            if let Entry::Folder(attributes) = entry {
                File::open(real(path)).and_then(|folder| attributes.apply(&folder)).map_err(at(path))?;
            }
        }
        Ok(())
    }
}

fn create(path: &Path, entry: &Entry, real: &dyn Fn(&Path) -> PathBuf) -> io::Result<()> {
    match entry {
        Entry::Absent => Ok(()),
        Entry::Folder(_) => fs::create_dir(path),
        Entry::File(own, content) => {
            let file = File::create_new(path)?;
            content.save(&file)?;
            own.apply(&file)
        }
        Entry::HardLink(first) => fs::hard_link(real(first), path),
        Entry::SymbolicLink(target) => symlink(target, path),
    }
}

/// Follows no link. What it removes stays open in `held`.
fn remove(path: &Path, held: &mut Vec<File>) -> io::Result<()> {
    match fs::symlink_metadata(path) {
        Ok(about) if about.is_dir() => {
            if about.mode() & 0o700 != 0o700 {
                fs::set_permissions(path, fs::Permissions::from_mode(0o700))?;
            }
            fs::read_dir(path)?.try_for_each(|entry| remove(&entry?.path(), held))?;
            held.extend(File::open(path));
            fs::remove_dir(path)
        }
        Ok(about) => {
            held.extend(about.is_file().then(|| File::open(path).ok()).flatten());
            fs::remove_file(path)
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
    }
}
