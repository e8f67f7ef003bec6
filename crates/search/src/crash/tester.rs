//! A rig with what all rigs know, and the lives that it records from the first start on.

use std::path::Path;
use std::sync::OnceLock;
use std::time::Duration;

use parking_lot::RwLock;
use tracer::record::{Files, Moment};

use super::commands::Prepared;
use super::life::{self, Injection, Life, Origin};
use super::places::Home;
use super::subject::Subject;
use super::symptom::Symptom;
use run::rig::{self, Lived, LoadRun, Rig, Start, Watch};

pub type Stop<'a> = &'a dyn Fn() -> bool;

/// What all rigs have in common.
pub struct Common<'a> {
    pub subject: &'a Subject,
    /// How long a load is, or how long a command may take.
    pub time: Duration,
    /// Is removed in the end.
    pub scratch: &'a Path,
    /// What was at the paths that any life has touched.
    pub originals: RwLock<Files>,
    pub prepared: OnceLock<Prepared>,
}

pub struct Tester<'a> {
    pub rig: Rig<'a>,
    /// Among the rigs.
    pub number: usize,
    pub common: &'a Common<'a>,
}

impl<'a> Tester<'a> {
    pub fn home(&self) -> Home {
        Home(self.rig.directories().0.to_owned())
    }

    /// Lets the rig `live` on `files`, and notes what it has touched.
    pub fn on<T: AsRef<Lived>>(
        &mut self,
        (files, is_in_place): (Files, bool),
        watch: Watch,
        live: impl FnOnce(&mut Rig<'a>, Start<'_>) -> Result<T, String>,
    ) -> Result<T, String> {
        let originals = &self.common.originals.read().clone();
        let lived = live(&mut self.rig, Start { files, originals, is_in_place, watch })?;
        self.common.originals.write().fill_in(&lived.as_ref().recording.found);
        Ok(lived)
    }

    /// Records a life from the first start on, in which the call fails that its `origin` names, if any. Also returns why the node
    /// never became ready.
    pub fn record(
        &mut self,
        origin: Origin,
        mut watch: Watch,
        stop: Stop<'_>,
    ) -> Result<(Life, Option<String>), String> {
        if let Origin::Error(Injection { failure: wanted, call }) = origin.clone() {
            let (home, mut is_it) = (self.home(), call.seeker());
            watch.fails =
                Box::new(move |failure, path: &Path| failure == wanted && is_it(&home.kind_of_file(path)));
        }
        let Common { subject, time, .. } = *self.common;
        if let Some(commands) = &subject.commands {
            return self.record_command(commands, origin, watch, stop);
        }
        let (skips_start, shuts_down) = (subject.skips_start.is_some(), matches!(origin, Origin::Load));
        let lived = self.on((Files::default(), false), watch, |rig, start| {
            rig.run_load(LoadRun { start, time, skips_start, shuts_down, stop })
        })?;
        let (mut transcript, epoch) = Life::transcript(&origin, &lived);
        // Nothing is promised of how a node ends when it is asked to, but only of its files.
        if let Some(point) = lived.recording.points.iter().find(|point| point.moment == Moment::Stop) {
            transcript = transcript.until(point.at.saturating_duration_since(epoch).as_nanos() as u64);
        }
        let (history, unready) = (life::read(&transcript.text())?, lived.unready.as_ref().map(rig::told));
        Ok((Life::new((origin, lived), (transcript, epoch), &history, &subject.workload), unready))
    }

    /// A node that fails without any crash would fail in every state, and the crash would be blamed.
    pub fn must_work(&self, run: &Life) -> Result<(), String> {
        let (record, results) = self.rig.judge(&run.transcript.text()).map_err(|error| error.to_string())?;
        if let Some(Symptom { kind, story, .. }) = Symptom::of(&results, &record) {
            return Err(format!(
                "the node fails without any crash, as `harness run` shows ({kind}): {story}"
            ));
        }
        let load = loads::of(&record);
        let changes = record.ops.iter().filter(|op| load.is_change(op));
        match (changes.clone().any(|op| op.is_ok()), changes.filter_map(|op| op.error()).next()) {
            (true, _) => Ok(()),
            (false, Some(error)) => {
                Err(format!("the node acknowledged no write, so a crash can lose nothing: {error}"))
            }
            (false, None) => {
                Err("the load has no writes, so a crash can lose nothing; see `load.mix`".to_owned())
            }
        }
    }
}
