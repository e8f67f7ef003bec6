//! Files as the node sees them. It may have its own mounts and its own root, so everything is reached through its entries in
//! /proc, and then held by a descriptor, which outlasts the node and its namespaces.

use std::ffi::{CString, OsStr, OsString};
use std::fs::{self, File, Metadata};
use std::io::{self, Read as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use libc::c_int;

use super::calls::{Name, Write};
use crate::Untouched;
use crate::linux::system::{checked, descriptor};
use crate::linux::tracee::Tid;

const SHARED_MEMORY: &str = "/dev/shm";

/// The file systems that can stand for a disk (statfs(2)). tmpfs is one, since temporary folders are often on it.
const DISKS: [u32; 13] = [
    0xef53,      // ext2, ext3, ext4
    0x5846_5342, // XFS
    0x9123_683e, // Btrfs
    0xf2f5_2010, // F2FS
    0x2fc1_2fc1, // ZFS
    0xca45_1a4e, // bcachefs
    0x794c_7630, // overlay
    0x0102_1994, // tmpfs
    0x8584_58f6, // ramfs
    0x6573_5546, // FUSE, virtiofs
    0x0102_1997, // 9P
    0x6969,      // NFS
    0xf15f,      // eCryptfs
];

/// The identity of a file. It can be reused once the file has no name and nobody holds it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) struct Inode {
    pub(super) device: u64,
    pub(super) number: u64,
}

impl Inode {
    pub(super) fn of(about: &Metadata) -> Self {
        Self { device: about.dev(), number: about.ino() }
    }
}

/// What holds a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Medium {
    /// It is subject to faults.
    Disk,
    /// It is directly in /dev/shm.
    Memory,
    Other,
}

/// A descriptor of the node for a regular file or a folder.
pub(super) struct Opened {
    /// Leads to the file for as long as the thread is stopped.
    pub(super) link: PathBuf,
    pub(super) about: Metadata,
    pub(super) position: u64,
    pub(super) flags: c_int,
}

impl Opened {
    /// `None` if the descriptor is not open, only names a path, or is of another kind.
    pub(super) fn find(tid: Tid, fd: c_int) -> io::Result<Option<Self>> {
        let link = tid.entry(format_args!("fd/{fd}"));
        let about = match fs::metadata(&link) {
            Ok(about) if about.is_file() || about.is_dir() => about,
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => return Ok(None),
        };
        let mut text = [0; 64];
        let length = File::open(tid.entry(format_args!("fdinfo/{fd}")))?.read(&mut text)?;
        // It begins with "pos: 12 flags: 0100002", where the flags are octal.
        let mut values =
            str::from_utf8(&text[..length]).unwrap_or("").split_ascii_whitespace().skip(1).step_by(2);
        let position = values.next().and_then(|value| value.parse().ok());
        let flags = values.next().and_then(|value| c_int::from_str_radix(value, 8).ok());
        let (position, flags) = position.zip(flags).ok_or(io::ErrorKind::InvalidData)?;
        Ok((flags & libc::O_PATH == 0).then_some(Self { link, about, position, flags }))
    }

    pub(super) fn inode(&self) -> Inode {
        Inode::of(&self.about)
    }

    pub(super) fn is_writable(&self) -> bool {
        matches!(self.flags & libc::O_ACCMODE, libc::O_WRONLY | libc::O_RDWR)
    }
}

impl Write {
    pub(super) fn appends(&self, opened: &Opened) -> bool {
        (opened.flags & libc::O_APPEND != 0 && self.flags & libc::RWF_NOAPPEND == 0)
            || self.flags & libc::RWF_APPEND != 0
    }

    pub(super) fn start(&self, opened: &Opened) -> u64 {
        if self.appends(opened) { opened.about.len() } else { self.offset.unwrap_or(opened.position) }
    }

    /// `O_SYNC` includes the bit of `O_DSYNC`.
    pub(super) fn syncs(&self, opened: &Opened) -> bool {
        opened.flags & libc::O_DSYNC != 0 || self.flags & (libc::RWF_DSYNC | libc::RWF_SYNC) != 0
    }
}

/// A name in a folder.
pub(super) struct Place {
    pub(super) folder: File,
    pub(super) name: OsString,
    /// As the node saw it at the time.
    pub(super) path: PathBuf,
    pub(super) medium: Medium,
}

