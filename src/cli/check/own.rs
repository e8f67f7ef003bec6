//! The user's checkers and models in `harness check`.
//!
//! A history may come from anybody, so a program that it names is started only with `--run-checkers`.

use std::path::Path;
use std::time::Duration;

use crate::check::own::{interned, is_own};
use crate::check::{Cause, CheckResult, Checked, Violation};
use crate::history::checker::{Checker, Role};
use crate::report::results::{CheckRow, ViolationRow};

#[derive(clap::Args, Clone, Debug)]
pub(super) struct OwnArgs {
    /// Judge with your own checker, a program that reads the operations and prints what it found
    #[arg(long, value_name = "COMMAND", conflicts_with_all = OF_BUILT_IN)]
    checker: Vec<String>,
    /// Check linearizability against your own model, a program with an initial state and a step
    #[arg(long, value_name = "COMMAND", conflicts_with_all = OF_BUILT_IN)]
    model_command: Vec<String>,
    /// Whether that model is of one key, and each key is checked alone
    #[arg(long, value_name = "BOOL", default_value_t = true, action = clap::ArgAction::Set, requires = "model_command")]
    by_key: bool,
    /// Start the checkers and models that a run's history names, instead of showing their recorded results
    #[arg(long)]
    pub(super) run_checkers: bool,
}

/// The options that choose among the built-in checks of operations.
const OF_BUILT_IN: [&str; 6] = ["level", "assume", "model", "initial", "eventual", "ladder"];

impl OwnArgs {
    pub(super) fn names_programs(&self) -> bool {
        !self.checker.is_empty() || !self.model_command.is_empty()
    }

    /// The programs of the command line.
    pub(super) fn programs(&self, timeout: Duration) -> Result<Vec<Checker>, String> {
        let checkers = self.checker.iter().map(|command| (command, Role::Checker));
        let models = self.model_command.iter().map(|command| (command, Role::of_model(self.by_key)));
        let mut programs: Vec<Checker> = Vec::new();
        for (command, role) in checkers.chain(models) {
            let mut program = Checker::default();
            program.command = shell_words::split(command).ok().filter(|words| !words.is_empty()).ok_or_else(|| {
                format!("{command:?} is no command: expected a program and its arguments, as in \"python3 seats.py\"")
            })?;
            let script =
                program.command.iter().find(|word| word.contains(['/', '.']) && Path::new(word).is_file());
            let script = program.command.iter().skip(1).find(|word| Path::new(word).is_file()).or(script);
            let stem =
                script.and_then(|script| Path::new(script).file_stem()?.to_str()).unwrap_or(role.noun());
            let names =
                std::iter::once(stem.to_owned()).chain((2..).map(|number| format!("{stem}-{number}")));
            let is_free = |name: &String| is_own(name) && programs.iter().all(|other| other.name != *name);
            program.name = names.into_iter().find(is_free).unwrap_or_default();
            (program.about, program.role) = (role.promise(&program.name), role);
            program.timeout_ms = u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX);
            programs.push(program);
        }
        Ok(programs)
    }
}

/// Puts what the run's results say of each of `checkers` in its place among `checked`. Returns a note for each.
pub(super) fn show_recorded(checkers: &[Checker], rows: &[CheckRow], checked: &mut [Checked]) -> Vec<String> {
    let note = |(name, _, result): &mut Checked| {
        let checker = checkers.iter().find(|checker| checker.name == *name)?;
        let told = match rows.iter().find(|row| row.name == *name) {
            Some(row) => {
                *result = recorded(row);
                "is shown as results.json has it"
            }
            None => {
                *result = CheckResult::unknown(
                    "it was not run, and no result of it is recorded beside the history",
                );
                "was not run"
            }
        };
        Some(format!("`{name}` {told}; --run-checkers starts `{}`", shell_words::join(&checker.command)))
    };
    checked.iter_mut().filter_map(note).collect()
}

fn recorded(row: &CheckRow) -> CheckResult {
    let violation = |row: &ViolationRow| Violation {
        kind: interned(&row.kind),
        key: row.key.clone(),
        nodes: row.nodes.clone(),
        story: row.story.clone(),
        cause: Cause::none(),
        ops: row.ops.clone(),
        faults: row.faults.clone(),
        diagram: row.diagram.clone().map(Into::into),
        details: None,
    };
    let violations: Vec<Violation> = row.violations.iter().map(violation).collect();
    // The count of each kind is stored only as words, but with one kind it is the total.
    let only = violations.first().filter(|first| violations.iter().all(|other| other.kind == first.kind));
    CheckResult {
        verdict: row.verdict,
        reason: row.reason.clone(),
        evidence: row.evidence.clone(),
        affected: only.map(|only| (only.kind, row.violations_total)).into_iter().collect(),
        violations,
        violations_total: row.violations_total,
        excused: row.excused,
        stats: row.stats.clone(),
    }
}
