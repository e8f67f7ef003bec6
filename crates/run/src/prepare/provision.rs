//! Filling a node's directory before its start: a copy of its sources, and generated files.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Component, Path, PathBuf};

use cluster::sandbox::walk::{MOST_COPIED, MOST_FILES};
use config::units::show_size;

/// Never copied: version control and Python's bytecode. Folders marked as caches (CACHEDIR.TAG,
/// <https://bford.info/cachedir/>), such as Cargo's `target`, are skipped too.
const SKIPPED: &[&str] = &[".git", ".hg", ".svn", "__pycache__"];

/// Why a node's directory could not be filled.
#[derive(Debug, thiserror::Error)]
pub enum ProvisionError {
    /// The folder to copy is too large.
    #[error(
        "`cluster.copy`: {folder} holds more than {} or {MOST_FILES} files, and each node would get a copy; copy a smaller \
         folder",
        show_size(MOST_COPIED)
    )]
    TooLarge { folder: String },
    /// A file or folder could not be created.
    #[error("cannot make {path} for a node: {error}")]
    Io { path: String, error: io::Error },
}

fn failed(path: &Path) -> impl Fn(io::Error) -> ProvisionError + '_ {
    |error| ProvisionError::Io { path: path.display().to_string(), error }
}

/// Copies the content of `source` to `target`, which must exist, without the folders `excluded`.
///
/// # Errors
/// When it is too large, or cannot be read or written.
pub fn copy(source: &Path, target: &Path, excluded: &[&PathBuf]) -> Result<(), ProvisionError> {
    let absolute = |path: &Path| path.canonicalize().map_err(failed(path));
    let excluded: Vec<PathBuf> = excluded.iter().filter_map(|path| path.canonicalize().ok()).collect();
    let root = absolute(source)?;
    // A file that is copied onto itself is emptied.
    if target.canonicalize().is_ok_and(|target| target == root) {
        return Ok(());
    }
    let (mut bytes, mut files) = (0, 0);
    let mut folders = vec![(root.clone(), target.to_owned())];
    while let Some((from, to)) = folders.pop() {
        directory(&to).map_err(failed(&to))?;
        let entries = fs::read_dir(&from).and_then(Iterator::collect::<io::Result<Vec<_>>>);
        for entry in entries.map_err(failed(&from))? {
            let (path, copy) = (entry.path(), to.join(entry.file_name()));
            let kind = entry.file_type().map_err(failed(&path))?;
            files += 1;
            if kind.is_file() {
                bytes += entry.metadata().map_err(failed(&path))?.len();
            }
            if bytes > MOST_COPIED || files > MOST_FILES {
                return Err(ProvisionError::TooLarge { folder: source.display().to_string() });
            }
            if SKIPPED.iter().any(|name| entry.file_name() == *name) || excluded.contains(&path) {
                continue;
            }
            if kind.is_dir() {
                // Ignore symlinks: whether the folder is copied must not depend on a link's target.
                let mark = path.join("CACHEDIR.TAG").symlink_metadata();
                if !mark.is_ok_and(|mark| mark.is_file()) {
                    folders.push((path, copy));
                }
            } else if kind.is_symlink() {
                link(&root, &path, &copy).map_err(failed(&copy))?;
            } else if kind.is_file() {
                remove_link(&copy).and_then(|()| fs::copy(&path, &copy)).map_err(failed(&copy))?;
            }
        }
    }
    Ok(())
}

/// Copies a symlink. A relative link within `root` is kept and so points into the copy; any other points to the
/// original target. The target is not accessed, to avoid leaking its existence or further links to the node.
fn link(root: &Path, path: &Path, copy: &Path) -> io::Result<()> {
    let written = fs::read_link(path)?;
    let folder = path.parent().unwrap_or(root);
    let mut depth = folder.strip_prefix(root).map_or(0, |inner| inner.components().count());
    let leads_out = written.components().any(|part| match part {
        Component::ParentDir if depth == 0 => true,
        Component::ParentDir => {
            depth -= 1;
            false
        }
        _ => {
            depth += usize::from(part != Component::CurDir);
            false
        }
    });
    // An absolute path replaces the folder's.
    let to = if leads_out { folder.join(written) } else { written };
    remove_link(copy)?;
    std::os::unix::fs::symlink(to, copy)
}

/// Removes a symbolic link at `path`, so that nothing is written through it: a node's directory may contain links to
/// files elsewhere.
fn remove_link(path: &Path) -> io::Result<()> {
    match path.symlink_metadata() {
        Ok(about) if about.is_symlink() => fs::remove_file(path),
        _ => Ok(()),
    }
}

