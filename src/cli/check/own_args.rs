//! The options of `harness check` for the user's checkers and models.

use std::path::Path;
use std::time::Duration;

use checks::own;
use histories::history::checker::{Checker, Role};

#[derive(clap::Args, Clone, Debug)]
pub(super) struct OwnArgs {
    /// Judge with your own checker, a program that reads the operations and prints what it found
    #[arg(long, value_name = "COMMAND", conflicts_with_all = OF_BUILT_IN)]
    checker: Vec<String>,
    /// What that checker gets besides the operations
    #[arg(long, value_name = "WHAT", value_parser = Checker::SIGHTS, requires = "checker")]
    sees: Vec<String>,
    /// Check linearizability against your own model, a program with an initial state and a step
    #[arg(long, value_name = "COMMAND", conflicts_with_all = OF_BUILT_IN)]
    model_command: Vec<String>,
    /// Whether that model is of one key, and each key is checked alone
    #[arg(long, value_name = "BOOL", default_value_t = true, action = clap::ArgAction::Set, requires = "model_command")]
    by_key: bool,
    /// For these programs: whether each value in another tool's history is [key value], as Jepsen's `independent` writes it
    #[arg(long, value_name = "BOOL")]
    pub(super) keyed: Option<bool>,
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
            let is_free =
                |name: &String| own::is_own(name) && programs.iter().all(|other| other.name != *name);
            program.name = names.into_iter().find(is_free).unwrap_or_default();
            (program.about, program.role) = (role.promise(&program.name), role);
            program.timeout_ms = u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX);
            self.sees.iter().for_each(|sight| program.show(sight));
            programs.push(program);
        }
        Ok(programs)
    }
}
