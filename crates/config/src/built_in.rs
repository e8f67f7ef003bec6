//! The workloads, protocols and rubrics that are compiled into the binary.
//!
//! Each has a name such as `lab2/outage`, and stands in for the file `workloads/lab2/outage.toml` of the current directory
//! where that does not exist. A file that exists always wins, so users can edit their copies.

use std::io;
use std::path::{Component, Path, PathBuf};

/// The folder, in the current directory, whose missing files are built in.
pub const FOLDER: &str = "workloads";
/// How the names of protocols begin.
pub const PROTOCOLS: &str = "protocols/";
/// How the names of rubrics begin.
pub const RUBRICS: &str = "rubrics/";
/// How the names of the files begin that workloads include.
pub const PARTS: &str = "parts/";

/// The name and text of each file, sorted by name.
pub static FILES: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/built_in.rs"));
/// The same for the workloads' client programs, which are in Python.
static PROGRAMS: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/programs.rs"));

/// The text of the built-in file `name`.
pub fn text(name: &str) -> Option<&'static str> {
    FILES.iter().find(|(known, _)| *known == name).map(|(_, text)| *text)
}

/// The name and text of each workload.
pub fn workloads() -> impl Iterator<Item = (&'static str, &'static str)> {
    FILES
        .iter()
        .copied()
        .filter(|(name, _)| ![PROTOCOLS, RUBRICS, PARTS].iter().any(|other| name.starts_with(other)))
}

/// The files directly in the folder `prefix`, which ends with a slash: their names without it, and their texts.
pub fn within(prefix: &str) -> impl Iterator<Item = (&'static str, &'static str)> {
    let below = FILES.iter().filter_map(move |(name, text)| Some((name.strip_prefix(prefix)?, *text)));
    below.filter(|(name, _)| !name.contains('/'))
}

/// The path of the file that `name` stands in for.
pub fn path(name: &str) -> PathBuf {
    Path::new(FOLDER).join(format!("{name}.toml"))
}

/// The part of `path` after [`FOLDER`], if it is below that folder. The path need not exist, so `..` is resolved without
/// following links.
pub fn below_folder(path: &Path) -> Option<String> {
    let mut plain = PathBuf::new();
    for part in std::path::absolute(path).ok()?.components() {
        match part {
            Component::ParentDir => drop(plain.pop()),
            part => plain.push(part),
        }
    }
    Some(plain.strip_prefix(std::path::absolute(FOLDER).ok()?).ok()?.to_str()?.to_owned())
}

/// The name and text of the built-in file that stands in for `path`. A broken link or an unreadable folder is a mistake to
/// report, so nothing stands in for it.
pub fn instead_of(path: &Path) -> Option<(&'static str, &'static str)> {
    stand_in(FILES, ".toml", path)
}

/// The text of the built-in client program that stands in for `path`.
pub fn program_instead_of(path: &Path) -> Option<&'static str> {
    stand_in(PROGRAMS, ".py", path).map(|(_, text)| text)
}

fn stand_in<'a>(files: &[(&'a str, &'a str)], ending: &str, path: &Path) -> Option<(&'a str, &'a str)> {
    if !path.symlink_metadata().is_err_and(|error| error.kind() == io::ErrorKind::NotFound) {
        return None;
    }
    let below = below_folder(path)?;
    files.iter().copied().find(|(name, _)| Some(*name) == below.strip_suffix(ending))
}
