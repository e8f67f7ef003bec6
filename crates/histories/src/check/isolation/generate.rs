//! Seeded histories of a simulated database, for tests and benchmarks.

use std::io::{self, Write};

use crate::seed::Rng;

/// After so many writes a key is replaced by a new one, so that lists stay short.
const WRITES_PER_KEY: u32 = 32;

/// How the simulated database isolates transactions. A write locks its key, and a transaction that meets a lock fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Store {
    /// Each transaction runs at one moment, so the history is strictly serializable.
    Serial,
    /// Reads see the state at the first step, and a write fails if its key has changed since.
    Snapshot,
    /// Each read sees what is committed at that moment.
    ReadCommitted,
}

#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Simulation {
    pub store: Store,
    /// How many there are, each of 1 to 4 steps.
    pub transactions: usize,
    pub seed: u64,
    /// Whether keys are registers instead of lists.
    pub registers: bool,
    pub clients: usize,
    /// How many keys are in use at a time.
    pub keys: usize,
    /// The share of transactions whose outcome the client does not learn.
    pub unknown: f64,
    /// Whether two further transactions in the middle show write skew.
    pub write_skew: bool,
}

#[derive(Default)]
struct Key {
    /// The committed values, each with the time of its commit.
    values: Vec<(u64, u32)>,
    issued: u32,
    locked_by: Option<usize>,
}

struct Step {
    key: usize,
    /// `None` for a read.
    written: Option<u32>,
    read: Option<Vec<u32>>,
}

#[derive(Default)]
struct Client {
    process: usize,
    steps: Vec<Step>,
    done: usize,
    snapshot: u64,
    /// Whether the transaction has committed, once it has ended.
    committed: Option<bool>,
}

impl Simulation {
    /// Ten clients on ten lists.
    pub fn new(store: Store, transactions: usize, seed: u64) -> Self {
        Simulation {
            store,
            transactions,
            seed,
            registers: false,
            clients: 10,
            keys: 10,
            unknown: 0.0,
            write_skew: false,
        }
    }

    /// Writes the history as JSON lines, in Jepsen's form.
    ///
    /// # Errors
    /// Those of `out`.
    pub fn write(&self, out: impl Write) -> io::Result<()> {
        let mut rng = Rng::new(self.seed, "transactions");
        let mut log = Log { out, index: 0, registers: self.registers };
        let mut active: Vec<usize> = (0..self.keys.max(1)).collect();
        let mut keys: Vec<Key> = active.iter().map(|_| Key::default()).collect();
        let count = self.clients.max(1);
        let mut clients: Vec<Client> =
            (0..count).map(|process| Client { process, ..Client::default() }).collect();
        let (mut begun, mut ended, mut now) = (0, 0, 0);
        while ended < self.transactions {
            now += 1;
            let id = rng.below(count as u64) as usize;
            let client = &mut clients[id];
            if let Some(committed) = client.committed.take() {
                let is_unknown = rng.unit() < self.unknown;
                let known = if committed { "ok" } else { "fail" };
                log.event(client.process, if is_unknown { "info" } else { known }, &client.steps)?;
                let process = client.process + if is_unknown { count } else { 0 };
                *client = Client { process, ..Client::default() };
                ended += 1;
            } else if !client.steps.is_empty() {
                self.advance(id, client, &mut keys, now);
                while self.store == Store::Serial && client.committed.is_none() {
                    self.advance(id, client, &mut keys, now);
                }
            } else if begun < self.transactions {
                if self.write_skew && begun == self.transactions / 2 {
                    log.write_skew(count * (self.transactions + 1), &mut keys)?;
                }
                client.steps =
                    (0..rng.between(1, 4)).map(|_| draw(&mut rng, &mut active, &mut keys)).collect();
                log.event(client.process, "invoke", &client.steps)?;
                begun += 1;
            }
        }
        log.out.flush()
    }

    /// Makes the next step of a transaction, or ends it.
    fn advance(&self, id: usize, client: &mut Client, keys: &mut [Key], now: u64) {
        if client.done == 0 || self.store != Store::Snapshot {
            client.snapshot = now;
        }
        let (before, rest) = client.steps.split_at_mut(client.done);
        if let Some(step) = rest.first_mut() {
            client.done += 1;
            let key = &mut keys[step.key];
            let visible = key.values.partition_point(|(time, _)| *time <= client.snapshot);
            if step.written.is_none() {
                let own = before.iter().filter(|own| own.key == step.key).filter_map(|own| own.written);
                let list: Vec<u32> =
                    key.values[..visible].iter().map(|(_, value)| *value).chain(own).collect();
                step.read = Some(list);
                return;
            }
            if visible == key.values.len() && *key.locked_by.get_or_insert(id) == id {
                return;
            }
        }
        let commits = rest.is_empty();
        for step in &client.steps {
            let key = &mut keys[step.key];
            key.locked_by.take_if(|holder| *holder == id);
            key.values.extend(step.written.filter(|_| commits).map(|value| (now, value)));
        }
        client.committed = Some(commits);
    }
}

fn draw(rng: &mut Rng, active: &mut [usize], keys: &mut Vec<Key>) -> Step {
    let slot = rng.below(active.len() as u64) as usize;
    let key = active[slot];
    if rng.below(2) == 0 {
        return Step { key, written: None, read: None };
    }
    keys[key].issued += 1;
    if keys[key].issued == WRITES_PER_KEY {
        active[slot] = keys.len();
        keys.push(Key::default());
    }
    Step { key, written: Some(keys[key].issued), read: None }
}

struct Log<W> {
    out: W,
    index: u64,
    registers: bool,
}

impl<W: Write> Log<W> {
    fn event(&mut self, process: usize, kind: &str, steps: &[Step]) -> io::Result<()> {
        let Log { out, index, registers } = self;
        write!(
            out,
            r#"{{"index":{index},"time":{index},"process":{process},"type":"{kind}","f":"txn","value":["#
        )?;
        *index += 1;
        for (at, step) in steps.iter().enumerate() {
            out.write_all(if at > 0 { b"," } else { b"" })?;
            let (key, read) = (step.key, step.read.as_ref().filter(|_| kind == "ok"));
            match (step.written, read) {
                (Some(value), _) => {
                    serde_json::to_writer(&mut *out, &(if *registers { "w" } else { "append" }, key, value))
                }
                (None, Some(list)) if *registers => {
                    serde_json::to_writer(&mut *out, &("r", key, list.last()))
                }
                (None, list) => serde_json::to_writer(&mut *out, &("r", key, list)),
            }?;
        }
        out.write_all(b"]}\n")
    }

    /// Two concurrent transactions on two new keys, by `process` and the next one.
    fn write_skew(&mut self, process: usize, keys: &mut Vec<Key>) -> io::Result<()> {
        let first = keys.len();
        keys.extend([Key::default(), Key::default()]);
        for (kind, side) in [("invoke", 0), ("invoke", 1), ("ok", 0), ("ok", 1)] {
            let read = Step { key: first + side, written: None, read: Some(Vec::new()) };
            let write = Step { key: first + 1 - side, written: Some(1), read: None };
            self.event(process + side, kind, &[read, write])?;
        }
        Ok(())
    }
}
