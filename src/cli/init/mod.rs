//! `harness init`: writes the text and the workloads of a course system and a node to start from, a client program, a test of a storage engine,
//! or an example of a custom load.

mod client;

use std::path::{Path, PathBuf};

use clap::ValueEnum;

use self::client::Language;
use super::EXIT_VALID;
use super::exit::{Exit, broken};
use super::run::{command, print};
use config::built_in;

/// The starter's file.
const NODE: &str = "node.py";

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
    /// The system that you want to build
    #[arg(value_enum, required = true)]
    system: Option<System>,
    /// The folder for the files
    #[arg(value_name = "DIR", default_value = ".")]
    folder: PathBuf,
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

#[derive(Clone, Copy, Debug, ValueEnum)]
enum System {
    /// A replicated key-value store with Lamport clocks, in which the last writer wins
    Lab2,
    /// A key-value store with a leader and quorums
    Quorum,
    /// A chat in which everybody sees the same order
    Broadcast,
    /// A replicated publish/subscribe log
    Pubsub,
    /// A node for Maelstrom's workloads and the Gossip Glomers challenges
    Maelstrom,
}

impl System {
    /// The built-in folder with its workloads for students' nodes, the name of its bundled node, and its starter.
    fn parts(self) -> (&'static str, &'static str, &'static str) {
        match self {
            System::Lab2 => ("lab2", "lww", include_str!("lab2.py")),
            System::Quorum => ("quorum/lab", "quorum", include_str!("quorum.py")),
            System::Broadcast => ("broadcast/lab", "broadcast", include_str!("broadcast.py")),
            System::Pubsub => ("pubsub/lab", "pubsub", include_str!("pubsub.py")),
            System::Maelstrom => ("maelstrom", "maelstrom", include_str!("maelstrom.py")),
        }
    }

    /// The built-in folder with further workloads for its starter, which go beyond the assignment.
    fn ungraded(self) -> Option<&'static str> {
        match self {
            System::Broadcast => Some("broadcast"),
            System::Pubsub => Some("pubsub"),
            _ => None,
        }
    }

    /// The path and text of the assignment, to which the hints of its workloads point.
    fn assignment(self) -> Option<(&'static str, &'static str)> {
        match self {
            System::Lab2 => {
                Some(("docs/tutorials/first-lab.md", include_str!("../../../docs/tutorials/first-lab.md")))
            }
            System::Quorum => {
                Some(("docs/guides/quorum-lab.md", include_str!("../../../docs/guides/quorum-lab.md")))
            }
            System::Broadcast => {
                Some(("docs/guides/chat-lab.md", include_str!("../../../docs/guides/chat-lab.md")))
            }
            System::Pubsub => {
                Some(("docs/guides/log-lab.md", include_str!("../../../docs/guides/log-lab.md")))
            }
            System::Maelstrom => None,
        }
    }
}

