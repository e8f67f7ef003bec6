//! Data that nodes hold before the load, where the harness cannot give them an empty machine. Checks would take it for values that
//! nobody has written, or, with the same seed, for writes that were in fact lost.

use std::time::Duration;

use crate::start::started::System;
use clients::client::Answer;
use clients::load::Prober;
use histories::history::{Outcome, Value};
use workload::Workload;

/// How many of the load's first keys are read at each node.
const MOST_KEYS: usize = 16;

/// Which node holds data under a key of the load, from an earlier run or from a job. With the remedy.
pub(crate) async fn before_the_load(
    System { shared, plan, .. }: &System,
    workload: &Workload,
) -> Option<String> {
    let remedy = match shared.jobs {
        Some(_) => "A job may have written it: leave that out with `compose.skip`",
        None if shared.backend.keeps_old_files() => {
            "What a node writes outside its own folder stays on its host: remove the files of earlier runs there, or let the node use \
             a relative path"
        }
        None if workload.has_networks() && shared.has_common_files() => {
            "Without namespaces, what a node writes outside its working directory stays on this machine: remove the files of earlier \
             runs, and let the node use a relative path"
        }
        None => return None,
    };
    // Only a user's checker knows what its keys should hold at first, and a load's own set-up overwrites them.
    if !workload.checkers.is_empty() || !plan.setup().is_empty() {
        return None;
    }
    let mut keys = vec![plan.prefixed("unwritten"), plan.own_key(0)];
    keys.extend(plan.recent_keys(Duration::ZERO).into_iter().take(MOST_KEYS));
    let mut reads = plan.final_ops(&keys);
    reads.retain(|read| read.op.has_key && !read.op.mutates());
    for (place, node) in shared.plan.replicas().iter().enumerate() {
        let mut prober = Prober::new(&shared.targets, shared.clients, place)?;
        for read in &reads {
            let answer = prober.look_by(read).await;
            // A node that shows something for any key has a bug, which is for the checks to prove.
            let invents = read.key == keys[0] && shows_something(&answer);
            if invents || !answer.answered || shared.interrupt.asked() {
                break;
            }
            if shows_something(&answer) {
                return Some(format!("node {node} has data for {} before the load. {remedy}", read.key));
            }
        }
    }
    None
}

/// How the data that the node in `place` of a running cluster holds would get into the run, if it would.
pub(crate) async fn foreign_data(System { shared, plan, .. }: &System, place: usize) -> Option<String> {
    let mut prober = Prober::new(&shared.targets, shared.clients, place)?;
    let keys = [plan.prefixed("unwritten")];
    // Nothing but this tells that a client program ignores the keys.
    for read in plan.final_ops(&keys).iter().filter(|read| read.op.has_key && !read.op.mutates()) {
        if shows_something(&prober.look_by(read).await) {
            return Some(format!(
                "shows data for `{}` of {}, which nobody has written, so the run cannot be kept apart from what is there",
                read.op.name, read.key
            ));
        }
    }
    let state = match shared.targets.protocol().has_snapshot() {
        true => prober.look(&keys).await,
        false => return None,
    };
    // It would count against the node in the end.
    (state.outcome != Outcome::Ok && (state.raw.is_some() || !state.answered)).then(|| {
        format!(
            "does not show what it holds ({}); without `[snapshot]` in the protocol file, only the keys of the run are read",
            state.error.unwrap_or_default()
        )
    })
}

fn shows_something(answer: &Answer) -> bool {
    // Stores have many ways to say that there is nothing.
    let is_nothing =
        |value: &Value| value.is_nil() || ["", "0", "[]", "{}", "false"].contains(&&*value.plain());
    answer.outcome == Outcome::Ok
        && (!is_nothing(&answer.value) || answer.entries.as_deref().is_some_and(|log| !log.is_empty()))
}
