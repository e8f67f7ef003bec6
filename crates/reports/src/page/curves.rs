//! Draws staleness and convergence as curves: P(stale | age of the newest write), and the number of updates
//! each node lacked.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use serde_json::Value as Json;

use super::axes::{in_steps, level, nice, svg_start, tick};
use super::html::{Drawing, rows};
use super::shown;
use crate::results::Results;
use crate::style::{clean, one_line};
use checks::Measures;
use histories::history::Held;
use histories::history::Level;
use histories::history::hash::{FastMap, FastSet};
use histories::history::{ByName, Entry, History, Name, Phase, Value};

const WIDTH: f64 = 960.0;
/// What a screen of 390 px leaves for a picture.
const NARROW: f64 = 358.0;
const HEIGHT: f64 = 240.0;
const TOP: f64 = 14.0;
const BOTTOM: f64 = 44.0;
/// Number of colours.
const COLOURS: usize = 6;
/// Maximum number of curves in a picture.
const MOST: usize = 12;
/// Number of times at which deliveries are counted.
const SAMPLES: u64 = 240;

/// A named curve; `None` where the value is unknown.
struct Curve {
    name: String,
    points: Vec<(f64, Option<f64>)>,
}

/// Labels and scale of the axes.
struct Axes<'a> {
    about: &'a str,
    below: &'a str,
    /// Positions (0 to 1) and labels along the horizontal axis.
    across: Vec<(f64, String)>,
    /// The maximum value, and the unit appended to labels.
    most: f64,
    unit: &'a str,
    /// Whether a value holds until the next point.
    steps: bool,
}

fn drawn(axes: &Axes<'_>, curves: &[Curve]) -> Drawing {
    Drawing { wide: svg(axes, curves, false), narrow: svg(axes, curves, true) }
}

/// The legend is to the right of a wide picture, and below a narrow one.
fn svg(axes: &Axes<'_>, curves: &[Curve], is_narrow: bool) -> String {
    let (class, width, left, right) = match is_narrow {
        true => ("diagram narrow", NARROW, 50.0, NARROW - 16.0),
        false => ("diagram", WIDTH, 70.0, WIDTH - 170.0),
    };
    let floor = HEIGHT - BOTTOM;
    let x = |share: f64| left + share * (right - left);
    let y = |value: f64| floor - (value / axes.most).min(1.0) * (floor - TOP);
    let below = rows(axes.below, (width / 6.5) as usize);
    let bottom = HEIGHT + 14.0 * (below.len() as f64 - 1.0);
    let legend = |number: usize| match is_narrow {
        true => (10.0 + NARROW / 2.0 * (number % 2) as f64, bottom + 8.0 + 18.0 * (number / 2) as f64),
        false => (right + 14.0, TOP + 6.0 + 18.0 * number as f64),
    };
    let height = bottom.max(legend(curves.len().saturating_sub(1)).1 + 10.0);
    let mut out = svg_start(class, [width, height], axes.about);
    let step = nice(axes.most / 4.0);
    let mut value = 0.0;
    while value <= axes.most * 1.001 {
        level(&mut out, [left, right], y(value), &format!("{}{}", (value * 1e6).round() / 1e6, axes.unit));
        value += step;
    }
    for (share, name) in
        axes.across.iter().step_by(if is_narrow { axes.across.len().div_ceil(4).max(1) } else { 1 })
    {
        tick(&mut out, x(*share), floor + 16.0, name);
    }
    for (at, row) in below.iter().enumerate() {
        let (x, y) = (if is_narrow { width / 2.0 } else { x(0.5) }, floor + 34.0 + 14.0 * at as f64);
        tick(&mut out, x, y, row);
    }
    for (number, curve) in curves.iter().enumerate() {
        let colour = number % COLOURS;
        // Offsets the curves slightly, so that identical ones remain visible.
        let aside = if axes.steps { number as f64 * 1.5 } else { 0.0 };
        let mut path = String::new();
        let mut before: Option<f64> = None;
        for (share, value) in &curve.points {
            let Some(value) = value else {
                before = None;
                continue;
            };
            let (x, y) = (x(*share), y(*value) - aside);
            let _ = match before {
                None => write!(path, "M{x:.1} {y:.1}"),
                Some(before) if axes.steps => write!(path, "L{x:.1} {before:.1}L{x:.1} {y:.1}"),
                Some(_) => write!(path, "L{x:.1} {y:.1}"),
            };
            before = Some(y);
            if !axes.steps {
                let _ = write!(path, "m-2 0a2 2 0 1 0 4 0a2 2 0 1 0 -4 0m2 0");
            }
        }
        let _ = write!(out, "<path class=\"curve c{colour}\" d=\"{path}\"/>");
        let (start, line) = legend(number);
        let _ = write!(
            out,
            "<path class=\"curve c{colour}\" d=\"M{:.1} {line:.1}l18 0\"/><text x=\"{:.1}\" y=\"{:.1}\">{}</text>",
            start,
            start + 24.0,
            line + 4.0,
            shown(&one_line(&curve.name, 18))
        );
    }
    out.push_str("</svg>");
    out
}

