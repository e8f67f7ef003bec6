//! The states that a run passed through, as far as its history shows them.
//!
//! A state leaves out names, times and values, so that runs that differ only in these have the same states. Each assertion that was
//! true at some node is a state too.

use std::collections::{BTreeMap, BTreeSet};

use histories::history::History;
use histories::history::{Fault, Impact, Op, Outcome, Phase};
use histories::seed::Rng;

/// Nodes that are more terms behind the newest are not told apart.
const MAX_TERMS_BEHIND: u64 = 2;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct NodeState<'a> {
    /// What the faults in force do to it: it is down, paused, not heard, or does not hear.
    hit: [bool; 4],
    role: &'a str,
    term: u64,
    /// It has taken a write that nobody acknowledged, and has not been with the others since.
    is_ahead: bool,
    /// A write was acknowledged while it was away.
    is_behind: bool,
    /// It has acknowledged a write in its term.
    has_acknowledged: bool,
}

enum Event<'a> {
    /// A fault begins or ends.
    Faults,
    Asked(&'a Op),
    Answered(&'a Op),
}

/// A number for each distinct state, which is the same in every process.
pub fn of(history: &History) -> Vec<u64> {
    let kind = loads::of(history);
    let is_write = |op: &Op| kind.spec(&op.f).mutates();
    let began_ns = history.phase_began_ns(Phase::Main).unwrap_or_default();
    let mut events: Vec<(u64, Event<'_>)> = Vec::new();
    for fault in history.faults.iter().filter(|fault| fault.took_effect) {
        events.extend(
            [Some(fault.began_ns), fault.ended_ns].into_iter().flatten().map(|ns| (ns, Event::Faults)),
        );
    }
    for op in history.ops.iter().filter(|op| op.claim().is_some() || is_write(op)) {
        events.extend(is_write(op).then_some((op.invoked_ns, Event::Asked(op))));
        events.extend(op.returned_ns().map(|ns| (ns, Event::Answered(op))));
    }
    events.sort_by_key(|(ns, _)| *ns);

    let mut nodes: BTreeMap<&str, NodeState<'_>> =
        history.lives.keys().map(|node| (&**node, NodeState::default())).collect();
    let mut states = BTreeSet::new();
    for (ns, event) in events {
        let mut outcome = None;
        match event {
            Event::Faults => {
                nodes.iter_mut().for_each(|(name, node)| node.hit = hit(&history.faults, name, ns))
            }
            Event::Asked(op) => {
                let node = op.node.as_deref().and_then(|node| nodes.get_mut(node));
                if let Some(node) = node.filter(|node| op.outcome == Outcome::Info && node.role != "follower")
                {
                    node.is_ahead = true;
                }
            }
            Event::Answered(op) => {
                outcome = is_write(op).then_some(op.outcome);
                answered(&mut nodes, op, outcome == Some(Outcome::Ok));
            }
        }
        if ns >= began_ns {
            states.insert((anonymous(&nodes), outcome));
        }
    }
    let held = history.assertions.sightings.iter().filter(|sighting| sighting.holds == Some(true));
    let held: BTreeSet<&str> = held.map(|sighting| sighting.message.as_str()).collect();
    let states = states.iter().map(|state| format!("{state:?}"));
    let assertions = held.iter().map(|message| format!("assertion {message}"));
    states.chain(assertions).map(|state| Rng::new(0, &state).bits()).collect()
}

fn answered<'a>(nodes: &mut BTreeMap<&str, NodeState<'a>>, op: &'a Op, is_acknowledgement: bool) {
    if is_acknowledgement {
        for node in nodes.values_mut() {
            node.is_behind = node.hit.contains(&true);
            node.is_ahead &= node.is_behind;
        }
    }
    let Some(node) = op.node.as_deref().and_then(|node| nodes.get_mut(node)) else { return };
    if let Some(claim) = op.claim() {
        node.role = claim.role.as_deref().unwrap_or(node.role);
        if let Some(term) = claim.term.filter(|term| *term > node.term) {
            (node.term, node.has_acknowledged) = (term, false);
        }
    }
    if is_acknowledgement {
        node.is_behind = false;
        node.has_acknowledged |= node.role != "follower";
    }
}

fn hit(faults: &[Fault], node: &str, ns: u64) -> [bool; 4] {
    let lasts = |fault: &&Fault| {
        fault.took_effect && fault.began_ns <= ns && fault.ended_ns.is_none_or(|end| ns < end)
    };
    let doing = |impact| faults.iter().filter(lasts).filter(move |fault| fault.does(&[impact]));
    let is_target = |impact| doing(impact).any(|fault| fault.target.iter().any(|target| &**target == node));
    let cuts: Vec<(&str, &str)> = doing(Impact::CutsLink).flat_map(Fault::links).collect();
    // One cut link of a node is the other end of a node that is cut off.
    let is_cut = |is_its: &dyn Fn(&(&str, &str)) -> bool| {
        cuts.iter().filter(|link| is_its(link)).collect::<BTreeSet<_>>().len() > 1
    };
    [
        is_target(Impact::EndsProcess),
        is_target(Impact::PausesProcess),
        is_cut(&|(from, _)| *from == node),
        is_cut(&|(_, to)| *to == node),
    ]
}

/// The nodes without their names, and with terms counted back from the newest.
fn anonymous<'a>(nodes: &BTreeMap<&str, NodeState<'a>>) -> Vec<NodeState<'a>> {
    let newest = nodes.values().map(|node| node.term).max().unwrap_or_default();
    let relative =
        |node: &NodeState<'a>| NodeState { term: (newest - node.term).min(MAX_TERMS_BEHIND), ..*node };
    let mut states: Vec<NodeState<'a>> = nodes.values().map(relative).collect();
    states.sort_unstable();
    states
}
