//! Starts the nodes and reports why one does not start.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use super::running::{AttemptTimeout, with_place};
use super::{Obstacle, Running, files, usage};
use run::observe::events::Ended;
use run::options::Options;
use run::start::client_ports;
use run::start::setup_steps;
use run::start::started::SetupError;
use run::start::supervisor::{Failed, Supervisor};
use run::time_limit::{Idleness, MAX_EXTENSION};
use workload::Workload;

/// How often a starting node is checked.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// How long after opening a port a program may take to print that it is ready or listen on its assigned port. Some
/// never do.
const SETTLE_LIMIT: Duration = Duration::from_secs(2);

/// Like [`bring_up`], but also diagnoses missing files and wrong arguments.
pub(super) fn all(workload: &Workload, system: &Running, options: &Options) -> Result<(), Obstacle> {
    bring_up(workload, system, options).map_err(|obstacle| {
        let complains = |line: &String| {
            let line = line.to_lowercase();
            ["usage", "argument", "flag", "option"].iter().any(|word| line.contains(word))
        };
        let argv = system.shared.cluster.argv(&workload.cluster.nodes[0]);
        let starts_elsewhere = workload.cluster.copy.is_some() || workload.cluster.cwd.is_some();
        let folder = files::folder_of_missing(argv, &obstacle.log).filter(|_| !starts_elsewhere);
        if let Some(folder) = folder {
            return Obstacle { sets: vec![format!("cluster.copy={}", folder.display())], ..obstacle };
        }
        if let Some(known) = obstacle.log.iter().find_map(|line| other_ids(line, &workload.cluster.nodes)) {
            return Obstacle { sets: vec![format!("cluster.nodes={known:?}")], ..obstacle };
        }
        let sets = occupied_port(workload, system, &obstacle.log);
        if !sets.is_empty() {
            return Obstacle { sets, ..obstacle };
        }
        let added = workload.cluster.command.strip_prefix("{{ node }} ");
        let wanted = obstacle.log.iter().find_map(|line| usage::wanted_arguments(line));
        let wanted = wanted.or_else(|| obstacle.log.iter().find_map(|line| usage::ports_alone(line, added?)));
        if let Some(wanted) = wanted.filter(|wanted| added.is_some_and(|added| added != wanted)) {
            return Obstacle { sets: vec![format!("cluster.command={{{{ node }}}} {wanted}")], ..obstacle };
        }
        match added {
            Some(added) if obstacle.log.iter().any(complains) => obstacle.help(format!(
                "The workload adds `{added}` to the command. For other arguments, say where they go: \
                 --node 'PROGRAM --port {{{{ port }}}}'; nothing is added then. If it needs none: --set \
                 'cluster.command={{{{ node }}}}'"
            )),
            _ => obstacle,
        }
    })
}

/// Overrides for a program with a fixed port, if a later node finds it occupied by the links to the first node.
/// Empty: a different problem.
fn occupied_port(workload: &Workload, system: &Running, log: &[String]) -> Vec<String> {
    let is_occupied = log.iter().any(|line| {
        let line = line.to_lowercase();
        line.contains("address already in use") || line.contains("eaddrinuse")
    });
    let given: Vec<u16> = system.ports.ports().collect();
    let open = open_ports(system, &workload.cluster.nodes[0]);
    if !is_occupied || workload.cluster.same_port || open.is_empty() {
        return Vec::new();
    }
    let same = "cluster.same-port=true".to_owned();
    match open.iter().find(|port| !given.contains(port)) {
        Some(port) if !open.contains(&given[0]) => vec![format!("cluster.port={port}"), same],
        _ => vec![same],
    }
}

