//! Turns what a student has handed in into a folder with the program, the same however it was packed.
//!
//! The uploads are copied. As long as the program is not found, each archive among the files is replaced by a folder of
//! the same name, so that a path such as `lab2.zip/src/node.py` tells the student where a file came from. What is not
//! certain is never guessed: the submission is refused, and a person reviews it.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use super::fingerprint::{self, Fingerprint};
use super::layout::{self, Candidate};
use super::rubric::SubmissionRules;
use super::submission::{Submission, Upload};
use super::tree::{self, TreeEntry, TreeError};
use super::unpack::{self, Allowance, UnpackError};
use super::{plan, platform, scripts};
use config::units::show_size;
use reports::style::{clean, one_line};
use workload::resolve;

/// Maximum ratio of an archive's size to the unpacked limit: small files have overhead in an archive.
const ARCHIVE_FACTOR: u64 = 4;
/// An archive of at most this size is always read, bytes.
const SMALL_ARCHIVE_BYTES: u64 = 1 << 20;
/// Maximum number of archives that are unpacked for one submission. It also ends an archive that contains itself.
const MOST_ARCHIVES: usize = 16;
/// Maximum number of files that a sentence names.
const MOST_NAMED: usize = 12;

/// The folder in which the program is searched, beside that for the program.
const UNPACKED: &str = "unpacked";

/// Why there is no folder with the program.
#[derive(Debug)]
pub(super) enum Refusal {
    /// A sentence for the student.
    Submission(String),
    /// The same, if required files are missing, so that other rules may fit.
    Incomplete(String),
    /// A failure of this machine, such as a full disk.
    Machine(io::Error),
}

impl From<io::Error> for Refusal {
    /// All but a few errors are due to the submission, such as overlong names or unreadable folders.
    fn from(error: io::Error) -> Self {
        if is_local(&error) { Refusal::Machine(error) } else { Refusal::Submission(error.to_string()) }
    }
}

impl From<TreeError> for Refusal {
    fn from(error: TreeError) -> Self {
        match error {
            TreeError::Io { error, .. } if is_local(&error) => Refusal::Machine(error),
            error => Refusal::Submission(error.to_string()),
        }
    }
}

fn is_local(error: &io::Error) -> bool {
    use io::ErrorKind::{OutOfMemory, QuotaExceeded, ReadOnlyFilesystem, StorageFull};
    matches!(error.kind(), OutOfMemory | QuotaExceeded | ReadOnlyFilesystem | StorageFull)
        || matches!(error.raw_os_error(), Some(libc::EMFILE | libc::ENFILE | libc::EIO))
}

/// Changes if the submission or the rules for its preparation change.
///
/// Unreadable submissions have a fingerprint too, which lasts until they become readable.
pub fn fingerprint(submission: &Submission, rules: &SubmissionRules) -> String {
    let content = |upload: &Upload| match is_folder(upload, rules) {
        Ok(true) => {
            fingerprint::folder(&upload.path, rules.max_size).unwrap_or_else(|error| error.to_string())
        }
        Ok(false) => fingerprint::file(&upload.path).unwrap_or_else(|error| error.to_string()),
        Err(why) => why,
    };
    let parts = submission
        .uploads
        .iter()
        .flat_map(|upload| [upload.name.to_string_lossy().into_owned(), content(upload)]);
    let node = submission.node.as_deref().map(fingerprint::command);
    Fingerprint::of(parts.chain(node).chain([plan::of_rules(rules)]))
}

/// Whether an upload is a folder rather than a file.
///
/// # Errors
/// It is neither: a link could be used to submit files that only the grader can read.
/// Or an archive far above the unpacked limit: a sparse file of terabytes takes hours to read.
fn is_folder(upload: &Upload, rules: &SubmissionRules) -> Result<bool, String> {
    let about = fs::symlink_metadata(&upload.path).map_err(|error| error.to_string())?;
    match () {
        () if about.is_file() && about.len() > most_packed(rules) => Err(format!(
            "the archive has {}, and may unpack to {} (the rubric's `max-size`)",
            show_size(about.len()),
            show_size(rules.max_size)
        )),
        () if about.is_dir() || about.is_file() => Ok(about.is_dir()),
        () if about.is_symlink() => Err("it is a link, and links are not followed".to_owned()),
        () => Err("it is neither a folder nor a file".to_owned()),
    }
}

fn most_packed(rules: &SubmissionRules) -> u64 {
    rules.max_size.saturating_mul(ARCHIVE_FACTOR).max(SMALL_ARCHIVE_BYTES)
}

