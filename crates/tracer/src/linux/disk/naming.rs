//! Finds out what a call with a path is about to do, by looking at the files before it runs.

use std::fs::{self, File, Metadata};
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;

use libc::c_int;

use super::calls::{Name, NameCall};
use super::journal::{Change, Victim};
use super::view::{Inode, Medium, Place, View, hold, own_link, pin};
use crate::linux::tracee::Tid;

pub(super) enum Intent {
    /// It leaves the disk alone, or will fail.
    Nothing,
    /// It makes a new name on the disk. `is_new` holds for files and folders, and not for links.
    Create {
        place: Place,
        is_new: bool,
    },
    Remove(Change),
    /// The change is `None` if it cannot be undone.
    Rename {
        from: PathBuf,
        to: PathBuf,
        change: Option<Change>,
    },
    /// It moves a file or folder between the disk and a place that faults leave out.
    Cross,
    /// It sets the size of a file.
    Resize {
        place: Place,
        about: Metadata,
        size: u64,
    },
    CreateInMemory(Place),
    RemoveFromMemory(Place),
    /// It may change a name in a way that cannot be undone.
    OtherChange,
    /// It may create or truncate the file that it opens, and which that is will be known afterwards.
    OtherOpen,
    /// It may change the size of any file.
    OtherResize,
}

/// A place, and what is there.
type Found = (Place, Option<Metadata>);

pub(super) fn intent(view: &View, tid: Tid, call: NameCall) -> Intent {
    let find = |name: Name| {
        let place = view.place(tid, name)?;
        let about = place.look().ok()?;
        Some((place, about))
    };
    let find_target = |name: Name| {
        let place = view.target(tid, name)?;
        let about = place.look().ok()?;
        Some((place, about))
    };
    match call {
        NameCall::Open { name, flags } => {
            name.and_then(find_target).map_or(Intent::OtherOpen, |found| open(found, flags))
        }
        NameCall::Truncate { name, size } => match find_target(name) {
            Some((place, Some(about))) if !about.is_symlink() => resize(place, about, size),
            Some((_, None)) => Intent::Nothing,
            _ => Intent::OtherResize,
        },
        NameCall::MakeFolder(name) => find(name).map_or(Intent::OtherChange, |found| create(found, true)),
        NameCall::MakeOther(name) | NameCall::Link { to: name, .. } => {
            find(name).map_or(Intent::OtherChange, |found| create(found, false))
        }
        NameCall::Remove(name) => find(name).map_or(Intent::OtherChange, remove),
        NameCall::Rename { from, to, flags } => {
            find(from).zip(find(to)).map_or(Intent::OtherChange, |(from, to)| rename(from, to, flags))
        }
    }
}

fn open((place, about): Found, flags: c_int) -> Intent {
    match about {
        None if flags & libc::O_CREAT != 0 => create((place, None), true),
        Some(about) if about.is_symlink() => Intent::OtherOpen,
        Some(about) if flags & libc::O_TRUNC != 0 => resize(place, about, 0),
        _ => Intent::Nothing,
    }
}

fn resize(place: Place, about: Metadata, size: u64) -> Intent {
    if about.is_file() && place.medium == Medium::Disk && size != about.len() {
        Intent::Resize { place, about, size }
    } else {
        Intent::Nothing
    }
}

fn create((place, about): Found, is_new: bool) -> Intent {
    match (place.medium, about) {
        (Medium::Disk, None) => Intent::Create { place, is_new },
        (Medium::Memory, None) => Intent::CreateInMemory(place),
        _ => Intent::Nothing,
    }
}

fn remove((place, about): Found) -> Intent {
    match (place.medium, about) {
        (Medium::Disk, Some(about)) => victim(&place, &about)
            .map_or(Intent::OtherChange, |victim| Intent::Remove(Change::Removed(place, victim))),
        (Medium::Memory, Some(_)) => Intent::RemoveFromMemory(place),
        _ => Intent::Nothing,
    }
}

fn rename((from, moved): Found, (to, replaced): Found, flags: u32) -> Intent {
    match (from.medium, to.medium) {
        (Medium::Disk, Medium::Disk) => {}
        (Medium::Disk, _) | (_, Medium::Disk) => return Intent::Cross,
        (_, Medium::Memory) => return Intent::CreateInMemory(to),
        _ => return Intent::Nothing,
    }
    let paths = (from.path.clone(), to.path.clone());
    let change = || {
        if flags == libc::RENAME_EXCHANGE {
            let moved = Inode::of(&moved?);
            return (Inode::of(&replaced?) != moved).then_some(Change::Exchanged { from, to, moved });
        }
        let moved = Inode::of(&moved.filter(|_| flags & !libc::RENAME_NOREPLACE == 0)?);
        let replaced = match replaced {
            Some(about) => Some(victim(&to, &about).filter(|victim| victim.inode != moved)?),
            None => None,
        };
        Some(Change::Renamed { from, to, moved, replaced })
    };
    Intent::Rename { from: paths.0, to: paths.1, change: change() }
}

/// `None` for what no copy can stand for, such as a socket.
fn victim(place: &Place, about: &Metadata) -> Option<Victim> {
    let (inode, path) = (Inode::of(about), place.reach());
    let was_last_name = about.is_dir() || about.nlink() == 1;
    let pinned = || pin(&path).ok().filter(|file| file.metadata().is_ok_and(|it| Inode::of(&it) == inode));
    let (file, target) = if about.is_dir() {
        (File::open(own_link(&pinned()?)).ok()?, None)
    } else if about.is_symlink() && was_last_name {
        (pinned()?, Some(fs::read_link(&path).ok()?))
    } else {
        (about.is_file().then(|| hold(&path, inode))??, None)
    };
    Some(Victim { file, inode, was_last_name, target })
}
