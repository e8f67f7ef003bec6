//! Searches for the requests that a key-value store supports: tries common ones until a read returns a written value.

use std::cell::OnceCell;
use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value as Json;

use super::distinct::are_keys_distinct;
use super::search::{
    ANSWER_LIMIT, EFFECT_LIMIT, OperationTable, ProtocolSearch, SupportedProtocol, json_commands, parse,
    wants_other_form, words,
};
use super::usual::{COMMAND_PATHS, EMPTY_CONTEXT, GETS, IN_QUERY, KEYS, PAIRS, ROOTS, SETS, VALUES};
use super::{RETRY_INTERVAL, Running, grpc, paths, place, search, status};
use clients::client::{Protocol, Request};
use histories::history::Level;
use histories::history::{Outcome, Value};
use loads::register::{DELETE, READ, WRITE};
use workload::Workload;

/// After this many accepted but unreadable writes, only the write path and known paths are read. After this many
/// similar rejections at different paths, further ones count as nonexistent paths.
const MAX_ALIKE: u32 = 3;
/// Maximum number of known paths read after that.
const MAX_READABLE: usize = 4;
/// For programs that require Telnet line endings.
const CRLF: &str = "request-end = \"\\r\\n\"\n";
/// For programs that respond without a line ending, possibly only once.
const UNFRAMED: &str = "line-end = false        # an answer ends with its connection\n";

/// The built-in protocols that an unknown store is asked in, in this order. The others need a set-up or a gateway, or read
/// more weakly than a workload may expect.
const KNOWN: [&str; 5] = ["lab2", "quorum", "quorum-snake", "etcd", "redis"];

/// The built-in protocol that the store supports, if any.
fn built_in(workload: &Workload, system: &Running) -> Option<SupportedProtocol> {
    let mix = || workload.load.mix.iter().map(|(f, _)| f.as_str());
    let read = mix().find(|f| Level::from_name(f).is_some())?;
    let own = system.shared.targets.protocol().name();
    let others = KNOWN.into_iter().filter(|name| *name != own);
    let known = others.filter_map(|name| Some((name, Protocol::load(name, Path::new(".")).ok()?)));
    let known: Vec<_> = known.filter(|(_, protocol)| mix().all(|f| protocol.has(f))).collect();
    for node in 0..workload.cluster.nodes.len() {
        let mut answers = false;
        for (number, (name, protocol)) in (1..).zip(&known) {
            let (key, value) = (format!("{name}{number}"), Value::int(900_000 + number));
            let mut ask = |f, value| {
                let (answer, exchange) =
                    system.ask(node, protocol, &Request::new(f, &key, value), ANSWER_LIMIT);
                answers |= exchange.answered.is_some();
                answer
            };
            if ask(WRITE.name, &value).outcome != Outcome::Ok {
                continue;
            }
            let shown = ask(read, &Value::Nil);
            let mut tries = 0;
            let fresh = || {
                tries += 1;
                (format!("{key}-{tries}"), Value::int(900_000 + 100 * number + tries))
            };
            if shown.outcome == Outcome::Ok
                && shown.value == value
                && are_keys_distinct((system, node), (protocol, read), (&key, value), fresh) == Some(true)
            {
                return Some(SupportedProtocol { text: None, protocol: Arc::clone(protocol) });
            }
        }
        if !answers {
            break;
        }
    }
    None
}

