//! The user's commands during a run, and what their templates and those of the nodes know by then.
//!
//! Each node has a process for the commands of faults, one for `[[setup]]` and one for its readiness. They have its network and files, and are
//! supervised in a [`Cluster`] of their own: their starts and ends are no events of the system under test.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io::PipeWriter;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::{Mutex, MutexGuard};

use crate::prepare::plan::ClusterPlan;
use clients::client::MAX_ANSWER_BYTES;
use cluster::console::Console;
use cluster::{Cluster, Mark, NodeSpec};
use workload::fault::world::CommandEnd;
use workload::{RenderedNode, Situation, render_command, render_node_in};

/// How many of a command's last lines are its evidence.
pub(crate) const OUTPUT_LINES: usize = 5;

/// What a node's further process is for.
#[derive(Clone, Copy, Debug)]
pub enum Purpose {
    Fault,
    Setup,
    Readiness,
    /// The one with this number among its hooks.
    Hook(usize),
}

impl Purpose {
    /// The name of the process, and of its log. No node's id has a plus.
    pub(crate) fn name(self, node: &str) -> String {
        match self {
            Purpose::Fault => format!("{node}+commands"),
            Purpose::Setup => format!("{node}+setup"),
            Purpose::Readiness => format!("{node}+ready"),
            Purpose::Hook(number) => format!("{node}+hook-{}", number + 1),
        }
    }
}

/// The standard output of the last step at a node. Its log has that only with times, in pieces, and without secrets.
#[derive(Debug, Default)]
pub(crate) struct StepOutput(pub Mutex<Vec<u8>>);

impl Console for StepOutput {
    fn opened(&self, _life: u64, _input: PipeWriter) {
        self.0.lock().clear();
    }

    fn reads_lines(&self) -> bool {
        false
    }

    fn printed<'b>(&self, _life: u64, bytes: &'b [u8]) -> Cow<'b, [u8]> {
        let mut all = self.0.lock();
        if all.len() <= MAX_ANSWER_BYTES {
            all.extend_from_slice(bytes);
        }
        bytes.into()
    }

    fn closed(&self, _life: u64) {}
}

/// The further processes of the nodes, from their specs for each purpose, which lack the node's own tracer. `log` gives the path of a log.
pub(crate) fn specs(
    plan: &ClusterPlan,
    (for_faults, outputs): (&[NodeSpec], &[Arc<StepOutput>]),
    for_readiness: &[NodeSpec],
    log: impl Fn(&str) -> PathBuf,
) -> Vec<NodeSpec> {
    let spec = |node: &NodeSpec, purpose: Purpose| {
        let id = purpose.name(&node.id);
        NodeSpec { log_path: log(&id), id, console: None, ports: Vec::new(), ..node.clone() }
    };
    let mut all: Vec<_> = for_faults.iter().map(|node| spec(node, Purpose::Fault)).collect();
    for (node, output) in for_faults.iter().zip(outputs).filter(|_| !plan.setup.is_empty()) {
        all.push(NodeSpec { console: Some(Arc::clone(output) as _), ..spec(node, Purpose::Setup) });
    }
    for (own, node) in for_readiness.iter().zip(&plan.nodes) {
        all.push(spec(own, Purpose::Readiness));
        for (number, hook) in node.process.hooks().enumerate() {
            let mut spec = spec(own, Purpose::Hook(number));
            if let Some((guest, workdir)) = spec.jail.guest.as_mut().zip(hook.workdir.clone()) {
                guest.workdir = workdir;
            }
            all.push(spec);
        }
    }
    all
}

/// Runs one command at a time for each node and purpose.
pub trait Commands: Send + Sync {
    /// `env`: the variables that differ from those of the node's first start.
    fn begin(
        &self,
        node: &str,
        purpose: Purpose,
        argv: Vec<String>,
        env: BTreeMap<String, String>,
    ) -> Result<(), String>;
    /// `None`: it has not ended yet.
    fn outcome(&self, node: &str, purpose: Purpose) -> Option<CommandEnd>;
    fn abort(&self, node: &str, purpose: Purpose);

    fn shut_down(&self) -> Result<(), String> {
        Ok(())
    }
}

pub(crate) struct Supervised {
    cluster: Cluster,
    /// By process, the number of the first line of its log that is of the command under way.
    first_lines: Mutex<BTreeMap<String, u64>>,
    logs: Vec<PathBuf>,
}

impl Supervised {
    pub(crate) fn new(cluster: Cluster, logs: Vec<PathBuf>) -> Self {
        Self { cluster, first_lines: Mutex::default(), logs }
    }
}

