//! Container images as folders of files, and Compose files as plain values.
//!
//! podman or Docker builds, pulls and saves an image, and Compose reads its own files. None of them runs a node: the
//! harness does that in the unpacked files, so that every fault reaches it.
//!
//! This crate is internal to the harness: its items may change in any version.

// `println!` panics if the reader has closed the pipe.
#![cfg_attr(not(test), deny(clippy::print_stdout))]

pub mod archive;
mod cache;
pub mod compose;
mod context;
pub mod engine;
mod image;
mod tool;
mod users;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fmt;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

pub use cache::{PINS_VARIABLE, obtain, pins};
pub use image::{Config, Healthcheck, Image};
pub use users::User;

/// Where an image comes from.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Source {
    /// One that the engine has or can pull, such as `redis:7`.
    Name(String),
    /// A file from `docker save` or `podman save`, or a folder into which [`archive::unpack`] has put one.
    Path(PathBuf),
    Build(Build),
}

impl Source {
    /// The image that `text` names. A path begins with `/` or `.`, or ends as an archive does.
    pub fn of(text: &str, base: &std::path::Path) -> Self {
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

    /// The names of the images that it builds on, as far as the Dockerfile spells them out.
    pub fn bases(&self) -> Vec<String> {
        context::bases(&tool::read_text(&self.file()).unwrap_or_default())
    }
}

/// Why an image or a Compose file cannot be had.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    pub what: String,
    /// A remedy, or the last lines of the tool that failed.
    pub help: Option<String>,
}

impl Error {
    pub fn new(what: impl Into<String>) -> Self {
        Self { what: what.into(), help: None }
    }

    pub fn with_help(what: impl Into<String>, help: impl Into<String>) -> Self {
        Self { what: what.into(), help: Some(help.into()) }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.what)?;
        self.help.iter().try_for_each(|help| write!(f, "; {help}"))
    }
}

impl std::error::Error for Error {}
