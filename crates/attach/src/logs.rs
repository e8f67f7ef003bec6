//! Searches for the requests of a log over HTTP: tries common ones until a read shows a published message.

use std::cell::OnceCell;
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value as Json;

use super::interface::{HTTP_ERRORS, is_temporary};
use super::search::{
    self, NEWEST_FIRST, NO_OPS, OperationTable, ProtocolSearch, SLOW_LIMIT, SupportedProtocol, parse, words,
};
use super::status::status;
use super::{RETRY_INTERVAL, Running, grpc, paths, place};
use clients::client::{Answer, Exchange, Request};
use histories::history::Value;
use loads::log::{HISTORY, PUBLISH};
use workload::Workload;

/// How long after its acknowledgement a message may be committed.
const COMMIT_LIMIT: Duration = Duration::from_secs(2);
/// Extra messages published to detect overwrites and the listing order.
pub(super) const FURTHER_MESSAGES: usize = 2;
/// Common paths.
const ROOTS: [&str; 34] = [
    "/messages",
    "/message",
    "/log",
    "/logs",
    "/append",
    "/publish",
    "/events",
    "/event",
    "/entries",
    "/entry",
    "/records",
    "/posts",
    "/items",
    "/add",
    "/add-message",
    "/add_message",
    "/send_message",
    "/send",
    "/write",
    "/",
    "/data",
    "/list",
    "/topics/{{ key }}",
    "/topics/{{ key }}/messages",
    "/publish/{{ key }}",
    "/api/messages",
    "/api/log",
    "/api/v1/messages",
    "/submit",
    "/command",
    "/client_command",
    "/propose",
    "/execute",
    "/api/command",
];
/// Paths that only show messages.
const READS: [&str; 11] = [
    "/get",
    "/list_messages",
    "/get_messages",
    "/get-messages",
    "/get-message",
    "/history",
    "/history/{{ key }}",
    "/read",
    "/messages/{{ key }}",
    "/status",
    "/state",
];
/// Field names for the last committed entry.
const COMMITS: [&str; 5] = ["commit_index", "commitIndex", "commit-index", "committed", "last_committed"];
/// Field names for the message.
const MEMBERS: [&str; 10] =
    ["message", "msg", "text", "value", "data", "command", "content", "entry", "body", "item"];
/// Field names for the number of replicas required for an acknowledgement.
const COUNTS: [&str; 4] = ["w", "write_concern", "writeConcern", "write-concern"];

/// Finds a protocol to publish to and read the running log.
pub(super) fn find(workload: &Workload, system: &Running) -> Result<SupportedProtocol, String> {
    if !system.speaks_http.get() && grpc::is_spoken(system) {
        return Err(grpc::ADVICE.to_owned());
    }
    let served = OnceCell::new();
    let (mut nearest, mut unshown) = (None, None);
    // Replicas may have no path for writes.
    for node in 0..workload.cluster.nodes.len() {
        let mut search = ProtocolSearch::new(system, node, 0);
        if !search.speaks_http() {
            continue;
        }
        search.roots = paths::with_usual(served.get_or_init(|| paths::served(system)), &ROOTS);
        if let Some((publish, history)) = publish(&mut search) {
            let text = [
                "value = \"text\"\n".to_owned(),
                publish.table(PUBLISH.name),
                HTTP_ERRORS.to_owned(),
                history.table(HISTORY.name),
                status(&search).map(|status| status.table("status")).unwrap_or_default(),
            ]
            .concat();
            if let Some(found) = system.found_so_far(&publish, &history) {
                return Err(found);
            }
            let protocol = parse(&text).map_err(|error| error.to_string())?;
            return Ok(SupportedProtocol { text: Some(text), protocol: Arc::new(protocol) });
        }
        nearest = nearest.or(search.nearest);
        unshown = unshown.or(search.unshown);
        if search.hangs.get() {
            break;
        }
    }
    let found = match (unshown, nearest) {
        (Some(unshown), _) => {
            format!("`{unshown}` is accepted, but no request was found that shows the message")
        }
        (None, Some(nearest)) => {
            format!("no other request was found that publishes a message; the closest was {nearest}")
        }
        (None, None) => "no other request was found that publishes a message".to_owned(),
    };
    Err(format!("{found}. Describe the interface in a protocol file: `harness manual protocols`"))
}

/// The requests that publish and show a message.
fn publish(search: &mut ProtocolSearch<'_>) -> Option<(OperationTable, OperationTable)> {
    let object = |member: &str| format!("{{\"{member}\": {{{{ value }}}}}}");
    for root in search.roots.clone() {
        let usual = MEMBERS.iter().map(|member| object(member));
        let mut bodies: Vec<String> = usual.chain(["{{ value }}".to_owned()]).rev().collect();
        let (mut is_refused, mut has_id) = (false, false);
        while let Some(body) = bodies.pop().filter(|_| !search.is_over()) {
            let publish = OperationTable::http("POST", root.to_owned(), Some(&body));
            let (key, number) = search.fresh();
            let text = format!("m{number}");
            let message = Value::Text(text.as_str().into());
            let mut answer = search.ask_with(PUBLISH.name, &publish, &key, &message);
            // A follower may reject with any status, but gives a reason. A node without peers may not respond.
            let is_early =
                |answer: &Exchange| answer.status.is_none_or(is_temporary) || search::is_temporary(answer);
            while is_early(&answer) && !search.election.is_over() {
                std::thread::sleep(RETRY_INTERVAL);
                answer = search.ask_with(PUBLISH.name, &publish, &key, &message);
            }
            match answer.status {
                Some(200..=299) => {
                    if let Some(history) = history(search, root, &publish, (&key, &text)) {
                        return Some((publish, history));
                    }
                    search.unshown.get_or_insert(answer.asked);
                    // If messages are keyed by id, one without an id overwrites the previous one.
                    if !has_id
                        && let Some(members) = body.strip_suffix('}').filter(|_| body.starts_with("{\""))
                    {
                        has_id = true;
                        bodies.push(format!("{members}, \"id\": {{{{ value }}}}}}"));
                    }
                }
                // The path or method does not exist, whatever the body.
                Some(404 | 405 | 501) => break,
                _ if !is_refused => {
                    is_refused = true;
                    search.note_nearest(&answer);
                    // Some require a replica count.
                    let majority = search.system.nodes.len() / 2 + 1;
                    let with_count = |member: &'static str| {
                        COUNTS.iter().rev().map(move |count| {
                            format!("{{\"{member}\": {{{{ value }}}}, \"{count}\": {majority}}}")
                        })
                    };
                    bodies.extend(MEMBERS.into_iter().rev().flat_map(with_count));
                    let named = words(answer.answered.as_deref().unwrap_or_default());
                    bodies.extend(named.iter().rev().map(|member| object(member)));
                }
                _ => {}
            }
        }
    }
    None
}

