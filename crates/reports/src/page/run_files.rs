//! Files of a run that the page shows besides its results: the history, the nodes' logs, the workload.

use std::fs::File;
use std::io::{self, BufReader, Read as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use super::logs::{NodeLog, moments_ms};
use super::messages::Messages;
use crate::Results;
use crate::document::Doc;
use crate::shrunk::{self, Shrinking};
use histories::history::sent::MESSAGES_FILE_NAME;
use histories::history::{History, excerpts};
use loads::Load;

/// Maximum number of bytes shown per log.
const LOG_BYTES: u64 = 192 << 10;
/// Maximum number of bytes shown for all logs together.
const ALL_LOG_BYTES: u64 = 4 << 20;
/// Maximum number of bytes shown of the workload.
const WORKLOAD_BYTES: u64 = 256 << 10;
/// Maximum number of bytes read of the messages; more than a run writes.
const MESSAGE_BYTES: u64 = 64 << 20;

/// The files that are available. The page notes which are missing.
#[derive(Clone, Debug, Default)]
pub struct RunFiles<'a> {
    pub history: Option<&'a History>,
    /// The kind of load of that history; `None`: the default one.
    pub load: Option<&'static Load>,
    /// The nodes' logs, in the workload's order.
    pub logs: Vec<NodeLog>,
    /// The workload as it was run, in TOML.
    pub workload: Option<String>,
    /// Data that passed over the links.
    pub messages: Messages,
    /// What shrinking found out, if the run is its result.
    pub shrunk: Option<Shrinking>,
    /// `None` for a run. For a history that was judged by its operations alone, the table of the levels that were decided, and
    /// their names.
    pub ladder: Option<&'a (Doc, Vec<&'static str>)>,
}

impl<'a> RunFiles<'a> {
    /// Reads the files in a run's `folder`. Unreadable files are treated as missing.
    pub fn read(folder: &Path, results: &Results, history: Option<&'a History>) -> Self {
        let nodes: Vec<&str> = results.nodes.iter().map(|node| node.id.as_str()).collect();
        let load = history.map(loads::of);
        RunFiles {
            history,
            load,
            logs: logs(folder, &nodes, &moments_ms(results, history, load)),
            workload: head(&folder.join("workload.toml")).ok(),
            messages: messages(folder, &nodes).unwrap_or_default(),
            shrunk: head(&folder.join(shrunk::FILE_NAME))
                .ok()
                .and_then(|text| serde_json::from_str(&text).ok()),
            ladder: None,
        }
    }

    /// Whether the history was judged by its operations alone, and has events in place of times.
    pub(super) fn is_imported(&self) -> bool {
        self.ladder.is_some()
    }
}

fn logs(folder: &Path, nodes: &[&str], moments_ms: &[f64]) -> Vec<NodeLog> {
    let limit = LOG_BYTES.min(ALL_LOG_BYTES / nodes.len().max(1) as u64);
    let log = |node: &&str| {
        let file = regular(&folder.join("nodes").join(format!("{node}.log"))).ok()?;
        NodeLog::read(node, &file, moments_ms, limit).ok()
    };
    nodes.iter().filter(|node| is_name(node)).filter_map(log).collect()
}

fn messages(folder: &Path, nodes: &[&str]) -> io::Result<Messages> {
    let open = |name| regular(&folder.join(name)).map(|file| BufReader::new(file).take(MESSAGE_BYTES));
    let mut messages = Messages::read(open(MESSAGES_FILE_NAME)?, nodes)?;
    if let Ok(file) = open(excerpts::FILE_NAME) {
        messages.add_excerpts(file);
    }
    Ok(messages)
}

/// Whether a node's id is safe as part of a file name: a foreign `results.json` must not refer to other files.
fn is_name(node: &str) -> bool {
    !node.is_empty() && !node.contains(['/', '\\', '\0']) && !node.starts_with('.')
}

fn head(path: &Path) -> io::Result<String> {
    let mut bytes = Vec::new();
    regular(path)?.take(WORKLOAD_BYTES).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Opens a regular file. Refuses pipes, which could block forever, and links, as a node could replace one of
/// our files with a link to a private one.
fn regular(path: &Path) -> io::Result<File> {
    let file = File::options().read(true).custom_flags(libc::O_NOFOLLOW | libc::O_NONBLOCK).open(path)?;
    match file.metadata()?.is_file() {
        true => Ok(file),
        false => Err(io::Error::new(io::ErrorKind::InvalidInput, "not a file")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_complete_lines_of_a_long_log_are_kept() {
        let folder = tempfile::tempdir().unwrap();
        let nodes = folder.path().join("nodes");
        std::fs::create_dir(&nodes).unwrap();
        let lines: String = (0..20_000).map(|number| format!("{number:>10}.000 out  line\n")).collect();
        std::fs::write(nodes.join("A.log"), &lines).unwrap();
        std::fs::write(nodes.join("B.log"), "     0.001 out  \u{fffd} short").unwrap();
        std::fs::write(folder.path().join("secret.log"), "no").unwrap();
        std::os::unix::fs::symlink("../secret.log", nodes.join("D.log")).unwrap();
        nix::unistd::mkfifo(&nodes.join("E.log"), nix::sys::stat::Mode::S_IRWXU).unwrap();
        let logs = logs(folder.path(), &["A", "B", "C", "D", "E", "../secret"], &[]);
        let names: Vec<&str> = logs.iter().map(|log| log.node.as_str()).collect();
        assert_eq!(names, ["A", "B"]);
        let long = &logs[0];
        assert!(
            long.text.ends_with("19999.000 out  line\n") && long.text.starts_with("   "),
            "{}",
            &long.text[..40]
        );
        assert_eq!(long.left_out as usize + long.text.len(), lines.len());
        assert!(long.text.len() as u64 <= LOG_BYTES);
        assert_eq!(logs[1].left_out, 0);
        assert!(head(&folder.path().join("workload.toml")).is_err());
    }
}
