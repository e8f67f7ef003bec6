//! Finds the directories that this user can write to, through which nodes could share files.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs;
use std::os::unix::ffi::OsStringExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use nix::unistd::{AccessFlags, access, getegid, geteuid};

/// Depth below `/` to which writable directories are searched for, such as `/var/lib/name`.
const DEPTH: usize = 3;
/// Top-level directories of the system: thousands of directories, none writable for users.
const SYSTEM: [&str; 9] = ["/bin", "/boot", "/dev", "/etc", "/lib", "/proc", "/sbin", "/sys", "/usr"];
/// Virtual file systems of the kernel. They store no data and cannot be covered by an overlay.
const KERNEL: [&str; 18] = [
    "autofs",
    "binfmt_misc",
    "bpf",
    "cgroup",
    "cgroup2",
    "configfs",
    "debugfs",
    "devpts",
    "efivarfs",
    "fusectl",
    "hugetlbfs",
    "mqueue",
    "nsfs",
    "proc",
    "pstore",
    "securityfs",
    "sysfs",
    "tracefs",
];

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mount {
    place: PathBuf,
    kind: String,
}

impl Mount {
    /// Whether it stores data, unlike the virtual file systems of the kernel.
    pub fn has_data(&self) -> bool {
        !KERNEL.contains(&self.kind.as_str())
    }
}

/// All mounts visible to this thread.
pub fn mounts() -> Vec<Mount> {
    let text = fs::read("/proc/thread-self/mountinfo").unwrap_or_default();
    text.split(|byte| *byte == b'\n').filter_map(parse).collect()
}

/// Parses a line of mountinfo (proc_pid_mountinfo(5)): `36 35 98:0 /mnt1 /mnt2 rw,noatime master:1 - ext3
/// /dev/root rw`.
fn parse(line: &[u8]) -> Option<Mount> {
    let mut fields = line.split(|byte| *byte == b' ');
    let place = unescape(fields.nth(4)?);
    let kind = fields.skip_while(|field| *field != b"-").nth(1)?;
    Some(Mount { place, kind: String::from_utf8_lossy(kind).into_owned() })
}

/// Decodes octal escapes, such as `\040` for a space.
fn unescape(field: &[u8]) -> PathBuf {
    let (mut name, mut rest) = (Vec::new(), field);
    while let [first, more @ ..] = rest {
        let code = more.get(..3).filter(|_| *first == b'\\').and_then(|code| std::str::from_utf8(code).ok());
        let code = code.and_then(|code| u8::from_str_radix(code, 8).ok());
        name.push(code.unwrap_or(*first));
        rest = if code.is_some() { &more[3..] } else { more };
    }
    OsString::from_vec(name).into()
}

/// The topmost mounts below a path.
pub fn next_below<'a>(place: &Path, mounts: &'a [Mount]) -> BTreeSet<&'a Path> {
    let below = |place: &Path, mount: &Mount| mount.place != place && mount.place.starts_with(place);
    let all: Vec<&Mount> = mounts.iter().filter(|mount| below(place, mount)).collect();
    let is_next = |mount: &&&Mount| !all.iter().any(|other| below(&other.place, mount));
    all.iter().filter(is_next).map(|mount| mount.place.as_path()).collect()
}

/// Whether this user can write to the path.
pub fn may_write(path: &Path) -> bool {
    access(path, AccessFlags::W_OK).is_ok()
}

/// The topmost writable directories for nodes of this user that start `near` these paths, including mounts
/// below them, outermost first. The second list has the directories for which an overlay would not work.
pub fn writable(near: &[PathBuf]) -> (Vec<PathBuf>, Vec<PathBuf>) {
    let mut found = BTreeSet::new();
    for path in near {
        found.extend(
            path.ancestors().filter(|path| path.is_dir() && may_write(path)).last().map(Path::to_owned),
        );
    }
    let mut open = vec![(PathBuf::from("/"), 0)];
    while let Some((folder, depth)) = open.pop() {
        if may_write(&folder) {
            found.insert(folder);
        } else if depth < DEPTH && !SYSTEM.iter().any(|system| folder == Path::new(system)) {
            let entries = fs::read_dir(&folder).into_iter().flatten().flatten();
            let folders = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
            open.extend(folders.map(|entry| (entry.path(), depth + 1)));
        }
    }
    let data = mounts().into_iter().filter(Mount::has_data);
    found.extend(data.map(|mount| mount.place).filter(|place| place.is_dir() && may_write(place)));
    let is_copied = |place: &PathBuf| {
        let mut below = near.iter().filter(|path| path.starts_with(place));
        below.all(|path| path.ancestors().take_while(|path| path != place).all(is_copyable))
    };
    found.into_iter().partition(is_copied)
}

/// Whether an overlay of it is writable for a node: without root, only if it belongs to this user and group.
fn is_copyable(path: &Path) -> bool {
    let (user, group) = (geteuid(), getegid());
    let is_own = |about: fs::Metadata| (about.uid(), about.gid()) == (user.as_raw(), group.as_raw());
    user.is_root() || path.metadata().is_ok_and(is_own)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mountinfo_is_parsed_and_nested_mounts_are_found() {
        let line = br"36 35 98:0 /mnt1 /my\040disk rw,noatime master:1 shared:2 - fuse.sshfs x:/a rw";
        let mount = |place: &str, kind: &str| Mount { place: place.into(), kind: kind.to_owned() };
        assert_eq!(parse(line), Some(mount("/my disk", "fuse.sshfs")));
        assert_eq!(parse(b""), None);
        let mounts = ["/", "/dev", "/dev/shm", "/devices", "/home/ann/usb"].map(|place| mount(place, "ext4"));
        let next = |place: &str| -> Vec<String> {
            next_below(Path::new(place), &mounts).iter().map(|place| place.display().to_string()).collect()
        };
        assert_eq!(next("/"), ["/dev", "/devices", "/home/ann/usb"]);
        assert_eq!(next("/dev"), ["/dev/shm"]);
        assert!(next("/dev/shm").is_empty());
    }

    #[test]
    fn the_topmost_writable_directory_is_found() {
        let folder = tempfile::tempdir().unwrap();
        let deep = folder.path().join("one/two/three/four");
        fs::create_dir_all(&deep).unwrap();
        let (found, common) = writable(std::slice::from_ref(&deep));
        assert!(common.is_empty(), "{common:?}");
        assert!(found.iter().any(|place| deep.starts_with(place)), "{found:?}");
        assert!(found.iter().all(|place| may_write(place)));
    }
}
