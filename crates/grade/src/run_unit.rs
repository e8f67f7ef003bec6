//! Runs one unit: one run of the harness, as a separate process.

use std::ffi::OsString;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::layout;
use super::outputs::names::EARLIER;
use super::prepare::own_settings;
use super::record::UnitId;
use super::rubric::{Rubric, RubricItem};
use checks::Verdict;
use config::{Problems, built_in};
use histories::history::reader;
use histories::seed::Rng;
use reports::results::Results;
use runner::host::{HostWatch, MachineState};
pub use runner::process::RunEnd;
use runner::request::{Answer, Request, fix_date};
use runner::{Stop, own_network, process};
use workload::{OWN_FILE, title};

/// Maximum length of the harness's error output that is kept, in characters.
const WORDS: usize = 2_000;

#[derive(Clone, Copy, Debug)]
pub struct Unit<'a> {
    pub rubric: &'a Rubric,
    pub item: &'a RubricItem,
    /// The number of the repeat, from 1.
    pub repeat: u32,
    /// The submission's folder, which is copied for each node of each run.
    pub folder: &'a Path,
    /// Isolation of nodes, as for `--isolation`.
    pub isolation: &'a str,
    /// Folders that are hidden from nodes, if the system supports it: those of the class.
    pub hidden: &'a [PathBuf],
    /// Whether the run has its own network, so that all ports are free.
    pub own_network: bool,
    pub is_simulated: bool,
}

impl Unit<'_> {
    /// The run's seed; equal for all submissions.
    pub fn seed(&self) -> u64 {
        let label = format!("grade {} {}", self.item.name, self.repeat);
        // The range supported by `--seed`.
        Rng::new(self.rubric.seed, &label).bits() % 1_000_000_000
    }

    /// The arguments after `run WORKLOAD`, with those settings for which `keep` is true.
    fn arguments(&self, keep: impl Fn(&str) -> bool) -> Vec<String> {
        let mut overrides = layout::overrides(&self.rubric.submission, self.item);
        overrides.sets.retain(|set| keep(set));
        let time = Vec::from_iter(self.is_simulated.then(|| "--simulate".to_owned()));
        [overrides.flags(), vec!["--seed".to_owned(), self.seed().to_string()], time].concat()
    }

    /// Shell commands that repeat the run in the folder of a student's program. They name no file of this machine, and
    /// carry the workload with them unless it is built in or handed out. Limits are only set `with_limits`.
    ///
    /// # Errors
    /// The workload or its protocol cannot be read.
    pub fn rerun(&self, with_limits: bool) -> Result<String, Problems> {
        let mut lines = Vec::from_iter(self.rubric.submission.build.clone());
        let (workload, protocol) = match &self.item.in_handout {
            Some(workload) => (workload.display().to_string(), None),
            None => self.carry(&mut lines)?,
        };
        let keep = |set: &str| {
            (with_limits
                || !self.item.tables.iter().any(|table| set.starts_with(&format!("{table}.limits."))))
                && (protocol.is_none() || !set.starts_with("client.protocol="))
        };
        let mut words = vec!["harness".to_owned(), "run".to_owned(), workload];
        words.extend(self.arguments(keep).iter().map(|word| word.replace(OWN_FILE, "./")));
        words.extend(protocol.into_iter().flat_map(|file| ["--protocol".to_owned(), file]));
        lines.push(match &self.rubric.submission.compose {
            Some(compose) => {
                words.extend(["--compose", compose.file.as_deref().unwrap_or(".")].map(str::to_owned));
                shell_words::join(words)
            }
            // As in the grading, each node starts in a copy of the folder.
            None => {
                self.item.tables.iter().fold(shell_words::join(words), |line, table| {
                    format!("{line} --set {table}.copy=\"$PWD\"")
                })
            }
        });
        Ok(secrets::mask(&lines.join("\n")).into_owned())
    }

    /// Adds the `lines` that write the item's workload and protocol, and returns their names.
    fn carry(&self, lines: &mut Vec<String>) -> Result<(String, Option<String>), Problems> {
        let names = self
            .item
            .checker_files
            .iter()
            .chain(&self.item.proto_files)
            .filter_map(|file| file.file_name()?.to_str());
        lines.extend(names.map(|name| {
            format!("# This needs your instructor's {}.", shell_words::quote(name).escape_debug())
        }));
        let text_of = |path: &Path| config::read(path).map(|(source, _)| source.text);
        let mut write = |text: String, ending: &str| {
            let file = format!("graded-{}{ending}", title::file_name(&self.item.name));
            let text: Vec<&str> = text.lines().collect();
            lines.push(format!(
                "cat > {} <<'END_OF_FILE'\n{}\nEND_OF_FILE",
                shell_words::quote(&file),
                text.join("\n")
            ));
            file
        };
        let text = text_of(&self.item.workload)?;
        let workload = match built_in::workloads().find(|(_, shipped)| *shipped == text) {
            Some((name, _)) => name.to_owned(),
            None => write(text, ".toml"),
        };
        let protocol = self.item.protocol.as_deref().map(text_of).transpose()?;
        Ok((workload, protocol.map(|text| write(text, ".protocol.toml"))))
    }
}

