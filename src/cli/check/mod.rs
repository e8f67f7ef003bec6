//! `harness check FILE…`: checks recorded histories.
//!
//! Histories recorded by the harness have nodes, versions and faults, so all checks apply ([`recorded`]). Other
//! histories have only operations, for the plain checks ([`foreign`]). The kind is detected from the content.

mod doubts;
mod foreign;
pub(super) mod input;
pub(super) mod recorded;

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use serde_json::{Map, Value as Json, json};

use self::foreign::Foreign;
use self::input::Input;
use super::{EXIT_INVALID, EXIT_UNKNOWN, EXIT_USAGE, EXIT_VALID};
use crate::check::budget::Budget;
use crate::check::models::{Initial, Model};
use crate::check::plain::{self, PLAIN};
use crate::check::{self, CHECKS, Verdict};
use crate::document::units;
use crate::history::Durability;
use crate::history::import::{self, Format, Order};
use crate::report::ci_log::{Escape, defuse};
use crate::report::style::{Paint, Style, clean, one_line};

/// The most characters of an error about a history, which may quote its text.
pub(super) const MAX_ERROR: usize = 2000;

/// Arguments of `harness check`.
#[derive(clap::Args, Clone, Debug)]
#[command(after_help = "\
Histories recorded by harness are checked as their workload says. If the history does not say, all checks apply, \
staleness and availability only for their figures.

Any other history (Jepsen's EDN, JSON, history.txt and logs, Porcupine's, JSON lines; also with gzip) is placed on the strength ladder: \
linearizability > sequential > causal-convergence > causal, read-your-writes, monotonic-reads, monotonic-writes, \
writes-follow-reads; \
linearizability > eventual. The exit code is then that of the strongest level, linearizability; --check NAME asks for \
another one. Sets, counters and queues are also checked for violations that do not depend on the order, such as an \
element listed twice; these count too. Ids (generate) are only checked by unique-ids, Maelstrom's broadcasts by set.

Few finite histories prove that replicas converge: eventual is valid if it follows from linearizability or if all reads \
after the last write agree, invalid if a read returned a value that was never written, else unknown.

Without --model, the model is inferred from the operations: read, write: register; cas: cas-register (etcd-cas-register in \
logs); get, put, append: kv-append; enqueue, dequeue: queue; acquire, release: mutex; txn: \
multi-register; add: set or counter, by the values read.

The verdict is unknown if no read completed, or if it depends on something that the file does not show; the reason \
then names the option that decides.

For transactions of reads, writes and appends, linearizability means strict serializability, and sequential means strong \
session serializability.

Exit codes: 0 all required checks valid, 1 a violation, 2 bad usage or an unreadable history, 3 a required check is \
unknown. With several files the worst result counts.")]
pub struct Args {
    /// Histories: history.jsonl, a run's folder, another tool's file, or `-` for standard input
    #[arg(required_unless_present = "check", value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Run only these checks, all as required
    #[arg(long, value_name = "NAME", num_args = 1..)]
    check: Vec<String>,
    /// The model to check against: register, cas-register, etcd-cas-register, multi-register, kv-append, counter,
    /// set, queue or mutex [default: inferred from the operations]
    #[arg(long, value_name = "M")]
    model: Option<Model>,
    /// The initial state: 0, nil, x=0,y=0 [default: the model's]
    #[arg(long, value_name = "I", allow_hyphen_values = true)]
    initial: Option<Initial>,
    /// The files' format, if it is not detected from the content: jsonl, jepsen-json, jepsen-edn, porcupine-log,
    /// porcupine-kv
    #[arg(long, value_name = "F")]
    format: Option<Format>,
    /// What orders the events of another tool's history: file or time [default: what the file shows]
    #[arg(long, value_name = "O")]
    order: Option<Order>,
    /// Also show the strength ladder for histories recorded by harness
    #[arg(long)]
    ladder: bool,
    /// How long the checks of a file may search for an order before the verdict is "unknown"
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = units::duration)]
    budget: std::time::Duration,
    /// How much memory the search may use
    #[arg(long, value_name = "SIZE", default_value = "2GiB", value_parser = units::size)]
    memory: u64,
    /// Which data must survive a crash, instead of what the history says
    #[arg(long, value_name = "D", value_parser = Durability::NAMES)]
    durability: Option<String>,
    /// Print one JSON object per file, each on one line
    #[arg(long)]
    json: bool,
    /// Show all details, not only what fits on a screen
    #[arg(long, short)]
    verbose: bool,
}

impl Args {
    /// `--check` takes several names, and so also the files after them. This gives them back.
    fn with_files_apart(&self) -> Result<Args, String> {
        let mut args = self.clone();
        let is_file = |word: &String| {
            known(word).is_err() && (word == "-" || word.contains(['/', '.']) || Path::new(word).exists())
        };
        let first = args.check.first().cloned();
        let files: Vec<String> = args.check.extract_if(.., |word| is_file(word)).collect();
        args.files.extend(files.into_iter().map(PathBuf::from));
        first.iter().chain(&args.check).try_for_each(|name| known(name))?;
        if args.files.is_empty() {
            return Err("no history is named: expected `harness check [OPTIONS] FILE...`".into());
        }
        Ok(args)
    }

