//! Lets a line for the shell find the user's programs from another folder.

use std::path::{Path, PathBuf};

/// Without their versions.
const INTERPRETERS: [&str; 10] =
    ["sh", "bash", "dash", "python", "pypy", "node", "perl", "ruby", "php", "lua"];
/// A command follows these.
const BEFORE_COMMANDS: [&str; 9] = ["-c", "exec", "env", "if", "then", "else", "do", "!", "{"];

/// `line` with the whole path for each file of `here` that it runs: a command with a slash, or the script of an interpreter. Any
/// other word may name data, of which the folder under test has its own. The files are added to `found`.
pub fn anchored(line: &str, here: &Path, found: &mut Vec<PathBuf>) -> String {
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
