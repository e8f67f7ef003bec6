//! `harness check FILE…`: checks recorded histories.
//!
//! Histories recorded by the harness have nodes, versions and faults, so all checks apply ([`recorded`]). Other
//! histories have only operations, for the plain checks ([`foreign`]) or the isolation levels ([`transactions`]).
//! The kind is detected from the content.

mod args;
mod eventual;
mod file_results;
mod foreign;
pub(super) mod input;
mod own;
mod own_args;
mod recorded;
mod transactions;

use std::path::Path;

use serde_json::json;

pub use self::args::{Args, CheckArgs};
pub(super) use self::file_results::FileResults;
use self::foreign::Foreign;
use self::input::Input;
use self::transactions::Isolation;
use super::exit::{Exit, usage};
use super::{EXIT_BROKEN, EXIT_INVALID, EXIT_UNKNOWN, EXIT_USAGE, EXIT_VALID};
use checks::{OF_OPERATIONS, Verdict};
use histories::history::calls::Calls;
use histories::history::import::{self, Format};
use reports::ci_log::{Escape, defuse};
use reports::style::{Style, clean, one_line};

/// The most characters of an error about a history, which may quote its text.
pub(super) const MAX_ERROR: usize = 2000;

/// Runs `harness check`.
pub fn main(CheckArgs { files, options, json }: &CheckArgs) -> Exit {
    let (args, files) = options.with_files_apart(files).map_err(usage)?;
    if files.is_empty() {
        return Err(usage("no history is named: expected `harness check [OPTIONS] FILE...`"));
    }
    let (mut worst, mut is_broken, mut unreadable) = (Verdict::Valid, false, false);
    for file in &files {
        let judged = Input::open(file).and_then(|input| {
            let judged = judge(&args, &input)?;
            is_broken |= !judged.mistakes.is_empty();
            Ok((judged.verdict, if *json { as_json(input.name(), judged) } else { judged.into_text() }))
        });
        let (verdict, text) = match judged {
            Ok(judged) => judged,
            Err(error) => {
                eprintln!("error: {}", clean(&one_line(&error, MAX_ERROR)));
                unreadable = true;
                continue;
            }
        };
        worst = worst.max(verdict);
        super::run::print_exactly(&text);
    }
    Ok(if unreadable { EXIT_USAGE } else { exit_code(worst, is_broken) })
}

