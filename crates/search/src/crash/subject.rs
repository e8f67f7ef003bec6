//! The workload of a search for crashes.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::commands::{self, Commands};
use super::places::id;
use crate::source::portable;
use checks::CheckMode;
use clients::load::Plan;
use histories::history::Durability;
use loads::Replica;
use workload::Workload;

/// Checks of what a node does while the load runs, of which a recovery says nothing.
const OF_THE_LOAD: [&str; 5] = ["availability", "leader", "elections", "known-leader", "service"];

/// Checks that miss an acknowledged write. Others may not: to lose the last transaction is serializable.
const OF_DURABILITY: [&str; 2] = ["durability", "replication"];
/// The record takes at most this part of the time of a search, but no less than [`SHORTEST_RECORD`].
const RECORD_SHARE: u32 = 4;
const SHORTEST_RECORD: Duration = Duration::from_secs(5);
/// A slow machine needs a longer load for its first few operations.
const SPARE_TIME: Duration = Duration::from_secs(5);
/// Changes when the ids of a journal come to mean other states.
const MODEL: u32 = 2;

pub struct Subject {
    /// Without faults.
    pub(super) workload: Workload,
    /// They take the place of its node, load and checks.
    pub(super) commands: Option<Commands>,
    /// How long the user's load is.
    pub(super) duration: Duration,
    /// Why no crash is tried before the load, if none is.
    pub(super) skips_start: Option<&'static str>,
    /// Changes if the states would mean something else.
    pub(super) hash: u64,
}

impl Subject {
    /// Whether states can be built from one record. Otherwise each needs a whole run.
    pub fn is_recordable(workload: &Workload) -> bool {
        let load = &workload.load;
        workload.roster.len() == 1
            && workload.client.maelstrom.is_none()
            // Each recovery would need the steps of the recorded life.
            && workload.setup.iter().all(|step| step.keep.is_empty() && step.when != workload::StepTime::EveryStart)
            && load.subscribers == 0
            && (load.kind.catch_up.is_none() || load.kind.has_transactions())
            && load.kind.replica != Replica::Deliveries
    }

    /// # Errors
    /// The workload promises nothing of a crash, or has no check for what it promises.
    pub fn check(workload: &Workload) -> Result<(), String> {
        match workload.cluster.durability {
            Durability::Disk if workload.cluster.may_lose_tail => must_see_gaps(workload),
            Durability::Disk => Ok(()),
            _ => Err(
                "the workload does not promise that writes survive a power loss; if the system does, say \
                 durability = \"disk\" in [cluster]"
                    .to_owned(),
            ),
        }
    }

    /// `given` has no faults.
    pub fn of(given: &Workload) -> Self {
        let mut plain = portable(given);
        plain.settings.remove("seed");
        let mut workload = given.clone();
        workload.traced = tracer::Traced::DISK;
        workload.load.duration += SPARE_TIME;
        workload.checks.retain(|(name, _)| name != "recovery" && !OF_THE_LOAD.contains(&name.as_str()));
        workload.checks.insert(0, ("recovery".to_owned(), CheckMode::Required));
        for name in OF_DURABILITY
            .into_iter()
            .filter(|name| checks::of_load(given.load.kind).any(|it| it.name == *name))
        {
            if Self::is_recordable(given) && workload.checks.iter().all(|(own, _)| own != name) {
                workload.checks.push((name.to_owned(), CheckMode::Optional));
            }
        }
        let skips_start = match (given.setup.is_empty(), given.cluster.syncs_setup) {
            (false, _) => Some("crashes before the load, as the steps of [[setup]] are not recorded"),
            (_, true) => Some("crashes before the load, as the workload says sync-setup = true"),
            _ if given.cluster.may_lose_tail && !Plan::new(&given.load, 0, 1).setup().is_empty() => {
                Some("crashes before the load, as its set-up is no tail that may be lost")
            }
            _ => None,
        };
        Self {
            workload,
            commands: None,
            duration: given.load.duration,
            skips_start,
            hash: hash(&plain.to_string(), &paths_in(&plain.settings.clone().into())),
        }
    }

    /// `given` is [`Commands::WORKLOAD`], with the user's changes.
    pub fn of_commands(given: &Workload, commands: Commands) -> Self {
        let mut subject = Self::of(given);
        subject.workload.checks.clear();
        let hash = hash(&format!("{} {commands:?}", subject.hash), &commands.scripts);
        Self { commands: Some(commands), skips_start: None, hash, ..subject }
    }

    /// How long the load is recorded in a search that has so much `time`, or how long a command may take.
    pub(super) fn record_time(&self, time: Duration) -> Duration {
        if self.commands.is_some() {
            return time.max(SHORTEST_RECORD);
        }
        self.duration.min((time / RECORD_SHARE).max(SHORTEST_RECORD))
    }

    /// The workload for rigs whose files are in `scratch`.
    pub(super) fn placed(&self, scratch: &Path, seed: u64) -> Workload {
        let mut workload = Workload { seed, ..self.workload.clone() };
        workload.cluster.dir = Some(scratch.join("nodes"));
        workload.cluster.shared.extend(self.commands.as_ref().map(|_| commands::outputs(scratch)));
        workload
    }
}

/// A gap shows as a value that no write of the prefix explains. The checks of durability look only for what is missing, so with them
/// alone the empty prefix would fit every state.
fn must_see_gaps(workload: &Workload) -> Result<(), String> {
    let fitting: Vec<&str> = checks::of_load(workload.load.kind)
        .filter(|check| check.plain.is_some())
        .map(|check| check.name)
        .collect();
    let sees = |name: &str| fitting.contains(&name) || workload.checkers.iter().any(|own| own.name == name);
    if fitting.is_empty()
        || workload.checks.iter().any(|(name, mode)| mode.forbids_violations() && sees(name))
    {
        return Ok(());
    }
    Err(format!(
        "with may-lose-tail = true, none of the workload's checks would notice a gap in the writes; require one of these in [checks]: {}",
        fitting.join(", ")
    ))
}

/// Of `text`, and of the size and time of each of these files.
fn hash(text: &str, paths: &[PathBuf]) -> u64 {
    let files = paths.iter().filter_map(|path| std::fs::metadata(path).ok()).filter(|about| about.is_file());
    id(&format!(
        "{MODEL} {text} {:?}",
        files.map(|about| (about.len(), about.modified().ok())).collect::<Vec<_>>()
    ))
}

/// The whole paths among a workload's values and the words of its commands.
fn paths_in(value: &toml::Value) -> Vec<PathBuf> {
    match value {
        toml::Value::String(text) => {
            let parts = text.split([' ', '"', '\'', '=']).map(str::to_owned);
            let words =
                shell_words::split(text).unwrap_or_default().into_iter().chain(parts).chain([text.clone()]);
            words.map(PathBuf::from).filter(|path| path.is_absolute()).collect()
        }
        toml::Value::Array(items) => items.iter().flat_map(paths_in).collect(),
        toml::Value::Table(table) => table.values().flat_map(paths_in).collect(),
        _ => Vec::new(),
    }
}
