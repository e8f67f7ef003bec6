//! Reads a history as transactions, and shows its isolation levels.

use std::fmt::Write as _;

use serde_json::{Map, json};

use super::args::Args;
use super::file_results::{FileResults, judged_json, rung_json};
use super::foreign::Foreign;
use super::input::Input;
use checks::Verdict;
use checks::isolation::{Assumption, Options};
use checks::models::{Initial, Model};
use checks::operations::Judged;
use checks::operations::transactions::{level, levels};
use histories::history::calls::Calls;
use histories::history::import::{self, Format, TransactionsError};
use histories::history::transactions::Transactions;
use reports::plain as shown;
use reports::style::{Style, one_line};

/// Up to so many transactions, any violation is worth the search for initial values that explain it.
const MAX_HINTED: usize = 1_000;

/// What came of reading a file as transactions.
pub(super) enum Isolation {
    Judged(Box<FileResults>),
    /// Why its levels cannot be judged. The user has not asked for one, so other checks may take the file.
    Unsuitable(String),
}

/// Checks the levels that the user has named, or else all.
pub(super) fn judge(args: &Args, file: &Input, format: Option<Format>) -> Result<Isolation, String> {
    let (asked, is_required) = (args.levels(), args.needs_transactions());
    let reading = import::Options { format, keyed: None };
    let history = match import::read_transactions(file.read()?, file.name(), reading, args.order) {
        Err(TransactionsError::Unsuitable(why)) if !is_required => {
            return Ok(Isolation::Unsuitable(why.to_string()));
        }
        Ok(history) if history.is_empty() && !is_required => {
            return Ok(Isolation::Unsuitable("there is no transaction".to_owned()));
        }
        other => other.map_err(|error| error.to_string())?,
    };
    let name = one_line(&file.name().display().to_string(), usize::MAX);
    let options = Options::new(args.initial.clone().unwrap_or_default(), args.assume.clone(), args.budget());
    let assumed: Vec<&str> = args.assume.iter().map(Assumption::name).collect();
    let style = Style::stdout();
    let facts = [
        ("format", json!(format.map(Format::name))),
        ("model", json!(Model::MultiRegister.name())),
        ("operations", json!(history.len())),
        ("notes", json!(history.notes())),
        ("assumptions", json!(assumed)),
    ];
    let mut judged = FileResults {
        more: facts.into_iter().map(|(name, value)| (name.to_owned(), value)).collect::<Map<_, _>>(),
        ..FileResults::default()
    };
    add_head(&name, &history, format, &options, &mut judged, &style);
    // Each violation brings its own picture, so there is nothing to look up.
    let no_calls = Calls::new();
    let has_garbage = |run: &Judged| run.result.violations.iter().any(|found| found.kind == "garbage-read");
    if asked.is_empty() {
        let levels = match levels(&history, &options) {
            Err(why) if !is_required => return Ok(Isolation::Unsuitable(why)),
            other => other.map_err(|why| format!("{name}: {why}"))?,
        };
        judged.verdict = levels.verdict;
        judged.text.push_str(&shown::ladder(&levels, &no_calls, None, &style));
        judged.more.insert("ladder".into(), levels.rungs.iter().map(rung_json).collect());
        judged.more.insert("strongest".into(), json!(levels.strongest));
        let strongest = levels.rungs.first().and_then(|rung| rung.judged.as_ref());
        let doubt = strongest.and_then(|run| run.result.reason.as_ref());
        if let Some(why) = doubt.filter(|_| levels.verdict == Verdict::Unknown) {
            judged.more.insert("note".into(), json!(why));
        }
        let may_hint = history.has_registers()
            && !options.budget.is_over()
            && (history.len() <= MAX_HINTED || strongest.is_some_and(has_garbage));
        if levels.verdict == Verdict::Invalid && may_hint && assumed.is_empty() {
            Foreign::read(args, file, format)?.add_start(&mut judged, &style);
        }
        judged.found.levels = Some(levels);
    } else {
        let runs = asked.iter().map(|asked| level(&history, *asked, &options));
        let runs = runs.collect::<Result<Vec<_>, _>>().map_err(|why| format!("{name}: {why}"))?;
        judged.verdict = runs.iter().fold(Verdict::Valid, |worst, run| worst.max(run.result.verdict));
        judged.checks = runs.iter().map(judged_json).collect();
        judged.text.push_str(&shown::checks(&runs, &no_calls, &style));
        judged.found.asked = runs;
    }
    if !assumed.is_empty() {
        let said = format!("The verdict assumes {} of the order of versions.", assumed.join(" and "));
        judged.remark_apart(said, &style);
    }
    Ok(Isolation::Judged(Box::new(judged)))
}

fn add_head(
    name: &str,
    history: &Transactions,
    format: Option<Format>,
    options: &Options,
    judged: &mut FileResults,
    style: &Style,
) {
    let count = checks::counted(history.len(), "transaction");
    let format = format.map_or("unknown format", Format::name);
    let _ = writeln!(judged.text, "{}: {count} ({format})", style.text(name));
    if options.initial == Initial::Default && history.has_registers() {
        let start = "registers begin as nil; --initial 0 or --initial x=0,y=0 chooses other values";
        judged.remark(start.to_owned(), style);
    }
    for note in history.notes() {
        judged.remark(format!("note: {note}"), style);
    }
    judged.text.push('\n');
}
