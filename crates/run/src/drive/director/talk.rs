//! The thread that sends events to a director, and carries out its answers.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Write as _;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender};
use std::time::{Duration, Instant};

use serde_json::{Value as Json, json};
use tokio::sync::mpsc::UnboundedSender;

use super::faults::{self, Faults};
use super::orders::{self, Ordered, Scope};
use crate::context::RunContext;
use crate::drive::happening::Input;
use crate::finish::checkers::Process;
use clients::load::{Completed, LoadSpec, Order, SingleRequest};
use config::units::show_duration;
use histories::history::Name;
use histories::history::nemesis::Edge;
use reports::results::Failure;
use reports::style::{clean, one_line};
use workload::fault::roster::Roster;
use workload::fault::world::Message;
use workload::{Director, Workload};

/// So many events are sent before their answers are read.
const BATCH: usize = 256;
/// The most operations that wait for one client, and the most times that are waited for.
const MAX_WAITING: usize = 100_000;
/// How often it looks who leads.
const POLL: Duration = Duration::from_millis(10);
/// The most characters of a line that a message quotes.
const QUOTED_CHARS: usize = 300;
/// A skipped fault lasts this long at least, as the director may answer its end with the next one.
const PRETENDED: Duration = Duration::from_millis(100);

/// What becomes an event when its time has come.
enum Due {
    /// The `name` of a `wait`.
    Timer(Json),
    Pretended(u64, Edge),
}

struct Client {
    orders: UnboundedSender<Order>,
    /// The name and the text of each order that has not ended.
    waiting: VecDeque<(Json, Arc<str>)>,
}

pub(super) struct Talk {
    spec: Director,
    load: LoadSpec,
    roster: Roster,
    seed: u64,
    /// What the workload's `[[request]]`s write.
    requested: Vec<SingleRequest>,
    shared: Arc<RunContext>,
    nemesis: Sender<Message>,
    clients: Vec<Client>,
    faults: Faults,
    /// By their time and a running number.
    due: BTreeMap<(Duration, u64), Due>,
    waits: u64,
    epoch: Instant,
    leader: Option<Name>,
    /// The nodes that faults have ended after the heal, and that are not ready again.
    starting: BTreeSet<String>,
    /// Whether orders are carried out.
    is_open: bool,
    /// After the heal: is dropped when nothing is under way.
    done: Option<Sender<()>>,
}

fn quoted(line: &str) -> String {
    format!("`{}`", one_line(&clean(line), QUOTED_CHARS))
}

fn wrong(order: &str, why: &str) -> String {
    format!("ordered {}: {why}", quoted(order))
}

fn clients(orders: Vec<UnboundedSender<Order>>) -> Vec<Client> {
    orders.into_iter().map(|orders| Client { orders, waiting: VecDeque::new() }).collect()
}

impl Talk {
    pub fn new(
        workload: &Workload,
        spec: Director,
        shared: Arc<RunContext>,
        nemesis: Sender<Message>,
        orders: Vec<UnboundedSender<Order>>,
    ) -> Self {
        Self {
            faults: Faults::new(workload, &spec),
            spec,
            load: workload.load.clone(),
            roster: workload.roster.clone(),
            seed: workload.seed,
            requested: workload.requests.iter().map(|scheduled| scheduled.request.clone()).collect(),
            shared,
            nemesis,
            clients: clients(orders),
            due: BTreeMap::new(),
            waits: 0,
            epoch: Instant::now(),
            leader: None,
            starting: BTreeSet::new(),
            is_open: true,
            done: None,
        }
    }

    /// Starts the program, and returns its answer to `init`. That comes before the load, however long the program needs to start.
    pub fn greet(&mut self, log: &Path) -> Result<(Process, String), Failure> {
        let mut process = Process::start(&self.spec.program, Some(log)).map_err(|why| mistake(&why, None))?;
        let interrupt = self.shared.interrupt.clone();
        process.is_interrupted = Some(Box::new(move || interrupt.asked()));
        self.leader = self.shared.targets.leaders().leader_id();
        let init = json!({
            "type": "init", "seed": self.seed, "nodes": self.roster.nodes, "members": self.roster.first_members(),
            "faults": self.faults.kinds, "leader": self.leader, "clients": self.load.clients,
            "duration_ms": self.load.duration.as_millis() as u64, "time_ms": 0,
        });
        match process.write_line(&init.to_string()).and_then(|()| process.read_line()) {
            Ok(answer) => Ok((process, answer)),
            Err(why) => Err(mistake(&format!("{why} (the event was `init`)"), Some(&process))),
        }
    }

    /// Talks to it until [`Input::End`], or its first mistake.
    pub fn go_on(
        mut self,
        first: Result<(Process, String), Failure>,
        inbox: &Receiver<Input>,
    ) -> Result<Faults, Failure> {
        let (mut process, answer) = first?;
        self.epoch = Instant::now();
        let talked = self.carry_out(&answer).and_then(|()| self.converse(&mut process, inbox));
        talked.map(|()| self.faults).map_err(|why| mistake(&why, Some(&process)))
    }

