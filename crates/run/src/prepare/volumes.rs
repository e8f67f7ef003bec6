//! The volumes of a process in an image: where they are on this machine, whose they are, and what they have at first.

use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use crate::folder::Folder;
use crate::prepare::provision;
use cluster::sandbox::{reach, walk};
use images::Image;
use workload::{Container, Content, Initial, Named, Volume};

#[derive(Debug)]
pub struct Mount {
    pub volume: Volume,
    /// Where it is on this machine, unless it is a part of the image.
    pub source: Option<PathBuf>,
    /// Whether another node mounts it too, or a part of it. No fault reaches it then.
    pub is_shared: bool,
}

impl Mount {
    /// Whether faults of the process's disk reach it.
    pub fn is_on_disk(&self) -> bool {
        !self.is_shared && self.volume.content != Content::Memory
    }

    /// Its folder on this machine and its place, if it has a name and the process can write to it.
    pub fn named_folder(&self) -> Option<(PathBuf, PathBuf)> {
        let is_meant = matches!(self.volume.content, Content::Named(_)) && !self.volume.is_read_only;
        let folder =
            self.source.as_ref()?.canonicalize().ok().filter(|folder| is_meant && folder.is_dir())?;
        Some((folder, self.volume.place.clone()))
    }

    /// Creates its source. `excluded`: a folder that is never copied.
    pub(crate) fn fill(&self, image: &Image, excluded: &PathBuf) -> io::Result<()> {
        let Some(source) = &self.source else { return Ok(()) };
        let copy = |from: &Path, to: &Path| {
            fs::create_dir_all(if from.is_dir() { to } else { to.parent().unwrap_or(to) })?;
            match from.is_dir() {
                true => provision::copy(from, to, &[excluded]).map_err(io::Error::other),
                false => fs::copy(from, to).map(drop),
            }
        };
        let mut whole = source.as_path();
        match &self.volume.content {
            Content::Own => {}
            Content::Memory => {
                fs::create_dir_all(source)?;
                fs::set_permissions(source, fs::Permissions::from_mode(0o1777))?;
            }
            Content::Copy(from) => copy(from, source)?,
            Content::Text(text) => {
                fs::write(source, text)?;
                fs::set_permissions(source, fs::Permissions::from_mode(0o755))?;
            }
            Content::Named(Named { subpath, initial, .. }) => {
                whole = source.ancestors().nth(subpath.iter().count()).unwrap_or(source);
                if let Initial::Copy(from) = initial
                    && !whole.exists()
                {
                    copy(from, whole)?;
                }
                // A link that was copied may lead to the user's own files.
                if source.ancestors().take(subpath.iter().count()).any(Path::is_symlink) {
                    return Err(io::Error::other(format!(
                        "{} of a volume is behind a symbolic link",
                        subpath.display()
                    )));
                }
                if !source.exists() {
                    fs::create_dir_all(source)?;
                }
                // As under an engine, an empty volume gets what the image has in its place.
                let of_image =
                    image.find(&self.volume.place).filter(|it| *initial == Initial::Image && it.is_dir());
                if let Some(from) = of_image
                    && fs::read_dir(source)?.next().is_none()
                {
                    copy(&from, source)?;
                }
            }
        }
        if image.owner == nix::unistd::geteuid().as_raw() {
            Ok(())
        } else {
            reach::chown_all(whole, image.owner)
        }
    }
}

/// Those of the process `id` with the directory `dir`. `of_others`: what other nodes mount.
pub(crate) fn of(
    container: &Container,
    (id, dir): (&str, &Path),
    folder: &Folder,
    of_others: &[&Named],
) -> Vec<Mount> {
    let mount = |(number, volume): (usize, &Volume)| {
        let name =
            format!("volume-{number}-{}", volume.place.file_name().unwrap_or_default().to_string_lossy());
        let (source, is_shared) = match &volume.content {
            Content::Own => (None, false),
            // In its directory, where faults of files find it.
            Content::Copy(_) => (Some(dir.join(name)), false),
            Content::Memory | Content::Text(_) => (Some(folder.machine(id).join(name)), false),
            Content::Named(named) => {
                // No node's id has a plus.
                let mut source = folder.nodes().join("+volumes").join(&named.name);
                source.extend(&named.subpath);
                (Some(source), of_others.iter().any(|other| named.has(other)))
            }
        };
        Mount { volume: volume.clone(), source, is_shared }
    };
    (1..).zip(&container.volumes).map(mount).collect()
}

/// Empties those that are in memory, of a process that is down.
pub(crate) fn forget_memory(mounts: &[Mount]) -> io::Result<()> {
    for Mount { volume, source, .. } in mounts.iter().filter(|it| it.volume.content == Content::Memory) {
        // Removing a mount point would undo the mount.
        let within = mounts.iter().filter_map(|other| other.volume.place.strip_prefix(&volume.place).ok());
        let kept: Vec<&Path> = within.filter(|rest| !rest.as_os_str().is_empty()).collect();
        source.iter().try_for_each(|source| walk::empty(source, &kept))?;
    }
    Ok(())
}
