//! Subscribers: processes that subscribe to a topic at a node and record the delivered messages.
//!
//! Those of a client program are watchers: they may follow a register too, and resume after the last position that they were told.

use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::Targets;
use super::plan::Numbers;
use crate::client::{Client, Request, SubscriberLine};
use histories::history::recorder::{Deliverer, RecordedRequest};
use histories::history::{Entry, Outcome, Value};
use loads::watch::Watch;

/// The time between the end of a subscription and the next attempt.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub struct Subscribers {
    stop: watch::Sender<bool>,
    tasks: JoinSet<()>,
    positions: Vec<Arc<Position>>,
}

/// The last message that one subscriber has received.
#[derive(Debug)]
struct Position {
    key: Arc<str>,
    last: parking_lot::Mutex<LastDelivery>,
}

#[derive(Clone, Debug, Default)]
struct LastDelivery {
    value: Option<Value>,
    /// The number of publications when the current subscription was confirmed; `None`: not confirmed.
    confirmed: Option<u64>,
}

impl Subscribers {
    /// Subscribes at every node to each of `keys`, after the time beside it. Subscribes again whenever a connection ends.
    pub fn start(
        runtime: &Handle,
        targets: &Arc<Targets>,
        keys: &[(Arc<str>, Duration)],
        numbers: Numbers,
    ) -> Self {
        let (stop, stopped) = watch::channel(false);
        let (mut tasks, mut positions) = (JoinSet::new(), Vec::new());
        let mut process = numbers.first;
        for place in 0..targets.list.len() {
            for (key, begins) in keys {
                for _ in 0..numbers.each {
                    let position =
                        Arc::new(Position { key: Arc::clone(key), last: parking_lot::Mutex::default() });
                    positions.push(Arc::clone(&position));
                    let subscriber = Subscriber {
                        targets: Arc::clone(targets),
                        place,
                        process,
                        stride: numbers.stride,
                        position,
                        watch: targets
                            .protocol
                            .is_program()
                            .then(|| Watch { watcher: process, ..Watch::default() }),
                    };
                    tasks.spawn_on(subscriber.follow(*begins, stopped.clone()), runtime);
                    process += 1;
                }
            }
        }
        Self { stop, tasks, positions }
    }

    /// Whether all subscribers of `key` have received the messages in its log that were published after they subscribed.
    pub fn are_complete(&self, targets: &Targets, key: &str, log: &[Entry]) -> bool {
        self.positions.iter().filter(|position| *position.key == *key).all(|position| {
            let seen = position.last.lock().clone();
            let place = |value: &Value| log.iter().rposition(|entry| entry.value == *value);
            let rest = match &seen.value {
                None => Some(log),
                Some(value) => place(value).map(|place| &log[place + 1..]),
            };
            let (Some(confirmed), Some(rest)) = (seen.confirmed, rest) else { return log.is_empty() };
            !targets.messages.any_after(key, rest, confirmed)
        })
    }

    /// The positions of all subscribers of `key` in its log, added up.
    pub fn reached(&self, key: &str, log: &[Entry]) -> u64 {
        let here = self.positions.iter().filter(|position| *position.key == *key);
        let place = |position: &Arc<Position>| {
            let value = position.last.lock().value.clone()?;
            log.iter().rposition(|entry| entry.value == value)
        };
        here.filter_map(place).map(|place| place as u64 + 1).sum()
    }

    pub fn stop(&self) {
        self.stop.send_replace(true);
    }

    pub async fn end(mut self) {
        self.stop();
        while self.tasks.join_next().await.is_some() {}
    }
}

struct Subscriber {
    targets: Arc<Targets>,
    place: usize,
    process: u64,
    stride: u64,
    position: Arc<Position>,
    /// Of a watcher: the input of its next subscription.
    watch: Option<Watch>,
}

impl Subscriber {
    async fn follow(mut self, begins: Duration, mut stop: watch::Receiver<bool>) {
        let following = async {
            if !begins.is_zero() {
                tokio::time::sleep(begins).await;
            }
            loop {
                self.once().await;
                *self.position.last.lock() = LastDelivery::default();
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            _ = stop.wait_for(|stop| *stop) => {}
            () = following => {}
        }
    }

    /// One subscription, from its request to the end of its connection.
    async fn once(&mut self) {
        let targets = Arc::clone(&self.targets);
        let place = if self.watch.is_some() { targets.member_for(self.place) } else { self.place };
        let Some(target) = targets.list.get(place) else { return };
        let Some(mut client) = targets.client(place) else { return };
        let key = Arc::clone(&self.position.key);
        let (process, f) = (self.process, "subscribe");
        let input = self.watch.map(Watch::to_value).unwrap_or_default();
        let asked = RecordedRequest { process, f, key: Some(&key), value: &input, node: &target.id };
        targets.recorder.invoke(asked);
        let request = Request { process: Some(process), ..Request::new(f, &key, &input) };
        let answer = client.perform(&request).await;
        // Read before anything else: messages published after the confirmation must be delivered.
        let published = targets.messages.published();
        targets.recorder.complete(asked, answer.completion());
        targets.live.probed(place, f, &answer);
        // Each subscription is a process of its own, even if it was refused.
        self.process += self.stride;
        let mut after = self.watch.and_then(|watch| watch.after);
        if answer.outcome == Outcome::Ok {
            self.position.last.lock().confirmed = Some(published);
            after = match self.deliver(client.as_mut(), &target.id, process, after).await {
                Delivered::Nothing => after.or(answer.value.to_json().as_u64()),
                Delivered::Until(position) => position,
            };
            targets.recorder.unsubscribed(&target.id, process);
        }
        if let Some(watch) = &mut self.watch {
            let compacted = client.compacted().filter(|gone| Some(*gone) > after);
            (watch.after, watch.is_compacted) = (compacted.or(after), compacted.is_some());
        }
    }

    /// Records messages until the subscription ends, which has resumed `after` a position.
    async fn deliver(
        &self,
        client: &mut (dyn Client + 'static),
        node: &str,
        process: u64,
        mut after: Option<u64>,
    ) -> Delivered {
        let by = Deliverer { node, life: None, subscriber: Some(process) };
        let mut delivered = Delivered::Nothing;
        while let Some(heard) = client.heard().await {
            let (named, entry) = match heard {
                SubscriberLine::Message(named, entry) => (named, entry),
                SubscriberLine::Other(line) => {
                    self.targets.recorder.unread(node, Some(process), &line, None);
                    continue;
                }
            };
            let key = named.as_deref().unwrap_or(&self.position.key);
            self.targets.recorder.deliver(by, Some(key), &entry);
            if !client.has_more() {
                self.targets.recorder.flush();
            }
            self.targets.messages.seen(key, &entry.value);
            // After an event without a position, to resume at an earlier one would ask for that event again.
            after = entry.offset.and(after.max(entry.offset));
            delivered = Delivered::Until(after);
            self.position.last.lock().value = Some(entry.value);
        }
        delivered
    }
}

/// What a subscription has brought.
enum Delivered {
    Nothing,
    /// Messages up to this position, if the last one had any.
    Until(Option<u64>),
}
