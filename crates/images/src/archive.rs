//! Unpacking what `docker save` and `podman save` write, in either format: a manifest, a configuration and layers
//! (<https://github.com/opencontainers/image-spec/blob/main/layer.md>).
//!
//! The archive may be a stranger's, so no path or link in it leads out of the image. Owners, devices and the bits setuid and
//! setgid are dropped: a node has only one user, who owns all files.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Seek as _, SeekFrom};
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _, lchown, symlink};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use ruzstd::decoding::errors::{FrameDecoderError, ReadFrameHeaderError};
use ruzstd::decoding::{BlockDecodingStrategy, FrameDecoder};
use serde::Deserialize;
use tar::EntryType;

use crate::Error;
use crate::image::{CONFIG, ROOT, inside};

/// The limits of an image, over all its layers.
const MOST_BYTES: u64 = 16 << 30;
const MOST_ENTRIES: u64 = 2_000_000;
/// The largest manifest or configuration.
const MOST_JSON: u64 = 1 << 20;

/// The user who gets the files if root unpacks them, so that no image runs as root of this machine. Neither Debian nor
/// systemd assigns this id.
const OWNER: u32 = 61_183;

/// A layer removes a name by an entry with this prefix, and all that lower layers have in a folder by the other.
const WHITEOUT: &str = ".wh.";
const OPAQUE: &str = ".wh..wh..opq";

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Manifest {
    config: String,
    layers: Vec<String>,
}

/// An index or a manifest in the format of the OCI.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Listing {
    manifests: Vec<Blob>,
    config: Option<Blob>,
    layers: Vec<Blob>,
}

#[derive(Deserialize)]
struct Blob {
    digest: String,
}

/// Unpacks the one image of `archive` into `folder`, which must not exist.
///
/// # Errors
/// It is no such archive, is too large, or the disk fails.
pub fn unpack(archive: &Path, folder: &Path) -> Result<(), Error> {
    unpack_all(archive, folder).map_err(|error| {
        let what = format!("the image cannot be unpacked: {}", error.to_string().escape_debug());
        match error.kind() {
            io::ErrorKind::InvalidData => {
                Error::with_help(what, "expected a file from `docker save` or `podman save`")
            }
            _ => Error::new(what),
        }
    })
}

fn invalid(what: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what.into())
}

fn unpack_all(archive: &Path, folder: &Path) -> io::Result<()> {
    let root = folder.join(ROOT);
    fs::create_dir(folder)?;
    let members = Members::of(archive, &folder.join("plain.tar"))?;
    let manifest = members.manifest()?;
    fs::write(folder.join(CONFIG), members.json(&manifest.config)?)?;
    let mut files = Files { root, owner: None, bytes: 0, entries: 0 };
    files.make_folder(&files.root)?;
    // It fails for ordinary users, and for root of a namespace without that id.
    files.owner = lchown(&files.root, Some(OWNER), Some(OWNER)).is_ok().then_some(OWNER);
    for layer in &manifest.layers {
        files.apply(decompressed(members.open(layer)?)?)?;
    }
    files.add_mount_points()
}

/// The files in the archive itself.
struct Members {
    file: File,
    /// The offset and length of each.
    places: BTreeMap<PathBuf, (u64, u64)>,
    /// Equal layers are stored once.
    links: BTreeMap<PathBuf, PathBuf>,
}

impl Members {
    /// `scratch`: a free path, for an archive that is compressed as a whole.
    fn of(archive: &Path, scratch: &Path) -> io::Result<Self> {
        let mut file = File::options().read(true).custom_flags(libc::O_NONBLOCK).open(archive)?;
        if !file.metadata()?.is_file() {
            return Err(invalid("it is no regular file"));
        }
        if BufReader::new(&file).fill_buf()?.starts_with(GZIP) {
            let mut plain = File::options().read(true).write(true).create_new(true).open(scratch)?;
            fs::remove_file(scratch)?;
            file.rewind()?;
            io::copy(&mut decompressed(&file)?.take(MOST_BYTES), &mut plain)?;
            file = plain;
        }
        file.rewind()?;
        let (mut places, mut links) = (BTreeMap::new(), BTreeMap::new());
        for entry in tar::Archive::new(&file).entries_with_seek()?.take(MOST_ENTRIES as usize) {
            let entry = entry.map_err(|_| invalid("it is no tar archive, or not a whole one"))?;
            let name = plain(&entry.path()?);
            match entry.link_name()? {
                Some(target) => _ = links.insert(name.clone(), plain(&name.with_file_name(&*target))),
                None => _ = places.insert(name, (entry.raw_file_position(), entry.size())),
            }
        }
        Ok(Self { file, places, links })
    }

