//! A history that was judged by its operations alone, such as one of Jepsen's, in the terms of a run, so that it gets the same page.
//!
//! Such a history may have no times, or times in any unit, and its checks see only the order of its events. So each event is
//! given one millisecond here, and the page calls that an event.

use checks::models::Model;
use checks::operations::{Judged, Levels};
use checks::{CheckMode, Run, Verdict, Violation};
use histories::history::calls::{Call, Calls};
use histories::history::{History, Op, Outcome};
use loads::Shape;

use super::diagram::MAX_OPS;
use super::run_files::RunFiles;
use crate::document::Doc;
use crate::plain;
use crate::proof::proof_row;
use crate::results::{Results, ViolationRow};
use crate::run_facts::RunFacts;
use crate::style::Style;

const EVENT_NS: u64 = 1_000_000;
/// The pictures in text are as wide as the page.
const WIDE: Style = Style { width: 140, ..Style::PLAIN };

/// What the checks of operations found in a history.
#[derive(Default)]
pub struct Findings {
    /// The checks that ran by themselves.
    pub asked: Vec<Judged>,
    pub levels: Option<Levels>,
    /// The model for which `levels` were decided.
    pub model: Option<Model>,
    /// Lines about how the history was read and judged.
    pub remarks: Vec<String>,
}

impl Findings {
    pub fn is_empty(&self) -> bool {
        self.asked.is_empty() && self.levels.is_none()
    }

    /// The checks whose violations are shown. Those of other levels of the ladder prove no more.
    fn shown(&self) -> impl Iterator<Item = &Judged> {
        self.levels.iter().flat_map(|levels| &levels.failure).chain(&self.asked)
    }

    /// What is said below the verdict.
    fn summary(&self, verdict: Verdict) -> Vec<String> {
        let strongest = self.levels.iter().filter_map(|levels| levels.rungs.first()?.judged.as_ref());
        let doubts = strongest.chain(&self.asked).filter(|_| verdict == Verdict::Unknown);
        let mut lines: Vec<String> = doubts.filter_map(|judged| judged.result.reason.clone()).collect();
        lines.extend(self.levels.iter().filter_map(|levels| levels.note).map(str::to_owned));
        lines.extend(self.levels.iter().map(plain::strongest));
        lines.extend(self.remarks.iter().cloned());
        lines.dedup();
        lines
    }
}

/// All that the page of such a history is made from.
pub struct Imported {
    pub results: Results,
    history: History,
    ladder: (Doc, Vec<&'static str>),
}

impl Imported {
    /// `calls` are the operations that were judged.
    pub fn new(name: String, verdict: Verdict, found: &Findings, calls: &Calls) -> Self {
        let ops = calls.calls.iter().map(|call| operation(calls, call)).collect();
        let history = History { ops, ..History::default() };
        let checked =
            |judged: &Judged| (judged.check.name.to_owned(), CheckMode::Required, judged.result.clone());
        let facts = RunFacts { workload: name, ..RunFacts::default() };
        // What is derived from a run's history, such as its downtime, would take the events for time.
        let nothing = History::default();
        let mut results = Results::build(&Run::new(&nothing), found.shown().map(checked).collect(), facts);
        for (row, judged) in results.checks.iter_mut().zip(found.shown()) {
            judged.check.about.clone_into(&mut row.promise);
            for (row, violation) in row.violations.iter_mut().zip(&judged.result.violations) {
                add_proof(row, violation, judged, (&history, calls));
            }
        }
        let count = |outcome| calls.calls.iter().filter(|call| call.outcome == outcome).count() as u64;
        [results.load.ok, results.load.fail, results.load.info] =
            [Outcome::Ok, Outcome::Fail, Outcome::Info].map(count);
        (results.verdict, results.why) = (verdict, found.summary(verdict));
        let ladder = found.levels.as_ref().map_or_else(Default::default, |levels| {
            (plain::rungs(levels, found.model), levels.rungs.iter().map(|rung| rung.name).collect())
        });
        Imported { results: results.shortened(), history, ladder }
    }

    pub fn files(&self) -> RunFiles<'_> {
        RunFiles { history: Some(&self.history), ladder: Some(&self.ladder), ..RunFiles::default() }
    }
}

fn operation(calls: &Calls, call: &Call) -> Op {
    let (input, output) = (calls.values.get(call.input), calls.values.get(call.output));
    // The answer to a write adds nothing, and that to a transaction has its input too.
    let spec = loads::spec(calls.name(call));
    let is_told_by_input = spec.mutates() && spec.input != Shape::Steps && !input.is_nil();
    let shows_input = call.outcome != Outcome::Ok || output.is_nil() || is_told_by_input;
    let mut op = calls.operation(call, EVENT_NS);
    op.key = calls.keys.get(call.key as usize).filter(|key| !key.is_nil()).map(|key| key.plain().into());
    op.value = if shows_input { input } else { output };
    op
}

/// Adds the headline, the operations to draw, and as `diagram` the proof in text.
fn add_proof(
    row: &mut ViolationRow,
    violation: &Violation,
    judged: &Judged,
    (history, calls): (&History, &Calls),
) {
    row.headline = judged.headline(violation.kind, calls);
    row.order = checks::operations::order(calls, &judged.options, violation);
    let Some(details) = &violation.details else { return };
    let ops = histories::sorted(violation.ops.iter().chain(&details.context));
    // The contradiction is at the end.
    let last = ops.iter().skip(ops.len().saturating_sub(MAX_OPS));
    let known = last.filter_map(|index| history.op(**index));
    row.proof = known.map(|op| proof_row(loads::LOADS[0], op, None)).collect();
    // Transactions have a picture of their own, as a cycle or a list.
    let text = match violation.diagram {
        Some(_) if violation.kind != "not-linearizable" => details.told.join("\n"),
        _ => plain::drawn(calls, &judged.options, violation, WIDE.width).terminal(&WIDE),
    };
    let text = format!("{}\n{}", text.trim_matches('\n'), plain::size(violation));
    row.diagram = (!violation.ops.is_empty()).then_some(text);
    row.story = plain::sentence(&row.story);
}
