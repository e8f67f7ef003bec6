//! `harness maelstrom`: Maelstrom's command line, as a translation to a workload. `docs/guides/maelstrom.md` describes it.

mod flags;
pub(super) mod glomers;
mod nemesis;
mod perform;
mod results_map;
mod store;
mod translate;

use std::path::Path;

use clap::{Args, Subcommand};

pub(super) use self::flags::wrong_dash;
use self::flags::{Ignored, Program, Settings};
use self::perform::{Ending, Tester};
use self::store::STORE;
use super::EXIT_INTERRUPTED;
use super::run::{command, print};
use super::serve::{self, ServerArgs};
use checks::Verdict;

/// The name of the subcommand, and of a link through which the binary is that subcommand.
pub(super) const NAME: &str = "maelstrom";
/// Maelstrom's exit code for bad usage.
pub(super) const EXIT_USAGE: u8 = 254;

/// Test a program for Maelstrom, with Maelstrom's own flags
#[derive(Args, Clone, Debug)]
pub struct MaelstromArgs {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand, Clone, Debug)]
enum Command {
    Test(Box<TestArgs>),
    /// Show the tests in store/ in the browser, as `harness serve store` does
    Serve(ServerArgs),
    /// Show how to run the bundled node through all workloads
    Demo {
        #[arg(hide = true, allow_hyphen_values = true)]
        flags: Vec<String>,
    },
    /// Show where the protocol is described
    Doc,
}

/// Run a workload; its files are then in store/latest
///
/// Exit codes: 0 valid, 1 invalid, 2 unknown, 254 bad usage, 255 a node did not start or has crashed.
#[derive(Args, Clone, Debug)]
#[command(args_override_self = true)]
struct TestArgs {
    #[command(flatten)]
    program: Program,
    #[command(flatten)]
    settings: Settings,
    /// How often to run the test, with consecutive seeds, as long as it is valid
    #[arg(long, value_name = "N", default_value = "1", value_parser = clap::value_parser!(u32).range(1..))]
    test_count: u32,
    #[command(flatten)]
    _ignored: Ignored,
}

pub fn main(args: &MaelstromArgs) -> u8 {
    let own = |words: &[&str]| command(words.iter().map(|word| (*word).to_owned()).collect());
    let ending = match &args.command {
        Command::Test(args) => test(args).unwrap_or_else(|ending| ending),
        Command::Serve(args) => match serve::perform(Path::new(STORE), args, "`maelstrom test` writes it") {
            Ok(()) => Ending::Judged(Verdict::Valid),
            Err((_, why)) => refuse(&why),
        },
        Command::Demo { .. } => refuse(&format!(
            "there are no demos; `{}` runs the bundled node through all ten workloads",
            own(&["run", NAME])
        )),
        Command::Doc => super::manual::page(NAME).map_or_else(|why| refuse(&why), say),
    };
    match ending {
        Ending::Judged(Verdict::Valid) => 0,
        Ending::Judged(Verdict::Invalid) => 1,
        Ending::Judged(Verdict::Unknown) => 2,
        Ending::Refused => EXIT_USAGE,
        Ending::Crashed => 255,
        Ending::Interrupted => EXIT_INTERRUPTED,
    }
}

fn say(text: &str) -> Ending {
    print(text);
    Ending::Judged(Verdict::Valid)
}

fn refuse(why: &str) -> Ending {
    eprintln!("error: {why}");
    Ending::Refused
}

fn test(args: &TestArgs) -> Result<Ending, Ending> {
    let (mut tester, valid) = (Tester::new(&args.program)?, Ending::Judged(Verdict::Valid));
    let mut endings = (0..args.test_count).map(|_| tester.test(&args.settings, &[]));
    let other = endings.find(|ending| *ending != valid);
    if other.is_none() {
        tester.suggest_a_hunt();
    }
    Ok(other.unwrap_or(valid))
}