pub fn main(args: &InitArgs) -> Exit {
    let (folder, start) = match (&args.other, args.system) {
        (Some(Other::Client { language, folder }), _) => (folder, Start::of_client(*language)),
        (Some(Other::Storage { folder }), _) => (folder, Start::of_storage()),
        (Some(Other::Custom { folder }), _) => (folder, Start::of_custom()),
        (Some(Other::Director { folder }), _) => (folder, Start::of_director()),
        // The command line has one of the two.
        (None, system) => (&args.folder, Start::of_system(system.unwrap_or(System::Lab2))),
    };
    let is_here = folder == Path::new(".");
    for (file, text) in start.files {
        let path = if is_here { file } else { folder.join(file) };
        match output::file::create(&path, &text) {
            Ok(true) => print(&format!("wrote {}", path.display())),
            Ok(false) => print(&format!("kept  {}, which exists", path.display())),
            Err(error) => {
                return Err(broken(format!("cannot write {}: {error}", path.display())));
            }
        }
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

/// What is written, and how to go on.
struct Start {
    files: Vec<(PathBuf, String)>,
    /// Sentences about the program.
    about: &'static str,
    /// The command that builds it.
    build: Option<&'static str>,
    /// The arguments of the commands that try it and test it.
    next: Vec<Vec<&'static str>>,
}

impl Start {
    fn of_system(system: System) -> Self {
        let (set, bundled, starter) = system.parts();
        let is_written = |(name, _): &(&str, &str)| {
            name.rsplit_once('/')
                .is_some_and(|(folder, _)| folder == set || Some(folder) == system.ungraded())
        };
        let workloads: Vec<_> = built_in::workloads().filter(is_written).collect();
        let is_included = |(part, _): &(&str, &str)| {
            part.starts_with(built_in::PARTS)
                && workloads.iter().any(|(_, text)| text.contains(&format!("\"{part}\"")))
        };
        let parts = built_in::FILES.iter().copied().filter(is_included);
        let workloads = workloads
            .iter()
            .copied()
            .chain(parts)
            .map(|(name, text)| (built_in::path(name), for_starter(name, text, bundled)));
        let assignment = system.assignment().map(|(path, page)| (path.into(), without_links(page)));
        let files = [(PathBuf::from(NODE), starter.to_owned())]
            .into_iter()
            .chain(assignment)
            .chain(workloads)
            .collect();
        if matches!(system, System::Maelstrom) {
            return Self {
                files,
                about: "The starter passes the first challenge of Gossip Glomers.\nIts comments say how to go on.",
                build: None,
                next: vec![vec!["try", "maelstrom/echo"], vec!["glomers", "1", "--bin", "./node.py"]],
            };
        }
        Self {
            files,
            about: "The starter has the right interface and lacks the algorithm, so it fails at first.\n\
                    Its comments say what to add, and the assignment is in docs/.",
            build: None,
            next: vec![vec!["try", set], vec!["run", set]],
        }
    }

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

/// A page of the manual in which links to other pages are plain text, as those are not written.
fn without_links(page: &str) -> String {
    regex::Regex::new(r"\[((?:[^\[\]`]|`[^`]*`)+)\]\([\w./-]+(?:#[\w-]+)?\)")
        .map_or_else(|_| page.to_owned(), |link| link.replace_all(page, "$1").into_owned())
}

/// The workload `name`, changed to start the user's node. Left as it is, it would pass, as it tests the bundled node.
fn for_starter(name: &str, text: &str, bundled: &str) -> String {
    let bundled = format!("{{{{ harness }}}} node {bundled}");
    let lines = text.lines().map(|line| match line.starts_with("vars") && line.contains(&bundled) {
        true => {
            let vars = line.split('#').next().unwrap_or(line).trim_end();
            // The bundled node may have arguments that the starter does not take.
            let after = vars.split_once(&bundled).map_or("", |(_, after)| after);
            let arguments = after.split(['"', '\'']).next().filter(|_| name.starts_with("maelstrom/"));
            let bundled = format!("{bundled}{}", arguments.unwrap_or_default());
            let vars = vars.replace(&bundled, &format!("python3 {NODE}"));
            format!("{vars}   # --node '{bundled}' runs a correct node\n")
        }
        // The copies can be edited, and the built-in parts cannot.
        false if line.starts_with("include") => {
            let up = "../".repeat(name.matches('/').count());
            let path = |word: &str| {
                if word.starts_with(built_in::PARTS) { format!("{up}{word}.toml") } else { word.to_owned() }
            };
            line.split('"').map(path).collect::<Vec<_>>().join("\"") + "\n"
        }
        false => format!("{line}\n"),
    });
    if name.starts_with(built_in::PARTS) {
        return lines.collect();
    }
    format!(
        "# `harness run {name}` runs this file. After a change, `harness validate {name}` checks it.\n\
         # `harness schema` describes every key.\n\n{}",
        lines.collect::<String>()
    )
}
