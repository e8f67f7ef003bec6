//! `[[setup]]`: commands in the environment of a node and requests to it, before the load and after each later start.

use std::cell::RefCell;
use std::ops::Range;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::context::RunContext;
use crate::drive::commands::Purpose;
use crate::observe::assertions::files;
use crate::observe::events::Ended;
use crate::options::Options;
use crate::start::kept::{keep, pass_to_client_program};
use crate::start::started::{LOG_LINES, SetupError, System};
use crate::time_limit::{CpuAwareTimeout, MAX_EXTENSION};
use clients::client::steps::StepFailure;
use reports::results::Failure;
use reports::style::clean;
use workload::fault::world::CommandEnd;
use workload::{Action, SetupStep, StepTime, render_request};

/// How often a step that is under way is looked at.
const POLL: Duration = Duration::from_millis(10);
/// The pause before a step is tried again.
const RETRY: Duration = Duration::from_millis(100);

/// Performs the steps with these indexes for the first time, one after the other.
///
/// # Errors
/// When a step fails or takes longer than `ready-within`, or a node exits meanwhile.
pub fn carry_out(options: &Options, system: &System, numbers: Range<usize>) -> Result<(), SetupError> {
    let (shared, plan) = (&*system.shared, &system.shared.plan);
    for number in numbers.clone() {
        let step = &plan.setup[number];
        // A spare has its steps for every start when it joins.
        for place in step.nodes.iter().copied().filter(|place| {
            !plan.nodes[*place].is_spare || step.nodes.len() == 1 && step.when != StepTime::EveryStart
        }) {
            let (time_limit, ended) =
                (CpuAwareTimeout::new(shared.ready_within, shared, &plan.ids), RefCell::new(None));
            let is_over = || {
                let mut ended = ended.borrow_mut();
                *ended = ended.take().or_else(|| system.events.next_end(Duration::ZERO).transpose());
                ended.is_some() || options.interrupt.asked() || time_limit.is_over()
            };
            let done = system.runtime.block_on(insist(shared, step, place, &is_over));
            let name = name(shared, number, place);
            let (what, log) = match (done, ended.take()) {
                _ if options.interrupt.asked() => return Ok(()),
                (_, Some(Ok(Ended { node, status, exit, .. }))) => {
                    (format!("node {node} ended during {name}: {status}"), exit.log)
                }
                (_, Some(Err(why))) => (why.to_owned(), Vec::new()),
                (Ok(()), None) => continue,
                (Err(StepFailure { why, output, .. }), None) if time_limit.is_over() => {
                    let (within, longer) =
                        (humantime::format_duration(shared.ready_within), &plan.longer_ready_within);
                    (
                        format!(
                            "{name} had not succeeded after {within}: {why}; to give it longer, {longer}"
                        ),
                        output,
                    )
                }
                (Err(StepFailure { why, output, .. }), None) => (format!("{name} failed: {why}"), output),
            };
            let log = log[log.len().saturating_sub(LOG_LINES)..]
                .iter()
                .map(|line| checks::cut(&clean(&secrets::mask(line)), 500));
            return Err(SetupError::System(Failure { what, log: log.collect(), ..Failure::default() }));
        }
    }
    if numbers.end == plan.setup.len() {
        pass_to_client_program(shared).map_err(SetupError::harness)?;
        shared.situations.changes().is_set_up = true;
    }
    Ok(())
}

/// Whether the node in `place` is far enough for a step that does not wait until it is ready.
pub(crate) fn can_take_steps(shared: &RunContext, place: usize) -> bool {
    let node = &shared.plan.ids[place];
    // One that is ready by a command need not listen at its first port.
    shared.is_listening(node) || shared.readiness.is_ready(node)
}

/// The next step that the node in `place` needs after a start, with its index.
fn due(shared: &RunContext, place: usize) -> Option<(usize, &SetupStep)> {
    let is_own =
        |(_, step): &(usize, &SetupStep)| step.when == StepTime::EveryStart && step.nodes.contains(&place);
    let done = shared.preparations[&shared.plan.ids[place]].steps_done.load(Ordering::Relaxed);
    shared
        .plan
        .setup
        .iter()
        .enumerate()
        .filter(is_own)
        .nth(done)
        .filter(|_| shared.situations.changes().is_set_up)
}

