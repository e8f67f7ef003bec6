//! An operator's work on the real cluster: commands, requests to the client program, members and versions.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read as _, Seek as _};
use std::process::{self, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::task::JoinHandle;

use crate::context::RunContext;
use crate::drive::commands::{OUTPUT_LINES, Purpose};
use crate::drive::happening::Input;
use crate::observe::assertions::files;
use crate::prepare::plan::Site;
use cluster::Change;
use histories::history::Outcome;
use histories::history::machine::{MachineEvidence, Seen};
use reports::results::Failure;
use workload::fault::command::Command;
use workload::fault::world::{CommandEnd, Operator};
use workload::{Needs, Workload};

/// How long the check of `[needs]` may take, and how often it is looked at.
const NEEDS_WITHIN: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(5);

/// Runs `client` of `[needs]` here, and `check` as a command of the first node on each machine, which has what the nodes will have.
///
/// # Errors
/// Something is not installed.
pub(crate) fn check_needs(shared: &RunContext, workload: &Workload) -> Result<(), Failure> {
    let Some(needs) = &workload.needs else { return Ok(()) };
    needs.client.iter().try_for_each(|check| check_here(shared, needs, check))?;
    let mut seen = BTreeSet::new();
    let mut first =
        shared.plan.ids.iter().zip(&shared.plan.sites).filter(|(_, site)| seen.insert(&site.machine));
    first.try_for_each(|node| check_needs_at(shared, needs, node))
}

fn check_here(shared: &RunContext, needs: &Needs, check: &str) -> Result<(), Failure> {
    let run = || {
        let (mut output, until) = (tempfile::tempfile()?, Instant::now() + NEEDS_WITHIN);
        let mut shell = process::Command::new("sh");
        let mut child = shell
            .args(["-c", check])
            .stdin(Stdio::null())
            .stdout(output.try_clone()?)
            .stderr(output.try_clone()?)
            .spawn()?;
        while child.try_wait()?.is_none() && Instant::now() < until && !shared.interrupt.asked() {
            std::thread::sleep(POLL);
        }
        child.kill()?;
        let (status, mut text) = (child.wait()?, Vec::new());
        output.rewind().and_then(|()| output.read_to_end(&mut text))?;
        io::Result::Ok((
            status.code(),
            String::from_utf8_lossy(&text).lines().map(str::to_owned).collect::<Vec<_>>(),
        ))
    };
    let failure = |why| Failure { what: format!("the `client` of [needs] {why}"), ..Failure::default() };
    match run().map_err(|error| failure(format!("cannot be run: {error}")))? {
        _ if shared.interrupt.asked() => Ok(()),
        (Some(0), _) => Ok(()),
        (Some(_), log) => Err(missing(needs, "", log[log.len().saturating_sub(OUTPUT_LINES)..].to_vec())),
        (None, _) => Err(failure("did not end".to_owned())),
    }
}

fn missing(Needs { install, .. }: &Needs, place: &str, log: Vec<String>) -> Failure {
    let what = format!("something that this workload needs is missing{place}. To install it: {install}");
    Failure { what, log, install: Some(install.as_str().into()), ..Failure::default() }
}

fn check_needs_at(shared: &RunContext, needs: &Needs, (node, site): (&String, &Site)) -> Result<(), Failure> {
    let Some((check, commands)) = needs.check.as_deref().zip(shared.commands.as_ref()) else {
        return Ok(());
    };
    let until = Instant::now() + NEEDS_WITHIN;
    let place = site.machine.as_ref().map(|host| format!(" on {host}")).unwrap_or_default();
    let failure = |what: String, log| Failure { what, log, ..Failure::default() };
    let argv = ["sh", "-c", check].map(str::to_owned).into();
    commands.begin(node, Purpose::Fault, argv, BTreeMap::new()).map_err(|why| failure(why, Vec::new()))?;
    while !shared.interrupt.asked() {
        match commands.outcome(node, Purpose::Fault) {
            Some(CommandEnd { code: Some(0), .. }) => break,
            Some(CommandEnd { output, .. }) => return Err(missing(needs, &place, output)),
            None if Instant::now() >= until => {
                return Err(failure("the `check` of [needs] did not end".to_owned(), Vec::new()));
            }
            None => std::thread::sleep(POLL),
        }
    }
    Ok(())
}

pub(crate) struct RealOperator {
    shared: Arc<RunContext>,
    /// The requests to the client program that are under way, by node.
    requests: BTreeMap<String, JoinHandle<(Outcome, Option<String>)>>,
}

impl RealOperator {
    pub(crate) fn new(shared: &Arc<RunContext>) -> Self {
        Self { shared: Arc::clone(shared), requests: BTreeMap::new() }
    }

    /// Writes the `files` of a node that is down as its templates make them now, if they are `wanted` by name and text.
    fn write_files(&self, node: &str, wanted: impl Fn(&String, &String) -> bool) -> Result<(), String> {
        let RunContext { plan, situations, .. } = &*self.shared;
        let Some((mut rendered, place)) = situations.render_anew(plan, node)?.zip(plan.place_of(node)) else {
            return Ok(());
        };
        rendered.files.retain(|name, text| wanted(name, text));
        self.shared.backend.write(&plan.nodes[place].process, &rendered.files)
    }
}

impl Operator for RealOperator {
    fn begin(&mut self, node: &str, command: &Command, subject: Option<(&str, &str)>) -> Result<(), String> {
        let RunContext { plan, commands, situations, targets, runtime, .. } = &*self.shared;
        if command.is_request {
            let (performer, place) = targets
                .place_of(node)
                .and_then(|place| Some((targets.performer(place)?, place)))
                .ok_or("the client program does not know this node")?;
            let Command { text, within, .. } = command.clone();
            self.requests.insert(
                node.to_owned(),
                runtime.spawn(async move { performer.request(place, &text, within).await }),
            );
            return Ok(());
        }
        let argv = situations.words(plan, node, &command.text, subject)?;
        self.shared.assertions.before_start(&files::commands(node));
        let env =
            situations.render_anew(plan, node)?.map(|now| now.outside.unwrap_or(now.env)).unwrap_or_default();
        commands.as_ref().ok_or("the workload has no commands")?.begin(node, Purpose::Fault, argv, env)
    }

    fn outcome(&mut self, node: &str) -> Option<CommandEnd> {
        if !self.requests.contains_key(node) {
            return self.shared.commands.as_ref()?.outcome(node, Purpose::Fault);
        }
        self.requests.get(node).filter(|request| request.is_finished())?;
        let (outcome, error) =
            self.shared.runtime.block_on(self.requests.remove(node)?).unwrap_or((Outcome::Info, None));
        let code = match outcome {
            Outcome::Ok => Some(0),
            Outcome::Fail => Some(1),
            Outcome::Info => None,
        };
        Some(CommandEnd { code, output: Vec::from_iter(error) })
    }

    fn abort(&mut self, node: &str) {
        match self.requests.get(node) {
            Some(request) => request.abort(),
            None => self.shared.commands.iter().for_each(|commands| commands.abort(node, Purpose::Fault)),
        }
    }

    fn set_clients(&mut self, node: &str, is_served: bool) {
        self.shared.targets.set_member(node, is_served);
    }

    fn set_member(&mut self, node: &str, is_member: bool) {
        let mut changes = self.shared.situations.changes();
        changes.outside.retain(|other| other != node);
        match is_member {
            true => changes.joined.push(node.to_owned()),
            false => changes.outside.push(node.to_owned()),
        }
        changes.are_new = true;
    }

    fn renew(&mut self, node: &str) -> Result<(), String> {
        self.shared.machines.renew(node)?;
        self.shared.replace_machine(node)?;
        self.write_files(node, |_, _| true)
    }

    fn set_version(&mut self, node: &str, version: &str, fault: u64) -> Result<(), String> {
        let RunContext { plan, situations, recorder, .. } = &*self.shared;
        situations.changes().are_new = true;
        let (before, image) =
            situations.render_anew(plan, node)?.map(|it| (it.files, it.image)).unwrap_or_default();
        situations.changes().versions.insert(node.to_owned(), version.to_owned());
        if let Some(root) = situations
            .render_anew(plan, node)?
            .and_then(|now| now.image)
            .filter(|root| Some(root) != image.as_ref())
        {
            // The tracer holds files of the old mount, through which no later power loss could undo anything.
            self.shared.machines.change(node, Change::Checkpoint);
            self.shared.hosts.change_image(node, root);
            self.shared
                .hosts
                .replace(node)
                .map_err(|error| format!("the new image of {node} cannot be mounted: {error}"))?;
        }
        let seen = Seen::Version {
            version: version.to_owned(),
            at_ms: recorder.clock().elapsed().as_millis() as u64,
        };
        recorder.machine(&MachineEvidence { of_fault: fault, node: node.to_owned(), seen });
        // The node may have changed the others itself.
        self.write_files(node, |name, text| before.get(name) != Some(text))
    }

    fn is_ready(&self, node: &str) -> bool {
        self.shared.readiness.is_ready(node)
    }

    fn ready_within(&self, node: &str) -> Duration {
        let plan = &self.shared.plan;
        plan.node(node).map_or(self.shared.ready_within, |own| own.ready_within)
    }

    fn record(&mut self, evidence: &MachineEvidence) {
        self.shared.recorder.machine(evidence);
        self.shared.tell(|| Input::Command(evidence.clone()));
    }

    fn give_up_undoing(&mut self) {
        self.shared.situations.changes().is_stuck = true;
    }
}
