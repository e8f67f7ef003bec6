//! Searches what a node prints.

use std::sync::Arc;

use crate::prepare::plan::NodePlan;
use cluster::{Cluster, Forbidden};
use histories::history::recorder::Recorder;

/// Has forbidden lines recorded by the threads that read the node's output, so that none is missed when the run ends.
pub fn watch_output(node: &NodePlan, cluster: &Cluster, recorder: &Arc<Recorder>) {
    let rules = node.forbid_in_log.iter().filter(|rule| rule.file.is_none());
    let patterns = Vec::from_iter(rules.map(|rule| rule.pattern.clone()));
    if !patterns.is_empty() {
        let (recorder, id) = (Arc::clone(recorder), node.process.id.clone());
        let listener = Box::new(move |line| _ = recorder.forbidden(&id, &line));
        cluster.forbid_in_log(&node.process.id, Forbidden { patterns, listener });
    }
}
