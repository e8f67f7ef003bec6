//! `[[setup]]`: commands that run once, each in the environment of its node.
//!
//! For the cluster a step is another named process, with the working directory, network and files of its node.

use std::time::Duration;

use crate::observe::assertions::files;
use crate::observe::events::Ended;
use crate::options::Options;
use crate::start::started::{LOG_LINES, SetupError, System};
use crate::time_limit::CpuAwareTimeout;
use reports::results::Failure;

/// How often the run checks whether it was interrupted.
const POLL: Duration = Duration::from_millis(20);

/// The process name of the step with index `number`. Node ids contain no space, so it is unique.
pub(crate) fn name(number: usize) -> String {
    format!("setup {}", number + 1)
}

/// Runs the steps, one after the other.
///
/// # Errors
/// When a step fails or takes longer than `ready-within`, or a node exits meanwhile.
pub fn carry_out(options: &Options, system: &System) -> Result<(), SetupError> {
    let plan = &system.shared.plan;
    for (number, step) in plan.setup.iter().enumerate() {
        let fail = |what: String| {
            let log = system.shared.cluster.log_tail(&name(number), LOG_LINES);
            SetupError::System(Failure { what, log, ..Failure::default() })
        };
        system.shared.assertions.before_start(&files::commands(&plan.ids[step.node]));
        let step = format!("step {} of the setup, `{}` at {},", number + 1, step.label, plan.ids[step.node]);
        system.shared.cluster.start(&name(number)).map_err(|error| fail(format!("{step}: {error}")))?;
        let within = system.shared.ready_within;
        let time_limit = CpuAwareTimeout::new(within, &system.shared, &plan.ids);
        while !options.interrupt.asked() {
            match system.events.next_end(POLL).map_err(|why| fail(why.to_owned()))? {
                Some(Ended { node, status, .. }) if node == name(number) => match status.code {
                    Some(0) => break,
                    _ => return Err(fail(format!("{step} failed: {status}"))),
                },
                Some(Ended { node, status, .. }) => {
                    return Err(fail(format!("node {node} ended during {step}: {status}")));
                }
                None if time_limit.is_over() => {
                    let within = humantime::format_duration(within);
                    let longer = &plan.longer_ready_within;
                    return Err(fail(format!(
                        "{step} had not ended after {within}; to give it longer, {longer}"
                    )));
                }
                None => {}
            }
        }
    }
    Ok(())
}
