//! Determines which files a program needs, and which are private.

use std::fs;
use std::io;
use std::os::unix::fs::{PermissionsExt as _, lchown};
use std::path::{Path, PathBuf};

/// Top-level directories for programs and their files. All others contain user data.
const OF_THE_SYSTEM: [&str; 15] = [
    "bin", "dev", "etc", "gnu", "lib", "lib32", "lib64", "libx32", "nix", "opt", "proc", "sbin", "snap",
    "sys", "usr",
];

/// Directories in a home that contain programs as well as keys and tokens.
const MIXED: [&str; 2] = [".local", ".cargo"];

/// Directories with user data: homes, temporary files, mounts and files of services.
pub fn private() -> Vec<PathBuf> {
    let is_private = |entry: &fs::DirEntry| {
        // Some distributions store programs below /run.
        let is_system = OF_THE_SYSTEM.iter().any(|name| entry.file_name() == *name)
            || entry.file_name() == "run" && Path::new("/run/current-system").exists();
        !is_system && entry.file_type().is_ok_and(|kind| kind.is_dir())
    };
    let entries = fs::read_dir("/").into_iter().flatten().flatten();
    let mut found: Vec<PathBuf> = entries.filter(is_private).map(|entry| entry.path()).collect();
    // Terminals of this machine's users: reading them reveals what is typed.
    found.push("/dev/pts".into());
    found.sort();
    found
}

/// Paths that a command needs to run: the programs in PATH, and the files named in its arguments and
/// environment; those in arguments with their directory, as programs load modules from there. Excludes homes and their
/// parents, and targets of links in its `own` directories. `another_user`: it will run as a different user.
///
/// # Errors
/// A path named by the caller is not readable for other users.
pub fn needed<'a>(
    argv: &'a [String],
    env: impl Iterator<Item = &'a str>,
    own: &[&Path],
    another_user: bool,
) -> io::Result<Vec<(PathBuf, PathBuf)>> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let folders: Vec<PathBuf> = std::env::split_paths(&path).filter(|folder| folder.is_absolute()).collect();
    let program = argv.first().filter(|program| !program.contains('/'));
    let found = program
        .and_then(|program| folders.iter().map(|folder| folder.join(program)).find(|path| path.is_file()));
    // The names of its own directories may contain separators, and a part of such a path may be somebody else's directory.
    let without_own =
        |text: &str| own.iter().fold(text.to_owned(), |text, own| text.replace(&*own.to_string_lossy(), "."));
    let paths = |text: &str| -> Vec<PathBuf> {
        let text = without_own(text);
        let words = text.split(['=', ',', ':', ' ']);
        words.filter(|word| word.starts_with('/')).map(PathBuf::from).collect()
    };
    let of_command = argv.iter().flat_map(|text| paths(text)).chain(found);
    let of_command = of_command.flat_map(|path| with_surroundings(&path));
    let mut needed = resolve_links(of_command.chain(env.flat_map(paths).flat_map(named_alone)));
    let private = private();
    let closed = |source: &Path| if another_user { closed(source, &private) } else { None };
    if let Some(closed) = needed.iter().find_map(|(source, _)| closed(source)) {
        let why = format!("other users run it, and cannot read {}: `chmod o+rX` lets them", closed.display());
        return Err(io::Error::new(io::ErrorKind::PermissionDenied, why));
    }
    let mut programs: Vec<PathBuf> = folders.iter().flat_map(|folder| installed(folder)).collect();
    if folders.iter().any(|folder| folder.join("rustup").is_file()) {
        programs.extend(of_rustup());
    }
    // These were not requested explicitly, so unreadable ones are skipped silently.
    needed.extend(
        resolve_links(programs.into_iter()).into_iter().filter(|(source, _)| closed(source).is_none()),
    );
    needed.sort_by(|one, other| one.1.cmp(&other.1));
    needed.dedup();
    Ok(needed)
}

/// Pairs each path with its target, excluding homes and common temporary directories.
fn resolve_links(places: impl Iterator<Item = PathBuf>) -> Vec<(PathBuf, PathBuf)> {
    let resolve_links = places.filter_map(|place| Some((place.canonicalize().ok()?, place)));
    let is_common =
        |path: &Path| ["/tmp", "/var/tmp", "/dev/shm"].iter().any(|common| path == Path::new(common));
    resolve_links.filter(|(source, _)| !holds_a_home(source) && !is_common(source)).collect()
}

/// A path, its target, and the directories that belong to it.
fn with_surroundings(path: &Path) -> Vec<PathBuf> {
    let Ok(resolve_links) = path.canonicalize() else { return Vec::new() };
    let mut places = vec![path.to_owned(), resolve_links];
    for file in places.clone().iter().filter(|path| path.is_file()) {
        places.extend(file.parent().into_iter().flat_map(installed));
    }
    places
}

