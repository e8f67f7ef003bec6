//! A problem on the page, in the order of reading: what went wrong, the rule, the cause, the proof, and what to look at next.

use std::fmt::Write as _;

use super::html::{AT_ONCE, drawn_of, figure, shown};
use super::run_files::RunFiles;
use super::{cycle, diagram};
use crate::document::{Doc, code, heading, more, paragraph};
use crate::finding::Finding;
use crate::finding_text::{advice, opening, proof, story};
use crate::problems::{Found, Problem};
use crate::results::Results;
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
    let head = heading(&whole.title) + opening(&whole, None);
    let mut out = format!("<section id=\"problem-{place}\">{}", head.html());
    let drawn = drawn_of(problem);
    for (at, (check, violation)) in drawn.iter().enumerate() {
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
            Some(other) => (paragraph(&other.title) + opening(other, None), advice(other, "next")),
            None => (Doc::default(), advice(&whole, "next")),
        };
        let _ = writeln!(
            out,
            "<details class=\"violation\" data-violation=\"{}\"{}><summary>{}</summary>\n{}{}{}</details>",
            before + at,
            if at == 0 { " open" } else { "" },
            shown(&violations::title(violation)),
            before_it.html(),
            cause_and_proof(results, (check, violation), files),
            after_it.html(),
        );
    }
    if drawn.len() > AT_ONCE {
        out.push_str("</details>\n");
    }
    let rest = if files.is_imported() { "in the output of harness check --json" } else { "in results.json" };
    out + &more(problem.found.len() - drawn.len(), rest).html() + "</section>\n"
}

fn cause_and_proof(results: &Results, (check, violation): Found, files: &RunFiles<'_>) -> String {
    let mut finding = Finding::of_violation(check, violation);
    // A cycle is the proof itself, so it comes before the picture of when its transactions ran.
    let mut pictures = if violation.cycle.is_empty() { String::new() } else { cycle::draw(&violation.cycle) };
    if let Some(drawing) = diagram::draw(results, violation, files) {
        let legend: String =
            LEGEND.iter().filter(|(class, _)| drawing.wide.contains(class)).map(|it| it.1).collect();
        pictures += &figure(&drawing, &format!("What happened, in order, and not to scale.{legend}"));
    }
    let in_text = code(&std::mem::take(&mut finding.diagram));
    // The picture in text is the proof of an imported history, whose operations have no times.
    if (pictures.is_empty() || files.is_imported()) && !in_text.is_empty() {
        pictures += &format!("<figure>{}</figure>\n", in_text.html());
    }
    if files.is_imported() {
        finding.proof.clear();
    }
    story(&finding).html() + &pictures + &proof(&finding).html()
}
