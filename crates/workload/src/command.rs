//! Checks that a command can be found before anything is started.

use std::ffi::{OsStr, OsString};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Component, Path, PathBuf};

use config::nearest;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommandError {
    /// The word of the command line that caused the error.
    pub word: String,
    /// What is wrong.
    pub message: String,
    /// A suggestion.
    pub hint: Option<String>,
}

/// Finds a program by its path (relative to the first of `bases` that has it) or by its name in `path`, the value of the
/// variable PATH.
///
/// # Errors
/// There is no such program, or it is not executable.
pub fn find_command(word: &str, bases: &[&Path], path: Option<&OsStr>) -> Result<PathBuf, CommandError> {
    let fail = |message: String, hint: Option<String>| CommandError { word: word.to_owned(), message, hint };
    if leads_out(word, bases) {
        return Ok(word.into());
    }
    if word.contains('/') {
        let candidates: Vec<PathBuf> = bases.iter().map(|base| base.join(word)).collect();
        let Some(found) = candidates.iter().find(|candidate| candidate.exists()) else {
            return Err(fail(format!("there is no file {word}"), near_file(&candidates)));
        };
        return if found.is_dir() {
            Err(fail(format!("{word} is a directory"), None))
        } else if is_executable(found) {
            Ok(found.clone())
        } else {
            Err(fail(format!("{word} is not executable"), Some(format!("chmod +x {word}"))))
        };
    }
    let path = path.unwrap_or_default();
    let mut candidates = std::env::split_paths(path).map(|folder| folder.join(word));
    if let Some(found) = candidates.find(|candidate| is_executable(candidate)) {
        return Ok(found);
    }
    let beside = bases.iter().map(|base| base.join(word)).any(|candidate| candidate.is_file());
    let hint = if beside {
        Some(format!("did you mean `./{word}`?"))
    } else {
        let names = std::env::split_paths(path).flat_map(|folder| names_in(&folder)).collect::<Vec<_>>();
        nearest(word, names.iter().map(String::as_str)).map(|near| format!("did you mean `{near}`?"))
    };
    Err(fail(format!("there is no program {word} in PATH"), hint))
}

/// If the program is a known interpreter, checks that its script exists.
///
/// # Errors
/// The script is neither in any of `bases` nor in the node's working directory, as `finds` tells.
pub fn check_script(
    argv: &[String],
    bases: &[&Path],
    finds: impl Fn(&str) -> bool,
) -> Result<(), CommandError> {
    /// Each without its version, and with the extensions of its scripts.
    const INTERPRETERS: [(&str, &[&str]); 9] = [
        ("python", &["py"]),
        ("pypy", &["py"]),
        ("node", &["js", "cjs", "mjs", "ts"]),
        ("ruby", &["rb"]),
        ("perl", &["pl"]),
        ("bash", &["sh"]),
        ("sh", &["sh"]),
        ("php", &["php"]),
        ("lua", &["lua"]),
    ];
    let [program, script, ..] = argv else { return Ok(()) };
    let name = Path::new(program).file_name().and_then(OsStr::to_str).unwrap_or_default();
    let name = name.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.');
    let Some((_, extensions)) = INTERPRETERS.iter().find(|(known, _)| *known == name) else { return Ok(()) };
    // A program that is named by its path may be the user's own, such as `./node`.
    let extension = Path::new(script).extension().and_then(OsStr::to_str).unwrap_or_default();
    if program.contains('/') && !extensions.contains(&extension) {
        return Ok(());
    }
    // After an option it is unclear which word is the script.
    if script.starts_with('-') || leads_out(script, bases) || finds(script) {
        return Ok(());
    }
    let candidates: Vec<PathBuf> = bases.iter().map(|base| base.join(script)).collect();
    if candidates.iter().any(|candidate| candidate.exists()) {
        return Ok(());
    }
    Err(CommandError {
        word: script.clone(),
        message: format!("there is no file {script}"),
        hint: near_file(&candidates),
    })
}

/// Prefix of a file that is looked up only in the node's working directory: a missing file must not be taken from the
/// workload's folder or the harness's working directory.
pub const OWN_FILE: &str = "././";

/// Whether the node's own file is behind a link that leads out of its folder. Such links are not followed: only the node
/// may access the target, with its own rights.
fn leads_out(word: &str, bases: &[&Path]) -> bool {
    word.starts_with(OWN_FILE)
        && bases.iter().any(|base| resolve(base, Path::new(word)) == Err(Unresolved::Outside))
}

