//! Recording the assertions inside the nodes, which Antithesis's SDKs write to the file that [`ASSERTIONS_VARIABLE`] names.

mod line;
mod output;
#[cfg(test)]
mod tests;

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use self::output::Output;
use super::jail::assertions_place;
use super::plan::{ASSERTIONS_VARIABLE, NodePlan};
use crate::cluster::NodeSpec;
use crate::history::recorder::Recorder;

/// The lines have no times, so this is how exactly these are known.
const POLL: Duration = Duration::from_millis(10);

/// Reads the files of all nodes on a thread of its own.
pub struct AssertionWatch {
    outputs: Arc<Mutex<Vec<Output>>>,
    recorder: Arc<Recorder>,
}

impl AssertionWatch {
    /// Creates the files, which must exist before the sandboxes that show them.
    pub(super) fn start(nodes: &[NodePlan], recorder: &Arc<Recorder>) -> io::Result<Self> {
        let create = |NodePlan { process, .. }: &NodePlan| {
            Some(Output::create(&process.id, process.confinement.assertions.as_ref()?))
        };
        let all = nodes.iter().filter_map(create).collect::<io::Result<Vec<_>>>()?;
        let outputs = Arc::new(Mutex::new(all));
        let watch = AssertionWatch { outputs: Arc::clone(&outputs), recorder: Arc::clone(recorder) };
        let recorder = Arc::clone(recorder);
        std::thread::Builder::new().name("assertions".into()).spawn(move || {
            loop {
                std::thread::sleep(POLL);
                let mut outputs = lock(&outputs);
                if outputs.is_empty() {
                    return;
                }
                for output in outputs.iter_mut() {
                    output.look(&recorder);
                }
            }
        })?;
        Ok(watch)
    }

    /// Tells a node of its file. Commands that run beside it must not know of it, as their SDK may truncate it.
    pub(super) fn announce(&self, node: &NodePlan, spec: &mut NodeSpec) -> io::Result<()> {
        let Some(path) = &node.process.confinement.assertions else { return Ok(()) };
        spec.env
            .insert(ASSERTIONS_VARIABLE.to_owned(), assertions_place(path, &spec.jail).display().to_string());
        let Some(user) = spec.jail.other_user() else { return Ok(()) };
        let outputs = lock(&self.outputs);
        outputs.iter().filter(|output| output.node == spec.id).try_for_each(|output| output.give_to(user))
    }

    /// Records the rest of what the last process of `node` wrote, which the next one may erase.
    pub(super) fn before_start(&self, node: &str) {
        if let Some(output) = lock(&self.outputs).iter_mut().find(|output| output.node == node) {
            output.close_off(&self.recorder);
        }
    }

    /// Records what the nodes have written so far. From now on the history is another one, which knows none of that.
    pub(super) fn hand_over(&self) {
        for output in lock(&self.outputs).iter_mut() {
            output.look(&self.recorder);
            output.forget();
        }
    }

    /// Records the rest and removes the files. It must be called before the nodes are ended, as they see each other go.
    pub(super) fn end(&self) {
        let outputs = std::mem::take(&mut *lock(&self.outputs));
        outputs.into_iter().for_each(|mut output| output.close_off(&self.recorder));
    }
}

impl Drop for AssertionWatch {
    fn drop(&mut self) {
        self.end();
    }
}

fn lock(outputs: &Mutex<Vec<Output>>) -> MutexGuard<'_, Vec<Output>> {
    outputs.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A note for the report, if the workload sends the assertions of some nodes elsewhere.
pub(super) fn note_on_unread(nodes: &[NodePlan]) -> Option<String> {
    let unread = nodes.iter().filter(|node| node.process.confinement.assertions.is_none());
    let unread: Vec<&str> = unread.map(|node| node.process.id.as_str()).collect();
    (!unread.is_empty()).then(|| {
        format!(
            "the assertions of {} were not read, as the workload sets {ASSERTIONS_VARIABLE}",
            crate::check::list(&unread)
        )
    })
}
