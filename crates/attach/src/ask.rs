//! Runs each key-value operation once and interprets the responses.

use std::cell::RefCell;
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde_json::Value as Json;

use super::outcome::Stop;
use super::recorded::Answers;
use super::runner::{FIRST_VALUE, OperationRunner, REPLICATION_LIMIT};
use super::running::AttemptTimeout;
use super::search::is_temporary;
use super::version::VersionSource;
use super::writers::{Refusal, Writer};
use super::{Obstacle, RETRY_INTERVAL, Row, Running, TryOutcome, interface, peers, start, status, writers};
use checks::Need;
use clients::client::{Answer, Exchange, Protocol, Transport};
use histories::history::Level;
use histories::history::{Outcome, Value};
use loads::register::{CAS, DELETE, READ, WRITE};
use workload::Workload;

/// How long a refused write is retried if the workload has no `elect-within`.
pub(super) const WRITE_LIMIT: Duration = Duration::from_secs(1);
/// How long after startup a node may reject writes as unsupported.
pub(super) const START_LIMIT: Duration = Duration::from_secs(1);
/// A key that appears in peer traffic only if a client requests it.
const UNWRITTEN: &str = "nobody-wrote-this";
/// How long after a broken connection to wait for a process exit.
const EXIT_LIMIT: Duration = Duration::from_millis(500);

/// Tries a store with the workload's protocol or, if that does not fit, with one that a search finds.
pub(super) fn store(workload: &Workload, system: &Running, attempt: &mut TryOutcome) {
    let plain = writers::with_plain_reads(workload);
    let mut workload = workload;
    let began = system.shared.recorder.elapsed();
    let mut runner = OperationRunner::new(workload, system, Arc::clone(system.shared.targets.protocol()));
    let tried = system.if_in_time(runner.all()).map_err(|stop| stop.unless_unlinked(workload, system));
    let refused = system.shared.recorder.elapsed();
    match tried {
        Ok(()) => {}
        Err(Stop::Trouble(obstacle)) => attempt.obstacle = Some(obstacle),
        Err(Stop::Misfit(obstacle)) => match interface::find(workload, system).or_else(|error| {
            let Some(plain) = &plain else { return Err(error) };
            let found = interface::find(&plain.workload, system)?;
            workload = &plain.workload;
            attempt.notes.push(plain.note.clone());
            attempt.sets.extend(plain.sets.iter().cloned());
            Ok(found)
        }) {
            Ok(found) => {
                system.ignore_errors_since(began);
                let rows = std::mem::take(&mut runner.rows);
                let name = found.protocol.name().to_owned();
                runner = OperationRunner::new(workload, system, found.protocol);
                attempt.obstacle = system.if_in_time(runner.all()).err().map(Stop::into_obstacle);
                match found.text {
                    None => {
                        attempt.notes.push(format!("It uses the built-in protocol `{name}`."));
                        attempt.sets.push(format!("client.protocol={name}"));
                    }
                    // In the file, not as an override, so that it applies to every workload.
                    Some(text) => {
                        attempt.protocol = Some(match runner.version.take() {
                            Some(version) => interface::with_version(&text, &version),
                            None => text,
                        });
                    }
                }
                attempt.rows = rows;
            }
            Err(nearest) => {
                system.ignore_errors_since(refused);
                let mut obstacle = system.after_search(obstacle, nearest);
                if system.shared.cluster.reads_input(runner.node(0)) {
                    let what = "It waits for commands at its standard input, where the harness types only for chats.";
                    obstacle = obstacle.help(what);
                }
                attempt.obstacle = Some(obstacle);
            }
        },
    }
    attempt.rows.append(&mut runner.rows);
    attempt.notes.append(&mut runner.notes);
    let only_writer = runner.only_writer.take();
    let has_only_writer = only_writer.is_some();
    if let Some(writer) = only_writer {
        attempt.send_writes_to(workload, &runner.protocol, writer);
    }
    if let Some((leader, refusal)) = runner.refused_read.take() {
        attempt.send_reads_to_leader(workload, &runner.protocol, (runner.node(leader), refusal));
    }
    if attempt.obstacle.is_none() && runner.writes_later {
        let why = "Writes are answered with status 202: accepted, but not done yet";
        attempt.only_report(workload, Need::DoneWrites, why);
    }
    if attempt.obstacle.is_none() && !runner.has_roles {
        attempt.make_optional(workload, &[Need::Roles], "No answer tells who leads");
    }
    let has_plain_reads = workload.load.mix.iter().any(|(f, _)| f == READ.name);
    if attempt.obstacle.is_none() && has_plain_reads && !runner.is_versioned() {
        let needs = [Need::Versions, Need::VersionsOrQuorum];
        let lacking = if workload.cluster.write_quorum.is_some() { &needs[..1] } else { &needs };
        let why = match &runner.possible_version {
            Some(version) => format!("It is not certain that `{version}` tells which of two writes is newer"),
            None => {
                "No answer tells which of two writes is newer, as `ts` and `origin` beside each value would"
                    .to_owned()
            }
        };
        attempt.make_optional(workload, lacking, &why);
    } else if attempt.obstacle.is_none() && has_plain_reads && has_only_writer {
        let why = "A client's reads may be answered by a node that does not have its last write yet";
        attempt.make_optional(workload, &[Need::OwnWrites], why);
    }
    attempt.sets.extend(runner.version.map(|version| format!("client.version={version}")));
}

