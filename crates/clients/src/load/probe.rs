//! Probes of a node: its readiness, role and content.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::SemaphorePermit;

use super::Targets;
use crate::client::fields::by_key;
use crate::client::{Answer, Client, Request};
use histories::history::Held;
use histories::history::recorder::RecordedRequest;
use histories::history::{Outcome, Value, refused};
use loads::Invoke;

/// Total time limit for refused reads when all keys are read: the node may refuse each only after an internal
/// timeout.
const LONGEST_REFUSING: Duration = Duration::from_secs(10);

/// A snapshot gets the timeout of an operation once more for every so many keys: the node has to list them all, and the harness
/// parses the answers of all nodes in turn.
const KEYS_PER_TIMEOUT: usize = 10_000;

/// Probes one node. A process of its own in the history.
#[derive(Debug)]
pub struct Prober {
    targets: Arc<Targets>,
    place: usize,
    process: u64,
    client: Box<dyn Client>,
}

impl Prober {
    /// A prober of the node with index `place`, with process number `clients + place`; `None`: no such node.
    pub fn new(targets: &Arc<Targets>, clients: u32, place: usize) -> Option<Self> {
        let client = targets.client(place)?;
        Some(Self { targets: Arc::clone(targets), place, process: u64::from(clients) + place as u64, client })
    }

    /// A prober of the node's status that can run in parallel, with process number `clients + nodes + place`.
    pub fn of_status(targets: &Arc<Targets>, clients: u32, place: usize) -> Option<Self> {
        let prober = Self::new(targets, clients, place)?;
        Some(Self { process: prober.process + targets.list.len() as u64, ..prober })
    }

    /// Whether the protocol cannot check readiness: [`Prober::ready`] then always succeeds.
    pub fn lacks_readiness(&self) -> bool {
        let protocol = &self.targets.protocol;
        !protocol.has("ready") && !protocol.has_ready_line()
    }

    /// Checks whether the node is ready. Not recorded.
    ///
    /// # Errors
    /// Why it is not, in a sentence.
    pub async fn ready(&mut self) -> Result<(), String> {
        let targets = Arc::clone(&self.targets);
        let _permit = targets.list[self.place].permit().await;
        self.client.ready().await
    }

    /// Asks a few things that change nothing. Returns how many of them the node answers as its protocol says, and whether
    /// that is all. Not recorded.
    pub async fn understood(&mut self) -> (usize, bool) {
        let targets = Arc::clone(&self.targets);
        let (mut understood, mut is_all) = (0, true);
        for (f, key) in [(loads::register::READ.name, "k1"), ("status", ""), ("snapshot", "")] {
            if targets.protocol.has(f) {
                let answer = self.client.perform(&Request::new(f, key, &Value::Nil)).await;
                let is_ok = answer.outcome == histories::history::Outcome::Ok;
                (understood, is_all) = (understood + usize::from(is_ok), is_all && is_ok);
            }
        }
        (understood, is_all)
    }

    /// The record of a question about the node as a whole.
    fn of_node<'a>(&self, targets: &'a Targets, f: &'a str) -> RecordedRequest<'a> {
        let node = &targets.list[self.place].id;
        RecordedRequest { process: self.process, f, key: None, value: &Value::Nil, node }
    }

    /// Requests the node's role and term. Recorded as one `status` operation and in [`Leaders`](super::Leaders). Ignores
    /// the limit of operations in flight, so that a new leader is found while clients wait for the old one.
    pub async fn status(&mut self) -> Answer {
        let targets = Arc::clone(&self.targets);
        let asked = self.of_node(&targets, "status");
        targets.recorder.invoke(asked);
        let answer = self
            .client
            .perform(&Request { process: Some(self.process), ..Request::new(asked.f, "", &Value::Nil) })
            .await;
        targets.recorder.complete(asked, answer.completion());
        targets.leaders.heard(self.place, &answer);
        targets.live.probed(self.place, asked.f, &answer);
        answer
    }

