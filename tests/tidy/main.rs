//! Enforces project rules: import directions, no import circles, no unexplained panics, no unfinished code, no machine-specific
//! paths, no waiting by sleeping, and documentation of everything shipped.
//!
//! Sources are read as text. A small lexer separates code, comments and strings to avoid false matches.

mod backends;
mod circles;
mod kinds;
mod links;
mod operations;

use std::collections::HashSet;
use std::fs;
use std::path::{Path, PathBuf};

use regex::Regex;

/// The modules that are layers within a crate, and what each may import from the rest of it.
const MAY_IMPORT: [(&str, &[&str]); 7] = [
    ("crates/clients/src/client/", &[]),
    ("crates/clients/src/load/", &["client"]),
    ("crates/clients/src/traffic/", &["load"]),
    ("crates/cluster/src/log/", &[]),
    ("crates/cluster/src/sandbox/", &[]),
    ("crates/network/src/machine/", &[]),
    ("crates/workload/src/fault/", &[]),
];

fn root() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
}

/// Files below `folder` with one of `extensions`, sorted; empty if the folder is missing.
fn files(folder: &Path, extensions: &[&str]) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let Ok(entries) = fs::read_dir(folder) else { return found };
    for entry in entries {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        if path.is_dir() {
            if !["target", "results", ".git", "node_modules", "__pycache__"].contains(&name.as_str()) {
                found.extend(files(&path, extensions));
            }
        } else if path.extension().is_some_and(|end| extensions.contains(&&*end.to_string_lossy())) {
            found.push(path);
        }
    }
    found.sort();
    found
}

/// A source file split into code and comments, both keeping the original line numbers.
struct Source {
    /// Relative to the package.
    path: String,
    /// Code, with strings emptied and comments removed.
    code: Vec<String>,
    comments: Vec<String>,
    /// Whether each line is test code: in a test file or under `#[cfg(test)]`.
    test: Vec<bool>,
}

impl Source {
    fn parse(path: &str, text: &str) -> Self {
        let (code, comments) = split(text);
        let code: Vec<String> = code.lines().map(str::to_owned).collect();
        let comments: Vec<String> = comments.lines().map(str::to_owned).collect();
        let whole = path.starts_with("tests/")
            || path.starts_with("benches/")
            || path.ends_with("/tests.rs")
            || path.contains("/tests/");
        let test = if whole { vec![true; code.len()] } else { behind_cfg_test(&code) };
        Source { path: path.to_owned(), code, comments, test }
    }

    /// (line number, code) of the test or non-test lines.
    fn lines(&self, test: bool) -> impl Iterator<Item = (usize, &str)> {
        let wanted = move |at: &usize| self.test.get(*at).copied().unwrap_or(false) == test;
        (0..self.code.len()).filter(wanted).map(|at| (at + 1, self.code[at].as_str()))
    }

    /// The comment beside a line and those directly above its statement.
    fn reason(&self, line: usize) -> String {
        let at = line - 1;
        let mut reason = self.comments.get(at).cloned().unwrap_or_default();
        // A statement may go over several lines; six are enough for rustfmt's chains.
        for above in (at.saturating_sub(6)..at).rev() {
            let code = self.code[above].trim();
            reason.push_str(self.comments.get(above).map_or("", |comment| comment.trim()));
            if code.ends_with([';', '{', '}']) {
                break;
            }
        }
        reason
    }
}

fn sources() -> Vec<Source> {
    let root = root();
    let mut paths = Vec::new();
    for folder in ["src", "crates", "tests", "benches"] {
        paths.extend(files(&root.join(folder), &["rs"]));
    }
    paths
        .iter()
        .map(|path| {
            let name = path.strip_prefix(&root).unwrap().to_string_lossy().replace('\\', "/");
            Source::parse(&name, &fs::read_to_string(path).unwrap())
        })
        .collect()
}

