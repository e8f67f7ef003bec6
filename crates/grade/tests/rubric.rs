//! Rubrics: parsing, exact error messages and agreement with the schema.

#[path = "../../../tests/common/validator.rs"]
mod validator;
#[path = "../../../tests/common/workloads.rs"]
#[expect(dead_code, reason = "other tests use the rest")]
mod workloads;

use std::fmt::Write as _;
use std::time::Duration;

use config::Problems;
use grade::{CheckPoints, Credit, Rubric, parse};

const BASE: &str = r#"name = "lab"
repeats = 3
[submission]
node = "python3 {{ dir }}/node.py"
requires = ["node.py"]
env = { MODE = "test" }
[[item]]
workload = "workloads/outage.toml"
set = { load = { rate = 90 } }
checks = { convergence = 10, lww = 2.5 }
[[item]]
name = "again"
workload = "workloads/outage.toml"
repeats = 1
credit = "all-or-nothing"
visible = false
timeout = "5m"
checks = { durability = 0 }
"#;

/// Loads a rubric from a folder that links to the shipped workloads.
fn read(text: &str) -> Result<Rubric, Problems> {
    let folder = tempfile::tempdir().unwrap();
    let shipped = workloads::root().join("workloads");
    std::os::unix::fs::symlink(shipped, folder.path().join("workloads")).unwrap();
    let path = folder.path().join("rubric.toml");
    std::fs::write(&path, text).unwrap();
    parse::read(&path).map_err(|mut problems| {
        let here = folder.path().display().to_string();
        let short = |text: &mut String| *text = text.replace(&here, "HERE");
        short(&mut problems.source.name);
        for problem in &mut problems.list {
            short(&mut problem.title);
            short(&mut problem.label);
            problem.help.iter_mut().for_each(short);
        }
        problems
    })
}

#[test]
fn a_rubric_says_what_it_says() {
    let rubric = read(BASE).unwrap();
    assert_eq!((rubric.name.as_str(), rubric.seed, rubric.points()), ("lab", 1, 12.5));
    assert_eq!(rubric.submission.build_timeout, Duration::from_secs(60));
    let (outage, again) = (&rubric.items[0], &rubric.items[1]);
    assert_eq!((outage.name.as_str(), outage.repeats, outage.credit), ("outage", 3, Credit::Share));
    assert_eq!((again.repeats, again.credit, again.visible), (1, Credit::AllOrNothing, false));
    assert_eq!(again.timeout, Duration::from_secs(300));
    assert_eq!(outage.checks[1], CheckPoints { check: "lww".into(), points: 2.5 });
    let limits =
        ["memory=4GiB", "processes=1000", "disk=1GiB"].map(|limit| format!("cluster.limits.{limit}"));
    assert_eq!(outage.set, [&["load.rate=90".to_owned()][..], &limits].concat());
    assert_eq!(again.set, limits);
    assert_eq!(rubric.summary(), "lab: 2 items, 4 runs a submission, 12.5 points, seed 1");
}

#[test]
fn limits_of_the_rubric_or_the_workload_take_the_place_of_the_usual_ones() {
    let text = BASE.replace("requires", "limits = { memory = \"256MiB\" }\nrequires");
    let text = text.replace("{ rate = 90 }", "{ rate = 90 }, cluster = { limits = { disk = \"5GiB\" } }");
    let rubric = read(&text).unwrap();
    assert_eq!(rubric.submission.limits, ["cluster.limits.memory=\"256MiB\""]);
    let limits = rubric.items[0].set.iter().filter(|set| set.contains("limits"));
    assert_eq!(limits.collect::<Vec<_>>(), ["cluster.limits.disk=\"5GiB\"", "cluster.limits.processes=1000"]);
}

