//! The events of the harness: the run and its phases, the processes of nodes, and faults.

use serde::Deserialize as _;
use serde_json::{Value as Json, json};

use super::line::{Names, RunLine};
use super::problem::Problem;
use crate::history::Name;
use crate::history::assertion::{self, Gap, Sighting};
use crate::history::contract::Settled;
use crate::history::ending::{self, Ending};
use crate::history::machine::{self, MachineEvidence};
use crate::history::model::{Fault, History, Life, Logged, Starved};
use crate::history::nemesis::{Declared, Edge, Event, Evidence, FaultChange};
use crate::history::printed::{FORBIDDEN, ForbiddenLine};
use crate::history::suspended::{self, Suspension};

/// Adds an event of the harness. An observation in another form is taken for another tool's event of that name, and ignored.
pub(super) fn add(history: &mut History, names: &mut Names, line: &RunLine) -> Result<(), Problem> {
    let (time, value) = (line.time, line.members.value.to_json());
    let node = line.name("node", line.members.node, names)?;
    match &*line.f {
        FORBIDDEN => {
            let found = ForbiddenLine::deserialize(value).ok().zip(node);
            history.logged.extend(found.map(|(found, node)| found.logged_by(node)));
        }
        machine::EVENT => history.machines.extend(MachineEvidence::deserialize(value).ok()),
        suspended::EVENT => {
            let found = Suspension::deserialize(value).ok();
            history.suspensions.extend(found.map(|found| Suspension { ended_ns: time, ..found }));
        }
        assertion::EVENT => {
            let found = Sighting::deserialize(value).ok().zip(node);
            let seen = found.map(|(found, node)| Sighting { node: node.to_string(), seen_ns: time, ..found });
            history.assertions.sightings.extend(seen);
        }
        assertion::GAP_EVENT => {
            let found = Gap::deserialize(value).ok().zip(node);
            history.assertions.gaps.extend(found.map(|(gap, node)| Gap { node: node.to_string(), ..gap }));
        }
        ending::EVENT => history.ending = Ending::deserialize(value).ok(),
        "watched" => history.watched = Settled::deserialize(value).ok().map(|how| (time, how)),
        "doubt" => {
            history.doubt.get_or_insert_with(|| value.as_str().unwrap_or("the run is in doubt").to_owned());
        }
        "cut-short" => history.cut_short = value.as_str().map(str::to_owned),
        "failed-output" => {
            history.failed_outputs.extend(value["of"].as_u64().map(|of| (of, value["output"].clone())));
        }
        f => {
            // The fault of that name declares nothing.
            if f == "run" && value.get("fault").is_none() {
                history.declared = Declared::deserialize(&value).unwrap_or_default();
            }
            return event(f, value)?.map_or(Ok(()), |event| add_event(history, line, event, node));
        }
    }
    Ok(())
}

fn add_event(history: &mut History, line: &RunLine, event: Event, node: Option<Name>) -> Result<(), Problem> {
    let time = line.time;
    match (event, node) {
        (Event::Run(run), _) => (history.contract, history.asked) = (run.contract, run.checks),
        (Event::Phase(phase), _) => history.begin_phase(phase, time),
        (Event::Converged { ms }, _) => history.converged_ms = Some(ms),
        (Event::Settled(settled), _) => history.settled = Some(settled),
        (Event::Bypass { from, to, seen }, _) => {
            let [from, to] = [from, to].map(Name::from);
            history.bypasses.push((from, to, seen));
        }
        (Event::Starved { waited_ms, watched_ms }, node) => {
            let watched_ns = (time.saturating_sub(ns(watched_ms)), time);
            history.starved.push(Starved { node, watched_ns, waited_ns: ns(waited_ms) });
        }
        (Event::Logged { at_ms, text, place }, Some(node)) => {
            history.logged.push(Logged { node, at_ns: ns(at_ms), text, place });
        }
        (Event::Start { pid }, Some(node)) => {
            let life = Life { pid, started_ns: time, ..Life::default() };
            history.lives.entry(node).or_default().push(life);
        }
        (Event::Ready {}, Some(node)) => {
            if let Some(life) = history.lives.get_mut(&node).and_then(|lives| lives.last_mut()) {
                life.ready_ns.get_or_insert(time);
            }
        }
        (Event::Exit { exit, expected, log }, Some(node)) => {
            let life = ended_life(history, node, exit.pid);
            life.ended_ns = Some(time);
            (life.signal, life.code, life.expected, life.log) = (exit.signal, exit.code, expected, log);
        }
        (Event::Limit { pid, limit }, Some(node)) => {
            let lives = history.lives.get_mut(&node).into_iter().flatten();
            for life in lives.filter(|life| life.pid == pid) {
                life.limit = Some(limit.clone());
                life.ended_ns.get_or_insert(time);
                life.signal.get_or_insert(libc::SIGKILL);
            }
        }
        (Event::Fault { f, value }, _) => fault(history, &f, *value, time),
        (_, None) => {
            return Err(Problem::Field {
                field: "node",
                event: line.f.to_string(),
                found: "absent".into(),
                expected: "the node whose process it was",
            });
        }
    }
    Ok(())
}

