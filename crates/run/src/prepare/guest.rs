//! Prepares a process that runs in an image: its user and the mounts of its machine.

use std::io;
use std::path::PathBuf;

use crate::folder::Folder;
use crate::observe::assertions::files;
use crate::options::Options;
use crate::prepare::jail::machine;
use crate::prepare::plan::ProcessPlan;
use crate::prepare::volumes::Mount;
use cluster::sandbox::{Guest, GuestFiles, HostConfig, Jail, reach};
use workload::Container;

/// The jail of `process`, whose directory must exist, and what its machine is made of besides its names.
pub(crate) fn prepare(
    (process, container): (&ProcessPlan, &Container),
    options: &Options,
    folder: &Folder,
) -> io::Result<(Jail, HostConfig)> {
    let Container { image, user, workdir, .. } = container;
    let (dir, machine) = (process.dir.canonicalize()?, machine(process, folder)?);
    let owner = Some(image.owner).filter(|owner| *owner != nix::unistd::geteuid().as_raw());
    let is_distrusted = options.isolation.is_some();
    let guest = Guest { uid: user.uid, gid: user.gid, owner, workdir: workdir.clone(), is_distrusted };
    let own = vec![dir.clone(), machine.clone()];
    let jail = Jail { guest: Some(guest), own, limits: process.confinement.limits, ..Jail::default() };
    owner.map_or(Ok(()), |user| reach::chown_all(&dir, user))?;

    let (mut places, mut volumes, mut read_only) = (Vec::new(), Vec::new(), Vec::new());
    for mount @ Mount { volume, source, .. } in &process.mounts {
        mount.fill(image, &options.results)?;
        match source {
            Some(source) => places.push((source.canonicalize()?, volume.place.clone())),
            None => volumes.push(volume.place.clone()),
        }
        read_only.extend(volume.is_read_only.then(|| volume.place.clone()));
    }
    read_only.extend(container.is_read_only.then(|| PathBuf::from("/")));
    places.extend(
        [&dir].into_iter().chain(&process.confinement.shared).map(|real| (real.clone(), real.clone())),
    );
    places
        .extend(process.confinement.assertions.iter().map(|file| (file.clone(), files::place(file, &jail))));
    let image = Some(GuestFiles {
        root: image.root.clone(),
        owner,
        folders: vec![workdir.clone()],
        volumes,
        read_only,
    });
    Ok((jail, HostConfig { folder: machine, places, image, ..HostConfig::default() }))
}
