//! Finds the folder with the program among the files of a submission.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs;
use std::path::{Component, Path, PathBuf};
use std::sync::LazyLock;

use regex::Regex;

use super::rubric::{DIR, RubricItem, SubmissionRules};
use workload::{OWN_FILE, Overrides};

/// Folders with other people's code, which may well have a `node.py` or a `Makefile`.
const VENDORED: [&str; 3] = ["node_modules", "site-packages", "__pycache__"];
/// Build tools, and the file that each expects in its working directory.
const MANIFESTS: [(&str, &str); 5] = [
    ("make", "Makefile"),
    ("cargo", "Cargo.toml"),
    ("go", "go.mod"),
    ("npm", "package.json"),
    ("mvn", "pom.xml"),
];
const DOCUMENTS: [&str; 9] = ["pdf", "doc", "docx", "odt", "rtf", "html", "png", "jpg", "jpeg"];

/// What platforms, browsers and Notepad add to a name: `node-1.py`, `node (2).py`, `node.py.txt`.
static ADDED: LazyLock<Regex> = LazyLock::new(|| {
    // The pattern is constant and valid.
    Regex::new(r"^(.+?)(?:-\d{1,2}| ?\(\d+\))?(\.[^.]+)?(?:\.txt)?$").expect("a valid pattern")
});

/// A folder that has some of the wanted files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Candidate {
    pub folder: PathBuf,
    /// For each wanted file that it has, the files that may be meant.
    pub found: BTreeMap<PathBuf, Vec<PathBuf>>,
}

/// The files by which the program's folder is recognised: the required ones, or else those that the commands name.
pub(super) fn landmarks(rules: &SubmissionRules) -> Vec<PathBuf> {
    let of_compose = rules.compose.as_ref().map(|compose| match &compose.file {
        Some(file) => vec![file.clone()],
        None => images::compose::NAMES.map(str::to_owned).into(),
    });
    let names = match &rules.build {
        _ if !rules.requires.is_empty() => rules.requires.clone(),
        _ if of_compose.is_some() => of_compose.unwrap_or_default(),
        // What the nodes' command names may not exist before the build.
        Some(build) => {
            let words = shell_words::split(build).unwrap_or_default();
            let manifest =
                MANIFESTS.iter().find(|(tool, _)| words.first().is_some_and(|first| first == tool));
            let files = words.iter().filter(|word| word.contains('.')).cloned();
            manifest.map(|(_, file)| (*file).to_owned()).into_iter().chain(files).collect()
        }
        None => {
            let words = commands(rules).flat_map(|command| shell_words::split(&command).unwrap_or_default());
            words.filter_map(|word| Some(word.split_once(OWN_FILE)?.1.to_owned())).collect()
        }
    };
    histories::sorted(names.iter().filter_map(|name| relative(name)))
}

/// A path without `./`; `None`: it does not stay inside a folder.
pub(super) fn relative(name: &str) -> Option<PathBuf> {
    let path: PathBuf = Path::new(name).components().filter(|part| *part != Component::CurDir).collect();
    let is_inside = path.components().all(|part| matches!(part, Component::Normal(_)));
    (is_inside && path.file_name().is_some()).then_some(path)
}

/// Whether a file is in a hidden folder, such as `.git`, or among installed packages.
pub(super) fn is_foreign(file: &Path) -> bool {
    let is_hidden = |folder: &OsStr| {
        folder.as_encoded_bytes().starts_with(b".") && !super::unpack::is_archive(Path::new(folder))
    };
    let mut folders = file.parent().into_iter().flatten();
    folders.any(|folder| is_hidden(folder) || VENDORED.iter().any(|name| folder == *name))
}

/// Whether a file is a report or a picture, which students put beside their code.
pub(super) fn is_document(file: &Path) -> bool {
    file.extension()
        .is_some_and(|extension| DOCUMENTS.iter().any(|known| extension.eq_ignore_ascii_case(known)))
}

