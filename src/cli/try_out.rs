//! `harness try`: tests whether a program can be run under the harness.

use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use clap::Args;

use super::client::parse_seconds;
use super::exit::{Exit, broken, usage};
use super::isolation::IsolationArgs;
use super::overrides::{OverrideArgs, show_assumed, show_errors};
use super::run::{command, print};
use super::{EXIT_INTERRUPTED, EXIT_INVALID, EXIT_USAGE, EXIT_VALID};
use attach::{self, Obstacle, Progress, TryOutcome};
use checks::Capability;
use reports::style::{Paint, Style, one_line};
use run::options::Options;
use workload::{Overrides, Workload};

/// Try one of each operation, and report what prevents a run
///
/// Exit codes: 0 it can be run, 1 it cannot; the first line says why.
#[derive(Args, Clone, Debug)]
pub struct TryArgs {
    /// A workload for this kind of system: a file, or a name from `harness list`
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    #[command(flatten)]
    pub overrides: OverrideArgs,
    #[command(flatten)]
    isolation: IsolationArgs,
    /// Save what was found to this file: a protocol or, if only settings were found, the workload with them
    #[arg(long, value_name = "FILE")]
    pub write: Option<PathBuf>,
    /// How long to ask the nodes at most, once they are up
    #[arg(long, value_name = "SECONDS", default_value = "90", value_parser = parse_seconds)]
    pub within: Duration,
}

/// Interval of progress reports on stderr.
const REPORT_INTERVAL: Duration = Duration::from_secs(4);

/// Maximum number of suggested workload changes applied.
const MAX_CHANGES: usize = 5;
/// The longest line shown of a request or an answer, in characters.
const MAX_CHARS: usize = 160;
/// The most lines shown of each.
const MAX_LINES: usize = 5;

/// Runs `harness try`. Repeats the attempt with changed settings if it suggests some.
pub fn main(args: &TryArgs) -> Exit {
    let args = &TryArgs { file: super::names::workload(&args.file), ..args.clone() };
    // Images are built first, as no engine works in the namespaces. Mistakes are told below.
    let loaded = Workload::load(&args.file, &args.overrides.overrides());
    loaded.iter().for_each(show_assumed);
    // One that does not load yet may do so with plain reads.
    let has_networks = loaded
        .as_ref()
        .map_or_else(|_| args.overrides.offer().has(Capability::Sandbox), Workload::has_networks);
    loaded.iter().try_for_each(|workload| args.isolation.check(workload))?;
    let options = args.isolation.enter(has_networks)?;
    let results = tempfile::tempdir().map_err(|error| broken(format!("no temporary folder: {error}")))?;
    let progress = Progress::default();
    let reports = report(progress.clone());
    let mut left = args.within;
    let mut overrides = args.overrides.overrides();
    let mut changed: Vec<Obstacle> = Vec::new();
    let mut nodes = Vec::new();
    // The attempt before the last change, with its overrides, if the nodes answered in it.
    let mut previous: Option<(TryOutcome, Overrides)> = None;
    if args.overrides.protocol.is_some()
        && Workload::load_cells(&args.file, &overrides).is_err()
        && let Some(obstacle) = with_plain_reads(args, &overrides)
    {
        overrides.sets.extend(obstacle.sets.iter().cloned());
        changed.push(obstacle);
    }
    loop {
        let Ok(cells) = Workload::load_cells(&args.file, &overrides).inspect_err(show_errors) else {
            return Ok(EXIT_USAGE);
        };
        let (_, workload) =
            cells.list.into_iter().next().ok_or_else(|| broken("the workload has no cell"))?;
        let is_spare = |node: &String| workload.roster.members.spare.contains(node);
        if workload.groups.iter().any(|group| group.has_clients)
            || !workload.cluster.nodes.is_sorted_by_key(is_spare)
        {
            return Err(usage(
                "`harness try` needs all nodes with clients in `cluster.nodes`, and spares last",
            ));
        }
        let options = Options { results: results.path().to_owned(), ..options.clone() };
        let attempt = attach::attempt(&workload, &options, left, &progress);
        if options.interrupt.asked() {
            eprintln!("interrupted; all nodes were ended");
            return Ok(EXIT_INTERRUPTED);
        }
        // Nodes that cannot write would be blamed.
        if let Some(why) = output::disk::full(results.path()) {
            return Err(broken(why));
        }
        let mut attempt = attempt.map_err(broken)?;
        left = left.saturating_sub(attempt.used);
        let before = std::mem::replace(&mut nodes, workload.cluster.nodes);
        if let Some(obstacle) = &attempt.obstacle
            && let Some(added) = nodes.strip_prefix(before.as_slice())
            && let Some(unknown) = obstacle.node.as_ref().filter(|node| added.contains(node))
            && let Some((mut fewer, overrides)) = previous.take()
            && let Some(reason) = changed.pop()
        {
            fewer.notes.push(format!(
                "{}. Until the program knows a further process, {unknown}, runs find all else. {}",
                reason.what, obstacle.what
            ));
            drop(reports);
            return show(args, &overrides, &changed, fewer);
        }
        let can_change = |obstacle: &mut Obstacle| !obstacle.sets.is_empty() && changed.len() < MAX_CHANGES;
        match attempt.obstacle.take_if(can_change) {
            Some(obstacle) => {
                previous = (!attempt.rows.is_empty()).then(|| (attempt, overrides.clone()));
                // Earlier suggestions may not fit the new settings.
                let key = |set: &String| set.split('=').next().unwrap_or_default().to_owned();
                let keys: Vec<String> = obstacle.sets.iter().map(key).collect();
                let is_replaced = |set: &String| {
                    keys.contains(&key(set)) && changed.iter().any(|earlier| earlier.sets.contains(set))
                };
                overrides.sets.retain(|set| !is_replaced(set));
                overrides.sets.extend(obstacle.sets.iter().cloned());
                changed.push(obstacle);
            }
            None => {
                drop(reports);
                return show(args, &overrides, &changed, attempt);
            }
        }
    }
}

