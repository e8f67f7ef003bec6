//! Finds the student's own lines in the trace of an error, which mostly names those of libraries.

use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use regex::Regex;

use super::record::{CheckMark, Mark};
use super::{layout, tree};
use cluster::EXIT_LOG_LINES;
use reports::style::{clean, one_line};

/// The end of a log that is searched, and the greatest file of which a line is quoted.
const TAIL_BYTES: u64 = 32 << 10;
const SOURCE_BYTES: u64 = 1 << 20;
const MOST_LINES: usize = 6;

/// `File "/a/node.py", line 17`, `(/a/node.js:17:3)` or `(Node.java:17)`.
static PLACE: LazyLock<Regex> = LazyLock::new(|| {
    // The pattern is constant and valid.
    Regex::new(r#"File "([^"]+)", line (\d+)|([^\s(:]+\.\w+):(\d+)"#).expect("a valid pattern")
});

/// The lines of the submission in `code` that the errors of the run in `folder` name. If it did not run and `log` is empty, that gets
/// the end of the log that has them. `log` loses the way to a node's copy of the submission, which is the grader's own.
pub fn of_run(folder: &Path, code: &Path, checks: &[CheckMark], log: &mut Vec<String>) -> Vec<String> {
    let lines = find(folder, code, checks, log);
    let nodes = format!("{}/", folder.join("nodes").display());
    for line in log {
        let mut parts = line.split(&nodes);
        let first = parts.next().into_iter();
        *line = first
            .chain(
                parts
                    .map(|part| part.split_once('/').map_or(part, |(_, rest)| rest.trim_start_matches("./"))),
            )
            .collect();
    }
    lines
}

fn find(folder: &Path, code: &Path, checks: &[CheckMark], log: &mut Vec<String>) -> Vec<String> {
    if checks.iter().all(|check| check.mark == Mark::Passed) {
        return Vec::new();
    }
    let files = Vec::from_iter(tree::files(code).into_iter().flatten().map(|(file, _)| file));
    // Right programs print traces too, of connections that a fault has broken. A finding quotes only others.
    if !checks.iter().any(|check| check.not_run) {
        let logged = Vec::from_iter(
            checks.iter().flat_map(|check| &check.found).map(|finding| finding.logged.as_str()),
        );
        return quoted(&logged.join("\n"), code, &files);
    }
    let logs = folder.join("nodes").read_dir().into_iter().flatten().flatten().map(|entry| entry.path());
    for text in histories::sorted(logs.filter(|path| path.extension().is_some_and(|it| it == "log")))
        .iter()
        .filter_map(|path| errors(path))
    {
        let lines = quoted(&text, code, &files);
        if !lines.is_empty() {
            if log.is_empty() {
                log.extend(text.lines().rev().take(EXIT_LOG_LINES).map(|line| one_line(&clean(line), 300)));
                log.reverse();
            }
            return lines;
        }
    }
    Vec::new()
}

/// The last lines of standard error in a node's log.
fn errors(log: &Path) -> Option<String> {
    let (mut file, mut bytes) = (tree::open(log).ok()?, Vec::new());
    file.seek(SeekFrom::Start(file.metadata().ok()?.len().saturating_sub(TAIL_BYTES))).ok()?;
    file.take(TAIL_BYTES).read_to_end(&mut bytes).ok()?;
    let text = String::from_utf8_lossy(&bytes);
    let lines = text.lines().filter_map(|line| line.trim_start().split_once(' ')?.1.strip_prefix("err  "));
    Some(Vec::from_iter(lines).join("\n"))
}

/// `node.py:17: return store[key]` for the last places in `text` that are in one of the `files` of `code`.
fn quoted(text: &str, code: &Path, files: &[PathBuf]) -> Vec<String> {
    let mut places: Vec<(&PathBuf, usize)> = Vec::new();
    for found in PLACE.captures_iter(text) {
        let (_, [path, number]) = found.extract();
        // A library may have a `server.py` too. Each node runs in a copy of `code` below `nodes`.
        let path = Path::new(path);
        let is_meant = |file: &&PathBuf| match path.is_absolute() {
            true => {
                path.ends_with(file)
                    && path
                        .ancestors()
                        .nth(file.components().count() + 1)
                        .is_some_and(|it| it.ends_with("nodes"))
            }
            false => file.ends_with(path.strip_prefix(".").unwrap_or(path)),
        };
        let place =
            files.iter().filter(|file| !layout::is_foreign(file)).find(is_meant).zip(number.parse().ok());
        places.retain(|known| Some(*known) != place);
        places.extend(place);
    }
    let quote = |(file, number): &(&PathBuf, usize)| {
        let source = std::io::read_to_string(tree::open(&code.join(file)).ok()?.take(SOURCE_BYTES))
            .unwrap_or_default();
        let line = source.lines().nth(number.checked_sub(1)?).unwrap_or_default();
        Some(one_line(&clean(&format!("{}:{number}: {}", file.display(), line.trim())), 300))
    };
    places[places.len().saturating_sub(MOST_LINES)..].iter().filter_map(quote).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lines_of_the_submission_are_quoted() {
        let code = tempfile::tempdir().unwrap();
        std::fs::write(code.path().join("server.py"), "import x\n    pull(peer)\n").unwrap();
        let quoted = |text| quoted(text, code.path(), &["server.py".into()]);
        let trace = "  File \"/r/nodes/A/././server.py\", line 2, in <module>\n  File \"/usr/lib/python3/http/server.py\", line 1, in run";
        assert_eq!(quoted(trace), ["server.py:2: pull(peer)"]);
        assert_eq!(
            quoted("A logged KeyError (server.py:1) and (other.py:2), server.py:1"),
            ["server.py:1: import x"]
        );
    }
}
