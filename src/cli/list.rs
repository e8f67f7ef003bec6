//! `harness list`: the built-in workloads, protocols and rubrics.

use super::EXIT_VALID;
use super::exit::{Exit, usage};
use super::run::print;
use config::built_in::{self, PARTS, PROTOCOLS, RUBRICS};
use reports::style::{Style, one_line};

/// Show the workloads, protocols and rubrics that are built in
#[derive(clap::Args, Debug)]
pub struct ListArgs {
    /// Show only the names that begin like this, such as lab2
    #[arg(value_name = "PREFIX")]
    prefix: Option<String>,
}

pub fn main(args: &ListArgs) -> Exit {
    let prefix = args.prefix.as_deref().unwrap_or_default();
    let mut workloads: Vec<_> = built_in::workloads().collect();
    // Keeps the files of a folder together, also where it has a folder in it.
    workloads.sort_by_key(|(name, _)| name.rsplit_once('/').unwrap_or(("", name)));
    let kinds = [
        (
            "workload",
            workloads,
            "`harness run lab2/outage` runs one, and `harness run lab2` all of a folder.",
        ),
        (
            "part",
            built_in::FILES.iter().copied().filter(|(name, _)| name.starts_with(PARTS)).collect(),
            "`include = [\"NAME\"]` in a workload uses one.",
        ),
        ("protocol", built_in::within(PROTOCOLS).collect(), "`--protocol NAME` uses one."),
        ("rubric", built_in::within(RUBRICS).collect(), "`harness grade DIR --rubric NAME` uses one."),
    ];
    let style = Style::stdout();
    let mut parts = Vec::new();
    for (kind, files, usage) in kinds {
        let asked = files.into_iter().filter(|(name, _)| name.starts_with(prefix));
        let rows: Vec<Vec<String>> = asked.map(|(name, text)| vec![name.to_owned(), about(text)]).collect();
        if !rows.is_empty() {
            parts.push(format!(
                "{}\n{}",
                style.table(&[kind, "about"], &rows, |_, _| None),
                style.wrap(usage, 0)
            ));
        }
    }
    if parts.is_empty() {
        return Err(usage(format!(
            "no built-in name begins with `{}`; `harness list` shows all",
            one_line(prefix, 80)
        )));
    }
    print(&parts.join("\n\n"));
    Ok(EXIT_VALID)
}

/// The key `about` of a file.
fn about(text: &str) -> String {
    let table: toml::Table = text.parse().unwrap_or_default();
    table.get("about").and_then(toml::Value::as_str).unwrap_or_default().to_owned()
}
