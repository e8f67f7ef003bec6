//! Turns what users type for a workload or a rubric into files: a path, or the name of something built in.
//!
//! A name is short for a path below `workloads/`: `lab2/outage` for one file, `lab2` for all files of that folder.

use std::path::{Path, PathBuf};

use clients::client::Protocol;
use config::built_in::{self, FOLDER, PROTOCOLS, RUBRICS};
use grade::parse;

/// The workload of a folder that a command takes if it can use only one. Each course system has one of these.
const TYPICAL: [&str; 3] = ["outage", "concurrent", "steady"];

/// Whether to tell the user on standard error when a built-in file stands in for one that they may have meant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Notes {
    Print,
    Omit,
}

impl Notes {
    pub fn unless(quiet: bool) -> Self {
        if quiet { Notes::Omit } else { Notes::Print }
    }
}

/// The files that these arguments mean. An argument that means nothing is kept, so that reading it reports the mistake.
pub fn workloads(arguments: &[PathBuf], notes: Notes) -> Vec<PathBuf> {
    arguments.iter().flat_map(|argument| files(argument, "", notes)).collect()
}

/// As [`workloads`], for a command that also takes rubrics and protocols. A name that several kinds have means the workloads.
pub fn any(arguments: &[PathBuf]) -> Vec<PathBuf> {
    let of_other_kind = |file: &PathBuf| {
        let names = [RUBRICS, PROTOCOLS].map(|prefix| format!("{prefix}{}", file.display()));
        let name = names.into_iter().find(|name| built_in::text(name).is_some() && !file.exists())?;
        let own = PathBuf::from(format!("{}.toml", file.display()));
        Some(if own.is_file() { own } else { built_in::path(&name) })
    };
    let files = workloads(arguments, Notes::Print).into_iter();
    files.map(|file| of_assignment(&file).or_else(|| of_other_kind(&file)).unwrap_or(file)).collect()
}

/// The file for a command that takes one workload.
pub fn workload(argument: &Path) -> PathBuf {
    let files = files(argument, "", Notes::Print);
    let named = |name: &&str| files.iter().find(|file| file.file_stem().is_some_and(|stem| stem == *name));
    TYPICAL.iter().find_map(named).or(files.first()).map_or_else(|| argument.to_owned(), PathBuf::clone)
}

/// The file that `--rubric` means.
pub fn rubric(argument: &Path, notes: Notes) -> PathBuf {
    if let Some(rubric) = of_assignment(argument) {
        return rubric;
    }
    <[PathBuf; 1]>::try_from(files(argument, RUBRICS, notes))
        .map_or_else(|_| argument.to_owned(), |[file]| file)
}

/// The rubric in the folder of an assignment. The output folder of a grading has a copy of one too.
fn of_assignment(folder: &Path) -> Option<PathBuf> {
    let rubric = folder.join(grade::outputs::names::RUBRIC);
    (rubric.is_file() && !folder.join(grade::journal::JOURNAL).exists()).then_some(rubric)
}

/// Tells the user if a built-in file stands in for `path`.
fn note_stand_in(path: &Path, notes: Notes) {
    if let (Some((name, _)), Notes::Print) = (built_in::instead_of(path), notes) {
        eprintln!("note: there is no file {} here; using the built-in {name}", path.display());
    }
}

/// The files that `argument` means, where names begin with `prefix`.
fn files(argument: &Path, prefix: &str, notes: Notes) -> Vec<PathBuf> {
    let as_typed = || vec![argument.to_owned()];
    let is_folder = argument.is_dir();
    if !is_folder && (argument.symlink_metadata().is_ok() || built_in::instead_of(argument).is_some()) {
        note_stand_in(argument, notes);
        return as_typed();
    }
    // Whoever has an `outage.toml` here and types `outage` does not mean the built-in workload, which tests another node.
    let with_ending = PathBuf::from(format!("{}.toml", argument.display()));
    if with_ending.is_file() && !is_of_another_kind(&with_ending, prefix) {
        return vec![with_ending];
    }
    let below = built_in::below_folder(argument);
    let name = below.clone().unwrap_or_else(|| format!("{prefix}{}", argument.display()));
    // The shell leaves the pattern as it is if the folder is missing.
    let name = name.strip_suffix("/*.toml").unwrap_or(&name).trim_end_matches('/');
    let found = match built_in::text(name) {
        Some(_) => vec![built_in::path(name)],
        None => folder(name),
    };
    let Some(first) = found.first() else { return as_typed() };
    if notes == Notes::Print && built_in::instead_of(first).is_some() {
        if below.is_some() {
            eprintln!("note: there is no {} here; using the built-in {name}", argument.display());
        } else if is_folder {
            eprintln!("note: using the built-in {name}, not the files in the folder {}", argument.display());
        }
    }
    found
}

/// Whether `file` is not what names with `prefix` stand for. Users call their rubric and their protocol `lab2.toml` too.
fn is_of_another_kind(file: &Path, prefix: &str) -> bool {
    config::read(file).is_ok_and(|(_, table)| {
        parse::is_rubric(&table) != (prefix == RUBRICS) || Protocol::is_meant(|key| table.get(key).is_some())
    })
}

/// The files of the built-in folder `name`: the user's, if they have such a folder with workloads, or else the built-in ones.
fn folder(name: &str) -> Vec<PathBuf> {
    let prefix = format!("{name}/");
    let shipped: Vec<PathBuf> =
        built_in::within(&prefix).map(|(file, _)| built_in::path(&format!("{prefix}{file}"))).collect();
    let entries = std::fs::read_dir(Path::new(FOLDER).join(name)).into_iter().flatten().flatten();
    let visible = entries.filter(|entry| !entry.file_name().as_encoded_bytes().starts_with(b"."));
    let mut own: Vec<PathBuf> = visible.map(|entry| entry.path()).collect();
    own.retain(|path| path.extension().is_some_and(|ending| ending == "toml"));
    own.sort();
    if shipped.is_empty() || own.is_empty() { shipped } else { own }
}
