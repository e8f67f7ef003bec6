//! Holds the manual against the command line. `UPDATE_DOCS=1` writes its generated pages anew.

use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

use clap::Command;
use regex::Regex;

use super::help::GROUPS;
use checks::kinds::KINDS;

const ROOT: &str = env!("CARGO_MANIFEST_DIR");
const MARK: &str = "<!-- generated from here on -->\n";

/// What follows the mark on a page of the reference must be `text`.
fn ends_with(page: &str, text: &str) {
    is_unchanged(page, |page| format!("{}{MARK}{text}", page.split_once(MARK).unwrap().0));
}

/// Asserts that `generate` changes nothing in a page of the reference.
pub(super) fn is_unchanged(page: &str, generate: impl Fn(&str) -> String) {
    let path = Path::new(ROOT).join("docs/reference").join(page);
    let read = || fs::read_to_string(&path).unwrap();
    let expected = generate(&read());
    if std::env::var_os("UPDATE_DOCS").is_some() {
        fs::write(&path, &expected).unwrap();
    }
    assert!(read() == expected, "{page} is out of date; run this test with UPDATE_DOCS=1");
}

/// The texts of all files with this ending below `path`.
fn texts(path: PathBuf, ending: &str) -> Vec<String> {
    match fs::read_dir(&path) {
        Ok(entries) => entries.flat_map(|entry| texts(entry.unwrap().path(), ending)).collect(),
        Err(_) if path.extension().is_some_and(|it| it == ending) => vec![fs::read_to_string(path).unwrap()],
        Err(_) => Vec::new(),
    }
}

/// Every command that the help shows, in its order.
fn commands() -> Vec<Command> {
    fn with_inner(command: &Command) -> Vec<Command> {
        let inner = command.get_subcommands().filter(|it| !it.is_hide_set() && it.get_name() != "help");
        [command.clone()].into_iter().chain(inner.flat_map(with_inner)).collect()
    }
    let mut cli = super::command();
    cli.build();
    GROUPS
        .iter()
        .flat_map(|(_, names)| *names)
        .flat_map(|name| with_inner(cli.find_subcommand(name).unwrap()))
        .collect()
}

#[test]
fn each_command_is_in_one_group() {
    let cli = super::command();
    let shown = cli.get_subcommands().filter(|it| !it.is_hide_set()).map(Command::get_name);
    let mut grouped = GROUPS.map(|(_, names)| names).concat();
    grouped.sort_unstable();
    assert_eq!(grouped, histories::sorted(shown));
}

#[test]
fn the_reference_has_every_command() {
    let (cli, mut page) = (super::command(), String::new());
    for (title, names) in GROUPS {
        write!(page, "\n## {title}\n\n| command | purpose |\n|---|---|\n").unwrap();
        for name in names {
            let about = cli.find_subcommand(name).unwrap().get_about().unwrap();
            writeln!(page, "| `{name}` | {about} |").unwrap();
        }
    }
    ends_with("commands.md", &page);
}

