//! Sends one message at every node of a chat, or publishes one in a log, and checks which nodes show it.

use std::slice;
use std::sync::Arc;
use std::time::Duration;

use super::ask::{START_LIMIT, is_unsupported, meaning, until_decided};
use super::logs::{self, ListingOrder};
use super::outcome::Stop;
use super::running::AttemptTimeout;
use super::writers::{Refusal, Writer};
use super::{
    OUTPUT_LINES, Obstacle, RETRY_INTERVAL, Row, Running, TryOutcome, commands, deliveries, last_different,
    peers, search, start, with_controls, writers,
};
use checks::{CheckMode, Need};
use clients::client::{Answer, Exchange, Protocol, Request};
use histories::history::{Outcome, Value};
use loads::broadcast::SEND;
use loads::log::{HISTORY, PUBLISH};
use workload::Workload;

/// How long a message may take to be delivered by all nodes.
const DELIVERY_LIMIT: Duration = Duration::from_secs(5);
/// The same for a slow node, once others have delivered it.
const LATE_DELIVERY_LIMIT: Duration = Duration::from_secs(15);
/// How long to retry transient rejections. Some programs poll their peers only every 5 s.
const REFUSAL_LIMIT: Duration = Duration::from_secs(10);
/// How long a node may take to show its own message if all others show it.
const OWN_DELIVERY_LIMIT: Duration = Duration::from_secs(1);
/// Idle time after which output with a message but no delivery counts as complete.
const OUTPUT_SETTLED: Duration = Duration::from_secs(1);
/// Nodes needed if none prints its own messages: two senders and two receivers.
const COMPARABLE_NODES: usize = 4;

fn ask(
    workload: &Workload,
    system: &Running,
    (place, protocol): (usize, &Arc<Protocol>),
    request: &Request<'_>,
) -> (Answer, Exchange) {
    system.ask(place, protocol, request, workload.client.timeout)
}

/// The last line that delivers `text`, else the last that contains it (programs may also log sends), without erased text.
fn line_with(lines: &[String], protocol: &Protocol, text: &str) -> Option<String> {
    let written = |line: &String| protocol.written(&with_controls(line)).into_iter().rev();
    let naming = || lines.iter().rev().flat_map(written).filter(|line| line.contains(text));
    naming().find(|line| delivers(protocol, Some(line), text)).or_else(|| naming().next())
}

/// The lines of `output` added since `before`. Both may be truncated at the start.
fn printed_since(before: &[String], mut output: Vec<String>) -> Vec<String> {
    let known = (0..=output.len()).rev().find(|known| before.ends_with(&output[..*known]));
    output.split_off(known.unwrap_or_default())
}

/// Whether a line delivers `text` by this protocol.
fn delivers(protocol: &Protocol, line: Option<&String>, text: &str) -> bool {
    let seen = line.and_then(|line| protocol.delivered(line));
    seen.is_some_and(|(_, entry)| matches!(&entry.value, Value::Text(said) if said.starts_with(text)))
}

/// Sends a message at each chat node. If none prints it, looks for a send command.
pub(super) fn chat(workload: &Workload, system: &Running, attempt: &mut TryOutcome) -> Result<(), Obstacle> {
    let protocol = Arc::clone(system.shared.targets.protocol());
    let said = system.if_in_time(say(workload, system, attempt, (protocol, None)));
    let Err(Stop::Misfit(obstacle)) = said else { return said.map_err(Stop::into_obstacle) };
    let Some(line) = commands::find(system) else { return Err(obstacle) };
    attempt.rows.clear();
    let Ok(protocol) = search::parse(&deliveries::unknown(&line)) else { return Err(obstacle) };
    let said = system.if_in_time(say(workload, system, attempt, (Arc::new(protocol), Some(&line))));
    attempt.notes.insert(0, format!("What is typed has to be {line:?}, not the message alone."));
    said.map_err(Stop::into_obstacle)
}