impl Stop {
    /// Unreachable peers can look like a protocol mismatch.
    pub(super) fn unless_unlinked(self, workload: &Workload, system: &Running) -> Self {
        match self {
            Self::Misfit(obstacle) => {
                start::unlinked(workload, system).map_or(Self::Misfit(obstacle), Self::Trouble)
            }
            Self::Trouble(_) => self,
        }
    }
}

/// Whether the rejection is permanent, rather than due to a pending election or, while `starting`, to peers not yet
/// contacted.
pub(super) fn is_unsupported(answer: &Answer, exchange: &Exchange, starting: &AttemptTimeout<'_>) -> bool {
    match exchange.status {
        Some(400 | 422) if is_temporary(exchange) => false,
        Some(405) => starting.is_over(),
        Some(400 | 404 | 406 | 415 | 422 | 501) => true,
        _ => answer.raw.is_some() && (exchange.answered.is_none() || starting.is_over()),
    }
}

/// Retries a write until it is accepted, permanently rejected, or `patience` expires. Returns the last response.
pub(super) fn until_decided(
    write: impl FnMut() -> (Answer, Exchange),
    starting: &AttemptTimeout<'_>,
    patience: &AttemptTimeout<'_>,
) -> (Answer, Exchange) {
    patience.retry(write, |(answer, exchange)| {
        answer.outcome == Outcome::Ok || is_unsupported(answer, exchange, starting)
    })
}

impl<'a> OperationRunner<'a> {
    fn new(workload: &'a Workload, system: &'a Running, protocol: Arc<Protocol>) -> Self {
        Self {
            workload,
            system,
            protocol,
            answers: RefCell::new(Answers::new(&workload.cluster.nodes)),
            starting: system.allow(START_LIMIT),
            rows: Vec::new(),
            notes: Vec::new(),
            version: None,
            possible_version: None,
            keys: 0,
            shows_versions: false,
            has_roles: false,
            asks_others: false,
            writes_later: false,
            refused_read: None,
            only_writer: None,
        }
    }

    /// Whether responses carry a version.
    fn is_versioned(&self) -> bool {
        self.shows_versions || self.answers.borrow().has_version()
    }

    fn all(&mut self) -> Result<(), Stop> {
        let (key, value) = self.fresh();
        let writer = self.write(&key, &value)?;
        self.reads(writer, &key, &value)?;
        self.read_unwritten(writer, &value)?;
        self.check_replication(writer, &key, &value)?;
        self.compare_and_set(writer, &key, &value)?;
        self.delete(writer, &key)?;
        let unknown = self.protocol.finds_versions() && !self.is_versioned();
        if let Some(found) = unknown.then(|| self.find_version(writer)).flatten() {
            self.shows_versions = matches!(found, VersionSource::Usual(_) | VersionSource::Other(_));
            let (names, advice) = match found {
                VersionSource::Usual(names) => (names.join(" "), String::new()),
                VersionSource::Other(name) => (self.version.insert(name).clone(), String::new()),
                VersionSource::Possible(name) => {
                    let advice = format!(" If it decides which write wins: --set 'client.version={name}'.");
                    (self.possible_version.insert(name).clone(), advice)
                }
                VersionSource::Either(usual, other) => (
                    format!("{usual}` or `{other}"),
                    " The one that decides which write wins can be named: --set 'client.version=…'."
                        .to_owned(),
                ),
            };
            self.notes.push(format!("Versions: `{names}`.{advice}"));
            let is_known = |member: &String| names.split(' ').any(|name| member[1..] == *name);
            self.rows.iter_mut().for_each(|row| row.unused.retain(|member| !is_known(member)));
        }
        for f in ["status", "snapshot"] {
            if self.protocol.has(f) {
                let (answer, exchange) = self.ask(writer, f, "", &Value::Nil);
                self.has_roles |= answer.claim.as_ref().is_some_and(|claim| claim.role.is_some());
                if !answer.unsupported {
                    self.note(writer, f, &exchange, meaning(f, &answer));
                    self.asks_others &= f != "snapshot";
                }
            }
        }
        // Needs `has_roles` to be known.
        self.only_writer = self.only_writer(writer);
        if self.asks_others {
            self.notes.push(format!(
                "{} asks other nodes when it is read, so it will not be seen whether the replicas agree: that needs \
                 `[eventual-read]` or `[snapshot]` in the protocol file, which a node answers by itself.",
                self.node(writer)
            ));
        }
        Ok(())
    }