/// Reports progress on stderr periodically until the sender is dropped.
fn report(progress: Progress) -> mpsc::Sender<()> {
    let (reports, ended) = mpsc::channel();
    let began = Instant::now();
    let tell = move || {
        while ended.recv_timeout(REPORT_INTERVAL) == Err(mpsc::RecvTimeoutError::Timeout) {
            eprintln!("{:.0} s: {}", began.elapsed().as_secs_f64(), one_line(&progress.now(), MAX_CHARS));
        }
    };
    // A failure only loses progress reports.
    drop(std::thread::Builder::new().name("progress".into()).spawn(tell));
    reports
}

/// The overrides for a protocol that has only plain reads, if the workload can be loaded with them.
fn with_plain_reads(args: &TryArgs, overrides: &Overrides) -> Option<Obstacle> {
    let mut others = overrides.clone();
    others.sets.retain(|set| !set.starts_with("client.protocol=") && !set.starts_with("load."));
    let sets = attach::plain_reads(&Workload::load(&args.file, &others).ok()?)?;
    let all = [overrides.sets.as_slice(), &sets].concat();
    Workload::load_cells(&args.file, &Overrides { sets: all, ..overrides.clone() }).ok()?;
    let what = "The protocol has only plain reads".to_owned();
    Some(Obstacle { what, sets, ..Obstacle::default() })
}