#[test]
fn every_mistake_is_shown_where_it_was_made() {
    let mut page = String::new();
    let mut add =
        |what: &str, text: &str| writeln!(page, "## {what}\n\n{}\n", read(text).expect_err(text)).unwrap();
    let edits: &[(&str, &str)] = &[
        ("repeats = 3", "repaets = 3"),
        ("repeats = 3", "repeats = 0"),
        ("name = \"lab\"", "name = \"../lab\""),
        ("{{ dir }}", "{{ dri }}"),
        ("node = \"python3 {{ dir }}/node.py\"", "build = \"  \""),
        ("[\"node.py\"]", "[\"../node.py\", \"/etc/passwd\"]"),
        ("workloads/outage.toml", "workloads/outge.toml"),
        ("workloads/outage.toml", "workloads/quorum/exercise3.toml"),
        ("rate = 90", "rat = 90"),
        ("rate = 90", "rate = \"fast\""),
        ("convergence = 10", "convergance = 10"),
        ("convergence = 10", "convergence = -1"),
        ("convergence = 10", "convergence = \"ten\""),
        ("{ convergence = 10, lww = 2.5 }", "{}"),
        ("all-or-nothing", "all-or-none"),
        ("visible = false", "visible = \"no\""),
        ("timeout = \"5m\"", "timeout = \"5s\""),
        ("name = \"again\"", "name = \"outage\""),
    ];
    for (from, to) in edits {
        assert!(BASE.contains(from), "{from}");
        add(to, &BASE.replacen(from, to, 1));
    }
    let head = &BASE[..BASE.find("[[item]]").unwrap()];
    let worthless = "workload = \"workloads/outage.toml\"\nchecks = { lww = 0 }";
    add("no points at all", &format!("{head}[[item]]\n{worthless}\n"));
    add("nothing", "");
    for table in [
        "[[reference]]\nname = \"a\"\npoints = 1",
        "[[reference]]\nname = \"a\"\ndir = \"a\"\npoints = 13",
        "[[reference]]\nname = \"a\"\ndir = \"a\"\npoints = [5, 1]",
        "[[reference]]\nname = \"a\"\ndir = \".\"\npoints = 1",
        "[[reference]]\nname = \"a\"\nnode = \"{{ dir }}/a\"\npoints = 1",
        "[[submission.alternative]]\nnode = \"{{ dir }}/a\"\nrequires = [\"node.py\", \"a\"]",
        "[submission.programs]\nrouter = \"{{ dir }}/a\"",
    ] {
        add(&table.replace('\n', " "), &format!("{BASE}{table}\n"));
    }
    add(
        "several at once",
        &BASE.replace("python3", "{{ pyhton }}").replace("lww = 2.5", "lwv = 2.5").replace("5m", "5"),
    );
    insta::assert_snapshot!("mistakes", page);
}

#[test]
fn shipped_rubrics_are_right_and_conform_to_the_schema() {
    let validator = validator::Validator::new(parse::schema());
    let folder = workloads::root().join("workloads/rubrics");
    let mut seen = 0;
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let rubric = parse::read(&path).unwrap_or_else(|error| panic!("{error}"));
        let text = std::fs::read_to_string(&path).unwrap();
        // A round total is easier to discuss.
        assert_eq!(rubric.points() % 10.0, 0.0, "{}", path.display());
        let json: serde_json::Value = toml::from_str(&text).unwrap();
        assert_eq!(validator.error(&json), None, "{}", path.display());
        seen += 1;
    }
    assert!(seen >= 3);
    let json: serde_json::Value = toml::from_str(BASE).unwrap();
    assert!(validator.is_valid(&json));
    for (from, to) in
        [("repeats = 3", "repaets = 3"), ("convergence = 10", "convergence = -1"), ("node =", "nod =")]
    {
        let json: serde_json::Value = toml::from_str(&BASE.replacen(from, to, 1)).unwrap();
        assert!(!validator.is_valid(&json), "{to}");
    }
}

#[test]
fn a_rubric_finds_a_checker_only_beside_its_workload() {
    let folder = tempfile::tempdir().unwrap();
    let rubric = |command: &str, more: &str| {
        std::fs::write(
            folder.path().join("w.toml"),
            format!("{}[checkers.seats]\ncommand = {command:?}\n", workloads::BASE),
        )
        .unwrap();
        let text = format!(
            "name = 'r'\n[submission]\nnode = 'sh {{{{ dir }}}}/node.sh'\n[[item]]\nworkload = 'w.toml'\nchecks = {{ seats = 1 }}\n{more}"
        );
        std::fs::write(folder.path().join("rubric.toml"), text).unwrap();
        parse::read(&folder.path().join("rubric.toml")).map_err(|problems| problems.to_string())
    };
    std::fs::write(folder.path().join("seats.sh"), "").unwrap();
    assert_eq!(rubric("sh seats.sh", "").unwrap().items[0].checker_files, [folder.path().join("seats.sh")]);
    // The current directory has this file.
    assert!(rubric("sh Cargo.toml", "").unwrap_err().contains("there is no file Cargo.toml"));
    let changed = rubric("sh seats.sh", "set = { 'checkers.seats.command' = 'sh Cargo.toml' }");
    assert!(changed.unwrap_err().contains("in the workload's own file"));
    assert!(rubric("sh seats.sh", "set = { 'checkers.seats.timeout' = '2m' }").is_ok());
}
