//! A life in which a plain command runs in the place of the node.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::first_life::{PAUSE, POLL};
use super::{Lived, Rig, Start};
use cluster::ExitStatus;

pub struct Step<'a> {
    pub start: Start<'a>,
    pub argv: Vec<String>,
    pub env: BTreeMap<String, String>,
    /// Whether its crash points matter.
    pub is_tested: bool,
    /// It is killed after this time, or once `stop` is true.
    pub within: Duration,
    pub stop: &'a dyn Fn() -> bool,
}

pub struct Ran {
    pub lived: Lived,
    /// `None`: it did not end by itself.
    pub status: Option<ExitStatus>,
    /// The last lines of its output.
    pub log: Vec<String>,
    pub took: Duration,
}

impl AsRef<Lived> for Ran {
    fn as_ref(&self) -> &Lived {
        &self.lived
    }
}

impl Rig<'_> {
    /// # Errors
    /// The harness cannot go on.
    pub fn run_command(&mut self, step: Step<'_>) -> Result<Ran, String> {
        let Step { start, argv, env, is_tested, within, stop } = step;
        let offset = self.begin(start, if is_tested { PAUSE } else { Duration::ZERO })?;
        let (cluster, node) = (&self.shared().cluster, self.node());
        cluster
            .invoke_as(node, argv, env, &[])
            .and_then(|()| cluster.start(node))
            .map_err(|error| error.to_string())?;
        let (began, mut end) = (Instant::now(), None);
        while end.is_none() && began.elapsed() < within && !stop() {
            end = self.await_end(true, POLL)?;
        }
        let took = began.elapsed();
        let lived = self.end(offset, self.plan(), end.is_some(), None)?;
        let (status, log) = end.map_or((None, Vec::new()), |end| (Some(end.status), end.exit.log));
        Ok(Ran { lived, status, log, took })
    }
}
