//! The run's folder: `results/<name>/<time>-seed<seed>/`, and `latest` beside it.

use std::fs;
use std::io::{self, BufRead as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use histories::history::sent;
use output::file;
use workload::title;

pub const HISTORY: &str = "history.jsonl";
pub const RESULTS: &str = "results.json";
pub const PAGE: &str = "report.html";

/// The folder with all files of a run.
#[derive(Clone, Debug)]
pub struct Folder {
    root: PathBuf,
}

impl Folder {
    /// Creates a new folder in `results/<name>/`, and points `latest` to it. `cell` is the run's cell of the matrix.
    /// If the name is taken, a number is appended.
    ///
    /// # Errors
    /// When it cannot be created; the message has the path.
    pub fn create(
        results: &Path,
        name: &str,
        seed: u64,
        cell: &[(String, String)],
        started: SystemTime,
    ) -> io::Result<Self> {
        let parent = of_workload(results, name);
        fs::create_dir_all(&parent).map_err(file::at(&parent))?;
        let parent = parent.canonicalize().map_err(file::at(&parent))?;
        let stamp = stamp(started);
        for attempt in 1..=1000 {
            let suffix = if attempt == 1 { String::new() } else { format!("-{attempt}") };
            let leaf = format!("{stamp}-seed{seed}{}{suffix}", cell_name(cell));
            let root = parent.join(&leaf);
            match fs::create_dir(&root) {
                Ok(()) => {
                    // A node can leave a program there that runs with the rights of its owner (setuid).
                    let closed = fs::DirBuilder::new().mode(0o700).create(root.join("nodes"));
                    closed.map_err(file::at(&root))?;
                    point_or_warn(&parent.join("latest"), Path::new(&leaf));
                    return Ok(Self { root });
                }
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                Err(error) => return Err(file::at(&root)(error)),
            }
        }
        Err(io::Error::new(
            io::ErrorKind::AlreadyExists,
            format!("{}: too many runs in one second", parent.display()),
        ))
    }

    /// A folder that exists, and whose path is absolute.
    pub(crate) fn at(root: PathBuf) -> Self {
        Self { root }
    }

    /// The folder itself, absolute.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// `workload.toml`
    pub fn workload(&self) -> PathBuf {
        self.root.join("workload.toml")
    }

    /// `history.jsonl`
    /// The workload with the faults that its director has begun, spelled out.
    pub fn directed(&self) -> PathBuf {
        self.root().join("directed.toml")
    }

    pub fn history(&self) -> PathBuf {
        self.root.join(HISTORY)
    }

    /// `results.json`
    pub fn results(&self) -> PathBuf {
        self.root.join(RESULTS)
    }

    /// `excerpts.jsonl`
    pub fn excerpts(&self) -> PathBuf {
        self.root.join(histories::history::excerpts::FILE_NAME)
    }

    /// `messages.csv`
    pub fn messages(&self) -> PathBuf {
        self.root.join(sent::MESSAGES_FILE_NAME)
    }

    /// `messages.log`
    pub fn journal(&self) -> PathBuf {
        self.root.join("messages.log")
    }

    /// `sent.jsonl`
    pub fn sent(&self) -> PathBuf {
        self.root.join(sent::FILE_NAME)
    }

    /// `junit.xml`
    pub fn junit(&self) -> PathBuf {
        self.root.join("junit.xml")
    }

    /// `report.html`
    pub fn page(&self) -> PathBuf {
        self.root.join(PAGE)
    }

    /// `nodes/`: logs, and the nodes' own directories.
    pub fn nodes(&self) -> PathBuf {
        self.root.join("nodes")
    }

    /// What a node has outside its directory, such as its private `/tmp`.
    pub fn machine(&self, id: &str) -> PathBuf {
        self.nodes().join(format!("{id}.host"))
    }

    /// The logs of the user's checkers and models.
    pub fn checkers(&self) -> PathBuf {
        self.root().join("checkers")
    }
}

/// `2026-01-31T10-15-00Z`: sorts by time, and is a valid file name on every system.
fn stamp(time: SystemTime) -> String {
    humantime::format_rfc3339_seconds(time).to_string().replace(':', "-")
}

/// When the run in `folder` began; `None`: that has not the name of a run's folder.
pub fn began(folder: &Path) -> Option<SystemTime> {
    let (stamp, _) = folder.file_name()?.to_str()?.split_once("-seed")?;
    let (day, time) = stamp.split_once('T')?;
    humantime::parse_rfc3339(&format!("{day}T{}", time.replace('-', ":"))).ok()
}

/// The workload's name and the seed, as far as the first event of a history has them.
pub fn named(history: impl io::Read) -> (Option<String>, Option<u64>) {
    let run = first_event(history);
    (run["workload"].as_str().map(str::to_owned), run["seed"].as_u64())
}

/// Whether the run of this history had a checker or a model of this name.
pub fn has_checker(history: impl io::Read, name: &str) -> bool {
    first_event(history)["checkers"]
        .as_array()
        .is_some_and(|all| all.iter().any(|checker| checker["name"] == name))
}

fn first_event(history: impl io::Read) -> serde_json::Value {
    let line = io::BufReader::new(history).lines().next().and_then(Result::ok);
    let event: serde_json::Value = line.and_then(|line| serde_json::from_str(&line).ok()).unwrap_or_default();
    event["value"].clone()
}

/// `-W2-R3`, without characters that are unusual in file names; `results.json` has the full values.
fn cell_name(cell: &[(String, String)]) -> String {
    const MAX_LEN: usize = 16;
    let plain = |text: &str| -> String {
        let letters =
            text.chars().filter(|letter| letter.is_ascii_alphanumeric() || matches!(letter, '_' | '.'));
        letters.take(MAX_LEN).collect()
    };
    let all: String = cell.iter().map(|(name, value)| format!("-{}{}", plain(name), plain(value))).collect();
    all.chars().take(100).collect()
}

/// The folder with all runs of the workload `name`.
pub fn of_workload(results: &Path, name: &str) -> PathBuf {
    results.join(title::file_name(name))
}

/// Points a link such as `latest` to a run. That is only a convenience, and not every file system has links.
pub fn point_or_warn(link: &Path, run: &Path) {
    if let Err(error) = file::point(link, run)
        && error.kind() == io::ErrorKind::AlreadyExists
    {
        reports::eprintln!("warning: {error}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_runs_in_one_second_get_different_folders() {
        let results = tempfile::tempdir().unwrap();
        let time = SystemTime::UNIX_EPOCH;
        let first = Folder::create(results.path(), "outage", 42, &[], time).unwrap();
        let second = Folder::create(results.path(), "outage", 42, &[], time).unwrap();
        assert!(first.root().ends_with("outage/1970-01-01T00-00-00Z-seed42"), "{first:?}");
        assert!(second.root().ends_with("1970-01-01T00-00-00Z-seed42-2"), "{second:?}");
        assert_eq!((began(second.root()), began(results.path())), (Some(time), None));
        let latest = fs::canonicalize(results.path().join("outage/latest")).unwrap();
        assert_eq!(latest, second.root());
    }

    #[test]
    fn the_name_contains_the_matrix_cell() {
        let cell = |pairs: &[(&str, &str)]| -> String {
            let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
            cell_name(&pairs.iter().map(owned).collect::<Vec<_>>())
        };
        assert_eq!(cell(&[]), "");
        assert_eq!(cell(&[("W", "2"), ("R", "3")]), "-W2-R3");
        assert_eq!(cell(&[("node", "python3 ../my nodes/node.py --fast")]), "-nodepython3..mynodes");
    }
}