/// The outcome of a run.
#[derive(Clone, Debug)]
pub struct RunOutcome {
    pub end: RunEnd,
    /// Its results, if any.
    pub results: Option<Results>,
    /// Its error output, truncated.
    pub said: String,
    /// The state of the machine during the run.
    pub machine: MachineState,
    /// CPU time of the run and its descendants, seconds.
    pub own_cpu_s: f64,
    pub took: Duration,
}

impl RunOutcome {
    /// Whether it has ended for a reason of the harness before anything was judged, as a simulation does that cannot go on.
    pub fn is_void(&self) -> bool {
        let is_void = |results: &Results| {
            results.checks.is_empty() && results.failures.iter().any(|it| it.node.is_none())
        };
        self.end == RunEnd::TimedOut || self.results.as_ref().is_none_or(is_void)
    }
}

/// Whether the unfinished run in `folder` is known to have violated no check of `item` so far. An instructor's own checker needs a whole run.
pub fn is_clean(item: &RubricItem, folder: &Path) -> bool {
    let file = run_folder(folder).map(|run| run.join("history.jsonl"));
    let Some(file) = file.filter(|file| file.metadata().is_ok_and(|about| about.len() > 0)) else {
        return true;
    };
    reader::read(&file).is_ok_and(|history| {
        let passes = |name: &str| match checks::find(name) {
            Some(check) => check.check(&history).verdict != Verdict::Invalid,
            None => history.ops.is_empty(),
        };
        item.checks.iter().all(|it| passes(&it.check))
    })
}

/// Runs the unit, with results in `folder`, where an earlier attempt is set aside; `stop` tells whether to interrupt it.
///
/// # Errors
/// The process cannot be started or its output not stored: a failure of the harness.
pub fn run(
    unit: &Unit<'_>,
    harness: &Path,
    folder: &Path,
    watch: &HostWatch,
    stop: Stop<'_>,
) -> io::Result<RunOutcome> {
    set_aside(folder)?;
    fs::create_dir_all(folder)?;
    let Unit { rubric, item, .. } = unit;
    let mut sets = own_settings(&rubric.submission, item, unit.folder);
    for table in &item.tables {
        for (name, value) in &rubric.submission.env {
            sets.push(format!("{table}.env.{name}={}", toml::Value::from(secrets::conceal(name, value))));
        }
    }
    let words = unit
        .arguments(|_| true)
        .into_iter()
        .chain(sets.into_iter().flat_map(|set| ["--set".to_owned(), set]));
    let mut flags: Vec<OsString> = words.map(Into::into).collect();
    flags.extend(["--isolation", unit.isolation].map(Into::into));
    flags.extend(unit.hidden.iter().flat_map(|folder| ["--hide".into(), folder.into()]));
    let (results, limit) = (&folder.join("results"), Some(item.timeout));
    let request = Request { harness, workload: &item.workload, flags, results, outputs: folder, limit };
    let period = watch.begin();
    let answer = request.perform(stop, |command| {
        super::child::clean_environment(command);
        if unit.is_simulated {
            fix_date(command);
        } else if unit.own_network {
            own_network::enter(command);
        }
    });
    let machine = period.end();
    let Answer { ended: process::Ended { end, cpu_s: own_cpu_s, took, .. }, results, said } = answer?;
    let said = reports::style::one_line(&reports::style::clean(&said), WORDS);
    Ok(RunOutcome { end, results, said, machine, own_cpu_s, took })
}

/// The name of the folder of a unit's last attempt. Those of earlier attempts continue with [`EARLIER`] and a number.
pub fn folder_name(unit: &UnitId) -> String {
    format!("{}-{}", title::file_name(&unit.item), unit.repeat)
}