    pub(super) fn note(&mut self, place: usize, f: &str, exchange: &Exchange, understood: String) {
        let answered = match (&exchange.status, &exchange.answered) {
            (Some(status), Some(body)) => format!("{status} {}", body.trim()),
            (None, Some(lines)) => lines.clone(),
            (_, None) => "–".to_owned(),
        };
        let (key, value) = (format!("try{}", self.keys), (FIRST_VALUE + i64::from(self.keys)).to_string());
        let known = [key.as_str(), value.as_str(), self.node(place)];
        let body = exchange.answered.as_deref().filter(|_| f != "snapshot").unwrap_or_default();
        let unused = self.protocol.unused(f, body, &known);
        // With version detection, a field that does not behave like a version is not one.
        let has_version = self.protocol.finds_versions() || self.is_versioned();
        let usable = status::usable(body, &unused, has_version);
        let what = format!("{f} at {}", self.node(place));
        self.rows.push(Row { what, asked: exchange.asked.clone(), answered, understood, unused, usable });
    }

    /// Reads until the answer has the value or the timeout has expired. Returns the last answer.
    pub(super) fn read(
        &self,
        place: usize,
        f: &str,
        key: &str,
        value: &Value,
        time_limit: &AttemptTimeout<'_>,
    ) -> (Answer, Exchange) {
        let read = || self.ask(place, f, key, &Value::Nil);
        time_limit.retry(read, |(answer, _)| answer.outcome == Outcome::Ok && answer.value == *value)
    }

    /// Writes at the first node that accepts the write; returns its index.
    fn write(&mut self, key: &str, value: &Value) -> Result<usize, Stop> {
        let time_limit = self.system.allow(self.workload.cluster.elect_within.unwrap_or(WRITE_LIMIT));
        loop {
            let (mut first, mut named) = (None, Vec::new());
            for place in writers::places(self.workload) {
                let (answer, exchange) = self.ask(place, WRITE.name, key, value);
                named.extend(answer.hints.iter().find(|hint| hint.contains("://")).cloned());
                if answer.outcome == Outcome::Ok {
                    self.writes_later = exchange.status == Some(202);
                    self.has_roles |= answer.claim.as_ref().is_some_and(|claim| claim.leader.is_some());
                    self.note(place, WRITE.name, &exchange, meaning(WRITE.name, &answer));
                    return Ok(place);
                }
                if let Some(obstacle) = self.exited_instead(&exchange) {
                    return Err(Stop::Trouble(obstacle));
                }
                first.get_or_insert((place, answer, exchange));
            }
            let Some((place, answer, exchange)) = first else { return Ok(0) };
            if is_unsupported(&answer, &exchange, &self.starting) || time_limit.is_over() {
                let misfit = self.misfit(place, WRITE.name, &answer, &exchange);
                return Err(self.nobody_leads(&named).map_or(misfit, Stop::Trouble));
            }
            std::thread::sleep(RETRY_INTERVAL);
        }
    }