/// P(stale | time since the last acknowledged write), with a curve per level of reads; `None` if it was not measured.
pub(super) fn staleness(results: &Results) -> Option<Drawing> {
    let stats = &results.measured(Measures::Staleness)?.stats;
    let by_age = |stats: &Json| stats.get("by_age").and_then(Json::as_array).cloned();
    let levels = stats.get("levels").and_then(Json::as_object).into_iter().flatten();
    let mut levels: Vec<_> = levels.filter_map(|(name, stats)| Some((clean(name), by_age(stats)?))).collect();
    if levels.is_empty() {
        levels.push((Level::Plain.to_string(), stats.get("by_age").and_then(Json::as_array)?.clone()));
    }
    let ages = levels.iter().map(|(_, ages)| ages).max_by_key(|ages| ages.len())?.clone();
    let place = |row: &Json| ages.iter().position(|age| age["from_ms"] == row["from_ms"]);
    let share = |at: usize| (at as f64 + 0.5) / ages.len() as f64;
    let curve = |(name, rows): &(String, Vec<Json>)| {
        let point = |row: &Json| {
            let read = row["reads"].as_u64().unwrap_or(0) > 0;
            Some((share(place(row)?), row["p_stale"].as_f64().filter(|_| read).map(|p| p * 100.0)))
        };
        Curve { name: name.clone(), points: rows.iter().filter_map(point).collect() }
    };
    let curves: Vec<Curve> = levels.iter().take(MOST).map(curve).collect();
    let most = highest(&curves)?;
    let bound = |ms: u64| if ms < 1000 { format!("{ms}") } else { format!("{}k", ms / 1000) };
    let name = |row: &Json| match (row["from_ms"].as_u64().unwrap_or(0), row["until_ms"].as_u64()) {
        (from, Some(until)) => format!("{}–{}", bound(from), bound(until)),
        (from, None) => format!("> {}", bound(from)),
    };
    let axes = Axes {
        about: "How many of the reads were stale, by the time since the last acknowledged write",
        below: "time since the last acknowledged write to the key, ms",
        across: ages.iter().enumerate().map(|(at, row)| (share(at), name(row))).collect(),
        most: if most > 0.0 { nice(most) } else { 1.0 },
        unit: " %",
        steps: false,
    };
    Some(drawn(&axes, &curves))
}

/// The highest value of all curves, if any.
fn highest(curves: &[Curve]) -> Option<f64> {
    curves.iter().flat_map(|curve| &curve.points).filter_map(|(_, value)| *value).reduce(f64::max)
}

/// How many updates each node lacked over time: compared with the final agreement after the heal or, if nodes deliver
/// messages, with everything delivered anywhere. `None` if it was not recorded, or no node ever lacked anything.
pub(super) fn convergence(history: &History) -> Option<Drawing> {
    let settle_ns = history.phase_began_ns(Phase::Settle);
    let settled = settle_ns.map(|settle_ns| (settle_ns, replicas(history, settle_ns)));
    let settled = settled.filter(|(_, lacks)| !lacks.is_empty());
    let logs = || settle_ns.map(|settle_ns| (settle_ns, logs(history, settle_ns)));
    if let Some((from_ns, lacks)) = settled.or_else(logs).filter(|(_, lacks)| !lacks.is_empty()) {
        let what = "how many keys or entries each node still lacked, or held differently";
        return over_time(history, from_ns, what, "after the beginning of the settle phase", lacks);
    }
    let lacks = deliveries(history);
    over_time(history, 0, "how many messages each node still lacked", "since the run began", lacks)
}

/// By node: times (ns) and the number of missing updates; `None`: it did not answer.
type Lacks = BTreeMap<Name, Vec<(u64, Option<f64>)>>;

fn over_time(history: &History, from_ns: u64, what: &str, since: &str, lacks: Lacks) -> Option<Drawing> {
    let to_ns = lacks.values().flatten().map(|(ns, _)| *ns).max()?.max(from_ns + 1);
    let share = |ns: u64| ns.saturating_sub(from_ns) as f64 / (to_ns - from_ns) as f64;
    let rank = |node: &str| history.contract.nodes.iter().position(|id| id == node).unwrap_or(usize::MAX);
    let mut nodes: Vec<_> = lacks.into_iter().collect();
    nodes.sort_by_key(|(node, _)| rank(node));
    let curves: Vec<Curve> = nodes
        .into_iter()
        .take(MOST)
        .map(|(node, points)| Curve {
            name: clean(&node),
            points: corners(points).into_iter().map(|(ns, lack)| (share(ns), lack)).collect(),
        })
        .collect();
    let most = highest(&curves).filter(|most| *most > 0.0)?;
    let seconds = (to_ns - from_ns) as f64 / 1e9;
    let step = nice(seconds / 6.0);
    let ticks = (0..=(seconds / step) as u64).map(|at| at as f64 * step);
    let axes = Axes {
        about: &format!("Convergence: {what}"),
        below: &format!("{what}, by seconds {since}"),
        across: ticks.map(|at| (at / seconds, in_steps(at, step))).collect(),
        most: nice(most),
        unit: "",
        steps: true,
    };
    Some(drawn(&axes, &curves))
}

