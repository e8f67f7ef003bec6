//! `post-start` and `pre-stop`: commands in a node's image, each of which is a further process of the node.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use crate::context::RunContext;
use crate::drive::commands::Purpose;

const POLL: Duration = Duration::from_millis(10);

impl RunContext {
    /// Runs a command beside `node`, unless it `is_over` first. The error begins with its `name`.
    pub(crate) async fn must_succeed(
        &self,
        (node, purpose, name): (&str, Purpose, &str),
        (argv, env): (Vec<String>, BTreeMap<String, String>),
        is_over: impl Fn() -> bool,
    ) -> Result<(), String> {
        let commands = self.commands.as_ref().ok_or("the workload has no commands")?;
        commands.begin(node, purpose, argv, env)?;
        loop {
            match commands.outcome(node, purpose) {
                Some(end) if end.code == Some(0) => return Ok(()),
                Some(end) => {
                    let last = end.output.last().map(|line| format!(" ({line})")).unwrap_or_default();
                    return Err(format!("{name} did not succeed{last}"));
                }
                None if is_over() => commands.abort(node, purpose),
                None => {}
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// Begins `post-start` of a node that was just started.
    pub(crate) fn begin_hooks(self: &Arc<Self>, node: &str, pid: u32) {
        let Some(count) = self.plan.container(node).map(|it| it.post_start.len()).filter(|count| *count > 0)
        else {
            return;
        };
        let (shared, node) = (Arc::clone(self), node.to_owned());
        self.runtime.spawn(async move {
            let mut last = shared.preparations[&node].hooks.lock().await;
            *last = Some((pid, run(&shared, (&node, pid), 0..count).await));
        });
    }
}

/// How `post-start` has ended for the start of `node` as `pid`; `None`: it has not yet.
pub(crate) fn outcome(shared: &RunContext, node: &str, pid: u32) -> Option<Result<(), String>> {
    if shared.plan.container(node).is_none_or(|it| it.post_start.is_empty()) {
        return Some(Ok(()));
    }
    let last = shared.preparations[node].hooks.try_lock().ok()?.clone();
    last.filter(|(own, _)| *own == pid).map(|(_, outcome)| outcome)
}

/// Asks a node to end as an engine does, if it has a `stop-signal`. Returns its pid, unless it is down.
pub(crate) fn stop(shared: &Arc<RunContext>, node: &str) -> Option<u32> {
    let container = shared.plan.container(node)?;
    let signal = container.stop_signal.unwrap_or(cluster::Signal::SIGTERM);
    let pid = shared.cluster.pid(node).filter(|_| shared.cluster.is_started(node))?;
    if container.pre_stop.is_empty() {
        return shared.cluster.ask_to_end(node, pid, signal).then_some(pid);
    }
    let numbers = container.post_start.len()..container.post_start.len() + container.pre_stop.len();
    let (context, node) = (Arc::clone(shared), node.to_owned());
    shared.runtime.spawn(async move {
        // The node is to end all the same, and the hook's log says what went wrong.
        let _ = run(&context, (&node, pid), numbers).await;
        context.cluster.ask_to_end(&node, pid, signal);
    });
    Some(pid)
}

/// Runs the hooks with these numbers until one fails. As in a container, they end with the node.
async fn run(shared: &RunContext, (node, pid): (&str, u32), numbers: Range<usize>) -> Result<(), String> {
    let hooks = shared.plan.node(node).into_iter().flat_map(|plan| plan.process.hooks());
    let is_over = || shared.cluster.pid(node) != Some(pid) || !shared.cluster.is_started(node);
    for (number, hook) in hooks.enumerate().filter(|(it, _)| numbers.contains(it)).collect::<Vec<_>>() {
        let name = format!("its hook `{}`", shell_words::join(&hook.argv));
        shared
            .must_succeed(
                (node, Purpose::Hook(number), &name),
                (hook.argv.clone(), hook.env.clone()),
                is_over,
            )
            .await?;
    }
    Ok(())
}
