//! `[checkers]`: what it implies, its mistakes, and what a rubric may do with it.

use checks::CheckMode;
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
