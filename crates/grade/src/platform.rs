//! Recognises the names that learning platforms give to the files of a download.
//!
//! | platform | an entry of the download |
//! |---|---|
//! | Canvas | `leeann_LATE_1001_5001_node-1.py`: name, user's id, file's id, and the file's name, numbered if it was used before |
//! | Canvas, anonymous | `LATE_anon_x7Kp2_5001_node.py` |
//! | Moodle | `Ann Lee_301_assignsubmission_file_`: a folder, or the prefix of a file |
//! | Blackboard | `Lab 2_alee_attempt_2026-01-31-23-59-00_node.py`, and a receipt that ends in `-00.txt` |
//! | Gradescope | `submission_1234`: a folder, whose authors are in `submission_metadata.yml` |

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use regex::Regex;

use super::submission::{Submission, Upload};
use super::{tree, unpack};

const GRADESCOPE: &str = "submission_metadata.yml";

fn pattern(text: &str) -> Regex {
    // Only called with the constant patterns below.
    Regex::new(text).expect("a valid pattern")
}

static CANVAS: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"^(?:(?:LATE_)?(anon_[[:alnum:]]{5})|(.+?)_(?:(?i:late)_)?(\d+))_(?:([1-9]\d{2,18})_(.+)|((?:text|link)\.html))$",
    )
});
/// Canvas numbers the first few repeated uploads of a name, and gives the later ones a UUID.
static CANVAS_NUMBER: LazyLock<Regex> = LazyLock::new(|| {
    pattern(r"^(.+?)-(?:\d{1,2}|[[:xdigit:]]{8}(?:-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12})(\.[^.]+)?$")
});
static MOODLE: LazyLock<Regex> = LazyLock::new(|| pattern(r"^(.+?)_+assignsubmission_([a-z]+)_?(.*)$"));
static BLACKBOARD: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"^(.+?)_attempt_(\d{4}(?:-\d\d){5})(?:_(.+)|\.txt)$"));

