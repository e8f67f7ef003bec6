//! What `harness check` found in one file.

use std::fmt::Write as _;

use serde_json::{Map, Value as Json, json};

use checks::models::Model;
use checks::operations::{Judged, Rung};
use checks::{CheckMode, CheckResult, Verdict};
use histories::history::History;
use histories::history::calls::Calls;
use histories::history::import::Format;
use reports::page::Findings;
use reports::results::Failure;
use reports::style::{Paint, Style};
use reports::{Results, plain, sections};

/// The results for one file: as text, as JSON, and as data for a page.
pub(in crate::cli) struct FileResults {
    pub(in crate::cli) verdict: Verdict,
    pub(super) text: String,
    pub(super) checks: Vec<Json>,
    /// Fields of the file's object in addition to `checks`.
    pub(super) more: Map<String, Json>,
    /// The mistakes of the checkers and models whose results are shown.
    pub(super) mistakes: Vec<Failure>,
    /// The run, if it was judged as one.
    pub(in crate::cli) run: Option<(History, Results)>,
    /// What the checks of operations found.
    pub(in crate::cli) found: Findings,
    /// The operations that these judged, unless they were read as transactions.
    pub(in crate::cli) calls: Option<Calls>,
}

impl Default for FileResults {
    fn default() -> Self {
        FileResults {
            verdict: Verdict::Valid,
            text: String::new(),
            checks: Vec::new(),
            more: Map::new(),
            mistakes: Vec::new(),
            run: None,
            found: Findings::default(),
            calls: None,
        }
    }
}

impl FileResults {
    /// Adds the heading of a file that was read as operations, with the line about its `model`.
    pub(super) fn add_head(
        &mut self,
        name: &str,
        format: Option<Format>,
        calls: &Calls,
        model: Option<String>,
        style: &Style,
    ) {
        let count = checks::counted(calls.calls.len(), "operation");
        let format = format.map_or("unknown format", Format::name);
        let _ = writeln!(self.text, "{}: {count} ({format})", style.text(name));
        let notes = calls.notes.iter().map(|note| format!("note: {note}"));
        model.into_iter().chain(notes).for_each(|line| self.remark(line, style));
        self.text.push('\n');
    }

    /// Adds what checks have found in `calls`.
    pub(super) fn add_results(&mut self, runs: Vec<Judged>, calls: &Calls, style: &Style) {
        for run in &runs {
            self.verdict = self.verdict.max(run.result.verdict);
            self.checks.push(judged_json(run));
        }
        if !runs.is_empty() {
            self.text.push_str(&plain::checks(&runs, calls, style));
        }
        self.found.asked.extend(runs);
    }

    /// Adds a line about how the file was read or judged.
    pub(super) fn remark(&mut self, line: String, style: &Style) {
        let _ = writeln!(self.text, "{}", style.wrap(&line, 2));
        self.found.remarks.push(line);
    }

    /// The same as a paragraph of its own.
    pub(super) fn remark_apart(&mut self, line: String, style: &Style) {
        self.text.push('\n');
        self.remark(line, style);
    }

    /// Adds the mistakes to the text, each with the program's last lines.
    pub(super) fn show_mistakes(&mut self, style: &Style) {
        let mistakes = self.mistakes.iter().map(|it| sections::with_log(&it.what, &it.log, usize::MAX));
        self.text.extend(mistakes.map(|mistake| mistake.terminal(style)));
    }

    /// All that the terminal shows.
    pub(in crate::cli) fn into_text(self) -> String {
        let verdict = Style::stdout().paint(Paint::of(self.verdict), self.verdict.name());
        format!("{}\nverdict: {verdict}\n", self.text)
    }
}

/// One check in the output of `--json`. `model` is `None` for a check that has no such field.
pub(super) fn check_json(name: &str, mode: CheckMode, model: Option<Json>, result: &CheckResult) -> Json {
    let fields = [
        ("name", Some(json!(name))),
        ("mode", Some(json!(mode))),
        ("model", model),
        ("verdict", Some(json!(result.verdict))),
        ("reason", Some(json!(result.reason))),
        ("evidence", Some(json!(result.evidence))),
        ("violations", Some(json!(result.violations))),
        ("violations_total", Some(json!(result.violations_total))),
        ("excused", Some(json!(result.excused))),
        ("stats", Some(json!(result.stats))),
    ];
    Json::Object(fields.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect())
}

pub(super) fn rung_json(rung: &Rung) -> Json {
    json!({
        "name": rung.name,
        "verdict": rung.verdict,
        "implied_by": rung.implied_by,
        "check": rung.judged.as_ref().map(judged_json),
    })
}

pub(super) fn judged_json(Judged { check, options, result }: &Judged) -> Json {
    check_json(check.name, CheckMode::Required, Some(json!(options.model.map(Model::name))), result)
}
