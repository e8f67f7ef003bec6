//! Tests of grading a class with a fake harness: which units are run again, alone or concurrently, and which
//! results are kept.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::sync::atomic::{AtomicUsize, Ordering};

use serde_json::Value as Json;

use super::*;
use crate::discover;
use crate::parse;
use crate::record::Mark;
use crate::{CheckPoints, Rubric};
use cluster::sandbox::Isolation;
use runner::host::HostWatch;

const RUBRIC: &str = r#"
name = "small"
[submission]
node = "{{ harness }} {{ dir }}"
[[item]]
name = "one"
workload = "workloads/outage.toml"
checks = { convergence = 1 }
[[item]]
name = "two"
workload = "workloads/lab2/outage.toml"
checks = { convergence = 1 }
"#;

/// A fake `harness run`: logs its start and end, and sources the submission's file `behaviour`, which can
/// depend on the number of the attempt.
const PLAY: &str = r#"#!/bin/sh
dir=; results=
while [ $# -gt 0 ]; do
    case $1 in
        cluster.copy=*) dir=${1#cluster.copy=?}; dir=${dir%?} ;;
        --results) results=$2; shift ;;
    esac
    shift
done
log=LOG
folder=$(dirname "$results")
name=$(basename "$(dirname "$(dirname "$folder")")")-$(basename "$folder")
echo "begin $name" >> "$log"
count=$(grep -c "^begin $name\$" "$log")
verdict=valid; failures='[]'; asked=9
. "$dir/behaviour"
cat <<END
{"schema":1,"workload":"w","seed":1,"verdict":"valid","exit_code":0,"started":"","duration_ms":1,
 "checks":[{"name":"convergence","mode":"required","verdict":"$verdict","evidence":{},"violations":[],"violations_total":1,"excused":0}],
 "faults":[],"nodes":[],"load":{"asked_rate":1,"achieved_rate":1,"ok":$asked,"fail":0,"info":0},"failures":$failures}
END
echo "end $name" >> "$log"
"#;

struct Lab {
    root: tempfile::TempDir,
    rubric: Rubric,
    fresh: bool,
}

/// The results, and how many units already had one at the start.
struct Done {
    units: Vec<UnitRecord>,
    kept: usize,
    /// Why earlier results were superseded.
    why: Vec<String>,
}

impl Done {
    fn undecided(&self) -> usize {
        self.units.iter().filter(|unit| unit.checks[0].mark == Mark::Undecided).count()
    }
}

impl Lab {
    fn new(submissions: &[(&str, &str)]) -> Self {
        let root = tempfile::tempdir().unwrap();
        let here = env!("CARGO_MANIFEST_DIR");
        let text = RUBRIC.replace("workloads/", &format!("{here}/workloads/"));
        let path = root.path().join("rubric.toml");
        fs::write(&path, text).unwrap();
        let rubric = parse::read(&path).unwrap_or_else(|error| panic!("{error}"));
        for (name, behaviour) in submissions {
            let folder = root.path().join("class").join(name);
            fs::create_dir_all(&folder).unwrap();
            fs::write(folder.join("behaviour"), behaviour).unwrap();
        }
        let log = root.path().join("log");
        fs::write(&log, "").unwrap();
        let program = root.path().join("play");
        fs::write(&program, PLAY.replace("LOG", &log.display().to_string())).unwrap();
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
        fs::create_dir(root.path().join("out")).unwrap();
        Lab { root, rubric, fresh: false }
    }

