//! Replication to one peer: a queue with the newest write of each key, which is retried until the peer has it.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use super::bug::Bug;
use super::state::Write;
use crate::http::{HttpError, Url};
use crate::pool::Pool;
use crate::random;
use crate::task;

/// The most concurrent deliveries to a peer that answers.
const WINDOW: usize = 8;
/// The timeout of an attempt while the peer answers.
const SHORT_TIMEOUT: Duration = Duration::from_secs(1);
/// The timeout after one expired: the peer may be slow, not down.
const LONG_TIMEOUT: Duration = Duration::from_secs(5);
/// The shortest delay between attempts if the peer does not answer,
const BACK_OFF_MIN: Duration = Duration::from_millis(250);
/// and the longest.
const BACK_OFF_MAX: Duration = Duration::from_secs(1);
/// The capacity of the queue with [`Bug::BoundedQueue`].
const BOUNDED_WRITES: usize = 32;

/// A peer and the writes to replicate to it.
#[derive(Debug)]
pub struct Peer {
    /// Connections to it.
    pub pool: Pool,
    bug: Option<Bug>,
    queue: Mutex<Queue>,
    queued: Notify,
    reachable: Notify,
}

/// Writes to deliver. Bounded by the number of keys, as a newer write of a key replaces the older one.
#[derive(Debug, Default)]
struct Queue {
    order: VecDeque<String>,
    newest: HashMap<String, Arc<Write>>,
}

impl Queue {
    fn push(&mut self, slot: String, write: Arc<Write>) {
        match self.newest.get_mut(&slot) {
            Some(queued) if queued.version() >= write.version() => {}
            Some(queued) => *queued = write,
            None => {
                self.newest.insert(slot.clone(), write);
                self.order.push_back(slot);
            }
        }
    }

    fn pop(&mut self) -> Option<Arc<Write>> {
        let slot = self.order.pop_front()?;
        self.newest.remove(&slot)
    }
}

/// The retry state of a peer.
struct RetryState {
    /// Consecutive failures.
    failures: u32,
    /// The timeout of the next attempt.
    timeout: Duration,
    /// The earliest time of the next attempt.
    not_before: Instant,
}

impl RetryState {
    /// The most concurrent attempts: only one while the peer does not answer.
    fn window(&self) -> usize {
        if self.failures == 0 { WINDOW } else { 1 }
    }
}

enum Attempt {
    Delivered,
    /// The peer rejected the write, so a retry is useless.
    Rejected(String),
    Failed(HttpError),
}

impl Peer {
    /// A peer with an empty queue, which [`Peer::deliver`] processes.
    pub fn new(url: Url, bug: Option<Bug>) -> Arc<Self> {
        Arc::new(Peer {
            pool: Pool::new(url, if bug == Some(Bug::FireAndForget) { 0 } else { WINDOW }),
            bug,
            queue: Mutex::default(),
            queued: Notify::new(),
            reachable: Notify::new(),
        })
    }

    /// Queues `write` for the peer.
    pub fn tell(self: &Arc<Self>, write: Arc<Write>) {
        if self.bug == Some(Bug::FireAndForget) {
            let peer = Arc::clone(self);
            task::spawn(async move { peer.attempt(&write, SHORT_TIMEOUT).await });
            return;
        }
        let mut queue = self.queue.lock();
        // The bounded queue keeps every write, not the newest of each key, until it is full.
        let slot = if self.bug == Some(Bug::BoundedQueue) {
            if queue.order.len() >= BOUNDED_WRITES {
                return;
            }
            format!("{} {} {}", write.ts, write.origin, write.key)
        } else {
            write.key.clone()
        };
        queue.push(slot, write);
        drop(queue);
        self.queued.notify_one();
    }

    /// The peer has answered, so the next attempt need not wait.
    pub fn seen_alive(&self) {
        self.reachable.notify_one();
    }

    /// Delivers queued writes, for ever. `me` is this node's name for messages.
    pub async fn deliver(self: Arc<Self>, me: &str) {
        let mut under_way = JoinSet::new();
        let mut retry = RetryState { failures: 0, timeout: SHORT_TIMEOUT, not_before: Instant::now() };
        loop {
            let waiting = Instant::now() < retry.not_before;
            let free = !waiting && under_way.len() < retry.window();
            if let Some(write) = free.then(|| self.queue.lock().pop()).flatten() {
                let (peer, timeout) = (Arc::clone(&self), retry.timeout);
                task::spawn_in(&mut under_way, async move {
                    let began = Instant::now();
                    let attempt = peer.attempt(&write, timeout).await;
                    (write, attempt, began.elapsed())
                });
                continue;
            }
            tokio::select! {
                Some(ended) = under_way.join_next() => {
                    if let Ok((write, attempt, took)) = ended {
                        self.settle(me, &mut retry, write, attempt, took);
                    }
                }
                () = sleep_until(retry.not_before), if waiting => {}
                () = self.reachable.notified(), if waiting => retry.not_before = Instant::now(),
                () = self.queued.notified(), if free => {}
            }
        }
    }

