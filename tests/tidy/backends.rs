//! Only the backends know where nodes run.

use regex::Regex;

use crate::{report, sources};

#[test]
fn only_the_backends_and_their_choice_know_where_nodes_run() {
    let asks = Regex::new(r"cluster\.(at|hosts)\b|\b(ran_already|EXTERNAL|HOSTS)\b|\bremote::|\blaunch_on\b")
        .unwrap();
    let may_ask = [
        "crates/run/src/backend/",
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