    fn grade(&self, jobs: usize, stop: &(dyn Fn() -> bool + Sync)) -> Done {
        let out = self.root.path().join("out");
        let kept = AtomicUsize::new(0);
        let why = Mutex::new(Vec::new());
        let grading = Grading {
            unchanged: None,
            rubric: &self.rubric,
            rubric_text: Some(RUBRIC),
            fresh: self.fresh,
            part: ClassPart { which: 1, of: 1, submissions: Vec::new() },
            submissions: &discover::discover(&self.root.path().join("class"), &[]).unwrap(),
            out: &out,
            jobs,
            by_load: false,
            own_network: false,
            isolation: "none",
            build_isolation: BuildIsolation {
                isolation: &Isolation::default(),
                hidden: &[],
                own_network: false,
            },
            harness: &self.root.path().join("play"),
            // Other tests keep this machine busy, which must not have runs repeated.
            host: &HostWatch::default(),
            stop,
            tell: &|event| match event {
                Event::Counted(known, _) => kept.store(*known, Ordering::Relaxed),
                Event::Regrade(superseded) => why.lock().clone_from(&superseded.why),
                _ => {}
            },
        };
        grade(&grading).unwrap_or_else(|error| panic!("{error}"));
        let known = KnownResults::read(&out.join(crate::journal::JOURNAL)).unwrap();
        let units = known.units.into_values().collect();
        Done { units, kept: kept.into_inner(), why: why.into_inner() }
    }

    /// The content of a file of the output folder.
    fn stored(&self, path: &str) -> String {
        fs::read_to_string(self.root.path().join("out").join(path))
            .unwrap_or_else(|error| panic!("{path}: {error}"))
    }

    fn log(&self) -> Vec<String> {
        let text = fs::read_to_string(self.root.path().join("log")).unwrap();
        text.lines().map(str::to_owned).collect()
    }

    /// How often a run was started.
    fn begun(&self, name: &str) -> usize {
        self.log().iter().filter(|line| **line == format!("begin {name}")).count()
    }
}

fn attempts(done: &Done, submission: &str, item: &str) -> (u32, Mark) {
    let is = |unit: &&UnitRecord| unit.unit.submission == submission && unit.unit.item == item;
    let unit = done.units.iter().find(is).unwrap_or_else(|| panic!("no {submission} {item}"));
    (unit.attempts, unit.checks[0].mark)
}

/// Another run may have disturbed it.
const NEVER_READY: &str = r#"asked=0; failures='[{"what":"A was never ready","node":"A"}]'"#;

#[test]
fn runs_that_others_may_have_disturbed_are_repeated_alone() {
    let once = format!("[ $count -gt 1 ] || {{ {NEVER_READY}; }}");
    // These take long enough to overlap with a repeated run, if that were allowed.
    let slow = "sleep 0.2";
    let lab = Lab::new(&[("ada", &once), ("bob", NEVER_READY), ("cy", slow), ("dee", slow)]);
    let done = lab.grade(3, &|| false);
    assert_eq!(attempts(&done, "ada", "one"), (2, Mark::Passed));
    assert_eq!(attempts(&done, "bob", "one"), (2, Mark::Failed));
    // Bob did not start even alone, so his other runs stand.
    assert_eq!(
        (attempts(&done, "ada", "two"), attempts(&done, "bob", "two")),
        ((2, Mark::Passed), (1, Mark::Failed))
    );
    assert_eq!(attempts(&done, "cy", "two"), (1, Mark::Passed));
    assert_eq!((done.undecided(), done.units.len(), done.kept), (0, 8, 0));
    assert!(lab.stored("submissions/ada/runs/one-1.earlier-1/run.json").contains("never ready"));
    // While a unit is repeated, nothing else starts or ends.
    let log = lab.log();
    let mut seen: Vec<&str> = Vec::new();
    for (at, line) in log.iter().enumerate() {
        let name = line.split_once(' ').unwrap().1;
        if line.starts_with("begin") && seen.contains(&name) {
            assert_eq!(log.get(at + 1), Some(&format!("end {name}")), "{log:?}");
        }
        seen.push(name);
    }
}

/// Otherwise a submission could choose which of its runs count.
#[test]
fn undecided_runs_are_not_repeated_unless_the_harness_failed() {
    let lab = Lab::new(&[
        ("ada", "[ $count -gt 1 ] || verdict=unknown"),
        ("eve", "[ $count -gt 1 ] || kill -9 $$"),
    ]);
    let done = lab.grade(1, &|| false);
    assert_eq!(attempts(&done, "ada", "one"), (1, Mark::Undecided));
    assert_eq!(attempts(&done, "eve", "two"), (1, Mark::Undecided));
    let done = lab.grade(1, &|| false);
    assert_eq!((done.kept, done.undecided()), (2, 2));
    assert_eq!((lab.begun("ada-one-1"), lab.begun("eve-one-1")), (1, 2));
}

