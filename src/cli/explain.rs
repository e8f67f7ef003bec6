//! `harness explain`: what a kind of violation means, or what a check requires.

use super::EXIT_VALID;
use super::exit::{Exit, usage};
use super::run::print;
use checks::kinds::{self, KINDS, Kind};
use checks::{Check, list};
use config::did_you_mean;
use reports::document::{Doc, field, gap, line, painted, paragraph, table, title};
use reports::style::{Paint, Style, one_line};

/// Show what a kind of violation means, and its usual causes
#[derive(clap::Args, Debug)]
pub struct ExplainArgs {
    /// A kind of violation, such as diverged, or a check, such as convergence [default: list all kinds]
    #[arg(value_name = "NAME")]
    name: Option<String>,
}

pub fn main(args: &ExplainArgs) -> Exit {
    let style = Style::stdout();
    let Some(name) = args.name.as_deref() else {
        print(&all().terminal(&style));
        return Ok(EXIT_VALID);
    };
    // Some names are both.
    let check = checks::find(name).or_else(|| checks::find_of_operations(name));
    let parts = [kinds::of(name).map(of_kind), check.map(of_check)];
    let Some(both) = parts.into_iter().flatten().reduce(|kind, check| kind + gap() + check) else {
        let known = KINDS.iter().map(|kind| kind.name).chain(checks::names());
        let help = did_you_mean(name, known, "`harness explain` lists the kinds");
        return Err(usage(format!(
            "there is no kind of violation or check `{}`; {help}",
            one_line(name, 80)
        )));
    };
    print(&both.terminal(&style));
    Ok(EXIT_VALID)
}

fn all() -> Doc {
    let group = |kinds: &[Kind]| {
        title(kinds[0].group)
            + paragraph(Vec::from_iter(kinds.iter().map(|kind| kind.name)).join(", "))
            + gap()
    };
    let groups: Doc = KINDS.chunk_by(|one, next| one.group == next.group).map(group).collect();
    groups + paragraph("`harness explain diverged` explains one of them. The most basic ones come first.")
}

fn of_kind(kind: &Kind) -> Doc {
    let checks: Vec<&str> = checks::names().into_iter().filter(|name| kind.is_reported_by(name)).collect();
    line(painted(Paint::Strong, kind.name) + " (a kind of violation)")
        + field("rule", paragraph(kind.rule))
        + field("example", paragraph(kind.example))
        + field("usual causes", paragraph(kind.causes))
        + field("found by", paragraph(list(&checks)))
}

fn of_check(check: &Check) -> Doc {
    let own = KINDS.iter().filter(|kind| kind.is_reported_by(check.name));
    let kinds = table(["kind of violation", "rule"], own.map(|kind| [kind.name, kind.rule]));
    let kinds =
        if kinds.is_empty() { paragraph("It only measures, and finds no violations.") } else { kinds };
    line(painted(Paint::Strong, check.name) + " (a check)") + paragraph(check.about).apart() + kinds.apart()
}
