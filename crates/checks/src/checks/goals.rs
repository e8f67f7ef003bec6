//! `goals`: the run reaches the figures of `maelstrom.goals`.
//!
//! **Definition.** Each figure is computed as Maelstrom computes it. Messages are those with no client at either end, from the
//! start to the last final read, divided by the operations of clients. The latency of an element is the time from its
//! acknowledgement to the start of the last read that lacks it, as the check `set` measures it.
//!
//! **Soundness.** A machine that cannot keep up makes messages late, and programs then send them again. So a missed goal is
//! `unknown` if the router was late, or if a node waited for a CPU long enough to explain it.

use serde_json::{Value as Json, json};

use crate::facts::outages::main_phase;
use crate::facts::routed::operations;
use crate::findings::proofs::Proofs;
use crate::operations::result;
use crate::{Check, CheckMode, CheckResult, Run, Sight, counts, plain};
use histories::history::History;
use histories::history::routed::{Goals, Routed};

/// The router keeps up if 99 of 100 messages are at most this late, µs.
const IN_TIME_US: u64 = 5000;
/// A node that waits this long for a CPU within a second makes timeouts expire, ms.
const STALL_MS: f64 = 500.0;

pub static GOALS: Check = Check {
    name: "goals",
    about: "The run reaches the figures that the workload names as its goals.",
    must_see: &[Sight::Answer],
    default_mode: |history| {
        routed(history).filter(|it| it.goals != Goals::default()).map(|_| CheckMode::Required)
    },
    of_whole_run: true,
    counted: &[("goals", "goal", "goals")],
    check,
    loads: loads::OF_MAELSTROM,
    ..Check::OF_ANY_LOAD
};

struct Goal {
    kind: &'static str,
    name: &'static str,
    /// `None`: there was nothing to measure.
    figure: Option<f64>,
    limit: f64,
    unit: &'static str,
    /// Whether the figure must be at least the limit. Otherwise it must be below.
    is_least: bool,
    /// Whether the figure is a time in ms, which a stall of the machine lengthens.
    is_time: bool,
}

fn routed(history: &History) -> Option<&Routed> {
    history.sent.as_ref()?.routed()
}

fn goals(run: &Run, routed: &Routed) -> Vec<Goal> {
    let (history, asked) = (run.history, run.history.declared.goals.unwrap_or_default());
    let below = |kind, name, figure, limit, unit| Goal {
        kind,
        name,
        figure,
        limit,
        unit,
        is_least: false,
        is_time: false,
    };
    let mut goals = Vec::new();
    if let Some(limit) = asked.msgs_per_op {
        let figure =
            Some(operations(history)).filter(|all| *all > 0).map(|all| routed.of_servers as f64 / all as f64);
        goals.push(below("too-many-messages", "messages for each operation", figure, limit, ""));
    }
    let latencies = [
        ("slow-median", "median latency", "p50", asked.median_latency_ms),
        ("slow-maximum", "maximum latency", "max", asked.max_latency_ms),
    ];
    let set = plain::registration("set").filter(|_| latencies.iter().any(|latency| latency.3.is_some()));
    let set = set.map(|set| result::of_run(set, run).stats).unwrap_or_default();
    for (kind, name, quantile, limit_ms) in latencies {
        let figure = set.get("visible_after_ms").and_then(|all| all[quantile].as_f64()).map(f64::floor);
        goals.extend(
            limit_ms
                .map(|limit_ms| Goal { is_time: true, ..below(kind, name, figure, limit_ms as f64, " ms") }),
        );
    }
    if let Some(share) = asked.availability {
        let main = main_phase(history);
        let load = || history.ops.iter().filter(|op| op.is_load() && main.contains(&op.invoked_ns));
        let figure = Some(load().count()).filter(|all| *all > 0);
        let figure = figure.map(|all| 100.0 * (load().filter(|op| op.is_ok()).count() as f64 / all as f64));
        goals.push(Goal {
            is_least: true,
            ..below("too-few-succeed", "operations that succeeded", figure, 100.0 * share, "%")
        });
    }
    goals
}

fn check(run: &Run) -> CheckResult {
    if run.history.declared.goals.unwrap_or_default() == Goals::default() {
        return CheckResult::unknown("the run has no goals; `goals` in `[maelstrom]` sets some");
    }
    let Some(routed) = routed(run.history) else {
        return CheckResult::unknown(
            "the run's sent.jsonl, which counts its messages, is not beside the history",
        );
    };
    let (mut proofs, mut rows) = (Proofs::new(run.history), Vec::new());
    for Goal { kind, name, figure, limit, unit, is_least, is_time } in goals(run, routed) {
        let shown = |number: f64| format!("{}{unit}", (number * 100.0).round() / 100.0);
        let goal = format!("{} {}", if is_least { "at least" } else { "below" }, shown(limit));
        let verdict = match figure {
            None => {
                proofs.doubt(format!("there was nothing from which to measure the {name}"));
                "unknown"
            }
            Some(figure) if (figure >= limit) == is_least => "met",
            Some(figure) => {
                let missed = format!("{name}: {}, where the goal is {goal}", shown(figure));
                match excuse(run.history, routed, if is_time { figure - limit } else { STALL_MS }) {
                    Some(excuse) => {
                        proofs.doubt(format!("{missed}; but this machine could not keep up: {excuse}"));
                        "unknown"
                    }
                    None => {
                        proofs.add((kind, None), &[], &[], || format!("The {missed}."));
                        "missed"
                    }
                }
            }
        };
        rows.push(json!({"figure": name, "measured": figure.map_or("–".to_owned(), shown), "goal": goal, "verdict": verdict}));
    }
    let mut result = proofs.conclude(counts([("goals", rows.len() as u64)]));
    result.stats.insert("goals".to_owned(), Json::Array(rows));
    result
}

/// How the machine was late, if it was. A wait for a CPU counts from `least_ms` within a second.
fn excuse(history: &History, routed: &Routed, least_ms: f64) -> Option<String> {
    if routed.late_p99_us > IN_TIME_US {
        return Some(format!(
            "1 message in 100 was delivered {:.1} ms late or more",
            routed.late_p99_us as f64 / 1e3
        ));
    }
    let main = main_phase(history);
    let during =
        history.starved.iter().filter(|wait| wait.watched_ns.0 >= main.start && wait.watched_ns.0 < main.end);
    let longest = during.max_by_key(|wait| wait.waited_ns)?;
    let (who, waited_ms) = (longest.node.as_deref().unwrap_or("the harness"), longest.waited_ns / 1_000_000);
    (waited_ms as f64 >= least_ms.min(STALL_MS))
        .then(|| format!("{who} waited {waited_ms} ms for a CPU within a second"))
}
