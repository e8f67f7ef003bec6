//! What `init` writes.

use std::path::{Path, PathBuf};

use crate::cli::exit::broken;
use crate::cli::run::print;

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