/// The process of `node` that ended.
fn ended_life(history: &mut History, node: Name, pid: Option<u64>) -> &mut Life {
    let lives = history.lives.entry(node).or_default();
    // If it was killed for exceeding a limit, its end was already recorded.
    let open = |life: &Life| life.ended_ns.is_none() || life.limit.is_some();
    let ended = lives.iter().rposition(|life| open(life) && pid.is_none_or(|pid| life.pid == pid));
    let ended = ended.unwrap_or_else(|| {
        // The history has no start event, for example because it was written by hand.
        lives.push(Life { pid: pid.unwrap_or_default(), ..Life::default() });
        lives.len() - 1
    });
    &mut lives[ended]
}

fn fault(history: &mut History, f: &str, change: FaultChange, time: u64) {
    let FaultChange { fault: id, edge, target, label, took_effect, evidence } = change;
    let took_effect = took_effect.unwrap_or(false);
    if edge == Edge::Begin {
        let fault = Fault {
            id,
            f: Name::new(f),
            target: target.iter().map(|node| Name::new(node)).collect(),
            label: if label.is_empty() { f.to_owned() } else { label },
            began_ns: time,
            ended_ns: None,
            took_effect,
            evidence,
        };
        history.faults.push(fault);
    } else if let Some(fault) = history.faults.iter_mut().rev().find(|fault| fault.id == id) {
        fault.ended_ns = Some(time);
        fault.took_effect |= took_effect;
        // The evidence of its end includes that of its start.
        if evidence != Evidence::default() {
            fault.evidence = evidence;
        }
    }
}

/// Reads `f` and `value` of a line; `None`: an event that only newer versions know.
fn event(f: &str, mut value: Json) -> Result<Option<Event>, Problem> {
    let expected = match f {
        "run" => {
            // Where a history was written by hand, the contract may stand apart.
            if let Some(Json::Object(contract)) = value.get_mut("contract").map(Json::take) {
                value.as_object_mut().into_iter().for_each(|run| run.extend(contract.clone()));
            }
            r#"an object with nodes, durability ("disk", "replicated", "memory"), sessions, tie, settle_within_ms"#
        }
        "phase" => r#"one of "setup", "main", "heal", "settle", "done""#,
        "settled" => "how, missing, took_ms, unchanged_ms and starved_ms",
        "start" | "ready" | "exit" | "limit" | "bypass" | "starved" | "logged" | "converged" => {
            "what the harness writes there"
        }
        _ if value.get("fault").is_none() => return Ok(None),
        _ => "fault, edge, target, label and evidence",
    };
    let event = match value.get("fault") {
        Some(_) => Box::deserialize(&value).map(|value| Event::Fault { f: f.to_owned(), value }),
        // The error then names the member.
        None if f == "run" => Box::deserialize(&value).map(Event::Run),
        None => Event::deserialize(json!({"f": f, "value": &value})),
    };
    event.map(Some).map_err(|error| Problem::Field {
        field: "value",
        event: f.to_owned(),
        found: if f == "run" { format!("not a contract ({error})") } else { value.to_string() },
        expected,
    })
}

fn ns(ms: u64) -> u64 {
    ms.saturating_mul(1_000_000)
}