/// Splits Rust source into code and comments; both keep all newlines.
fn split(text: &str) -> (String, String) {
    let letters: Vec<char> = text.chars().collect();
    let (mut code, mut comments) = (String::new(), String::new());
    let mut at = 0;
    let peek = |at: usize| letters.get(at).copied().unwrap_or('\0');
    while at < letters.len() {
        let letter = letters[at];
        let before = at.checked_sub(1).map_or(' ', peek);
        let in_word = before.is_alphanumeric() || before == '_';
        if letter == '\n' {
            code.push('\n');
            comments.push('\n');
            at += 1;
        } else if letter == '/' && peek(at + 1) == '/' {
            while at < letters.len() && letters[at] != '\n' {
                comments.push(letters[at]);
                at += 1;
            }
        } else if letter == '/' && peek(at + 1) == '*' {
            let mut depth = 0;
            loop {
                match (peek(at), peek(at + 1)) {
                    ('/', '*') => depth += 1,
                    ('*', '/') => depth -= 1,
                    _ => {}
                }
                if peek(at) == '\n' {
                    code.push('\n');
                }
                comments.push(peek(at));
                at += 1;
                if depth == 0 || at >= letters.len() {
                    at += 1;
                    break;
                }
            }
        } else if matches!(letter, 'r' | 'b') && !in_word && raw_string(&letters, at).is_some() {
            let (start, hashes) = raw_string(&letters, at).unwrap();
            code.push_str("\"\"");
            at = start;
            let closes = |at: usize| peek(at) == '"' && (1..=hashes).all(|hash| peek(at + hash) == '#');
            while at < letters.len() && !closes(at) {
                keep_line(peek(at), &mut code, &mut comments);
                at += 1;
            }
            at += 1 + hashes;
        } else if letter == '"' {
            code.push_str("\"\"");
            at += 1;
            while at < letters.len() && letters[at] != '"' {
                if letters[at] == '\\' {
                    at += 1;
                }
                keep_line(peek(at), &mut code, &mut comments);
                at += 1;
            }
            at += 1;
        } else if letter == '\'' && (peek(at + 1) == '\\' || peek(at + 2) == '\'') {
            // A char literal; a lifetime has no backslash or quote there.
            code.push_str("' '");
            at += 2;
            while at < letters.len() && letters[at] != '\'' {
                at += 1;
            }
            if peek(at - 1) == '\\' && peek(at + 1) == '\'' {
                at += 1;
            }
            at += 1;
        } else {
            code.push(letter);
            at += 1;
        }
    }
    (code, comments)
}

fn keep_line(letter: char, code: &mut String, comments: &mut String) {
    if letter == '\n' {
        code.push('\n');
        comments.push('\n');
    }
}

/// For a raw string at `at`: the start of its content and its number of hashes.
fn raw_string(letters: &[char], at: usize) -> Option<(usize, usize)> {
    let peek = |at: usize| letters.get(at).copied().unwrap_or('\0');
    let from = match (peek(at), peek(at + 1)) {
        ('r', _) => at + 1,
        ('b', 'r') => at + 2,
        _ => return None,
    };
    let hashes = letters[from.min(letters.len())..].iter().take_while(|letter| **letter == '#').count();
    (peek(from + hashes) == '"').then_some((from + hashes + 1, hashes))
}

/// For each line whether it belongs to an item behind `#[cfg(test)]`.
fn behind_cfg_test(code: &[String]) -> Vec<bool> {
    let mut test = vec![false; code.len()];
    let mut at = 0;
    while at < code.len() {
        if !code[at].contains("#[cfg(test)]") && !code[at].contains("#[cfg(all(test") {
            at += 1;
            continue;
        }
        let (mut depth, mut opened) = (0_i64, false);
        while at < code.len() {
            test[at] = true;
            let line = &code[at];
            at += 1;
            depth += line.matches('{').count() as i64 - line.matches('}').count() as i64;
            opened |= line.contains('{');
            if (opened && depth <= 0) || (!opened && line.trim_end().ends_with(';')) {
                break;
            }
        }
    }
    test
}

fn report(rule: &str, problems: Vec<String>) {
    assert!(problems.is_empty(), "{rule}\n  {}\n", problems.join("\n  "));
}

/// The module a source file belongs to; `None` for the roots.
fn module(path: &str) -> Option<&str> {
    let inside = path.split_once("src/")?.1;
    let name = inside.split_once('/').map_or_else(|| inside.trim_end_matches(".rs"), |(folder, _)| folder);
    (!["lib", "main"].contains(&name)).then_some(name)
}

