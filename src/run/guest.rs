//! Prepares a node that runs in an image: its volumes, its user and the mounts of its machine.

use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use super::assertions::files;
use super::folder::Folder;
use super::jail::machine;
use super::options::Options;
use super::plan::ProcessPlan;
use super::provision;
use cluster::sandbox::{Guest, GuestFiles, HostConfig, Jail, reach};
use workload::{Container, Content};

/// The jail of `process`, whose directory must exist, and what its machine is made of besides its names.
pub(super) fn prepare(
    (process, container): (&ProcessPlan, &Container),
    options: &Options,
    folder: &Folder,
) -> io::Result<(Jail, HostConfig)> {
    let Container { image, user, workdir, volumes, .. } = container;
    let (dir, machine) = (process.dir.canonicalize()?, machine(process, folder)?);
    let owner = Some(image.owner).filter(|owner| *owner != nix::unistd::geteuid().as_raw());
    let is_distrusted = options.isolation.is_some();
    let guest = Guest { uid: user.uid, gid: user.gid, owner, workdir: workdir.clone(), is_distrusted };
    let own = vec![dir.clone(), machine.clone()];
    let jail = Jail { guest: Some(guest), own, limits: process.confinement.limits, ..Jail::default() };
    let give = |path: &Path| owner.map_or(Ok(()), |user| reach::chown_all(path, user));
    let copy = |from: &Path, to: &Path| {
        if !from.is_dir() {
            return fs::copy(from, to).map(drop);
        }
        fs::create_dir_all(to)?;
        provision::copy(from, to, &[&options.results]).map_err(io::Error::other)
    };

    let (mut places, mut folders) = (Vec::new(), vec![workdir.clone()]);
    for (number, volume) in volumes.iter().enumerate() {
        let source = match &volume.content {
            Content::Own => {
                folders.push(volume.place.clone());
                continue;
            }
            Content::Copy(path) => {
                // In its directory, where faults of files find it.
                let name = volume.place.file_name().unwrap_or_default().to_string_lossy();
                let own = dir.join(format!("volume-{}-{name}", number + 1));
                copy(path, &own)?;
                own
            }
            Content::Shared(name) => {
                let common = shared_volumes(folder).join(name);
                if !common.exists() {
                    fs::create_dir_all(&common)?;
                    // As under an engine, a new volume has what the image has in its place.
                    let initial = image.find(&volume.place).filter(|initial| initial.is_dir());
                    initial.map_or(Ok(()), |initial| copy(&initial, &common))?;
                    give(&common)?;
                }
                common.canonicalize()?
            }
        };
        places.push((source, volume.place.clone()));
    }
    // An outer one would cover those within it.
    places.sort_by_key(|(_, place)| place.components().count());

    let memory = machine.join("shm");
    fs::create_dir_all(&memory)?;
    fs::set_permissions(&memory, fs::Permissions::from_mode(0o1777))?;
    give(&dir).and_then(|()| give(&memory))?;
    places.push((memory, "/dev/shm".into()));
    places.extend(
        [&dir].into_iter().chain(&process.confinement.shared).map(|real| (real.clone(), real.clone())),
    );
    places
        .extend(process.confinement.assertions.iter().map(|file| (file.clone(), files::place(file, &jail))));
    let image = Some(GuestFiles { root: image.root.clone(), owner, folders });
    Ok((jail, HostConfig { folder: machine, places, image, ..HostConfig::default() }))
}

/// The folder of the volumes that nodes share. No node's id has a plus.
pub(super) fn shared_volumes(folder: &Folder) -> PathBuf {
    folder.nodes().join("+volumes")
}
