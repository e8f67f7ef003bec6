//! `--eventual`: only the final reads of a counter, a set or a broadcast are judged.

use serde_json::json;

use super::args::Args;
use super::file_results::FileResults;
use super::foreign::Foreign;
use super::input::Input;
use super::recorded;
use checks::Verdict;
use histories::history::import::Format;
use reports::style::Style;

pub(super) fn judge(
    args: &Args,
    file: &Input,
    format: Option<Format>,
    is_run: bool,
) -> Result<FileResults, String> {
    let name = file.name().display();
    let Some((finals, check)) = Foreign::read(args, file, format)?.with_final_reads_only() else {
        return Err(format!(
            "{name}: --eventual is for counters, sets and broadcasts; registers have --check eventual, and transactions --level"
        ));
    };
    if let Some(other) = args.check.iter().find(|other| *other != check.name) {
        return Err(format!("{name}: with --eventual the check is `{}`, not `{other}`", check.name));
    }
    let (mut judged, style) = (FileResults::default(), Style::stdout());
    // A run knows which of its reads are final.
    if is_run {
        recorded::on_history(args, file, &[check.name.to_owned()], &mut judged, &style)?;
        return Ok(judged);
    }
    finals.add_head(&mut judged, &style);
    judged.more = finals.facts();
    finals.add_checks(&[check], &mut judged, &style)?;
    judged.calls = Some(finals.into_calls());
    Ok(judged)
}

/// Names the option if it gives another verdict.
pub(super) fn add_hint(foreign: &Foreign, judged: &mut FileResults, style: &Style) {
    let Some((finals, check)) = foreign.with_final_reads_only() else { return };
    let mut other = FileResults::default();
    let is_judged = finals.add_checks(&[check], &mut other, style).is_ok();
    if !is_judged || other.verdict == judged.verdict || other.verdict == Verdict::Unknown {
        return;
    }
    let hint = format!(
        "With --eventual it is {}: that judges only the final reads, as is right for replicas that may lag until then.",
        other.verdict.name()
    );
    judged.more.entry("hint").or_insert(json!(hint));
    judged.remark_apart(hint, style);
}
