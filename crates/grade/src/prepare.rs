//! Prepares a submission: copies it, checks it, and builds it.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

pub use super::build::BuildIsolation;
use super::build::{check_build, hint, jail, start, tail, wait};
use super::compose::{self, Preparation};
pub use super::intake::fingerprint;
use super::intake::{self, Refusal};
use super::record::Prepared;
use super::rubric::{Rubric, RubricItem, SubmissionRules};
use super::submission::Submission;
use super::{layout, plan, tree};
use config::list;
use workload::{OWN_FILE, Workload, find_command};

/// The folder for a build's temporary files, next to the submission's.
const TEMPORARY: &str = "tmp";

/// A submission that was prepared or refused.
#[derive(Clone, Debug)]
pub struct PreparedSubmission {
    /// The record for the journal.
    pub prepared: Prepared,
    /// The submission's folder, which is copied for each node of each run.
    pub dir: PathBuf,
    /// The rules as they apply to this submission.
    pub rules: SubmissionRules,
}

impl PreparedSubmission {
    /// Asks for a review if an alternative to the `first` rules does not build or start. The student may have meant those and
    /// misnamed a file, or the build may call a compiler that this machine lacks.
    pub(super) fn doubt_alternative(&mut self, first: &SubmissionRules) {
        let Prepared { refused, review, lacks_tool, alternatives, .. } = &mut self.prepared;
        if let Some(why) = refused.as_mut().filter(|_| !*review && !alternatives.is_empty()) {
            let [lacked, found] = [first, &self.rules].map(|rules| rules.requires.join(" with "));
            *why = format!("it has no {lacked}, so {found} was taken for its program: {why}");
            (*review, *lacks_tool) = (true, true);
        }
    }

    /// The class's `rubric` with the rules that apply to this submission.
    pub fn own(&self, rubric: &Rubric) -> Rubric {
        Rubric { submission: self.rules.clone(), ..rubric.clone() }
    }
}

/// Copies or unpacks `submission` to `work`, which is recreated, checks the required files, and builds it. `stop` tells
/// whether to interrupt the build. The build runs untrusted code: as far as `build_isolation` allows, it can only write
/// to its own folder, and sees neither other submissions nor other processes, and has no network unless the rules say so.
///
/// # Errors
/// A failure of this machine's disk. Problems of the submission are returned in [`Prepared::refused`].
pub fn prepare(
    submission: &Submission,
    rules: &SubmissionRules,
    work: &Path,
    build_isolation: &BuildIsolation<'_>,
    stop: &(dyn Fn() -> bool + Sync),
) -> io::Result<PreparedSubmission> {
    tree::remove(work)?;
    fs::create_dir_all(work)?;
    // The build can leave a program there that runs with the rights of its owner (setuid).
    fs::set_permissions(work, fs::Permissions::from_mode(0o700))?;
    let work = &work.canonicalize()?;
    // No path contains a name from the submission, which need not be text.
    let dir = work.join("code");
    let mut prepared = Prepared {
        submission: submission.name.clone(),
        fingerprint: fingerprint(submission, rules),
        version: plan::VERSION.to_owned(),
        rules: plan::of_rules(rules),
        ..Prepared::default()
    };
    let rules = &take(submission, rules, &dir, &mut prepared)?;
    if prepared.refused.is_none() && (rules.build.is_some() || rules.compose.is_some()) {
        let temporary = work.join(TEMPORARY);
        fs::create_dir_all(&temporary)?;
        // Read via this descriptor, not via its name, which the build could replace.
        let mut log =
            File::options().read(true).append(true).create_new(true).open(work.join("build.log"))?;
        let command = rules.build.as_deref().unwrap_or_default();
        let jail = jail(&dir, &temporary, (command, rules), build_isolation)?;
        let is_offline = jail.0.room.as_ref().is_some_and(|room| room.offline);
        let mut kept = build_isolation.isolation.protections();
        kept.extend(is_offline.then_some("network"));
        prepared.isolation = if kept.is_empty() { "none".to_owned() } else { kept.join(" ") };
        let mut built = Ok(());
        if rules.build.is_some() {
            built = start(command, (&dir, rules), jail, &log)?
                .and_then(|child| wait(child, command, (&dir, &temporary), rules, &log, stop))
                .and_then(|()| check_build(&dir));
        }
        if let Some(offered) = rules.compose.as_ref().filter(|_| built.is_ok()) {
            // The harness will write there, so it must have no link that the build has left.
            let temporary = &temporary.join("compose");
            fs::create_dir(temporary)?;
            let preparation =
                Preparation { dir: &dir, temporary, rules, isolation: build_isolation, log: &log, stop };
            built = preparation.perform(offered)?;
        }
        // Files that cannot be removed must not abort the grading of others.
        let remove = |path| {
            tree::remove(path).map_err(|error| format!("what the build has left cannot be removed: {error}"))
        };
        if let Err(why) = built.and(remove(&temporary)) {
            // It may hold programs with the rights of its owner (setuid), at paths too long to find them.
            let left = remove(&dir).err().map(|left| format!("; {left}")).unwrap_or_default();
            prepared.log = tail(&mut log)?;
            prepared.refused = Some(why + &left + hint(&prepared.log, is_offline));
        }
        // If the build has taken the name or the space, the log is of no use, and must not stay unmasked.
        let name = work.join("build.log");
        secrets::mask_file(&log, &name).or_else(|_| log.set_len(0))?;
    }
    Ok(PreparedSubmission { prepared, dir, rules: rules.clone() })
}