fn directory(path: &Path) -> io::Result<()> {
    remove_link(path)?;
    match fs::create_dir(path) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        made => made,
    }
}

/// Writes `files` (relative path and content) to `dir`, which must exist.
pub fn write(dir: &Path, files: &BTreeMap<String, String>) -> Result<(), ProvisionError> {
    for (name, text) in files {
        let mut path = dir.to_owned();
        for part in Path::new(name).parent().into_iter().flatten() {
            path.push(part);
            directory(&path).map_err(failed(&path))?;
        }
        let path = dir.join(name);
        remove_link(&path).and_then(|()| fs::write(&path, text)).map_err(failed(&path))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_sources_are_copied() {
        let folder = tempfile::tempdir().unwrap();
        let (source, target) =
            (folder.path().join("source"), folder.path().join("source/results/run/nodes/A"));
        let file = |name: &str, text: &str| {
            let path = source.join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        };
        for name in [
            "node.py",
            "lib/deep/util.py",
            ".git/config",
            "lib/__pycache__/x.pyc",
            "target/big",
            "results/old",
        ] {
            file(name, name);
        }
        file("target/CACHEDIR.TAG", "Signature: 8a477f597d28d172789f06886806bc55");
        file("../shared.txt", "outside");
        std::os::unix::fs::symlink("../../../shared.txt", source.join("lib/deep/CACHEDIR.TAG")).unwrap();
        std::os::unix::fs::symlink("lib/deep", source.join("inside")).unwrap();
        std::os::unix::fs::symlink("../shared.txt", source.join("outside")).unwrap();
        std::os::unix::fs::symlink("nowhere", source.join("broken")).unwrap();
        fs::create_dir_all(&target).unwrap();
        let results = source.join("results");
        for _again in 0..2 {
            copy(&source, &target, &[&results]).unwrap();
            let mut names: Vec<_> = fs::read_dir(&target)
                .unwrap()
                .map(|entry| entry.unwrap().file_name().into_string().unwrap())
                .collect();
            names.sort();
            assert_eq!(names, ["broken", "inside", "lib", "node.py", "outside"]);
        }
        assert_eq!(fs::read_to_string(target.join("inside/util.py")).unwrap(), "lib/deep/util.py");
        assert!(target.join("inside").canonicalize().unwrap().starts_with(target.canonicalize().unwrap()));
        assert_eq!(fs::read_to_string(target.join("outside")).unwrap(), "outside");
        assert!(!target.join("lib/__pycache__").exists());
    }

    #[test]
    fn nothing_is_written_through_a_link() {
        let folder = tempfile::tempdir().unwrap();
        let (outside, dir) = (folder.path().join("outside"), folder.path().join("A"));
        let sources = folder.path().join("sources");
        for made in [&outside, &dir, &sources.join("lib")] {
            fs::create_dir_all(made).unwrap();
        }
        fs::write(outside.join("file"), "mine").unwrap();
        fs::write(sources.join("lib/file"), "theirs").unwrap();
        fs::write(sources.join("file"), "theirs").unwrap();
        let plant = || {
            let _ = fs::remove_dir_all(&dir);
            fs::create_dir(&dir).unwrap();
            std::os::unix::fs::symlink(&outside, dir.join("lib")).unwrap();
            std::os::unix::fs::symlink(outside.join("file"), dir.join("file")).unwrap();
        };
        plant();
        let files = ["lib/file", "file"].map(|name| (name.to_owned(), "theirs".to_owned()));
        write(&dir, &files.into()).unwrap();
        assert_eq!(fs::read_to_string(dir.join("lib/file")).unwrap(), "theirs");
        plant();
        copy(&sources, &dir, &[]).unwrap();
        assert_eq!(fs::read_to_string(dir.join("file")).unwrap(), "theirs");
        assert_eq!(fs::read_to_string(outside.join("file")).unwrap(), "mine");
        assert_eq!(fs::read_dir(outside).unwrap().count(), 1);
    }

    #[test]
    fn a_folder_that_is_too_large_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let (source, target) = (folder.path().join("source"), folder.path().join("A"));
        fs::create_dir_all(&source).unwrap();
        // Sparse: takes no space.
        fs::File::create(source.join("image")).unwrap().set_len(MOST_COPIED + 1).unwrap();
        let error = copy(&source, &target, &[]).unwrap_err().to_string();
        assert!(
            error.starts_with("`cluster.copy`: ") && error.contains("more than 256MiB or 100000 files"),
            "{error}"
        );
        assert!(!target.join("image").exists());
    }
}
