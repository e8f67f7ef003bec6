//! Finds the submissions of a class. Every entry belongs to one, except litter and the files of the grading itself.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use regex::Regex;

use super::fingerprint::Fingerprint;
use super::journal::{JOURNAL, Journal};
pub use super::submission::{Submission, Upload};
use super::unpack::{self, Allowance, UnpackError};
use super::{platform, tree};
use output::OwnFiles;

/// Maximum length of a submission's name, bytes. File systems allow 255, and names of results are longer.
const LONGEST: usize = 200;

/// The submissions cannot be determined.
#[derive(Debug, thiserror::Error)]
pub enum DiscoverError {
    #[error("{}: {source}", path.display())]
    Io {
        /// The file or folder.
        path: PathBuf,
        source: io::Error,
    },
    /// The archive with the class cannot be unpacked.
    #[error("{}: {source}", path.display())]
    Download { path: PathBuf, source: UnpackError },
    #[error(transparent)]
    Journal(io::Error),
    /// A line of a list refers to neither a folder nor a file.
    #[error("{}:{line}: {} is neither a folder nor a file; expected a list with one submission on each line", list.display(), path.display())]
    Listed {
        list: PathBuf,
        /// The line, from 1.
        line: usize,
        path: PathBuf,
    },
    /// Two submissions have the same name.
    #[error("two submissions are called `{name}`: {} and {}; rename one", one.display(), other.display())]
    Twice { name: String, one: PathBuf, other: PathBuf },
    /// There are no submissions.
    #[error("{}: no submissions: expected a folder, an archive or a file for each", path.display())]
    None {
        /// Where they were expected.
        path: PathBuf,
    },
}

fn failed(path: &Path) -> impl Fn(io::Error) -> DiscoverError + '_ {
    |source| DiscoverError::Io { path: path.to_owned(), source }
}

/// A class that came as one archive. It is unpacked in the output folder, which nodes cannot see, until this is dropped.
#[derive(Debug)]
pub struct Download {
    archive: PathBuf,
    folder: PathBuf,
}

impl Download {
    /// Unpacks `path` to the output folder `out`; `None`: it is not an archive.
    pub fn unpack(path: &Path, out: &Path) -> Result<Option<Self>, DiscoverError> {
        // The user chose this path, so it may be a link.
        let real = path.canonicalize().map_err(failed(path))?;
        if !real.is_file() || !unpack::is_archive(&real) {
            return Ok(None);
        }
        fs::create_dir_all(out).map_err(failed(out))?;
        // Another grading may be using the folder.
        let _lock = Journal::lock(out).map_err(DiscoverError::Journal)?;
        let folder = OwnFiles::of(out).claim_beside(Path::new(".download")).map_err(failed(out))?;
        tree::remove(&folder).map_err(failed(&folder))?;
        fs::DirBuilder::new().mode(0o700).create(&folder).map_err(failed(&folder))?;
        let download = Download { archive: path.to_owned(), folder };
        let mut allowance = Allowance::of_class(real.metadata().map_err(failed(path))?.len());
        unpack::unpack(&real, &download.folder, &mut allowance)
            .map_err(|source| DiscoverError::Download { path: path.to_owned(), source })?;
        Ok(Some(download))
    }

    /// The submissions, sorted by name. A folder that wraps all of them is ignored, unless it has one of the `required`
    /// files and so is a submission itself.
    pub fn submissions(&self, required: &[String]) -> Result<Vec<Submission>, DiscoverError> {
        let is_submission = |folder: &Path| required.iter().any(|file| folder.join(file).exists());
        let mut entries = inside(&self.folder, &[])?;
        if is_submission(&self.folder)
            && entries.iter().all(|entry| !is_submission(entry) && !unpack::is_archive(entry))
        {
            return named(vec![Submission::at(&bare(&self.archive), &self.folder)], &self.archive);
        }
        while let Some(only) = only_folder(&entries).filter(|only| !is_submission(only)) {
            entries = inside(only, &[])?;
        }
        grouped(entries, &self.archive)
    }
}

impl Drop for Download {
    fn drop(&mut self) {
        // What remains is removed by the next grading.
        let _ = tree::remove(&self.folder);
    }
}

/// The submissions at `path`, sorted by name: the entries of a folder, or the lines of a file, which are relative to it.
/// Empty lines and those starting with `#` are ignored. `own` are the paths of the grading itself, such as the rubric.
pub fn discover(path: &Path, own: &[PathBuf]) -> Result<Vec<Submission>, DiscoverError> {
    if path.is_file() {
        return grouped(listed(path)?, path);
    }
    let own: Vec<PathBuf> = own.iter().filter_map(|path| path.canonicalize().ok()).collect();
    let mut entries = inside(path, &own)?;
    // Unpacking a download often leaves a folder around it.
    if let Some(inner) = only_folder(&entries).and_then(|only| inside(only, &own).ok())
        && inner.iter().any(|entry| platform::has_named(entry))
    {
        entries = inner;
    }
    grouped(entries, path)
}

/// The only entry, if it is a folder that may be a wrapper.
fn only_folder(entries: &[PathBuf]) -> Option<&Path> {
    match entries {
        [only] if only.is_dir() && !only.is_symlink() && !platform::has_named(only) => Some(only),
        _ => None,
    }
}

