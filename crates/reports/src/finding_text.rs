//! A finding as a document: its title, and below it fields with a label each.
//!
//! ```text
//! The replicas disagree on 28 keys [diverged]
//!   found: by convergence and lww
//!    rule: Once all faults are lifted, all replicas hold the same values.
//!   cause: …
//! ```

use super::document::{
    Doc, Text, brief, code, detail, field, heading, line, list, literal, painted, paragraph, paragraphs,
    with_code,
};
use super::finding::Finding;
use super::style::Paint;

/// Maximum number of faults that a terminal and JUnit name.
const SHOWN_FAULTS: usize = 3;
/// Maximum number of lines for a story and its cause in the shortened form.
const FEW_LINES: usize = 3;

/// What the report around a finding adds to it, or takes from it.
#[derive(Default)]
pub(crate) struct Context {
    /// Where it was found: `in outage (shown here) and chaos`.
    pub found: Option<String>,
    /// The command that shows the report of the example.
    pub report: Option<String>,
    /// Whether the report has its [`ending`].
    pub has_ending: bool,
}

/// All that follows the heading of a finding.
pub fn body(finding: &Finding) -> Doc {
    account(finding) + advice(finding, "next")
}

fn account(finding: &Finding) -> Doc {
    opening(finding, None) + story(finding) + proof(finding) + also(finding)
}

/// The same for a reader who cannot ask `harness explain`.
pub fn explained(finding: &Finding) -> Doc {
    account(finding)
        + field("hint", paragraph(with_code(&finding.hint)))
        + field("usual causes", paragraphs(finding.in_manual().map(|kind| with_code(kind.causes))))
}

/// The forms of a finding, each shorter than the previous one, down to a single line.
pub(crate) fn forms(finding: &Finding, context: &Context) -> Vec<Doc> {
    let rest = Finding { cause: String::new(), hint: String::new(), ..finding.clone() };
    let finding = if context.has_ending { &rest } else { finding };
    let form = |middle: Doc| {
        heading(painted((!finding.is_allowed).then_some(Paint::Bad), finding.heading()))
            + opening(finding, context.found.as_deref())
            + middle
            + advice(finding, if context.has_ending { "more" } else { "next" })
            + field(
                if finding.explain().is_some() { "" } else { "next" },
                context.report.iter().map(line).collect(),
            )
    };
    let without_nodes = Finding { nodes: Vec::new(), now: String::new(), ..finding.clone() };
    let label = if finding.cause.is_empty() { "proof" } else { "cause" };
    let mut forms = vec![
        form(story(finding) + proof(finding) + also(finding)),
        form(story(finding) + proof(&without_nodes) + also(finding)),
        form(story(finding) + also(finding)),
        form(field(label, brief(FEW_LINES, finding.in_short(), ""))),
    ];
    forms.extend(context.has_ending.then(|| form(Doc::default())));
    // The kind stays, however much of the sentence is cut.
    let (title, kind) = (finding.heading(), format!(" [{}]", finding.kind));
    let (sentence, end) = title.split_at(title.rfind(&kind).unwrap_or(title.len()));
    forms.push(brief(1, sentence, end));
    forms
}

/// The last lines of a report, which no terminal has scrolled away: why it failed, and one next step. Without a known cause, they
/// repeat what happened.
pub(crate) fn ending(finding: &Finding, has_others: bool, page: Option<&str>) -> Doc {
    let why = match finding.cause.as_str() {
        "" => field("seen", brief(FEW_LINES, finding.in_short(), "")),
        cause => field("cause", paragraph(cause)),
    };
    paragraphs(has_others.then(|| format!("Begin with [{}]:", finding.kind)))
        + why
        + field("hint", paragraph(&finding.hint))
        + field("next", page.iter().map(|page| line(format!("open {page}"))).collect())
}

/// A kind of violation that came with the finding above it.
pub(crate) fn related(finding: &Finding) -> Doc {
    heading(format!("Also: {}", finding.heading())) + opening(finding, None) + story(finding) + proof(finding)
}

/// Where it was `found`, by default by which checks, and the rule.
pub(crate) fn opening(finding: &Finding, found: Option<&str>) -> Doc {
    let checks = (!finding.checks.is_empty()).then(|| format!("by {}", checks::list(&finding.checks)));
    field("found", paragraphs(found.or(checks.as_deref())))
        + field("rule", paragraph(with_code(&finding.rule)))
}

/// What happened in one case, and why.
pub(crate) fn story(finding: &Finding) -> Doc {
    field("cause", paragraph(&finding.cause))
        + field("log", paragraph(&finding.logged))
        + field("proof", paragraph(&finding.story))
}

/// The operations of that case, and their circumstances.
pub(crate) fn proof(finding: &Finding) -> Doc {
    let (mut faults, hidden) = faults(finding);
    let last = faults.pop().map(|last| Text::from(last) + detail(hidden));
    let introduction = (!finding.proof.is_empty()).then(|| detail("The operations that prove it:"));
    field("", paragraphs(introduction) + code(&finding.proof.join("\n")) + code(&finding.diagram))
        + field("node", paragraph(finding.nodes.join(", ")))
        + field("faults", items(faults.iter().map(Text::from).chain(last).collect()))
        + field("at end", items(finding.now.lines().map(Text::from).collect()))
}

/// The faults that are named, the last of which may be `and 2 more`, and then the names of those two.
pub(crate) fn faults(finding: &Finding) -> (Vec<String>, String) {
    match finding.faults.split_at_checked(SHOWN_FAULTS) {
        Some((named, hidden @ [_, ..])) => {
            ([named, &[format!("and {} more", hidden.len())]].concat(), format!(": {}", hidden.join("; ")))
        }
        _ => (finding.faults.clone(), String::new()),
    }
}

fn also(finding: &Finding) -> Doc {
    let rule =
        |other: &Finding| if other.rule.is_empty() { String::new() } else { format!(" ({})", other.rule) };
    let each = finding.related.iter().map(|other| Text::from(other.heading()) + detail(rule(other)));
    // In a summary of several runs they are only kinds, which share a line.
    match finding.related.iter().all(|other| other.title.is_empty()) {
        true => field("also", paragraphs(each.reduce(|all, next| all + ", " + next))),
        false => field("also", items(each.collect())),
    }
}

/// The workload's hint, and under `label` where to read more.
pub(crate) fn advice(finding: &Finding, label: &'static str) -> Doc {
    let explain = |command| line(literal(command) + detail(" has an example and the usual causes."));
    field("hint", paragraph(with_code(&finding.hint)))
        + field(label, finding.explain().map(explain).unwrap_or_default())
}

fn items(items: Vec<Text>) -> Doc {
    if items.len() > 1 { list(items) } else { paragraphs(items) }
}