impl Commands for Supervised {
    fn begin(
        &self,
        node: &str,
        purpose: Purpose,
        argv: Vec<String>,
        env: BTreeMap<String, String>,
    ) -> Result<(), String> {
        let name = purpose.name(node);
        let next = self.cluster.log_since(&name, 0).last().map_or(0, |line| line.number + 1);
        self.first_lines.lock().insert(name.clone(), next);
        let started = self.cluster.invoke_as(&name, argv, env, &[]).and_then(|()| self.cluster.start(&name));
        started.map(drop).map_err(|error| error.to_string())
    }

    fn outcome(&self, node: &str, purpose: Purpose) -> Option<CommandEnd> {
        let name = purpose.name(node);
        let status = self.cluster.wait_exit(&name, Instant::now())?;
        let first = self.first_lines.lock().get(&name).copied();
        let lines = self.cluster.log_since(&name, first.unwrap_or(0)).into_iter();
        let mut output: Vec<String> = lines
            .filter(|line| line.mark != Mark::Harness && !line.text.trim().is_empty())
            .map(|line| line.text)
            .collect();
        output.drain(..output.len().saturating_sub(OUTPUT_LINES));
        Some(CommandEnd { code: status.code, output })
    }

    fn abort(&self, node: &str, purpose: Purpose) {
        // It may have ended meanwhile.
        let _ = self.cluster.kill(&purpose.name(node));
    }

    /// Ends all commands, and removes the logs of the processes that have run none.
    fn shut_down(&self) -> Result<(), String> {
        let ended = self.cluster.shutdown().map_err(|error| error.to_string());
        for log in self.logs.iter().filter(|log| log.metadata().is_ok_and(|log| log.len() == 0)) {
            // An empty file that stays does no harm.
            let _ = std::fs::remove_file(log);
        }
        ended
    }
}

/// What has changed since the plan was made.
#[derive(Debug, Default)]
pub struct Situations(Mutex<Changes>);

#[derive(Debug, Default)]
pub struct Changes {
    /// The nodes that are no members.
    pub outside: Vec<String>,
    /// The nodes that have come by a join.
    pub joined: Vec<String>,
    /// The nodes that were upgraded, with their versions.
    pub versions: BTreeMap<String, String>,
    /// What the steps of the setup have kept.
    pub kept: BTreeMap<String, String>,
    /// Whether any of these differs from the plan.
    pub are_new: bool,
    /// Whether an `undo` has not succeeded.
    pub is_stuck: bool,
    /// Whether all steps of the setup have been performed.
    pub is_set_up: bool,
}

impl Situations {
    pub(crate) fn of(plan: &ClusterPlan) -> Self {
        let outside =
            plan.nodes.iter().filter(|node| node.is_spare).map(|node| node.process.id.clone()).collect();
        Self(Mutex::new(Changes { outside, ..Changes::default() }))
    }

    pub fn changes(&self) -> MutexGuard<'_, Changes> {
        self.0.lock()
    }

    pub(crate) fn of_node(&self, node: &str) -> Situation {
        let changes = self.changes();
        Situation {
            outside: changes.outside.clone(),
            has_joined: changes.joined.iter().any(|joined| joined == node),
            version: changes.versions.get(node).cloned().unwrap_or_default(),
            subject: None,
            kept: changes.kept.clone(),
        }
    }

    /// The templates of `node` as of now; `None`: they are those of the plan.
    pub fn render_anew(&self, plan: &ClusterPlan, node: &str) -> Result<Option<RenderedNode>, String> {
        let are_new = self.changes().are_new;
        let Some(((workload, facts), place)) =
            plan.later.as_ref().filter(|_| are_new).zip(plan.place_of(node))
        else {
            return Ok(None);
        };
        render_node_in(workload, place, &facts[place], &self.of_node(node))
            .map(Some)
            .map_err(|error| error.to_string())
    }

    /// The words of `command` at `node`. `subject`: as in [`Situation`].
    pub fn words(
        &self,
        plan: &ClusterPlan,
        node: &str,
        command: &str,
        subject: Option<(&str, &str)>,
    ) -> Result<Vec<String>, String> {
        let ((workload, facts), place) =
            plan.later.as_ref().zip(plan.place_of(node)).ok_or("the workload has no commands")?;
        let subject = subject.map(|(variable, id)| (variable.to_owned(), id.to_owned()));
        let now = Situation { subject, ..self.of_node(node) };
        render_command(&workload.layout(), command, (place, &facts[place]), &now)
            .map_err(|error| format!("the command {}", error.message))
    }
}

/// The versions with which every node would be started just as with the initial one.
pub(crate) fn same_versions(plan: &ClusterPlan) -> Vec<String> {
    let Some((workload, facts)) = &plan.later else { return Vec::new() };
    let rendered = |version: &str| -> Vec<_> {
        let now = Situation { version: version.to_owned(), ..Situation::default() };
        facts.iter().enumerate().map(|(place, facts)| render_node_in(workload, place, facts, &now)).collect()
    };
    workload.versions.keys().filter(|version| rendered(version) == rendered("")).cloned().collect()
}