/// Maximum number of links on a path, as in Linux (path_resolution(7)).
const MOST_LINKS: u32 = 40;

/// A path does not resolve within the submission.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unresolved {
    /// It leads out.
    Outside,
    /// It does not exist, or the links form a loop.
    Nothing,
}

/// Resolves links on a relative path below `root` without accessing anything outside: feedback to a submission must not
/// depend on the grader's files.
pub fn resolve(root: &Path, path: &Path) -> Result<PathBuf, Unresolved> {
    let mut found = root.to_owned();
    let mut links = 0;
    let parts = |path: &Path| path.components().rev().map(|part| part.as_os_str().to_owned()).collect();
    let mut rest: Vec<OsString> = parts(path);
    while let Some(part) = rest.pop() {
        match Path::new(&part).components().next() {
            Some(Component::Normal(name)) => found.push(name),
            Some(Component::ParentDir) if found != root => {
                found.pop();
                continue;
            }
            Some(Component::CurDir) | None => continue,
            Some(_) => return Err(Unresolved::Outside),
        }
        if found.symlink_metadata().map_err(|_| Unresolved::Nothing)?.is_symlink() {
            links += 1;
            let target = fs::read_link(&found).ok().filter(|_| links <= MOST_LINKS);
            rest.extend::<Vec<_>>(parts(&target.ok_or(Unresolved::Nothing)?));
            found.pop();
        }
    }
    Ok(found)
}

/// Makes words that name existing files or folders in `bases` absolute, also after `=` in an option, because nodes start
/// in a directory of their own. A word must contain `/` or `.`, so that a folder called `A` does not change `--id A`.
/// Files in the node's working directory, as `finds` tells, remain relative; so do `.` and `..`.
pub fn absolute_words(argv: &mut [String], bases: &[&Path], finds: impl Fn(&str) -> bool) {
    absolute_words_if(argv, bases, finds, Path::exists);
}

/// The same, where `exists` tells which paths there will be.
pub fn absolute_words_if(
    argv: &mut [String],
    bases: &[&Path],
    finds: impl Fn(&str) -> bool,
    exists: impl Fn(&Path) -> bool,
) {
    for (index, word) in argv.iter_mut().enumerate() {
        let at = if word.starts_with('-') { word.find('=').map_or(word.len(), |at| at + 1) } else { 0 };
        let (option, name) = word.split_at(at);
        let is_path = name.contains('/') || (index > 0 && name.contains('.'));
        if name.starts_with('/') || !is_path || name == "." || name == ".." || name.starts_with(OWN_FILE) {
            continue;
        }
        if finds(name) {
            continue;
        }
        let found = bases.iter().map(|base| base.join(name)).find(|candidate| exists(candidate));
        if let Some(absolute) = found.and_then(|found| std::path::absolute(found).ok())
            && let Some(text) = absolute.to_str()
        {
            *word = format!("{option}{text}");
        }
    }
}

fn near_file(candidates: &[PathBuf]) -> Option<String> {
    candidates.iter().find_map(|candidate| {
        if candidate.is_symlink() {
            return Some("it is a link to something that is not there".to_owned());
        }
        let wrong = candidate.file_name()?.to_str()?;
        let names = names_in(candidate.parent()?);
        let near = nearest(wrong, names.iter().map(String::as_str))?;
        Some(format!("did you mean `{near}`?"))
    })
}

fn names_in(folder: &Path) -> Vec<String> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut names: Vec<String> = entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
    names.sort();
    names
}

