//! `harness completions` and `harness man`: what shells and `man` need to know of the command line.

use std::path::PathBuf;
use std::process::ExitCode;

use clap_complete::Shell;

use super::EXIT_BROKEN;
use super::run::print;

/// Print the script that completes commands and flags in a shell
#[derive(clap::Args, Debug)]
pub struct CompletionsArgs {
    #[arg(value_enum)]
    shell: Shell,
}

/// Write a man page for each command
#[derive(clap::Args, Debug)]
pub struct ManArgs {
    /// The folder for the pages, such as ~/.local/share/man/man1
    #[arg(value_name = "DIR")]
    folder: PathBuf,
}

pub fn completions(args: &CompletionsArgs, mut command: clap::Command) -> ExitCode {
    // The generator panics if it cannot write, as when the reader has closed the pipe.
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut command, "harness", &mut script);
    print(&String::from_utf8_lossy(&script));
    ExitCode::SUCCESS
}

pub fn man(ManArgs { folder }: &ManArgs, command: clap::Command) -> ExitCode {
    match std::fs::create_dir_all(folder).and_then(|()| clap_mangen::generate_to(command, folder)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: cannot write the pages to {}: {error}", folder.display());
            ExitCode::from(EXIT_BROKEN)
        }
    }
}