/// Top-level modules and items that one line of code names: `crate::a::b`, `crate::{a, b::c}`, and `super` as far as the root.
fn imports(path: &str, code: &str) -> Vec<(usize, String)> {
    let one = Regex::new(r"\bcrate::(\w+)").unwrap();
    let group = Regex::new(r"\bcrate::\{([^;]*)\}").unwrap();
    let supers = Regex::new(r"((?:super::)+)(\w+)").unwrap();
    let line = |at: usize| code[..at].matches('\n').count() + 1;
    let mut found = Vec::new();
    for hit in one.captures_iter(code) {
        found.push((line(hit.get(0).unwrap().start()), hit[1].to_owned()));
    }
    for hit in group.captures_iter(code) {
        let mut depth = 0;
        for part in hit[1].split_inclusive([',', '{', '}']) {
            if depth == 0 && part.contains(|letter: char| letter.is_alphanumeric()) {
                let name = part.trim().split("::").next().unwrap_or("").trim_matches([',', '{', '}', ' ']);
                found.push((line(hit.get(0).unwrap().start()), name.to_owned()));
            }
            depth += part.matches('{').count() as i64 - part.matches('}').count() as i64;
        }
    }
    let inside = path.split_once("src/").map_or(path, |(_, inside)| inside);
    let inside = inside.trim_end_matches(".rs").trim_end_matches("/mod");
    let depth = inside.split('/').count();
    for hit in supers.captures_iter(code) {
        if hit[1].matches("super").count() >= depth {
            found.push((line(hit.get(0).unwrap().start()), hit[2].to_owned()));
        }
    }
    found
}

#[test]
fn imports_flow_one_way() {
    let mut problems = Vec::new();
    for source in sources() {
        let Some(from) = module(&source.path) else { continue };
        let product: Vec<&str> = (0..source.code.len())
            .map(|at| if source.test[at] { "" } else { source.code[at].as_str() })
            .collect();
        for (line, to) in imports(&source.path, &product.join("\n")) {
            let layer = MAY_IMPORT.iter().find(|(folder, _)| source.path.starts_with(folder));
            if to != from && layer.is_some_and(|(_, allowed)| !allowed.contains(&to.as_str())) {
                problems.push(format!("{}:{line}: {from} imports {to}", source.path));
            }
        }
    }
    report("imports flow one way (MAY_IMPORT in tests/tidy/main.rs):", problems);
}

