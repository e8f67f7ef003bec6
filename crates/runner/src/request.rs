//! Asks a process of its own for one run, and reads its results.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use super::Stop;
use super::process::{self, Ended};
use reports::results::Results;

pub struct Request<'a> {
    /// The harness executable.
    pub harness: &'a Path,
    pub workload: &'a Path,
    /// Further flags of `harness run`.
    pub flags: Vec<OsString>,
    /// As `--results`.
    pub results: &'a Path,
    /// The folder in which its standard output and error are kept, as `run.json` and `run.log`.
    pub outputs: &'a Path,
    /// As for [`process::run`].
    pub limit: Option<Duration>,
}

pub struct Answer {
    pub ended: Ended,
    /// From its standard output, not from its folder, which nodes may have modified.
    pub results: Option<Results>,
    /// Its standard error.
    pub said: String,
}

/// Programs draw their timeouts from the clock, so only seed and date together decide a simulated run.
pub fn fix_date(command: &mut Command) {
    command.env("HARNESS_DATE", "2027-01-15T08:16:40Z");
}

impl Request<'_> {
    /// `prepare` may change the environment and the namespaces of the process.
    ///
    /// # Errors
    /// The process cannot be started, or its output cannot be stored.
    pub fn perform(self, stop: Stop<'_>, prepare: impl FnOnce(&mut Command)) -> io::Result<Answer> {
        let (out, err) = (self.outputs.join("run.json"), self.outputs.join("run.log"));
        let mut command = Command::new(self.harness);
        command.arg("run").arg(self.workload).args(self.flags);
        command.args(["--json", "--quiet", "--results"]).arg(self.results);
        prepare(&mut command);
        // Such a run that fails is no failure of the CI job, and does not belong in its summary.
        command.envs(secrets::for_child()).env_remove("GITHUB_ACTIONS");
        command.stdout(File::create(&out)?).stderr(File::create(&err)?);
        let ended = process::run(&mut command, self.limit, stop)?;
        let results = fs::read(out).ok().and_then(|text| serde_json::from_slice(&text).ok());
        let said = String::from_utf8_lossy(&fs::read(err).unwrap_or_default()).trim().to_owned();
        Ok(Answer { ended, results, said })
    }
}

impl Answer {
    /// Its results, or why there are none.
    pub fn into_results(self) -> Result<Results, String> {
        let why = self.said.lines().next().unwrap_or_default();
        self.results.ok_or_else(|| format!("it ended without results ({}): {why}", self.ended.status))
    }
}