/// Creates the folder `dir` with the submission's program, or notes the refusal. Returns the rules that apply to it.
fn take(
    submission: &Submission,
    rules: &SubmissionRules,
    dir: &Path,
    prepared: &mut Prepared,
) -> io::Result<SubmissionRules> {
    if let Some(node) = submission.node.clone().filter(|_| submission.uploads.is_empty()) {
        fs::create_dir(dir)?;
        return Ok(SubmissionRules { node, programs: BTreeMap::new(), build: None, ..rules.clone() });
    }
    let taken = intake::take_by_any(submission, rules, dir, &mut prepared.assumed);
    if !matches!(taken, Ok(None)) {
        prepared.alternatives = plan::of_alternatives(rules);
    }
    let mut own = rules;
    match taken {
        Ok(None) => {
            let has_files =
                |other: &&SubmissionRules| other.requires.iter().all(|file| dir.join(file).is_file());
            prepared.assumed.extend(rules.alternatives.iter().find(has_files).map(|other| {
                format!(
                    "The program was taken to be {}, not {}.",
                    list(&rules.requires, "and"),
                    list(&other.requires, "and")
                )
            }));
        }
        Ok(Some(alternative)) => {
            own = alternative;
            if let Some(tool) = missing_tool(alternative) {
                prepared.refused = Some(format!(
                    "the grader's machine has no `{tool}`; the same command grades it once that is installed"
                ));
                (prepared.review, prepared.lacks_tool) = (true, true);
            }
        }
        Err(Refusal::Machine(error)) => return Err(error),
        Err(Refusal::Submission(why) | Refusal::Incomplete(why)) => {
            (prepared.refused, prepared.review) = (Some(why), true)
        }
    }
    Ok(SubmissionRules { node: submission.node.clone().unwrap_or_else(|| own.node.clone()), ..own.clone() })
}

/// A compiler or interpreter that the commands begin with, and that is not in `PATH`.
fn missing_tool(rules: &SubmissionRules) -> Option<String> {
    let path = rules.env.get("PATH").map(Into::into).or_else(|| std::env::var_os("PATH"));
    let commands = rules.build.clone().into_iter().chain(layout::commands(rules));
    let mut tools = commands.filter_map(|command| shell_words::split(&command).ok()?.into_iter().next());
    tools.find(|tool| !tool.contains(['/', '{', '=']) && find_command(tool, &[], path.as_deref()).is_err())
}

/// The settings that give an item's run the submission in `dir`.
pub(super) fn own_settings(rules: &SubmissionRules, item: &RubricItem, dir: &Path) -> Vec<String> {
    // Encoded as a TOML string, as paths can contain any characters.
    let folder = toml::Value::from(dir.display().to_string());
    match rules.compose {
        Some(_) => vec![compose::setting(dir)],
        None => item.tables.iter().map(|table| format!("{table}.copy={folder}")).collect(),
    }
}

