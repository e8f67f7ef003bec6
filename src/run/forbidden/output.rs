//! Searches what a node prints, and records forbidden lines.

use std::sync::Arc;

use crate::run::plan::NodePlan;
use cluster::{Cluster, Forbidden};
use histories::history::recorder::Recorder;
use workload::LogRule;

pub(super) fn forbidden<'a>(
    node: &str,
    rules: impl Iterator<Item = &'a LogRule>,
    recorder: &Arc<Recorder>,
) -> Forbidden {
    let (recorder, id) = (Arc::clone(recorder), node.to_owned());
    let record = move |line| _ = recorder.forbidden(&id, &line);
    Forbidden { patterns: rules.map(|rule| rule.pattern.clone()).collect(), listener: Box::new(record) }
}

/// Has forbidden lines recorded by the threads that read the node's output, so that none is missed when the run ends.
pub fn watch_output(node: &NodePlan, cluster: &Cluster, recorder: &Arc<Recorder>) {
    let rules = node.forbid_in_log.iter().filter(|rule| rule.file.is_none());
    if rules.clone().next().is_some() {
        cluster.forbid_in_log(&node.process.id, forbidden(&node.process.id, rules, recorder));
    }
}