    /// Reads everything that the node stores, recorded as one `snapshot` operation. If the protocol or the node does not
    /// support snapshots, reads the node's copy of each of `keys` instead, and fails if one of these reads is not answered.
    pub async fn snapshot(&mut self, keys: &[Arc<str>]) -> Answer {
        let targets = Arc::clone(&self.targets);
        let asked = self.of_node(&targets, "snapshot");
        // Only the first request waits for a permit before the invocation; later ones wait within the operation.
        let permit = targets.list[self.place].permit().await;
        targets.recorder.invoke(asked);
        let answer = self.read_state(keys, permit).await;
        let answer = self.under_own_names(answer, keys).await;
        targets.recorder.complete(asked, answer.completion());
        targets.live.probed(self.place, asked.f, &answer);
        answer
    }

    /// Reads the node's copy of each of `keys`, recorded as [`Prober::snapshot`], for nodes whose own snapshot is only a
    /// part of their state.
    pub async fn snapshot_of_reads(&mut self, keys: &[Arc<str>]) -> Answer {
        let targets = Arc::clone(&self.targets);
        let asked = self.of_node(&targets, "snapshot");
        targets.recorder.invoke(asked);
        let answer = self.read_each(keys).await;
        targets.recorder.complete(asked, answer.completion());
        answer
    }

    /// Reads the node's copy of each of `keys`, without recording it. Without such a read nothing is found.
    pub async fn read_each(&mut self, keys: &[Arc<str>]) -> Answer {
        match self.targets.protocol.local_read() {
            Some(read) => self.read_all(read, keys).await,
            None => Answer::held(BTreeMap::new()),
        }
    }

    /// Reads the same as [`Prober::snapshot`], without recording it.
    pub async fn unrecorded_snapshot(&mut self, keys: &[Arc<str>]) -> Answer {
        let state = self.look(keys).await;
        self.under_own_names(state, keys).await
    }

    /// Reads the node's state under whatever names it gives the keys, without recording it.
    pub async fn look(&mut self, keys: &[Arc<str>]) -> Answer {
        let targets = Arc::clone(&self.targets);
        let permit = targets.list[self.place].permit().await;
        self.read_state(keys, permit).await
    }

    /// Performs a final operation, without recording it.
    pub async fn look_by(&mut self, invoke: &Invoke) -> Answer {
        let targets = Arc::clone(&self.targets);
        let _permit = targets.list[self.place].permit().await;
        self.client.perform(&Request::new(invoke.op.name, &invoke.key, &invoke.input)).await
    }

    /// Replaces a state that has other names for the keys, such as `/kv/k1`, by reads of `keys`.
    async fn under_own_names(&mut self, state: Answer, keys: &[Arc<str>]) -> Answer {
        let is_foreign = |held: &BTreeMap<_, _>| {
            !held.is_empty() && !keys.is_empty() && !keys.iter().any(|key| held.contains_key(key))
        };
        match state.snapshot.as_deref().is_some_and(is_foreign)
            && self.targets.protocol.local_read().is_some()
        {
            true => self.read_each(keys).await,
            false => state,
        }
    }

    async fn read_state(&mut self, keys: &[Arc<str>], permit: Option<SemaphorePermit<'_>>) -> Answer {
        let protocol = Arc::clone(&self.targets.protocol);
        let mut answer = None;
        if protocol.has_snapshot() {
            let timeout = self.targets.timeout.saturating_mul(1 + (keys.len() / KEYS_PER_TIMEOUT) as u32);
            let mut state =
                self.client.invoke(&Request::new("snapshot", "", &Value::Nil), timeout, None).await;
            let (prefix, probed) = (self.targets.prefix.get(), self.targets.probed.get());
            if prefix.or(probed).is_some() {
                // A store may put something before a key, as in `/kv/`.
                keep(&mut state, |key| {
                    prefix.is_none_or(|it| key.contains(&**it))
                        && probed.is_none_or(|it| !key.contains(&**it))
                });
            }
            answer = Some(state);
        }
        drop(permit);
        match (answer, protocol.local_read()) {
            (Some(answer), read) if !answer.unsupported || read.is_none() => answer,
            (_, read) => self.read_all(read.unwrap_or(loads::register::READ.name), keys).await,
        }
    }

