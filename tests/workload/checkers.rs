//! `[checkers]`: what it implies, its mistakes, and what a rubric may do with it.

use checks::CheckMode;
use grade::parse::read;
use histories::history::checker::Role;

use super::errors::Page;
use super::parse;

const BASE: &str = r#"vars = { node = "echo", limit = 3 }

[cluster]
nodes   = ["A"]
command = "{{ node }}"

[client]
protocol = "lab2"

[checkers.seats]
command = "echo {{ limit }}"

[checkers.theatre]
model  = "echo"
by-key = false
"#;

#[test]
fn a_checker_is_required_unless_it_is_given_another_mode() {
    let modes = |text: &str| parse(text).unwrap().checks[..2].to_vec();
    let required = |name: &str| (name.to_owned(), CheckMode::Required);
    assert_eq!(modes(BASE), [required("seats"), required("theatre")]);
    let reported = format!("{BASE}[checks]\ntheatre = 'reported'\n");
    assert_eq!(modes(&reported), [("theatre".to_owned(), CheckMode::Reported), required("seats")]);
    let checkers = parse(BASE).unwrap().checkers;
    assert_eq!(
        (&*checkers[0].command[1], checkers[0].role, checkers[1].role),
        ("3", Role::Checker, Role::Model)
    );
}

#[test]
fn mistakes() {
    let mut page = Page(String::new());
    for (from, to) in [
        ("checkers.seats", "checkers.bank"),
        ("checkers.seats", "checkers.'my seats'"),
        ("command = \"echo {{ limit }}\"", "comand = \"echo\""),
        ("echo {{ limit }}", "sh saets.sh"),
        ("echo {{ limit }}", "{{ node }} --check"),
        ("model  = \"echo\"", "command = \"echo\""),
        ("by-key = false", "command = \"echo\""),
        ("by-key = false", "timeout = 60"),
        ("by-key = false", "[checks]\nseat = \"required\""),
    ] {
        page.add(to, parse(&BASE.replace(from, to)));
    }
    insta::assert_snapshot!(page.0);
}

#[test]
fn a_rubric_finds_a_checker_only_beside_its_workload() {
    let folder = tempfile::tempdir().unwrap();
    let rubric = |command: &str, more: &str| {
        std::fs::write(folder.path().join("w.toml"), BASE.replace("echo {{ limit }}", command)).unwrap();
        let text = format!(
            "name = 'r'\n[submission]\nnode = 'sh {{{{ dir }}}}/node.sh'\n[[item]]\nworkload = 'w.toml'\nchecks = {{ seats = 1 }}\n{more}"
        );
        std::fs::write(folder.path().join("rubric.toml"), text).unwrap();
        read(&folder.path().join("rubric.toml")).map_err(|problems| problems.to_string())
    };
    std::fs::write(folder.path().join("seats.sh"), "").unwrap();
    assert_eq!(rubric("sh seats.sh", "").unwrap().items[0].checker_files, [folder.path().join("seats.sh")]);
    // The current directory has this file.
    assert!(rubric("sh Cargo.toml", "").unwrap_err().contains("there is no file Cargo.toml"));
    let changed = rubric("sh seats.sh", "set = { 'checkers.seats.command' = 'sh Cargo.toml' }");
    assert!(changed.unwrap_err().contains("in the workload's own file"));
    assert!(rubric("sh seats.sh", "set = { 'checkers.seats.timeout' = '2m' }").is_ok());
}