    fn manifest(&self) -> io::Result<Manifest> {
        fn only<T>(mut all: Vec<T>) -> io::Result<T> {
            let count = all.len();
            all.pop()
                .filter(|_| count == 1)
                .ok_or_else(|| invalid(format!("it has {count} images instead of one")))
        }
        if self.open("manifest.json").is_ok() || self.open("index.json").is_err() {
            return only(serde_json::from_slice(&self.json("manifest.json")?)?);
        }
        let path = |blob: &Blob| format!("blobs/{}", blob.digest.replace(':', "/"));
        let mut name = "index.json".to_owned();
        // An index may name a further one.
        for _ in 0..4 {
            let Listing { manifests, config, layers } = serde_json::from_slice(&self.json(&name)?)?;
            if let Some(config) = config {
                return Ok(Manifest { config: path(&config), layers: layers.iter().map(path).collect() });
            }
            name = path(&only(manifests)?);
        }
        Err(invalid("its index leads to no image"))
    }

    fn open(&self, name: &str) -> io::Result<impl Read + '_> {
        let path = plain(Path::new(name));
        let found = self.places.get(self.links.get(&path).unwrap_or(&path));
        let (offset, length) = found.ok_or_else(|| invalid(format!("it has no {name}")))?;
        (&self.file).seek(SeekFrom::Start(*offset))?;
        Ok((&self.file).take(*length))
    }

    fn json(&self, name: &str) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.open(name)?.take(MOST_JSON).read_to_end(&mut bytes)?;
        Ok(bytes)
    }
}

/// A relative path without `.` and `..`.
fn plain(path: &Path) -> PathBuf {
    let mut plain = PathBuf::new();
    for part in path.components() {
        match part {
            std::path::Component::Normal(name) => plain.push(name),
            std::path::Component::ParentDir => _ = plain.pop(),
            _ => {}
        }
    }
    plain
}

const GZIP: &[u8] = b"\x1f\x8b";
const ZSTD: &[u8] = b"\x28\xb5\x2f\xfd";

fn decompressed<'a>(reader: impl Read + 'a) -> io::Result<Box<dyn Read + 'a>> {
    let mut reader = BufReader::with_capacity(1 << 16, reader);
    Ok(match reader.fill_buf()? {
        start if start.starts_with(GZIP) => Box::new(flate2::bufread::MultiGzDecoder::new(reader)),
        start if start.starts_with(ZSTD) || is_skippable(start) => {
            Box::new(Frames { reader, frame: FrameDecoder::new() })
        }
        _ => Box::new(reader),
    })
}

/// Whether a frame that begins so holds no data (RFC 8878, 3.1.2).
fn is_skippable(start: &[u8]) -> bool {
    matches!(start, [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..])
}

/// The data of all frames of zstd in a stream.
struct Frames<R> {
    reader: R,
    frame: FrameDecoder,
}

impl<R: BufRead> Read for Frames<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let Self { reader, frame } = self;
        while frame.can_collect() == 0 {
            if !frame.is_finished() {
                let some = BlockDecodingStrategy::UptoBytes(into.len());
                frame.decode_blocks(&mut *reader, some).map_err(|error| invalid(error.to_string()))?;
            } else if reader.fill_buf()?.is_empty() {
                return Ok(0);
            } else {
                match frame.reset(&mut *reader) {
                    Err(FrameDecoderError::ReadFrameHeaderError(ReadFrameHeaderError::SkipFrame {
                        length,
                        ..
                    })) => {
                        io::copy(&mut reader.by_ref().take(length.into()), &mut io::sink())?;
                    }
                    begun => begun.map_err(|error| invalid(error.to_string()))?,
                }
            }
        }
        frame.read(into)
    }
}

/// The image's files, as far as they are unpacked.
struct Files {
    root: PathBuf,
    /// `None`: they stay this user's.
    owner: Option<u32>,
    bytes: u64,
    entries: u64,
}

impl Files {
    fn apply(&mut self, layer: impl Read) -> io::Result<()> {
        // A whiteout concerns only lower layers, wherever it stands in its own.
        let mut added = BTreeSet::new();
        for entry in tar::Archive::new(layer.take(MOST_BYTES)).entries()? {
            let mut entry = entry?;
            (self.bytes, self.entries) = (self.bytes.saturating_add(entry.size()), self.entries + 1);
            if self.bytes > MOST_BYTES || self.entries > MOST_ENTRIES {
                let gib = MOST_BYTES >> 30;
                return Err(io::Error::other(format!("it has more than {gib} GiB or {MOST_ENTRIES} files")));
            }
            let Some(path) = self.place(&entry.path()?)? else { continue };
            let folder = path.parent().unwrap_or(&self.root);
            let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
            if name == OPAQUE {
                remove_lower(folder, &added)?;
            } else if let Some(gone) = name.strip_prefix(WHITEOUT) {
                let gone =
                    Some(gone).filter(|gone| !["", ".", ".."].contains(gone)).map(|gone| folder.join(gone));
                match gone {
                    Some(gone) if !added.contains(&gone) => remove(&gone)?,
                    Some(gone) if !gone.is_symlink() => remove_lower(&gone, &added)?,
                    _ => {}
                }
            } else {
                self.make_folder(folder)?;
                self.add(&mut entry, &path)?;
                for own in path.ancestors().take_while(|own| *own != self.root) {
                    if !added.insert(own.to_owned()) {
                        break;
                    }
                }
            }
        }
        Ok(())
    }

