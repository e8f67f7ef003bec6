//! Checking histories recorded by the harness, which have nodes, versions and faults.

use std::io::BufReader;
use std::path::Path;

use serde_json::{Map, Value as Json, json};

use super::file_results::FileResults;
use super::foreign::Foreign;
use super::{Args, Input};
use crate::check::models::Model;
use crate::check::plain::{self, CheckOptions, PlainViolation};
use crate::check::{self, CHECKS, Check, CheckMode, Checked, Run, Verdict, Violation};
use crate::history::calls::Calls;
use crate::history::import::Format;
use crate::history::{Durability, History, SentWrites, Value, reader};
use crate::report::results::CheckRow;
use crate::report::style::{Paint, Style};
use crate::report::verdict::beside_checks;
use crate::report::{Results, RunFacts, plain as shown, table};

/// The most violations of one check that are drawn.
const MAX_DRAWN: usize = 3;

/// Checks one file. Checks with a model only use the operations; the full history is read only if another check needs
/// it.
pub(super) fn judge(args: &Args, file: &Input) -> Result<FileResults, String> {
    let style = Style::stdout();
    let modelled = args.model.is_some() || args.initial.is_some();
    let (of_operations, of_history): (Vec<String>, Vec<String>) = args
        .check
        .iter()
        .cloned()
        .partition(|name| plain::find(name).is_some() && (modelled || check::find(name).is_none()));
    if modelled && of_operations.is_empty() && !args.ladder {
        return Err(format!(
            "{}: --model and --initial are for checks of operations: name one with --check, or add --ladder",
            file.name().display()
        ));
    }
    let mut judged =
        FileResults { verdict: Verdict::Valid, text: String::new(), checks: Vec::new(), more: Map::new() };
    let history = match args.check.is_empty() || !of_history.is_empty() {
        true => Some(on_history(args, file, &of_history, &mut judged, &style)?),
        false => None,
    };
    if of_operations.is_empty() && !args.ladder {
        return Ok(judged);
    }
    let mut foreign = Foreign::read(args, file, Some(Format::Jsonl))?;
    if let Some(history) = &history {
        foreign.follow(history);
    }
    match judged.text.is_empty() {
        true => judged.text = foreign.head(&style),
        false => judged.text.push_str(&format!("\n{}", foreign.model_line(&style))),
    }
    judged.more = foreign.facts();
    foreign.add_checks(&of_operations, &mut judged, &style)?;
    if args.ladder {
        foreign.add_ladder(&mut judged, &style)?;
    }
    Ok(judged)
}

fn on_history(
    args: &Args,
    file: &Input,
    names: &[String],
    judged: &mut FileResults,
    style: &Style,
) -> Result<History, String> {
    let content = BufReader::with_capacity(1 << 18, file.read()?);
    let mut history = reader::read_from(content, file.name()).map_err(|error| error.to_string())?;
    history.sent = SentWrites::beside(file.name());
    if let Some(durability) = args.durability.as_deref().and_then(Durability::from_name) {
        history.contract.durability = durability;
    }
    let run = Run::prepared(&mut history);
    let checked = judge_all(plan(names, run.history), &run);
    let violations: Vec<Json> = checked.iter().map(|(_, _, result)| json!(result.violations)).collect();
    let pictures = pictures(run.history, &checked, style);
    let results = Results::build(&run, checked, beside(file.name()));
    judged.checks = results.checks.iter().zip(violations).map(check_json).collect();
    judged.verdict = results.verdict;
    judged.text = show_text(file.name(), &history, &results, style, args.verbose) + &pictures;
    for why in beside_checks(&results) {
        judged.text.push_str(&format!("\n{}\n", style.wrap(&why, 2)));
    }
    Ok(history)
}

/// The run's failures, from the results.json next to the history. They are not in the history, but count for the
/// verdict.
fn beside(history: &Path) -> RunFacts {
    let results =
        history.ends_with("history.jsonl").then(|| Results::read(&history.with_file_name("results.json")));
    let failures = results.and_then(Result::ok).map(|results| results.failures).unwrap_or_default();
    RunFacts { failures, ..RunFacts::default() }
}

