//! What the threads of a search have in common, and how it is resumed.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};

use super::frontier::Frontier;
use super::journal::{Line, Outcome};
use super::subject::Subject;
use super::summary::Summary;
use checks::CheckMode;
use output::journal::Journal;
use run::interrupt::Interrupt;
use runner::progress::Board;

/// Further failures are only counted.
const MAX_FINDINGS: usize = 12;
const MAX_PURSUED: usize = 40;

pub struct Options {
    /// The folder for the journal and the findings.
    pub out: PathBuf,
    /// No state is begun after this time.
    pub time: Duration,
    /// K of N, from 1.
    pub part: (usize, usize),
    /// Whether each sync and write is made to fail, too.
    pub errors: bool,
    /// Whether to end after the first finding.
    pub fail_fast: bool,
    /// Whether the workload's seed replaces that of a search that is resumed.
    pub has_seed: bool,
    /// How many states are tried at a time.
    pub jobs: usize,
    /// The command that searches again, without a seed.
    pub rerun: String,
    /// What all its runs have in common.
    pub run: run::options::Options,
}

impl Options {
    /// For runs within this process, whose files are in `scratch`.
    pub(super) fn of_runs(&self, scratch: &Path, interrupt: &Interrupt, seed: u64) -> run::engine::Options {
        run::engine::Options {
            results: scratch.join("runs"),

            interrupt: interrupt.clone(),
            rerun: format!("{} --seed {seed}", self.rerun),
            ..self.run.clone()
        }
    }
}

/// What the rigs have in common.
pub struct Search<'a> {
    pub subject: &'a Subject,
    pub options: &'a Options,
    pub interrupt: &'a Interrupt,
    pub board: &'a Board,
    pub began: Instant,
    /// Set after a problem, and with `fail_fast` after a finding.
    pub has_ended: AtomicBool,
    /// Set once a state has passed only with all the time for settling.
    pub needs_patience: AtomicBool,
    pub progress: Mutex<Progress>,
}

pub struct Progress {
    pub frontier: Frontier,
    pub journal: Journal<Line>,
    pub summary: Summary,
    /// The keys of the failures that have been pursued, each with what its states count as.
    pub pursued: BTreeMap<String, Outcome>,
    /// How many rigs are at work, and so may add states.
    pub busy: usize,
    /// How long all rigs together have spent on states that a whole load follows.
    pub in_loads: Duration,
}

impl Progress {
    /// The outcome of a failure that is not pursued, as it is known or there are enough.
    pub fn outcome_of(&self, key: &str) -> Option<Outcome> {
        let is_enough = self.summary.findings.len() >= MAX_FINDINGS || self.pursued.len() >= MAX_PURSUED;
        self.pursued.get(key).copied().or(is_enough.then_some(Outcome::Failed))
    }
}

pub fn resume(subject: &Subject, options: &Options, board: &Board) -> Result<Progress, String> {
    let (mut journal, lines) = Journal::open(&options.out).map_err(|error| error.to_string())?;
    let workload = &subject.workload;
    let required =
        workload.checks.iter().filter(|(name, mode)| *mode == CheckMode::Required && name != "crashes");
    let mut summary = Summary {
        workload: workload.name.clone(),
        seed: workload.seed,
        file_system: workload.cluster.file_system,
        checks: required.map(|(name, _)| (name.clone(), 0)).collect(),
        ..Summary::default()
    };
    let (mut earlier, mut last) = (Vec::new(), None);
    for line in lines {
        match line {
            Line::Crash { subject, seed } => (earlier, last) = (Vec::new(), Some((subject, seed))),
            Line::State(tried) => earlier.push(tried),
            Line::Found(finding) => {
                summary.gone.retain(|earlier| !earlier.is_like(&finding));
                summary.gone.push(*finding);
            }
        }
    }
    summary.seed = last.filter(|_| !options.has_seed).map_or(summary.seed, |(_, seed)| seed);
    if last != Some((subject.hash, summary.seed)) {
        let start = Line::Crash { subject: subject.hash, seed: summary.seed };
        journal.append(&start).map_err(|error| error.to_string())?;
        if !std::mem::take(&mut earlier).is_empty() {
            board.say("the workload, its program or the seed has changed, so the search begins anew");
        }
    }
    if !earlier.is_empty() {
        board.say(&format!("resuming after {} states", earlier.len()));
    }
    let urgent = summary.gone.iter().flat_map(|finding| finding.states.iter().copied()).collect();
    Ok(Progress {
        frontier: Frontier::new(options.part, earlier, urgent),
        journal,
        summary,
        pursued: BTreeMap::new(),
        busy: 0,
        in_loads: Duration::ZERO,
    })
}

impl Search<'_> {
    pub fn progress(&self) -> MutexGuard<'_, Progress> {
        self.progress.lock()
    }

    pub fn is_stopped(&self) -> bool {
        self.interrupt.asked() || self.has_ended.load(Ordering::Relaxed)
    }

    pub fn is_over(&self) -> bool {
        self.is_stopped() || self.began.elapsed() >= self.options.time
    }
}