    /// Where an entry of this name goes; `None`: it is the root. A link in that place is not followed.
    fn place(&self, name: &Path) -> io::Result<Option<PathBuf>> {
        let name = plain(name);
        let Some((folder, last)) = name.parent().zip(name.file_name()) else { return Ok(None) };
        Ok(Some(inside(&self.root, folder)?.join(last)))
    }

    fn add(&self, entry: &mut tar::Entry<'_, impl Read>, path: &Path) -> io::Result<()> {
        let (kind, mode) = (entry.header().entry_type(), entry.header().mode()? & 0o1777);
        let was_folder = path.symlink_metadata().is_ok_and(|about| about.is_dir());
        if !(kind.is_dir() && was_folder) {
            remove(path)?;
        }
        let target = entry.link_name()?.unwrap_or_default().into_owned();
        // Root of a container may write whatever the mode says, and a node has only an owner's rights.
        match kind {
            EntryType::Directory => {
                self.make_folder(path)?;
                fs::set_permissions(path, fs::Permissions::from_mode(mode | 0o700))?;
            }
            EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => {
                let mut file = File::create_new(path)?;
                if io::copy(entry, &mut file)? != entry.size() {
                    return Err(invalid("a layer is cut short"));
                }
                file.set_permissions(fs::Permissions::from_mode(mode | 0o600))?;
                // Python compiles a module again whose time has changed.
                let time = SystemTime::UNIX_EPOCH.checked_add(Duration::from_secs(entry.header().mtime()?));
                time.map_or(Ok(()), |time| file.set_modified(time))?;
            }
            EntryType::Fifo => {
                nix::unistd::mkfifo(path, nix::sys::stat::Mode::S_IRWXU)?;
                fs::set_permissions(path, fs::Permissions::from_mode(mode | 0o600))?;
            }
            EntryType::Symlink => symlink(target, path)?,
            EntryType::Link => fs::hard_link(self.place(&target)?.unwrap_or_default(), path)?,
            _ => return Ok(()),
        }
        self.give(path)
    }

    fn give(&self, path: &Path) -> io::Result<()> {
        self.owner.map_or(Ok(()), |owner| lchown(path, Some(owner), Some(owner)))
    }

    /// `folder` has no links.
    fn make_folder(&self, folder: &Path) -> io::Result<()> {
        let missing: Vec<&Path> = folder.ancestors().take_while(|folder| !folder.exists()).collect();
        missing.into_iter().rev().try_for_each(|folder| {
            fs::create_dir(folder)?;
            fs::set_permissions(folder, fs::Permissions::from_mode(0o755))?;
            self.give(folder)
        })
    }

    /// An engine makes these at each start. Here they would count as files that a node has written.
    fn add_mount_points(&self) -> io::Result<()> {
        for folder in ["dev", "proc", "sys", "etc"].map(|name| self.root.join(name)) {
            if !folder.symlink_metadata().is_ok_and(|about| about.is_dir()) {
                remove(&folder)?;
            }
            self.make_folder(&folder)?;
        }
        self.make_folder(&inside(&self.root, Path::new("tmp"))?)?;
        for file in
            ["etc/hosts", "etc/hostname", "etc/resolv.conf", ".dockerenv"].map(|name| self.root.join(name))
        {
            remove(&file)?;
            File::create_new(&file)?;
            self.give(&file)?;
        }
        Ok(())
    }
}

fn remove(path: &Path) -> io::Result<()> {
    match path.symlink_metadata() {
        Ok(about) if about.is_dir() => fs::remove_dir_all(path),
        Ok(_) => fs::remove_file(path),
        Err(_) => Ok(()),
    }
}

/// Removes all below `folder` that is not in `added`.
fn remove_lower(folder: &Path, added: &BTreeSet<PathBuf>) -> io::Result<()> {
    let mut folders = vec![folder.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).into_iter().flatten() {
            let entry = entry?;
            if !added.contains(&entry.path()) {
                remove(&entry.path())?;
            } else if entry.file_type()?.is_dir() {
                folders.push(entry.path());
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
