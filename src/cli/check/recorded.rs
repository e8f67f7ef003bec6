//! Checking histories recorded by the harness, which have nodes, versions and faults.

use std::io::BufReader;
use std::path::Path;

use serde_json::Value as Json;

use super::file_results::{FileResults, check_json};
use super::{Args, Input, own};
use checks::models::Model;
use checks::plain::CheckOptions;
use checks::{CHECKS, Check, CheckMode, CheckResult, Checked, Run};
use histories::history::calls::Calls;
use histories::history::{Durability, History, SentWrites, reader};
use reports::results::{CheckRow, Failure};
use reports::style::Style;
use reports::verdict::beside_checks;
use reports::{Results, RunFacts, plain as shown, shorten, table};
use run::finish::checkers::{self, Programs};

/// The most violations of one check that are drawn.
const MAX_DRAWN: usize = 3;
const WITHOUT_MESSAGES: &str = "sent.jsonl and messages.csv were not found, so violations and causes that only the messages \
                                between nodes show cannot be found; if the run's folder has them, check the history.jsonl there";

/// Reads the whole history, and adds the results of the checks `names`; without names, of those that it asks for.
pub(super) fn on_history(
    args: &Args,
    file: &Input,
    names: &[String],
    judged: &mut FileResults,
    style: &Style,
) -> Result<(), String> {
    let content = BufReader::with_capacity(1 << 18, file.read()?);
    let sent = SentWrites::beside(&file.recorded_as());
    let mut history =
        reader::read_from(content, file.name()).map_err(|error| error.to_string())?.with_sent(sent);
    if let Some(durability) = args.durability.as_deref().and_then(Durability::from_name) {
        history.contract.durability = durability;
    }
    let mut programs = args.programs()?;
    let names = [names, &programs.iter().map(|program| program.name.clone()).collect::<Vec<_>>()].concat();
    let declared = &mut history.declared.checkers;
    declared.retain(|checker| programs.iter().all(|program| program.name != checker.name));
    if args.own.run_checkers {
        declared.iter_mut().for_each(|checker| args.give_time(checker));
        programs.append(declared);
    }
    let unstarted = declared.clone();
    declared.extend(programs.clone());

    let run = Run::prepared(&mut history);
    let plan = plan(&names, run.history);
    let asked = plan.iter().map(|(name, mode)| (name.as_str(), *mode));
    let programs = Programs { checkers: &programs, budget: &|| args.budget(), logs: None };
    let (mut checked, new_mistakes) = checkers::judge_run(&run, asked, names.is_empty(), programs);
    let (failures, rows) = beside(&file.recorded_as());
    let mut notes = own::show_recorded(&unstarted, &rows, &mut checked);
    // The mistakes that checkers made then count only as long as their results do.
    let (mistakes, mut failures): (Vec<_>, Vec<_>) =
        failures.into_iter().partition(|failure| failure.checker);
    judged.mistakes = if notes.is_empty() { Vec::new() } else { mistakes };
    judged.mistakes.extend(new_mistakes);
    failures.extend(judged.mistakes.clone());
    let pictures = pictures(&run, &checked, style);
    let results = Results::build(&run, checked.clone(), RunFacts { failures, ..RunFacts::default() });
    // The results have the final verdicts, but their violations are prepared for display.
    let json = |(row, (_, _, found)): (&CheckRow, Checked)| {
        let result = CheckResult { verdict: row.verdict, reason: row.reason.clone(), ..found };
        check_json(&row.name, row.mode, None, &result)
    };
    judged.checks = results.checks.iter().zip(checked).map(json).collect();
    judged.verdict = results.verdict;
    judged.text = show_text(file.name(), &history, &results, style, args.verbose) + &pictures;
    if history.sent.is_none() && !history.lives.is_empty() && history.contract.nodes.len() > 1 {
        notes.push(WITHOUT_MESSAGES.to_owned());
    }
    if results.simulated && results.verdict == checks::Verdict::Valid {
        notes.push(reports::results::SIMULATED.to_owned());
    }
    for note in &notes {
        judged.text.push_str(&format!("\n{}\n", style.wrap(&format!("note: {note}"), 2)));
    }
    judged.more.extend((!notes.is_empty()).then(|| ("notes".to_owned(), notes.into())));
    judged.show_mistakes(style);
    let is_shown = |why: &String| judged.mistakes.iter().any(|mistake| mistake.what == *why);
    for why in beside_checks(&results).into_iter().filter(|why| !is_shown(why)) {
        judged.text.push_str(&format!("\n{}\n", style.wrap(&why, 2)));
    }
    judged.run = Some((history, results));
    Ok(())
}

/// The run's failures and the results of its checks, from the results.json next to the history. Failures are not in the history,
/// but count for the verdict.
fn beside(history: &Path) -> (Vec<Failure>, Vec<CheckRow>) {
    let results =
        history.ends_with("history.jsonl").then(|| Results::read(&history.with_file_name("results.json")));
    results.and_then(Result::ok).map(|results| (results.failures, results.checks)).unwrap_or_default()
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

fn show_text(file: &Path, history: &History, results: &Results, style: &Style, verbose: bool) -> String {
    let torn = if history.torn { "; the last line is incomplete and was left out" } else { "" };
    let durability = serde_json::to_value(history.contract.durability).unwrap_or(Json::Null);
    let durability = durability.as_str().unwrap_or_default();
    // The operations of the load are counted as in the run; those of the harness itself separately.
    let load = results.load.ok + results.load.fail + results.load.info;
    let own = (history.ops.len() as u64).saturating_sub(load);
    let own = if own > 0 { format!(" and {own} of the harness's own") } else { String::new() };
    let text = format!("{}: {load} operations{own}, durability {durability}{torn}\n", file.display());
    text + &table::render_checks(results, style, verbose)
}

/// Drawings of the violations that follow from operations alone.
fn pictures(run: &Run, checked: &[Checked], style: &Style) -> String {
    let is_plain = |name: &str| checks::find(name).is_some_and(|check| check.plain.is_some());
    let mut found =
        checked.iter().filter(|(name, _, result)| is_plain(name) && !result.violations.is_empty());
    let mut out = String::new();
    // The proofs of transactions have pictures of their own.
    let Some(first) = found.next().filter(|_| !run.load.has_transactions()) else {
        return out;
    };
    let Some(calls) = Calls::from_history(run.history) else { return out };
    let question = CheckOptions { model: Model::infer(&calls).ok(), ..CheckOptions::default() };
    for (name, _, result) in std::iter::once(first).chain(found) {
        for violation in result.violations.iter().take(MAX_DRAWN) {
            let key = violation.key.as_ref().map(|key| format!(" of {key}")).unwrap_or_default();
            let title = shorten::text(&format!("{name}: {}{key}", violation.kind));
            out += &shown::drawn(&calls, &question, violation, style.width).under(title).terminal(style);
        }
    }
    out
}
