//! The built-in assignments, each put together as the folder that an instructor would have.

use std::path::{Path, PathBuf};

use super::start::{NODE, Start};
use crate::cli::exit::usage;
use config::built_in;
use grade::assignment::{self, STARTER};
use grade::outputs::names::RUBRIC;

pub struct System {
    /// Also that of its rubric.
    pub name: &'static str,
    /// The built-in folders with its workloads. Those after the first go beyond what is graded. Without any, it has those of `lab2` that its rubric names.
    folders: &'static [&'static str],
    /// The name of its bundled node.
    bundled: &'static str,
    starter: &'static str,
    /// The path to which the hints of its workloads point, and the page.
    text: Option<(&'static str, &'static str)>,
}

macro_rules! page {
    ($path:literal) => {
        Some(($path, include_str!(concat!("../../../", $path))))
    };
}

#[rustfmt::skip]
pub static ALL: [System; 6] = [
    System { name: "lab2", folders: &["lab2"], bundled: "lww", starter: include_str!("lab2.py"), text: page!("docs/tutorials/first-lab.md") },
    System { name: "lab2-course", folders: &[], bundled: "lww", starter: include_str!("lab2.py"), text: page!("docs/tutorials/first-lab.md") },
    System { name: "quorum", folders: &["quorum/lab"], bundled: "quorum", starter: include_str!("quorum.py"), text: page!("docs/guides/quorum-lab.md") },
    System { name: "broadcast", folders: &["broadcast/lab", "broadcast"], bundled: "broadcast", starter: include_str!("broadcast.py"), text: page!("docs/guides/chat-lab.md") },
    System { name: "pubsub", folders: &["pubsub/lab", "pubsub"], bundled: "pubsub", starter: include_str!("pubsub.py"), text: page!("docs/guides/log-lab.md") },
    System { name: "maelstrom", folders: &["maelstrom"], bundled: "maelstrom", starter: include_str!("maelstrom.py"), text: None },
];

/// The one that `name` means. As with workloads, the user's own of that name comes first.
pub fn find(name: &Path) -> Option<&'static System> {
    ALL.iter().find(|system| name == Path::new(system.name) && !name.join(RUBRIC).is_file())
}

impl System {
    fn rubric(&self) -> Option<&'static str> {
        built_in::text(&format!("{}{}", built_in::RUBRICS, self.name))
    }

    /// The files of its folder, but for the rubric.
    fn files(&self) -> Vec<(PathBuf, String)> {
        let is_written = |(name, _): &(&str, &str)| match self.folders {
            [] => self.rubric().is_some_and(|rubric| rubric.contains(&format!("/{name}.toml\""))),
            folders => name.rsplit_once('/').is_some_and(|(folder, _)| folders.contains(&folder)),
        };
        let workloads: Vec<_> = built_in::workloads().filter(is_written).collect();
        let is_included = |(part, _): &(&str, &str)| {
            part.starts_with(built_in::PARTS)
                && workloads.iter().any(|(_, text)| text.contains(&format!("\"{part}\"")))
        };
        let parts = built_in::FILES.iter().copied().filter(is_included);
        let workloads = workloads.iter().copied().chain(parts);
        let workloads =
            workloads.map(|(name, text)| (built_in::path(name), for_starter(name, text, self.bundled)));
        let text = self.text.map(|(path, page)| (path.into(), without_links(page)));
        [(Path::new(STARTER).join(NODE), self.starter.to_owned())]
            .into_iter()
            .chain(text)
            .chain(workloads)
            .collect()
    }

    pub(super) fn start(&self, with_rubric: bool) -> Result<Start, (u8, String)> {
        let (mut files, set) = (self.files(), *self.folders.first().unwrap_or(&"lab2"));
        if with_rubric {
            let rubric = self.rubric().ok_or_else(|| {
                usage(format!(
                    "{} has no rubric; `harness grade --rubric glomers` grades its challenges",
                    self.name
                ))
            })?;
            files.push((RUBRIC.into(), rubric.replace("\"../", "\"workloads/")));
            return Ok(Start {
                files,
                about: "This folder is yours to change. `harness init FOLDER HANDOUT` writes what students get of it.",
                build: None,
                next: vec![vec!["validate", RUBRIC], vec!["grade", "--references", "--rubric", "."]],
            });
        }
        let files = files
            .into_iter()
            .filter_map(|(file, text)| Some((assignment::place(&file)?.to_owned(), text)))
            .collect();
        Ok(match self.text {
            None => Start {
                files,
                about: "The starter passes the first challenge of Gossip Glomers.\nIts comments say how to go on.",
                build: None,
                next: vec![vec!["try", "maelstrom/echo"], vec!["glomers", "1", "--bin", "./node.py"]],
            },
            Some(_) => Start {
                files,
                about: "The starter has the right interface and lacks the algorithm, so it fails at first.\n\
                        Its comments say what to add, and the assignment is in docs/.",
                build: None,
                next: vec![vec!["try", set], vec!["run", set]],
            },
        })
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
        "# `harness run {name}` runs this file. After a change, `harness validate {name}` checks it.\n\n{}",
        lines.collect::<String>()
    )
}