    /// Reports that every node names a leader address but none is leader. Stores that compare their id with peer
    /// addresses need their own address as id.
    fn nobody_leads(&self, named: &[String]) -> Option<Obstacle> {
        let ids = self.workload.cluster.env.iter().filter(|(_, value)| value.trim() == "{{ id }}");
        let mut sets: Vec<String> =
            ids.map(|(name, _)| format!("cluster.env.{name}=http://{{{{ host }}}}:{{{{ port }}}}")).collect();
        // The services of a Compose file have their ids spelled out, and know each other by name.
        let own = self.workload.cluster.each.first().into_iter().flat_map(|node| node.env.keys());
        let is_id = |name: &&String| name.to_lowercase().split('_').next_back() == Some("id");
        let spelled = own.filter(is_id).filter(|name| !self.workload.cluster.env.contains_key(*name));
        sets.extend(spelled.map(|name| format!("cluster.env.{name}=http://{{{{ id }}}}:{{{{ port }}}}")));
        if named.len() < self.nodes() || sets.is_empty() {
            return None;
        }
        let said = |(place, named): (usize, &String)| format!("{} names {named}", self.node(place));
        let said: Vec<String> = named.iter().enumerate().map(said).collect();
        let what = format!("Nobody leads: as the leader {}", said.join(", "));
        Some(Obstacle { sets, ..Obstacle::new(what) })
    }

    /// Performs each kind of read of the workload at the node that accepted the write.
    fn reads(&mut self, writer: usize, key: &str, value: &Value) -> Result<(), Stop> {
        let reads = self.workload.load.mix.iter().map(|(f, _)| f.clone());
        let is_read = |f: &String| Level::from_name(f).is_some() && self.protocol.has(f);
        let reads: Vec<String> = reads.filter(is_read).collect();
        for f in &reads {
            let (answer, exchange) = self.read(writer, f, key, value, &self.system.allow(WRITE_LIMIT));
            if answer.outcome != Outcome::Ok {
                return Err(self.misfit(writer, f, &answer, &exchange));
            }
            self.note(writer, f, &exchange, meaning(f, &answer));
            if answer.value != *value {
                let node = self.node(writer);
                let got =
                    if answer.value.is_nil() { "no such key".to_owned() } else { answer.value.to_string() };
                let what =
                    format!("{node} accepted {key} = {value}, but answers the {f} of {key} with: {got}");
                return Err(Stop::Misfit(Obstacle::of(node, what)));
            }
        }
        Ok(())
    }

    /// Checks that reading a missing key neither counts as a failure nor returns another key's `value`.
    fn read_unwritten(&mut self, place: usize, value: &Value) -> Result<(), Stop> {
        let Some(f) = self.protocol.local_read() else { return Ok(()) };
        let shared = &self.system.shared;
        let unwritten = Value::Text(UNWRITTEN.into());
        shared.targets.written().note(None, &unwritten);
        let (answer, exchange) = self.ask(place, f, UNWRITTEN, &Value::Nil);
        let sent = shared.sent_so_far().unwrap_or_default();
        self.asks_others = !sent.of(&unwritten).is_empty();
        self.note(place, f, &exchange, meaning(f, &answer));
        if let Some(obstacle) = self.ended(&exchange) {
            return Err(Stop::Trouble(obstacle));
        }
        if answer.outcome != Outcome::Ok {
            let node = self.node(place);
            let what = format!("{node}'s answer for a key that does not exist is not understood");
            return Err(Stop::Misfit(Obstacle::new(what)));
        }
        if answer.value == *value {
            let node = self.node(place);
            let what = format!(
                "{node} answers the read of a key that was never written with {value}, the value of another"
            );
            return Err(Stop::Misfit(Obstacle::of(node, what)));
        }
        Ok(())
    }

    /// Waits until the other nodes return the written value.
    fn check_replication(&mut self, writer: usize, key: &str, value: &Value) -> Result<(), Stop> {
        let Some(f) = self.protocol.local_read() else { return Ok(()) };
        let (began, time_limit) = (Instant::now(), self.system.allow(REPLICATION_LIMIT));
        for place in (0..self.nodes()).filter(|place| *place != writer) {
            let (answer, exchange) = self.read(place, f, key, value, &time_limit);
            let waited = format!("{:.1} s", began.elapsed().as_secs_f64());
            self.note(place, f, &exchange, format!("{}, {waited} after the write", meaning(f, &answer)));
            if let Some(obstacle) = self.ended(&exchange) {
                return Err(Stop::Trouble(obstacle));
            }
            if answer.outcome != Outcome::Ok {
                let leads = |text: &str| self.system.shared.targets.place_of(text) == Some(writer);
                let refusal = Refusal::of(&answer, &exchange, leads);
                if answer.outcome == Outcome::Fail && refusal.is_for_leader {
                    self.refused_read = Some((writer, refusal));
                    continue;
                }
                return Err(self.misfit(place, f, &answer, &exchange));
            }
            if answer.value != *value {
                let (from, to) = (self.node(writer), self.node(place));
                let what = format!("{to} does not have the value written at {from} {waited} before");
                let obstacle =
                    Obstacle::of(to, what).help(peers::describe_traffic(self.system, value, from, to));
                let log = self.system.last_lines(from);
                return Err(Stop::Trouble(Obstacle { log, ..obstacle }));
            }
        }
        Ok(())
    }