impl Place {
    /// A path for the tracer. Its last part may be a symbolic link, which must not be followed.
    pub(super) fn reach(&self) -> PathBuf {
        own_link(&self.folder).join(&self.name)
    }

    /// What has this name at present.
    pub(super) fn look(&self) -> io::Result<Option<Metadata>> {
        match fs::symlink_metadata(self.reach()) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            found => found.map(Some),
        }
    }

    pub(super) fn inode(&self) -> io::Result<Option<Inode>> {
        Ok(self.look()?.as_ref().map(Inode::of))
    }
}

pub(super) struct View {
    untouched: Untouched,
}

impl View {
    pub(super) fn new(mut untouched: Untouched) -> Self {
        // The kernel reports paths without symbolic links.
        let resolved: Vec<PathBuf> =
            untouched.folders.iter().filter_map(|path| path.canonicalize().ok()).collect();
        untouched.folders.extend(resolved);
        Self { untouched }
    }

    /// The path of an open file, if it is subject to faults.
    pub(super) fn on_disk(&self, tid: Tid, opened: &Opened) -> io::Result<Option<PathBuf>> {
        let path = path_of(tid, &opened.link)?;
        let path = if opened.about.nlink() == 0 { without_deleted(&path) } else { path };
        Ok((self.medium(&path) == Medium::Disk && is_disk(&opened.link)?).then_some(path))
    }

    /// Classifies a file as on disk, in shared memory or neither, from its path alone.
    pub(super) fn medium(&self, path: &Path) -> Medium {
        let bytes = path.as_os_str().as_bytes();
        // A folder in /dev/shm may be where the whole run takes place.
        let is_device =
            path.starts_with("/dev") && !path.parent().is_some_and(|up| up.starts_with(SHARED_MEMORY));
        let is_nameless = !path.is_absolute() || bytes.starts_with(b"/memfd:") || bytes.starts_with(b"/SYSV");
        if is_device || is_nameless || self.untouched.has(path) {
            Medium::Other
        } else if path.parent() == Some(Path::new(SHARED_MEMORY)) {
            Medium::Memory
        } else {
            Medium::Disk
        }
    }

    /// Resolves all but the last part of a name as the kernel will for the node. `None` if that fails, or needs a link of /proc,
    /// which would mean something else to the tracer.
    pub(super) fn place(&self, tid: Tid, name: Name) -> Option<Place> {
        self.place_from(tid, name.folder, &tid.read_path(name.address)?)
    }

    /// Where the symbolic link at `place` leads next, if both are on the disk.
    fn follow(&self, tid: Tid, place: &Place) -> Option<Place> {
        let target = place.path.parent()?.join(fs::read_link(place.reach()).ok()?);
        let next = self.place_from(tid, libc::AT_FDCWD, target.as_os_str().as_bytes())?;
        (place.medium == Medium::Disk && next.medium == Medium::Disk).then_some(next)
    }

    /// The place to which a name leads, through symbolic links.
    pub(super) fn target(&self, tid: Tid, name: Name) -> Option<Place> {
        /// A longer chain is not followed.
        const MAX_LINKS: usize = 8;
        let mut place = self.place(tid, name)?;
        for _ in 0..MAX_LINKS {
            if !place.look().ok()?.is_some_and(|about| about.is_symlink()) {
                break;
            }
            place = self.follow(tid, &place)?;
        }
        Some(place)
    }

    fn place_from(&self, tid: Tid, start: c_int, whole: &[u8]) -> Option<Place> {
        let whole = &whole[..=whole.iter().rposition(|byte| *byte != b'/')?];
        let (parent, last) =
            whole.split_at(whole.iter().rposition(|byte| *byte == b'/').map_or(0, |at| at + 1));
        if last == b"." || last == b".." {
            return None;
        }
        let folder = resolve(tid, start, Path::new(OsStr::from_bytes(parent))).ok()?;
        let (link, name) = (own_link(&folder), OsStr::from_bytes(last).to_owned());
        let path = path_of(tid, &link).ok()?.join(&name);
        let medium = if is_disk(&link).ok()? { self.medium(&path) } else { Medium::Other };
        Some(Place { folder, name, path, medium })
    }
}

