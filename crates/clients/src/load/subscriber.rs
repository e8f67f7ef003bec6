//! Subscribers: processes that subscribe to a topic at a node and record the delivered messages.

use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::Targets;
use crate::client::{Client, Request, SubscriberLine};
use histories::history::recorder::{Deliverer, RecordedRequest};
use histories::history::{Entry, Outcome, Value};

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
    last: std::sync::Mutex<LastDelivery>,
}

#[derive(Clone, Debug, Default)]
struct LastDelivery {
    value: Option<Value>,
    /// The number of publications when the current subscription was confirmed; `None`: not confirmed.
    confirmed: Option<u64>,
}

/// The number of subscribers and their process numbers.
#[derive(Clone, Copy, Debug)]
pub struct Numbers {
    /// The process number of the first subscriber.
    pub first: u64,
    /// Added to a subscriber's process number for each new subscription.
    pub stride: u64,
    /// Subscribers per node and topic.
    pub each: u32,
}

impl Subscribers {
    /// Subscribes at every node to every topic in `keys`. Subscribes again whenever a connection ends.
    pub fn start(runtime: &Handle, targets: &Arc<Targets>, keys: &[Arc<str>], numbers: Numbers) -> Self {
        let (stop, stopped) = watch::channel(false);
        let (mut tasks, mut positions) = (JoinSet::new(), Vec::new());
        let mut process = numbers.first;
        for place in 0..targets.list.len() {
            for key in keys {
                for _ in 0..numbers.each {
                    let position =
                        Arc::new(Position { key: Arc::clone(key), last: std::sync::Mutex::default() });
                    positions.push(Arc::clone(&position));
                    let subscriber = Subscriber {
                        targets: Arc::clone(targets),
                        place,
                        process,
                        stride: numbers.stride,
                        position,
                    };
                    tasks.spawn_on(subscriber.follow(stopped.clone()), runtime);
                    process += 1;
                }
            }
        }
        Self { stop, tasks, positions }
    }

    /// Whether all subscribers of `key` have received the messages in its log that were published after they subscribed.
    pub fn are_complete(&self, targets: &Targets, key: &str, log: &[Entry]) -> bool {
        self.positions.iter().filter(|position| *position.key == *key).all(|position| {
            let seen = position.lock().clone();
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
            let value = position.lock().value.clone()?;
            log.iter().rposition(|entry| entry.value == value)
        };
        here.filter_map(place).map(|place| place as u64 + 1).sum()
    }

    pub async fn end(mut self) {
        self.stop.send_replace(true);
        while self.tasks.join_next().await.is_some() {}
    }
}

impl Position {
    fn lock(&self) -> std::sync::MutexGuard<'_, LastDelivery> {
        self.last.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }
}

struct Subscriber {
    targets: Arc<Targets>,
    place: usize,
    process: u64,
    stride: u64,
    position: Arc<Position>,
}

impl Subscriber {
    async fn follow(mut self, mut stop: watch::Receiver<bool>) {
        loop {
            tokio::select! {
                biased;
                _ = stop.wait_for(|stop| *stop) => return,
                () = self.once() => {}
            }
            *self.position.lock() = LastDelivery::default();
            tokio::select! {
                biased;
                _ = stop.wait_for(|stop| *stop) => return,
                () = tokio::time::sleep(RETRY_INTERVAL) => {}
            }
        }
    }

    /// One subscription, from its request to the end of its connection.
    async fn once(&mut self) {
        let targets = Arc::clone(&self.targets);
        let Some(target) = targets.list.get(self.place) else { return };
        let Some(mut client) = targets.client(self.place) else { return };
        let key = Arc::clone(&self.position.key);
        let (process, f) = (self.process, "subscribe");
        let nothing = Value::Nil;
        let asked = RecordedRequest { process, f, key: Some(&key), value: &nothing, node: &target.id };
        targets.recorder.invoke(asked);
        let answer = client.perform(&Request::new(f, &key, &nothing)).await;
        // Read before anything else: messages published after the confirmation must be delivered.
        let published = targets.messages.published();
        targets.recorder.complete(asked, answer.completion());
        targets.live.probed(self.place, f, &answer);
        // Each subscription is a process of its own, even if it was refused.
        self.process += self.stride;
        if answer.outcome != Outcome::Ok {
            return;
        }
        self.position.lock().confirmed = Some(published);
        self.deliver(client.as_mut(), &target.id, process).await;
        targets.recorder.unsubscribed(&target.id, process);
    }

    async fn deliver(&self, client: &mut (dyn Client + 'static), node: &str, process: u64) {
        let by = Deliverer { node, life: None, subscriber: Some(process) };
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
            self.position.lock().value = Some(entry.value);
        }
    }
}
