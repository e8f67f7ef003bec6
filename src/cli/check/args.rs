//! The arguments of `harness check`.

use std::path::{Path, PathBuf};

use super::input::Input;
use super::own_args::OwnArgs;
use checks::budget::Budget;
use checks::isolation::{Assumption, Level};
use checks::models::{Initial, Model};
use config::units;
use histories::history::Durability;
use histories::history::checker::Checker;
use histories::history::import::{Format, Order};
use run::folder::has_checker;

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
element listed twice; these count too. Ids (generate) are only checked by unique-ids, Maelstrom's broadcasts by set, \
transfers by bank, and a lock that guards writes by fencing, or by lock if it has no tokens. Maelstrom's echo and kafka \
have the checks of these names. Maelstrom's counters and sets promise only their final reads, which --eventual judges.

Few finite histories prove that replicas converge: eventual is valid if it follows from linearizability or if all reads \
after the last write agree, invalid if a read returned a value that was never written, else unknown.

Without --model, the model is inferred from the operations: read, write: register; cas: cas-register (etcd-cas-register in \
logs); get, put, append: kv-append; enqueue, dequeue: queue; acquire, release: mutex; txn: \
multi-register; add: set or counter, by the values read.

The verdict is unknown if no read follows an update that took effect, or if it depends on something that the file does not show; the reason \
then names the option that decides.

Transactions of reads, writes and appends are placed on the ladder of isolation levels: strict-serializable > \
strong-session-serializable > serializable > snapshot-isolation > read-atomic > read-committed > read-uncommitted; \
serializable > repeatable-read > read-committed; strict-serializable > strong-snapshot-isolation > \
strong-session-snapshot-isolation > snapshot-isolation. The exit code is that of strict-serializable; --level asks for another \
one. If a value is written or appended to a key twice, or with --model multi-register, they are placed on the strength ladder, \
where linearizability means strict serializability, and sequential means strong session serializability.

Exit codes: 0 all required checks valid, 1 a violation, 2 bad usage or an unreadable history, 3 a required check is \
unknown, 4 a checker or a model of your own made a mistake. With several files the worst result counts.")]
pub struct CheckArgs {
    /// Histories: history.jsonl, a run's folder, another tool's file, or `-` for standard input
    #[arg(required_unless_present = "check", value_name = "FILE")]
    pub(super) files: Vec<PathBuf>,
    #[command(flatten)]
    pub(super) options: Args,
    /// Print one JSON object per file, each on one line
    #[arg(long)]
    pub(super) json: bool,
}

// How a history is judged and shown. `harness report` has these options too. Clap would take a doc comment for the help.
#[derive(clap::Args, Clone, Debug)]
pub struct Args {
    /// Run only these checks, all as required
    #[arg(long, value_name = "NAME", num_args = 1..)]
    pub(super) check: Vec<String>,
    /// The isolation level that transactions must have: strict-serializable, strong-session-serializable, serializable,
    /// strong-snapshot-isolation, strong-session-snapshot-isolation, snapshot-isolation, repeatable-read, read-atomic,
    /// read-committed or read-uncommitted
    #[arg(long, value_name = "L", conflicts_with_all = ["check", "model", "ladder", "durability"])]
    pub(super) level: Vec<Level>,
    /// What to assume of the order of a register's versions, in transactions: wfr-keys, sequential-keys,
    /// linearizable-keys or transaction-order=INDEX:RANK,...
    #[arg(long, value_name = "A", conflicts_with_all = ["check", "model", "durability"])]
    pub(super) assume: Vec<Assumption>,
    /// The model to check against: register, cas-register, etcd-cas-register, multi-register, kv-append, counter,
    /// set, queue or mutex [default: inferred from the operations]
    #[arg(long, value_name = "M")]
    pub(super) model: Option<Model>,
    /// The initial state: 0, nil, x=0,y=0; of a bank, its total or its balances [default: the model's]
    #[arg(long, visible_alias = "total-amount", value_name = "I", allow_hyphen_values = true)]
    pub(super) initial: Option<Initial>,
    #[command(flatten)]
    pub(super) own: OwnArgs,
    /// The files' format, if it is not detected from the content: jsonl, jepsen-json, jepsen-edn, porcupine-log,
    /// porcupine-kv
    #[arg(long, value_name = "F")]
    pub(super) format: Option<Format>,
    /// What orders the events of another tool's history: file or time [default: what the file shows]
    #[arg(long, value_name = "O")]
    pub(super) order: Option<Order>,
    /// Judge only the final reads of a counter, a set or a broadcast, whose replicas may lag until then
    #[arg(long, conflicts_with_all = ["level", "assume", "ladder"])]
    pub(super) eventual: bool,
    /// Decide the whole hierarchy of consistency levels, also for histories recorded by harness
    #[arg(long)]
    pub(super) ladder: bool,
    /// How long the checks of a file may search for an order before the verdict is "unknown", and how long a checker may run
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = units::duration)]
    budget: std::time::Duration,
    /// How much memory the search may use
    #[arg(long, value_name = "SIZE", default_value = "2GiB", value_parser = units::size)]
    memory: u64,
    /// Which data must survive a crash, instead of what the history says
    #[arg(long, value_name = "D", value_parser = Durability::NAMES)]
    pub(super) durability: Option<String>,
    /// Show all details, not only what fits on a screen
    #[arg(long, short)]
    pub(in crate::cli) verbose: bool,
}

