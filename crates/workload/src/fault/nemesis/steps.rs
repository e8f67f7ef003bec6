//! An operator's work as a list of steps.

use std::collections::VecDeque;
use std::time::Duration;

use histories::history::nemesis::Evidence;

use crate::fault::Work;
use crate::fault::command::Command;
use crate::fault::roster::Members;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Runs a command at the node, once.
    Run(Command),
    /// Runs a command at the node until it succeeds.
    Undo(Command),
    /// Runs a command at one member after the other until it succeeds. The node is the value of this variable.
    AskMembers(Command, &'static str),
    /// Waits until the fault is lifted.
    AwaitLift,
    /// Sends SIGTERM, waits for the end of the process, and keeps the node down.
    Stop,
    /// Gives it new files.
    Renew,
    Switch(String),
    /// Lets it run, and does not wait.
    Start,
    /// Waits until it is ready, or has ended by itself.
    AwaitReady,
    /// Sends clients to it, or no longer.
    Serve(bool),
    /// It is a member from now on, or none.
    Count(bool),
}

/// The work of one fault.
#[derive(Clone, Debug, Default)]
pub(super) struct Job {
    pub fault: usize,
    /// Whether it waits for the others of this kind before it: members change, and nodes are upgraded, one at a time.
    pub takes_turns: bool,
    /// Each with its node. Empty until it has begun.
    pub steps: VecDeque<(String, Step)>,
    pub has_begun: bool,
    pub evidence: Evidence,
    /// When its fault is lifted; `None`: at the heal.
    pub lifted_at: Option<Duration>,
    /// When commands are tried no more; `None`: the load still runs.
    pub gives_up_at: Option<Duration>,
    /// When the first of `steps` was first looked at.
    pub step_began: Option<Duration>,
    /// The node at which its command is under way, and when that is killed.
    pub running: Option<(String, Duration)>,
    /// How often the first of `steps` has been tried, and when it may be again.
    pub attempts: u64,
    pub retry_at: Duration,
    /// Whether a command of the user has succeeded.
    pub has_run: bool,
    /// Why it has not taken effect.
    pub failure: Option<String>,
}

/// The steps of `work` on one node.
pub(super) fn of(work: &Work, members: &Members) -> Vec<Step> {
    match work {
        Work::Join => {
            let ask = members.join.clone().map(|command| Step::AskMembers(command, "joining"));
            let (before, after) = if members.starts_first { (None, ask) } else { (ask, None) };
            let start = [Step::Count(true), Step::Renew, Step::Start, Step::AwaitReady];
            [Step::Stop]
                .into_iter()
                .chain(before)
                .chain(start)
                .chain(after)
                .chain([Step::Serve(true)])
                .collect()
        }
        Work::Leave => {
            let tell =
                members.leave.clone().map_or(Step::Stop, |command| Step::AskMembers(command, "leaving"));
            vec![Step::Serve(false), tell, Step::Count(false)]
        }
        Work::Upgrade(version) => {
            vec![Step::Stop, Step::Switch(version.clone()), Step::Start, Step::AwaitReady]
        }
        Work::Run(fault) => vec![Step::Run(fault.command.clone())],
    }
}
