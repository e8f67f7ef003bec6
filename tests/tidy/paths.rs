//! The paths under `harness::` stay as they are, whichever crate holds their items.

use std::any::type_name;

use regex::Regex;

use crate::{report, sources};

/// Each path must compile, and lead to the crate that ARCHITECTURE.md names for it.
#[test]
fn the_released_paths_lead_to_their_crates() {
    for (name, holder) in [
        (type_name::<harness::check::CheckMode>(), "checks"),
        (type_name::<harness::client::Protocol>(), "clients"),
        (type_name::<harness::cluster::Cluster>(), "cluster"),
        (type_name::<harness::cluster::LogLine>(), "cluster"),
        (type_name::<harness::document::Problems>(), "config"),
        (type_name::<harness::fault::ScheduledFault>(), "workload"),
        (type_name::<harness::history::History>(), "histories"),
        (type_name::<harness::load::LoadSpec>(), "clients"),
        (type_name::<harness::loads::Load>(), "loads"),
        (type_name::<harness::machine::Machine>(), "network"),
        (type_name::<harness::network::Network>(), "network"),
        (type_name::<harness::node::lww::Options>(), "nodes"),
        (type_name::<harness::report::Results>(), "reports"),
        (type_name::<harness::sandbox::Limits>(), "cluster"),
        (type_name::<harness::seed::Rng>(), "histories"),
        (type_name::<harness::traffic::Passage>(), "clients"),
        (type_name::<harness::workload::Workload>(), "workload"),
    ] {
        assert_eq!(name.split("::").next(), Some(holder), "{name}");
    }
}

#[test]
fn the_harness_imports_each_crate_by_its_own_name() {
    let released = "check|client|cluster|document|fault|history|images|loads?|machine|network|node|report|sandbox|seed|traffic|workload";
    let indirect = Regex::new(&format!(r"\bcrate::({released})\b")).unwrap();
    let mut problems = Vec::new();
    for source in sources().iter().filter(|source| source.path.starts_with("src/")) {
        let lines = source.lines(false).filter(|(_, code)| indirect.is_match(code));
        problems.extend(lines.map(|(line, code)| format!("{}:{line}: {code}", source.path)));
    }
    report("src/ names a crate in one way, by its name in Cargo.toml:", problems);
}

#[test]
fn only_the_backends_and_their_choice_know_where_nodes_run() {
    let asks = Regex::new(r"cluster\.(at|hosts)\b|\b(ran_already|EXTERNAL|HOSTS)\b|\bremote::|\blaunch_on\b")
        .unwrap();
    let may_ask = [
        "src/run/backend/",
        "crates/cluster/src/remote/",
        "crates/cluster/src/handle.rs",
        "src/cli/agent.rs",
        // The table, and the keys and flags that choose from it.
        "crates/checks/src/offer.rs",
        "crates/workload/src/backend.rs",
        "crates/workload/src/sections/hosts.rs",
        "src/cli/needs.rs",
        "src/cli/overrides.rs",
        // The choice as stored files spell it.
        "crates/checks/src/run.rs",
    ];
    let is_stored = Regex::new(r"ran_already(:| =) ").unwrap();
    let mut problems = Vec::new();
    for source in sources().iter().filter(|source| !may_ask.iter().any(|path| source.path.starts_with(path)))
    {
        let lines = source.lines(false).filter(|(_, code)| asks.is_match(code) && !is_stored.is_match(code));
        problems.extend(lines.map(|(line, code)| format!("{}:{line}: {code}", source.path)));
    }
    report("ask the `Backend`, or whether the run's `Offer` has a capability:", problems);
}
