//! `harness explain`: what a kind of violation means, or what a check requires.

use super::EXIT_VALID;
use super::exit::{Exit, usage};
use super::run::print;
use checks::kinds::{self, KINDS, Kind};
use checks::{Check, list};
use config::did_you_mean;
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
        print(&all(&style));
        return Ok(EXIT_VALID);
    };
    // Some names are both.
    let check = checks::find(name).or_else(|| checks::find_of_operations(name));
    let parts = [kinds::of(name).map(|kind| of_kind(kind, &style)), check.map(|it| of_check(it, &style))];
    let parts: Vec<String> = parts.into_iter().flatten().collect();
    if parts.is_empty() {
        let known = KINDS.iter().map(|kind| kind.name).chain(checks::names());
        let help = did_you_mean(name, known, "`harness explain` lists the kinds");
        return Err(usage(format!(
            "there is no kind of violation or check `{}`; {help}",
            one_line(name, 80)
        )));
    }
    print(&parts.join("\n\n"));
    Ok(EXIT_VALID)
}

fn all(style: &Style) -> String {
    let group = |kinds: &[Kind]| {
        let names: Vec<&str> = kinds.iter().map(|kind| kind.name).collect();
        let names = style.wrap(&names.join(", "), 0);
        format!("{}\n{names}\n\n", style.paint(Paint::Strong, kinds[0].group))
    };
    let groups: String = KINDS.chunk_by(|one, next| one.group == next.group).map(group).collect();
    groups
        + &style.wrap("`harness explain diverged` explains one of them. The most basic ones come first.", 0)
}

fn of_kind(kind: &Kind, style: &Style) -> String {
    let checks: Vec<&str> = checks::names().into_iter().filter(|name| kind.is_reported_by(name)).collect();
    let paragraphs = [
        format!("Rule: {}", kind.rule),
        format!("Example: {}", kind.example),
        format!("Usual causes: {}", kind.causes),
        format!("Found by: {}.", list(&checks)),
    ];
    let paragraphs = paragraphs.map(|text| style.wrap(&text, 2)).join("\n\n");
    format!("{} (a kind of violation)\n\n{paragraphs}", style.paint(Paint::Strong, kind.name))
}

fn of_check(check: &Check, style: &Style) -> String {
    let own = KINDS.iter().filter(|kind| kind.is_reported_by(check.name));
    let rows: Vec<Vec<String>> = own.map(|kind| vec![kind.name.to_owned(), kind.rule.to_owned()]).collect();
    let kinds = match rows.is_empty() {
        true => "It only measures, and finds no violations.".to_owned(),
        false => style.table(&["kind of violation", "rule"], &rows, |_, _| None),
    };
    let (name, about) = (style.paint(Paint::Strong, check.name), style.wrap(check.about, 0));
    format!("{name} (a check)\n\n{about}\n\n{kinds}")
}