#[test]
fn the_reference_has_every_variable() {
    let mut table = String::from("\n| variable | in place of |\n|---|---|\n");
    for command in commands() {
        for (variable, flag) in command.get_arguments().filter_map(|it| it.get_env().zip(it.get_long())) {
            writeln!(table, "| `{}` | `{} --{flag}` |", variable.display(), command.get_bin_name().unwrap())
                .unwrap();
        }
    }
    ends_with("environment.md", &table);
    let page = fs::read_to_string(format!("{ROOT}/docs/reference/environment.md")).unwrap();
    let sources = ["src", "crates"].map(|folder| texts(Path::new(ROOT).join(folder), "rs").concat()).concat();
    let constant = Regex::new(r#": &str = "((?:HARNESS|ANTITHESIS)_[A-Z_]+)";"#).unwrap();
    let names = Vec::from_iter(
        constant
            .captures_iter(&sources)
            .map(|found| format!("`{}{}`", &found[1], if found[1].ends_with('_') { "NAME" } else { "" })),
    );
    assert!(names.len() > 5, "{names:?}");
    assert_eq!(names.iter().find(|name| !page.contains(*name) && !name.contains("_TEST_")), None);
}

#[test]
fn the_reference_has_every_exit_code() {
    let rows = reports::verdict::EXIT_CODES.map(|(code, meaning)| format!("| {code} | {meaning} |\n"));
    ends_with("exit-codes.md", &format!("\n| code | meaning |\n|---|---|\n{}", rows.concat()));
}

#[test]
fn the_reference_has_every_kind_of_violation() {
    let mut page = String::new();
    for group in KINDS.chunk_by(|one, next| one.group == next.group) {
        let names = Vec::from_iter(group.iter().map(|kind| format!("`{}`", kind.name)));
        write!(page, "\n## {}\n\n{}\n", group[0].group, names.join(", ")).unwrap();
    }
    ends_with("violations.md", &page);
}

/// Only the second column is generated.
#[test]
fn the_reference_has_the_loads_of_every_check() {
    let row = |line: &str| {
        let (name, rest) = line.strip_prefix("| `")?.split_once("` | ")?;
        let (check, (_, about)) = (checks::find(name)?, rest.split_once("| ")?);
        let names = Vec::from_iter(check.loads.iter().map(|load| load.name));
        let loads = if check.is_of_any_load() { "any".to_owned() } else { names.join(", ") };
        Some(format!("| `{name}` | {loads} | {about}"))
    };
    is_unchanged("checks.md", |page| {
        page.lines().map(|line| row(line).unwrap_or_else(|| line.to_owned()) + "\n").collect()
    });
}

/// This covers the pages whose commands need hosts, images or a running cluster, which `tests/e2e/guides.rs` cannot run.
#[test]
fn the_manual_uses_only_commands_and_flags_that_exist() {
    use clap::error::ErrorKind::{InvalidSubcommand, UnknownArgument};
    let manual = texts(Path::new(ROOT).join("docs"), "md").concat().replace("\\\n", " ");
    let shown = Regex::new(r"(?m)^ *(harness [a-z].*)|`(harness [a-z][^`\n]*)`").unwrap();
    let (mut cli, mut wrong, mut count) = (super::command(), Vec::new(), 0);
    for (_, [line]) in shown.captures_iter(&manual).map(|found| found.extract()) {
        let words = shell_words::split(line).unwrap_or_default().into_iter();
        let words = words.take_while(|word| {
            !word.starts_with(['>', '|', '&', '…', '[']) && !word.contains("${{") && word != "SYSTEM"
        });
        let error = cli.try_get_matches_from_mut(words).err().map(|error| error.kind());
        wrong.extend(matches!(error, Some(InvalidSubcommand | UnknownArgument)).then_some(line));
        count += usize::from(error.is_none());
    }
    assert!(count > 100 && wrong.is_empty(), "{count} are right, but not {wrong:#?}");
}

#[test]
fn the_help_says_what_each_command_does_in_the_imperative() {
    const VERBS: [&str; 13] = [
        "Check",
        "Delete",
        "Follow",
        "Grade",
        "Print",
        "Read",
        "Run",
        "Send",
        "Show",
        "Supervise",
        "Test",
        "Try",
        "Write",
    ];
    fn others(command: &Command) -> Vec<String> {
        let about = command.get_about().map(ToString::to_string).unwrap_or_default();
        let is_imperative = about.split(' ').next().is_some_and(|verb| VERBS.contains(&verb));
        let own = (!is_imperative).then(|| format!("{}: {about}", command.get_name()));
        own.into_iter().chain(command.get_subcommands().flat_map(others)).collect()
    }
    let found: Vec<String> = super::command().get_subcommands().flat_map(others).collect();
    assert_eq!(found, [""; 0]);
}
