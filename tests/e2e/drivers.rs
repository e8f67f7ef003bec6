//! The built-in workloads that test real systems through their drivers: each in its safe setting, and in one that is documented
//! to keep less. They run by name in an empty folder, so their client programs are the built-in ones too.

use serde_json::{Value as Json, json};

use crate::support::{Lab, cases, check};

fn run(workload: &str, more: &[&str]) -> Json {
    let lab = Lab::new("drivers");
    let arguments = [&["--json", "--quiet", "--seed=1"], more].concat();
    let results = lab.start_file(workload.as_ref(), &arguments).wait().json();
    lab.nothing_left();
    results
}

fn passes(workload: &str) {
    let results = run(workload, &[]);
    assert_eq!(results["exit_code"], 0, "{results:#}");
}

/// With the variable `weaker`, the check `name` finds a violation of this kind.
fn is_caught(workload: &str, weaker: &str, name: &str, kind: &str) {
    let results = run(workload, &["--var", weaker]);
    assert_eq!(results["exit_code"], 1, "{results:#}");
    let violations = check(&results, name)["violations"].as_array().unwrap();
    assert!(violations.iter().any(|found| found["kind"] == kind), "no {kind} in {results:#}");
}

/// The run passes, and the check `name`, of a stronger level than the system has, finds an anomaly of this kind.
fn shows(workload: &str, name: &str, kind: &str) {
    let results = run(workload, &[]);
    assert_eq!(results["exit_code"], 0, "{results:#}");
    let violations = check(&results, name)["violations"].as_array().unwrap();
    assert!(violations.iter().any(|found| found["kind"] == kind), "no {kind} in {results:#}");
}

/// With the variable `missing`, the run ends before any node starts, and names the documented command that installs it.
fn names_its_packages(workload: &str, missing: &str) {
    let results = run(workload, &["--var", missing]);
    assert_eq!((&results["exit_code"], &results["verdict"]), (&json!(4), &json!("unknown")), "{results:#}");
    let install = results["failures"][0]["install"].as_str().unwrap_or_else(|| panic!("{results:#}"));
    // A comment for the shell may follow the command.
    let command = install.split('#').next().unwrap().trim_end();
    assert!(include_str!("../../docs/guides/real-systems.md").contains(command), "{command}");
}

cases! {
    #[ignore = "slow tier: needs etcd, Redis and PostgreSQL with their drivers"]
    installed_by_ci {
        postgresql => passes("postgresql/outage"),
        postgresql_loses_what_it_acknowledges_too_early =>
            is_caught("postgresql/outage", "synchronous_commit=off", "durability", "lost-acknowledged"),
        postgresql_serializable => passes("postgresql/serializable"),
        postgresql_repeatable_read_has_write_skew => shows("postgresql/repeatable-read", "serializable", "G2-item"),
        postgresql_read_committed_loses_updates => shows("postgresql/read-committed", "repeatable-read", "lost-update"),
        redis_sentinel => passes("redis/sentinel"),
        redis_sentinel_discards_what_the_old_primary_took => is_caught("redis/sentinel", "wait=0", "set", "lost"),
        redis_reshard => passes("redis/reshard"),
        etcd_cas => passes("etcd/cas"),
        etcd_may_read_what_is_old => is_caught("etcd/cas", "reads=serializable", "linearizability", "not-linearizable"),
        etcd_lock => passes("etcd/lock"),
        etcd_lock_alone_guards_nothing => is_caught("etcd/lock", "guard=none", "fencing", "stale-write"),
    }
}

cases! {
    #[ignore = "slow tier: needs the systems as docs/guides/real-systems.md installs them, so `.ci/slow` leaves it out by default"]
    installed_by_hand {
        patroni => passes("patroni/failover"),
        patroni_discards_what_the_old_primary_took => is_caught("patroni/failover", "synchronous=false", "set", "lost"),
        mongodb => passes("mongodb/failover"),
        mongodb_rolls_back_what_one_member_had => is_caught("mongodb/failover", "w=1", "linearizability", "not-linearizable"),
        rabbitmq_queue => passes("rabbitmq/queue"),
        rabbitmq_queue_loses_what_it_has_not_confirmed => is_caught("rabbitmq/queue", "confirm=pass", "at-least-once", "lost"),
        rabbitmq_stream => passes("rabbitmq/outage"),
        rabbitmq_stream_loses_what_it_has_not_confirmed => is_caught("rabbitmq/outage", "confirm=pass", "log", "lost-acknowledged"),
        vault => passes("vault/chaos"),
        nats => passes("nats/outage"),
        nats_loses_what_is_only_in_memory => is_caught("nats/outage", "storage=memory", "durability", "lost-acknowledged"),
        zookeeper => passes("zookeeper/outage"),
        zookeeper_may_read_what_is_old => is_caught("zookeeper/outage", "first=pass", "linearizability", "not-linearizable"),
        mariadb_repeatable_read_loses_updates => shows("mariadb/repeatable-read", "snapshot-isolation", "lost-update"),
        galera => passes("galera/outage"),
        galera_may_read_what_is_old => is_caught("galera/outage", "sync_wait=0", "linearizability", "not-linearizable"),
    }
}

cases! {
    #[ignore = "slow tier: needs a network for each node"]
    what_is_missing_is_named {
        etcd => names_its_packages("etcd/outage", "etcd=absent"),
        etcd_cas => names_its_packages("etcd/cas", "python=false"),
        etcd_lock => names_its_packages("etcd/lock", "etcd=absent"),
        etcd_watch => names_its_packages("etcd/watch", "etcd=absent"),
        redis => names_its_packages("redis/outage", "redis=absent"),
        redis_sentinel => names_its_packages("redis/sentinel", "python=absent"),
        postgresql => names_its_packages("postgresql/outage", "python=false"),
        patroni => names_its_packages("patroni/failover", "python=false"),
        etcd_members => names_its_packages("etcd/members", "next=absent"),
        mongodb => names_its_packages("mongodb/failover", "mongod=absent"),
        rabbitmq_queue => names_its_packages("rabbitmq/queue", "python=false"),
        rabbitmq_stream => names_its_packages("rabbitmq/outage", "python=false"),
        vault => names_its_packages("vault/chaos", "vault=absent"),
        nats => names_its_packages("nats/outage", "python=false"),
        zookeeper => names_its_packages("zookeeper/outage", "python=false"),
        postgresql_serializable => names_its_packages("postgresql/serializable", "python=false"),
        mariadb => names_its_packages("mariadb/repeatable-read", "python=false"),
        galera => names_its_packages("galera/outage", "python=false"),
    }
}
