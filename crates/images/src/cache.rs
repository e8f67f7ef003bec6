//! Unpacked images, kept between runs in the user's cache folder.
//!
//! `ID/` is an unpacked image, and `ID.lock` is held shared by each process that uses it. `built-KEY` has the stamp
//! of a build's last inputs and the id of its image. One process at a time unpacks, in `partial/`.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use nix::fcntl::{Flock, FlockArg};
use parking_lot::Mutex;

use crate::engine::Engine;
use crate::{Build, Error, Image, Source, archive, context};

/// Tells a child process which images its parent uses. It may be in namespaces where no engine works, and all runs of a
/// search must test the same program.
pub const PINS_VARIABLE: &str = "HARNESS_PINNED_IMAGES";

/// How many images stay, besides those that are in use. Each change of a program makes a new one.
const KEPT: usize = 8;

/// Ends the name of each unpacked image. It changes when images are unpacked differently, so that older ones are not used.
const LAYOUT: &str = "-2";

struct Held {
    id: String,
    image: Arc<Image>,
    _lock: Flock<File>,
}

/// The images of this process, by the key of their source. A build that has failed is not tried again.
static HELD: Mutex<BTreeMap<String, Result<Held, Error>>> = Mutex::new(BTreeMap::new());

/// The value of [`PINS_VARIABLE`]; `None`: this process uses no image.
pub fn pins() -> Option<String> {
    let held = HELD.lock();
    let pins: Vec<String> =
        held.iter().filter_map(|(key, held)| Some(format!("{key}={}", held.as_ref().ok()?.id))).collect();
    (!pins.is_empty()).then(|| pins.join(","))
}

/// The unpacked image, which is built or pulled if necessary. A process gets the same one for a source each time.
///
/// # Errors
/// There is no engine, the build or the pull fails, or the image cannot be unpacked.
pub fn obtain(source: &Source) -> Result<Arc<Image>, Error> {
    if let Source::Path(folder) = source
        && folder.is_dir()
    {
        return Image::open(folder).map(Arc::new);
    }
    let key = hashed(source);
    let mut held = HELD.lock();
    let held = held.entry(key.clone()).or_insert_with(|| hold(source, &key));
    held.as_ref().map(|held| Arc::clone(&held.image)).map_err(Error::clone)
}

/// Whether [`obtain`] would ask a registry for it.
pub fn needs_a_pull(source: &Source) -> bool {
    let (Source::Name(name), key) = (source, hashed(source)) else { return false };
    !HELD.lock().contains_key(&key)
        && pinned(&key).is_none()
        && Engine::find().is_ok_and(|engine| engine.id(name).is_none())
}

fn hold(source: &Source, key: &str) -> Result<Held, Error> {
    let cache = Cache::open()?;
    let id = match (pinned(key), source) {
        (Some(id), _) => id,
        (None, Source::Name(name)) => Engine::find()?.fetch(name)?,
        (None, Source::Build(build)) => cache.built(build, key)?,
        (None, Source::Path(file)) => {
            let mut hasher = DefaultHasher::new();
            context::stamp_file(&file.metadata().map_err(at(file))?, &mut hasher);
            hashed(&(file, hasher.finish()))
        }
    };
    let id = format!("{}{LAYOUT}", id.trim_end_matches(LAYOUT));
    let lock = cache.hold(&id)?;
    if !cache.0.join(&id).exists() {
        cache.add(&id, source)?;
    }
    let image = Arc::new(Image::open(&cache.0.join(&id))?);
    Ok(Held { id, image, _lock: lock })
}

fn pinned(key: &str) -> Option<String> {
    let pins = std::env::var(PINS_VARIABLE).ok()?;
    pins.split(',').find_map(|pin| Some(pin.strip_prefix(key)?.strip_prefix('=')?.to_owned()))
}

/// Another compiler may give other values, which only costs a build.
fn hashed(value: &impl Hash) -> String {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    format!("{:016x}", hasher.finish())
}

fn at(path: &Path) -> impl Fn(io::Error) -> Error + '_ {
    move |error| Error::new(format!("{}: {error}", path.display()))
}

struct Cache(PathBuf);

impl Cache {
    fn open() -> Result<Self, Error> {
        let variable = |name| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
        let help = "set XDG_CACHE_HOME to a folder in which unpacked images may be kept";
        let home = variable("XDG_CACHE_HOME").or_else(|| Some(variable("HOME")?.join(".cache")));
        let folder = home.ok_or_else(|| Error::with_help("HOME is not set", help))?.join("harness/images");
        // Images may have secrets, and files that only their owner could read.
        let made = fs::DirBuilder::new().recursive(true).mode(0o700).create(&folder);
        let real = made.and_then(|()| folder.canonicalize());
        real.map(Self).map_err(|error| Error::with_help(format!("{}: {error}", folder.display()), help))
    }

