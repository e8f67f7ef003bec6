//! The command line: one file per subcommand.

mod agent;
mod check;
mod client;
mod convert;
mod crash;
mod doctor;
mod exit;
mod explain;
mod grade;
mod help;
mod hunt;
mod init;
mod isolation;
mod lab;
mod list;
mod listen;
mod maelstrom;
mod manual;
mod names;
mod needs;
mod node;
mod overrides;
mod replay;
mod report;
mod run;
mod schema;
pub mod selftest;
mod serve;
mod shells;
mod shrink;
mod simulate;
mod trace;
mod try_out;
mod validate;
mod warden;

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};

pub use reports::verdict::{
    EXIT_BROKEN, EXIT_INTERRUPTED, EXIT_INVALID, EXIT_UNKNOWN, EXIT_USAGE, EXIT_VALID,
};

/// Test whether a distributed system keeps its guarantees under faults
#[derive(Parser, Debug)]
#[command(name = "harness", version = env!("HARNESS_VERSION"), max_term_width = 100)]
pub struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand, Debug)]
enum Command {
    Run(run::RunArgs),
    Try(try_out::TryArgs),
    Lab(lab::LabArgs),
    List(list::ListArgs),
    Init(init::InitArgs),
    /// Check recorded histories offline
    Check(check::CheckArgs),
    /// Write a history as EDN for Jepsen and Elle, or as JSON lines
    Convert(convert::Args),
    Grade(grade::GradeArgs),
    Maelstrom(maelstrom::MaelstromArgs),
    Glomers(maelstrom::glomers::GlomersArgs),
    Report(report::ReportArgs),
    Serve(serve::ServeArgs),
    Explain(explain::ExplainArgs),
    Replay(replay::ReplayArgs),
    Shrink(shrink::ShrinkArgs),
    Hunt(hunt::HuntArgs),
    Crash(crash::CrashArgs),
    Trace(trace::TraceArgs),
    Validate(validate::ValidateArgs),
    Schema(schema::SchemaArgs),
    Selftest(selftest::SelftestArgs),
    Node(node::NodeArgs),
    Client(client::ClientArgs),
    Manual(manual::ManualArgs),
    /// Show what this machine allows, and how to mend what it lacks
    Doctor,
    Completions(shells::CompletionsArgs),
    Man(shells::ManArgs),
    /// Supervise the processes of a run; started by the harness itself
    #[command(hide = true)]
    Warden,
    /// Supervise all processes of a run in simulated time; started by the harness itself
    #[command(hide = true)]
    Simulator,
    /// Run a workload inside a simulation; started by the harness itself
    #[command(hide = true)]
    Simulated {
        folder: PathBuf,
        file: PathBuf,
        sandbox: Option<String>,
        hidden: Vec<PathBuf>,
    },
    /// Run a node on a host; started by the harness itself
    #[command(hide = true)]
    Agent {
        #[arg(long)]
        home: bool,
    },
}

fn command() -> clap::Command {
    help::grouped(needs::hide_refused(Cli::command()))
}

/// Parses and runs the command line `words`, of which the first is the name of the program.
pub fn start(mut words: Vec<OsString>) -> ExitCode {
    let is_linked = words.first().is_some_and(|program| Path::new(program).ends_with(maelstrom::NAME));
    // The harness starts itself under whatever name it has, and names itself in the commands that it suggests.
    // `serve` is a command of both.
    let is_own = |first: &OsString| first != "serve" && Cli::command().find_subcommand(first).is_some();
    if is_linked && !words.get(1).is_some_and(is_own) {
        words.insert(1, maelstrom::NAME.into());
    }
    let subcommand = words.get(1).and_then(|word| word.to_str()).unwrap_or_default();
    let usage = if subcommand == maelstrom::NAME { maelstrom::EXIT_USAGE } else { EXIT_USAGE };
    if let Some(why) =
        maelstrom::wrong_dash(&words).filter(|_| [maelstrom::NAME, "glomers"].contains(&subcommand))
    {
        eprintln!("error: {why}");
        return ExitCode::from(usage);
    }
    match command().try_get_matches_from(words).and_then(|matches| Cli::from_arg_matches(&matches)) {
        Ok(cli) => main(cli),
        Err(error) => {
            // The reader may have closed the pipe.
            let _ = error.print();
            ExitCode::from(if error.use_stderr() { usage } else { EXIT_VALID })
        }
    }
}

/// Runs the command line and returns the exit code.
fn main(cli: Cli) -> ExitCode {
    reports::results::COMMIT.get_or_init(|| env!("HARNESS_COMMIT"));
    let code = perform(cli.command).unwrap_or_else(isolation::fail);
    let Some(error) = run::print_error() else { return code.into() };
    eprintln!("error: standard output is incomplete: {error}");
    ExitCode::from(EXIT_BROKEN)
}

fn perform(command: Command) -> exit::Exit {
    match command {
        Command::Run(args) => run::main(&args),
        Command::Try(args) => try_out::main(&args),
        Command::Lab(args) => lab::main(&args),
        Command::List(args) => list::main(&args),
        Command::Init(args) => init::main(&args),
        Command::Check(args) => check::main(&args),
        Command::Convert(args) => convert::main(&args),
        Command::Grade(args) => grade::main(&args),
        Command::Maelstrom(args) => Ok(maelstrom::main(&args)),
        Command::Glomers(args) => Ok(maelstrom::glomers::main(&args)),
        Command::Report(args) => report::main(&args),
        Command::Serve(args) => serve::main(&args),
        Command::Explain(args) => explain::main(&args),
        Command::Shrink(args) => shrink::main(&args),
        Command::Hunt(args) => hunt::main(&args),
        Command::Crash(args) => crash::main(&args),
        Command::Trace(args) => trace::main(&args),
        Command::Validate(args) => validate::main(args),
        Command::Selftest(args) => selftest::main(&args),
        Command::Schema(args) => schema::main(args),
        Command::Node(args) => Ok(node::main(args)),
        Command::Client(args) => Ok(client::main(args)),
        Command::Manual(args) => manual::main(&args),
        Command::Doctor => doctor::main(),
        Command::Completions(args) => shells::completions(&args, self::command()),
        Command::Man(args) => shells::man(&args, self::command()),
        Command::Replay(args) => replay::main(&args),
        Command::Simulator => simulate::simulator(),
        Command::Simulated { folder, file, sandbox, hidden } => {
            simulate::simulated(&folder, &file, sandbox.as_deref(), hidden)
        }
        Command::Warden => Ok(warden::main()),
        Command::Agent { home } => Ok(agent::main(home)),
    }
}

#[cfg(test)]
mod tests;
