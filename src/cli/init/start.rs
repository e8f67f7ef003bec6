//! What `init` writes.

use std::path::{Path, PathBuf};

use crate::cli::exit::broken;
use crate::cli::run::print;
use crate::cli::schema::Kind;

/// The starter's file.
pub const NODE: &str = "node.py";

/// Says whether the file at `path` was written.
pub fn tell(path: &Path, is_new: std::io::Result<bool>) -> Result<(), (u8, String)> {
    match is_new.map_err(|error| broken(format!("cannot write {}: {error}", path.display())))? {
        true => print(&format!("wrote {}", path.display())),
        false => print(&format!("kept  {}, which exists", path.display())),
    }
    Ok(())
}

/// Begins each file of the harness with the line from which editors take its schema, and adds those schemas.
pub fn with_schemas(mut files: Vec<(PathBuf, String)>) -> Vec<(PathBuf, String)> {
    let mut kinds = Vec::new();
    for (path, text) in &mut files {
        let Some(kind) = Kind::of(path, text) else { continue };
        let up = match path.iter().count() - 1 {
            0 => "./".to_owned(),
            levels => "../".repeat(levels),
        };
        *text = format!("#:schema {up}{}\n{text}", kind.file().display());
        kinds.push(kind);
    }
    files.extend(histories::sorted(kinds).into_iter().map(|kind| (kind.file(), kind.text())));
    files
}

/// What is written, and how to go on.
pub struct Start {
    pub files: Vec<(PathBuf, String)>,
    /// Sentences about the program.
    pub about: &'static str,
    /// The command that builds it.
    pub build: Option<&'static str>,
    /// The arguments of the commands that try it and test it.
    pub next: Vec<Vec<&'static str>>,
}