    fn budget(&self) -> Budget {
        Budget::new(self.budget, usize::try_from(self.memory).unwrap_or(usize::MAX))
    }
}

/// The results for one file: as text and as JSON.
struct FileResults {
    verdict: Verdict,
    text: String,
    checks: Vec<Json>,
    /// Fields of the file's object in addition to `checks`.
    more: Map<String, Json>,
}

/// Runs `harness check`.
pub fn main(args: &Args) -> ExitCode {
    let args = &match args.with_files_apart() {
        Ok(args) => args,
        Err(error) => {
            eprintln!("error: {error}");
            return EXIT_USAGE.into();
        }
    };
    let mut out = io::stdout().lock();
    let (mut worst, mut unreadable) = (Verdict::Valid, false);
    for file in &args.files {
        let judged = Input::open(file).and_then(|input| {
            judge(args, &input).map(|judged| (judged.verdict, shown(args, input.name(), judged)))
        });
        let (verdict, text) = match judged {
            Ok(judged) => judged,
            Err(error) => {
                eprintln!("error: {}", clean(&one_line(&error, MAX_ERROR)));
                unreadable = true;
                continue;
            }
        };
        worst = worst.max(verdict);
        // The reader may have closed the pipe (`| head`); the exit code still has the verdict.
        let _ = out.write_all(text.as_bytes());
    }
    let _ = out.flush();
    if unreadable { EXIT_USAGE.into() } else { exit_code(worst).into() }
}

/// Checks one file.
fn judge(args: &Args, file: &Input) -> Result<FileResults, String> {
    let (sniffed, ours) = import::sniff(file.read()?, file.name()).map_err(|error| error.to_string())?;
    let format = args.format.or(sniffed);
    if ours && format == Some(Format::Jsonl) {
        return recorded::judge(args, file);
    }
    let name = file.name().display();
    if let Some(check) = args.check.iter().find(|name| plain::find(name).is_none()) {
        return Err(format!(
            "{name}: `{check}` needs a history recorded by harness: this one has operations only, no nodes, versions or faults; \
             checks of operations: {}",
            PLAIN.iter().map(|check| check.name).collect::<Vec<_>>().join(", ")
        ));
    }
    if args.durability.is_some() {
        return Err(format!(
            "{name}: --durability is for histories recorded by harness; this one has no crashes"
        ));
    }
    let foreign = Foreign::read(args, file, format)?;
    let style = Style::stdout();
    let mut judged = FileResults {
        verdict: Verdict::Valid,
        text: foreign.head(&style),
        checks: Vec::new(),
        more: foreign.facts(),
    };
    foreign.add_checks(&args.check, &mut judged, &style)?;
    if args.check.is_empty() {
        if !foreign.add_without_model(&mut judged, &style)? {
            judged.verdict = foreign.add_ladder(&mut judged, &style)?;
            foreign.add_object(&mut judged, &style)?;
        }
    } else if args.ladder {
        foreign.add_ladder(&mut judged, &style)?;
    }
    foreign.add_start(&mut judged, &style);
    Ok(judged)
}

fn shown(args: &Args, file: &Path, judged: FileResults) -> String {
    let FileResults { verdict, mut text, checks, more } = judged;
    if !args.json {
        let style = Style::stdout();
        text.push_str(&format!("\nverdict: {}\n", style.paint(Paint::of(verdict), verdict.name())));
        return text;
    }
    let mut report = json!({
        "file": file.display().to_string(),
        "verdict": verdict,
        "exit_code": exit_code(verdict),
        "checks": checks,
    });
    if let Some(report) = report.as_object_mut() {
        report.extend(more);
    }
    defuse(&format!("{report}\n"), Escape::Json)
}

fn exit_code(verdict: Verdict) -> u8 {
    match verdict {
        Verdict::Valid => EXIT_VALID,
        Verdict::Invalid => EXIT_INVALID,
        Verdict::Unknown => EXIT_UNKNOWN,
    }
}

fn known(name: &str) -> Result<(), String> {
    if check::find(name).is_some() || plain::find(name).is_some() {
        return Ok(());
    }
    let mut names: Vec<&str> = CHECKS.iter().map(|check| check.name).collect();
    names.extend(PLAIN.iter().map(|check| check.name));
    let mut seen = std::collections::HashSet::new();
    names.retain(|name| seen.insert(*name));
    let nearest = names
        .iter()
        .max_by(|left, right| strsim::jaro_winkler(name, left).total_cmp(&strsim::jaro_winkler(name, right)));
    let nearest = nearest.filter(|near| strsim::jaro_winkler(name, near) > 0.7);
    let hint = nearest.map(|near| format!("; did you mean {near:?}?")).unwrap_or_default();
    Err(format!("there is no check {name:?}{hint}\nchecks: {}", names.join(", ")))
}
