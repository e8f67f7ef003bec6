//! What a build depends on, so that it is left out while none of that changes.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::hash::{Hash as _, Hasher};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::LazyLock;

use regex::{Captures, Regex};

use crate::Build;
use crate::tool::read_text;

/// Adds the name, length, mode and times of the Dockerfile and of each file of the context to `hasher`.
pub(crate) fn stamp(build: &Build, hasher: &mut impl Hasher) -> io::Result<()> {
    stamp_file(&build.file().metadata()?, hasher);
    let ignored = ignored(&read_text(&build.context.join(".dockerignore")).unwrap_or_default());
    let mut folders = vec![build.context.clone()];
    while let Some(folder) = folders.pop() {
        // The engine may not need what this user cannot read, and says so if it does.
        let mut entries: Vec<_> = fs::read_dir(&folder).into_iter().flatten().flatten().collect();
        entries.sort_by_key(fs::DirEntry::file_name);
        for entry in entries {
            let path = entry.path();
            let name = path.strip_prefix(&build.context).unwrap_or(&path);
            let Ok(about) = entry.metadata() else { continue };
            if name == Path::new(".git") || name.to_str().is_some_and(|name| ignored.contains(name)) {
                continue;
            }
            if !about.is_dir() {
                name.hash(hasher);
                stamp_file(&about, hasher);
            } else if !holds_results(&path) {
                folders.push(path);
            }
        }
    }
    Ok(())
}

/// The time of the last change of the inode cannot be set back, as that of the content can.
pub(crate) fn stamp_file(about: &fs::Metadata, hasher: &mut impl Hasher) {
    (about.len(), about.mode(), about.ino(), about.ctime(), about.ctime_nsec()).hash(hasher);
}

/// Whether the harness has written this folder. Each run adds to it, usually within the context.
fn holds_results(folder: &Path) -> bool {
    let latest = fs::read_link(folder.join("latest"));
    latest.is_ok_and(|run| run.to_string_lossy().contains("-seed")) || folder.join("hunt.jsonl").exists()
}

/// The paths that a `.dockerignore` certainly excludes. What patterns exclude only causes a needless build.
fn ignored(text: &str) -> BTreeSet<String> {
    let lines = || text.lines().map(str::trim);
    if lines().any(|line| line.starts_with('!')) {
        return BTreeSet::new();
    }
    lines().filter(|line| !line.starts_with('#')).map(|line| line.trim_matches('/').to_owned()).collect()
}

/// The images that `build` builds on. One keeps its `$` if a variable is spelled in a way that is not understood here.
pub fn bases(build: &Build) -> Vec<String> {
    bases_in(&read_text(&build.file()).unwrap_or_default(), &build.args)
}

/// The images after `FROM` and `--from=`, without the Dockerfile's own stages. `given`: the values of its `ARG`s.
fn bases_in(dockerfile: &str, given: &BTreeMap<String, String>) -> Vec<String> {
    let (mut bases, mut stages, mut values) = (Vec::new(), vec!["scratch".to_owned()], given.clone());
    for line in dockerfile.trim_start_matches('\u{feff}').replace("\r\n", "\n").replace("\\\n", "").lines() {
        let words: Vec<&str> = line.split_whitespace().collect();
        let Some((instruction, rest)) = words.split_first() else { continue };
        let plain: Vec<&str> = rest.iter().copied().filter(|word| !word.starts_with("--")).collect();
        let (base, stage) = match instruction.to_ascii_uppercase().as_str() {
            "FROM" => (plain.first().copied(), plain.get(2)),
            "COPY" => (rest.iter().find_map(|word| word.strip_prefix("--from=")), None),
            "ARG" => {
                for (name, default) in rest.iter().filter_map(|word| word.split_once('=')) {
                    let default = expanded(default.trim_matches(['"', '\'']), &values);
                    values.entry(name.to_owned()).or_insert(default);
                }
                continue;
            }
            _ => continue,
        };
        let is_image = |base: &String| !stages.contains(&base.to_lowercase()) && base.parse::<u32>().is_err();
        bases.extend(
            base.map(|base| expanded(base, &values)).filter(|base| is_image(base) && !bases.contains(base)),
        );
        stages.extend(stage.map(|stage| stage.to_lowercase()));
    }
    bases
}

/// `text` with the values of `$NAME`, `${NAME}` and `${NAME:-DEFAULT}`.
fn expanded(text: &str, values: &BTreeMap<String, String>) -> String {
    static VARIABLE: LazyLock<Regex> = LazyLock::new(|| {
        // The pattern is constant and valid.
        Regex::new(r"\$(\w+)|\$\{(\w+)(?::?-([^}]*))?\}").expect("a valid pattern")
    });
    let value = |found: &Captures<'_>| {
        let own = found.get(1).or(found.get(2)).and_then(|name| values.get(name.as_str()));
        let default = found.get(3).map_or("", |default| default.as_str());
        own.filter(|own| !own.is_empty()).map_or(default, String::as_str).to_owned()
    };
    VARIABLE.replace_all(text, value).into_owned()
}

#[cfg(test)]
mod tests {
    use std::hash::DefaultHasher;

    use super::*;

    #[test]
    fn stages_are_no_base_images() {
        let text = "FROM --platform=linux/amd64 golang:1.22 AS Build\r\nfrom scratch\nCOPY --from=build /a /a\n\
                    COPY --from=0 /a /a\nCOPY --from=tools:1 /b /b\nARG OS=debian BASE=x\nARG OWN=\"${OS}:${TAG:-12}\"\n\
                    FROM $BASE\nFROM \\\n $OWN\nFROM ${OS:+odd}\nFROM golang:1.22";
        let given = BTreeMap::from([("BASE".to_owned(), "given".to_owned())]);
        assert_eq!(bases_in(text, &given), ["golang:1.22", "tools:1", "given", "debian:12", "${OS:+odd}"]);
    }

    #[test]
    fn a_change_of_the_sources_is_noticed_and_a_further_run_is_not() {
        let folder = tempfile::tempdir().unwrap();
        let build = Build { context: folder.path().to_owned(), ..Build::default() };
        let write = |name: &str, text: &str| {
            let path = folder.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        };
        let stamped = || {
            let mut hasher = DefaultHasher::new();
            stamp(&build, &mut hasher).unwrap();
            hasher.finish()
        };
        write("Dockerfile", "FROM scratch");
        write(".dockerignore", "/target/\n");
        write("results/store.go", "a package of the user");
        let first = stamped();
        write("target/big", "");
        write("results/outage/1-seed1/history.jsonl", "");
        std::os::unix::fs::symlink("1-seed1", folder.path().join("results/outage/latest")).unwrap();
        assert_eq!(stamped(), first);
        write("results/store.go", "mended");
        assert_ne!(stamped(), first);
    }
}