fn inside(folder: &Path, own: &[PathBuf]) -> Result<Vec<PathBuf>, DiscoverError> {
    let real = folder.canonicalize().map_err(failed(folder))?;
    let mut paths = Vec::new();
    for entry in fs::read_dir(folder).map_err(failed(folder))? {
        let entry = entry.map_err(failed(folder))?;
        let (path, name) = (entry.path(), entry.file_name());
        let is_hidden = name.as_encoded_bytes().starts_with(b".") && !unpack::is_archive(&path);
        // A folder with the rubric in it may be a student's, but one with the grading's results is not.
        let place = real.join(&name);
        let is_own =
            own.iter().any(|own| *own == place || own.starts_with(&place) && own.join(JOURNAL).exists());
        if !(is_hidden || is_own || unpack::is_litter(&name)) {
            paths.push(path);
        }
    }
    paths.sort();
    Ok(paths)
}

fn listed(list: &Path) -> Result<Vec<PathBuf>, DiscoverError> {
    let text = fs::read(list).and_then(|bytes| config::decode_text(bytes).map_err(io::Error::other));
    let text = text.map_err(failed(list))?;
    let beside = list.parent().unwrap_or(Path::new("."));
    let mut paths = Vec::new();
    for (at, line) in text.lines().enumerate() {
        let line = line.trim();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let path = beside.join(line);
        if !(path.is_dir() || path.is_file()) {
            return Err(DiscoverError::Listed { list: list.to_owned(), line: at + 1, path });
        }
        paths.push(path);
    }
    Ok(paths)
}

/// Assigns each entry of `class` to a submission. Without a platform, `ann.zip` and `ann.pdf` belong together.
fn grouped(mut entries: Vec<PathBuf>, class: &Path) -> Result<Vec<Submission>, DiscoverError> {
    let mut found = platform::take_submissions(&mut entries);
    let mut by_name: BTreeMap<Vec<u8>, Submission> = BTreeMap::new();
    let holds_files = |path: &Path| path.is_dir() || unpack::is_supported(path);
    for path in entries {
        let Some(same) = by_name.get_mut(bare_bytes(&path)) else {
            by_name.insert(bare_bytes(&path).to_owned(), Submission::at(&bare(&path), &path));
            continue;
        };
        let clashes = |other: &&Upload| {
            other.path.parent() != path.parent() || holds_files(&other.path) && holds_files(&path)
        };
        if let Some(one) = same.uploads.iter().find(clashes) {
            return Err(DiscoverError::Twice { name: safe(&same.name), one: one.path.clone(), other: path });
        }
        same.uploads.push(Upload::at(&path));
    }
    found.extend(by_name.into_values());
    named(found, class)
}

/// Gives the submissions safe and distinct names, and sorts them.
fn named(submissions: Vec<Submission>, class: &Path) -> Result<Vec<Submission>, DiscoverError> {
    let mut found: BTreeMap<String, Submission> = BTreeMap::new();
    for submission in submissions {
        let mut name = safe(&submission.name);
        // Names that differ only in unsafe characters must not abort the grading.
        while found.contains_key(&name) {
            let files =
                submission.uploads.iter().map(|upload| format!("{:?}", Some(bare_bytes(&upload.path))));
            name = format!("{name}-{}", Fingerprint::of(files));
        }
        found.insert(name.clone(), Submission { name, ..submission });
    }
    if found.is_empty() {
        return Err(DiscoverError::None { path: class.to_owned() });
    }
    Ok(found.into_values().collect())
}

/// The name of the folder, or of the file without its extension.
fn bare_bytes(path: &Path) -> &[u8] {
    if path.is_dir() { path.file_name().unwrap_or_default().as_encoded_bytes() } else { unpack::stem(path) }
}

fn bare(path: &Path) -> String {
    String::from_utf8_lossy(bare_bytes(path)).into_owned()
}

/// The name of a submission, with `_` in place of characters that are unsafe in paths, tables or pages.
fn safe(bare: &str) -> String {
    // Accents and vowel signs, the joiners of Persian and Indic scripts, and what separates the parts of a name.
    static IN_NAMES: LazyLock<Regex> = LazyLock::new(|| {
        // The pattern is constant and valid.
        Regex::new(r"[\p{Mark}\u{200c}\u{200d}\u{3000}’·・་׳־]").expect("a valid pattern")
    });
    let is_kept = |c: char| IN_NAMES.is_match(c.encode_utf8(&mut [0; 4]));
    let plain = |c: char| if c.is_alphanumeric() || " -_.@+,()".contains(c) || is_kept(c) { c } else { '_' };
    let name: String = bare.chars().map(plain).collect();
    let mut name = name.trim().trim_start_matches('.').to_owned();
    if name.len() > LONGEST {
        // Several names may share the prefix.
        let whole = Fingerprint::of([bare]);
        let cut = name.floor_char_boundary(LONGEST - whole.len() - 1);
        name = format!("{}-{whole}", &name[..cut]);
    }
    if name.is_empty() { "_".to_owned() } else { name }
}

#[cfg(test)]
mod tests;