fn plan(names: &[String], history: &History) -> Vec<(String, CheckMode)> {
    if !names.is_empty() {
        return names.iter().map(|name| (name.clone(), CheckMode::Required)).collect();
    }
    if !history.asked.is_empty() {
        let mode = |name: &str| CheckMode::from_name(name).unwrap_or(CheckMode::Required);
        let mut asked: Vec<_> = history.asked.iter().map(|(name, text)| (name.clone(), mode(text))).collect();
        // JSON objects are not ordered.
        asked.sort_by_key(|(name, _)| CHECKS.iter().position(|check| check.name == name.as_str()));
        return asked;
    }
    let default = |check: &&Check| Some((check.name.to_owned(), (check.default_mode)(history)?));
    CHECKS.iter().filter_map(default).collect()
}

/// Runs the checks that the history's workload requested, or all that apply if the history does not say.
pub(in crate::cli) fn checks_of(run: &Run) -> Vec<Checked> {
    judge_all(plan(&[], run.history), run)
}

fn judge_all(plan: Vec<(String, CheckMode)>, run: &Run) -> Vec<Checked> {
    check::judge(plan.iter().map(|(name, mode)| (name.as_str(), *mode)), run)
}

fn show_text(file: &Path, history: &History, results: &Results, style: &Style, verbose: bool) -> String {
    let torn = if history.torn { "; the last line is incomplete and was left out" } else { "" };
    let durability = serde_json::to_value(history.contract.durability).unwrap_or(Json::Null);
    let durability = durability.as_str().unwrap_or_default();
    // The operations of the load are counted as in the run; those of the harness itself separately.
    let load = results.load.ok + results.load.fail + results.load.info;
    let own = (history.ops.len() as u64).saturating_sub(load);
    let own = if own > 0 { format!(" and {own} of the harness's own") } else { String::new() };
    let text = format!("{}: {load} operations{own}, durability {durability}{torn}\n", file.display());
    text + &table::answer_versions(results, style) + &table::render_checks(results, style, verbose)
}

/// Drawings of the violations that follow from operations alone.
fn pictures(history: &History, checked: &[Checked], style: &Style) -> String {
    let is_plain = |name: &str| check::find(name).is_some_and(|check| check.plain.is_some());
    let mut found =
        checked.iter().filter(|(name, _, result)| is_plain(name) && !result.violations.is_empty());
    let mut out = String::new();
    let Some(first) = found.next() else { return out };
    let Some(calls) = Calls::from_history(history) else { return out };
    let question = CheckOptions { model: Model::infer(&calls).ok(), ..CheckOptions::default() };
    for (name, _, result) in std::iter::once(first).chain(found) {
        for violation in result.violations.iter().take(MAX_DRAWN) {
            let Some(proof) = proof(&calls, violation) else { continue };
            let key = violation.key.as_ref().map(|key| format!(" of {key}")).unwrap_or_default();
            let title = style.text(&format!("{name}: {}{key}", violation.kind));
            out.push_str(&format!("\n{}\n", style.paint(Paint::Strong, &title)));
            out.push_str(&shown::drawn(&calls, &question, &proof, style));
        }
    }
    out
}

/// Converts a violation to one with calls; `None` if one of its operations is not among the calls.
fn proof(calls: &Calls, violation: &Violation) -> Option<PlainViolation> {
    let call = |index: &u64| {
        let position = u32::try_from(*index).ok()?;
        calls.calls.binary_search_by_key(&position, |call| call.invoke).ok().map(|at| at as u32)
    };
    Some(PlainViolation {
        kind: violation.kind,
        key: violation.key.as_deref().map_or(Value::Nil, |key| Value::Text(key.into())),
        ops: violation.ops.iter().map(call).collect::<Option<_>>()?,
        // Unknown here, and not used for drawing.
        minimal: false,
        context: Vec::new(),
        states: Vec::new(),
        story: String::new(),
    })
}

/// `violations`: as the check found them; those of `row` are prepared for display.
fn check_json((row, violations): (&CheckRow, Json)) -> Json {
    json!({
        "name": row.name,
        "mode": row.mode,
        "verdict": row.verdict,
        "reason": row.reason,
        "evidence": row.evidence,
        "violations": violations,
        "violations_total": row.violations_total,
        "excused": row.excused,
        "stats": row.stats,
    })
}
