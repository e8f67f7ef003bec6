//! `harness list`: the built-in workloads, protocols and rubrics.

use super::EXIT_VALID;
use super::exit::{Exit, usage};
use super::run::print;
use config::built_in::{self, PARTS, PROTOCOLS, RUBRICS};
use reports::document::{Doc, command, gap, paragraph, table};
use reports::style::{Style, one_line};

/// Show the workloads, protocols and rubrics that are built in
#[derive(clap::Args, Debug)]
pub struct ListArgs {
    /// Describe all whose names begin like this, such as lab2 [default: show the suites]
    #[arg(value_name = "PREFIX")]
    prefix: Option<String>,
    /// Describe all of them
    #[arg(long)]
    all: bool,
}

/// The folders of workloads that are not named after the real system that they test.
const SUITES: [(&str, &str); 8] = [
    ("lab2", "an assignment: a key-value store with Lamport clocks"),
    ("quorum", "a store with a leader; the assignment is quorum/lab"),
    ("broadcast", "a chat in one order; the assignment is broadcast/lab"),
    ("pubsub", "a replicated log; the assignment is pubsub/lab"),
    ("maelstrom", "programs for Maelstrom and Gossip Glomers"),
    ("jepsen", "Jepsen's suite for etcd"),
    ("known", "bugs of real systems, most of them published"),
    ("found", "bugs of real systems that the harness found"),
];

fn suites() -> Doc {
    let names = Vec::from_iter(built_in::workloads().map(|(name, _)| name));
    let folders = Vec::from_iter(names.iter().filter_map(|name| Some(name.split_once('/')?.0)));
    let count = |suite| folders.iter().filter(|folder| **folder == suite).count().to_string();
    let rows = SUITES.map(|(suite, about)| vec![suite.to_owned(), count(suite), about.to_owned()]);
    let systems = folders.iter().copied().filter(|folder| SUITES.iter().all(|(suite, _)| suite != folder));
    let single = Vec::from_iter(names.iter().copied().filter(|name| !name.contains('/')));
    paragraph(format!("Short workloads for the bundled store: {}", single.join(", ")))
        + table(["suite", "workloads", "about"], rows).apart()
        + paragraph(format!("Suites for real systems: {}", histories::sorted(systems).join(", "))).apart()
        + command("To run a workload", "harness run outage").apart()
        + command("To see the workloads of a suite", "harness list lab2")
        + command("To see all, with parts, protocols and rubrics", "harness list --all")
}

pub fn main(args: &ListArgs) -> Exit {
    let style = Style::stdout();
    if args.prefix.is_none() && !args.all {
        print(&suites().terminal(&style));
        return Ok(EXIT_VALID);
    }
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
    let parts = kinds.into_iter().filter_map(|(kind, files, usage)| {
        let asked = files.into_iter().filter(|(name, _)| name.starts_with(prefix));
        let rows = table([kind, "about"], asked.map(|(name, text)| [name.to_owned(), about(text)]));
        (!rows.is_empty()).then(|| rows + paragraph(usage))
    });
    let Some(all) = parts.reduce(|all, next| all + gap() + next) else {
        return Err(usage(format!(
            "no built-in name begins with `{}`; `harness list --all` shows all",
            one_line(prefix, 80)
        )));
    };
    print(&all.terminal(&style));
    Ok(EXIT_VALID)
}

/// The key `about` of a file.
fn about(text: &str) -> String {
    let table: toml::Table = text.parse().unwrap_or_default();
    table.get("about").and_then(toml::Value::as_str).unwrap_or_default().to_owned()
}