/// A file that is not declared as a module is not compiled, and its tests never run.
#[test]
fn every_source_file_belongs_to_a_target() {
    let named = Regex::new(r#"\bmod (\w+);|"(?:[^"\n]*?/)?(\w+)(?:/mod)?\.rs""#).unwrap();
    let sources = sources();
    let mut modules = HashSet::new();
    for source in &sources {
        let text = fs::read_to_string(root().join(&source.path)).unwrap();
        let names = named.captures_iter(&text).filter_map(|found| found.get(1).or(found.get(2)));
        modules.extend(names.map(|name| name.as_str().to_owned()));
    }
    let is_alone = |path: &&String| {
        let parts: Vec<&str> = path.trim_end_matches(".rs").split('/').collect();
        let name = match parts[..] {
            ["tests" | "benches", _] | [.., "lib" | "main"] => return false,
            [.., folder, "mod"] => folder,
            [.., name] => name,
            [] => return false,
        };
        !modules.contains(name)
    };
    let problems = sources.iter().map(|source| &source.path).filter(is_alone).cloned().collect();
    report("each source file is a module of some target:", problems);
}

#[test]
fn a_panic_in_the_product_has_a_reason() {
    let panics = Regex::new(r"\.(unwrap|unwrap_err)\(\)|\.(expect|expect_err)\(").unwrap();
    let mut problems = Vec::new();
    for source in sources() {
        for (line, code) in source.lines(false) {
            if panics.is_match(code) && source.reason(line).is_empty() {
                problems.push(format!("{}:{line}: {}", source.path, code.trim()));
            }
        }
    }
    report("outside tests, unwrap and expect need a comment that says why they cannot fail:", problems);
}

#[test]
fn nothing_is_unfinished_or_switched_off() {
    let unfinished = Regex::new(r"\b(todo|unimplemented)!|#\[ignore\]|#\[allow\(").unwrap();
    let mut problems = Vec::new();
    for source in sources() {
        for (at, code) in source.code.iter().enumerate() {
            if unfinished.is_match(code) {
                problems.push(format!("{}:{}: {}", source.path, at + 1, code.trim()));
            }
        }
    }
    report(
        "no todo!, unimplemented!, #[ignore] without a reason, and #[expect] instead of #[allow]:",
        problems,
    );
}

#[test]
fn tests_wait_for_conditions() {
    let sleep = Regex::new(r"\bsleep(_ms|_until)?\(").unwrap();
    let mut problems = Vec::new();
    for source in sources() {
        for (line, code) in source.lines(true) {
            let excused = source.reason(line).contains("time itself is tested");
            if source.path.starts_with("benches/") || excused || !sleep.is_match(code) {
                continue;
            }
            // A polling loop may sleep; the loop must start shortly above.
            let polls = source.code[..line].iter().rev().take(12);
            if !polls.into_iter().any(|code| code.contains("while ") || code.contains("loop {")) {
                problems.push(format!("{}:{line}: {}", source.path, code.trim()));
            }
        }
    }
    report("tests poll for a condition; a sleep needs the comment \"time itself is tested\":", problems);
}

#[test]
fn no_path_of_one_machine() {
    // Assembled at run time so that this file does not match.
    let machine = Regex::new(&format!(r"(^|[^\w.\-/}}])/({}|{})/", "work", "root")).unwrap();
    let root = root();
    let mut problems = Vec::new();
    let mut paths = files(&root, &["rs", "toml", "md", "py", "sh", "json", "yml", "yaml"]);
    paths.push(root.join(".ci/run"));
    for path in paths {
        let Ok(text) = fs::read_to_string(&path) else { continue };
        for (at, line) in text.lines().enumerate() {
            if machine.is_match(line) {
                let name = path.strip_prefix(&root).unwrap().display();
                problems.push(format!("{name}:{}: {}", at + 1, line.trim()));
            }
        }
    }
    report("no absolute path of one machine:", problems);
}

#[test]
fn the_documentation_names_every_check() {
    let page = fs::read_to_string(root().join("docs/reference/checks.md")).unwrap();
    let names = Vec::from_iter(checks::CHECKS.iter().map(|check| check.name.to_owned()));
    assert!(!names.is_empty());
    report(
        "checks.md has a row for every check:",
        names.into_iter().filter(|name| !page.contains(&format!("\n| `{name}` |"))).collect(),
    );
}

#[test]
fn every_page_of_the_documentation_is_in_the_book() {
    let docs = root().join("docs");
    let summary = fs::read_to_string(docs.join("SUMMARY.md")).unwrap();
    let pages =
        files(&docs, &["md"]).into_iter().map(|path| path.strip_prefix(&docs).unwrap().display().to_string());
    let pages: Vec<String> = pages.filter(|name| name != "SUMMARY.md").collect();
    assert!(!pages.is_empty());
    let missing = pages.into_iter().filter(|name| !summary.contains(&format!("]({name})"))).collect();
    report("docs/SUMMARY.md links every page:", missing);
}

/// Each rule must detect a known violation.
#[test]
fn the_rules_have_teeth() {
    let text = r####"
use crate::{cli::Cli, history::{Op, Value}, run};
// .unwrap() in a comment
fn f<'a>(x: &'a str) -> char { let s = "todo!() \" // {"; let r = r#"sleep(" {"#; '\'' }
/* block { .unwrap() */ fn g() { x.unwrap(); }
fn h() {
    // it was looked at above
    y.unwrap();
    let z = '"'; super::super::cli::main();
}
#[cfg(test)]
mod tests {
    fn t() { z.unwrap(); sleep(1); }
}
fn after() {}
"####;
    let source = Source::parse("src/a/b.rs", text);
    let code = source.code.join("\n");
    assert!(!code.contains("todo!") && !code.contains("comment") && !code.contains("sleep(\""), "{code}");
    assert_eq!(code.matches(".unwrap()").count(), 3, "{code}");
    assert!(source.reason(5).contains("block") && source.reason(8).contains("looked at"));
    let tests: Vec<usize> = source.lines(true).map(|(line, _)| line).collect();
    assert_eq!(tests, [11, 12, 13, 14]);
    let named: Vec<String> = imports("src/a/b.rs", &code).into_iter().map(|(_, name)| name).collect();
    assert_eq!(named, ["cli", "history", "run", "cli"]);
    assert_eq!(module("src/a/b.rs"), Some("a"));
    assert_eq!(module("src/seed.rs"), Some("seed"));
    assert_eq!(module("src/main.rs"), None);
}
