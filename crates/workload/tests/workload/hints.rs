//! `[hints]`

use checks::{Mistake, kinds};
use workload::{Overrides, PlainWorkload, Workload};

use super::{BASE, parse};

#[test]
fn a_hint_is_no_template_and_survives_in_the_expanded_workload() {
    let workload = parse(&format!("{BASE}\n[hints]\ndiverged = \"See {{{{ rule }}}} 6.\"\n")).unwrap();
    assert_eq!(workload.hints["diverged"], "See {{ rule }} 6.");
    assert_eq!(parse(&PlainWorkload::of(&workload).to_string()).unwrap().hints, workload.hints);
}

#[test]
fn a_wrong_hint_is_refused_with_its_line() {
    let long = format!("lost = \"{}\"", "x".repeat(601));
    for (line, said) in [
        ("divergd = \"x\"", "did you mean `diverged`?"),
        ("convergence = \"x\"", "`harness explain convergence` lists its kinds"),
        ("diverged = 6", "expected a string"),
        ("diverged = \" \"", "is empty"),
        (&long, "has 601 characters"),
    ] {
        let errors = parse(&format!("{BASE}[hints]\n{line}\n")).unwrap_err().to_string();
        let place = format!("w.toml:{}:", BASE.lines().count() + 2);
        assert!(errors.contains(said) && errors.contains(&place), "{errors}");
    }
}

#[test]
fn the_hints_of_each_course_are_for_its_checks_and_point_to_steps_of_its_starter() {
    let root = crate::root();
    let step = regex::Regex::new(r"TODO ((?:\d|, | and | to )+)").unwrap();
    for folder in ["lab2", "quorum/lab", "pubsub", "pubsub/lab", "broadcast", "broadcast/lab"] {
        let course = folder.trim_end_matches("/lab");
        let starter = std::fs::read_to_string(root.join(format!("src/cli/init/{course}.py"))).unwrap();
        let files = std::fs::read_dir(root.join("workloads").join(folder)).unwrap();
        for file in files.map(|entry| entry.unwrap().path()).filter(|path| path.is_file()) {
            let Workload { hints, checks, .. } = Workload::load(&file, &Overrides::default()).unwrap();
            assert!(!hints.is_empty(), "{}", file.display());
            for (kind, hint) in &hints {
                let is_found = match kinds::of(kind) {
                    Some(kind) => checks.iter().any(|(check, _)| kind.is_reported_by(check)),
                    None => Mistake::ALL.iter().any(|mistake| mistake.name() == kind),
                };
                assert!(is_found, "no check of {} finds {kind}", file.display());
                let steps: String = step.captures_iter(hint).map(|found| found[1].to_owned()).collect();
                let is_marked = |number: char| starter.contains(&format!("TODO {number}"));
                assert!(steps.chars().filter(char::is_ascii_digit).all(is_marked), "{hint}");
            }
        }
    }
}
