//! Manual faults, as JSON in the syntax of a workload's `[[fault]]`: `{"kill": "n2", "for": "4s"}`.

use std::time::Duration;

use serde_json::Value as Json;

use workload::fault::roster::Roster;
use workload::fault::{ScheduledFault, single};

/// A fault of this session.
#[derive(Clone, Debug)]
pub(super) struct ManualFault {
    /// Its number within the run.
    pub id: u64,
    /// Its kind.
    pub f: &'static str,
    /// Request time, since the start of the main phase.
    pub at: Duration,
    pub has_begun: bool,
    /// When it ended; `None`: still active.
    pub ended: Option<Duration>,
    /// Whether it has ended without an effect.
    pub did_nothing: bool,
    /// Such as "kill n2".
    pub label: String,
    /// The affected nodes; empty for a fault on links.
    pub target: Vec<String>,
    /// The fault as it was scheduled, before its roles were resolved.
    pub scheduled: ScheduledFault,
    /// The leader at request time.
    pub leader: Option<String>,
    /// The experiment number. An experiment ends when the cluster settles.
    pub experiment: u32,
}

/// Decodes a request that arrived at `at`. The faults of a test must take effect, as those of a workload.
///
/// # Errors
/// Validation errors.
pub(super) fn decode(
    body: &Json,
    nodes: &Roster,
    (at, seed): (Duration, u64),
    is_of_test: bool,
) -> Result<ScheduledFault, String> {
    let mut table = toml::Table::try_from(body).map_err(|_| {
        "expected a fault as in a workload, such as {\"kill\": \"n2\"} or {\"partition\": [[\"n1\"], [\"n2\", \"n3\"]]}".to_owned()
    })?;
    // Whoever can reach the lab must not be able to run any program as its user.
    if table
        .get("run")
        .and_then(toml::Value::as_table)
        .is_some_and(|run| run.keys().any(|key| key != "name" && key != "node"))
    {
        return Err("the lab runs only the commands of [commands]: {\"run\": {\"name\": \"compact\", \"node\": \"n1\"}}".to_owned());
    }
    // People try faults out, also before they start the load. One that met nothing must not spoil all later verdicts.
    if !is_of_test {
        table.insert("optional".into(), true.into());
    }
    single::decode(table, nodes, at, seed ^ at.as_nanos() as u64)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn decoded(body: Json) -> Result<ScheduledFault, String> {
        let nodes = ["n1", "n2", "n3"].map(str::to_owned);
        decode(&body, &Roster::of(&nodes), (Duration::from_secs(7), 1), false)
    }

    #[test]
    fn a_request_is_a_fault_that_begins_now() {
        let fault = decoded(json!({"kill": "n2", "for": "4s"})).unwrap();
        assert_eq!((fault.label.as_str(), fault.at.as_secs()), ("kill n2", 7));
        assert_eq!(fault.until, Some(Duration::from_secs(11)));
        let fault = decoded(json!({"partition": [["n1"], ["n2", "n3"]]})).unwrap();
        assert_eq!((fault.label.as_str(), fault.until), ("partition n1 | n2 n3", None));
    }

    #[test]
    fn mistakes_are_told_in_sentences() {
        let mistakes: Vec<String> = [
            json!({"kill": "n9"}),
            json!({"kil": "n2"}),
            json!({"kill": "n1", "pause": "n1"}),
            json!({"kill": "n1", "at": "1s"}),
            json!({"delay": {"from": "n1", "by": "soon"}}),
            json!(["kill"]),
        ]
        .into_iter()
        .map(|body| decoded(body).unwrap_err())
        .collect();
        insta::assert_snapshot!(mistakes.join("\n"), @r#"
        `fault.kill` names a node that does not exist: "n9"; did you mean `n1`?
        unknown key `kil` in [[fault]]; did you mean `kill`?
        this [[fault]] names two faults: kill and pause; each fault in a [[fault]] of its own
        `at` is for workloads: this fault begins now
        `fault.delay.by` is "soon"; expected a duration such as "200ms" or "3s"
        expected a fault as in a workload, such as {"kill": "n2"} or {"partition": [["n1"], ["n2", "n3"]]}
        "#);
    }
}