#[test]
fn a_run_without_results_says_nothing_of_its_isolation() {
    let done = Lab::new(&[("eve", "kill -9 $$")]).grade(1, &|| false);
    assert!(
        done.units.len() == 2 && done.units.iter().all(|unit| unit.isolation.is_empty()),
        "{:?}",
        done.units
    );
}

/// A node that fills the disk must not end the grading of the others.
#[test]
fn a_step_is_repeated_while_the_disk_is_full() {
    let tries = AtomicUsize::new(0);
    let step = || match tries.fetch_add(1, Ordering::Relaxed) {
        0 => Err(io::Error::from(io::ErrorKind::StorageFull).into()),
        _ => Err(GradeError::Node("something else".into())),
    };
    let ended = with_room(&|| false, step).map(|()| "done");
    assert!(matches!(ended, Err(GradeError::Node(_))) && tries.into_inner() == 2);
}

#[test]
fn a_changed_submission_is_graded_again() {
    let lab = Lab::new(&[("ada", ""), ("bob", "")]);
    assert_eq!(lab.grade(1, &|| false).kept, 0);
    fs::write(lab.root.path().join("class/ada/behaviour"), "verdict=invalid").unwrap();
    fs::create_dir(lab.root.path().join("class/cy")).unwrap();
    fs::write(lab.root.path().join("class/cy/behaviour"), "").unwrap();
    let done = lab.grade(1, &|| false);
    assert_eq!(done.kept, 2);
    assert_eq!(attempts(&done, "ada", "one"), (1, Mark::Failed));
    assert_eq!(attempts(&done, "bob", "one"), (1, Mark::Passed));
    assert_eq!((lab.begun("ada-one-1"), lab.begun("bob-one-1"), lab.begun("cy-one-1")), (2, 1, 1));
    assert_eq!(done.why, ["the files of a submission have changed: ada"]);
    let run = "submissions/ada/runs/one-1/run.json";
    assert!(
        lab.stored(run).contains("invalid")
            && !lab.stored(&format!("superseded/1/{run}")).contains("invalid")
    );
    assert_eq!(lab.stored("superseded/1/submissions/ada/work/code/behaviour"), "");
    assert!(lab.stored("superseded/1/grades.csv").contains("ada,2,2,no"));
    assert!(lab.stored("superseded/1/submissions/ada/feedback.md").contains("2 of 2 points"));
    assert!(lab.grade(1, &|| false).why.is_empty());
}

#[test]
fn a_regrade_names_the_item_that_changed_and_keeps_its_runs() {
    let mut lab = Lab::new(&[("ada", "")]);
    lab.grade(1, &|| false);
    lab.rubric.items[1].set.push("load.rate=7".to_owned());
    let done = lab.grade(1, &|| false);
    assert_eq!(done.why, ["the seed, or the workload or settings of an item have changed: two"]);
    assert_eq!((lab.begun("ada-one-1"), lab.begun("ada-two-1")), (1, 2));
    assert!(lab.stored("superseded/1/submissions/ada/runs/two-1/run.json").contains("valid"));
    let journal = lab.stored("grading.jsonl");
    lab.fresh = true;
    let done = lab.grade(1, &|| false);
    assert_eq!((done.kept, done.why), (0, vec!["--fresh was given".to_owned()]));
    assert_eq!(lab.stored("superseded/2/grading.jsonl"), journal);
    assert!(lab.stored("superseded/2/submissions/ada/runs/one-1/run.json").contains("valid"));
    assert!(!lab.stored("grading.jsonl").contains("superseded"));
}