fn is_executable(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|meta| meta.is_file() && meta.permissions().mode() & 0o111 != 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn folder() -> tempfile::TempDir {
        let folder = tempfile::tempdir().unwrap();
        for (name, mode) in [("pythong", 0o755), ("notes.txt", 0o644), ("node.py", 0o644)] {
            let file = folder.path().join(name);
            fs::write(&file, "").unwrap();
            fs::set_permissions(&file, fs::Permissions::from_mode(mode)).unwrap();
        }
        folder
    }

    #[test]
    fn programs_are_found_or_a_similar_name_is_suggested() {
        let folder = folder();
        let path = Some(folder.path().as_os_str());
        let here = [folder.path()];
        assert!(find_command("pythong", &[], path).is_ok());
        assert!(find_command("./pythong", &here, path).is_ok());
        let error = find_command("pyhtong", &[], path).unwrap_err();
        assert_eq!(error.message, "there is no program pyhtong in PATH");
        assert_eq!(error.hint.as_deref(), Some("did you mean `pythong`?"));
        assert_eq!(
            find_command("./notes.txt", &here, path).unwrap_err().message,
            "./notes.txt is not executable"
        );
        assert_eq!(
            find_command("node.py", &here, path).unwrap_err().hint.as_deref(),
            Some("did you mean `./node.py`?")
        );
        assert!(find_command("pythong", &[], None).is_err());
    }

    #[test]
    fn scripts_must_exist() {
        let folder = folder();
        let argv = |script: &str| vec!["/usr/bin/python3.12".to_owned(), script.to_owned()];
        let none = |_: &str| false;
        assert!(check_script(&argv("node.py"), &[folder.path()], none).is_ok());
        assert!(check_script(&argv("nod.py"), &[folder.path()], |name| name == "nod.py").is_ok());
        let error = check_script(&argv("nod.py"), &[folder.path()], none).unwrap_err();
        assert_eq!(error.hint.as_deref(), Some("did you mean `node.py`?"));
        assert!(check_script(&argv("-m"), &[folder.path()], none).is_ok());
    }

    #[test]
    fn a_program_of_the_user_is_no_interpreter_for_its_name() {
        let is_taken = |words: [&str; 2]| check_script(&words.map(String::from), &[], |_| false).is_ok();
        assert!(is_taken(["./node", "fast"]) && is_taken(["/go/bin/node2", "127.0.0.1"]));
        assert!(!is_taken(["node", "server"]) && !is_taken(["/usr/bin/node", "server.js"]));
    }

    #[test]
    fn only_words_that_name_files_become_absolute() {
        let folder = folder();
        let mut argv =
            ["pythong", "node.py", "--port", "8000", "missing.py", "./notes.txt"].map(String::from);
        let mut own = argv.clone();
        absolute_words(&mut own, &[folder.path()], |name| folder.path().join(name).exists());
        assert_eq!(own, argv, "a copied file is found in the copy");
        absolute_words(&mut argv, &[folder.path()], |_| false);
        assert_eq!(argv[0], "pythong");
        assert!(Path::new(&argv[1]).is_absolute());
        assert_eq!(argv[4], "missing.py");
        assert!(Path::new(&argv[5]).is_absolute());
    }

    /// Otherwise a submission would find out which files only the grader may read.
    #[test]
    fn what_a_link_leads_to_outside_makes_no_difference() {
        let (top, folder) = (tempfile::tempdir().unwrap(), folder());
        let own = folder.path();
        fs::create_dir(top.path().join("folder")).unwrap();
        fs::write(top.path().join("file"), "").unwrap();
        for leads in ["folder", "file", "nothing"] {
            std::os::unix::fs::symlink(top.path().join(leads), own.join(leads)).unwrap();
            let word = format!("{OWN_FILE}{leads}");
            assert!(find_command(&word, &[own], None).is_ok(), "{leads}");
            let argv = ["sh".to_owned(), word];
            assert!(check_script(&argv, &[own], |_| false).is_ok(), "{leads}");
        }
        assert!(find_command("././none", &[own], None).is_err());
    }

    #[test]
    fn links_are_resolved_without_a_look_outside() {
        use Unresolved::{Nothing, Outside};
        let top = tempfile::tempdir().unwrap();
        let root = top.path().join("root");
        fs::create_dir_all(root.join("lib/deep")).unwrap();
        fs::create_dir(top.path().join("secret")).unwrap();
        fs::write(root.join("lib/file"), "").unwrap();
        for (link, to) in [
            ("lib/deep/up", "../file"),
            ("here", "."),
            ("circle", "circle"),
            ("absolute", "/"),
            ("back", "../secret/../root/lib/file"),
            ("gone", "../nothing/../root/lib/file"),
        ] {
            std::os::unix::fs::symlink(to, root.join(link)).unwrap();
        }
        let found = |path: &str| resolve(&root, Path::new(path));
        for path in ["lib/file", "./here/here/lib/deep/../file", "here/lib/deep/up"] {
            assert_eq!(found(path), Ok(root.join("lib/file")), "{path}");
        }
        assert_eq!((found("circle"), found("lib/none")), (Err(Nothing), Err(Nothing)));
        for path in ["absolute", "back", "gone", "here/here/../..", "..", "/"] {
            assert_eq!(found(path), Err(Outside), "{path}");
        }
    }
}