/// The ids a program accepts, if `line` reports one of `nodes` as unknown: `'A' not in ['p1', 'p2']`.
fn other_ids(line: &str, nodes: &[String]) -> Option<Vec<String>> {
    let (before, list) = line.split_once('[')?;
    let (list, _) = list.split_once(']')?;
    let bare = |word: &str| word.trim_matches(|c: char| !c.is_alphanumeric()).to_owned();
    let known: Vec<String> = list.split(',').map(bare).filter(|id| !id.is_empty()).collect();
    let complains = before.split_whitespace().any(|word| nodes.contains(&bare(word)));
    let is_other = known.len() >= nodes.len() && !known.iter().any(|id| nodes.contains(id));
    (complains && is_other).then_some(known)
}

/// Starts every node, waits until each listens or has printed that it is ready, and performs the steps of the setup.
fn bring_up(workload: &Workload, system: &Running, options: &Options) -> Result<(), Obstacle> {
    let (nodes, shared) = (&workload.cluster.nodes, &system.shared);
    let mut supervisor = Supervisor::new(system);
    // Nobody asks whether nodes are ready, as their protocol is not known yet.
    supervisor.goes_by_ports = true;
    let mut until_next = system.allow(workload.cluster.ready_within);
    let at_once = |failed| of_failure(system, failed, "at once");
    // Earlier exits of restarted nodes.
    let restarted: RefCell<BTreeMap<String, Obstacle>> = RefCell::default();
    // Returns whether a node was started for the first time.
    let advance = |supervisor: &mut Supervisor<'_>| {
        let started = supervisor.advance().map_err(at_once)?;
        let ends = started.iter().filter_map(|started| started.after.clone());
        restarted.borrow_mut().extend(ends.map(|(end, _)| (end.node.clone(), at_once(Failed::Exit(end)))));
        Ok(started.iter().any(|started| started.after.is_none()))
    };
    while !supervisor.is_complete() && !options.interrupt.asked() {
        if advance(&mut supervisor)? || supervisor.waits_for_a_job() {
            until_next = system.allow(workload.cluster.ready_within);
        } else if until_next.is_over() {
            let mut started =
                shared.plan.ids.iter().enumerate().filter(|(_, id)| shared.cluster.is_started(id));
            let (place, node) = started.find(|(_, id)| !shared.is_listening(id)).unwrap_or((0, &nodes[0]));
            return Err(silent(workload, system, (place, node), workload.cluster.ready_within));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    let (began, time_limit) = (Instant::now(), system.allow(workload.cluster.ready_within));
    for (place, node) in nodes.iter().enumerate() {
        let mut idleness = Idleness::default();
        let has_console = shared.targets.console(place).is_some();
        let is_library = shared.targets.library(place).is_some();
        let first = system.ports.ports().nth(place).unwrap_or_default();
        let others = workload.cluster.ports.iter().map(|(_, offset)| first + offset);
        let declared: Vec<u16> = others.filter(|_| !has_console).collect();
        let mut settling = None;
        while !is_up(system, place, node) {
            advance(&mut supervisor)?;
            let has_opened =
                |node: &String| open_ports(system, node).iter().any(|port| !declared.contains(port));
            let end = supervisor.exited.iter().find(|end| end.node == *node).cloned();
            let is_settling = match end {
                // It may be restarted, but only if the others listen on their ports.
                Some(_) => nodes.iter().filter(|other| *other != node).all(has_opened),
                None => !is_library && has_opened(node),
            };
            // Reset if the node was restarted.
            settling = settling.filter(|_| is_settling);
            if is_settling {
                settling.get_or_insert_with(|| system.allow(SETTLE_LIMIT));
            }
            // A console program may be waiting for input. Others get as long as in a run.
            let patience = workload.cluster.ready_within * if has_console { 1 } else { MAX_EXTENSION };
            let settled = idleness.lasts(shared, node, patience)
                || settling.as_ref().is_some_and(AttemptTimeout::is_over);
            let given_up = settled || time_limit.is_over();
            // The port has just opened.
            if given_up && !has_console && !is_library && listeners(system, node).contains(&first) {
                break;
            }
            let ended_before = || restarted.borrow().get(node).filter(|_| !has_opened(node)).cloned();
            if given_up
                && let Some(obstacle) = end.map(|end| at_once(Failed::Exit(end))).or_else(ended_before)
            {
                return Err(obstacle);
            }
            if given_up && has_console {
                let sets = own_ports(workload, system);
                if sets.is_empty() {
                    // It may be waiting for input.
                    break;
                }
                return Err(Obstacle {
                    sets,
                    ..Obstacle::new("The nodes do not use the ports that they are given")
                });
            }
            if given_up || options.interrupt.asked() {
                return Err(silent(workload, system, (place, node), began.elapsed()));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        // Opens the links to it at once. Fails only if there is no such node.
        let _ = shared.network.node_answered(node);
    }
    advance(&mut supervisor)?;
    let (patience, mut unknown) = (system.allow(SETTLE_LIMIT), Vec::from_iter(0..nodes.len()));
    while !unknown.is_empty() && !options.interrupt.asked() {
        // If none answers, the search for another protocol begins at the likeliest port.
        let is_late = patience.is_over();
        unknown.retain(|place| {
            system.runtime.block_on(client_ports::find(shared, *place, is_late)).is_err() && !is_late
        });
        std::thread::sleep(if unknown.is_empty() { Duration::ZERO } else { POLL_INTERVAL });
    }
    shared.backend.obstacle().map_or(Ok(()), |why| Err(Obstacle::new(why)))?;
    setup_steps::carry_out(options, system, 0..shared.plan.setup.len()).map_err(|error| match error {
        SetupError::Folder(error) => Obstacle::new(error.to_string()),
        SetupError::System(failure) => Obstacle { log: failure.log, ..Obstacle::new(failure.what) },
    })
}

fn is_up(system: &Running, place: usize, node: &str) -> bool {
    match system.shared.targets.console(place) {
        Some(console) if system.shared.targets.protocol().has_ready_line() => console.is_ready(),
        _ => system.shared.is_listening(node),
    }
}

/// Reports a node that has exited, with its last error. `when` completes "A ended …".
pub(super) fn ended(system: &Running, when: &str) -> Option<Obstacle> {
    let end = system.events.next_end(Duration::ZERO).transpose()?;
    Some(of_failure(system, end.map_or_else(|why| Failed::Harness(why.to_owned()), Failed::Exit), when))
}

fn of_failure(system: &Running, failed: Failed, when: &str) -> Obstacle {
    let Ended { node, exit, .. } = match failed {
        Failed::Exit(end) => end,
        Failed::Job(failure) => return Obstacle { log: failure.log, ..Obstacle::new(failure.what) },
        Failed::Harness(why) => return Obstacle::new(why),
    };
    let (log, mut errors) = (system.readable(&exit.log), system.events.logged.borrow_mut());
    let how = match (exit.signal, exit.code) {
        (Some(signal), _) => format!("by signal {signal}"),
        (None, code) => format!("with exit code {}", code.unwrap_or_default()),
    };
    let logged = errors.iter().rposition(|(own, _)| *own == node);
    let error = logged.map(|last| with_place(&errors.remove(last).1)).or_else(|| likely_reason(&log));
    let error = error.map_or_else(|| ", without output".to_owned(), |error| format!(": {error}"));
    let obstacle = Obstacle { log, ..Obstacle::of(&node, format!("{node} ended {when}, {how}{error}")) };
    match exit.code {
        Some(0) => obstacle.help("a node has to stay in the foreground until it is killed"),
        _ => obstacle,
    }
}

/// The last line that contains an error, otherwise the last line.
fn likely_reason(log: &[String]) -> Option<String> {
    let is_error = |line: &&String| {
        let line = line.to_lowercase();
        ["error", "exception", "cannot", "not found", "fail", "required", "usage"]
            .iter()
            .any(|word| line.contains(word))
    };
    // JavaScript and Java stack frames name functions such as `emitError`.
    let is_frame = |line: &str| line.trim_start().starts_with("at ");
    let lines = || log.iter().rev().filter(|line| !line.trim().is_empty() && !is_frame(line));
    lines().find(is_error).or_else(|| lines().next()).map(|line| line.trim().to_owned())
}

/// Overrides for a program that ignores the ports passed to it and uses fixed ones: the same for all nodes, or
/// consecutive ones. Empty: it uses the ports passed to it.
pub(super) fn own_ports(workload: &Workload, system: &Running) -> Vec<String> {
    let nodes = &workload.cluster.nodes;
    let open: Vec<Vec<u16>> = nodes.iter().map(|node| open_ports(system, node)).collect();
    if system.ports.ports().zip(&open).all(|(given, open)| open.contains(&given)) {
        return Vec::new();
    }
    let mut sets = open.iter().take(1).flatten().filter_map(|first| {
        let port = format!("cluster.port={first}");
        let same = || vec![port.clone(), "cluster.same-port=true".to_owned()];
        let is_successive = all_have(&open, *first, 1);
        if is_successive { Some(vec![port]) } else { all_have(&open, *first, 0).then(same) }
    });
    sets.next().unwrap_or_default()
}

/// Whether node `i` has port `first + i * step` open, for all nodes.
fn all_have(open: &[Vec<u16>], first: u16, step: u16) -> bool {
    let port = |place: u16| first.checked_add(place * step);
    (0..).zip(open).all(|(place, open)| port(place).is_some_and(|port| open.contains(&port)))
}

/// Reports extra consecutive ports that the workload does not declare, with overrides that do. Peers that look for them on their
/// own loopback do not find them.
pub(super) fn unlinked(workload: &Workload, system: &Running) -> Option<Obstacle> {
    /// Offset of the extra ports if the main ports are configurable.
    const DISTANCE: u16 = 1000;
    let cluster = &workload.cluster;
    if !cluster.ports.is_empty() || !cluster.own_ports.is_empty() || workload.containers().next().is_some() {
        return None;
    }
    let given: Vec<u16> = system.ports.ports().collect();
    let open: Vec<Vec<u16>> = cluster.nodes.iter().map(|node| open_ports(system, node)).collect();
    let step = u16::from(!cluster.same_port);
    let is_further = |port: &&u16| !given.contains(port) && all_have(&open, **port, step);
    let first = open.first()?.iter().find(is_further)?;
    let distance = first.checked_sub(given[0]).filter(|distance| usize::from(*distance) >= given.len());
    let mut sets = vec![format!("cluster.ports.further={}", distance.unwrap_or(DISTANCE))];
    if distance.is_none() {
        let told = given[0].to_string();
        let is_told = system.shared.cluster.argv(&cluster.nodes[0]).iter().any(|word| word.contains(&told));
        let port = first.checked_sub(DISTANCE).filter(|port| *port > 0 && is_told)?;
        sets.insert(0, format!("cluster.port={port}"));
    }
    let what =
        format!("{} also listens on port {first}, which the workload does not declare", cluster.nodes[0]);
    Some(Obstacle { sets, ..Obstacle::new(what) })
}

/// The ports at which others reach a node, by TCP or UDP, in order.
fn open_ports(system: &Running, node: &str) -> Vec<u16> {
    reached_ports(&system.shared.network.listeners(node).unwrap_or_default().concat())
}

fn reached_ports(open: &[SocketAddr]) -> Vec<u16> {
    let is_reached = |address: &&SocketAddr| !address.ip().is_multicast();
    histories::sorted(open.iter().filter(is_reached).map(SocketAddr::port))
}

/// The TCP ports at which others reach a node, in order.
fn listeners(system: &Running, node: &str) -> Vec<u16> {
    let [listeners, _] = system.shared.network.listeners(node).unwrap_or_default();
    reached_ports(&listeners)
}

/// Why a running node is still unreachable after `waited`.
fn silent(workload: &Workload, system: &Running, (place, node): (usize, &str), waited: Duration) -> Obstacle {
    let port = system.ports.ports().nth(place).unwrap_or_default();
    let log = system.last_lines(node);
    if let Some(library) = system.shared.targets.library(place) {
        let help = format!("if it only starts slowly: {}", workload.cluster.longer_ready_within());
        return Obstacle {
            log,
            ..Obstacle::of(node, format!("{node} runs, but {}", library.silence())).help(help)
        };
    }
    let has_to_listen = |obstacle: Obstacle| {
        obstacle.help(format!(
            "it has to listen on port {port}, which is passed to it at the start; after {:.0} s it did not. If it only starts \
             slowly, or this machine is busy: {}",
            waited.as_secs_f64(),
            workload.cluster.longer_ready_within()
        ))
    };
    let Some([listeners_of_it, datagrams]) = system.shared.network.listeners(node) else {
        // It shares its network namespace, so its other ports are unknown.
        let obstacle =
            has_to_listen(Obstacle::of(node, format!("{node} runs, but does not listen on port {port}")));
        return Obstacle { log, ..obstacle };
    };
    let named = |port: u16| {
        let mut names = workload.cluster.ports.iter();
        names.find(|(_, offset)| port.checked_sub(*offset) == system.ports.ports().nth(place))
    };
    let (further, others): (Vec<SocketAddr>, Vec<SocketAddr>) =
        listeners_of_it.into_iter().partition(|address| named(address.port()).is_some());
    let further = further.first().and_then(|address| named(address.port())).map(|(name, _)| name);
    let obstacle = match (reached_ports(&others).as_slice(), datagrams.is_empty()) {
        ([], _) if further.is_some() => Obstacle::of(
            node,
            format!(
                "{node} listens on its port `{}`, but not on {port}, where clients ask it",
                further.map_or("", String::as_str)
            ),
        ),
        ([], true) => has_to_listen(Obstacle::of(node, format!("{node} runs, but listens on no port"))),
        ([], false) => Obstacle::of(
            node,
            format!(
                "{node} receives datagrams (UDP) on port {}, but accepts no connections",
                datagrams[0].port()
            ),
        ),
        (&[elsewhere, ..], _) => {
            let addresses = histories::sorted(others.iter().map(SocketAddr::to_string)).join(", ");
            let mut obstacle = Obstacle::of(
                node,
                format!("{node} listens on {addresses}, not on port {port}, which it was given"),
            );
            // With a network namespace per node, any ports work, even identical ones.
            if workload.cluster.same_port || !workload.cluster.own_ports.is_empty() {
                let others = workload.cluster.nodes.iter().enumerate().map(|(at, other)| match at < place {
                    true => system.ports.ports().nth(at).unwrap_or_default(),
                    false => listeners(system, other).first().copied().unwrap_or(elsewhere),
                });
                let ports = format!("cluster.port={:?}", others.collect::<Vec<u16>>());
                obstacle.sets = vec![ports, "cluster.same-port=false".to_owned()];
            } else if workload.cluster.port != Some(elsewhere) {
                obstacle.sets = match own_ports(workload, system) {
                    // The other nodes do not listen yet.
                    none if none.is_empty() => {
                        vec![format!("cluster.port={elsewhere}"), "cluster.same-port=true".to_owned()]
                    }
                    own => own,
                };
            }
            obstacle
        }
    };
    Obstacle { log, ..obstacle }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reason_is_no_frame_of_the_stack() {
        let log =
            ["Error: connect ECONNREFUSED", "    at emitErrorCloseNT (node:internal)", "  port: 8000", "}"];
        let log = log.map(str::to_owned);
        assert_eq!(likely_reason(&log).as_deref(), Some("Error: connect ECONNREFUSED"));
    }
}
