//! Finds the submissions of a class.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use super::fingerprint::Fingerprint;

/// Extensions of archives, longest first.
const ARCHIVES: [&str; 4] = [".tar.gz", ".tgz", ".tar", ".zip"];

/// Maximum length of a submission's name, bytes. File systems allow 255, and names of results are longer.
const LONGEST: usize = 200;

/// One submission: a folder or an archive.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Submission {
    /// The name of the folder, or of the archive without its extension.
    pub name: String,
    pub path: PathBuf,
}

/// The submissions cannot be determined.
#[derive(Debug, thiserror::Error)]
pub enum DiscoverError {
    #[error("{}: {source}", path.display())]
    Io {
        /// The file or folder.
        path: PathBuf,
        source: io::Error,
    },
    /// A line of a list refers to neither a folder nor an archive.
    #[error("{}:{line}: {} is neither a folder nor an archive (.zip, .tar, .tar.gz, .tgz)", list.display(), path.display())]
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
    #[error("{}: no submissions: expected a folder or an archive (.zip, .tar, .tar.gz, .tgz) for each", path.display())]
    None {
        /// Where they were expected.
        path: PathBuf,
    },
}

/// The submissions at `path`, sorted by name. For a folder: all archives, and all subfolders that are not hidden.
/// For a file: one path per line, relative to the file; empty lines and those starting with `#` are ignored.
pub fn discover(path: &Path) -> Result<Vec<Submission>, DiscoverError> {
    let io = |source| DiscoverError::Io { path: path.to_owned(), source };
    let mut found: BTreeMap<String, PathBuf> = BTreeMap::new();
    for path in if path.is_file() { listed(path)? } else { inside(path).map_err(io)? } {
        let Some(mut name) = name(&path) else { continue };
        // Names that differ only in unsafe characters must not abort the grading.
        if found.get(&name).is_some_and(|other| bare(other) != bare(&path)) {
            name = format!("{name}-{}", Fingerprint::of([format!("{:?}", bare(&path))]));
        }
        if let Some(other) = found.insert(name.clone(), path.clone()) {
            return Err(DiscoverError::Twice { name, one: other, other: path });
        }
    }
    if found.is_empty() {
        return Err(DiscoverError::None { path: path.to_owned() });
    }
    Ok(found.into_iter().map(|(name, path)| Submission { name, path }).collect())
}

fn inside(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let path = entry.path();
        let name = entry.file_name().to_string_lossy().into_owned();
        // macOS adds files such as `._bob.zip`. Any other archive is a submission.
        let is_submission = match path.is_dir() {
            true => !name.starts_with('.'),
            false => !name.starts_with("._") && ending(&path).is_some(),
        };
        if is_submission {
            paths.push(path);
        }
    }
    paths.sort();
    Ok(paths)
}

fn listed(list: &Path) -> Result<Vec<PathBuf>, DiscoverError> {
    let text =
        fs::read_to_string(list).map_err(|source| DiscoverError::Io { path: list.to_owned(), source })?;
    let beside = list.parent().unwrap_or(Path::new("."));
    let mut paths = Vec::new();
    for (at, line) in text.lines().enumerate() {
        let line = line.trim();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let path = beside.join(line);
        if !(path.is_dir() || path.is_file() && ending(&path).is_some()) {
            return Err(DiscoverError::Listed { list: list.to_owned(), line: at + 1, path });
        }
        paths.push(path);
    }
    Ok(paths)
}

/// The extension of a supported archive.
pub(super) fn ending(path: &Path) -> Option<&'static str> {
    let name = path.file_name()?.to_string_lossy().to_lowercase();
    ARCHIVES.into_iter().find(|ending| name.ends_with(ending) && name.len() > ending.len())
}

/// The name of the folder, or of the archive without its extension.
fn bare(path: &Path) -> Option<&[u8]> {
    let full = path.file_name()?.as_bytes();
    let ending = ending(path).filter(|_| path.is_file()).map_or(0, str::len);
    Some(&full[..full.len() - ending])
}

/// The name of a submission, with `_` in place of characters that are unsafe in paths, tables or pages.
fn name(path: &Path) -> Option<String> {
    let bare = String::from_utf8_lossy(bare(path)?);
    let plain = |c: char| if c.is_alphanumeric() || " -_.@+,()".contains(c) { c } else { '_' };
    let name: String = bare.chars().map(plain).collect();
    let mut name = name.trim().trim_start_matches('.').to_owned();
    if name.len() > LONGEST {
        // Several names may share the prefix.
        let whole = Fingerprint::of([bare]);
        let mut cut = LONGEST - whole.len() - 1;
        while !name.is_char_boundary(cut) {
            cut -= 1;
        }
        name = format!("{}-{whole}", &name[..cut]);
    }
    Some(if name.is_empty() { "_".to_owned() } else { name })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn folders_and_archives_are_found_by_name() {
        let class = tempfile::tempdir().unwrap();
        for folder in ["bob", ".git", "eve <b>", "eve [b]"] {
            fs::create_dir(class.path().join(folder)).unwrap();
        }
        for file in ["ann.tar.gz", "joe.ZIP", "readme.txt", ".kim.zip", "._ann.tar.gz"] {
            fs::write(class.path().join(file), "").unwrap();
        }
        let names = |found: Vec<Submission>| found.into_iter().map(|one| one.name).collect::<Vec<_>>();
        let mut found = names(discover(class.path()).unwrap());
        assert!(found.remove(3).starts_with("eve _b_-"));
        assert_eq!(found, ["ann", "bob", "eve _b_", "joe", "kim"]);
        fs::write(class.path().join("bob.zip"), "").unwrap();
        let twice = discover(class.path()).unwrap_err().to_string();
        assert!(twice.contains("two submissions are called `bob`"), "{twice}");
        fs::write(class.path().join("list.txt"), "# mine\n\nann.tar.gz\nbob\n").unwrap();
        assert_eq!(names(discover(&class.path().join("list.txt")).unwrap()), ["ann", "bob"]);
        fs::write(class.path().join("list.txt"), "ann.tar.gz\nreadme.txt\n").unwrap();
        let wrong = discover(&class.path().join("list.txt")).unwrap_err().to_string();
        assert!(wrong.contains("list.txt:2:") && wrong.contains("readme.txt is neither"), "{wrong}");
        let long = ["ü", "ä"].map(|end| format!("x{}{end}", "ü".repeat(125)));
        long.iter().for_each(|name| fs::create_dir(class.path().join(name)).unwrap());
        fs::remove_file(class.path().join("bob.zip")).unwrap();
        let names = names(discover(class.path()).unwrap());
        let long: Vec<_> = names.iter().filter(|name| name.starts_with("xü")).collect();
        assert!(long.len() == 2 && long.iter().all(|name| name.len() <= LONGEST), "{names:?}");
        let empty = tempfile::tempdir().unwrap();
        assert!(discover(empty.path()).unwrap_err().to_string().contains("no submissions"));
    }
}
