//! `availability`: how many operations succeeded, how fast, and how soon after each fault.
//!
//! **Definition.** Availability as yield (Fox and Brewer, *Harvest, Yield, and Scalable Tolerant Systems*, HotOS 1999):
//! completed over offered operations, as counts of ok, fail and info with latency quantiles of ok answers, for the load
//! of the main phase. Grouped by phase: `healthy` (no fault in force during the operation), `recovered` (the same,
//! after the last fault), and each fault label (an operation under two faults counts under both); by operation; and by
//! operation and number of nodes out of service (the maximum during the operation, [`Outages`]). Recovery is the time
//! from the end of a fault until each targeted node returns the first ok answer to an operation invoked after that end.
//!
//! No level of availability is declared, so the verdict is `valid` if anything was measured. Reports show the
//! share of successful operations in its place.
//!
//! **Complexity.** O(n log n + n × faults).

use std::collections::BTreeMap;

use hdrhistogram::Histogram;
use serde_json::{Map, Value as Json, json};

use crate::counts;
use crate::facts::outages::{Outages, main_phase};
use crate::findings::conclusion;
use crate::{Check, CheckMode, CheckResult, Measures, Run, Sight};
use histories::history::hash::FastMap;
use histories::history::{Fault, History, Name, Op, Outcome};

pub static AVAILABILITY: Check = Check {
    name: "availability",
    about: "How many operations were answered, how fast, under each fault and after it.",
    must_see: &[Sight::Answer],
    of_whole_run: true,
    measures: Measures::Availability,
    default_mode: |_| Some(CheckMode::Reported),
    check: |run| {
        let history = run.history;
        let main = main_phase(history);
        let load: Vec<&Op> =
            history.ops.iter().filter(|op| op.is_load() && main.contains(&op.invoked_ns)).collect();
        let faults: Vec<&Fault> = history.faults.iter().filter(|fault| !fault.did_nothing()).collect();
        let mut phases: Vec<(String, OutcomeCounts)> = vec![("healthy".into(), OutcomeCounts::new())];
        for fault in &faults {
            if !phases.iter().any(|(name, _)| *name == fault.label) {
                phases.push((fault.label.clone(), OutcomeCounts::new()));
            }
        }
        phases.push(("recovered".into(), OutcomeCounts::new()));
        let places: FastMap<String, usize> =
            phases.iter().enumerate().map(|(place, (name, _))| (name.clone(), place)).collect();
        let recovered = phases.len() - 1;
        let last_ns = faults.iter().map(|fault| fault.ended_ns.unwrap_or(u64::MAX)).max();
        let mut by_f: BTreeMap<Name, OutcomeCounts> = BTreeMap::new();
        let outages = Outages::of(history);
        let mut by_out: BTreeMap<(u64, Name), OutcomeCounts> = BTreeMap::new();
        for op in &load {
            by_f.entry(op.f).or_insert_with(OutcomeCounts::new).add(op);
            let end_ns = op.returned_ns().unwrap_or(op.invoked_ns);
            let out = outages.most_during(op.invoked_ns, end_ns);
            by_out.entry((out, op.f)).or_insert_with(OutcomeCounts::new).add(op);
            let over = faults.iter().filter(|fault| fault.overlaps(op.invoked_ns, end_ns));
            let mut under = histories::sorted(over.filter_map(|fault| places.get(&fault.label).copied()));
            if under.is_empty() {
                let after = last_ns.is_some_and(|last_ns| op.invoked_ns > last_ns);
                under.push(if after { recovered } else { 0 });
            }
            under.into_iter().for_each(|place| phases[place].1.add(op));
        }
        let total = |outcome| load.iter().filter(|op| op.outcome == outcome).count() as u64;
        let phases = phases.iter().filter(|(_, tally)| tally.total() > 0);
        let phases = phases.map(|(name, tally)| tally.row("phase", name)).collect::<Vec<_>>();
        let by_f = by_f.iter().map(|(f, tally)| tally.row("f", f)).collect::<Vec<_>>();
        let mut stats = Map::new();
        stats.insert("phases".into(), phases.into());
        stats.insert("operations".into(), by_f.into());
        let by_out = by_out.iter().map(|((out, f), tally)| {
            let mut row = tally.row("f", f);
            row["nodes_out"] = json!(out);
            row
        });
        stats.insert("nodes_out".into(), by_out.collect::<Vec<_>>().into());
        stats.insert("recovery".into(), recovery(run, &faults).into());
        let unknown = load.is_empty().then(|| {
            let duration = run.setup.duration();
            format!("no client asked anything in the main phase; {duration} says how long it lasts")
        });
        let [ok, fail, info] = [Outcome::Ok, Outcome::Fail, Outcome::Info].map(total);
        let evidence = counts([("ok", ok), ("fail", fail), ("info", info)]);
        CheckResult { stats, ..conclusion(Vec::new(), 0, evidence, unknown) }
    },
    ..Check::OF_ANY_LOAD
};