    fn converse(&mut self, process: &mut Process, inbox: &Receiver<Input>) -> Result<(), String> {
        loop {
            let next = self.due.keys().next().map(|(due, _)| due.saturating_sub(self.epoch.elapsed()));
            let first = inbox.recv_timeout(next.map_or(POLL, |next| next.min(POLL))).ok();
            let (mut events, mut is_over) = (Vec::new(), false);
            for input in first.into_iter().chain(inbox.try_iter()).take(BATCH) {
                is_over |= matches!(input, Input::End);
                // Answers to earlier events are no orders for after the heal.
                if matches!(input, Input::Healed(..)) {
                    self.exchange(process, std::mem::take(&mut events))?;
                }
                events.extend(self.event(input)?);
            }
            if is_over {
                return self.exchange(process, events);
            }
            let (now, leader) = (self.epoch.elapsed(), self.shared.targets.leaders().leader_id());
            if std::mem::replace(&mut self.leader, leader) != self.leader {
                events.push(json!({ "type": "leader", "node": self.leader }));
            }
            while let Some(entry) =
                self.due.first_entry().filter(|it| it.key().0 <= now && events.len() < 2 * BATCH)
            {
                events.extend(match entry.remove() {
                    Due::Timer(name) => Some(json!({ "type": "timer", "name": name })),
                    Due::Pretended(id, edge) => self.faults.pretend(id, edge, now),
                });
            }
            self.exchange(process, events)?;
            let is_idle =
                || self.due.is_empty() && self.clients.iter().all(|client| client.waiting.is_empty());
            // Of a node that is on its way up, the director has yet to hear.
            let are_up = || self.starting.iter().all(|node| self.faults.keep_down(node));
            if self.done.is_some() && is_idle() && !self.faults.are_under_way() && are_up() {
                (self.done, self.is_open) = (None, false);
            }
        }
    }

    /// What the director is told of `input`.
    fn event(&mut self, input: Input) -> Result<Option<Json>, String> {
        Ok(Some(match input {
            Input::Operation(client, ended, at) => {
                let order =
                    self.clients.get_mut(client as usize).and_then(|client| client.waiting.pop_front());
                let (name, line) = order.unwrap_or_default();
                let timeout = Duration::from_millis(self.spec.program.timeout_ms);
                if at.elapsed() > timeout {
                    let behind = show_duration(timeout);
                    return Err(format!(
                        "has fallen more than {behind} behind the operations; lower `rate` in [load]"
                    ));
                }
                self.of_operation(client, name, ended.map_err(|why| wrong(&line, &why))?)
            }
            Input::Fault(f, change) => self.faults.note(&f, &change, self.epoch.elapsed()),
            Input::Ready(node) => {
                self.starting.remove(&node);
                json!({ "type": "ready", "node": node })
            }
            Input::Exited { node, expected } => {
                match expected
                    && self.done.is_some()
                    && self.roster_now().members.spare.iter().all(|it| *it != node)
                {
                    true => self.starting.insert(node.clone()),
                    false => self.starting.remove(&node),
                };
                json!({ "type": "exited", "node": node, "expected": expected })
            }
            Input::Healed(orders, done) => {
                (self.clients, self.done, self.is_open) = (clients(orders), Some(done), true);
                json!({ "type": "healed", "members": self.roster_now().first_members() })
            }
            Input::End => json!({ "type": "end" }),
            Input::Command(evidence) => {
                self.faults.note_command(evidence);
                return Ok(None);
            }
            Input::Epoch(epoch) => {
                self.epoch = epoch;
                return Ok(None);
            }
            Input::Close(_closed) => {
                (self.is_open, self.done) = (false, None);
                let skipped = std::mem::take(&mut self.due)
                    .into_iter()
                    .filter(|(_, due)| matches!(due, Due::Pretended(..)));
                self.due = skipped.map(|((_, number), due)| ((Duration::ZERO, number), due)).collect();
                return Ok(None);
            }
        }))
    }

    fn of_operation(&self, client: u32, name: Json, completed: Completed) -> Json {
        let Completed { process, node, request: SingleRequest { op, key, value }, outcome, output, error } =
            completed;
        json!({
            "type": outcome, "name": name, "client": client, "process": process, "node": self.roster.get(node), "f": op.name,
            "key": op.has_key.then_some(key), "input": value.to_json(), "output": output.to_json(), "error": error,
        })
    }

