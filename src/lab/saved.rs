//! Saves a session's manual faults and requests, with their times, as a workload.

use std::time::Duration;

use toml::{Table, Value};

use super::fault::ManualFault;
use super::session::Session;
use crate::document::units::show_duration;
use crate::fault::kinds;
use crate::fault::target::minority;
use crate::workload::{ScheduledRequest, Workload};

/// How long the load runs before the first fault or request, and after the last one.
const MARGIN: Duration = Duration::from_secs(1);

/// The workload that repeats a session: `all` of it, or the last experiment in which something was changed.
///
/// Intervals between faults and requests are kept. The load runs throughout, at the last rate. A target that was
/// leader is saved as `leader`, as another node may lead in the next run.
pub(super) fn workload(workload: &Workload, session: &Session, all: bool) -> String {
    let (mut faults, mut requests, now) = (session.faults(), session.requests(), session.elapsed());
    // Reads after a check only observe the previous experiment's state.
    let writes = requests.iter().filter(|typed| !typed.scheduled.request.value.is_nil());
    let last = faults.iter().map(|fault| fault.experiment).chain(writes.map(|typed| typed.experiment)).max();
    faults.retain(|fault| all || Some(fault.experiment) == last);
    requests.retain(|typed| all || Some(typed.experiment) == last);

    let asked = || requests.iter().map(|typed| typed.scheduled.at);
    let first = faults.iter().map(|fault| fault.at).chain(asked()).min().unwrap_or(now);
    let last = faults.iter().map(|fault| fault.ended.unwrap_or(now)).chain(asked()).max();
    let origin = first.saturating_sub(MARGIN);
    let mut document = without_schedule(workload);
    if let (Some(last), Some(Value::Table(load))) = (last, document.get_mut("load")) {
        load.insert("duration".to_owned(), shown(last - origin + MARGIN));
        load.insert("rate".to_owned(), session.load().rate.into());
    }
    let document = toml::to_string_pretty(&document).unwrap_or_else(|error| format!("# {error}\n"));
    let faults = faults.iter().map(|fault| table(fault, origin, &workload.cluster.nodes));
    let schedule: String =
        faults.chain(requests.iter().map(|typed| request(&typed.scheduled, origin))).collect();
    format!(
        "# Saved by `harness lab`: the faults and requests of the session, at the same times.\n\n{document}{schedule}"
    )
}

/// The workload without its faults and requests: a session has only manual ones.
pub(super) fn without_schedule(workload: &Workload) -> Table {
    // It was written by `toml`.
    let mut document: Table = workload.resolved.parse().unwrap_or_default();
    document.retain(|key, _| !matches!(key, "chaos" | "fault" | "request"));
    document
}

/// The request as a `[[request]]`.
fn request(ScheduledRequest { at, node, request }: &ScheduledRequest, origin: Duration) -> String {
    let mut table = Table::from_iter([("at".to_owned(), shown(*at - origin))]);
    let value = if request.value.is_nil() { String::new() } else { request.value.plain() };
    for (key, text) in [("node", &**node), ("f", request.op.name), ("key", &request.key), ("value", &value)] {
        table.extend((!text.is_empty()).then(|| (key.to_owned(), text.into())));
    }
    format!("\n[[request]]\n{table}")
}

fn shown(time: Duration) -> Value {
    show_duration(Duration::from_millis(time.as_millis() as u64)).into()
}

/// The fault as a `[[fault]]`, with its value on one line.
fn table(fault: &ManualFault, origin: Duration, nodes: &[String]) -> String {
    // A restart ends when its process has ended, however long that takes.
    let ends_by_itself = kinds::find(fault.f).is_some_and(|kind| kind.absent_for.is_some());
    let lasted = fault.ended.filter(|_| !ends_by_itself).map(|ended| ended - fault.at);
    let lasts = lasted.map(|lasted| format!("for = {}\n", shown(lasted.max(Duration::from_millis(1)))));
    let value = match &fault.leader {
        Some(leader) => with_role(&fault.value, leader, nodes),
        None => fault.value.clone(),
    };
    format!(
        "\n[[fault]]\nat = {}\n{}{} = {value}\n",
        shown(fault.at - origin),
        lasts.unwrap_or_default(),
        fault.f
    )
}

/// Replaces the leader's name by its role.
fn with_role(value: &Value, leader: &str, nodes: &[String]) -> Value {
    let is_leader = |value: &Value| value.as_str() == Some(leader);
    match value {
        value if is_leader(value) => "leader".into(),
        Value::Array(items) => {
            match items.iter().filter_map(Value::as_array).find(|group| group.iter().any(is_leader)) {
                // Groups of a partition.
                Some(group) if items.len() == 2 => {
                    let others = items.iter().filter_map(Value::as_array).map(Vec::len).sum::<usize>();
                    let mut isolated = Table::from_iter([("isolate".to_owned(), "leader".into())]);
                    if others < nodes.len() || group.len() != 1 && group.len() != minority(nodes.len()) {
                        return value.clone();
                    }
                    if group.len() > 1 {
                        isolated.insert("with".to_owned(), "minority".into());
                    }
                    isolated.into()
                }
                _ => value.clone(),
            }
        }
        Value::Table(table) => {
            let role = |(key, value): (&String, &Value)| (key.clone(), with_role(value, leader, nodes));
            table.iter().map(role).collect::<Table>().into()
        }
        _ => value.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_leader_is_named_by_its_role() {
        let nodes = ["n1", "n2", "n3", "n4", "n5"].map(str::to_owned);
        let saved = |value: &str| {
            let table: Table = format!("value = {value}").parse().unwrap();
            with_role(&table["value"], "n1", &nodes).to_string()
        };
        assert_eq!(saved("'n1'"), "\"leader\"");
        assert_eq!(saved("'n2'"), "\"n2\"");
        assert_eq!(saved("{ from = 'n1', to = 'n2' }"), "{ from = \"leader\", to = \"n2\" }");
        assert_eq!(saved("[['n1'], ['n2', 'n3', 'n4', 'n5']]"), "{ isolate = \"leader\" }");
        assert_eq!(
            saved("[['n2', 'n1'], ['n3', 'n4', 'n5']]"),
            "{ isolate = \"leader\", with = \"minority\" }"
        );
        // Neither is expressible with roles.
        for groups in ["[[\"n1\", \"n2\", \"n3\"], [\"n4\", \"n5\"]]", "[[\"n1\"], [\"n2\"]]"] {
            assert_eq!(saved(groups), groups);
        }
    }
}