/// For each fault and node: ms from the end of the fault to the first ok answer to a later operation; `null` if there
/// is none. A node that had nothing to serve, or only once it led, has no row.
fn recovery(run: &Run, faults: &[&Fault]) -> Vec<Json> {
    let history = run.history;
    let mut answers: FastMap<&str, Vec<(u64, u64)>> = FastMap::default();
    // A line can be written to a process that does not read yet, so the answers of a chat are what it delivers.
    let is_answer = |op: &&Op| op.is_load() && op.is_ok() && loads::spec_in(run.load, &op.f).is_answered;
    for op in history.ops.iter().filter(is_answer) {
        if let Some(node) = &op.node {
            answers.entry(node).or_default().push((op.invoked_ns, op.end_ns()));
        }
    }
    for delivery in history.deliveries.iter().filter(|delivery| delivery.subscriber.is_none()) {
        answers.entry(&delivery.node).or_default().push((delivery.time_ns, delivery.time_ns));
    }
    for answers in answers.values_mut() {
        answers.sort_unstable();
        // In reverse: the earliest return of this operation and all later ones.
        let mut earliest_ns = u64::MAX;
        for (_, returned_ns) in answers.iter_mut().rev() {
            earliest_ns = earliest_ns.min(*returned_ns);
            *returned_ns = earliest_ns;
        }
    }
    let mut rows = Vec::new();
    for fault in faults {
        let Some(ended_ns) = fault.ended_ns else { continue };
        let all: Vec<Name> = history.contract.nodes.iter().map(|node| node.as_str().into()).collect();
        let nodes = if fault.target.is_empty() { &all } else { &fault.target };
        for node in nodes {
            let answers = answers.get(&**node).map_or(&[][..], |answers| answers);
            let next = answers.partition_point(|(invoked_ns, _)| *invoked_ns < ended_ns);
            let ms = match answers.get(next) {
                None if !had_to_serve(run, node, ended_ns) => continue,
                Some((_, returned_ns)) if served_once_elected(history, node, ended_ns, *returned_ns) => {
                    continue;
                }
                first => first.map(|(_, returned_ns)| (returned_ns - ended_ns) as f64 / 1e6),
            };
            rows.push(json!({"fault": fault.label, "node": **node, "ms": ms}));
        }
    }
    rows
}

/// Whether `node` was back as a follower after `from_ns`, and gave its first answer, at `answered_ns`, as the leader. The
/// time until then is that until its election, not that of its recovery.
fn served_once_elected(history: &History, node: &str, from_ns: u64, answered_ns: u64) -> bool {
    let own = history.ops.iter().filter(|op| op.node.as_deref() == Some(node) && op.invoked_ns >= from_ns);
    let mut said = own.filter_map(|op| Some((op, op.claim().filter(|claim| claim.role.is_some())?)));
    said.next()
        .is_some_and(|(op, claim)| op.end_ns() < answered_ns && claim.role.as_deref() == Some("follower"))
        && said.find(|(op, _)| op.end_ns() >= answered_ns).is_some_and(|(_, claim)| claim.leads())
}

/// Whether clients sent `node` anything from `from_ns` on that it should serve. One that then says that it follows may refuse
/// all changes: clients try it while they look for the leader.
fn had_to_serve(run: &Run, node: &str, from_ns: u64) -> bool {
    let history = run.history;
    let later =
        || history.ops.iter().filter(|op| op.node.as_deref() == Some(node) && op.invoked_ns >= from_ns);
    let said = later().filter_map(|op| op.claim()).rfind(|claim| claim.role.is_some());
    let follows = said.is_some_and(|claim| !claim.leads());
    later().any(|op| op.is_load() && !(follows && loads::spec_in(run.load, &op.f).mutates()))
}

struct OutcomeCounts {
    ok: u64,
    fail: u64,
    info: u64,
    latency_us: Histogram<u64>,
}

impl OutcomeCounts {
    fn new() -> Self {
        // `Histogram::new` fails only above 5 digits.
        #[expect(clippy::expect_used)]
        let latency_us = Histogram::new(3).expect("3 digits are a valid precision");
        OutcomeCounts { ok: 0, fail: 0, info: 0, latency_us }
    }

    fn add(&mut self, op: &Op) {
        match op.outcome {
            Outcome::Ok => self.ok += 1,
            Outcome::Fail => self.fail += 1,
            Outcome::Info => self.info += 1,
        }
        if op.is_ok() {
            // The histogram resizes itself; this fails only above 2^64 µs.
            let _ = self.latency_us.record((op.end_ns() - op.invoked_ns) / 1_000);
        }
    }

    fn total(&self) -> u64 {
        self.ok + self.fail + self.info
    }