/// A path in the environment. What is beside a file may be private, unless it is a directory of programs.
fn named_alone(path: PathBuf) -> Vec<PathBuf> {
    match path.parent() {
        Some(folder) if folder.ends_with("bin") => with_surroundings(&path),
        _ => path.canonicalize().into_iter().chain([path]).collect(),
    }
}

/// A directory of programs and what they need: the modules of an interpreter are next to its `bin`, and the
/// programs that a version manager starts are next to its `shims`.
fn installed(folder: &Path) -> Vec<PathBuf> {
    let prefix = folder.parent().unwrap_or(folder);
    let lib = prefix.join("lib");
    let more = match () {
        () if folder.ends_with("shims") => prefix.to_owned(),
        () if !folder.ends_with("bin") || !lib.is_dir() => return vec![folder.to_owned()],
        () if MIXED.iter().any(|name| prefix.ends_with(name)) => lib,
        () => prefix.to_owned(),
    };
    vec![folder.to_owned(), more]
}

/// Toolchains and downloaded crates, but not the tokens stored next to them.
fn of_rustup() -> [PathBuf; 4] {
    let home = std::env::var_os("HOME").map(PathBuf::from).unwrap_or_default();
    let folder =
        |name: &str, usual: &str| std::env::var_os(name).map_or_else(|| home.join(usual), PathBuf::from);
    let cargo = folder("CARGO_HOME", ".cargo");
    [folder("RUSTUP_HOME", ".rustup"), cargo.join("registry"), cargo.join("git"), cargo.join("config.toml")]
}

/// Whether it is a home or contains one.
fn holds_a_home(path: &Path) -> bool {
    let home = std::env::var_os("HOME").and_then(|home| PathBuf::from(home).canonicalize().ok());
    let is_home =
        path == Path::new("/root") || path.parent().is_none_or(|parent| parent == Path::new("/home"));
    is_home || path == Path::new("/home") || home.is_some_and(|home| home.starts_with(path))
}

/// Changes the owner of a directory and everything below it. Does not follow links.
pub fn chown_all(directory: &Path, user: u32) -> io::Result<()> {
    let mut open = vec![directory.to_owned()];
    while let Some(path) = open.pop() {
        lchown(&path, Some(user), Some(user))?;
        if path.symlink_metadata()?.is_dir() {
            for entry in fs::read_dir(path)? {
                open.push(entry?.path());
            }
        }
    }
    Ok(())
}

/// The path that makes `source` unreadable for other users, if any. Unlike [`closed_to_others`], ignores
/// private parent directories, as these are recreated for them.
fn closed(source: &Path, private: &[PathBuf]) -> Option<PathBuf> {
    let is_private = private.iter().any(|top| source.starts_with(top));
    if is_private {
        Some(source).filter(|path| !is_open(path)).map(Path::to_owned)
    } else {
        closed_to_others(source)
    }
}

/// The path that keeps users other than its owner and group from accessing `path`, if any: the file itself if
/// it is not readable, or a directory on its path that cannot be entered.
pub fn closed_to_others(path: &Path) -> Option<PathBuf> {
    path.ancestors().find(|path| !path.as_os_str().is_empty() && !is_open(path)).map(Path::to_owned)
}

/// The directories on a path that users other than their owner and group cannot enter, outermost first. Where these are
/// hidden, others find open ones in their place.
pub fn closed_parents(path: &Path) -> Vec<PathBuf> {
    let parents = path.ancestors().skip(1).filter(|parent| parent.parent().is_some());
    let mut closed: Vec<_> = parents.filter(|parent| !is_open(parent)).map(Path::to_owned).collect();
    closed.reverse();
    closed
}

fn is_open(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|about| {
        let needed = if about.is_dir() { 0o001 } else { 0o004 };
        about.permissions().mode() & needed != 0
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_named_is_shown() {
        let root = tempfile::tempdir().unwrap();
        let (others, course) = (root.path().join("ann"), root.path().join("course"));
        for name in ["ann +,b/nodes/A", "ann", "course"] {
            fs::create_dir_all(root.path().join(name)).unwrap();
        }
        fs::write(root.path().join("tool"), "").unwrap();
        let own = root.path().join("ann +,b/nodes/A");
        let argv = ["sh", "--data", &format!("{}/data", own.display())].map(str::to_owned);
        let tool = root.path().join("tool");
        let env = format!("{}:{}:{}", own.display(), course.display(), tool.display());
        let needed = needed(&argv, [env.as_str()].into_iter(), &[&own], false).unwrap();
        let sees = |path: &Path| needed.iter().any(|(source, _)| source.starts_with(path));
        assert!(sees(&course) && sees(&tool) && !sees(&others), "{needed:?}");
        assert!(
            !needed.iter().any(|(source, _)| source == root.path()),
            "the tool is shown alone: {needed:?}"
        );
    }
}
