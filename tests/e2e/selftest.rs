//! `harness selftest`, run to its verdict: every bundled bug is found and explained, and no correct node is blamed.
//!
//! The cases are dealt out to shards, which nextest runs side by side in simulated time. A new case joins by itself.

use harness::cli::selftest::{CASES, Case};

use crate::support::Lab;

/// The first case of each bug, a quick one if it has any, and every fourth quick one of the correct nodes. `.ci/soak` runs all.
fn cases() -> Vec<&'static Case> {
    let stands_for_its_bug = |case: &Case| {
        let same = CASES.iter().filter(|other| (other.system(), other.bug) == (case.system(), case.bug));
        same.min_by_key(|other| other.is_long()).is_some_and(|first| first.workload == case.workload)
    };
    let correct =
        CASES.iter().filter(|case| case.bug.is_none() && !case.is_long() && !stands_for_its_bug(case));
    CASES.iter().filter(|case| stands_for_its_bug(case)).chain(correct.step_by(4)).collect()
}

/// Runs one case. If it does not come out as it should, returns what the self-test said and why the run ended as it did.
fn failure(case: &Case, time: Option<&str>) -> Option<String> {
    let lab = Lab::new("selftest");
    let bug = case.bug.unwrap_or("correct");
    let mut command = lab.command();
    command.args([
        "selftest",
        "--json",
        "--system",
        case.system(),
        "--bug",
        bug,
        "--workload",
        case.workload,
    ]);
    command.args(time);
    let ended = lab.start_command(command).wait();
    lab.nothing_left();
    if ended.status.success() {
        let rows = &ended.json()["rows"];
        assert_eq!((&rows[0]["runs"], &rows[0]["found"]), (&1.into(), &u64::from(case.bug.is_some()).into()));
        return None;
    }
    // The run's folder is removed with the lab, so the log of the test gets its report.
    let runs = std::fs::read_dir(lab.results().join("selftest").join(bug)).into_iter().flatten();
    let reports = runs.map(|run| {
        let output = lab.command().arg("check").arg(run.unwrap().path().join("latest")).output().unwrap();
        String::from_utf8_lossy(&output.stdout).into_owned()
    });
    Some(ended.stderr + &reports.collect::<String>())
}

fn passes(shard: &str) {
    let index = SHARDS.iter().position(|name| *name == shard).unwrap();
    let own: Vec<&Case> = cases().into_iter().skip(index).step_by(SHARDS.len()).collect();
    assert!(!own.is_empty(), "there are more shards than cases");
    let failures: Vec<String> =
        own.into_iter().filter_map(|case| failure(case, Some("--simulate"))).collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

macro_rules! shards {
    ($($name:ident)+) => {
        const SHARDS: &[&str] = &[$(stringify!($name)),+];

        mod simulated {
            $(#[test]
            #[ignore = "slow tier: runs the bundled systems for about a minute"]
            fn $name() {
                super::passes(stringify!($name));
            })+
        }
    };
}

#[test]
#[ignore = "slow tier: runs the bundled systems for about two minutes"]
fn a_correct_and_a_wrong_node_of_each_system_in_real_time() {
    let mut seen = std::collections::BTreeSet::new();
    let firsts = cases().into_iter().filter(|case| seen.insert((case.system(), case.bug.is_some())));
    assert_eq!(Vec::from_iter(firsts.filter_map(|case| failure(case, None))), [""; 0]);
}

shards! {
    s01 s02 s03 s04 s05 s06 s07 s08 s09 s10 s11 s12 s13 s14 s15 s16 s17 s18 s19 s20 s21 s22 s23 s24
    s25 s26 s27 s28 s29 s30 s31 s32 s33 s34 s35 s36 s37 s38 s39 s40 s41 s42 s43 s44 s45 s46 s47 s48
}

/// That `CASES` has every bundled bug is tested beside it.
#[test]
fn the_shards_have_a_case_for_every_bug() {
    let run = cases();
    for case in CASES.iter() {
        let is_run = run.iter().any(|other| (other.system(), other.bug) == (case.system(), case.bug));
        assert!(is_run, "{case:?}");
    }
}