/// Creates the folder `dir` with the submission's program, and adds what was `assumed`. The parent of `dir` must be empty,
/// and is used for temporary files. After a refusal it has the files as far as they were unpacked, for the review.
fn take(
    submission: &Submission,
    rules: &SubmissionRules,
    dir: &Path,
    assumed: &mut Vec<String>,
) -> Result<(), Refusal> {
    assumed.extend(submission.assumed.iter().map(|what| one_line(&clean(what), usize::MAX)));
    let top = dir.with_file_name(UNPACKED);
    let allowance = Allowance::of_submission(copy(&submission.uploads, rules, &top)?, rules.max_size);
    let mut intake = Intake { top, rules, allowance, files: Vec::new(), problems: Vec::new(), assumed };
    let folder = intake.find(submission)?;
    fs::rename(intake.top.join(folder), dir)?;
    tree::remove(&intake.top)?;
    let repaired = scripts::repair(dir, rules)?;
    if !repaired.line_ends.is_empty() {
        let files = listed(&repaired.line_ends);
        assumed.push(format!("Windows line ends or a byte order mark were removed from {files}."));
    }
    if !repaired.permissions.is_empty() {
        assumed.push(format!("The permission to execute was given to {}.", listed(&repaired.permissions)));
    }
    Ok(())
}

/// Like [`take`], by the first of the rules and their alternatives whose files the submission has. Returns the alternative.
pub(super) fn take_by_any<'a>(
    submission: &Submission,
    rules: &'a SubmissionRules,
    dir: &Path,
    assumed: &mut Vec<String>,
) -> Result<Option<&'a SubmissionRules>, Refusal> {
    let mut why = match take(submission, rules, dir, assumed) {
        Err(Refusal::Incomplete(why)) => why,
        other => return other.map(|()| None),
    };
    for (place, alternative) in rules.alternatives.iter().enumerate() {
        // The last attempt may have renamed files.
        tree::remove(&dir.with_file_name(UNPACKED))?;
        assumed.clear();
        let with_later =
            SubmissionRules { alternatives: rules.alternatives[place + 1..].to_vec(), ..alternative.clone() };
        match take(submission, &with_later, dir, assumed) {
            Err(Refusal::Incomplete(_)) => {
                why = format!("{why}; the rubric also takes {}", alternative.requires.join(" with "))
            }
            other => return other.map(|()| Some(alternative)),
        }
    }
    Err(Refusal::Incomplete(why))
}

/// Copies the uploads to the new folder `top`, and returns their size.
fn copy(uploads: &[Upload], rules: &SubmissionRules, top: &Path) -> Result<u64, Refusal> {
    fs::create_dir_all(top)?;
    let mut bytes = 0;
    for upload in uploads {
        let place = top.join(&upload.name);
        if is_folder(upload, rules).map_err(Refusal::Submission)? {
            let place = if uploads.len() == 1 { top } else { &place };
            // An earlier upload may have put links there, which must not be followed.
            if uploads.len() > 1 {
                fs::create_dir(place)?;
            }
            tree::copy(&upload.path, place, rules.max_size)?;
            bytes += tree::files(place)?.iter().map(|(_, about)| about.len()).sum::<u64>();
        } else {
            let file = tree::open(&upload.path)?;
            let about = file.metadata()?;
            bytes += tree::copy_file(file, &about, &place, most_packed(rules))?;
        }
        if bytes > most_packed(rules) {
            return Err(TreeError::TooLarge(rules.max_size).into());
        }
    }
    Ok(bytes)
}

/// The search for the program. Paths are relative to `top`.
struct Intake<'a> {
    top: PathBuf,
    rules: &'a SubmissionRules,
    allowance: Allowance,
    /// The files and links that there are.
    files: Vec<PathBuf>,
    /// Archives that could not be unpacked, and why.
    problems: Vec<(PathBuf, String)>,
    assumed: &'a mut Vec<String>,
}

