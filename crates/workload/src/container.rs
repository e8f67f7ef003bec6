//! The image in which a node runs, and how it is started there.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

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
}

/// A folder or file at an absolute path of the image.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Volume {
    pub place: PathBuf,
    pub content: Content,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Content {
    /// What the image has there, or an empty folder.
    Own,
    /// A copy, for each node, of this absolute path of this machine.
    Copy(PathBuf),
    /// One folder for all nodes that give this name, which is new in each run.
    Shared(String),
}

impl Container {
    /// The variables that a process has besides those of the workload.
    pub fn environment(&self, hostname: &str) -> BTreeMap<String, String> {
        let usual = [("HOME", self.user.home.as_str()), ("HOSTNAME", hostname)];
        let usual = usual.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned()));
        usual.chain(self.image.config.environment()).collect()
    }

    /// The places that it shares with other nodes.
    pub fn shared(&self) -> impl Iterator<Item = &PathBuf> {
        self.volumes
            .iter()
            .filter(|volume| matches!(volume.content, Content::Shared(_)))
            .map(|volume| &volume.place)
    }

    /// Checks that the image has the program `word`, unless it may come with a volume or be in `dir`, the node's directory.
    ///
    /// # Errors
    /// It has not.
    pub(crate) fn find(
        &self,
        word: &str,
        path: Option<&String>,
        dir: &std::path::Path,
    ) -> Result<(), CommandError> {
        let own = self.image.config.environment().remove("PATH").unwrap_or_default();
        let (path, file) = (path.unwrap_or(&own), self.workdir.join(word));
        let mounted = self.volumes.iter().filter(|volume| volume.content != Content::Own);
        let may_come = |place: &std::path::Path| match word.contains('/') {
            true => file.starts_with(place),
            false => path.split(':').any(|folder| std::path::Path::new(folder).join(word).starts_with(place)),
        };
        if mounted.map(|volume| volume.place.as_path()).chain([dir]).any(may_come)
            || self.image.program(word, &self.workdir, path).is_some()
        {
            return Ok(());
        }
        let hint = match word {
            "sh" | "/bin/sh" | "bash" => "it has no shell: name a program of the image directly",
            _ => "a node in an image sees none of this machine's programs",
        };
        let message = format!("the image has no program {word}");
        Err(CommandError { word: word.to_owned(), message, hint: Some(hint.to_owned()) })
    }
}