/// Sends a message at each node, and adapts the protocol if deliveries have another format.
/// `line`: the input line, if not just the message.
fn say(
    workload: &Workload,
    system: &Running,
    attempt: &mut TryOutcome,
    (mut protocol, line): (Arc<Protocol>, Option<&str>),
) -> Result<(), Stop> {
    let nodes = &workload.cluster.nodes;
    let output = |node: &String| system.shared.cluster.log_tail(node, OUTPUT_LINES);
    let known = system.shared.targets.protocol().name().to_owned();
    let first = if line.is_none() { 91_000 } else { 92_000 };
    let (mut hiding_own, mut messages) = (Vec::new(), Vec::new());
    for (sender, node) in nodes.iter().enumerate() {
        let text = format!("m{}", first + sender);
        messages.push(text.clone());
        let before = output(node);
        let (answer, exchange) = ask(
            workload,
            system,
            (sender, &protocol),
            &Request::new(SEND.name, "", &Value::Text(text.as_str().into())),
        );
        if answer.outcome != Outcome::Ok {
            let why = answer.error.unwrap_or_default();
            let ended = start::ended(system, "after a message was typed");
            return Err(Stop::Trouble(ended.unwrap_or_else(|| {
                Obstacle::of(node, format!("{node} does not accept a typed message: {why}"))
            })));
        }
        let [own, all, late] =
            [OWN_DELIVERY_LIMIT, DELIVERY_LIMIT, LATE_DELIVERY_LIMIT].map(|limit| system.allow(limit));
        let is_of_other = |place: &usize| *place != sender;
        let (mut lines, mut unchanged) = (Vec::new(), system.allow(OUTPUT_SETTLED));
        let missing = loop {
            let now: Vec<_> = nodes.iter().map(|node| line_with(&output(node), &protocol, &text)).collect();
            if now != lines {
                (lines, unchanged) = (now, system.allow(OUTPUT_SETTLED));
            }
            let is_missing = |place: &usize| !delivers(&protocol, lines[*place].as_ref(), &text);
            let missing: Vec<usize> = (0..nodes.len()).filter(is_missing).collect();
            let only_own = missing == [sender] && own.is_over();
            let is_delivered = (0..nodes.len()).filter(is_of_other).any(|place| !missing.contains(&place));
            let is_over = if is_delivered { late.is_over() } else { all.is_over() };
            if missing.is_empty() || only_own || is_over {
                break missing;
            }
            let misread = missing.iter().find(|place| is_of_other(place) && lines[**place].is_some());
            if let Some((other, shown)) =
                misread.and_then(|place| Some((&nodes[*place], lines[*place].as_ref()?)))
                && unchanged.is_over()
            {
                // If the first message's format does not match this one, another may match all so far.
                let outputs: Vec<Vec<String>> = nodes.iter().map(output).collect();
                let found = deliveries::protocol(&outputs, &messages, nodes);
                let found = found.map(|found| match line {
                    Some(line) => deliveries::with_line(&found, line),
                    None => found,
                });
                let found = found.filter(|found| attempt.protocol.as_ref() != Some(found));
                let Some((found, parsed)) = found.and_then(|found| {
                    let parsed = search::parse(&found).ok()?;
                    Some((found, parsed))
                }) else {
                    if is_delivered {
                        // It may be received but not yet delivered.
                        unchanged = system.allow(OUTPUT_SETTLED);
                        continue;
                    }
                    break missing;
                };
                // Including what the previous protocol stripped as a prompt.
                let shown = line_with(&output(other), &parsed, &text).unwrap_or_else(|| shown.clone());
                attempt.notes = vec![format!(
                    "{other} printed `{shown}`, which is not a delivery in the protocol {known}."
                )];
                attempt.protocol = Some(found);
                protocol = Arc::new(parsed);
                continue;
            }
            std::thread::sleep(RETRY_INTERVAL);
        };
        let shown =
            nodes.iter().zip(&lines).filter_map(|(node, line)| Some(format!("{node}: {}", line.as_ref()?)));
        let by: Vec<&str> = (0..nodes.len())
            .filter(|place| !missing.contains(place))
            .map(|place| nodes[place].as_str())
            .collect();
        attempt.rows.push(Row {
            what: format!("broadcast at {node}"),
            asked: exchange.asked,
            answered: shown.collect::<Vec<_>>().join("\n"),
            understood: if by.is_empty() {
                "not delivered".into()
            } else {
                format!("delivered by {}", by.join(", "))
            },
            ..Row::default()
        });
        if let Some(obstacle) = start::ended(system, "after a message was typed") {
            return Err(Stop::Trouble(obstacle));
        }
        if missing == [sender] {
            hiding_own.push(sender);
            continue;
        }
        let Some(other) = missing.iter().find(|place| is_of_other(place)) else { continue };
        let (shown, other) = (&lines[*other], &nodes[*other]);
        let log = system.last_lines(other);
        if let Some(shown) = shown {
            let what = format!("{other} shows what is typed at {node} in another form: `{shown}`");
            return Err(Stop::Trouble(Obstacle { log, ..Obstacle::of(other, what) }));
        }
        let mut obstacle = Obstacle::of(other, format!("{other} does not show what was typed at {node}"));
        let printed = last_different(system.readable(&printed_since(&before, output(node))));
        if !printed.is_empty() {
            obstacle = obstacle.help(format!("{node} printed then: `{}`", printed.join("`, `")));
        }
        let traffic = peers::describe_traffic(system, &Value::Text(text.as_str().into()), node, other);
        let obstacle = Obstacle { log, ..obstacle.help(traffic) };
        // If another node printed the input, no command is needed.
        let is_understood =
            sender > 0 || (0..nodes.len()).filter(is_of_other).any(|place| lines[place].is_some());
        return Err(if is_understood { Stop::Trouble(obstacle) } else { Stop::Misfit(obstacle) });
    }
    // A slow node may have shown its own message meanwhile.
    let shows_own = |place: &usize| {
        let line = line_with(&output(&nodes[*place]), &protocol, &messages[*place]);
        delivers(&protocol, line.as_ref(), &messages[*place])
    };
    let late = system.allow(LATE_DELIVERY_LIMIT);
    let is_last = |place: &usize| *place + 1 == nodes.len();
    // No later message shows that the last node makes progress, so wait, unless all nodes hide their own.
    while hiding_own.len() < nodes.len()
        && hiding_own.last().is_some_and(|place| is_last(place) && !shows_own(place))
        && !late.is_over()
    {
        std::thread::sleep(RETRY_INTERVAL);
    }
    hiding_own.retain(|place| !shows_own(place));
    let hiding_own: Vec<&str> = hiding_own.into_iter().map(|place| nodes[place].as_str()).collect();
    if hiding_own.is_empty() {
        return Ok(());
    }
    let verb = if hiding_own.len() == 1 { "does not show its" } else { "do not show their" };
    let what = format!("{} {verb} own messages as those of others", hiding_own.join(", "));
    let declared = workload.cluster.own_messages.then(|| "cluster.own-messages=false".to_owned());
    if nodes.len() < COMPARABLE_NODES {
        let nodes = format!("cluster.nodes={:?}", with_others(nodes));
        let sets = declared.iter().cloned().chain([nodes]).collect();
        // For a program that cannot have more nodes.
        attempt.sets.extend(declared);
        if workload.checks.iter().any(|(name, mode)| name == "total-order" && *mode == CheckMode::Required) {
            attempt
                .sets
                .extend(["checks.total-order=optional", "checks.causal-order=required"].map(String::from));
        }
        let what =
            format!("{what}, so their orders can be compared only where there are {COMPARABLE_NODES} nodes");
        return Err(Stop::Trouble(Obstacle { sets, ..Obstacle::new(what) }));
    }
    if let Some(declared) = declared {
        attempt.notes.push(format!("{what}."));
        attempt.sets.push(declared);
    }
    Ok(())
}

