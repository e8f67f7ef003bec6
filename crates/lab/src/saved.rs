//! Saves a session's manual faults and requests, with their times, as a workload.

use std::time::Duration;

use toml::{Table, Value};

use super::fault::ManualFault;
use super::session::Session;
use config::units::show_duration;
use histories::history::Maintenance;
use workload::fault::target::minority;
use workload::fault::{ScheduledFault, kinds};
use workload::{PlainWorkload, ScheduledRequest, Workload};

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
    let mut plain = PlainWorkload::of(workload);
    if let Some(last) = last {
        plain.set_load("duration", show_duration(whole_ms(last - origin + MARGIN)));
        plain.set_load("rate", session.load().rate);
    }
    plain.faults = faults.iter().map(|fault| scheduled(fault, origin, &workload.roster)).collect();
    let moved =
        |typed: &ScheduledRequest| ScheduledRequest { at: whole_ms(typed.at - origin), ..typed.clone() };
    plain.requests = requests.iter().map(|typed| moved(&typed.scheduled)).collect();
    format!("# Saved by `harness lab`: the faults and requests of the session, at the same times.\n\n{plain}")
}

fn whole_ms(time: Duration) -> Duration {
    Duration::from_millis(time.as_millis() as u64)
}

/// The fault as it took place, in a run whose load begins at `origin`.
fn scheduled(fault: &ManualFault, origin: Duration, nodes: &[String]) -> ScheduledFault {
    // A restart ends when its process has ended, however long that takes.
    let ends_by_itself = kinds::find(fault.f).is_some_and(|kind| kind.absent_for.is_some());
    let ended = if ends_by_itself { fault.scheduled.until } else { fault.ended };
    let at = whole_ms(fault.at - origin);
    let until = ended.map(|ended| at + whole_ms(ended - fault.at));
    let label = fault.label.clone();
    // A join or a leave that was refused here must not make the file invalid.
    let drawn = Maintenance::of(fault.f).is_some_and(Maintenance::changes_members);
    let mut saved = ScheduledFault { at, until, label, drawn, ..fault.scheduled.clone() };
    if let Some(leader) = &fault.leader {
        saved.written.value = with_role(&saved.written.value, leader, nodes);
    }
    saved
}

/// Replaces the leader's name by its role.
fn with_role(value: &Value, leader: &str, nodes: &[String]) -> Value {
    let is_leader = |value: &Value| value.as_str() == Some(leader);
    // Roles can name the leader's side of a partition only if it is alone, or a largest minority.
    let isolated = |side: &Value| {
        let size = side.as_array().filter(|side| side.iter().any(is_leader))?.len();
        let mut table = Table::from_iter([("isolate".to_owned(), "leader".into())]);
        table.extend((size > 1).then(|| ("with".to_owned(), "minority".into())));
        (size == 1 || size == minority(nodes.len())).then_some(Value::Table(table))
    };
    let named = match value {
        value if is_leader(value) => Some("leader".into()),
        Value::Array(groups) if groups.len() == 2 => {
            let members: usize = groups.iter().filter_map(Value::as_array).map(Vec::len).sum();
            groups.iter().find_map(isolated).filter(|_| members == nodes.len())
        }
        Value::Table(table) => table.get("isolate").and_then(isolated).or_else(|| {
            let role = |(key, value): (&String, &Value)| (key.clone(), with_role(value, leader, nodes));
            Some(table.iter().map(role).collect::<Table>().into())
        }),
        _ => None,
    };
    named.unwrap_or_else(|| value.clone())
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
        assert_eq!(saved("{ isolate = ['n1', 'n4'] }"), "{ isolate = \"leader\", with = \"minority\" }");
        // Neither is expressible with roles.
        for groups in ["[[\"n1\", \"n2\", \"n3\"], [\"n4\", \"n5\"]]", "[[\"n1\"], [\"n2\"]]"] {
            assert_eq!(saved(groups), groups);
        }
    }
}
