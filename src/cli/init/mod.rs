//! `harness init`: writes an assignment, a client program, a test of a storage engine,
//! or an example of a custom load.

mod assignment;
mod built_in;
mod client;
mod start;

use std::path::{Path, PathBuf};

use self::client::Language;
use self::start::{NODE, Start, tell, with_schemas};
use super::EXIT_VALID;
use super::exit::Exit;
use super::run::{command, print};

/// Write starter programs and workloads; existing files are kept
#[derive(clap::Args, Debug)]
#[command(
    args_conflicts_with_subcommands = true,
    subcommand_negates_reqs = true,
    disable_help_subcommand = true
)]
pub struct InitArgs {
    #[command(subcommand)]
    other: Option<Other>,
    /// The assignment to hand out: lab2, lab2-course, quorum, broadcast, pubsub, maelstrom, or the folder of your own
    #[arg(required = true)]
    assignment: Option<PathBuf>,
    /// The folder for the files
    #[arg(value_name = "DIR", default_value = ".")]
    folder: PathBuf,
    /// Write a built-in assignment with its rubric, as a folder that an instructor can change and hand out
    #[arg(long)]
    with_rubric: bool,
}

#[derive(clap::Subcommand, Debug)]
enum Other {
    /// Write a client program, which performs operations through your own driver, and a workload that uses it
    Client {
        /// The language of the program
        #[arg(value_enum)]
        language: Language,
        /// The folder for the files
        #[arg(value_name = "DIR", default_value = ".")]
        folder: PathBuf,
    },
    /// Write a test of a storage engine: a program that makes SQLite a node, and a workload that cuts its power
    Storage {
        /// The folder for the files
        #[arg(value_name = "DIR", default_value = ".")]
        folder: PathBuf,
    },
    /// Write a director, a program that decides on operations and faults while the run goes on, and a workload that uses it
    Director {
        /// The folder for the files
        #[arg(value_name = "DIR", default_value = ".")]
        folder: PathBuf,
    },
    /// Write a test with operations, a model and a checker of its own, which asks whether a seat is ever sold twice
    Custom {
        /// The folder for the files
        #[arg(value_name = "DIR", default_value = ".")]
        folder: PathBuf,
    },
}

pub fn main(args: &InitArgs) -> Exit {
    let (folder, start) = match (&args.other, &args.assignment) {
        (Some(Other::Client { language, folder }), _) => (folder, Start::of_client(*language)),
        (Some(Other::Storage { folder }), _) => (folder, Start::of_storage()),
        (Some(Other::Custom { folder }), _) => (folder, Start::of_custom()),
        (Some(Other::Director { folder }), _) => (folder, Start::of_director()),
        (None, Some(name)) if let Some(system) = built_in::find(name) => {
            (&args.folder, system.start(args.with_rubric)?)
        }
        // The command line has one of the two.
        (None, folder) => {
            return assignment::hand_out(&folder.clone().unwrap_or_default(), &args.folder, args.with_rubric);
        }
    };
    let is_here = folder == Path::new(".");
    for (file, text) in with_schemas(start.files) {
        let path = if is_here { file } else { folder.join(file) };
        tell(&path, output::file::create(&path, &text))?;
    }
    // A relative path of the program, or `cargo run`, would not work in another folder.
    let is_on_path =
        std::env::args_os().next().is_some_and(|called| !called.as_encoded_bytes().contains(&b'/'));
    let next = |words: &Vec<&str>| match std::env::current_exe() {
        Ok(program) if !is_here && !is_on_path => {
            shell_words::join([&*program.to_string_lossy()].iter().chain(words))
        }
        _ => command(words.iter().map(|word| (*word).to_owned()).collect()),
    };
    let enter = (!is_here).then(|| format!("cd {}", shell_words::quote(&folder.to_string_lossy())));
    let commands: Vec<String> =
        enter.into_iter().chain(start.build.map(str::to_owned)).chain(start.next.iter().map(next)).collect();
    print(&format!(
        "\n{} These commands try it, and then test it:\n\n    {}",
        start.about,
        commands.join("\n    ")
    ));
    Ok(EXIT_VALID)
}

impl Start {
    fn of_custom() -> Self {
        const WORKLOAD: &str = "seats.toml";
        let files = [
            (WORKLOAD, include_str!("custom/seats.toml.in")),
            (NODE, include_str!("custom/node.py")),
            ("client.py", include_str!("custom/client.py")),
            ("model.py", include_str!("custom/model.py")),
            ("checker.py", include_str!("custom/checker.py")),
        ];
        Self {
            files: files.into_iter().map(|(path, text)| (path.into(), text.to_owned())).collect(),
            about: "The example passes as it is. With `--var locks=false` its node sells a seat twice.\n\
                    The comments say where your system goes.",
            build: None,
            next: vec![vec!["try", WORKLOAD], vec!["run", WORKLOAD]],
        }
    }

    fn of_director() -> Self {
        const WORKLOAD: &str = "directed.toml";
        let files = [
            ("director.py", include_str!("director/director.py")),
            (WORKLOAD, include_str!("director/directed.toml.in")),
        ];
        Self {
            files: files.into_iter().map(|(path, text)| (path.into(), text.to_owned())).collect(),
            about: "The director tests the bundled store, which passes.\nIts comments say what it can order.",
            build: None,
            next: vec![vec!["validate", WORKLOAD], vec!["run", WORKLOAD]],
        }
    }

    fn of_storage() -> Self {
        const WORKLOAD: &str = "storage.toml";
        let files = [
            ("store.py", include_str!("storage/store.py")),
            (WORKLOAD, include_str!("storage/storage.toml.in")),
        ];
        Self {
            files: files.into_iter().map(|(path, text)| (path.into(), text.to_owned())).collect(),
            about: "SQLite passes as it is. With `--var synchronous=OFF` it loses acknowledged writes.\n\
                    The comments say where your engine goes.",
            build: None,
            next: vec![vec!["try", WORKLOAD], vec!["run", WORKLOAD], vec!["crash", WORKLOAD]],
        }
    }

    fn of_client(language: Language) -> Self {
        Self {
            files: language.files().into_iter().map(|(path, text)| (path.into(), text)).collect(),
            about: "The program asks the bundled store, so it works as it is.\nIts comments say where your driver goes.",
            build: language.build(),
            next: vec![vec!["try", client::WORKLOAD], vec!["run", client::WORKLOAD]],
        }
    }
}