/// Why a workload of the rubric cannot start a node of the submission in `dir`; `None`: all can.
///
/// # Errors
/// The cause is not in the submission: the rubric's command does not work on this machine.
pub fn cannot_start(rubric: &Rubric, dir: &Path) -> Result<Option<String>, String> {
    for item in &rubric.items {
        let mut overrides = layout::overrides(&rubric.submission, item);
        overrides.sets.extend(own_settings(&rubric.submission, item, dir));
        let Err(errors) = Workload::load(&item.workload, &overrides) else { continue };
        let unrunnable = errors.list.iter().find(|problem| problem.unrunnable.is_some());
        let Some(problem) = unrunnable.or(errors.list.first()) else { return Err(String::new()) };
        let told = |what: &str| match problem.label.as_str() {
            "" => what.replace(OWN_FILE, "./"),
            label => format!("{what}; {label}").replace(OWN_FILE, "./"),
        };
        // The rubric's own part was checked when it was read.
        if rubric.submission.compose.is_some() {
            let why = problem.to_string().replace(&format!("{}/", dir.display()), "./");
            return Ok(Some(why.trim_start_matches("compose.json: ").to_owned()));
        }
        // Files of the submission are relative to its folder; programs are looked up in PATH.
        return match problem.unrunnable.as_deref() {
            Some((word, why)) if word.starts_with("./") => Ok(Some(told(why))),
            Some((_, why)) => Err(told(why)),
            None => Err(told(&problem.title)),
        };
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::build::tests::rules;
    use cluster::sandbox::Isolation;

    #[test]
    fn links_pipes_and_endless_archives_are_no_submissions() {
        let class = tempfile::tempdir().unwrap();
        let path = |name: &str| class.path().join(name);
        fs::create_dir(path("solution")).unwrap();
        fs::write(path("solution.zip"), "").unwrap();
        std::os::unix::fs::symlink("solution", path("folder")).unwrap();
        std::os::unix::fs::symlink("solution.zip", path("archive.zip")).unwrap();
        nix::unistd::mkfifo(&path("pipe.zip"), nix::sys::stat::Mode::S_IRWXU).unwrap();
        // Sparse: uses no space, but takes a day to read.
        File::create(path("endless.zip")).unwrap().set_len(1 << 40).unwrap();
        let isolation = BuildIsolation { isolation: &Isolation::default(), hidden: &[], own_network: false };
        for (name, why) in [
            ("endless.zip", "the archive has 1024GiB, and may unpack to 0B (the rubric's `max-size`)"),
            ("folder", "it is a link, and links are not followed"),
            ("archive.zip", "it is a link, and links are not followed"),
            ("pipe.zip", "it is neither a folder nor a file"),
        ] {
            let submission = Submission::at(name, &path(name));
            let made = prepare(&submission, &rules(), &path("work"), &isolation, &|| false).unwrap();
            assert_eq!(made.prepared.refused.as_deref(), Some(why), "{name}");
        }
    }

    #[test]
    fn only_a_file_of_its_own_is_held_against_a_submission() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("own-node"), "").unwrap();
        let why = |node: &str| {
            let short =
                Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../..")).join("workloads/rubrics/short.toml");
            let mut rubric = crate::parse::read(&short).unwrap();
            rubric.submission.node = node.to_owned();
            cannot_start(&rubric, folder.path())
        };
        assert_eq!(why("sh {{ dir }}/own-node"), Ok(None));
        assert_eq!(why("sh {{ dir }}/x.sh"), Ok(Some("there is no file ./x.sh".to_owned())));
        // The hint names a file of the submission, but the mistake is in the rubric.
        assert!(why("own-node {{ dir }}").unwrap_err().ends_with("did you mean `./own-node`?"));
    }

    #[test]
    fn a_folder_whose_name_is_no_text_can_be_used() {
        use std::os::unix::ffi::OsStrExt as _;

        let class = tempfile::tempdir().unwrap();
        let path = class.path().join("ann");
        let only = path.join(std::ffi::OsStr::from_bytes(b"L\xf6sung"));
        fs::create_dir_all(&only).unwrap();
        fs::write(only.join("node.sh"), "").unwrap();
        let submission = Submission::at("ann", &path);
        let rules = SubmissionRules { max_size: 1 << 20, requires: vec!["node.sh".to_owned()], ..rules() };
        let isolation = BuildIsolation { isolation: &Isolation::default(), hidden: &[], own_network: false };
        let made = prepare(&submission, &rules, &class.path().join("work"), &isolation, &|| false).unwrap();
        assert_eq!(made.prepared.refused, None);
        assert!(made.dir.to_str().is_some() && made.dir.join("node.sh").is_file(), "{made:?}");
    }
}
