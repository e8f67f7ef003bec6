//! Workloads of docs/background/bugs.md, most with systems that CI installs: each finds its bug, and
//! passes without it.

use std::path::Path;

use serde_json::Value as Json;

use crate::common::require;
use crate::support::{Lab, cases, check};

/// Runs a built-in workload by its name, in an empty folder.
fn run(program: &str, workload: &str, more: &[&str], code: i32) -> Json {
    require(program);
    let lab = Lab::new("known");
    let arguments = [&["--json", "--quiet", "--seed=1"], more].concat();
    let ended = lab.start_file(Path::new(workload), &arguments).wait();
    lab.nothing_left();
    ended.expect_code(code).json()
}

fn passes(program: &str, workload: &str, more: &[&str]) {
    run(program, workload, more, 0);
}

/// The check `name` must find a violation of this kind.
fn finds(program: &str, workload: &str, more: &[&str], (name, kind): (&str, &str)) {
    let results = run(program, workload, more, 1);
    let violations = check(&results, name)["violations"].as_array().unwrap();
    assert!(violations.iter().any(|found| found["kind"] == kind), "no {kind} in {results:#}");
}

const LOST: (&str, &str) = ("durability", "lost-acknowledged");

cases! {
    #[ignore = "slow tier: needs etcd, Redis and Python"]
    published {
        sqlite_loses_its_last_commit => finds("/usr/bin/python3", "known/sqlite-journal", &[], LOST),
        sqlite_with_extra_keeps_it => passes("/usr/bin/python3", "known/sqlite-journal", &["--var=synchronous=EXTRA"]),
        redis_grants_a_lock_twice => finds("redis-server", "known/redis-lock", &[], ("lock", "two-holders")),
        redis_with_a_long_lease_does_not => passes("redis-server", "known/redis-lock", &["--var=lease=3600"]),
        a_fixed_etcd_syncs_first => passes("etcd", "known/etcd-early-ack", &["--var=etcd=etcd"]),
    }
}

cases! {
    #[ignore = "slow tier: needs PySyncObj as its workload installs it, so `.ci/slow` leaves it out by default"]
    installed_by_hand {
        pysyncobj_loses_writes_to_a_snapshot => finds("/usr/bin/python3", "known/pysyncobj-snapshot", &[], ("set", "lost")),
        pysyncobj_without_a_snapshot_keeps_them => passes("/usr/bin/python3", "known/pysyncobj-snapshot", &["--var=compact=5000"]),
    }
}

cases! {
    #[ignore = "slow tier: needs Redis and PostgreSQL"]
    twenty_power_losses {
        redis => passes("redis-server", "redis/power-loss", &[]),
        redis_that_syncs_each_second => finds("redis-server", "redis/power-loss", &["--var=appendfsync=everysec"], LOST),
        postgresql => passes("psql", "postgresql/power-loss", &[]),
    }
}
