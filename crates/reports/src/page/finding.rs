//! A problem on the page, in the order of reading: what went wrong, the rule, the cause, the proof, and what to look at next.

use std::fmt::Write as _;

use super::html::{AT_ONCE, drawn_of, figure, shown};
use super::run_files::RunFiles;
use super::{cycle, diagram};
use crate::finding::Finding;
use crate::problems::Problem;
use crate::results::{Results, ViolationRow};
use crate::violations;

/// What a diagram may have, by the end or the beginning of its class, and the sentence that explains it.
const LEGEND: [(&str, &str); 4] = [
    (" impossible\"", " ✗ is impossible, given the others."),
    ("class=\"order", " The numbers and dots are an order that fits until then."),
    ("class=\"during", " Shaded: faults in force."),
    (
        "class=\"message",
        " Arrows: messages between the nodes; a broken one was lost. Point at one to see what was sent and answered.",
    ),
];

/// All problems, after a list of them if there are several.
pub(super) fn sections(results: &Results, problems: &[Problem], files: &RunFiles<'_>) -> String {
    let (mut contents, mut out, mut drawn) = (String::new(), String::new(), 0);
    for (place, problem) in (1..).zip(problems) {
        let (title, kind) = (shown(&problem.title()), shown(&problem.first().kind));
        let _ = write!(contents, " <a href=\"#problem-{place}\" title=\"{title}\">{kind}</a>");
        out.push_str(&section(results, (place, problem), files, drawn));
        drawn += drawn_of(problem).len();
    }
    if problems.len() > 1 { format!("<nav id=\"contents\">Findings:{contents}</nav>\n{out}") } else { out }
}

/// Describes a problem once for all checks that found it; `before` is the number of findings drawn so far.
fn section(
    results: &Results,
    (place, problem): (usize, &Problem),
    files: &RunFiles<'_>,
    before: usize,
) -> String {
    let whole = Finding::of(problem);
    let mut out = format!(
        "<section id=\"problem-{place}\"><h2>{}</h2>\n{}<p class=\"faint\">Seen by {}.</p>\n",
        shown(&whole.title),
        rule(&whole),
        shown(&problem.seen_by())
    );
    let drawn = drawn_of(problem);
    for (at, (_, violation)) in drawn.iter().enumerate() {
        if at == AT_ONCE {
            let more = drawn.len() - AT_ONCE;
            let _ = writeln!(
                out,
                "<details class=\"more\"><summary class=\"plain\">{more} more with their proofs</summary>"
            );
        }
        // What all violations of a kind have in common is said once.
        let is_new = drawn[..at].iter().all(|(_, earlier)| earlier.kind != violation.kind);
        let (before_it, after_it) = match whole.related.iter().find(|other| other.kind == violation.kind) {
            _ if !is_new => Default::default(),
            Some(other) => (format!("<p>{}</p>\n{}", shown(&other.title), rule(other)), next(other)),
            None => (String::new(), next(&whole)),
        };
        let _ = writeln!(
            out,
            "<details class=\"violation\" data-violation=\"{}\"{}><summary>{}</summary>\n{before_it}{}{after_it}</details>",
            before + at,
            if at == 0 { " open" } else { "" },
            shown(&violations::title(violation)),
            cause_and_proof(results, violation, files),
        );
    }
    if drawn.len() > AT_ONCE {
        out.push_str("</details>\n");
    }
    let hidden = problem.found.len() - drawn.len();
    if hidden > 0 {
        let all = if files.is_imported() {
            "the output of <code>harness check --json</code>"
        } else {
            "results.json"
        };
        let _ = writeln!(out, "<p>{hidden} more are not shown here, but in {all}.</p>");
    }
    out.push_str("</section>\n");
    out
}

fn cause_and_proof(results: &Results, violation: &ViolationRow, files: &RunFiles<'_>) -> String {
    let mut out = String::new();
    for (name, text) in
        [("Cause", &*violation.cause), ("Log", violation.logged.as_deref().unwrap_or_default())]
    {
        if !text.is_empty() {
            let _ = writeln!(out, "<p class=\"cause\"><b>{name}:</b> {}</p>", shown(text));
        }
    }
    let _ = writeln!(out, "<p class=\"story\">{}</p>", shown(&violations::sentence(&violation.story)));
    // A cycle is the proof itself, so it comes before the picture of when its transactions ran.
    if !violation.cycle.is_empty() {
        out.push_str(&cycle::draw(&violation.cycle));
    }
    if let Some(drawing) = diagram::draw(results, violation, files) {
        let legend: String =
            LEGEND.iter().filter(|(class, _)| drawing.wide.contains(class)).map(|it| it.1).collect();
        out.push_str(&figure(&drawing, &format!("What happened, in order, and not to scale.{legend}")));
    } else if let (Some(text), [], false) = (&violation.diagram, &violation.cycle[..], files.is_imported()) {
        let _ = writeln!(out, "<pre tabindex=\"0\">{}</pre>", shown(text));
    }
    // Spaces align the picture of an imported proof, so its lines must not wrap.
    let (class, proof) = match files.is_imported() {
        true => ("picture", violation.diagram.clone().unwrap_or_default()),
        false => ("operations", violations::proof(violation)),
    };
    if !proof.is_empty() {
        let _ = writeln!(out, "<pre class=\"{class}\" tabindex=\"0\">{}</pre>", shown(&proof));
    }
    let mut facts = String::new();
    let mut fact = |name: &str, text: &str| {
        if !text.is_empty() {
            let _ = writeln!(facts, "<dt>{name}</dt><dd>{}</dd>", shown(text).replace('\n', "<br>"));
        }
    };
    fact("nodes", &violation.nodes.join(", "));
    fact("under", &violation.faults.join("\n"));
    let held = if violation.now.is_empty() { String::new() } else { violations::now(&violation.now) };
    fact("in the end", &held);
    let _ = writeln!(out, "<dl>{facts}</dl>");
    out
}

fn rule(finding: &Finding) -> String {
    paragraph("rule", "Rule", &finding.rule)
}

/// The workload's hint, and where to read more.
fn next(finding: &Finding) -> String {
    let explain =
        finding.explain().map(|command| format!("`{command}` has an example and the usual causes."));
    paragraph("next", "Next", format!("{} {}", finding.hint, explain.unwrap_or_default()).trim())
}

fn paragraph(class: &str, name: &str, text: &str) -> String {
    match text {
        "" => String::new(),
        text => format!("<p class=\"{class}\"><b>{name}:</b> {}</p>\n", with_code(text)),
    }
}

/// A text in which code stands between backticks.
pub(super) fn with_code(text: &str) -> String {
    let part = |(at, part): (usize, &str)| {
        if at % 2 == 1 { format!("<code>{}</code>", shown(part)) } else { shown(part) }
    };
    text.split('`').enumerate().map(part).collect()
}