    /// Tries a wrong expected value and then the right one. If a refusal were read as `ok`, a correct store would seem to
    /// have two winners.
    fn compare_and_set(&mut self, writer: usize, key: &str, value: &Value) -> Result<(), Stop> {
        if !self.protocol.has(CAS.name) || !self.workload.load.ops().any(|(op, _)| *op == CAS) {
            return Ok(());
        }
        let [wrong, new] = [1, 2].map(|less| Value::int(FIRST_VALUE - less));
        for (expected, outcome) in [(&wrong, Outcome::Fail), (value, Outcome::Ok)] {
            let (answer, exchange) =
                self.ask(writer, CAS.name, key, &CAS.input.of(&[expected.clone(), new.clone()]));
            self.note(writer, CAS.name, &exchange, meaning(CAS.name, &answer));
            if answer.outcome != outcome {
                let (node, found) = (self.node(writer), answer.outcome);
                let what = format!(
                    "{node} holds {value}, but its answer to `{}` means `{found}`, not `{outcome}`",
                    exchange.asked
                );
                let help = "A rule in `[[cas.answer]]` of the protocol file says what an answer means.";
                return Err(Stop::Trouble(Obstacle::of(node, what).help(help)));
            }
        }
        Ok(())
    }

    fn delete(&mut self, writer: usize, key: &str) -> Result<(), Stop> {
        if !self.protocol.has(DELETE.name) || !self.workload.load.mix.iter().any(|(f, _)| f == DELETE.name) {
            return Ok(());
        }
        let (answer, exchange) = self.ask(writer, DELETE.name, key, &Value::Nil);
        if answer.outcome != Outcome::Ok {
            return Err(self.misfit(writer, DELETE.name, &answer, &exchange));
        }
        self.note(writer, DELETE.name, &exchange, meaning(DELETE.name, &answer));
        Ok(())
    }

    /// Reports a node that has exited, perhaps because of the last request.
    fn ended(&self, exchange: &Exchange) -> Option<Obstacle> {
        start::ended(self.system, &format!("after `{}`", exchange.asked))
    }

    /// Reports a node that exited instead of answering. Waits, as the connection may break before the exit is reported.
    fn exited_instead(&self, exchange: &Exchange) -> Option<Obstacle> {
        let time_limit = self.system.allow(EXIT_LIMIT);
        while exchange.answered.is_none() && !time_limit.is_over() {
            if let Some(obstacle) = self.ended(exchange) {
                return Some(obstacle);
            }
            std::thread::sleep(RETRY_INTERVAL);
        }
        None
    }

    /// Describes an unrecognised or missing response.
    fn misfit(&mut self, place: usize, f: &str, answer: &Answer, exchange: &Exchange) -> Stop {
        self.note(place, f, exchange, meaning(f, answer));
        let node = self.node(place);
        if let Some(obstacle) = self.exited_instead(exchange) {
            return Stop::Trouble(obstacle);
        }
        let asked = &exchange.asked;
        let error = answer.error.as_deref().unwrap_or_default();
        let html = exchange.answered.as_deref().is_some_and(|body| body.trim_start().starts_with('<'));
        let what = match exchange.status {
            Some(404 | 405 | 501) => format!("{node} does not support `{asked}` ({error})"),
            Some(200..=299) if html => format!("{node} answers `{asked}` with a web page"),
            Some(status) if status / 100 != 2 => format!("{node} refuses `{asked}`: {error}"),
            Some(_) => format!("{node}'s answer to `{asked}` is not understood: {error}"),
            None => match (&answer.raw, &exchange.answered) {
                (Some(raw), Some(_)) => format!("{node}'s answer to `{asked}` is not understood: {raw}"),
                (Some(raw), None) => {
                    format!("{node}'s answer does not fit the protocol {}: {raw}", self.protocol.name())
                }
                (None, Some(_)) if self.protocol.transport() == Transport::Grpc => {
                    format!("{node} refuses `{asked}`: {error}")
                }
                (None, _) => format!("{node} does not answer `{asked}`: {error}"),
            },
        };
        let log = self.system.last_lines(node);
        let mut obstacle = Obstacle { log, ..Obstacle::of(node, what) };
        if exchange.answered.is_none() && !answer.value.is_nil() {
            // The node may be waiting for others.
            obstacle.help.extend(peers::describe_all(self.system, &answer.value));
        }
        Stop::Misfit(match exchange.status {
            Some(415) => obstacle.help(
                "It wants to be told the kind of body: headers = { Content-Type = \"application/json\" } in the protocol file.",
            ),
            _ => obstacle,
        })
    }
}