    fn lock(&self, name: &str, how: FlockArg) -> io::Result<Flock<File>> {
        let file = File::options().append(true).create(true).open(self.0.join(format!("{name}.lock")))?;
        Flock::lock(file, how).map_err(|(_, errno)| errno.into())
    }

    /// Keeps the image from being removed, and notes that it was used now.
    fn hold(&self, id: &str) -> Result<Flock<File>, Error> {
        let lock = self.lock(id, FlockArg::LockShared).map_err(at(&self.0))?;
        lock.set_modified(SystemTime::now()).map_err(at(&self.0))?;
        Ok(lock)
    }

    /// The id of the image that `build` gives. An engine takes seconds even if it has all layers.
    fn built(&self, build: &Build, key: &str) -> Result<String, Error> {
        let (engine, record) = (Engine::find()?, self.0.join(format!("built-{key}")));
        let mut files = DefaultHasher::new();
        context::stamp(build, &mut files).map_err(at(&build.file()))?;
        let bases = context::bases(build);
        let stamp =
            || hashed(&(files.finish(), bases.iter().map(|base| engine.id(base)).collect::<Vec<_>>()));
        // A base that is not known may have changed.
        let are_known = !bases.iter().any(|base| base.contains('$'));
        let last = fs::read_to_string(&record).ok().filter(|_| are_known).unwrap_or_default();
        if let Some((_, id)) =
            last.split_once(' ').filter(|(was, id)| *was == stamp() && self.has(&format!("{id}{LAYOUT}")))
        {
            return Ok(id.to_owned());
        }
        let id = engine.build(build, &format!("harness-{key}"))?;
        // After the build, which may have pulled its bases.
        fs::write(&record, format!("{} {id}", stamp())).map_err(at(&record))?;
        Ok(id)
    }

    fn has(&self, id: &str) -> bool {
        !id.is_empty() && self.0.join(id).is_dir()
    }

    fn add(&self, id: &str, source: &Source) -> Result<(), Error> {
        let _alone = self.lock("partial", FlockArg::LockExclusive).map_err(at(&self.0))?;
        if self.has(id) {
            return Ok(());
        }
        let partial = self.0.join("partial");
        // A process that was killed has left it.
        let _ = fs::remove_dir_all(&partial);
        fs::create_dir(&partial).map_err(at(&partial))?;
        let unpacked = || {
            let (saved, image) = (partial.join("image.tar"), partial.join("image"));
            match source {
                Source::Path(file) => archive::unpack(file, &image)?,
                _ => Engine::find()?
                    .save(id.trim_end_matches(LAYOUT), &saved)
                    .and_then(|()| archive::unpack(&saved, &image))?,
            }
            fs::rename(&image, self.0.join(id)).map_err(at(&image))
        };
        let outcome = unpacked();
        self.move_oldest_to(&partial);
        let _ = fs::remove_dir_all(&partial);
        outcome
    }

    /// They are moved first, so that no half of an image ever has its name.
    fn move_oldest_to(&self, trash: &Path) {
        let names = fs::read_dir(&self.0).into_iter().flatten().flatten().map(|entry| entry.file_name());
        let used =
            |id: &str| self.0.join(format!("{id}.lock")).metadata().and_then(|lock| lock.modified()).ok();
        let mut ids: Vec<String> = names
            .filter_map(|name| name.into_string().ok())
            .filter(|id| id != "partial" && self.has(id))
            .collect();
        ids.sort_by_key(|id| std::cmp::Reverse(used(id)));
        for id in ids.iter().skip(KEPT) {
            if let Ok(_unused) = self.lock(id, FlockArg::LockExclusiveNonblock) {
                // It only takes space if it stays.
                let _ = fs::rename(self.0.join(id), trash.join(id));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn the_oldest_images_go_unless_they_are_in_use() {
        let [folder, trash] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let cache = Cache(folder.path().to_owned());
        let mut locks = Vec::new();
        for age in 0..KEPT + 2 {
            fs::create_dir(folder.path().join(age.to_string())).unwrap();
            locks.push(cache.hold(&age.to_string()).unwrap());
            locks[age].set_modified(SystemTime::now() - Duration::from_secs(60 * age as u64)).unwrap();
        }
        let _oldest = locks.pop();
        drop(locks);
        cache.move_oldest_to(trash.path());
        let gone: Vec<_> = (0..KEPT + 2).filter(|age| !cache.has(&age.to_string())).collect();
        assert_eq!(gone, [KEPT]);
    }
}