impl Args {
    /// `--check` takes several names, and so also the files after them. This gives them back, after the files that were `named`.
    pub(in crate::cli) fn with_files_apart(&self, named: &[PathBuf]) -> Result<(Args, Vec<PathBuf>), String> {
        let mut args = self.clone();
        // A run may have checks of its own. A pipe cannot be looked into before its turn.
        let words = self.check.iter().map(Path::new).chain(named.iter().map(PathBuf::as_path));
        let runs = words.filter(|path| path.is_file() || path.is_dir());
        let known = |name: &str| {
            let has = |path| {
                Input::open(path).is_ok_and(|run| run.read().is_ok_and(|text| has_checker(text, name)))
            };
            known(name).or_else(|error| if runs.clone().any(has) { Ok(()) } else { Err(error) })
        };
        let is_file = |word: &String| {
            (word == "-" || word.contains(['/', '.']) || Path::new(word).exists()) && known(word).is_err()
        };
        let first = args.check.first().cloned();
        let files = named
            .iter()
            .cloned()
            .chain(args.check.extract_if(.., |word| is_file(word)).map(PathBuf::from))
            .collect();
        first.iter().chain(&args.check).try_for_each(|name| known(name))?;
        Ok((args, files))
    }

    /// Whether an option is given that may change the verdict, so that stored results do not answer it.
    pub(in crate::cli) fn asks_anew(&self) -> bool {
        !self.check.is_empty()
            || self.needs_transactions()
            || self.model.is_some()
            || self.initial.is_some()
            || self.format.is_some()
            || self.order.is_some()
            || self.durability.is_some()
            || self.eventual
            || self.own.names_programs()
            || self.own.run_checkers
            || self.ladder
    }

    /// The isolation levels that are named: by `--level`, or by `--check` if it names nothing else.
    pub(super) fn levels(&self) -> Vec<Level> {
        let checks: Option<Vec<Level>> = self.check.iter().map(|name| Level::from_name(name)).collect();
        let checks = checks.filter(|_| self.model.is_none() && !self.ladder).unwrap_or_default();
        [self.level.as_slice(), &checks].concat()
    }

    /// Whether an option is given that only transactions have.
    pub(super) fn needs_transactions(&self) -> bool {
        !self.levels().is_empty() || !self.assume.is_empty()
    }

    /// The checkers and models of the command line.
    pub(super) fn programs(&self) -> Result<Vec<Checker>, String> {
        self.own.programs(self.budget)
    }

    /// A program that a run names gets at least the time of `--budget`.
    pub(super) fn give_time(&self, checker: &mut Checker) {
        checker.timeout_ms =
            checker.timeout_ms.max(u64::try_from(self.budget.as_millis()).unwrap_or(u64::MAX));
    }

    pub(super) fn budget(&self) -> Budget {
        Budget::new(self.budget, usize::try_from(self.memory).unwrap_or(usize::MAX))
    }
}

fn known(name: &str) -> Result<(), String> {
    let names = checks::names();
    if names.contains(&name) {
        return Ok(());
    }
    let nearest = names
        .iter()
        .max_by(|left, right| strsim::jaro_winkler(name, left).total_cmp(&strsim::jaro_winkler(name, right)));
    let nearest = nearest.filter(|near| strsim::jaro_winkler(name, near) > 0.7);
    let hint = nearest.map(|near| format!("; did you mean {near:?}?")).unwrap_or_default();
    Err(format!("there is no check {name:?}{hint}\nchecks: {}", names.join(", ")))
}