fn resolve(tid: Tid, start: c_int, folder: &Path) -> io::Result<File> {
    let from_root = |path: &Path| open_below(&open_folder(&tid.entry("root"))?, path, libc::RESOLVE_IN_ROOT);
    if folder.is_absolute() {
        return from_root(folder);
    }
    let link = if start == libc::AT_FDCWD { tid.entry("cwd") } else { tid.entry(format_args!("fd/{start}")) };
    let start = open_folder(&link)?;
    match open_below(&start, &Path::new(".").join(folder), libc::RESOLVE_BENEATH) {
        // The path leaves its start, by `..` or by an absolute link. From the root, neither can leave the node's view.
        Err(error) if error.raw_os_error() == Some(libc::EXDEV) => {
            let path = path_of(tid, &link)?;
            let is_same = Inode::of(&from_root(&path)?.metadata()?) == Inode::of(&start.metadata()?);
            if is_same { from_root(&path.join(folder)) } else { Err(error) }
        }
        found => found,
    }
}

fn open_folder(path: &Path) -> io::Result<File> {
    File::options().read(true).custom_flags(libc::O_PATH | libc::O_DIRECTORY).open(path)
}

/// openat2(2).
fn open_below(start: &File, folder: &Path, rule: u64) -> io::Result<File> {
    let folder = c_path(folder)?;
    let flags = libc::O_PATH | libc::O_DIRECTORY | libc::O_CLOEXEC;
    let how = [flags as u64, 0, rule | libc::RESOLVE_NO_MAGICLINKS];
    let start = i64::from(start.as_raw_fd());
    // SAFETY: `how` has the layout of `struct open_how`, and the call creates a descriptor.
    unsafe {
        descriptor(libc::syscall(libc::SYS_openat2, start, folder.as_ptr(), how.as_ptr(), size_of_val(&how))
            as c_int)
    }
    .map(File::from)
}

/// # Errors
/// The kernel is too old, or a container forbids the call.
pub(in crate::linux) fn can_resolve_paths() -> io::Result<()> {
    open_below(&open_folder(Path::new("/"))?, Path::new("/"), libc::RESOLVE_IN_ROOT).map(drop)
}

/// Where a link of /proc leads, as the node would say it.
pub(super) fn path_of(tid: Tid, link: &Path) -> io::Result<PathBuf> {
    from_node_root(tid, fs::read_link(link)?)
}

/// The kernel's paths begin above the root of a node that has called chroot(2).
pub(super) fn from_node_root(tid: Tid, path: PathBuf) -> io::Result<PathBuf> {
    let root = fs::read_link(tid.entry("root"))?;
    Ok(path.strip_prefix(root).map(|inside| Path::new("/").join(inside)).unwrap_or(path))
}

fn without_deleted(path: &Path) -> PathBuf {
    let bytes = path.as_os_str().as_bytes();
    OsStr::from_bytes(bytes.strip_suffix(b" (deleted)").unwrap_or(bytes)).into()
}

fn is_disk(link: &Path) -> io::Result<bool> {
    let link = c_path(link)?;
    // SAFETY: zeros are valid for the struct, which outlives the call.
    let about = unsafe {
        let mut about: libc::statfs64 = std::mem::zeroed();
        checked(libc::statfs64(link.as_ptr(), &raw mut about))?;
        about
    };
    Ok(DISKS.contains(&(about.f_type as u32)) && about.f_flags as u64 & libc::ST_SYNCHRONOUS == 0)
}

pub(super) fn c_path(path: &Path) -> io::Result<CString> {
    Ok(CString::new(path.as_os_str().as_bytes())?)
}

/// A path that leads to a file which the tracer holds.
pub(super) fn own_link(file: &File) -> PathBuf {
    format!("/proc/self/fd/{}", file.as_raw_fd()).into()
}

/// Holds whatever has this name, so that its number is not reused.
pub(super) fn pin(path: &Path) -> io::Result<File> {
    File::options().read(true).custom_flags(libc::O_PATH | libc::O_NOFOLLOW).open(path)
}

/// Opens a regular file, if `path` still leads to it. It is only read, since exec fails on a file that is open for writing.
pub(super) fn hold(path: &Path, inode: Inode) -> Option<File> {
    // `O_PATH` has no effect on whatever else the node may have put there.
    let found = File::options().read(true).custom_flags(libc::O_PATH).open(path).ok()?;
    found.metadata().ok().filter(|about| about.is_file() && Inode::of(about) == inode)?;
    // The tracer must not wait for the node to give up a lease.
    File::options().read(true).custom_flags(libc::O_NONBLOCK).open(own_link(&found)).ok()
}