/// The ids of [`COMPARABLE_NODES`]: those of `nodes` and similar ones.
fn with_others(nodes: &[String]) -> Vec<String> {
    let mut ids = nodes.to_vec();
    let last = nodes.last().map_or("", String::as_str);
    let name = last.trim_end_matches(|c: char| c.is_ascii_digit());
    let similar: Vec<String> = match last[name.len()..].parse::<u32>() {
        Ok(number) => (1..)
            .map_while(|more| Some(format!("{name}{}", number.checked_add(more)?)))
            .take(COMPARABLE_NODES)
            .collect(),
        Err(_) => ('A'..='Z').map(String::from).collect(),
    };
    let others: Vec<String> = similar.into_iter().filter(|id| !nodes.contains(id)).collect();
    ids.extend(others.into_iter().take(COMPARABLE_NODES.saturating_sub(nodes.len())));
    ids
}

/// Publishes a message in a log and reads the log at every node, with the workload's protocol or, if that does not fit,
/// with one that a search finds.
pub(super) fn log(workload: &Workload, system: &Running, attempt: &mut TryOutcome) -> Result<(), Obstacle> {
    let began = system.shared.recorder.elapsed();
    let tried = publish_and_read(workload, system, system.shared.targets.protocol(), attempt)
        .map_err(|stop| stop.unless_unlinked(workload, system));
    let refused = system.shared.recorder.elapsed();
    match tried {
        Ok(()) => Ok(()),
        Err(Stop::Trouble(obstacle)) => Err(obstacle),
        Err(Stop::Misfit(obstacle)) => {
            let found = logs::find(workload, system);
            system.ignore_errors_since(if found.is_ok() { began } else { refused });
            let found = found.map_err(|nearest| system.after_search(obstacle, nearest))?;
            attempt.protocol = found.text;
            publish_and_read(workload, system, &found.protocol, attempt).map_err(Stop::into_obstacle)
        }
    }
}