/// Locates the commit position in the response, if any; later entries may still change. The last published message is
/// committed, so the number is the entry count or the last index. `list`: the location of the entries.
fn committed(
    search: &ProtocolSearch<'_>,
    ask: &OperationTable,
    key: &str,
    list: &str,
) -> Option<(&'static str, String)> {
    let time_limit = search.system.allow(COMMIT_LIMIT);
    loop {
        let answer = search.ask_with(HISTORY.name, ask, key, &Value::Nil).answered?;
        let json: Json = serde_json::from_str(&answer).ok()?;
        let place = place::member(&json, &|name, json| COMMITS.contains(&name) && json.is_i64())?;
        let (entries, number) =
            (json.pointer(list)?.as_array()?.len() as i64, json.pointer(&place)?.as_i64()?);
        match number {
            _ if number == entries => return Some(("committed", place)),
            _ if number + 1 == entries => return Some(("last-committed", place)),
            _ if time_limit.is_over() => return None,
            _ => std::thread::sleep(RETRY_INTERVAL),
        }
    }
}

/// Finds the request that lists `text` and other messages. Tries the publish path first.
fn history(
    search: &mut ProtocolSearch<'_>,
    root: &str,
    publish: &OperationTable,
    (key, text): (&str, &str),
) -> Option<OperationTable> {
    let others = search.roots.clone().into_iter().chain(READS).filter(|other| *other != root);
    for path in [root].into_iter().chain(others) {
        if search.is_over() {
            return None;
        }
        let history = OperationTable::http("GET", path.to_owned(), None);
        let Some(history) = shows(search, &history, key, text) else { continue };
        match order(search, publish, &history, (key, text)) {
            Some(ListingOrder::OldestFirst) => return Some(history),
            Some(ListingOrder::NewestFirst) => return Some(history.with(NEWEST_FIRST, "true".to_owned())),
            None => {}
        }
    }
    None
}

/// `history` with message locations, if the response contains `text`.
fn shows(
    search: &ProtocolSearch<'_>,
    history: &OperationTable,
    key: &str,
    text: &str,
) -> Option<OperationTable> {
    let any = history.with_any_answer();
    let answer = search.ask_with(HISTORY.name, &any, key, &Value::Nil).answered?;
    if let Some(entry) = place::in_text(&answer, text) {
        return Some(history.with("entry", entry));
    }
    let (list, value) = place::in_list(&answer, text)?;
    let committed = committed(search, &any, key, &list);
    let has_no_ops = place::is_missing(&answer, &list, &value);
    let mut history = history.with("entries", list).with("value", value);
    if has_no_ops {
        history = history.with(NO_OPS, "true".to_owned());
    }
    Some(match committed {
        Some((name, place)) => history.with(name, place),
        None => history,
    })
}

/// The order in which `history` lists sequentially published messages, including `first`. `None`: some are missing.
fn order(
    search: &mut ProtocolSearch<'_>,
    publish: &OperationTable,
    history: &OperationTable,
    (topic, first): (&str, &str),
) -> Option<ListingOrder> {
    let protocol = search.parsed(&[(PUBLISH.name, publish), (HISTORY.name, history)])?;
    let ask = |search: &ProtocolSearch<'_>, f: &str, value: &Value| {
        let request = Request::new(f, topic, value);
        search.system.ask(search.node, &protocol, &request, SLOW_LIMIT).0
    };
    let mut messages = vec![Value::Text(first.into())];
    for _ in 0..FURTHER_MESSAGES {
        let message = Value::Text(format!("m{}", search.fresh().1).as_str().into());
        ask(search, PUBLISH.name, &message);
        messages.push(message);
    }
    let order = || ListingOrder::of(&messages, &ask(search, HISTORY.name, &Value::Nil));
    search.system.allow(COMMIT_LIMIT).retry(order, Option::is_some)
}

/// How a log shows its messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ListingOrder {
    OldestFirst,
    NewestFirst,
}

impl ListingOrder {
    /// The order of the sequentially published `messages` in `history`. `None`: some are missing. Anything but exact
    /// reverse order counts as oldest first; the checkers judge ordering.
    pub(super) fn of(messages: &[Value], history: &Answer) -> Option<Self> {
        let entries = history.entries.as_deref()?;
        let place = |message: &Value| entries.iter().position(|entry| entry.value == *message);
        let places: Option<Vec<usize>> = messages.iter().map(place).collect();
        let is_reversed = places?.windows(2).all(|pair| pair[0] > pair[1]);
        Some(if is_reversed { Self::NewestFirst } else { Self::OldestFirst })
    }
}