    fn row(&self, kind: &str, name: &str) -> Json {
        let ms = |us: u64| us as f64 / 1e3;
        let latency = |quantile| (self.ok > 0).then(|| ms(self.latency_us.value_at_quantile(quantile)));
        json!({
            kind: name,
            "ok": self.ok,
            "fail": self.fail,
            "info": self.info,
            "p50_ms": latency(0.5),
            "p90_ms": latency(0.9),
            "p99_ms": latency(0.99),
            "max_ms": (self.ok > 0).then(|| ms(self.latency_us.max())),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use histories::history::nemesis::Evidence;
    use histories::history::{Claim, Delivery, Entry, Life, Value};

    fn op(f: &str, invoked_ns: u64, returned_ns: u64, outcome: Outcome) -> Op {
        let mut op = Op::invoked(invoked_ns, invoked_ns, 0, f.into());
        (op.key, op.node) = (Some("k".into()), Some("A".into()));
        op.complete(returned_ns, returned_ns, outcome);
        op
    }

    fn life(ready_ns: u64, ended_ns: Option<u64>) -> Life {
        Life {
            pid: 1,
            started_ns: ready_ns,
            ready_ns: Some(ready_ns),
            ended_ns,
            expected: true,
            ..Life::default()
        }
    }

    #[test]
    fn a_follower_has_to_serve_only_reads() {
        let had_to = |role: &str, f: &str| {
            let mut ops = vec![op("status", 5, 6, Outcome::Ok), op(f, 7, 8, Outcome::Fail)];
            ops[0].details_mut().claim = Some(Claim { role: Some(role.into()), ..Claim::default() });
            had_to_serve(&Run::new(&History { ops, ..History::default() }), "A", 4)
        };
        assert!(!had_to("follower", "txn"));
        assert!(had_to("follower", "read") && had_to("leader", "txn"));
    }

    #[test]
    fn a_chat_has_recovered_when_it_delivers() {
        let delivery = |time_ns: u64| Delivery {
            index: time_ns,
            time_ns,
            node: "A".into(),
            life: 0,
            subscriber: None,
            key: None,
            entry: Entry { value: Value::int(1), offset: None, ts: None },
        };
        let kill = Fault {
            id: 0,
            f: "kill".into(),
            target: vec!["A".into()],
            label: "kill A".into(),
            began_ns: 1,
            ended_ns: Some(2_000_000),
            took_effect: true,
            evidence: Evidence::default(),
        };
        let ops = vec![op("broadcast", 3_000_000, 3_000_001, Outcome::Ok)];
        let deliveries = vec![delivery(1_000_000), delivery(9_000_000)];
        let history = History { ops, deliveries, faults: vec![kill], ..History::default() };
        let recovery = &AVAILABILITY.check(&history).stats["recovery"];
        assert_eq!(*recovery, json!([{"fault": "kill A", "node": "A", "ms": 7.0}]));
    }

    #[test]
    fn operations_are_grouped_by_number_of_nodes_out_of_service() {
        let ops = vec![
            op("write", 10, 20, Outcome::Ok),
            // In flight when B ended.
            op("write", 90, 110, Outcome::Info),
            op("write", 120, 130, Outcome::Fail),
            op("read", 140, 150, Outcome::Ok),
            // The harness's own requests are not load.
            op("status", 145, 150, Outcome::Ok),
            op("subscribe", 146, 149, Outcome::Fail),
            op("write", 210, 220, Outcome::Ok),
        ];
        let aimless = Fault {
            id: 0,
            f: "kill".into(),
            target: Vec::new(),
            label: "kill leader".into(),
            began_ns: 125,
            ended_ns: Some(125),
            took_effect: false,
            evidence: Evidence { aimless: Some(true), ..Evidence::default() },
        };
        let lives = [("A", vec![life(1, None)]), ("B", vec![life(1, Some(100)), life(200, None)])];
        let lives = lives.into_iter().map(|(node, lives)| (node.into(), lives)).collect();
        let result = AVAILABILITY.check(&History { ops, lives, faults: vec![aimless], ..History::default() });
        let row = |row: &Json| {
            let counts = ["ok", "fail", "info"].map(|name| row[name].as_u64().unwrap());
            (row["nodes_out"].as_u64().unwrap(), row["f"].as_str().unwrap().to_owned(), counts)
        };
        let rows: Vec<_> = result.stats["nodes_out"].as_array().unwrap().iter().map(row).collect();
        assert_eq!(
            rows,
            [
                (0, "write".to_owned(), [2, 0, 0]),
                (1, "read".to_owned(), [1, 0, 0]),
                (1, "write".to_owned(), [0, 1, 1]),
            ]
        );
        let phases: Vec<_> =
            result.stats["phases"].as_array().unwrap().iter().map(|row| &row["phase"]).collect();
        assert_eq!(phases, ["healthy"], "a fault that found nobody is no phase");
        assert_eq!(result.stats["recovery"], json!([]));
    }
}
