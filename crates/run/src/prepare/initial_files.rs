//! Setting a node's files back to what they were before its first start.
//!
//! Only folders that were empty before the run are set back, and no link is followed, so no file of the user is deleted.

use std::collections::BTreeMap;
use std::fs::{self, File, Metadata, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, lchown, symlink};
use std::path::{Path, PathBuf};

use crate::folder::Folder;
use crate::prepare::jail;
use crate::prepare::plan::ProcessPlan;

/// Must be called before the node's directory is filled.
///
/// # Errors
/// A wipe could delete what the run has not made for that node.
pub(crate) fn refuse_if_unsafe(ProcessPlan { dir, confinement, .. }: &ProcessPlan) -> Result<(), String> {
    let common = confinement.shared.iter().chain(&confinement.common_cwd);
    let mut common = common.filter_map(|path| path.canonicalize().ok());
    let problem = match fs::read_dir(dir).map(|mut entries| entries.next().is_some()) {
        Err(error) => format!("cannot be read ({error})"),
        Ok(true) => "has files that this run did not make".to_owned(),
        Ok(false) if dir.canonicalize().is_ok_and(|dir| common.any(|path| path.starts_with(&dir))) => {
            "is also `cwd` or `shared`".to_owned()
        }
        Ok(false) => return Ok(()),
    };
    Err(format!(
        "`wipe` and `join` delete what is in a node's directory, and {} {problem}; set `dir` in `[cluster]` to a new folder, or leave it out",
        dir.display()
    ))
}

/// What a node's folders held before its first start. It is kept in memory, where no node can change it; `cluster.copy` limits its size.
#[derive(Debug)]
pub struct InitialFiles {
    roots: Vec<PathBuf>,
    /// With the bytes of a file, or the target of a link. A folder comes before its content.
    entries: BTreeMap<PathBuf, (Metadata, Content)>,
}

#[derive(Debug)]
enum Content {
    Folder,
    File(Vec<u8>),
    Link(PathBuf),
}

impl InitialFiles {
    /// Those of the node's own directory, and of the folder that takes what it writes to other places.
    pub(crate) fn of(node: &ProcessPlan, folder: &Folder) -> io::Result<Self> {
        Self::of_folders(vec![node.dir.canonicalize()?, jail::machine(node, folder)?])
    }

    pub(crate) fn of_folders(roots: Vec<PathBuf>) -> io::Result<Self> {
        let mut entries = BTreeMap::new();
        for (path, about) in walk(&roots)? {
            let content = match about.file_type() {
                kind if kind.is_dir() => Content::Folder,
                kind if kind.is_symlink() => Content::Link(fs::read_link(&path)?),
                kind if kind.is_file() => Content::File(fs::read(&path)?),
                _ => continue,
            };
            entries.insert(path, (about, content));
        }
        Ok(Self { roots, entries })
    }

    /// Empties the folders.
    pub(crate) fn clear(&self) -> io::Result<()> {
        // The content of a folder goes first.
        walk(&self.roots)?.into_iter().rev().try_for_each(|(path, about)| {
            if about.is_dir() { fs::remove_dir(path) } else { fs::remove_file(path) }
        })
    }

    /// Sets back the folders of a node that is down. Returns how many files it had created or changed, and their length.
    pub(crate) fn restore(&self) -> io::Result<(u64, u64)> {
        let is_initial = |path: &Path, now: &Metadata| {
            let first = self.entries.get(path).map(|(first, _)| (first.len(), first.modified().ok()));
            first == Some((now.len(), now.modified().ok()))
        };
        let mut written = walk(&self.roots)?;
        written.retain(|path, about| about.is_file() && !is_initial(path, about));
        self.clear()?;
        for (path, (about, content)) in &self.entries {
            match content {
                Content::Folder => fs::create_dir(path)?,
                Content::Link(target) => symlink(target, path)?,
                Content::File(content) => {
                    let mut file = File::create_new(path)?;
                    file.write_all(content)?;
                    file.set_modified(about.modified()?)?;
                }
            }
            if !about.is_symlink() {
                fs::set_permissions(path, about.permissions())?;
            }
            // The node may be another user.
            if path.symlink_metadata()?.uid() != about.uid() {
                lchown(path, Some(about.uid()), Some(about.gid()))?;
            }
        }
        Ok((written.len() as u64, written.values().map(Metadata::len).sum()))
    }
}

/// All that is below `roots`. Folders that a node has closed to its own user are opened.
fn walk(roots: &[PathBuf]) -> io::Result<BTreeMap<PathBuf, Metadata>> {
    for root in roots {
        if root.canonicalize()? != *root {
            return Err(io::Error::other(format!("{} has become a link", root.display())));
        }
    }
    let (mut found, mut folders) = (BTreeMap::new(), roots.to_vec());
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            let (path, about) = (entry.path(), entry.metadata()?);
            if about.is_dir() {
                if about.mode() & 0o700 != 0o700 {
                    fs::set_permissions(&path, Permissions::from_mode(about.mode() | 0o700))?;
                }
                folders.push(path.clone());
            }
            found.insert(path, about);
        }
    }
    Ok(found)
}