fn name_of(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

/// Whether a platform gave this entry its name.
pub(super) fn has_named(path: &Path) -> bool {
    let name = name_of(path);
    name == GRADESCOPE
        || MOODLE.is_match(&name)
        || BLACKBOARD.is_match(&name)
        || path.is_file() && CANVAS.is_match(&name)
}

/// Whether a folder has the submissions of several students, as a platform names them.
pub(super) fn is_class(folder: &Path) -> bool {
    let entries = folder.read_dir().into_iter().flatten().flatten().map(|entry| entry.path());
    take_submissions(&mut entries.collect()).len() > 1
}

/// Removes the entries that a platform has named from `entries`, and returns one submission for each student.
pub(super) fn take_submissions(entries: &mut Vec<PathBuf>) -> Vec<Submission> {
    [gradescope(entries), moodle(entries), blackboard(entries), canvas(entries)].concat()
}

/// Removes the entries for which `read` returns a student, and groups the results by student.
fn take<T>(
    entries: &mut Vec<PathBuf>,
    read: impl Fn(&Path) -> Option<(String, T)>,
) -> BTreeMap<String, Vec<T>> {
    let mut students: BTreeMap<String, Vec<T>> = BTreeMap::new();
    entries.retain(|path| {
        read(path).map(|(student, one)| students.entry(student).or_default().push(one)).is_none()
    });
    students
}

/// `name` is the part of the entry's name that the student chose.
fn upload(path: &Path, name: &str) -> Upload {
    match name {
        "" | "." | ".." => Upload::at(path),
        name => Upload { path: path.to_owned(), name: name.into() },
    }
}

fn moodle(entries: &mut Vec<PathBuf>) -> Vec<Submission> {
    let students = take(entries, |path| {
        let name = name_of(path);
        let parts = MOODLE.captures(&name)?;
        let own = if parts[3].is_empty() { &parts[2] } else { &parts[3] };
        Some((parts[1].to_owned(), upload(path, own)))
    });
    students
        .into_iter()
        .map(|(name, uploads)| Submission { name, uploads, ..Submission::default() })
        .collect()
}

fn blackboard(entries: &mut Vec<PathBuf>) -> Vec<Submission> {
    let students = take(entries, |path| {
        let name = name_of(path);
        let parts = BLACKBOARD.captures(&name)?;
        let file = parts.get(3).map(|own| (parts[2].to_owned(), upload(path, own.as_str())));
        Some((parts[1].to_owned(), file))
    });
    let submission = |(prefix, files): (String, Vec<Option<(String, Upload)>>)| {
        let attempts = histories::sorted(files.iter().flatten().map(|(time, _)| time.clone()));
        let last = attempts.last();
        let uploads = files.into_iter().flatten().filter(|(time, _)| Some(time) == last);
        let assumed = last.filter(|_| attempts.len() > 1).map(|last| {
            format!("Of {} attempts with files, the last one ({last}) was graded.", attempts.len())
        });
        // The title and the user's name may both contain `_`. Cutting at the first never loses a part of the latter.
        let name = prefix.split_once('_').map_or(&*prefix, |(_, user)| user).to_owned();
        Submission {
            name,
            uploads: uploads.map(|(_, file)| file).collect(),
            assumed: Vec::from_iter(assumed),
            node: None,
        }
    };
    students.into_iter().map(submission).collect()
}

fn canvas(entries: &mut Vec<PathBuf>) -> Vec<Submission> {
    let all = entries.clone();
    let students = take(entries, |path| {
        let name = name_of(path);
        let parts = CANVAS.captures(&name).filter(|_| !path.is_dir())?;
        let id: u64 = parts.get(4).and_then(|id| id.as_str().parse().ok()).unwrap_or_default();
        let own = parts.get(5).or(parts.get(6))?.as_str();
        let student = Vec::from_iter((1..=3).filter_map(|part| Some(parts.get(part)?.as_str())));
        Some((student.join("_"), (id, upload(path, own))))
    });
    // A course's own scheme, as in `cs101_2026_1001_ann.zip`, looks like one student who uploaded every archive.
    let archives = students.values().flatten().filter(|(_, file)| unpack::is_archive(&file.path));
    if students.len() == 1 && archives.count() > 1 {
        *entries = all;
        return Vec::new();
    }
    students.into_iter().map(|(name, files)| of_canvas(name, files)).collect()
}

/// Restores the names of a student's files, which are given with their ids.
fn of_canvas(name: String, mut files: Vec<(u64, Upload)>) -> Submission {
    files.sort();
    let mut by_name: BTreeMap<String, Vec<Upload>> = BTreeMap::new();
    for (_, file) in files {
        let original = CANVAS_NUMBER.replace(&file.name.to_string_lossy(), "$1$2").into_owned();
        by_name.entry(original).or_default().push(file);
    }
    let mut submission = Submission { name, ..Submission::default() };
    for (original, mut files) in by_name {
        // `data-1.txt` and `data-2.txt` are more likely two files than two versions of one.
        let are_versions = files.iter().any(|file| file.name == *original || unpack::is_archive(&file.path));
        if files.len() > 1 && !are_versions {
            submission.uploads.append(&mut files);
        }
        let Some(last) = files.pop() else { continue };
        let shown = last.name.to_string_lossy();
        if !files.is_empty() {
            submission
                .assumed
                .push(format!("Of {} uploads of {original}, the last one was graded.", files.len() + 1));
        } else if shown != original {
            submission
                .assumed
                .push(format!("{shown} was taken as {original}: Canvas numbers a repeated upload."));
        }
        submission.uploads.push(upload(&last.path, &original));
    }
    submission
}

fn gradescope(entries: &mut Vec<PathBuf>) -> Vec<Submission> {
    let Some(at) = entries.iter().position(|path| path.ends_with(GRADESCOPE)) else { return Vec::new() };
    let authors = authors(&entries.remove(at));
    entries.retain(|path| !path.ends_with("submission_metadata.csv"));
    let mut folders = take(entries, |path| {
        Some(name_of(path)).filter(|name| authors.contains_key(name)).map(|name| (name, Upload::at(path)))
    });
    let submission = |(folder, names): (&String, &Vec<String>)| Submission {
        name: if names.is_empty() { folder.clone() } else { format!("{folder} ({})", names.join(" + ")) },
        uploads: folders.remove(folder).unwrap_or_default(),
        ..Submission::default()
    };
    authors.iter().map(submission).collect()
}

/// The authors of each submission. The file also has the output of every earlier autograder run and can be very large,
/// so it is scanned for the few lines that matter. If it cannot be read, submissions are named after their folders.
fn authors(metadata: &Path) -> BTreeMap<String, Vec<String>> {
    let mut authors: Vec<(String, Vec<String>)> = Vec::new();
    let mut in_submitters = false;
    let lines = tree::open(metadata).into_iter().flat_map(|file| BufReader::new(file).split(b'\n'));
    for line in lines.map_while(Result::ok) {
        let line = String::from_utf8_lossy(&line);
        let line = line.trim_end();
        if let Some(folder) = line.strip_suffix(':').filter(|key| key.starts_with("submission_")) {
            authors.push((folder.to_owned(), Vec::new()));
        } else if line.starts_with("  :") {
            in_submitters = line == "  :submitters:";
        } else if let Some(name) = line.trim_start_matches([' ', '-']).strip_prefix(":name: ")
            && let Some((_, names)) = authors.last_mut().filter(|_| in_submitters)
        {
            names.push(name.trim_matches(['"', '\'']).to_owned());
        }
    }
    authors.into_iter().collect()
}
