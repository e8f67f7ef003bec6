//! `harness validate`: checks files without starting a node.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;

use super::exit::{Exit, usage};
use super::names;
use super::overrides::{OverrideArgs, show_assumed, show_errors};
use super::run::{print_exactly, prints_to_log};
use super::{EXIT_USAGE, EXIT_VALID};
use clients::client::Protocol;
use grade::parse;
use histories::history::Maintenance;
use reports::style::clean;
use workload::fault::schedule::MAX_SCHEDULED;
use workload::{Cells, Overrides, PlainWorkload, Workload};

/// Check workloads, protocols and rubrics without starting a node
///
/// An image that a workload names is built or pulled if need be, as its command and ports are part of the workload. That is said first.
#[derive(Args, Debug)]
pub struct ValidateArgs {
    /// Files, or names from `harness list`. If workloads have the same name, write rubrics/lab2 or protocols/lab2
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Show when each fault begins and ends
    #[arg(long)]
    schedule: bool,
    /// Print the workload with one [[fault]] for each fault that its seed gives, to edit or to keep as a test
    #[arg(long, conflicts_with = "schedule")]
    expand: bool,
    #[command(flatten)]
    overrides: OverrideArgs,
}

pub fn main(args: ValidateArgs) -> Exit {
    let overrides = args.overrides.overrides();
    if args.expand {
        return expand(&args.files, &overrides);
    }
    let mut exit = EXIT_VALID;
    for file in &names::any(&args.files) {
        match describe(file, &overrides, args.schedule) {
            Ok(text) => print(&text),
            Err(errors) => {
                show_errors(&errors);
                exit = EXIT_USAGE;
            }
        }
    }
    Ok(exit)
}

/// The lines about a file without mistakes.
fn describe(file: &Path, overrides: &Overrides, with_schedule: bool) -> Result<String, config::Problems> {
    let ok = |summary: String| format!("ok {}: {summary}", file.display());
    let table = config::read(file).map(|(_, table)| table).ok();
    if table.as_ref().is_some_and(parse::is_rubric) {
        return Ok(ok(parse::read(file)?.summary()) + "\n");
    }
    if table.is_some_and(|table| Protocol::is_meant(|key| table.get(key).is_some())) {
        return Ok(ok(describe_protocol(file)?) + "\n");
    }
    let Cells { axes, list } = Workload::load_cells(file, overrides)?;
    // Cells differ only in their variables, so checking one is enough.
    let Some((_, workload)) = list.first() else { return Ok(String::new()) };
    show_assumed(workload);
    let mut text = ok(workload.summary());
    if !axes.is_empty() {
        let names: Vec<&str> = axes.iter().map(|axis| axis.name.as_str()).collect();
        text.push_str(&format!(", {} cells of {}", list.len(), names.join(" × ")));
    }
    text.push('\n');
    for warning in &workload.warnings {
        text.push_str(&format!("   warning: {warning}\n"));
    }
    if with_schedule {
        text.push_str(&schedule(workload));
    }
    Ok(text)
}

/// Prints text that quotes files and their names.
fn print(text: &str) {
    print_exactly(&clean(text));
}

/// Prints the plain form of one workload.
fn expand(files: &[PathBuf], overrides: &Overrides) -> Exit {
    let refuse = |why: String| Err(usage(why));
    let [file] = &names::any(files)[..] else {
        return refuse("--expand prints one workload at a time".to_owned());
    };
    let name = file.display();
    if config::read(file).is_ok_and(|(_, table)| {
        parse::is_rubric(&table) || Protocol::is_meant(|key| table.get(key).is_some())
    }) {
        return refuse(format!("{name} is not a workload, so it has no faults to expand"));
    }
    let Ok(workload) = Workload::load(file, overrides).inspect_err(show_errors) else {
        return Ok(EXIT_USAGE);
    };
    if !workload.matrix.is_empty() {
        let flags: Vec<String> =
            workload.matrix.iter().map(|axis| format!("--var {}={}", axis.name, axis.values[0])).collect();
        return refuse(format!("{name} has a matrix: choose one of its cells, as with {}", flags.join(" ")));
    }
    show_assumed(&workload);
    let (text, count) = (PlainWorkload::of(&workload).to_string(), workload.faults.len());
    if count > MAX_SCHEDULED || text.len() as u64 > config::MAX_FILE_BYTES {
        return refuse(format!(
            "{name}: a list of {count} faults is too long for a workload file: shorten the load with --set load.duration=…"
        ));
    }
    let text = if prints_to_log() { clean(&text) } else { text };
    print_exactly(&text);
    Ok(EXIT_VALID)
}

fn schedule(workload: &Workload) -> String {
    if workload.faults.is_empty() {
        return "   no faults\n".to_owned();
    }
    let mut rows = vec![["  ", "begins", "ends", "fault"].map(str::to_owned)];
    for fault in &workload.faults {
        let ends = match fault.until {
            // An operator's work without `for` takes as long as the system needs.
            Some(until)
                if Maintenance::of(fault.f).is_some() && until - fault.at <= Duration::from_millis(1) =>
            {
                "when done".to_owned()
            }
            until => until.map_or_else(|| "at the heal".to_owned(), seconds),
        };
        rows.push([String::new(), seconds(fault.at), ends, fault.label.clone()]);
    }
    histories::in_columns(&rows)
}

fn seconds(time: Duration) -> String {
    format!("{:.3} s", time.as_secs_f64())
}

/// Only a workload says which variables there are. So any name is taken for one, unless it is close to a name of the protocol's own.
fn describe_protocol(file: &Path) -> Result<String, config::Problems> {
    let (source, _) = config::read(file)?;
    let names =
        source.text.split("{{").skip(1).filter_map(|rest| rest.split(['}', '|', '.']).next()).map(str::trim);
    let names = histories::sorted(names.filter(|name| {
        !["key", "value", "token"].contains(name)
            && config::nearest(name, ["key", "value", "token"]).is_none()
    }));
    let variables = names.iter().map(|name| ((*name).to_owned(), Default::default())).collect();
    let summary = Protocol::load_with(&file.display().to_string(), Path::new(""), variables)?.summary();
    Ok(if names.is_empty() {
        summary
    } else {
        format!("{summary}; its workload needs {}", config::list(&names, "and"))
    })
}