    /// [`Prober::perform`] if it `is_recorded`, else [`Prober::look_by`].
    pub async fn poll(&mut self, invoke: &Invoke, is_recorded: bool) -> Answer {
        if is_recorded { self.perform(invoke).await } else { self.look_by(invoke).await }
    }

    /// Performs and records a final operation.
    pub async fn perform(&mut self, Invoke { op, key, input, .. }: &Invoke) -> Answer {
        let targets = Arc::clone(&self.targets);
        let target = &targets.list[self.place];
        let f = op.name;
        let asked = RecordedRequest {
            process: self.process,
            f,
            key: op.has_key.then_some(&**key),
            value: input,
            node: targets.recorded_node(self.place),
        };
        let permit = target.permit().await;
        targets.recorder.invoke(asked);
        let answer = self.client.perform(&Request::new(f, key, input)).await;
        drop(permit);
        targets.recorder.complete(asked, answer.completion());
        targets.live.probed(self.place, f, &answer);
        targets.shown(op, key, &answer);
        answer
    }

    async fn read_all(&mut self, read: &str, keys: &[Arc<str>]) -> Answer {
        let targets = Arc::clone(&self.targets);
        let mut held = BTreeMap::new();
        let (mut fields, mut refused) = (Vec::new(), serde_json::Map::new());
        // The first refusal, and how long the node took for all.
        let (mut first, mut refusing) = (None, Duration::ZERO);
        for key in keys {
            let asked = Instant::now();
            let permit = targets.list[self.place].permit().await;
            let answer = self.client.perform(&Request::new(read, key, &Value::Nil)).await;
            drop(permit);
            if answer.outcome != Outcome::Ok {
                let error = answer.error.as_deref().unwrap_or("no answer");
                refusing += asked.elapsed();
                let failed = Answer {
                    error: Some(format!("reading {key}: {error}")),
                    outcome: Outcome::Fail,
                    ..answer.clone()
                };
                if !answer.answered {
                    return failed;
                }
                refused.insert(key.to_string(), error.into());
                first.get_or_insert(failed);
                // Reads of the other keys may succeed.
                if refusing > LONGEST_REFUSING {
                    break;
                }
                continue;
            }
            fields.extend(answer.fields.map(|found| (Arc::clone(key), found)));
            if !answer.value.is_nil() {
                held.insert(Arc::clone(key), Held { value: answer.value, version: answer.version });
            }
        }
        let is_complete = refusing <= LONGEST_REFUSING;
        if let Some(failed) = first.filter(|_| !is_complete || refused.len() == keys.len()) {
            if !held.is_empty() {
                return failed;
            }
            if failed.raw.is_some() {
                return Answer { raw: failed.error.clone(), ..failed };
            }
            // Counts as a refusal, unless it is an internal error.
            let member = match failed.unsupported || !failed.hints.is_empty() {
                true => refused::MEMBER,
                false if failed.status == Some(500) => return failed,
                false => refused::DECLINED,
            };
            return Answer { fields: Some(serde_json::json!({ member: refused }).to_string()), ..failed };
        }
        let refused = (!refused.is_empty()).then(|| serde_json::Value::Object(refused).to_string());
        let told = [("reads", by_key(fields)), (refused::MEMBER, refused)];
        let fields =
            by_key(told.into_iter().filter_map(|(name, members)| Some((name.into(), members?))).collect());
        Answer { fields, ..Answer::held(held) }
    }
}

/// Removes from a snapshot the keys that are not of the load.
fn keep(state: &mut Answer, is_own: impl Fn(&str) -> bool) {
    if let Some(held) = state.snapshot.as_mut().map(Arc::make_mut) {
        held.retain(|key, _| is_own(key));
    }
    state.fields = state.fields.take().and_then(|text| {
        let mut fields: serde_json::Map<_, _> = serde_json::from_str(&text).ok()?;
        let entries = fields.get_mut("entries")?.as_object_mut()?;
        entries.retain(|key, _| is_own(key));
        (!entries.is_empty()).then(|| serde_json::Value::Object(fields).to_string())
    });
}