/// A protocol that the running store supports: a built-in one or, if the load consists only of reads, writes and
/// deletes, a new one.
pub(super) fn find(workload: &Workload, system: &Running) -> Result<SupportedProtocol, String> {
    let is_grpc = !system.speaks_http.get() && grpc::is_spoken(system);
    if !is_grpc && let Some(found) = built_in(workload, system) {
        return Ok(found);
    }
    let other =
        workload.load.mix.iter().find(|(f, _)| ![READ.name, WRITE.name, DELETE.name].contains(&f.as_str()));
    if let Some((other, _)) = other {
        return Err(format!(
            "no other requests were tried: the workload needs `{other}`, whose guarantees cannot be detected"
        ));
    }
    let deletes = workload.load.mix.iter().any(|(f, _)| f == DELETE.name);
    if is_grpc {
        return grpc::find(workload, system, deletes);
    }
    let served = OnceCell::new();
    let (mut tries, mut nearest, mut advice) = (0, None, None);
    // In a system with a leader, other nodes may refuse writes.
    for node in 0..workload.cluster.nodes.len() {
        let mut search = ProtocolSearch::new(system, node, tries);
        let found = match search.speaks_http() {
            true => {
                let served = served.get_or_init(|| paths::roots(system));
                (search.roots, search.served) = (paths::with_usual(served, &ROOTS), served.len());
                search.search_http()
            }
            false => {
                search.transport = "line";
                ["", CRLF, UNFRAMED].into_iter().find_map(|framing| {
                    if search.answers.get() {
                        return None;
                    }
                    search.framing = framing;
                    search.unanswered.set(0);
                    search.search_lines()
                })
            }
        };
        if let Some((write, read)) = found {
            let protocol = search.protocol(&write, &read, deletes);
            if let Some(found) = system.found_so_far(&write, &read) {
                return Err(found);
            }
            if let Some(found) = protocol {
                return Ok(found);
            }
        }
        tries = search.tries;
        nearest = nearest.or(search.nearest);
        // The other nodes expect the same format.
        let is_misfit = search.misfit.is_some() && !search.others_may_take;
        advice = advice.or(search.misfit.as_ref().map(OperationTable::description));
        if !search.answers.get() || search.hangs.get() || is_misfit {
            break;
        }
    }
    // Some gRPC servers also answer HTTP/1, if only with an error.
    if system.speaks_http.get()
        && grpc::is_spoken(system)
        && let Ok(found) = grpc::find(workload, system, deletes)
    {
        return Ok(found);
    }
    let nearest = nearest.map_or_else(String::new, |nearest| format!("; the closest was {nearest}"));
    let advice = advice.map_or_else(String::new, |advice| format!(". {advice}"));
    Err(format!(
        "{tries} other writes were tried, but no read returned their values{nearest}. Describe the interface in \
         a protocol file: `harness manual protocols`{advice}"
    ))
}

/// Adds version locations, such as `rev of by`, to a protocol file's text.
pub(super) fn with_version(text: &str, version: &str) -> String {
    let (ts, origin) = version.split_once(" of ").unwrap_or((version, ""));
    let mut places = format!("ts = \"/{ts}\"\n");
    if !origin.is_empty() {
        places.push_str(&format!("origin = \"/{origin}\"\n"));
    }
    let text: String = text
        .lines()
        .filter(|line| !line.starts_with("find-versions"))
        .map(|line| format!("{line}\n"))
        .collect();
    text.replace("[write]\n", &format!("[write]\n{places}")).replace("[read]\n", &format!("[read]\n{places}"))
}

/// The line of an operation table that locates the error in HTTP responses.
pub(super) const HTTP_ERRORS: &str = "error = [\"/error\", \"/err\"]\n";

/// Whether a rejection may be due to a pending election.
pub(super) fn is_temporary(status: u16) -> bool {
    !matches!(status, 200..=299 | 400 | 404 | 405 | 406 | 415 | 422 | 501)
}

/// Whether an answer has an error, whatever its status.
fn denies(answer: &str) -> bool {
    let answer: Json = serde_json::from_str(answer).unwrap_or_default();
    let errors = ["error", "err"].iter().filter_map(|name| answer.get(name));
    errors.into_iter().any(|error| !matches!(error, Json::Null | Json::Bool(false)) && error != "")
}