/// Omits points at which nothing changes, except the last.
fn corners(points: Vec<(u64, Option<f64>)>) -> Vec<(u64, Option<f64>)> {
    let last = points.len().saturating_sub(1);
    let changes = |at: usize| at == 0 || at == last || points[at].1 != points[at - 1].1;
    (0..points.len()).filter(|at| changes(*at)).map(|at| points[at]).collect()
}

/// Derived from the snapshots of the settle phase.
fn replicas(history: &History, settle_ns: u64) -> Lacks {
    let asked = || history.ops.iter().filter(|op| &*op.f == "snapshot" && op.invoked_ns >= settle_ns);
    let mut held = ByName::default();
    for (key, value) in history.final_snapshots().values().filter_map(|op| op.snapshot()).flatten() {
        held.get_or_insert_with(*key, Vec::new).push(value);
    }
    let agreed = held.values_mut().count();
    let mut lacks = Lacks::new();
    for op in asked() {
        let Some(node) = &op.node else { continue };
        let lack = op.snapshot().map(|snapshot| {
            let compared = snapshot.iter().filter_map(|(key, own)| Some(same(own, newest(held.get(*key)?)?)));
            let (known, equal) =
                compared.fold((0, 0), |(known, equal), is_same| (known + 1, equal + usize::from(is_same)));
            (agreed - equal + snapshot.len() - known) as f64
        });
        lacks.entry(*node).or_default().push((op.returned_ns().unwrap_or(op.invoked_ns), lack));
    }
    lacks
}

/// Compares versions only if both are known.
fn same(left: &Held, right: &Held) -> bool {
    let versions =
        left.version.as_ref().zip(right.version.as_ref()).is_none_or(|(left, right)| left == right);
    left.value == right.value && versions
}

/// The value with the newest version or, without versions, the most common one.
fn newest<'a>(all: &[&'a Held]) -> Option<&'a Held> {
    if let Some(newest) = all.iter().filter(|held| held.version.is_some()).max_by_key(|held| &held.version) {
        return Some(newest);
    }
    all.iter().max_by_key(|held| all.iter().filter(|other| other.value == held.value).count()).copied()
}

/// Derived from the logs that nodes returned in the settle phase: entries missing from the longest log of each topic.
fn logs(history: &History, settle_ns: u64) -> Lacks {
    let shown = || {
        history
            .ops
            .iter()
            .filter(|op| op.invoked_ns >= settle_ns)
            .filter_map(|op| Some((op, op.node?, op.key.unwrap_or_else(|| "".into()), op.entries()?)))
    };
    let mut last: BTreeMap<(Name, Name), &[Entry]> = BTreeMap::new();
    for (_, node, topic, entries) in shown() {
        last.insert((topic, node), entries);
    }
    let mut whole: BTreeMap<Name, &[Entry]> = BTreeMap::new();
    for ((topic, _), entries) in &last {
        let longest = whole.entry(*topic).or_insert(entries);
        if entries.len() > longest.len() {
            *longest = entries;
        }
    }
    let mut known: BTreeMap<Name, BTreeMap<Name, usize>> = BTreeMap::new();
    let mut lacks = Lacks::new();
    for (op, node, topic, entries) in shown() {
        let Some(longest) = whole.get(&topic) else { continue };
        let same =
            entries.iter().zip(longest.iter()).take_while(|(left, right)| left.value == right.value).count();
        let topics = known.entry(node).or_default();
        topics.insert(topic, longest.len().saturating_sub(same));
        if topics.len() == whole.len() {
            let lack = topics.values().sum::<usize>() as f64;
            lacks.entry(node).or_default().push((op.returned_ns().unwrap_or(op.invoked_ns), Some(lack)));
        }
    }
    lacks
}

/// Derived from the nodes' deliveries to their own users during the whole run.
fn deliveries(history: &History) -> Lacks {
    let own = || history.deliveries.iter().filter(|delivery| delivery.subscriber.is_none());
    let Some(last_ns) = own().map(|delivery| delivery.time_ns).max() else { return Lacks::new() };
    let mut anywhere: FastSet<&Value> = FastSet::default();
    let mut at: FastMap<&str, FastSet<&Value>> = FastMap::default();
    let mut lacks = Lacks::new();
    let mut rest = own().peekable();
    for sample in 0..=SAMPLES {
        let until_ns = (u128::from(last_ns) * u128::from(sample) / u128::from(SAMPLES)) as u64;
        while let Some(delivery) = rest.next_if(|delivery| delivery.time_ns <= until_ns) {
            anywhere.insert(&delivery.entry.value);
            at.entry(&delivery.node).or_default().insert(&delivery.entry.value);
        }
        for node in &history.contract.nodes {
            let has = at.get(node.as_str()).map_or(0, FastSet::len);
            let lack = (anywhere.len() - has) as f64;
            lacks.entry(node.as_str().into()).or_default().push((until_ns, Some(lack)));
        }
    }
    lacks
}
