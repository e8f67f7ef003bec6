//! Who is a member according to the schedule. A run may differ, as the system can refuse a change and a role can be any node.

use std::time::Duration;

use super::roster::Roster;
use super::{Demand, ScheduledFault, Work};

/// The members that the faults of `schedule` up to `at` leave, in the workload's order.
pub(super) fn planned(roster: &Roster, schedule: &[ScheduledFault], at: Duration) -> Vec<String> {
    let mut due: Vec<&ScheduledFault> =
        schedule.iter().filter(|fault| fault.at <= at && changes(fault).next().is_some()).collect();
    due.sort_by_key(|fault| fault.at);
    let mut members = roster.first_members();
    for fault in due {
        // The nemesis refuses a leave of too many.
        for (node, joins) in changes(fault).filter(|(node, _)| roster.contains(node)) {
            if joins || members.len() > roster.least_members(fault.drawn) {
                members.retain(|member| member != node);
                members.extend(joins.then(|| node.clone()));
            }
        }
    }
    roster.replicas().iter().filter(|node| members.contains(node)).cloned().collect()
}

/// Each node that `fault` makes join or leave, and whether it joins.
pub(super) fn changes(fault: &ScheduledFault) -> impl Iterator<Item = (&String, bool)> {
    fault.demands.iter().filter_map(|demand| match demand {
        Demand::Maintained { node, work: Work::Join } => Some((node, true)),
        Demand::Maintained { node, work: Work::Leave } => Some((node, false)),
        _ => None,
    })
}

/// What is wrong with `fault` after the faults `before` it, and what was expected.
pub(super) fn mistake(
    roster: &Roster,
    before: &[ScheduledFault],
    fault: &ScheduledFault,
) -> Option<(String, String)> {
    if changes(fault).next().is_none() {
        fault.demands.iter().find(|demand| demand.needs_a_process())?;
        let has_joined = |node: &String| {
            before
                .iter()
                .flat_map(changes)
                .any(|(own, joins)| joins && (own == node || !roster.contains(own)))
        };
        let is_absent = |node: &String| roster.members.spare.contains(node) && !has_joined(node);
        let spare = fault.target.first().filter(|_| fault.target.iter().all(is_absent))?;
        return Some((
            format!("names {spare}, a spare that has not joined by then"),
            "expected a `join` before it".to_owned(),
        ));
    }
    let mut members = planned(roster, before, fault.at);
    // Each of these has taken a member that only the run will know.
    let by_word = |joins: bool| {
        before.iter().flat_map(changes).filter(|it| it.1 == joins && !roster.contains(it.0)).count()
    };
    let unnamed = by_word(false).saturating_sub(by_word(true));
    let mut count = members.len().saturating_sub(unnamed);
    for (node, joins) in changes(fault) {
        let is_member = members.contains(node);
        match joins {
            true if !roster.contains(node) && unnamed == 0 => {
                return Some((
                    "finds no node that is no member by then".to_owned(),
                    "expected one in `spare` of [members]".to_owned(),
                ));
            }
            true if is_member && unnamed == 0 => {
                let expected = "expected a node of `spare` in [members], or one that has left";
                return Some((format!("names {node}, which is a member by then"), expected.to_owned()));
            }
            false if !is_member && roster.contains(node) => {
                let title = format!("names {node}, which is no member by then");
                return Some((title, format!("the members are {}", config::list(&members, "and"))));
            }
            false if count <= roster.least_members(fault.drawn) => {
                let title = match count {
                    0 | 1 => "takes the last member".to_owned(),
                    _ => format!("leaves {} members", count - 1),
                };
                return Some((
                    title,
                    format!("expected at least {} to stay", roster.least_members(fault.drawn)),
                ));
            }
            true => count += 1,
            false => count -= 1,
        }
        members.retain(|member| member != node);
        members.extend(joins.then(|| node.clone()));
    }
    None
}
