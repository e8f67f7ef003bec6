//! A finding as text: its title, and below it rows with a label each.
//!
//! ```text
//! The replicas disagree on 28 keys [diverged]
//!   found: by convergence and lww
//!    rule: Once all faults are lifted, all replicas hold the same values.
//!   cause: …
//! ```

use std::fmt::Write as _;

use super::finding::Finding;
use super::shorten;
use super::style::{Paint, Style, shortened};
use checks::list;

/// The columns that a label takes, with its colon and a blank.
const MARGIN: usize = 9;
/// Maximum number of faults shown.
const SHOWN_FAULTS: usize = 3;
/// Maximum number of lines for a story and its cause in the shortened form.
const FEW_LINES: usize = 3;

/// What the report around a finding adds to it, or takes from it.
#[derive(Default)]
pub struct Context {
    /// Where it was found: `in outage (shown here) and chaos`.
    pub found: Option<String>,
    /// The command that shows the report of the example.
    pub report: Option<String>,
    /// Whether the report has its [`ending`].
    pub has_ending: bool,
}

/// How much of a finding is shown. Each has all of the ones before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Detail {
    Least,
    Sentences,
    Proof,
    All,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Shape {
    /// Wrapped.
    Sentences,
    /// Lines in columns, which are only wrapped if they are too long.
    Lines,
    /// Never wrapped, so that it can be copied.
    Command,
}

