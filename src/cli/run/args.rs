//! The flags of `harness run`.

use std::path::PathBuf;

use clap::Args;

use super::part::{Part, part};
use crate::cli::isolation::IsolationArgs;
use crate::cli::overrides::OverrideArgs;
use crate::cli::simulate::SimulateArgs;
use checks::early::Awaited;

/// The default folder for results.
pub(in crate::cli) const DEFAULT_RESULTS: &str = "results";

/// Run workloads: start the nodes, inject faults, check the history
#[derive(Args, Clone, Debug)]
pub struct RunArgs {
    /// Workloads: files, or names from `harness list`, such as outage, lab2/outage or lab2 (all of that folder)
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<PathBuf>,
    #[command(flatten)]
    pub overrides: OverrideArgs,
    /// How often to run each file, with consecutive seeds [default: 1]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    repeat: Option<u32>,
    /// Repeat with new seeds until a fault that hits 1 operation in 100 would have been seen with this probability, or a run is not
    /// valid; at most --repeat times, or else 100
    #[arg(long, value_name = "PERCENT", value_parser = probability)]
    pub confidence: Option<f64>,
    /// The number of files to run in parallel [default: 2 for each CPU]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=256))]
    pub jobs: Option<u16>,
    #[arg(long, hide = true, value_parser = part)]
    pub part: Option<Part>,
    /// The folder for results
    #[arg(long, value_name = "DIR", default_value = DEFAULT_RESULTS)]
    pub results: PathBuf,
    /// Print results.json on standard output instead of tables
    #[arg(long)]
    pub json: bool,
    /// No progress, no tables: only the exit code, and errors
    #[arg(long, short)]
    pub quiet: bool,
    /// Show everything that was found, not only the main findings; of several workloads, the progress and report of each
    #[arg(long, short, conflicts_with = "quiet")]
    pub verbose: bool,
    #[command(flatten)]
    pub isolation: IsolationArgs,
    #[command(flatten)]
    pub time: SimulateArgs,
    /// For a test suite: the run is interrupted when standard input ends
    #[arg(long)]
    pub for_test: bool,
    /// For the trials of a search: their date in simulated time.
    #[arg(long, hide = true)]
    pub trial: Option<u64>,
    /// End a run at its first violation, and stop after the first run that is not valid
    #[arg(long)]
    pub fail_fast: bool,
    /// For the trials of a search: no other violation ends a run.
    #[arg(long, hide = true, requires = "fail_fast", value_parser = |json: &str| serde_json::from_str::<Awaited>(json))]
    pub awaits: Option<Awaited>,
}

/// `99%` as 0.99.
fn probability(text: &str) -> Result<f64, String> {
    let percent = text.strip_suffix('%').and_then(|number| number.trim().parse::<f64>().ok());
    let percent = percent.filter(|percent| *percent > 0.0 && *percent < 100.0);
    percent
        .map(|percent| percent / 100.0)
        .ok_or_else(|| "expected a percentage below 100, such as 99%".to_owned())
}

impl RunArgs {
    /// The most runs of each workload, or of each cell of its matrix.
    pub(super) fn repeats(&self) -> u32 {
        self.repeat.unwrap_or(if self.confidence.is_some() { 100 } else { 1 })
    }

    /// Whether several workloads get a line each in place of their progress and reports.
    pub(super) fn is_brief(&self) -> bool {
        !(self.verbose || self.json || self.quiet)
    }
}