fn show(args: &TryArgs, overrides: &Overrides, changed: &[Obstacle], attempt: TryOutcome) -> Exit {
    let style = Style::stdout();
    let is_started_otherwise =
        !changed.is_empty() || attempt.sets.iter().any(|set| !set.starts_with("checks."));
    let mut out = Vec::new();
    match &attempt.obstacle {
        Some(obstacle) => {
            out.push(style.paint(Paint::Bad, &style.wrap(&obstacle.what, 0)));
            out.extend(obstacle.help.iter().map(|help| style.wrap(help, 0)));
        }
        None if attempt.protocol.is_some() && !is_started_otherwise => {
            out.push(style.paint(Paint::Good, "It can be run, with its own protocol file."));
        }
        None if !changed.is_empty() || !attempt.sets.is_empty() => {
            out.push(style.paint(Paint::Doubt, "It can be run, with other settings."));
        }
        None => out.push(style.paint(Paint::Good, "It can be run.")),
    }
    for obstacle in changed {
        let sets: Vec<String> = obstacle.sets.iter().map(|set| format!("--set {set}")).collect();
        out.push(style.wrap(&format!("{}; so it was tried with {}.", obstacle.what, sets.join(" ")), 0));
    }
    out.extend(attempt.notes.iter().map(|note| style.wrap(note, 0)));
    if !attempt.rows.is_empty() {
        out.push(format!("\n{}", table(&attempt, &style)));
    }
    if let Some(obstacle) = attempt.obstacle.as_ref().filter(|obstacle| !obstacle.log.is_empty()) {
        out.push("\nIts last lines:".to_owned());
        out.extend(obstacle.log.iter().map(|line| format!("  {}", style.text(&one_line(line, MAX_CHARS)))));
    }
    let mut saving = String::new();
    let mut words = vec!["run".to_owned(), args.file.display().to_string()];
    let mut sets = [overrides.sets.as_slice(), &attempt.sets].concat();
    // The discovered protocol replaces the configured one.
    sets.retain(|set| attempt.protocol.is_none() || !set.starts_with("client.protocol="));
    let overrides = Overrides { sets, ..overrides.clone() };
    words.extend(overrides.flags());
    words.extend(args.isolation.flags());
    if let (None, Some(path)) = (&attempt.protocol, &args.write) {
        let has_settings = !changed.is_empty() || !attempt.sets.is_empty();
        let reason = match &attempt.obstacle {
            Some(_) => Some("neither a protocol nor settings were found with which it can be run"),
            None => (!has_settings).then_some("it needs no other protocol or settings"),
        };
        let said = match reason {
            Some(reason) => format!("Nothing was saved to {}: {reason}.", path.display()),
            None => save_workload(args, &overrides, path)
                .map_err(|error| broken(format!("{}: {error}", path.display())))?,
        };
        out.push(format!("\n{}", style.wrap(&said, 0)));
    }
    if let Some(text) = &attempt.protocol {
        match &args.write {
            Some(path) => {
                std::fs::write(path, text).map_err(|error| broken(format!("{}: {error}", path.display())))?;
                let what = match attempt.obstacle {
                    Some(_) => "What was found of its protocol, which does not fit yet,",
                    None => "Its protocol",
                };
                out.push(format!("\n{what} was saved to {}.", path.display()));
                words.extend(["--protocol".to_owned(), path.display().to_string()]);
            }
            None => {
                out.push(format!(
                    "\nIts protocol, which --write my.toml saves:\n\n{}",
                    style.text(text).trim_end()
                ));
                words.extend(["--protocol".to_owned(), "my.toml".to_owned()]);
                let this = std::env::args().skip(1).chain(["--write".to_owned(), "my.toml".to_owned()]);
                saving = format!("{} &&\n  ", command(this.collect()));
            }
        }
    }
    if attempt.obstacle.is_none() {
        out.push(format!("\nRun it:\n  {saving}{}", command(words)));
    }
    print(&out.join("\n"));
    Ok(if attempt.obstacle.is_some() { EXIT_INVALID } else { EXIT_VALID })
}

/// Saves the workload with these overrides, and says so.
fn save_workload(args: &TryArgs, overrides: &Overrides, path: &Path) -> Result<String, String> {
    let shown = path.display();
    let workload = Workload::load(&args.file, overrides).map_err(|errors| errors.render(false))?;
    if !workload.matrix.is_empty() {
        return Ok(format!("Nothing was saved to {shown}: it would lack the workload's `[matrix]`."));
    }
    let from = args.file.display();
    let text =
        format!("# Saved by `harness try`: {from} with the settings that it found.\n\n{}", workload.resolved);
    std::fs::write(path, text).map_err(|error| error.to_string())?;
    Ok(format!(
        "The workload with these settings was saved to {shown}: `harness run {}` needs no flags.",
        shell_words::quote(&path.to_string_lossy())
    ))
}

fn table(attempt: &TryOutcome, style: &Style) -> String {
    let mut reported = Vec::new();
    let rows = attempt.rows.iter().map(|row| {
        let lines = |mark: &str, text: &str| {
            let lines =
                text.lines().take(MAX_LINES).map(|line| format!("{mark} {}", one_line(line, MAX_CHARS)));
            lines.collect::<Vec<_>>()
        };
        let mut lines =
            [lines("→", &row.asked), lines("←", &row.answered), lines("=", &row.understood)].concat();
        // Once for each kind of operation.
        let kind = row.what.split(' ').next();
        if !row.unused.is_empty() && !reported.contains(&kind) {
            reported.push(kind);
            lines.push(format!("  not used: {}", row.unused.join(", ")));
            if !row.usable.is_empty() {
                let f = kind.unwrap_or_default();
                lines.push(format!(
                    "  If they are what they are called, add to `[{f}]` of the protocol file:"
                ));
                lines.extend(row.usable.iter().map(|line| format!("  {line}")));
            }
        }
        vec![row.what.clone(), lines.join("\n")]
    });
    let table = reports::document::table(["", "→ asked   ← answered   = understood as"], rows);
    table.terminal(style).trim_end().to_owned()
}
