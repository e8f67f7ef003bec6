//! The image in which a node runs, and how it is started there.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cluster::Signal;
use images::{Image, User};

use crate::CommandError;

#[derive(Clone, Debug)]
pub struct Container {
    /// From `image` or `build`.
    pub image: Arc<Image>,
    /// `entrypoint`, or the image's: the words before those of `command`.
    pub entrypoint: Vec<String>,
    /// `user`, or the image's.
    pub user: User,
    /// The name of that user, if it was read from an entry script.
    pub guessed_user: Option<String>,
    /// `workdir`, or the image's.
    pub workdir: PathBuf,
    /// `volumes`, and those of the image.
    pub volumes: Vec<Volume>,
    /// `read-only`
    pub is_read_only: bool,
    /// `unset-env`
    pub unset: Vec<String>,
    /// `extra-hosts`: lines of hosts(5).
    pub extra_hosts: Vec<String>,
    /// `stop-signal`, or the image's. Only the main process gets it.
    pub stop_signal: Option<Signal>,
    pub post_start: Vec<Hook>,
    pub pre_stop: Vec<Hook>,
}

/// A command that runs in the node's image.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hook {
    pub argv: Vec<String>,
    pub workdir: Option<PathBuf>,
    pub env: BTreeMap<String, String>,
}

/// A folder or file at an absolute path of the image.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Volume {
    pub place: PathBuf,
    pub content: Content,
    pub is_read_only: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Content {
    /// What the image has there, or an empty folder.
    Own,
    /// A folder that is empty at each start.
    Memory,
    /// A copy, for each node, of this absolute path of this machine.
    Copy(PathBuf),
    /// A file with this text.
    Text(String),
    Named(Named),
}

/// One folder or file for all that give its name, which is new in each run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Named {
    pub name: String,
    /// The part of it that is mounted.
    pub subpath: PathBuf,
    pub initial: Initial,
}

/// What a volume has at first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Initial {
    /// What the image has in its place.
    Image,
    Nothing,
    /// A copy of this absolute path of this machine.
    Copy(PathBuf),
}

impl Named {
    /// Whether `other` is the same or a part of it.
    pub fn has(&self, other: &Named) -> bool {
        self.name == other.name && other.subpath.starts_with(&self.subpath)
    }
}

impl Container {
    /// The variables that a process has besides those of the workload.
    pub fn environment(&self, hostname: &str) -> BTreeMap<String, String> {
        let mut env = BTreeMap::from([("HOSTNAME".to_owned(), hostname.to_owned())]);
        env.extend(self.image.config.environment());
        env.retain(|name, _| !self.unset.contains(name));
        env.entry("HOME".to_owned()).or_insert_with(|| self.user.home.clone());
        env
    }

    /// Its volumes that have names.
    pub fn named(&self) -> impl Iterator<Item = (&Volume, &Named)> {
        self.volumes.iter().filter_map(|volume| match &volume.content {
            Content::Named(named) => Some((volume, named)),
            _ => None,
        })
    }

    /// Checks that the image has the program `word`, unless it may come with a volume or be in `dir`, the node's directory.
    ///
    /// # Errors
    /// It has not, or the kernel cannot run it.
    pub(crate) fn find(&self, word: &str, path: Option<&String>, dir: &Path) -> Result<(), CommandError> {
        let own = self.image.config.environment().remove("PATH").unwrap_or_default();
        let path = path.unwrap_or(&own);
        let folders: Vec<&str> = if word.contains('/') { vec![""] } else { path.split(':').collect() };
        let files: Vec<PathBuf> = folders.iter().map(|folder| self.workdir.join(folder).join(word)).collect();
        let mounted =
            self.volumes.iter().filter(|volume| !matches!(volume.content, Content::Own | Content::Memory));
        let mut parts = mounted.flat_map(|it| {
            files.iter().filter_map(move |file| Some((it, file.strip_prefix(&it.place).ok()?)))
        });
        let may_come = parts.clone().next().is_some() || files.iter().any(|file| file.starts_with(dir));
        let copied = parts.find_map(|(volume, rest)| {
            let source: PathBuf = match &volume.content {
                Content::Copy(source) => source.iter().chain(rest).collect(),
                Content::Named(Named { initial: Initial::Copy(source), subpath, .. }) => {
                    source.iter().chain(subpath).chain(rest).collect()
                }
                _ => return None,
            };
            Some(source).filter(|source| source.is_file())
        });
        let refuse = |message, hint: &str| {
            Err(CommandError { word: word.to_owned(), message, hint: Some(hint.to_owned()) })
        };
        match copied.or_else(|| self.image.program(word, &self.workdir, path)) {
            Some(file) if images::is_windows_script(&file) => refuse(
                format!("{word} has Windows line ends (CRLF), so its first line names no program"),
                "Docker cannot run it either: save it with LF",
            ),
            None if !may_come => {
                let hint = match word {
                    "sh" | "/bin/sh" | "bash" => "it has no shell: name a program of the image directly",
                    _ => "a node in an image sees none of this machine's programs",
                };
                refuse(format!("the image has no program {word}"), hint)
            }
            _ => Ok(()),
        }
    }
}
