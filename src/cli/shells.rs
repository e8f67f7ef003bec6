//! `harness completions` and `harness man`: what shells and `man` need to know of the command line.

use std::io;
use std::path::PathBuf;

use clap_complete::Shell;

use super::EXIT_VALID;
use super::exit::{Exit, broken, usage};
use super::run::print;
use output::OwnFiles;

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

pub fn completions(args: &CompletionsArgs, mut command: clap::Command) -> Exit {
    // The generator panics if it cannot write, as when the reader has closed the pipe.
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut command, "harness", &mut script);
    print(&String::from_utf8_lossy(&script));
    Ok(EXIT_VALID)
}

pub fn man(ManArgs { folder }: &ManArgs, command: clap::Command) -> Exit {
    if let Some(name) = folder
        .to_str()
        .filter(|name| !folder.exists() && !name.contains('/') && super::manual::page(name).is_ok())
    {
        return Err(usage(format!(
            "expected a folder for man pages; `harness manual {name}` prints that page"
        )));
    }
    let mut command = command.disable_help_subcommand(true);
    command.build();
    let written = write_pages(&command, &mut OwnFiles::of(folder));
    written.map(|()| EXIT_VALID).map_err(|error| broken(format!("cannot write the pages: {error}")))
}

/// Writes the page of `command`, and those of its subcommands.
fn write_pages(command: &clap::Command, files: &mut OwnFiles) -> io::Result<()> {
    let (page, mut text) = (clap_mangen::Man::new(command.clone()), Vec::new());
    page.render(&mut text)?;
    let name = PathBuf::from(page.get_filename());
    files.write(&name, &String::from_utf8_lossy(&text))?;
    command.get_subcommands().filter(|it| !it.is_hide_set()).try_for_each(|it| write_pages(it, files))
}