/// The least detail that has the row, its label, its shape and its text.
type Row = (Detail, &'static str, Shape, String);

/// The forms of a finding, each shorter than the previous one, down to a single line.
pub fn forms(finding: &Finding, context: &Context, style: &Style) -> Vec<String> {
    let rest = Finding { cause: String::new(), hint: String::new(), ..finding.clone() };
    let finding = if context.has_ending { &rest } else { finding };
    let paint = if finding.is_allowed { Paint::Strong } else { Paint::Bad };
    let heading = format!("\n{}\n", style.paint(paint, &style.wrap(finding.heading(), 2)));
    let form = |middle: &[Row], most: Detail| {
        let rows = [&opening(finding, context), middle, &closing(finding, context)].concat();
        heading.clone() + &text(&rows, most, style)
    };
    let label = if finding.cause.is_empty() { "proof" } else { "cause" };
    let few = shortened(&finding.in_short(), FEW_LINES * (style.width - 2 * MARGIN));
    let mut forms: Vec<String> =
        [Detail::All, Detail::Proof, Detail::Sentences].map(|most| form(&of_case(finding), most)).into();
    forms.push(form(&[(Detail::Least, label, Shape::Sentences, few)], Detail::Least));
    forms.extend(context.has_ending.then(|| form(&[], Detail::Least)));
    // The kind stays, however much of the sentence is cut.
    let kind = format!(" [{}]", finding.kind);
    let (sentence, end) =
        finding.heading().split_at(finding.heading().rfind(&kind).unwrap_or(finding.heading().len()));
    forms.push(style.line(sentence, end));
    forms
}

/// The last lines of a report, which no terminal has scrolled away: why it failed, and one next step. Without a known cause, they
/// repeat what happened.
pub fn ending(finding: &Finding, has_others: bool, page: Option<&str>, style: &Style) -> String {
    let (label, why) = match finding.cause.as_str() {
        "" => ("seen", shortened(&finding.in_short(), FEW_LINES * (style.width - 2 * MARGIN))),
        cause => ("cause", cause.to_owned()),
    };
    let first = if has_others {
        style.wrap(&format!("Begin with [{}]:", finding.kind), 2) + "\n"
    } else {
        String::new()
    };
    let next = page.map(|page| format!("open {page}")).unwrap_or_default();
    first
        + &row(label, Shape::Sentences, &why, style)
        + &row("hint", Shape::Sentences, &finding.hint, style)
        + &row("next", Shape::Command, &next, style)
}

/// A kind of violation that came with the finding above it.
pub fn related(finding: &Finding, style: &Style) -> String {
    let heading = style.paint(Paint::Strong, &style.wrap(&format!("Also: {}", finding.heading()), 2));
    let rows = [opening(finding, &Context::default()), of_case(finding)].concat();
    format!("\n{heading}\n{}", text(&rows, Detail::All, style))
}

/// The cause and the proof, as they are, for a file.
pub fn case(finding: &Finding) -> String {
    let rows = of_case(finding).into_iter().filter(|(.., text)| !text.is_empty());
    rows.map(|(_, label, _, text)| if label.is_empty() { text + "\n" } else { format!("{label}: {text}\n") })
        .collect()
}

fn opening(finding: &Finding, context: &Context) -> Vec<Row> {
    let found = context.found.clone().unwrap_or_else(|| format!("by {}", list(&finding.checks)));
    vec![
        (Detail::Least, "found", Shape::Sentences, found),
        (Detail::Least, "rule", Shape::Sentences, finding.rule.clone()),
    ]
}

fn of_case(finding: &Finding) -> Vec<Row> {
    let mut faults: Vec<String> = finding.faults.iter().take(SHOWN_FAULTS).cloned().collect();
    if finding.faults.len() > SHOWN_FAULTS {
        faults.push(format!("and {} more", finding.faults.len() - SHOWN_FAULTS));
    }
    vec![
        (Detail::Sentences, "cause", Shape::Sentences, finding.cause.clone()),
        (Detail::Sentences, "log", Shape::Sentences, finding.logged.clone()),
        (Detail::Sentences, "proof", Shape::Sentences, finding.story.clone()),
        (Detail::Proof, "", Shape::Lines, finding.proof.join("\n")),
        (Detail::Proof, "", Shape::Lines, finding.diagram.clone()),
        (Detail::All, "node", Shape::Sentences, finding.nodes.join(", ")),
        (Detail::Proof, "faults", Shape::Lines, faults.join("\n")),
        (Detail::All, "at end", Shape::Lines, finding.now.clone()),
    ]
}

fn closing(finding: &Finding, context: &Context) -> Vec<Row> {
    let separator = if finding.related.iter().all(|other| other.title.is_empty()) { ", " } else { "\n" };
    let related: Vec<&str> = finding.related.iter().map(Finding::heading).collect();
    let next: Vec<String> = finding.explain().into_iter().chain(context.report.clone()).collect();
    vec![
        (Detail::Sentences, "also", Shape::Lines, related.join(separator)),
        (Detail::Least, "hint", Shape::Sentences, finding.hint.clone()),
        (Detail::Least, if context.has_ending { "more" } else { "next" }, Shape::Command, next.join("\n")),
    ]
}

fn text(rows: &[Row], most: Detail, style: &Style) -> String {
    let shown = rows.iter().filter(|(detail, ..)| *detail <= most);
    shown.map(|(_, label, shape, text)| row(label, *shape, text, style)).collect()
}

/// `text` beside its label, with a final newline; nothing if it is empty.
pub fn row(label: &str, shape: Shape, text: &str, style: &Style) -> String {
    let inner = Style { width: style.width - MARGIN, ..*style };
    let text = style.text(&shorten::text(text));
    let fit = |line: &str| match shape {
        Shape::Lines if line.chars().count() > inner.width => broken(&inner.wrap(line, 2), &inner),
        Shape::Sentences => broken(&inner.wrap(line, 0), &inner),
        Shape::Lines | Shape::Command => vec![line.to_owned()],
    };
    let mut label = if label.is_empty() { String::new() } else { format!("{label}:") };
    let mut out = String::new();
    for line in text.lines().flat_map(fit) {
        let margin = " ".repeat(MARGIN - 1 - label.len());
        let painted = if label.is_empty() { String::new() } else { style.paint(Paint::Faint, &label) };
        let _ = writeln!(out, "{}", format!("{margin}{painted} {line}").trim_end());
        label.clear();
    }
    out
}

/// The lines of `text`, with words broken that are wider than a line.
fn broken(text: &str, style: &Style) -> Vec<String> {
    let of_line = |line: &str| {
        let letters: Vec<char> = line.chars().collect();
        // A piece may begin with what CI takes for a command.
        letters.chunks(style.width).map(|piece| style.text(&String::from_iter(piece))).collect::<Vec<_>>()
    };
    text.lines().flat_map(of_line).collect()
}
