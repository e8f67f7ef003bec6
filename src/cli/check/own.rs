//! The user's checkers and models in `harness check`.
//!
//! A history may come from anybody, so a program that it names is started only with `--run-checkers`.

use serde_json::json;

use super::{Args, FileResults, Input};
use checks::operations::Judged;
use checks::own::{self, Subject, interned};
use checks::plain::CheckOptions;
use checks::{Cause, CheckResult, Checked, Violation};
use histories::history::calls::{Call, Calls};
use histories::history::checker::Checker;
use histories::history::import::{self, Format};
use reports::results::{CheckRow, ViolationRow};
use reports::style::{Style, one_line};
use run::finish::checkers;

/// Judges the history of another tool with the programs of the command line. They get it without the guesses that the built-in
/// checks need.
pub(super) fn on_operations(
    args: &Args,
    file: &Input,
    format: Option<Format>,
) -> Result<FileResults, String> {
    let name = one_line(&file.name().display().to_string(), usize::MAX);
    if !args.check.is_empty() {
        return Err(format!(
            "{name}: built-in checks and your own read another tool's history differently: ask for each in a command of its own"
        ));
    }
    let options = import::Options { format, keyed: args.own.keyed.or(Some(false)) };
    let (calls, readings) = import::read_verbatim(file.read()?, file.name(), options, args.order)
        .map_err(|error| error.to_string())?;
    if args.own.keyed.is_none() && has_only_pairs(&calls) {
        return Err(format!(
            "{name}: every operation has a pair as its input: say `--keyed true` if that is [key value], and `--keyed false` if not"
        ));
    }
    let (mut judged, style) = (FileResults::default(), Style::stdout());
    let mut judge = |program: &Checker| {
        let options = CheckOptions { budget: args.budget(), ..CheckOptions::default() };
        let mut verdict_on = |calls| {
            let (result, mistake) = checkers::judge(program, Subject::Operations(calls), &options, None);
            judged.mistakes.extend(mistake.filter(|mistake| !judged.mistakes.contains(mistake)));
            result
        };
        let result = verdict_on(&calls);
        let doubt = readings.iter().find(|other| verdict_on(&other.calls).verdict != result.verdict);
        let result = doubt.map_or(result, |other| CheckResult::unknown(other.why));
        Judged { check: Box::leak(Box::new(own::check(program))), options, result }
    };
    let runs = args.programs()?.iter().map(&mut judge).collect();
    judged.add_head(&name, format, &calls, None, &style);
    judged.add_results(runs, &calls, &style);
    judged.show_mistakes(&style);
    let facts = [
        ("format", json!(format.map(Format::name))),
        ("operations", json!(calls.calls.len())),
        ("notes", json!(calls.notes)),
    ];
    judged.more = facts.into_iter().map(|(name, fact)| (name.to_owned(), fact)).collect();
    Ok(FileResults { calls: Some(calls), ..judged })
}

fn has_only_pairs(calls: &Calls) -> bool {
    let is_pair = |call: &Call| calls.values.get(call.input).items().is_some_and(|items| items.count() == 2);
    !calls.calls.is_empty() && calls.calls.iter().all(|call| call.key == 0 && is_pair(call))
}

/// Puts what the run's results say of each of `checkers` in its place among `checked`. Returns a note for each.
pub(super) fn show_recorded(checkers: &[Checker], rows: &[CheckRow], checked: &mut [Checked]) -> Vec<String> {
    let note = |(name, _, result): &mut Checked| {
        let checker = checkers.iter().find(|checker| checker.name == *name)?;
        let told = match rows.iter().find(|row| row.name == *name) {
            Some(row) => {
                *result = recorded(row);
                "is shown as results.json has it"
            }
            None => {
                *result = CheckResult::unknown(
                    "it was not run, and no result of it is recorded beside the history",
                );
                "was not run"
            }
        };
        Some(format!("`{name}` {told}; --run-checkers starts `{}`", shell_words::join(&checker.command)))
    };
    checked.iter_mut().filter_map(note).collect()
}

fn recorded(row: &CheckRow) -> CheckResult {
    let violation = |row: &ViolationRow| Violation {
        changes: Vec::new(),
        site: row.site.clone(),
        premises: Vec::new(),
        kind: interned(&row.kind),
        key: row.key.clone(),
        nodes: row.nodes.clone(),
        story: row.story.clone(),
        cause: Cause::none(),
        ops: row.ops.clone(),
        faults: row.faults.clone(),
        diagram: row.diagram.clone().map(Into::into),
        details: None,
    };
    let violations: Vec<Violation> = row.violations.iter().map(violation).collect();
    // The count of each kind is stored only as words, but with one kind it is the total.
    let only = violations.first().filter(|first| violations.iter().all(|other| other.kind == first.kind));
    CheckResult {
        verdict: row.verdict,
        reason: row.reason.clone(),
        why_unknown: row.why_unknown,
        evidence: row.evidence.clone(),
        affected: only.map(|only| (only.kind, row.violations_total)).into_iter().collect(),
        violations,
        violations_total: row.violations_total,
        excused: row.excused,
        stats: row.stats.clone(),
    }
}