/// Tries once each step that the node in `place` still needs after its start. The error says which has not succeeded.
pub(crate) async fn after_start(
    shared: &RunContext,
    place: usize,
    is_over: impl Fn() -> bool,
) -> Result<(), String> {
    let _turn = shared.preparations[&shared.plan.ids[place]].stepping.lock().await;
    while let Some((number, step)) = due(shared, place) {
        if !can_take_steps(shared, place) && shared.plan.nodes[place].ready.is_none() {
            return Err("it has opened no port".to_owned());
        }
        if let Err(StepFailure { why, output, .. }) = attempt(shared, step, place, &is_over).await {
            let why = output
                .last()
                .iter()
                .fold(why, |why, line| format!("{why} ({})", clean(&secrets::mask(line))));
            tokio::time::sleep(RETRY).await;
            return Err(format!("{} failed: {why}", name(shared, number, place)));
        }
    }
    Ok(())
}

/// A node that listens and still lacks a step may fail to serve through no fault of its own.
pub(crate) fn doubt(shared: &RunContext, node: &str) -> Option<String> {
    let place = shared.plan.place_of(node).filter(|place| can_take_steps(shared, *place))?;
    Some(format!(
        "{} has not succeeded since that node was started again",
        name(shared, due(shared, place)?.0, place)
    ))
}

fn name(shared: &RunContext, number: usize, place: usize) -> String {
    format!(
        "step {} of the setup, `{}` at {},",
        number + 1,
        shared.plan.setup[number].action.label(),
        shared.plan.ids[place]
    )
}

/// Repeats a step while it is refused. One for every start may be repeated whatever has happened.
async fn insist(
    shared: &RunContext,
    step: &SetupStep,
    place: usize,
    is_over: &impl Fn() -> bool,
) -> Result<(), StepFailure> {
    let mut last = None;
    loop {
        match attempt(shared, step, place, is_over).await {
            // The attempt that was cut short says less than the one before.
            Err(failure) if is_over() => return Err(last.unwrap_or(failure)),
            Err(failure) if failure.is_refusal || step.when == StepTime::EveryStart => last = Some(failure),
            done => return done,
        }
        tokio::time::sleep(RETRY).await;
    }
}

async fn attempt(
    shared: &RunContext,
    step: &SetupStep,
    place: usize,
    is_over: &impl Fn() -> bool,
) -> Result<(), StepFailure> {
    let RunContext { plan, situations, .. } = shared;
    let (node, plain) = (&plan.ids[place], |why: String| StepFailure { why, ..StepFailure::default() });
    let ((workload, facts), commands) = plan
        .later
        .as_ref()
        .zip(shared.commands.as_ref())
        .ok_or_else(|| plain("the workload has no steps".to_owned()))?;
    let pid = shared.cluster.pid(node);
    let output = match &step.action {
        Action::Run(command) => {
            let argv = situations.words(plan, node, command, None).map_err(plain)?;
            let env =
                situations.render_anew(plan, node).map_err(plain)?.map(|now| now.outside.unwrap_or(now.env));
            shared.assertions.before_start(&files::commands(node));
            commands.begin(node, Purpose::Setup, argv, env.unwrap_or_default()).map_err(plain)?;
            loop {
                match commands.outcome(node, Purpose::Setup) {
                    Some(CommandEnd { code: Some(0), .. }) => {
                        break std::mem::take(&mut *shared.preparations[node].output.0.lock());
                    }
                    Some(CommandEnd { code, output }) => {
                        let why = code
                            .map_or_else(|| "it was killed".to_owned(), |code| format!("exit code {code}"));
                        return Err(StepFailure { why, output, is_refusal: false });
                    }
                    None if is_over() => commands.abort(node, Purpose::Setup),
                    None => {}
                }
                tokio::time::sleep(POLL).await;
            }
        }
        Action::Request(request) => {
            let request = render_request(
                &workload.layout(),
                request,
                (place, &facts[place]),
                &situations.of_node(node),
            );
            let request = request.map_err(|error| plain(format!("it {}", error.message)))?;
            let address = shared
                .address(node, facts[place].port)
                .ok_or_else(|| plain("the node has no port".to_owned()))?;
            let given_up = async {
                while !is_over() {
                    tokio::time::sleep(POLL).await;
                }
            };
            tokio::select! {
                answer = request.send(shared.targets.protocol(), address, shared.ready_within * MAX_EXTENSION) => answer?,
                () = given_up => return Err(plain("there was no answer".to_owned())),
            }
        }
    };
    if step.when == StepTime::EveryStart && shared.cluster.pid(node) == pid {
        shared.preparations[node].steps_done.fetch_add(1, Ordering::Relaxed);
    }
    keep(shared, step, &output).map_err(|why| StepFailure {
        output: String::from_utf8_lossy(&output).lines().map(str::to_owned).collect(),
        ..plain(why)
    })
}