    fn settle(&self, me: &str, retry: &mut RetryState, write: Arc<Write>, attempt: Attempt, took: Duration) {
        let peer = self.pool.url.as_str();
        match attempt {
            Attempt::Delivered => {
                if retry.failures > 0 {
                    say!("{me}: {peer} answers again");
                }
                retry.failures = 0;
                retry.timeout = if took < SHORT_TIMEOUT / 2 { SHORT_TIMEOUT } else { LONG_TIMEOUT };
            }
            Attempt::Rejected(why) => say!("{me}: {peer} rejects {}: {why}", write.key),
            Attempt::Failed(error) => {
                if retry.failures == 0 {
                    say!("{me}: {peer} does not answer: {error}");
                }
                retry.failures = retry.failures.saturating_add(1);
                if matches!(error, HttpError::TimedOut) {
                    retry.timeout = LONG_TIMEOUT;
                }
                retry.not_before = Instant::now() + back_off(retry.failures);
                self.put_back(write, &error);
            }
        }
    }

    fn put_back(&self, write: Arc<Write>, error: &HttpError) {
        match self.bug {
            // Drops everything for a peer that is down.
            Some(Bug::NoCatchUp) if matches!(error, HttpError::Refused) => {
                *self.queue.lock() = Queue::default();
            }
            Some(Bug::BoundedQueue) => {
                let slot = format!("{} {} {}", write.ts, write.origin, write.key);
                self.queue.lock().push(slot, write);
            }
            _ => self.queue.lock().push(write.key.clone(), write),
        }
    }

    async fn attempt(&self, write: &Write, timeout: Duration) -> Attempt {
        let body = match serde_json::to_vec(write) {
            Ok(body) => Bytes::from(body),
            Err(error) => return Attempt::Rejected(error.to_string()),
        };
        match self.pool.call("/replicate", Some(body), timeout).await {
            Err(error) => Attempt::Failed(error),
            Ok((status, _)) if status.is_success() => Attempt::Delivered,
            Ok((status, body)) if status.is_client_error() => {
                let body: String = String::from_utf8_lossy(&body).chars().take(200).collect();
                Attempt::Rejected(format!("{status} {body}"))
            }
            Ok((status, _)) => Attempt::Failed(HttpError::Broken(format!("it answers {status}"))),
        }
    }
}

/// The delay before the next attempt after consecutive `failures`. Half of it is random, so that nodes do not retry
/// at the same time.
fn back_off(failures: u32) -> Duration {
    let whole = BACK_OFF_MIN.saturating_mul(1 << failures.saturating_sub(1).min(8)).min(BACK_OFF_MAX);
    whole / 2 + Duration::from_millis(random::below(whole.as_millis() as u64 / 2 + 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(key: &str, ts: u64) -> Arc<Write> {
        Arc::new(Write { key: key.into(), value: ts.into(), ts, origin: "A".into() })
    }

    fn drain(peer: &Peer) -> Vec<u64> {
        std::iter::from_fn(|| peer.queue.lock().pop()).map(|write| write.ts).collect()
    }

    fn peer(bug: Option<Bug>) -> Arc<Peer> {
        Peer::new(Url::parse("http://127.0.0.1:1").unwrap(), bug)
    }

    #[test]
    fn the_queue_holds_the_newest_write_of_each_key() {
        let peer = peer(None);
        for (key, ts) in [("k1", 1), ("k2", 2), ("k1", 3)] {
            peer.tell(write(key, ts));
        }
        peer.put_back(write("k1", 1), &HttpError::TimedOut);
        peer.put_back(write("k3", 0), &HttpError::Refused);
        assert_eq!(drain(&peer), [3, 2, 0]);
    }

    #[test]
    fn the_bugs_of_the_queue_lose_writes() {
        let bounded = peer(Some(Bug::BoundedQueue));
        (0..40).for_each(|ts| bounded.tell(write("k", ts)));
        assert_eq!(drain(&bounded), (0..32).collect::<Vec<_>>());

        let forgetful = peer(Some(Bug::NoCatchUp));
        forgetful.put_back(write("k1", 1), &HttpError::Refused);
        forgetful.put_back(write("k2", 2), &HttpError::TimedOut);
        assert_eq!(drain(&forgetful), [2]);
    }

    #[test]
    fn delays_are_bounded() {
        for failures in [1, 2, 3, 50, u32::MAX] {
            let wait = back_off(failures);
            assert!(wait >= BACK_OFF_MIN / 2 && wait <= BACK_OFF_MAX, "{failures}: {wait:?}");
        }
    }
}
