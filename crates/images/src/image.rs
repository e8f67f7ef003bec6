//! An unpacked image: its files, and how it wants to be started.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Component, Path, PathBuf};

use serde::Deserialize;

use crate::Error;
use crate::tool::read_text;

/// The names of an image's files and of its configuration in its folder.
pub(crate) const ROOT: &str = "root";
pub(crate) const CONFIG: &str = "config.json";

/// What engines give an image that sets no PATH.
const USUAL_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/// As in Linux (path_resolution(7)).
const MOST_LINKS: u32 = 40;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Image {
    /// The folder that is `/` for its programs.
    pub root: PathBuf,
    /// The user of this machine who owns all its files.
    pub owner: u32,
    pub config: Config,
}

/// The part of an image's configuration that concerns a run
/// (<https://github.com/opencontainers/image-spec/blob/main/config.md>).
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct Config {
    pub user: Option<String>,
    pub entrypoint: Option<Vec<String>>,
    pub cmd: Option<Vec<String>>,
    pub working_dir: Option<String>,
    pub healthcheck: Option<Healthcheck>,
    pub stop_signal: Option<String>,
    env: Option<Vec<String>>,
    exposed_ports: Option<BTreeMap<String, serde_json::Value>>,
    volumes: Option<BTreeMap<String, serde_json::Value>>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct Healthcheck {
    pub test: Vec<String>,
}

#[derive(Deserialize)]
struct Whole {
    architecture: Option<String>,
    os: Option<String>,
    config: Option<Config>,
}

impl Config {
    /// Its variables, with a PATH.
    pub fn environment(&self) -> BTreeMap<String, String> {
        let pairs = self.env.iter().flatten().filter_map(|pair| pair.split_once('='));
        let usual = [("PATH", USUAL_PATH)].into_iter();
        usual.chain(pairs).map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    /// As `EXPOSE` has them, such as `8080/tcp`.
    pub fn exposed(&self) -> impl Iterator<Item = &String> {
        self.exposed_ports.iter().flat_map(BTreeMap::keys)
    }

    pub fn volumes(&self) -> impl Iterator<Item = &String> {
        self.volumes.iter().flat_map(BTreeMap::keys)
    }
}

impl Image {
    /// # Errors
    /// `folder` holds no unpacked image, or one for another kind of machine.
    pub fn open(folder: &Path) -> Result<Self, Error> {
        let fail = |error: io::Error| {
            let help = "expected a file from `docker save` or `podman save`";
            Error::with_help(format!("{} is no image: {error}", folder.display()), help)
        };
        let text = read_text(&folder.join(CONFIG)).map_err(fail)?;
        let whole: Whole = serde_json::from_str(&text).map_err(|error| fail(error.into()))?;
        let here = match std::env::consts::ARCH {
            "x86_64" => "amd64",
            "aarch64" => "arm64",
            other => other,
        };
        let (os, kind) =
            (whole.os.as_deref().unwrap_or("linux"), whole.architecture.as_deref().unwrap_or(here));
        if (os, kind) != ("linux", here) {
            let what = format!("the image is for {}/{}", os.escape_debug(), kind.escape_debug());
            return Err(Error::with_help(what, format!("build it for linux/{here}")));
        }
        let root = folder.join(ROOT).canonicalize().map_err(fail)?;
        let owner = root.metadata().map_err(fail)?.uid();
        Ok(Self { root, owner, config: whole.config.unwrap_or_default() })
    }

    /// Where the file is on this machine that its programs see at `path`, if there is one.
    pub fn find(&self, path: &Path) -> Option<PathBuf> {
        inside(&self.root, path).ok().filter(|real| real.symlink_metadata().is_ok())
    }

    /// The file that is run for `word` in the folder `workdir`, with this value of PATH.
    pub fn program(&self, word: &str, workdir: &Path, path: &str) -> Option<PathBuf> {
        let folders: Vec<&str> = if word.contains('/') { vec![""] } else { path.split(':').collect() };
        let found = folders.into_iter().filter_map(|folder| self.find(&workdir.join(folder).join(word)));
        found.into_iter().find(|file| file.is_file())
    }

    pub(crate) fn text(&self, path: &str) -> String {
        self.find(Path::new(path)).and_then(|file| read_text(&file).ok()).unwrap_or_default()
    }
}

/// Whether `file` is a script whose first line ends as on Windows, and so names no program.
pub fn is_windows_script(file: &Path) -> bool {
    read_text(file).is_ok_and(|text| {
        text.starts_with("#!") && text.split('\n').next().is_some_and(|line| line.ends_with('\r'))
    })
}

/// Follows `path` as a process would whose root is `root`, so that no link leads out. Its end need not exist.
pub fn inside(root: &Path, path: &Path) -> io::Result<PathBuf> {
    let parts = |path: &Path| path.components().rev().map(|part| part.as_os_str().to_owned()).collect();
    let (mut found, mut links) = (root.to_owned(), 0);
    let mut rest: Vec<OsString> = parts(path);
    while let Some(part) = rest.pop() {
        match Path::new(&part).components().next() {
            Some(Component::Normal(name)) => found.push(name),
            Some(Component::RootDir) => root.clone_into(&mut found),
            Some(Component::ParentDir) if found != root => _ = found.pop(),
            _ => {}
        }
        if found != root && found.is_symlink() {
            links += 1;
            if links > MOST_LINKS {
                return Err(io::Error::from_raw_os_error(libc::ELOOP));
            }
            rest.extend::<Vec<_>>(parts(&fs::read_link(&found)?));
            found.pop();
        }
    }
    Ok(found)
}
