//! Keeps the results that a regrade replaces, as they are the evidence for appeals.
//!
//! Each regrade gets a folder `superseded/N` that is laid out like the output folder. It has a copy of the grades, the
//! feedback, the rubric and the journal as they were, and the runs and builds that no longer count are moved there.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use super::grading::Grading;
use super::journal::{JOURNAL, KnownResults};
use super::outputs::names::{self, EARLIER, OF_CLASS, RUBRIC, SUBMISSIONS, folder_of};
use super::plan::{self, Fingerprints, VERSION};
use super::record::Superseded;
use super::run_unit::folder_name;
use super::{intake, tree};
use output::OwnFiles;

/// Maximum number of names in a reason.
const MOST_NAMED: usize = 5;

/// Sets aside all results in the output folder, and nothing else; `None`: there are none.
pub fn everything(files: &OwnFiles) -> io::Result<Option<Superseded>> {
    let out = files.root();
    if out.join(JOURNAL).metadata()?.len() == 0 {
        return Ok(None);
    }
    let mut superseded = Superseded { why: vec!["--fresh was given".to_owned()], ..Superseded::default() };
    let kept = begin(out, &mut superseded)?;
    for entry in fs::read_dir(out.join(SUBMISSIONS)).into_iter().flatten() {
        let entry = entry?;
        for path in names::all_of(&entry.file_name().to_string_lossy()).filter(|path| files.knows(path)) {
            keep(out, &kept, &path, |from, to| fs::rename(from, to))?;
        }
        // It stays if the user has put something into it.
        let _ = fs::remove_dir(entry.path());
    }
    Ok(Some(superseded))
}

/// Sets aside the results that the grading is about to replace; `None`: it only adds to them.
pub fn outdated(
    grading: &Grading<'_>,
    fingerprints: &Fingerprints,
    known: &KnownResults,
) -> io::Result<Option<Superseded>> {
    let Some(mut superseded) = find(grading, fingerprints, known) else { return Ok(None) };
    let out = grading.out;
    let kept = begin(out, &mut superseded)?;
    let own = |name: &str| folder_of(Path::new(""), name);
    for name in known.prepared.keys() {
        for file in names::files_of(name) {
            keep(out, &kept, &file, |from, to| fs::copy(from, to).map(drop))?;
        }
    }
    let mut moved: Vec<PathBuf> = superseded.submissions.iter().map(|name| own(name).join("work")).collect();
    for (unit, is_visible) in superseded.units.iter().flat_map(|unit| [(unit, true), (unit, false)]) {
        let run = |suffix: String| {
            names::above_runs(&unit.submission, is_visible).join("runs").join(folder_name(unit) + &suffix)
        };
        let earlier = (1..u32::MAX).map(|number| run(format!("{EARLIER}{number}")));
        moved.extend(earlier.take_while(|path| out.join(path).exists()).chain([run(String::new())]));
    }
    moved.iter().try_for_each(|path| keep(out, &kept, path, |from, to| fs::rename(from, to)))?;
    Ok(Some(superseded))
}

/// Moves the folder `work` of a submission that is prepared again to `earlier-N/work` beside it: somebody may have worked in it.
pub fn earlier_build(work: &Path) -> io::Result<()> {
    if !work.exists() {
        return Ok(());
    }
    let kept = tree::numbered(work.with_file_name("earlier-").as_os_str());
    fs::create_dir(&kept)?;
    fs::rename(work, kept.join("work"))
}

/// Determines what no longer counts, and why.
fn find(grading: &Grading<'_>, fingerprints: &Fingerprints, known: &KnownResults) -> Option<Superseded> {
    let rules = &grading.rubric.submission;
    // With the submissions or items to which each applies.
    let mut reasons: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    let mut superseded = Superseded::default();
    for (name, prepared) in &known.prepared {
        let submission = grading.submissions.iter().find(|submission| submission.name == *name);
        let (why, named) = match submission {
            _ if prepared.version != VERSION => {
                (format!("the results are from harness {}, and this is {VERSION}", prepared.version), None)
            }
            _ if prepared.rules != plan::of_rules(rules) => {
                ("the rubric's [submission] has changed".to_owned(), None)
            }
            _ if plan::has_other_alternatives(prepared, rules) => {
                ("the rubric's alternatives have changed".to_owned(), Some(name.as_str()))
            }
            Some(submission) if intake::fingerprint(submission, rules) != prepared.fingerprint => {
                ("the files of a submission have changed".to_owned(), Some(name.as_str()))
            }
            Some(_) => continue,
            None => {
                // Its results stay in place and count again if it returns, but the grades lose its row.
                let was_listed = known.part.as_ref().is_some_and(|part| part.submissions.contains(name));
                if was_listed {
                    reasons.entry("a submission has left the class".to_owned()).or_default().push(name);
                }
                continue;
            }
        };
        reasons.entry(why).or_default().extend(named);
        superseded.submissions.push(name.clone());
    }
    for (id, unit) in &known.units {
        let is_asked = grading.rubric.items.iter().any(|item| item.name == id.item);
        if superseded.submissions.contains(&id.submission) {
            superseded.units.push(id.clone());
        } else if is_asked && !fingerprints.still_valid(unit) {
            let why = "the seed, or the workload or settings of an item have changed";
            reasons.entry(why.to_owned()).or_default().push(&id.item);
            superseded.units.push(id.clone());
        }
    }
    let is_other_rubric = fs::read(grading.out.join(RUBRIC))
        .is_ok_and(|kept| grading.rubric_text.is_some_and(|text| kept != text.as_bytes()));
    if reasons.is_empty() && is_other_rubric && !known.prepared.is_empty() {
        reasons.insert("the rubric has changed, though in nothing that affects a run".to_owned(), Vec::new());
    }
    let sentence = |(why, names): (String, Vec<&str>)| match histories::sorted(names) {
        names if names.is_empty() => why,
        names if names.len() <= MOST_NAMED => format!("{why}: {}", names.join(", ")),
        names => format!("{why}: {}, and {} more", names[..MOST_NAMED].join(", "), names.len() - MOST_NAMED),
    };
    superseded.why = reasons.into_iter().map(sentence).collect();
    (!superseded.why.is_empty()).then_some(superseded)
}

/// Creates the next folder, with the reasons and the files about the class as a whole.
fn begin(out: &Path, superseded: &mut Superseded) -> io::Result<PathBuf> {
    let kept = tree::numbered(out.join("superseded/").as_os_str());
    fs::create_dir_all(&kept)?;
    superseded.folder = kept.strip_prefix(out).unwrap_or(&kept).display().to_string();
    fs::write(kept.join("why.txt"), superseded.why.join("\n") + "\n")?;
    for file in [JOURNAL, RUBRIC, names::GRADEBOOK].into_iter().chain(OF_CLASS) {
        keep(out, &kept, Path::new(file), |from, to| fs::copy(from, to).map(drop))?;
    }
    Ok(kept)
}

/// Copies or moves `path` from `out` to `kept`, if it exists.
fn keep(out: &Path, kept: &Path, path: &Path, how: fn(&Path, &Path) -> io::Result<()>) -> io::Result<()> {
    let (from, to) = (out.join(path), kept.join(path));
    if from.symlink_metadata().is_err() {
        return Ok(());
    }
    fs::create_dir_all(to.parent().unwrap_or(kept))?;
    how(&from, &to)
}
