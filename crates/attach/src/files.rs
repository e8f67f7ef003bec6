//! Looks at the files around a program.

use std::collections::VecDeque;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};

/// The most files and folders that are looked at below one folder.
const MAX_ENTRIES: usize = 2000;

/// The program's files with this `ending` below `root`, the nearest first.
pub(super) fn below(root: &Path, ending: &OsStr) -> Vec<PathBuf> {
    let (mut folders, mut files, mut left) = (VecDeque::from([root.to_owned()]), Vec::new(), MAX_ENTRIES);
    while let Some(folder) = folders.pop_front().filter(|_| left > 0) {
        let entries = std::fs::read_dir(folder).into_iter().flatten().flatten().take(left);
        for path in histories::sorted(entries.map(|entry| entry.path())) {
            left -= 1;
            if path.is_dir() && !path.is_symlink() && !is_foreign(&path) {
                folders.push_back(path);
            } else if path.extension() == Some(ending) {
                files.push(path);
            }
        }
    }
    files
}

/// Whether a folder holds unrelated code.
fn is_foreign(folder: &Path) -> bool {
    let name = folder.file_name().unwrap_or_default().to_string_lossy();
    name.starts_with('.') || name.contains("test") || ["node_modules", "venv", "env", "lib"].contains(&&*name)
}

/// The folder near the program `argv` that has a file `log` reports missing.
pub(super) fn folder_of_missing(argv: &[String], log: &[String]) -> Option<PathBuf> {
    let is_separator = |c: char| c.is_whitespace() || "'\"`:,()[]".contains(c);
    let complains = |line: &&String| {
        let line = line.to_lowercase();
        ["no such file", "does not exist", "not found", "cannot find"]
            .iter()
            .any(|words| line.contains(words))
    };
    let words = log.iter().filter(complains).flat_map(|line| line.split(is_separator));
    let names: Vec<&str> = words
        .map(|word| word.trim_start_matches("./").trim_end_matches('.'))
        .filter(|name| !name.is_empty() && !name.starts_with('/'))
        .collect();
    // The last file is usually the script, after its interpreter.
    let programs = argv.iter().rev().map(Path::new).filter(|path| path.is_absolute() && path.is_file());
    let mut folders = programs.flat_map(|program| program.ancestors().skip(1).take(2));
    folders.find(|folder| names.iter().any(|name| folder.join(name).exists())).map(Path::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_folder_with_the_missing_file_is_found() {
        let folder = tempfile::tempdir().unwrap();
        let script = folder.path().join("src/node.py");
        std::fs::create_dir(folder.path().join("src")).unwrap();
        for file in [&script, &folder.path().join("settings.ini")] {
            std::fs::write(file, "").unwrap();
        }
        let argv = ["python3".to_owned(), script.display().to_string(), "--id".to_owned()];
        let found = |line: &str| folder_of_missing(&argv, &["starting".to_owned(), line.to_owned()]);
        assert_eq!(
            found("[Errno 2] No such file or directory: 'settings.ini'").as_deref(),
            Some(folder.path())
        );
        assert_eq!(found("open ./node.py: no such file or directory").as_deref(), script.parent());
        assert_eq!(found("[Errno 2] No such file or directory: 'other.ini'"), None);
        assert_eq!(found("settings.ini has no [section]"), None);
    }
}