/// Where messages have to be published, if all nodes but `publisher` refuse them.
fn only_publisher(
    workload: &Workload,
    system: &Running,
    protocol: &Arc<Protocol>,
    (publisher, starting): (usize, &AttemptTimeout<'_>),
) -> Option<Writer> {
    let nodes = &workload.cluster.nodes;
    let leads = |text: &str| system.shared.targets.place_of(text) == Some(publisher);
    let others = (0..nodes.len()).filter(|place| *place != publisher);
    // Use distinct messages, as duplicates may be rejected.
    let refusals = others.map(|place| {
        let value = Value::Text(format!("m{}", 91_100 + place).as_str().into());
        let request = Request::new(PUBLISH.name, "try", &value);
        let publish = || ask(workload, system, (place, protocol), &request);
        let (answer, exchange) = until_decided(publish, starting, starting);
        let refuses = answer.outcome != Outcome::Ok && exchange.answered.is_some();
        refuses.then(|| Refusal::of(&answer, &exchange, leads))
    });
    let refusals = refusals.collect::<Option<Vec<_>>>().filter(|refusals| !refusals.is_empty())?;
    let has_roles = || {
        let status = Request::new("status", "", &Value::Nil);
        protocol.has("status")
            && ask(workload, system, (publisher, protocol), &status)
                .0
                .claim
                .is_some_and(|claim| claim.role.is_some())
    };
    Some(Writer::new(&nodes[publisher], &refusals, has_roles))
}

fn publish_and_read(
    workload: &Workload,
    system: &Running,
    protocol: &Arc<Protocol>,
    attempt: &mut TryOutcome,
) -> Result<(), Stop> {
    let nodes = &workload.cluster.nodes;
    let (topic, text) = ("try", "m91000");
    let value = Value::Text(text.into());
    let time_limit = system.allow(workload.cluster.elect_within.unwrap_or_default().max(REFUSAL_LIMIT));
    let starting = system.allow(START_LIMIT);
    let mut rows = Vec::new();
    let mut note = |place: usize, f: &str, answer: &Answer, exchange: Exchange, entries: Option<usize>| {
        let understood = entries.map_or_else(|| meaning(f, answer), |count| format!("entries: {count}"));
        rows.push(Row::of(format!("{f} at {}", nodes[place]), &exchange, understood));
    };
    let mut read = || {
        let publish =
            |place| ask(workload, system, (place, protocol), &Request::new(PUBLISH.name, topic, &value));
        let places = writers::places(workload);
        let writer = loop {
            let answers: Vec<_> = places.iter().copied().map(publish).collect();
            let taken = answers.iter().position(|(answer, _)| answer.outcome == Outcome::Ok);
            let is_misfit =
                answers.iter().all(|(answer, exchange)| is_unsupported(answer, exchange, &starting));
            let first = taken.unwrap_or_default();
            if taken.is_none() && !is_misfit && !time_limit.is_over() {
                std::thread::sleep(RETRY_INTERVAL);
                continue;
            }
            let shown = places.get(first).copied().unwrap_or_default();
            let Some((answer, exchange)) = answers.into_iter().nth(first) else { return Ok(()) };
            let (asked, error) = (exchange.asked.clone(), answer.error.clone().unwrap_or_default());
            note(shown, PUBLISH.name, &answer, exchange, None);
            if taken.is_none() {
                let what = format!("{} does not accept `{asked}`: {error}", nodes[shown]);
                return Err(Stop::Misfit(Obstacle {
                    log: system.last_lines(&nodes[shown]),
                    ..Obstacle::of(&nodes[shown], what)
                }));
            }
            if let Some(writer) = only_publisher(workload, system, protocol, (shown, &starting)) {
                attempt.send_writes_to(workload, protocol, writer);
            }
            break shown;
        };
        // One message reveals neither overwrites nor the listing order.
        let mut messages = vec![value.clone()];
        for number in (91_001..).take(logs::FURTHER_MESSAGES) {
            let value = Value::Text(format!("m{number}").as_str().into());
            let request = Request::new(PUBLISH.name, topic, &value);
            let (answer, exchange) = ask(workload, system, (writer, protocol), &request);
            note(writer, PUBLISH.name, &answer, exchange, None);
            messages.extend((answer.outcome == Outcome::Ok).then_some(value));
        }
        let time_limit = system.allow(DELIVERY_LIMIT);
        let mut orders = Vec::new();
        for place in 0..nodes.len() {
            let history = Request::new(HISTORY.name, topic, &Value::Nil);
            let (answer, exchange) = time_limit.retry(
                || ask(workload, system, (place, protocol), &history),
                |(answer, _)| ListingOrder::of(&messages, answer).is_some(),
            );
            let (order, asked) = (ListingOrder::of(&messages, &answer), exchange.asked.clone());
            let is_missing =
                |message: &&Value| ListingOrder::of(slice::from_ref(*message), &answer).is_none();
            let missing: Vec<&Value> = messages.iter().filter(is_missing).collect();
            let shows_others = missing.len() < messages.len();
            let first_missing = missing.first().map_or(&value, |missing| *missing);
            let entries = answer.entries.as_ref().map(|entries| entries.len());
            let not_understood = answer.error.clone().filter(|_| answer.raw.is_some());
            let is_silent = exchange.answered.is_none() && not_understood.is_none();
            let silence = answer.error.clone().filter(|_| is_silent);
            note(place, HISTORY.name, &answer, exchange, entries);
            orders.extend(order);
            if order.is_none() {
                let (from, to) = (&nodes[writer], &nodes[place]);
                let refused =
                    answer.error.as_ref().filter(|_| answer.outcome != Outcome::Ok && place != writer);
                let what = match (not_understood, silence, refused) {
                    (Some(error), ..) => format!("{to}'s answer to `{asked}` is not understood: {error}"),
                    (None, Some(error), _) => format!("{to} does not answer `{asked}`: {error}"),
                    (None, None, Some(error)) => {
                        format!("{to} refuses `{asked}`, which {from} answers: {error}")
                    }
                    (None, None, None) => {
                        format!("{to}'s answer to `{asked}` lacks the message published at {from}")
                    }
                };
                let obstacle = Obstacle { log: system.last_lines(to), ..Obstacle::of(to, what) };
                return Err(match place == writer {
                    true if shows_others => Stop::Misfit(
                        obstacle.help("It shows others: does each message need an id of its own?"),
                    ),
                    true => Stop::Trouble(obstacle),
                    false => {
                        Stop::Trouble(obstacle.help(peers::describe_traffic(system, first_missing, from, to)))
                    }
                });
            }
        }
        if messages.len() > 1 && orders.iter().all(|order| *order == ListingOrder::NewestFirst) {
            let obstacle = Obstacle::new("The nodes show the newest message first")
                .help("Say so in the protocol file: `newest-first = true` in `[history]`.");
            return Err(Stop::Misfit(obstacle));
        }
        let mut role = None;
        if protocol.has("status") {
            let status = Request::new("status", "", &Value::Nil);
            let (answer, exchange) = ask(workload, system, (writer, protocol), &status);
            note(writer, "status", &answer, exchange, None);
            role = answer.claim.and_then(|claim| claim.role);
        }
        if role.is_none() {
            attempt.make_optional(workload, &[Need::Roles], "No answer tells who leads");
        }
        Ok(())
    };
    let ended = read();
    attempt.rows.append(&mut rows);
    system.if_in_time(ended)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_delivery_is_found_among_other_lines_with_the_message() {
        let lines = ["got m1", "> m2", "got m2", "sent m2"].map(str::to_owned);
        let text = "transport = 'stdio'\ndeliver = 'got (?P<value>.*)$'\n[broadcast]\nline = '{{ value }}'\n";
        let protocol = search::parse(text).unwrap();
        assert_eq!(line_with(&lines, &protocol, "m2").as_deref(), Some("got m2"));
        assert_eq!(line_with(&lines[3..], &protocol, "m2").as_deref(), Some("sent m2"));
        assert_eq!(line_with(&lines, &protocol, "m3"), None);
    }

    #[test]
    fn what_a_node_prints_is_told_from_what_it_had_printed() {
        let lines = |text: &str| text.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
        assert_eq!(printed_since(&lines("a b c"), lines("b c d e")), lines("d e"));
        assert_eq!(printed_since(&lines("a b"), lines("a b")), lines(""));
        assert_eq!(printed_since(&[], lines("a")), lines("a"));
    }

    #[test]
    fn further_nodes_are_called_like_the_others() {
        let ids = |nodes: &[&str]| {
            with_others(&nodes.iter().map(|id| (*id).to_owned()).collect::<Vec<_>>()).join(" ")
        };
        assert_eq!(ids(&["A", "B", "C"]), "A B C D");
        assert_eq!(ids(&["isis-0", "isis-1"]), "isis-0 isis-1 isis-2 isis-3");
        assert_eq!(ids(&["C", "alice"]), "C alice A B");
    }
}
