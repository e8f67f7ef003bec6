//! Workload files: parsing, errors and agreement with the schema.

mod at;
mod chaos;
mod checkers;
mod clusters;
mod compose;
mod custom;
mod editors;
mod errors;
mod fuzz;
mod hints;
mod include;
mod key_table;
mod loads;
mod matrix;
#[path = "../../../../tests/mutation/mod.rs"]
mod mutation;
mod plain;
mod properties;
mod provision;
mod rare;
mod schema;
mod setup;
mod shipped;
#[path = "../../../../tests/common/validator.rs"]
mod validator;
#[path = "../../../../tests/common/workloads.rs"]
mod workloads;

use std::path::Path;

use validator::Validator;
use workload::{Overrides, Workload};
use workloads::{BASE, edited, parse, root, shipped};

/// `text`, derived from [`BASE`], with a protocol that reports the leader.
fn led(text: &str) -> String {
    let mix = "duration = \"10s\"\nmix = { write = 1, strong-read = 1 }";
    text.replace("\"lab2\"", "\"quorum\"").replacen("duration = \"10s\"", mix, 1)
}

#[test]
fn a_check_of_another_kind_of_load_is_refused() {
    let text = edited("convergence = \"required\"", "total-order = \"reported\"");
    let errors = parse(&text).unwrap_err().to_string();
    assert!(errors.contains(
        "`checks.total-order` is for loads of kind \"broadcast\", but [load] has kind \"register\""
    ));
    assert!(
        errors.contains("checks for this kind are convergence, lww,") && !errors.contains(" log"),
        "{errors}"
    );
}

#[test]
fn keys_are_taken_away_or_it_is_said_why_not() {
    let unset = |path: &str| {
        let overrides = Overrides { unsets: vec![path.to_owned()], ..Overrides::default() };
        Workload::parse(BASE, Path::new("w.toml"), &overrides).map_err(|errors| errors.to_string())
    };
    for path in ["fault.0", "fault"] {
        assert!(unset(path).unwrap().faults.is_empty());
    }
    assert_ne!(unset("fault.0.for").unwrap().faults, parse(BASE).unwrap().faults);
    for (path, said) in [
        ("load.duratoin", "did you mean `duration`?"),
        ("fault.1", "there are 1, counted from 0"),
        ("name.x", "expected a path through tables"),
        ("load..x", "is not a path of keys"),
        ("cluster.nodes", "nodes"),
    ] {
        let errors = unset(path).unwrap_err();
        assert!(errors.contains(said), "{path}: {errors}");
    }
}

#[test]
fn a_fault_that_needs_more_nodes_says_so() {
    let text = format!(
        "{BASE}\n[[fault]]\nat = \"1s\"\nfor = \"1s\"\ndelay = {{ from = \"A\", to = \"C\", by = \"1s\" }}\n"
    );
    let overrides = Overrides { sets: vec![r#"cluster.nodes=["p1", "p2"]"#.into()], ..Overrides::default() };
    let errors = Workload::parse(&text, Path::new("w.toml"), &overrides).unwrap_err();
    let help = "the workload is made for 3 nodes; with 2, p1 also takes the place of C";
    assert_eq!(errors.list[0].help.as_deref(), Some(help), "{errors}");
}

#[test]
fn faults_hit_the_nodes_in_the_place_of_renamed_ones() {
    let targets = |nodes: &str| {
        let overrides = Overrides { sets: vec![format!("cluster.nodes={nodes}")], ..Overrides::default() };
        let workload = Workload::parse(BASE, Path::new("w.toml"), &overrides).unwrap();
        format!("{:?}", workload.faults)
    };
    assert!(targets(r#"["p1", "p2", "p3"]"#).contains(r#""p2""#));
    assert!(targets(r#"["p1"]"#).contains(r#""p1""#));
    assert!(targets(r#"["X", "A", "B"]"#).contains(r#""B""#));
}