impl Intake<'_> {
    /// The folder with the program, in which all required files are in place.
    fn find(&mut self, submission: &Submission) -> Result<PathBuf, Refusal> {
        let wanted = layout::landmarks(self.rules);
        let (candidates, innermost) = self.unpack_until_found(&wanted)?;
        let chosen = match self.choose(candidates)? {
            Some(chosen) => chosen,
            None => {
                let folder = layout::without_wrapper(&self.top.join(innermost));
                let folder = folder.strip_prefix(&self.top).map(Path::to_owned).unwrap_or_default();
                Candidate { folder, found: Default::default() }
            }
        };
        let is_one_file = matches!(&submission.uploads[..], [only] if only.path.is_file() && self.files == [PathBuf::from(&only.name)]);
        let mut missing = Vec::new();
        // Other landmarks than required files are only a guess, which the build or the first run puts to the test.
        for file in &wanted {
            let is_certain = !self.rules.requires.is_empty() || self.rules.build.is_none();
            if is_certain && !self.put_in_place(file, &chosen, is_one_file && wanted.len() == 1)? {
                missing.extend((!self.rules.requires.is_empty()).then(|| shown(file)));
            }
        }
        let problems: Vec<String> = self
            .problems
            .iter()
            .map(|(archive, why)| format!("the archive {} cannot be used: {why}", shown(archive)))
            .collect();
        let has_nothing = self.files.iter().all(|file| layout::is_document(file) || self.has_failed(file));
        if !missing.is_empty() || has_nothing && (!problems.is_empty() || self.files.is_empty()) {
            let lacks = (!missing.is_empty()).then(|| format!("it has no {}", missing.join(", no ")));
            let mut files = self.files.clone();
            files.sort_by_key(|file| (layout::is_foreign(file), file.components().count()));
            let has = if files.is_empty() {
                "it has no files".to_owned()
            } else {
                format!("it has {}", listed(&files))
            };
            let parts: Vec<String> = problems.into_iter().chain(lacks).chain([has]).collect();
            return Err(Refusal::Incomplete(parts.join("; ")));
        }
        self.refuse_if_inside_another(&chosen)?;
        if self.problems.is_empty() {
            self.allowance.check_size().map_err(|error| Refusal::Submission(error.to_string()))?;
        }
        self.assumed.extend(problems.iter().map(|problem| format!("It was graded although {problem}.")));
        if chosen.folder.file_name().is_some() {
            self.assumed.push(format!("The program was taken from {}.", shown(&chosen.folder)));
        }
        Ok(chosen.folder)
    }

    /// A program inside the folder of one in another language may be the starter that was handed out.
    fn refuse_if_inside_another(&self, chosen: &Candidate) -> Result<(), Refusal> {
        for wanted in self.rules.alternatives.iter().map(layout::landmarks) {
            let is_around = |other: &Candidate| {
                other.found.len() == wanted.len()
                    && other.folder != chosen.folder
                    && chosen.folder.starts_with(&other.folder)
            };
            if let Some(other) = layout::candidates(&self.files, &wanted).into_iter().find(is_around) {
                return Err(unclear([&other, chosen]));
            }
        }
        Ok(())
    }

    /// Returns the best folders, and the last archive that was unpacked on its own.
    fn unpack_until_found(&mut self, wanted: &[PathBuf]) -> Result<(Vec<Candidate>, PathBuf), Refusal> {
        let needed = if self.rules.requires.is_empty() { 1 } else { wanted.len() };
        let (mut unpacked, mut innermost) = (0, PathBuf::new());
        loop {
            self.list()?;
            let candidates = layout::candidates(&self.files, wanted);
            let outer = layout::without_wrapper(&self.top.join(&innermost));
            if !candidates.iter().any(|one| self.top.join(&one.folder) == outer) && platform::is_class(&outer)
            {
                let why = "it looks like the download of a whole class; give that to `harness grade` itself";
                return Err(Refusal::Submission(why.to_owned()));
            }
            if candidates.first().is_some_and(|best| best.found.len() >= needed) {
                return Ok((candidates, innermost));
            }
            let own = self.files.iter().filter(|file| !layout::is_foreign(file) && !self.has_failed(file));
            let (archives, others): (Vec<PathBuf>, Vec<PathBuf>) = own.cloned().partition(|file| {
                !self.top.join(file).is_symlink() && unpack::is_archive(&self.top.join(file))
            });
            // Where no file is required, an archive beside other files may be data of the program.
            let is_data =
                self.rules.requires.is_empty() && !others.iter().all(|file| layout::is_document(file));
            if archives.is_empty() || is_data {
                return Ok((candidates, innermost));
            }
            unpacked += archives.len();
            if unpacked > MOST_ARCHIVES {
                let why = format!(
                    "its program is not in the first {MOST_ARCHIVES} archives; it has {}",
                    listed(&self.files)
                );
                return Err(Refusal::Submission(why));
            }
            archives.iter().try_for_each(|archive| self.unpack(archive))?;
            if let [only] = &archives[..]
                && !self.has_failed(only)
            {
                innermost.clone_from(only);
            }
        }
    }

    fn has_failed(&self, file: &Path) -> bool {
        self.problems.iter().any(|(archive, _)| archive == file)
    }

    /// Updates the list of files, and removes litter.
    fn list(&mut self) -> Result<(), Refusal> {
        let (mut files, mut litter) = (Vec::new(), Vec::new());
        tree::read(&self.top, &mut |path, found| {
            match found {
                _ if path.iter().any(unpack::is_litter) => litter.push(path.to_owned()),
                TreeEntry::File(..) | TreeEntry::Link(_) => files.push(path.to_owned()),
                _ => {}
            }
            Ok(())
        })?;
        self.files = files;
        Ok(litter.iter().try_for_each(|path| tree::remove(&self.top.join(path)))?)
    }

    /// Replaces an archive by a folder with its content, or notes why that is impossible.
    fn unpack(&mut self, archive: &Path) -> Result<(), Refusal> {
        let (path, folder) = (self.top.join(archive), self.top.with_file_name("archive"));
        fs::create_dir(&folder)?;
        self.allowance.release(path.metadata()?.len());
        match unpack::unpack(&path, &folder, &mut self.allowance) {
            Ok(()) => fs::remove_file(&path).and_then(|()| fs::rename(&folder, &path))?,
            Err(UnpackError::Io { error, .. }) if is_local(&error) => return Err(Refusal::Machine(error)),
            Err(error) => {
                self.problems.push((archive.to_owned(), error.to_string()));
                tree::remove(&folder)?;
            }
        }
        Ok(())
    }

    /// The folder to be graded; `None`: there is no candidate.
    ///
    /// # Errors
    /// There are different programs, and only the student knows which one is meant.
    fn choose(&self, candidates: Vec<Candidate>) -> Result<Option<Candidate>, Refusal> {
        let content = |one: &Candidate| fingerprint::folder(&self.top.join(&one.folder), u64::MAX).ok();
        let differ = candidates.windows(2).any(|pair| content(&pair[0]) != content(&pair[1]));
        let is_unclear = |one: &Candidate| one.found.values().any(|files| files.len() > 1);
        if differ || candidates.iter().any(is_unclear) {
            return Err(unclear(&candidates));
        }
        Ok(candidates.into_iter().next())
    }

    /// Moves the file that is meant by `wanted` to its place, if it is not there. Returns whether it is there now.
    /// `any_name`: the submission is a single file, which is often named after its author.
    fn put_in_place(&mut self, wanted: &Path, chosen: &Candidate, any_name: bool) -> Result<bool, Refusal> {
        let root = self.top.join(&chosen.folder);
        let is_there = || resolve(&root, wanted).is_ok_and(|found| found.is_file());
        if is_there() {
            return Ok(true);
        }
        let name = layout::plain_name(wanted);
        let fits = |file: &&PathBuf| match any_name {
            true => file.extension() == wanted.extension() && !self.has_failed(file),
            false if layout::plain_name(file) != name || layout::is_foreign(file) => false,
            // It may have been uploaded beside the archive with the rest.
            false => layout::is_prose(file) || file.parent().is_some_and(|at| chosen.folder.starts_with(at)),
        };
        let others = || self.files.iter().filter(fits).cloned().collect();
        let meant: Vec<PathBuf> = chosen.found.get(wanted).cloned().unwrap_or_else(others);
        let [meant] = &meant[..] else { return Ok(false) };
        let place = root.join(wanted);
        if place.ancestors().take_while(|path| *path != root).any(Path::is_symlink) {
            return Ok(false);
        }
        fs::create_dir_all(place.parent().unwrap_or(&root))?;
        fs::rename(self.top.join(meant), place)?;
        self.assumed.push(format!("{} was taken as {}.", shown(meant), shown(wanted)));
        Ok(is_there())
    }
}

fn unclear<'c>(candidates: impl IntoIterator<Item = &'c Candidate>) -> Refusal {
    let files: Vec<PathBuf> =
        candidates.into_iter().flat_map(|one| one.found.values().flatten()).cloned().collect();
    Refusal::Submission(format!("it is not clear which of these is meant: {}", listed(&files)))
}

fn shown(path: &Path) -> String {
    one_line(&clean(&path.to_string_lossy()), 150)
}

/// `a, b, and 3 more`
fn listed(files: &[PathBuf]) -> String {
    let mut names: Vec<String> = files.iter().take(MOST_NAMED).map(|file| shown(file)).collect();
    names.extend((files.len() > MOST_NAMED).then(|| format!("and {} more", files.len() - MOST_NAMED)));
    names.join(", ")
}

#[cfg(test)]
mod tests;
