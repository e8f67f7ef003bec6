//! `load.subscribers` and `load.delivery`, whose meaning depends on the client and the checks.

use super::program::MAX_PROCESSES;
use checks::WATCH;
use clients::client::Protocol;
use clients::load::{LoadSpec, Plan};
use config::{Section, list};
use loads::{Keys, watch};

/// The most subscribers of a shared client program. Each asks again and again while its node is down.
const MAX_WATCHERS: u64 = 1000;

/// Gives the load of a client program its defaults, and reports watchers that it cannot have at so many `nodes`.
/// `is_shared`: one process serves all.
pub(crate) fn of_program(section: &Section<'_>, load: &mut LoadSpec, is_shared: bool, nodes: usize) {
    let Some(field) = section.field("subscribers").filter(|_| load.subscribers > 0) else {
        // A program is asked only for what the workload names.
        load.subscribers = 0;
        return;
    };
    if !WATCH.loads.contains(&load.kind) {
        let kinds: Vec<String> = WATCH.loads.iter().map(|kind| format!("\"{kind}\"")).collect();
        let title = format!("is {}, but a load of kind \"{}\" has no events", load.subscribers, load.kind);
        field.fail(title, format!("expected no `subscribers`, or the kind {}", list(&kinds, "or")));
        return;
    }
    // Each key has watchers of its own, from its first use to the end of the run.
    if section.field("rotate").is_none() {
        load.rotate = None;
    }
    if section.field("keys").is_none() {
        load.keys = 2;
    }
    let count = Plan::new(load, 0, nodes).count_subscribers();
    let most = if is_shared { MAX_WATCHERS } else { MAX_PROCESSES.into() };
    if count > most {
        let shared = if is_shared { "" } else { ", or `shared = true` in [client]" };
        field.fail(
            format!(
                "makes {count} watchers, as each key that is ever used has {} at each node",
                load.subscribers
            ),
            format!("expected at most {most}: fewer `keys`, a longer `rotate`{shared}"),
        );
    }
}

/// Reports what is asked for although `protocol` cannot give it: a run without it would pass for one with it.
pub(crate) fn check(section: &Section<'_>, load: &LoadSpec, protocol: &Protocol) {
    if let Some(field) = section.field("delivery").filter(|_| !protocol.is_program()) {
        field.fail("is a promise to the subscribers of a client program", "expected a `client.command`");
    }
    let Some(field) = section.field("subscribers").filter(|_| load.subscribers > 0 && !protocol.is_program())
    else {
        return;
    };
    if load.kind.keys != Keys::Topics {
        field.fail(
            format!("is {}, but a protocol file has subscribers only in a log", load.subscribers),
            "expected no `subscribers`, or a `client.command`",
        );
    } else if !protocol.can_subscribe() {
        field.fail(
            format!("is {}, but the protocol {} cannot subscribe", load.subscribers, protocol.name()),
            "expected no `subscribers`, or a protocol file with `[subscribe]` and `deliver`",
        );
    }
}

/// Reports the check of watchers in `[checks]`, if there are none.
pub(crate) fn refuse_check(checks: &Section<'_>, load: &LoadSpec, protocol: &Protocol) {
    let is_idle = WATCH.loads.contains(&load.kind) && !(protocol.is_program() && load.subscribers > 0);
    if let Some(field) = checks.field(watch::CHECK).filter(|_| is_idle) {
        field.fail("has no watchers to judge", "expected a `client.command`, and subscribers = 1 in [load]");
    }
}