/// Checks one file. A history of the harness is read whole only if a check needs more than its operations.
pub(super) fn judge(args: &Args, file: &Input) -> Result<FileResults, String> {
    let (sniffed, ours) = import::sniff(file.read()?, file.name()).map_err(|error| error.to_string())?;
    let format = args.format.or(sniffed);
    let is_run = ours && format == Some(Format::Jsonl);
    let modelled = args.model.is_some() || args.initial.is_some();
    let may_be_run = !modelled && !args.needs_transactions() && args.order.is_none();
    if matches!(format, Some(Format::JepsenEdn | Format::PorcupineKv))
        && may_be_run
        && let Some(run) = file.restored_run()?
    {
        let mut args = args.clone();
        args.format = None;
        return judge(&args, &run);
    }
    if args.durability.is_some() && !is_run {
        return Err(format!(
            "{}: --durability is for histories recorded by harness; this one has no crashes",
            file.name().display()
        ));
    }
    if args.eventual {
        return eventual::judge(args, file, format, is_run && !modelled);
    }
    let has_programs = args.own.names_programs();
    if has_programs && !is_run {
        return own::on_operations(args, file, format);
    }
    let (mut of_operations, mut of_history) = (Vec::new(), Vec::new());
    for name in &args.check {
        let judges_the_run = is_run && !modelled && checks::find(name).is_some();
        let find = if is_run { checks::find_of_operations } else { checks::operations::find };
        match find(name).filter(|_| !judges_the_run) {
            Some(check) => of_operations.push(check),
            None => of_history.push(name.clone()),
        }
    }
    let needs_operations = !is_run || !of_operations.is_empty() || args.ladder;
    let name = file.name().display();
    if let Some(check) = of_history.first().filter(|_| !is_run) {
        return Err(format!(
            "{name}: `{check}` needs a history recorded by harness: this one has operations only, no nodes, versions or faults; \
             checks of operations: {}",
            OF_OPERATIONS.iter().map(|check| check.name).collect::<Vec<_>>().join(", ")
        ));
    }
    let may_be_transactions = of_operations.is_empty() && args.model.is_none();
    let mut no_isolation = None;
    if of_history.is_empty() && (args.needs_transactions() || may_be_transactions && !is_run) {
        match transactions::judge(args, file, format)? {
            Isolation::Judged(judged) => return Ok(*judged),
            Isolation::Unsuitable(why) => no_isolation = Some(why),
        }
    }
    if modelled && !needs_operations {
        return Err(format!(
            "{name}: --model and --initial are for checks of operations: name one with --check, or add --ladder"
        ));
    }

    let style = Style::stdout();
    let mut judged = FileResults::default();
    if is_run && (args.check.is_empty() || !of_history.is_empty() || has_programs) {
        recorded::on_history(args, file, &of_history, &mut judged, &style)?;
    }
    if !needs_operations {
        return Ok(judged);
    }
    if is_run
        && may_be_transactions
        && let Isolation::Judged(ladder) = transactions::judge(args, file, format)?
    {
        judged.text.push_str(&format!("\n{}", ladder.text));
        return Ok(FileResults { more: ladder.more, found: ladder.found, ..judged });
    }
    let mut foreign = Foreign::read(args, file, format)?;
    if let Some(why) = no_isolation {
        foreign.note_no_isolation(&why);
    }
    match &judged.run {
        Some((record, _)) => {
            foreign.follow(record);
            judged.text.push('\n');
            foreign.model_line().into_iter().for_each(|line| judged.remark(line, &style));
        }
        None => foreign.add_head(&mut judged, &style),
    }
    judged.more = foreign.facts();
    foreign.add_checks(&of_operations, &mut judged, &style)?;
    if args.check.is_empty() && !is_run {
        foreign.add_usual(args, &mut judged, &style)?;
    } else if args.ladder {
        foreign.add_ladder(args, &mut judged, &style)?;
    }
    if !is_run {
        foreign.add_start(&mut judged, &style);
        eventual::add_hint(&foreign, &mut judged, &style);
    }
    judged.calls = Some(foreign.into_calls());
    Ok(judged)
}

/// The operations of a file that was judged without keeping them, as transactions are.
pub(super) fn calls(args: &Args, file: &Input) -> Result<Calls, String> {
    let options = import::Options { format: args.format, keyed: None };
    let read = import::read_ordered(file.read()?, file.name(), options, args.order);
    read.map(|(calls, _)| calls).map_err(|error| error.to_string())
}

fn as_json(file: &Path, judged: FileResults) -> String {
    let FileResults { verdict, checks, mut more, mistakes, .. } = judged;
    more.extend((!mistakes.is_empty()).then(|| ("failures".to_owned(), json!(mistakes))));
    let mut report = json!({
        "file": file.display().to_string(),
        "verdict": verdict,
        "exit_code": exit_code(verdict, !mistakes.is_empty()),
        "checks": checks,
    });
    if let Some(report) = report.as_object_mut() {
        report.extend(more);
    }
    reports::shorten::json(&mut report);
    defuse(&format!("{report}\n"), Escape::Json)
}

/// `is_broken`: a checker made a mistake.
fn exit_code(verdict: Verdict, is_broken: bool) -> u8 {
    match verdict {
        Verdict::Invalid => EXIT_INVALID,
        _ if is_broken => EXIT_BROKEN,
        Verdict::Valid => EXIT_VALID,
        Verdict::Unknown => EXIT_UNKNOWN,
    }
}