impl<'a> ProtocolSearch<'a> {
    fn search_http(&mut self) -> Option<(OperationTable, OperationTable)> {
        // Paths at which writes were accepted that no read returned.
        let mut misleading = 0;
        // The most common forms first, at all paths.
        for (method, has_key) in [("POST", false), ("PUT", true), ("POST", true), ("PUT", false)] {
            for root in self.roots.clone() {
                let path = match (has_key, root) {
                    (true, _) => format!("{root}/{{{{ key }}}}"),
                    (false, "") => "/".to_owned(),
                    (false, _) => root.to_owned(),
                };
                if self.has_one_key && !has_key {
                    break;
                }
                let mut usual = if has_key { VALUES.as_slice() } else { &PAIRS };
                if misleading >= MAX_ALIKE {
                    // It accepts anything at any path, so more bodies add no information.
                    usual = &usual[..1];
                }
                let unseen = self.unseen.get();
                let found = self.try_bodies(root, (method, &path), usual, |word| match has_key {
                    true => vec![format!("{{\"{word}\": {{{{ value }}}}}}")],
                    false => KEYS
                        .map(|key| format!("{{\"{key}\": {{{{ key }}}}, \"{word}\": {{{{ value }}}}}}"))
                        .into(),
                });
                if found.is_some() || self.is_over() {
                    return found;
                }
                misleading += u32::from(self.unseen.get() > unseen);
            }
            // Then with key and value in the URL, at known paths.
            let is_common = (method, has_key) == ("POST", false);
            let served = if is_common { self.roots[..self.served].to_vec() } else { Vec::new() };
            let in_query = |root| OperationTable::http(method, format!("{root}{IN_QUERY}"), None);
            let found = self
                .late()
                .or_else(|| served.into_iter().find_map(|root| self.try_in_path(root, in_query(root))));
            if found.is_some() {
                return found;
            }
        }
        if self.misfit.is_some() && self.served > 0 {
            // The write path is identified, so try only known paths.
            self.roots.truncate(self.served);
        }
        let mut in_path = self.roots.clone().into_iter().flat_map(|root| {
            let path = if root.is_empty() { "/" } else { root };
            let paths = [
                format!("{path}{IN_QUERY}"),
                format!("{path}?key={{{{ key }}}}&val={{{{ value | url }}}}"),
                format!("{root}/{{{{ key }}}}/{{{{ value | url }}}}"),
            ];
            let asks = move |path: String| {
                ["POST", "PUT", "GET"].map(|method| (root, OperationTable::http(method, path.clone(), None)))
            };
            paths.into_iter().flat_map(asks)
        });
        let found = in_path.find_map(|(root, write)| self.try_in_path(root, write));
        if found.is_some() {
            return found;
        }
        let commands = json_commands();
        let at = |path: &'static str| {
            move |text: String| OperationTable::http("POST", path.to_owned(), Some(&text))
        };
        COMMAND_PATHS.iter().find_map(|path| self.search_commands(&commands, at(path)))
    }

    /// Tries a write without a body.
    fn try_in_path(
        &mut self,
        root: &'a str,
        write: OperationTable,
    ) -> Option<(OperationTable, OperationTable)> {
        if self.is_over() {
            return None;
        }
        let (key, value) = self.fresh();
        let is_accepted = matches!(self.ask(WRITE.name, &write, &key, value).status, Some(200..=299));
        let read = is_accepted.then(|| self.read(&write, root, None, (&key, value))).flatten()?;
        Some((write, read))
    }

    /// Tries common bodies at one path, then bodies with words from the error, which may name a missing field.
    fn try_bodies(
        &mut self,
        root: &'a str,
        (method, path): (&str, &str),
        usual: &[&str],
        suggested: impl Fn(&String) -> Vec<String>,
    ) -> Option<(OperationTable, OperationTable)> {
        let mut bodies: VecDeque<String> = usual.iter().map(|body| (*body).to_owned()).collect();
        let mut is_refused = false;
        while let Some(body) = bodies.pop_front().filter(|_| !self.is_over()) {
            let write = OperationTable::http(method, path.to_owned(), Some(&body));
            let (key, value) = self.fresh();
            let mut answer = self.ask(WRITE.name, &write, &key, value);
            while answer.status.is_some_and(is_temporary) && !self.election.is_over() {
                std::thread::sleep(RETRY_INTERVAL);
                answer = self.ask(WRITE.name, &write, &key, value);
            }
            let said = answer.answered.clone().unwrap_or_default();
            self.others_may_take |= search::is_temporary(&answer);
            if self.misfit.is_none() && wants_other_form(&answer) {
                self.misfit = Some(write.clone());
            }
            match answer.status {
                Some(200..=299) if !denies(&said) => {
                    // Stores that need a causal context for writes need one for reads, too.
                    let context = body.contains(EMPTY_CONTEXT).then(|| format!("{{{EMPTY_CONTEXT}}}"));
                    if let Some(read) = self.read(&write, root, context, (&key, value)) {
                        return Some((write, read));
                    }
                    if self.has_one_key && !path.contains("{{ key }}") {
                        return None;
                    }
                }
                // The path or method does not exist, whatever the body.
                Some(404 | 405 | 501) => return None,
                Some(_) if !is_refused => {
                    is_refused = true;
                    // Statically typed stores may accept only strings. Try that next, as they may ignore unknown fields and
                    // accept a write without a value.
                    let as_text = |body: &str| body.replace("{{ value }}", "\"{{ value | raw }}\"");
                    let alike = self.refusals.entry(place::pattern(&said, &[])).or_default();
                    *alike += 1;
                    if *alike > MAX_ALIKE {
                        bodies = [as_text(&body)].into();
                        continue;
                    }
                    bodies.push_front(as_text(&body));
                    let others = usual.iter().filter(|usual| **usual != body && !usual.contains('='));
                    bodies.extend(others.map(|usual| as_text(usual)));
                    bodies.extend(words(&said).iter().flat_map(&suggested));
                    self.note_nearest(&answer);
                }
                // An unexpected body may crash the request's handler.
                None => self.note_nearest(&answer),
                Some(_) => {}
            }
        }
        None
    }

    /// Finds a read that returns the written value: at the write path or, for the first writes, at any path.
    /// `body`: the read's body.
    fn read(
        &mut self,
        write: &OperationTable,
        own: &'a str,
        body: Option<String>,
        written: (&str, i64),
    ) -> Option<OperationTable> {
        // Before the write path, as `GET /set?key=k1` may overwrite the key with an empty value.
        let mut known = self.readable.clone().into_iter().take(MAX_READABLE).filter(|other| *other != own);
        let read = known.find_map(|root| self.read_at(root, write, body.as_deref(), written));
        if read.is_some() {
            return read;
        }
        let is_trusted = self.unseen.get() < MAX_ALIKE;
        // The write may have been acknowledged before it takes effect.
        let patience = self.system.allow(if is_trusted { EFFECT_LIMIT } else { Duration::ZERO });
        let had_one_key = self.has_one_key;
        loop {
            let is_last = patience.is_over();
            if let Some(read) = self.read_at(own, write, body.as_deref(), written) {
                return Some(read);
            }
            if self.has_one_key && !had_one_key {
                return None;
            }
            if is_last || self.is_over() {
                break;
            }
            std::thread::sleep(RETRY_INTERVAL);
        }
        self.unseen.set(self.unseen.get() + 1);
        if !is_trusted {
            self.unread.push((write.clone(), own, body, written.0.to_owned(), written.1));
            return None;
        }
        for root in self.roots.clone().into_iter().filter(|other| *other != own) {
            self.has_path = false;
            let read = self.read_at(root, write, body.as_deref(), written);
            if read.is_some() {
                return read;
            }
            if self.has_path && !self.readable.contains(&root) {
                self.readable.push(root);
            }
        }
        None
    }

    /// The first accepted write that took effect only after its first read.
    fn late(&mut self) -> Option<(OperationTable, OperationTable)> {
        let unread = std::mem::take(&mut self.unread);
        if !unread.is_empty() {
            std::thread::sleep(EFFECT_LIMIT);
        }
        unread.into_iter().find_map(|(write, own, body, key, value)| {
            let read = self.read_at(own, &write, body.as_deref(), (&key, value))?;
            Some((write, read))
        })
    }

    /// A read at this path that returns what `write` has written.
    fn read_at(
        &mut self,
        root: &str,
        write: &OperationTable,
        body: Option<&str>,
        written: (&str, i64),
    ) -> Option<OperationTable> {
        if self.is_over() {
            return None;
        }
        let path = if root.is_empty() { "/" } else { root };
        let reads = [format!("{root}/{{{{ key }}}}"), format!("{path}?key={{{{ key }}}}")];
        let mut reads = reads.into_iter().map(|path| OperationTable::http("GET", path, body));
        let one = reads.find_map(|read| self.shows(write, &read, written));
        one.or_else(|| self.shows_all(write, (path, body), written))
    }

    /// A read of all keys, with key and value locations, if it returns the value.
    fn shows_all(
        &mut self,
        write: &OperationTable,
        (path, body): (&str, Option<&str>),
        (key, value): (&str, i64),
    ) -> Option<OperationTable> {
        let read = OperationTable::http("GET", path.to_owned(), body);
        let answer = self.ask(READ.name, &read.with_any_answer(), key, 0);
        let answer = answer.answered.filter(|_| answer.status.is_some_and(|status| status / 100 == 2))?;
        let places = place::among_all(&answer, key, &value.to_string())?;
        let read = places.into_iter().fold(read, |read, (name, place)| read.with(name, place));
        self.are_distinct(write, &read, (key, value)).then_some(read)
    }

    /// `read` with the value's location, if it returns the written value for this key but not for every key.
    fn shows(
        &mut self,
        write: &OperationTable,
        read: &OperationTable,
        (key, value): (&str, i64),
    ) -> Option<OperationTable> {
        let answer = self.ask(READ.name, &read.with("value", String::new()), key, 0);
        if self.transport == "http" {
            self.note_path(&answer);
        }
        if answer.status.is_some_and(|status| status / 100 != 2) {
            return None;
        }
        let answer = answer.answered?;
        let varying = || self.varying(write, read, &answer);
        let place = place::find(&answer, key, &value.to_string(), varying)?;
        let read = read.with("value", place);
        self.are_distinct(write, &read, (key, value)).then_some(read)
    }

    fn search_lines(&mut self) -> Option<(OperationTable, OperationTable)> {
        let plain = ["NAME {{ key }} {{ value }}", "NAME {{ key }}={{ value }}"];
        let plain = plain.map(|write| [write.to_owned(), "NAME {{ key }}".to_owned()]);
        self.search_commands(&[&plain[..], &json_commands()].concat(), OperationTable::line)
    }

    /// Tries write/read command pairs, with `NAME` as the command name placeholder. `ask` builds the request.
    fn search_commands(
        &mut self,
        commands: &[[String; 2]],
        ask: impl Fn(String) -> OperationTable,
    ) -> Option<(OperationTable, OperationTable)> {
        for [write, read] in commands {
            for set in SETS.iter().flat_map(|word| [(*word).to_owned(), word.to_lowercase()]) {
                if self.is_over() {
                    return None;
                }
                let is_lower = set.starts_with(|letter: char| letter.is_lowercase());
                let write = ask(write.replace("NAME", &set));
                let (key, value) = self.fresh();
                let answer = self.ask(WRITE.name, &write, &key, value);
                if matches!(answer.status, Some(404 | 405 | 501)) {
                    return None;
                }
                let is_refused = answer.answered.is_none_or(|answer| {
                    let words = ["unknown", "invalid", "usage", "unrecognized", "bad command"];
                    denies(&answer) || words.iter().any(|word| answer.to_lowercase().contains(word))
                });
                for get in if is_refused { &[][..] } else { &GETS } {
                    let get = if is_lower { get.to_lowercase() } else { (*get).to_owned() };
                    let read = ask(read.replace("NAME", &get));
                    if let Some(read) = self.shows(&write, &read, (&key, value)) {
                        return Some((write, read));
                    }
                }
            }
        }
        None
    }

    fn protocol(
        &mut self,
        write: &OperationTable,
        read: &OperationTable,
        deletes: bool,
    ) -> Option<SupportedProtocol> {
        let mut text = format!("transport = \"{}\"\n{}", self.transport, self.framing);
        let is_text = |(name, place): &(&str, String)| *name == "value" && place.starts_with("re:");
        let (write, read) = &match self.transport == "line" || read.0.iter().any(is_text) {
            true => self.with_version(write, read),
            false => (write.clone(), read.clone()),
        };
        if self.transport == "http" && !read.0.iter().any(|(name, _)| *name == "ts") {
            text.push_str("find-versions = true    # detect versions in answers by their usual names\n");
        }
        text.push_str(&write.table(WRITE.name));
        text.push_str(&self.acknowledgement_rules(write, read));
        text.push_str(&read.table(READ.name));
        match read.0.iter().any(|(name, _)| *name == "entries") {
            // The same request returns a full snapshot.
            true => text.push_str(&read.table("snapshot")),
            false => text.push_str(&self.missing_key_rule(write, read)),
        }
        if deletes {
            text.push_str(&self.delete(write, read)?.table(DELETE.name));
        }
        if self.transport == "http" {
            text.push_str(&status::status(self).map(|status| status.table("status")).unwrap_or_default());
        }
        let protocol = parse(&text).ok()?;
        Some(SupportedProtocol { text: Some(text), protocol: Arc::new(protocol) })
    }

    /// A request that deletes a key.
    fn delete(&mut self, write: &OperationTable, read: &OperationTable) -> Option<OperationTable> {
        let asks: Vec<OperationTable> = match self.transport {
            "http" => {
                let paths = [write, read].into_iter().flat_map(|ask| &ask.0);
                let paths = paths.filter(|(name, text)| *name == "path" && text.contains("key"));
                let own = paths.map(|(_, path)| OperationTable::http("DELETE", path.clone(), None));
                let others = ["/delete", "/remove", "/del"].into_iter().flat_map(|root| {
                    let body = Some(r#"{"key": {{ key }}}"#);
                    [
                        OperationTable::http("DELETE", format!("{root}/{{{{ key }}}}"), None),
                        OperationTable::http("POST", root.to_owned(), body),
                        OperationTable::http("DELETE", format!("{root}?key={{{{ key }}}}"), None),
                    ]
                });
                own.chain(others).collect()
            }
            _ => ["DELETE", "DEL", "REMOVE", "delete", "del", "remove"]
                .map(|word| OperationTable::line(format!("{word} {{{{ key }}}}")))
                .into(),
        };
        asks.into_iter().find(|delete| {
            let (key, value) = self.fresh();
            self.ask(WRITE.name, write, &key, value);
            let written = self.ask(READ.name, read, &key, 0).answered;
            self.ask(DELETE.name, delete, &key, 0);
            let after = self.ask(READ.name, read, &key, 0).answered;
            written.is_some_and(|body| body.contains(&value.to_string()))
                && after.is_some_and(|body| !body.contains(&value.to_string()))
        })
    }
}
