//! Where an image comes from.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fmt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Source {
    /// One that the engine has or can pull, such as `redis:7`.
    Name(String),
    /// A file from `docker save` or `podman save`, or a folder into which [`unpack`](crate::archive::unpack) has put one.
    Path(PathBuf),
    Build(Build),
}

impl Source {
    /// The image that `text` names. A path begins with `/` or `.`, or ends as an archive does.
    pub fn of(text: &str, base: &Path) -> Self {
        let is_path =
            text.starts_with(['/', '.']) || [".tar", ".tar.gz", ".tgz"].iter().any(|end| text.ends_with(end));
        match is_path {
            true => Source::Path(std::path::absolute(base.join(text)).unwrap_or_else(|_| base.join(text))),
            false => Source::Name(text.to_owned()),
        }
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Source::Name(name) => f.write_str(name),
            Source::Path(path) => path.display().fmt(f),
            Source::Build(build) => build.file().display().fmt(f),
        }
    }
}

/// How an image is built, with the names that Compose has for it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct Build {
    /// An absolute path of a folder.
    pub context: PathBuf,
    /// Relative to `context`; `None`: `Dockerfile`.
    pub dockerfile: Option<PathBuf>,
    pub args: BTreeMap<String, String>,
    /// The stage to build; `None`: the last one.
    pub target: Option<String>,
}

impl Build {
    pub fn file(&self) -> PathBuf {
        self.context.join(self.dockerfile.as_deref().unwrap_or("Dockerfile".as_ref()))
    }

    /// The arguments for an engine, which tags the image as `tag`.
    pub fn arguments(&self, tag: &str) -> Vec<OsString> {
        let mut words: Vec<OsString> = ["build", "--tag", tag, "--file"].map(OsString::from).into();
        words.push(self.file().into());
        words.extend(self.args.iter().map(|(name, value)| format!("--build-arg={name}={value}").into()));
        words.extend(self.target.iter().map(|target| format!("--target={target}").into()));
        words.push(self.context.clone().into());
        words
    }
}
