//! The files of a rig's node, and how they are replaced between its lives.
//!
//! Engines store absolute paths, so all rigs show their node its directory at the same path.

use std::fs::{self, File};
use std::os::fd::AsRawFd as _;
use std::path::{Path, PathBuf};

use tracer::record::Files;

use crate::context::RunContext;
use crate::folder::Folder;
use crate::prepare::provision;

pub(super) struct Place {
    /// As the node sees it.
    pub dir: PathBuf,
    /// Has what is in that directory before the first start.
    pub template: PathBuf,
    /// The node's root, if it has mounts of its own, with a path that leads there.
    view: Option<(File, PathBuf)>,
    /// What was at the paths that the node has touched here.
    originals: Files,
}

impl Place {
    pub fn new(shared: &RunContext, folder: &Folder) -> Result<Self, String> {
        let process = &shared.plan.nodes[0].process;
        let failed = |error| format!("the directory of {} cannot be made: {error}", process.id);
        let (dir, copy) = (process.dir.canonicalize().map_err(failed)?, folder.nodes().join(&process.id));
        fs::create_dir_all(&copy).map_err(failed)?;
        provision::copy(&dir, &copy, &[]).map_err(|error| error.to_string())?;
        let root =
            shared.hosts.of(&process.id).map(|host| host.show(&copy, &dir)).transpose().map_err(failed)?;
        let view = root.map(|root| {
            let path = format!("/proc/self/fd/{}", root.as_raw_fd()).into();
            (root, path)
        });
        let template = if view.is_some() { dir.clone() } else { copy };
        Ok(Self { dir, template, view, originals: Files::default() })
    }

    pub fn is_private(&self) -> bool {
        self.view.is_some()
    }

    pub fn root(&self) -> &Path {
        self.view.as_ref().map_or(Path::new("/"), |(_, path)| path)
    }

    /// `files`, and all else that the node has touched as it was before.
    pub fn complete(&mut self, mut files: Files, originals: &Files) -> Files {
        self.originals.fill_in(originals);
        files.fill_in(&self.originals);
        files
    }

    pub fn install(&self, files: &Files) -> Result<(), String> {
        let real = |path: &Path| self.root().join(path.strip_prefix("/").unwrap_or(path));
        files.install(&real).map_err(|error| format!("the files of the node cannot be replaced: {error}"))
    }

    /// # Errors
    /// One of these paths is not the node's own, so the harness must not replace it.
    pub fn remember(&mut self, shared: &RunContext, found: &Files) -> Result<(), String> {
        let node = &shared.plan.ids[0];
        let is_own = |path: &Path| {
            path.starts_with(&self.dir) && path != self.dir || shared.hosts.is_private(node, path)
        };
        if let Some(path) = found.tops().find(|path| !is_own(path)) {
            return Err(format!(
                "{node} has changed {}, which is outside its directory and not private to it here, so that cannot be set back; \
                 let it write to its directory, or name a folder that crashes leave alone in `cluster.shared`",
                path.display()
            ));
        }
        self.originals.fill_in(found);
        Ok(())
    }
}
