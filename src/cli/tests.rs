//! Holds the manual against the command line. `UPDATE_DOCS=1` writes its generated pages anew.

use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

use clap::{Arg, Command};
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

/// The name of an argument, and its row.
fn row(arg: &Arg) -> (String, String) {
    let takes_value = arg.get_action().takes_values();
    let value = arg.get_value_names().filter(|_| takes_value).map(|names| names[0].to_string());
    let long = arg.get_long().map(|long| format!("--{long}"));
    let parts = [arg.get_short().map(|short| format!("-{short},")), long.clone(), value.clone()];
    let mut about = arg.get_help().map(ToString::to_string).unwrap_or_default();
    let values = arg.get_possible_values().into_iter().filter(|it| !it.is_hide_set());
    let values = Vec::from_iter(values.map(|it| format!("`{}`", it.get_name())));
    if !values.is_empty() && !arg.is_hide_possible_values_set() {
        write!(about, " ({})", values.join(", ")).unwrap();
    }
    if let ([default], true) = (arg.get_default_values(), takes_value)
        && !default.is_empty()
    {
        write!(about, " [default: {}]", default.display()).unwrap();
    }
    let [name, about] = [Vec::from_iter(parts.into_iter().flatten()).join(" "), about.replace('<', "\\<")]
        .map(|cell| cell.replace('|', "\\|").replace('\n', " "));
    (format!("`{}`", long.or(value).unwrap()), format!("| `{name}` | {} |\n", about.trim()))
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
fn the_reference_has_every_command_and_flag() {
    let (mut page, mut told) = (String::new(), Vec::<(String, String)>::new());
    for command in commands() {
        let name = command.get_bin_name().unwrap();
        write!(page, "\n## `{name}`\n\n{}.\n", command.get_about().unwrap()).unwrap();
        let (mut rows, mut shared) = (String::new(), std::collections::BTreeMap::<_, Vec<_>>::new());
        for (flag, row) in
            command.get_arguments().filter(|it| !it.is_hide_set() && it.get_id() != "help").map(row)
        {
            if let Some((_, first)) = told.iter().find(|(known, _)| *known == row) {
                shared.entry(first.clone()).or_default().push(flag);
            } else {
                rows += &row;
                told.push((row, name.to_owned()));
            }
        }
        page.extend((!rows.is_empty()).then(|| format!("\n| argument | meaning |\n|---|---|\n{rows}")));
        page.extend(
            shared.iter().map(|(first, flags)| format!("\nAs for `{first}`: {}.\n", flags.join(", "))),
        );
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
        write!(
            page,
            "\n## {}\n\n| kind | the rule that was broken | found by |\n|---|---|---|\n",
            group[0].group
        )
        .unwrap();
        for alike in group.chunk_by(|one, next| one.rule == next.rule) {
            let names = Vec::from_iter(alike.iter().map(|kind| format!("`{}`", kind.name))).join(", ");
            let checks = alike.iter().flat_map(|kind| &kind.headlines).flat_map(|it| it.of.split(", "));
            writeln!(
                page,
                "| {names} | {} | {} |",
                alike[0].rule,
                Vec::from_iter(histories::unique(checks)).join(", ")
            )
            .unwrap();
        }
    }
    ends_with("violations.md", &page);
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
