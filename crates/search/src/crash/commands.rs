//! Plain commands in the place of a node: one prepares a folder, one is crashed in it, and one checks each state.

use std::path::{Path, PathBuf};
use std::time::Duration;

use tracer::record::Files;

/// The variable with the path of a file that has what `--run` had printed.
pub const OUTPUT: &str = "HARNESS_OUTPUT";
/// Without their versions.
const INTERPRETERS: [&str; 10] =
    ["sh", "bash", "dash", "python", "pypy", "node", "perl", "ruby", "php", "lua"];
/// A command follows these.
const BEFORE_COMMANDS: [&str; 9] = ["-c", "exec", "env", "if", "then", "else", "do", "!", "{"];

/// Lines for the shell.
#[derive(Clone, Debug)]
pub struct Commands {
    pub setup: Option<String>,
    pub run: String,
    pub check: String,
    /// The user's files that they run.
    pub scripts: Vec<PathBuf>,
}

/// What is known once the commands have run without a crash.
pub struct Prepared {
    /// What `--setup` has left.
    pub files: Files,
    pub check_within: Duration,
}

/// What a command has printed, and how much of it at each point.
#[derive(Default)]
pub struct Output {
    pub bytes: Vec<u8>,
    pub lengths: Vec<usize>,
}

impl Commands {
    /// The workload that gives them a folder and a tracer. Its node is never started.
    pub const WORKLOAD: &str = r#"
        name = "commands"
        cluster = { nodes = ["A"], command = "true {{ port }}", durability = "disk" }
        client = { protocol = "lab2" }
        checks = { durability = "optional" }
    "#;

    /// They run in another folder, so programs and scripts in `here` get their whole paths.
    pub fn new(setup: Option<&str>, run: &str, check: &str, here: &Path) -> Self {
        let mut scripts = Vec::new();
        let mut anchor = |line: &str| anchored(line, here, &mut scripts);
        let (setup, run, check) = (setup.map(&mut anchor), anchor(run), anchor(check));
        Self { setup, run, check, scripts }
    }
}

/// The folder for the output of each rig, which crashes leave alone.
pub fn outputs(scratch: &Path) -> PathBuf {
    scratch.join("output")
}

/// `line` with the whole path for each file of `here` that it runs: a command with a slash, or the script of an interpreter. Any
/// other word may name data, of which the folder under test has its own. The files are added to `found`.
fn anchored(line: &str, here: &Path, found: &mut Vec<PathBuf>) -> String {
    let is_break = |letter: char| letter.is_whitespace() || ";&|()<>'\"`".contains(letter);
    let (mut whole, mut is_command, mut is_script) = (String::new(), true, false);
    for part in line.split_inclusive(is_break) {
        let word = part.trim_end_matches(is_break);
        let (after, path) = (&part[word.len()..], here.join(word).components().collect::<PathBuf>());
        let is_run = (is_script || is_command && word.contains('/')) && path.is_file();
        let text = path.display().to_string();
        whole += &match after {
            _ if !is_run || word.starts_with('/') => word.to_owned(),
            "'" if whole.ends_with(after) => text.replace('\'', r"'\''"),
            "\"" if whole.ends_with(after) => format!("\"{}\"", shell_words::quote(&text)),
            _ => shell_words::quote(&text).into_owned(),
        };
        whole += after;
        found.extend(is_run.then_some(path));
        if !word.is_empty() {
            let name = word
                .rsplit('/')
                .next()
                .unwrap_or(word)
                .trim_end_matches(|it: char| it.is_ascii_digit() || it == '.');
            is_script = INTERPRETERS.contains(&name) || is_script && word.starts_with('-');
            is_command = BEFORE_COMMANDS.contains(&word) || is_command && word.contains('=');
        }
        if after.contains([';', '&', '|', '(', '`', '\n', '<', '>']) {
            (is_command, is_script) = (!after.contains(['<', '>']), false);
        }
    }
    whole
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_run_gets_its_path() {
        let folder = tempfile::tempdir().unwrap();
        let here = folder.path().join("a b");
        std::fs::create_dir(&here).unwrap();
        std::fs::write(here.join("x.py"), "").unwrap();
        for (line, expected) in [
            ("./x.py ./x.py; A=1 ./x.py", "'@' ./x.py; A=1 '@'"),
            ("python3.11 -B x.py x.py && sh 'x.py'", "python3.11 -B '@' x.py && sh '@'"),
            ("sh \"x.py\"", "sh \"\"'@'\"\""),
            (
                "mv t x.py; echo > ./x.py; python3 < x.py; x.py",
                "mv t x.py; echo > ./x.py; python3 < x.py; x.py",
            ),
        ] {
            let whole = anchored(line, &here, &mut Vec::new());
            assert_eq!(whole.replace(&here.join("x.py").display().to_string(), "@"), expected);
        }
    }
}