/// How the harness interprets an answer, in words.
pub(super) fn meaning(f: &str, answer: &Answer) -> String {
    let mut parts = Vec::new();
    let error = answer.error.as_deref().unwrap_or("no answer");
    match (answer.outcome, &answer.snapshot, &answer.claim) {
        (Outcome::Ok, Some(held), _) => parts.push(format!("keys: {}", held.len())),
        (Outcome::Ok, None, _) if f == "status" => {}
        (Outcome::Ok, None, _) if Level::from_name(f).is_some() && answer.value.is_nil() => {
            parts.push("no such key".into())
        }
        (Outcome::Ok, None, _) if Level::from_name(f).is_some() => parts.push(answer.value.to_string()),
        (Outcome::Ok, None, _) => parts.push("done".into()),
        (Outcome::Fail, ..) if !loads::spec(f).mutates() && f != "snapshot" => {
            parts.push(format!("failed: {error}"))
        }
        (Outcome::Fail, ..) => parts.push(format!("not done: {error}")),
        (Outcome::Info, ..) => parts.push(format!("perhaps done: {error}")),
    }
    if let Some(version) = &answer.version {
        parts.push(format!("version {version}"));
    }
    if let Some(claim) = &answer.claim {
        parts.extend(claim.role.iter().map(|role| role.to_string()));
        parts.extend(claim.term.iter().map(|term| format!("term {term}")));
        parts.extend(claim.acks.iter().map(|acks| format!("on {acks} replicas")));
    }
    parts.join(", ")
}

impl OperationRunner<'_> {
    /// The node that accepted a write, if all others reject writes: with an error, a missing path, or a different response
    /// after which the value is not stored.
    pub(super) fn only_writer(&mut self, writer: usize) -> Option<Writer> {
        let (key, value) = self.fresh();
        let accepted = form(self.ask(writer, WRITE.name, &key, &value).1.answered.as_deref());
        let others: Vec<usize> = (0..self.nodes()).filter(|place| *place != writer).collect();
        let read = self.protocol.local_read();
        let patience = self.system.allow(WRITE_LIMIT);
        let mut refusals = Vec::new();
        for &place in &others {
            let (key, value) = self.fresh();
            let write = || self.ask(place, WRITE.name, &key, &value);
            let (answer, exchange) = until_decided(write, &self.starting, &patience);
            let is_lost = || read.is_some_and(|read| self.read_until(writer, read, &key, &value).is_none());
            let refuses = match answer.outcome {
                Outcome::Fail => exchange.answered.is_some(),
                Outcome::Info => exchange.answered.is_some() && is_lost(),
                Outcome::Ok => !self.has_roles && form(exchange.answered.as_deref()) != accepted && is_lost(),
            };
            // In a sharded store, `writer` may reject this key too.
            if !refuses || self.ask(writer, WRITE.name, &key, &value).0.outcome != Outcome::Ok {
                return None;
            }
            let leads = |text: &str| self.system.shared.targets.place_of(text) == Some(writer);
            let refusal = Refusal::of(&answer, &exchange, leads);
            // The outcome a run would record with the rule.
            let outcome = if refusal.rule.is_some() { Outcome::Fail } else { answer.outcome };
            self.note(place, WRITE.name, &exchange, meaning(WRITE.name, &Answer { outcome, ..answer }));
            refusals.push(refusal);
        }
        (!others.is_empty()).then(|| Writer::new(self.node(writer), &refusals, || self.has_roles))
    }
}

/// Normalises a response by removing numbers and quoted strings other than field names.
fn form(answer: Option<&str>) -> Option<Json> {
    fn strip(json: Json) -> Json {
        match json {
            Json::Object(members) => {
                Json::Object(members.into_iter().map(|(name, json)| (name, strip(json))).collect())
            }
            Json::Array(list) => Json::Array(list.into_iter().map(strip).collect()),
            Json::Bool(_) | Json::Null => json,
            Json::Number(_) | Json::String(_) => Json::String(String::new()),
        }
    }
    answer.and_then(|answer| serde_json::from_str(answer).ok()).map(strip)
}