#[test]
fn an_interrupted_unit_has_no_result() {
    let lab = Lab::new(&[("ada", ""), ("bob", "exec sleep 300")]);
    let looks = AtomicUsize::new(0);
    let bob_runs = || lab.begun("bob-one-1") == 1 && looks.fetch_add(1, Ordering::Relaxed) > 0;
    let done = lab.grade(1, &bob_runs);
    assert_eq!(Vec::from_iter(done.units.iter().map(|it| it.unit.submission.as_str())), ["ada", "ada"]);
    assert_eq!((lab.begun("bob-one-1"), lab.begun("bob-two-1"), done.undecided()), (1, 0, 0));
}

#[test]
fn repeats_that_cannot_change_the_points_are_not_run() {
    let mut lab = Lab::new(&[("ada", "verdict=invalid"), ("bob", "")]);
    lab.rubric.items.iter_mut().for_each(|item| item.repeats = 2);
    lab.rubric.items[0].credit = Credit::AllOrNothing;
    for _ in 0..2 {
        lab.grade(4, &|| false);
        assert_eq!(
            ["ada-one-1", "ada-one-2", "ada-two-2", "bob-one-2"].map(|run| lab.begun(run)),
            [1, 0, 1, 1]
        );
        assert!(lab.stored("grades.csv").contains("ada,0,2,no,0,0\r\nbob,2,2,no"));
    }
}

/// Whether everything in `old` is also in `new`, which may have more fields.
fn is_within(old: &Json, new: &Json) -> bool {
    match (old, new) {
        (Json::Object(old), _) => {
            old.iter().all(|(key, old)| new.get(key).is_some_and(|new| is_within(old, new)))
        }
        (Json::Array(old), Json::Array(new)) => {
            old.len() == new.len() && old.iter().zip(new).all(|(old, new)| is_within(old, new))
        }
        _ => old == new,
    }
}

/// Version 0.1.0 wrote two forms: the later one also has `blame` and `not_run`.
#[test]
fn gradings_of_the_first_version_are_read_whole_and_kept_by_a_regrade() {
    for form in ["without-blame", "with-blame"] {
        let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/class/stored").join(form);
        let read = |file: &str| fs::read_to_string(stored.join(file)).unwrap();
        for line in read(journal::JOURNAL).lines() {
            let record: JournalLine = serde_json::from_str(line).unwrap();
            assert!(
                is_within(&serde_json::from_str(line).unwrap(), &serde_json::to_value(record).unwrap()),
                "{line}"
            );
        }
        let mut lab = Lab::new(&[("ann", ""), ("bob", ""), ("max", "")]);
        let mut rubric = Rubric { name: "Small".to_owned(), ..lab.rubric.clone() };
        rubric.items.truncate(1);
        rubric.items[0].name = "short".to_owned();
        rubric.items[0].checks = vec![CheckPoints { check: "read-your-writes".to_owned(), points: 10.0 }];
        let known = KnownResults::read(&stored.join(journal::JOURNAL)).unwrap();
        let grades =
            outputs::json(&rubric, &score(&rubric, &known.part.clone().unwrap().submissions, &known));
        let [old, new] =
            [read("grades.json"), grades].map(|text| serde_json::from_str::<Json>(&text).unwrap());
        assert!(is_within(&old, &new), "{new}");

        let out = lab.root.path().join("out");
        let run = "submissions/bob/runs/short-1/run.json";
        fs::create_dir_all(out.join(run).parent().unwrap()).unwrap();
        fs::write(out.join(run), "evidence").unwrap();
        for file in [journal::JOURNAL, "grades.json"] {
            fs::write(out.join(file), read(file)).unwrap();
        }
        lab.rubric.items[0].name = "short".to_owned();
        let done = lab.grade(1, &|| false);
        let version = crate::plan::VERSION;
        assert_eq!(done.why, [format!("the results are from harness 0.1.0, and this is {version}")]);
        // This includes the submission that the first version refused.
        assert_eq!((done.kept, done.units.len()), (0, 6));
        assert_eq!(lab.stored(&format!("superseded/1/{run}")), "evidence");
        assert_eq!(lab.stored("superseded/1/grades.json"), read("grades.json"));
        assert!(lab.stored(journal::JOURNAL).starts_with(&read(journal::JOURNAL)));
    }
}