/// Whether a file is meant to be read by people, so that the program does not depend on its place.
pub(super) fn is_prose(file: &Path) -> bool {
    let name = plain_name(file);
    is_document(file) || name.starts_with("readme") || name.ends_with(".md")
}

/// The name of a file in lower case and without additions.
pub(super) fn plain_name(file: &Path) -> String {
    ADDED.replace(&file.file_name().unwrap_or_default().to_string_lossy().to_lowercase(), "$1$2").into_owned()
}

/// The folders that fit best: those with the most `wanted` files other than prose, then with the most under their exact names. A folder
/// inside another one that fits as well is left out, as it holds a backup or an example.
pub(super) fn candidates(files: &[PathBuf], wanted: &[PathBuf]) -> Vec<Candidate> {
    let names: Vec<String> = wanted.iter().map(|wanted| plain_name(wanted)).collect();
    let mut folders: BTreeMap<&Path, BTreeMap<PathBuf, Vec<PathBuf>>> = BTreeMap::new();
    for file in files {
        let name = plain_name(file);
        for (wanted, _) in wanted.iter().zip(&names).filter(|(_, plain)| **plain == name) {
            let Some(folder) = file.ancestors().nth(wanted.components().count()) else { continue };
            let place = folder.join(wanted);
            if place.parent() == file.parent() && !is_foreign(&folder.join("file")) {
                let found = folders.entry(folder).or_default().entry(wanted.clone()).or_default();
                match *file == place {
                    true => *found = vec![place],
                    false if found.contains(&place) => {}
                    false => found.push(file.clone()),
                }
            }
        }
    }
    let all = folders.into_iter().map(|(folder, found)| Candidate { folder: folder.to_owned(), found });
    let mut all: Vec<Candidate> = all.collect();
    let rank = |one: &Candidate| {
        let exact = one.found.iter().filter(|(wanted, files)| files.contains(&one.folder.join(wanted)));
        let code = one.found.keys().filter(|wanted| !is_prose(wanted));
        Reverse((code.count(), one.found.len(), exact.count()))
    };
    let best = all.iter().map(rank).min();
    all.retain(|one| Some(rank(one)) == best);
    // They are sorted by path, so those inside a folder follow it.
    all.dedup_by(|inner, outer| inner.folder.starts_with(&outer.folder));
    all
}

/// The only folder in `folder`, if there is nothing but documents beside it; otherwise `folder` itself.
pub(super) fn without_wrapper(folder: &Path) -> PathBuf {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    match entries.filter(|path| !is_document(path)).collect::<Vec<_>>().as_slice() {
        // Does not follow a link.
        [only] if only.symlink_metadata().is_ok_and(|about| about.is_dir()) => only.clone(),
        _ => folder.to_owned(),
    }
}

/// The command that starts a node, to be run in the node's own copy of the submission's folder.
pub fn node_command(rules: &SubmissionRules) -> String {
    in_own_copy(&rules.node)
}

/// The same for `node` and all further programs.
pub(super) fn commands(rules: &SubmissionRules) -> impl Iterator<Item = String> {
    std::iter::once(&rules.node).chain(rules.programs.values()).map(|command| in_own_copy(command))
}

/// How the rules and the item change the item's workload. Its own variables come last, so that it can replace a program.
pub(super) fn overrides(rules: &SubmissionRules, item: &RubricItem) -> Overrides {
    let used = rules.programs.iter().filter(|(name, _)| item.programs.contains(name));
    let programs = used.map(|(name, command)| format!("{name}={}", in_own_copy(command)));
    Overrides {
        node: rules.compose.is_none().then(|| node_command(rules)),
        vars: programs.chain(item.vars.clone()).collect(),
        sets: [&rules.limits[..], &item.set].concat(),
        ..Overrides::default()
    }
}

fn in_own_copy(command: &str) -> String {
    command.replace(&format!("{DIR}/"), OWN_FILE).replace(DIR, ".")
}
