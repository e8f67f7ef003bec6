//! Searches for the request that shows a node's role and term.

use serde_json::Value as Json;

use super::place;
use super::search::{OperationTable, ProtocolSearch};
use loads::register::READ;

/// Paths that may report the leader.
const STATUS: [&str; 7] = ["/status", "/state", "/role", "/info", "/health", "/raft/status", "/"];
/// Raft roles.
const ROLES: [&str; 3] = ["leader", "follower", "candidate"];
/// Field names for a leader flag.
const LEADS: [&str; 7] =
    ["leader", "is_leader", "isLeader", "is-leader", "is_primary", "isPrimary", "is_master"];
const TERMS: [&str; 4] = ["term", "current_term", "currentTerm", "current-term"];
/// Field names for a version.
const VERSIONS: [&str; 8] = ["ts", "timestamp", "lamport", "clock", "version", "ver", "revision", "rev"];
const LEADERS: [&str; 6] =
    ["leader", "leader_id", "leaderId", "leader-id", "current_leader", "currentLeader"];

/// The protocol file key suggested by a response field's name and value.
fn key_for(name: &str, json: &Json) -> Option<&'static str> {
    match json {
        Json::String(word) if ROLES.contains(&word.to_lowercase().as_str()) => Some("role"),
        Json::Bool(_) => LEADS.contains(&name).then_some("role"),
        _ if LEADERS.contains(&name) => Some("leader"),
        _ if json.is_u64() && TERMS.contains(&name) => Some("term"),
        _ if json.is_u64() && VERSIONS.contains(&name) => Some("ts"),
        _ => None,
    }
}

/// Protocol file lines for those `members` of `answer` that may be a version, role, term or leader.
/// `has_version`: the version is already known.
pub(super) fn usable(answer: &str, members: &[String], has_version: bool) -> Vec<String> {
    let Ok(answer) = serde_json::from_str::<Json>(answer) else { return Vec::new() };
    let line = |member: &String| {
        let key = key_for(member.rsplit('/').next()?, answer.pointer(member)?)?;
        (key != "ts" || !has_version).then(|| format!("{key} = {}", place::quoted(member)))
    };
    members.iter().filter_map(line).collect()
}

/// The request that shows a node's role.
pub(super) fn status(search: &ProtocolSearch<'_>) -> Option<OperationTable> {
    STATUS.iter().take_while(|_| !search.is_over()).find_map(|path| {
        let ask = OperationTable::http("GET", (*path).to_owned(), None);
        let answer = search.ask(READ.name, &ask.with_any_answer(), "", 0).answered?;
        with_places(ask, &serde_json::from_str(&answer).ok()?)
    })
}

/// `ask` with the places of role, term and leader, if its `answer` has a role.
pub(super) fn with_places(ask: OperationTable, answer: &Json) -> Option<OperationTable> {
    let member = |key| Some((key, place::member(answer, &|name, json| key_for(name, json) == Some(key))?));
    let role = member("role")?;
    let others = ["term", "leader"].into_iter().filter_map(member);
    Some([role].into_iter().chain(others).fold(ask, |ask, (key, place)| ask.with(key, place)))
}
