//! The workload of a hunt, and its variants with other faults.

use std::path::PathBuf;
use std::time::Duration;

use super::load::OwnLoad;
use super::plan::{Schedule, time};
use super::scope::Scope;
use super::storm::Storm;
use config::list;
use config::units::show_duration;
use histories::seed::Rng;
use workload::{ELECTION_PROBE, Overrides, PlainWorkload, Workload};

pub struct Subject {
    pub(super) name: String,
    pub(super) seed: u64,
    pub(super) scope: Scope,
    /// Without faults and a seed.
    base: PlainWorkload,
    /// The workload with its own faults.
    written: PlainWorkload,
    /// Its settings with the paths as they were typed.
    typed: toml::Table,
    load: OwnLoad,
    file: PathBuf,
    /// See [`includes`](crate::source::includes).
    pub(super) includes: Vec<String>,
}

impl Subject {
    /// `base` is the [portable](crate::source::portable) form of `workload`.
    pub fn of(workload: &Workload, mut base: PlainWorkload) -> Self {
        let scope = Scope::of(workload);
        base.skip_directed_faults();
        base.settings.remove("situations");
        let written = base.clone();
        base.faults.clear();
        base.settings.remove("seed");
        if let Some(client) = base.settings.get_mut("client").and_then(toml::Value::as_table_mut)
            && scope.has_elections
            && workload.client.probe > Some(ELECTION_PROBE)
        {
            client.insert("probe".to_owned(), time(ELECTION_PROBE.as_millis() as u64));
        }
        Subject {
            name: workload.name.clone(),
            seed: workload.seed,
            scope,
            base,
            written,
            typed: PlainWorkload::of(workload).settings,
            load: OwnLoad::of(workload),
            includes: crate::source::includes(&workload.file),
            file: workload.file.clone(),
        }
    }

    /// What will be tried, in words.
    ///
    /// # Errors
    /// No kind of fault is left to try.
    pub fn describe(&self) -> Result<String, String> {
        let Scope { kinds, longest_ms, .. } = &self.scope;
        let kinds: Vec<&str> = kinds.iter().map(|kind| kind.name).collect();
        if kinds.is_empty() {
            return Err(
                "none of the workload's faults can be chosen at random; name some in `faults` of [chaos], or add [commands]".to_owned()
            );
        }
        let longest = show_duration(Duration::from_millis(*longest_ms));
        Ok(format!(
            "{} of up to {longest} (targets: {})",
            list(&kinds, "and"),
            self.scope.all_targets().join(", ")
        ))
    }

    /// The kinds of the workload's faults that are not drawn, and so can only be tried [as they are written](Self::as_written).
    pub(super) fn undrawn(&self) -> impl Iterator<Item = &'static str> {
        self.written.faults.iter().map(|fault| fault.f).filter(|kind| !self.scope.permits(kind))
    }

    pub(super) fn as_written(&self, seed: u64) -> PlainWorkload {
        let mut workload = self.written.clone();
        workload.set_seed(seed);
        workload
    }

    /// Changes if the runs would mean something else.
    pub(super) fn hash(&self, is_random: bool) -> u64 {
        let Scope { kinds, targets, longest_ms, .. } = &self.scope;
        let kinds: Vec<&str> = kinds.iter().map(|kind| kind.name).collect();
        // Hunts that began before every run, or a built-in workload, had these checks must resume.
        let mut base = self.base.clone();
        if let Some(toml::Value::Table(checks)) = base.settings.get_mut("checks") {
            checks.retain(|name, _| !["crashes", "same-reads"].contains(&name));
        }
        base.settings.remove("hints");
        // So must those that began before the paths in these were made absolute.
        for path in [&["group"][..], &["commands"], &["members"], &["cluster", "ready"]] {
            let own = path[1..].iter().fold(base.settings.get_mut(path[0]), |it, key| it?.get_mut(key));
            let typed = path[1..].iter().fold(self.typed.get(path[0]), |it, key| it?.get(key));
            own.zip(typed).into_iter().for_each(|(own, typed)| own.clone_from(typed));
        }
        let written: String = self.scope.written.iter().map(ToString::to_string).collect();
        Rng::new(0, &format!("{base} {kinds:?} {targets:?} {longest_ms} {is_random}{written}")).bits()
    }

    pub(super) fn with(&self, schedule: &Schedule, seed: u64) -> Result<PlainWorkload, String> {
        self.complete(self.base.clone(), schedule, seed)
    }

    pub(super) fn in_storm(&self, storm: &Storm, rng: &mut Rng) -> Result<PlainWorkload, String> {
        let mut draft = PlainWorkload { faults: Vec::new(), ..self.written.clone() };
        self.load.lighten(&mut draft, storm, rng);
        self.complete(draft, &storm.schedule, rng.below(1 << 31))
    }

    /// Gives `draft` a schedule. It is decoded like a user's, so what a hunt runs can be written and run again.
    fn complete(
        &self,
        mut draft: PlainWorkload,
        schedule: &Schedule,
        seed: u64,
    ) -> Result<PlainWorkload, String> {
        draft.requests.retain(|request| request.at < Duration::from_millis(schedule.duration_ms));
        draft.set_load("duration", time(schedule.duration_ms));
        draft.set_seed(seed);
        let (key, faults) = schedule.faults.clone();
        draft.settings.insert(key.to_owned(), faults);
        let workload = Workload::parse(&draft.to_string(), &self.file, &Overrides::default());
        draft.settings.remove(key);
        draft.faults = workload.map_err(|errors| errors.to_string())?.faults;
        Ok(draft)
    }
}
