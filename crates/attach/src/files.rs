//! Finds the working directory of a program that uses relative paths.

use std::path::{Path, PathBuf};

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