    /// Sends `events`, and carries out the answer to each.
    fn exchange(&mut self, process: &mut Process, mut events: Vec<Json>) -> Result<(), String> {
        let (mut lines, time_ms) = (String::new(), self.epoch.elapsed().as_millis() as u64);
        for event in &mut events {
            event["time_ms"] = time_ms.into();
            // Writing to a string cannot fail.
            let _ = writeln!(lines, "{event}");
        }
        // If it has ended, its last answers show which event it did not survive.
        let sent = if lines.is_empty() { Ok(()) } else { process.write_line(lines.trim_end()) };
        for event in &events {
            let answer = match process.read_line() {
                Err(_) if event["type"] == "end" && process.has_ended_well() => return Ok(()),
                answer => {
                    answer.map_err(|why| format!("{why} (the event was {})", quoted(&event.to_string())))?
                }
            };
            self.carry_out(&answer)?;
        }
        sent?;
        match process.has_more().then(|| process.read_line()) {
            Some(line) => Err(format!(
                "printed {} although no event was waiting: expected one line for each",
                quoted(&line?)
            )),
            None => Ok(()),
        }
    }

    fn carry_out(&mut self, line: &str) -> Result<(), String> {
        let scope = Scope {
            load: &self.load,
            protocol: self.shared.targets.protocol(),
            nodes: self.roster.replicas(),
        };
        let orders = orders::parse(line).map_err(|why| format!("answered {}: {why}", quoted(line)))?;
        let decoded = orders.into_iter().map(|order| {
            // Each order is quoted by itself, as a line may have very many.
            let text = Arc::<str>::from(order.get());
            orders::decode(&text, &scope)
                .map(|order| (order, Arc::clone(&text)))
                .map_err(|why| wrong(&text, &why))
        });
        for ((order, name), text) in decoded.collect::<Result<Vec<_>, _>>()? {
            if self.is_open {
                self.obey(order, name, &text).map_err(|why| wrong(&text, &why))?;
            }
        }
        Ok(())
    }

    fn obey(&mut self, ordered: Ordered, name: Json, line: &Arc<str>) -> Result<(), String> {
        match ordered {
            Ordered::Operation(client, order) => {
                let client = self
                    .clients
                    .get_mut(client)
                    .ok_or("it gives no operations: expected operations = true in [director]")?;
                if client.waiting.len() >= MAX_WAITING {
                    return Err(format!("{MAX_WAITING} operations wait for that client already"));
                }
                if let Some((op, value)) =
                    order.op.zip(order.value.clone()).filter(|_| !self.requested.is_empty())
                {
                    let request = SingleRequest { op, key: order.key.clone().unwrap_or_default(), value };
                    request.must_be_new(self.requested.iter()).map_err(|refusal| refusal.to_string())?;
                }
                client.waiting.push_back((name, Arc::clone(line)));
                // The load may just have ended.
                let _ = client.orders.send(order);
            }
            Ordered::Wait(_) if self.due.len() >= MAX_WAITING => {
                return Err(format!("it waits for {MAX_WAITING} times already"));
            }
            // In simulated time nothing else would ever happen.
            Ordered::Wait(time) => self.wait(time.max(Duration::from_millis(1)), Due::Timer(name)),
            Ordered::Fault(keys) => self.begin(keys, name)?,
            Ordered::End(name) => {
                for id in self
                    .faults
                    .end(&name)
                    .ok_or_else(|| format!("none of its faults has had the `name` {name}"))?
                {
                    match self.spec.skips_faults {
                        true => self.wait(Duration::ZERO, Due::Pretended(id, Edge::End)),
                        false => drop(self.nemesis.send(Message::End(id))),
                    }
                }
            }
        }
        Ok(())
    }

    fn wait(&mut self, time: Duration, due: Due) {
        self.waits += 1;
        self.due.insert((self.epoch.elapsed() + time, self.waits), due);
    }

    /// With those as spares who are no members now.
    fn roster_now(&self) -> Roster {
        let mut roster = self.roster.clone();
        roster.members.spare.clone_from(&self.shared.situations.changes().outside);
        roster
    }

    fn begin(&mut self, keys: toml::Table, name: Json) -> Result<(), String> {
        let (roster, now) = (self.roster_now(), self.epoch.elapsed());
        let mut fault = self.faults.decode(keys, &roster, now)?;
        if self.spec.skips_faults {
            faults::aim(&mut fault, &roster, self.leader.as_deref());
            self.wait(Duration::ZERO, Due::Pretended(fault.id, Edge::Begin));
            if let Some(until) = fault.until {
                self.wait(PRETENDED.max(until - now), Due::Pretended(fault.id, Edge::End));
            }
        } else {
            self.shared.admit(&fault)?;
            // The nemesis outlives this thread.
            let _ = self.nemesis.send(Message::Schedule(Box::new(fault.clone())));
        }
        self.faults.add(fault, name);
        Ok(())
    }
}

fn mistake(what: &str, process: Option<&Process>) -> Failure {
    let log = process.map(Process::last_lines).unwrap_or_default();
    Failure { what: format!("the director {what}"), log, director: true, ..Failure::default() }
}