/// Renames the folder of an earlier attempt, which a student may ask to see.
fn set_aside(folder: &Path) -> io::Result<()> {
    if folder.symlink_metadata().is_err() {
        return Ok(());
    }
    // An attempt that was interrupted still has them.
    run_folder(folder).map_or(Ok(()), |run| remove_copies(&run))?;
    let mut prefix = folder.as_os_str().to_owned();
    prefix.push(EARLIER);
    fs::rename(folder, super::tree::numbered(&prefix))
}

/// Removes the copies of the submission in which nodes ran, but not their logs.
pub fn remove_copies(run: &Path) -> io::Result<()> {
    let Ok(entries) = fs::read_dir(run.join("nodes")) else { return Ok(()) };
    for entry in entries {
        let path = entry?.path();
        if path.is_dir() && !path.is_symlink() {
            super::tree::remove(&path)?;
        }
    }
    Ok(())
}

/// The run's own folder: the only one in its results folder, ignoring links.
pub fn run_folder(folder: &Path) -> Option<PathBuf> {
    let inside = |folder: &Path| {
        let entries = fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
        entries.filter(|path| path.is_dir() && !path.is_symlink()).max()
    };
    inside(&inside(&folder.join("results"))?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_students_command_names_no_file_of_the_grader() {
        let folder = tempfile::tempdir().unwrap();
        let shipped = built_in::text("lab2/outage").unwrap();
        let own = shipped.replace("\"lab2\"", "\"talk.toml\"");
        let protocol = built_in::text("protocols/lab2").unwrap();
        let rubric = "name = \"Lab\"\n[submission]\nnode = \"python3 {{ dir }}/node.py\"\nbuild = \"make all\"\n\
            [[item]]\nworkload = \"copy.toml\"\nchecks = { lww = 1 }\n\
            [[item]]\nworkload = \"own.toml\"\nchecks = { lww = 1 }\n";
        for (file, text) in [("copy", shipped), ("own", own.as_str()), ("talk", protocol), ("rubric", rubric)]
        {
            fs::write(folder.path().join(format!("{file}.toml")), text).unwrap();
        }
        let rubric =
            crate::parse::read(&folder.path().join("rubric.toml")).unwrap_or_else(|error| panic!("{error}"));
        let unit = |item: usize| Unit {
            rubric: &rubric,
            item: &rubric.items[item],
            repeat: 1,
            folder: folder.path(),
            isolation: "full",
            hidden: &[],
            own_network: false,
            is_simulated: false,
        };
        let flags = |item| format!("--node 'python3 ./node.py' --seed {}", unit(item).seed());
        let copy = "--set cluster.copy=\"$PWD\"";
        assert_eq!(
            unit(0).rerun(false).unwrap(),
            format!("make all\nharness run lab2/outage {} {copy}", flags(0))
        );
        assert!(unit(0).rerun(true).unwrap().contains("cluster.limits.memory=4GiB"));
        let expected = format!(
            "make all\ncat > graded-own.toml <<'END_OF_FILE'\n{own}END_OF_FILE\n\
             cat > graded-own.protocol.toml <<'END_OF_FILE'\n{protocol}END_OF_FILE\n\
             harness run graded-own.toml {} --protocol graded-own.protocol.toml {copy}",
            flags(1)
        );
        assert_eq!(unit(1).rerun(false).unwrap(), expected);
        // A handout has the workloads of its assignment.
        for name in ["starter", "workloads"] {
            fs::create_dir(folder.path().join(name)).unwrap();
        }
        fs::write(folder.path().join("workloads/given.toml"), format!("# Changed\n{shipped}")).unwrap();
        let path = folder.path().join("rubric.toml");
        fs::write(&path, fs::read_to_string(&path).unwrap().replace("copy.toml", "workloads/given.toml"))
            .unwrap();
        let handed_out = crate::parse::read(&path).unwrap_or_else(|error| panic!("{error}"));
        let given = Unit { rubric: &handed_out, item: &handed_out.items[0], ..unit(0) }.rerun(false).unwrap();
        assert!(given.starts_with("make all\nharness run workloads/given.toml --node"), "{given}");
        for file in ["talk.toml", "own.toml"] {
            fs::remove_file(folder.path().join(file)).unwrap();
            assert!(unit(1).rerun(false).unwrap_err().to_string().contains(file));
        }
    }
}
