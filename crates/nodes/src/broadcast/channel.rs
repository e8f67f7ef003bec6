//! Reliable, ordered messages to and from one incarnation of a peer, over unreliable frames.
//!
//! Uses sequence numbers, cumulative acknowledgements and retransmissions. Messages received out of order are
//! buffered, so only lost ones must be sent again.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use super::message::Message;

/// Time to the first retransmission, in ms; doubled with each.
pub const MIN_RESEND_MS: u64 = 50;
/// Longest time between two retransmissions, in ms.
const MAX_RESEND_MS: u64 = 800;
/// The most unacknowledged messages.
const WINDOW: u64 = 1024;
/// JSON of the messages of one frame, bytes, unless a single one is longer.
const FRAME_BYTES: usize = 12 << 10;
/// The most frames per retransmission. More could overflow the receiver's buffer again.
const MAX_RESENT_FRAMES: usize = 4;
/// Larger messages are split into parts.
const WHOLE_BYTES: usize = 56 << 10;
/// The size of a part in bytes. As a JSON string it takes at most twice as many, as it contains no control
/// characters.
const PART_BYTES: usize = 6 << 10;
/// The largest message that is assembled from parts, in bytes.
const MAX_PARTS_BYTES: usize = 64 << 20;

/// The number of the first message of a frame, and its messages.
pub type Batch = (u64, Vec<Arc<Message>>);

/// The connection between two incarnations.
#[derive(Debug, Default)]
pub struct Channel {
    /// Unacknowledged messages; the first has the number `acked` + 1.
    outgoing: VecDeque<Arc<Message>>,
    acked: u64,
    /// The greatest number sent.
    sent: u64,
    resend_ms: u64,
    /// The time of the next retransmission, in ms.
    again_at: u64,
    /// All messages up to this number have arrived.
    arrived: u64,
    /// Messages received out of order.
    early: BTreeMap<u64, Arc<Message>>,
    /// Messages in order that were not taken yet.
    ready: VecDeque<Arc<Message>>,
    /// The parts of an incomplete message.
    parts: String,
    /// Whether messages have arrived since the last frame was sent.
    pub ack_due: bool,
}

impl Channel {
    /// Queues `message`.
    pub fn push(&mut self, message: &Arc<Message>) {
        if message.weight() <= WHOLE_BYTES {
            self.outgoing.push_back(Arc::clone(message));
            return;
        }
        // Serializing a message cannot fail.
        let text = serde_json::to_string(&**message).unwrap_or_default();
        let mut rest = text.as_str();
        while !rest.is_empty() {
            let (piece, after) = rest.split_at(rest.floor_char_boundary(PART_BYTES));
            rest = after;
            let part = Message::Part { text: piece.to_owned(), more: !rest.is_empty() };
            self.outgoing.push_back(Arc::new(part));
        }
    }

    /// The peer has received all messages up to `number`.
    pub fn acknowledge(&mut self, number: u64, now: u64) {
        let number = number.min(self.sent);
        if number > self.acked {
            self.outgoing.drain(..(number - self.acked) as usize);
            self.acked = number;
            self.resend_ms = MIN_RESEND_MS;
            self.again_at = now + MIN_RESEND_MS;
        }
    }

    /// Adds received messages; returns the duplicates.
    pub fn receive(&mut self, first: u64, messages: Vec<Arc<Message>>) -> Vec<Arc<Message>> {
        let mut again = Vec::new();
        self.ack_due |= !messages.is_empty();
        for (number, message) in (first..).zip(messages) {
            if number <= self.arrived || self.early.contains_key(&number) {
                again.push(message);
            } else if number <= self.arrived + WINDOW && self.ready.len() < WINDOW as usize {
                self.early.insert(number, message);
            }
        }
        while let Some(message) = self.early.remove(&(self.arrived + 1)) {
            self.arrived += 1;
            self.assemble(message);
        }
        again
    }

    fn assemble(&mut self, message: Arc<Message>) {
        let Message::Part { text, more } = &*message else { return self.ready.push_back(message) };
        if self.parts.len() < MAX_PARTS_BYTES {
            self.parts.push_str(text);
        }
        if !more {
            // Invalid messages, which correct peers never send, are dropped.
            if let Ok(message) = serde_json::from_str(&std::mem::take(&mut self.parts)) {
                self.ready.push_back(Arc::new(message));
            }
        }
    }

    /// The next message in order.
    pub fn next(&self) -> Option<&Arc<Message>> {
        self.ready.front()
    }

    pub fn take(&mut self) -> Option<Arc<Message>> {
        self.ready.pop_front()
    }

    /// Drops unsent messages, which the receiver does not need any more.
    pub fn abandon(&mut self) {
        self.sent = self.acked;
        self.outgoing.clear();
    }

    /// All messages up to this number have arrived here.
    pub fn ack(&self) -> u64 {
        self.arrived
    }

    /// The batches to send now: new messages, and retransmissions if they are due.
    pub fn batches(&mut self, now: u64) -> Vec<Batch> {
        let mut batches = Vec::new();
        if self.sent > self.acked && now >= self.again_at {
            let mut from = self.acked + 1;
            while from <= self.sent && batches.len() < MAX_RESENT_FRAMES {
                let batch = self.batch(from, self.sent);
                from += batch.len() as u64;
                batches.push((from - batch.len() as u64, batch));
            }
            self.resend_ms = (self.resend_ms * 2).clamp(MIN_RESEND_MS, MAX_RESEND_MS);
            self.again_at = now + self.resend_ms;
        }
        let last = self.acked + (self.outgoing.len() as u64).min(WINDOW);
        if self.sent == self.acked && last > self.sent {
            self.resend_ms = MIN_RESEND_MS;
            self.again_at = now + MIN_RESEND_MS;
        }
        while self.sent < last {
            let batch = self.batch(self.sent + 1, last);
            let first = self.sent + 1;
            self.sent += batch.len() as u64;
            batches.push((first, batch));
        }
        batches
    }

    /// As many messages from `first..=last` as fit into a frame, at least one.
    fn batch(&self, first: u64, last: u64) -> Vec<Arc<Message>> {
        let mut bytes = 0;
        let range = (first - self.acked - 1) as usize..(last - self.acked) as usize;
        let fits = |message: &&Arc<Message>| {
            let is_first = bytes == 0;
            bytes += message.weight();
            is_first || bytes <= FRAME_BYTES
        };
        self.outgoing.range(range).take_while(fits).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use histories::seed::Rng;

    fn data(n: u64, text: &str) -> Arc<Message> {
        Arc::new(Message::Data { view: 1, n, line: n, ts: n, text: text.into() })
    }

    #[test]
    fn messages_arrive_once_and_in_order_over_an_unreliable_network() {
        send_unreliably(0..8);
    }

    #[test]
    #[ignore = "slow tier: simulates many schedules"]
    fn messages_arrive_once_and_in_order_with_more_seeds() {
        send_unreliably(8..50);
    }

    fn send_unreliably(seeds: std::ops::Range<u64>) {
        for seed in seeds {
            let mut rng = Rng::new(seed, "channel");
            let (mut left, mut right) = (Channel::default(), Channel::default());
            let mut messages: Vec<_> = (1..=300).map(|n| data(n, "x")).collect();
            messages[100] = data(101, &"é\u{2}\"".repeat(40_000));
            messages.iter().for_each(|message| left.push(message));
            let (mut under_way, mut got, mut now) = (Vec::new(), Vec::new(), 0);
            while got.len() < messages.len() {
                now += 10;
                assert!(now < 600_000, "seed {seed}: {} arrived", got.len());
                under_way.extend(left.batches(now));
                rng.shuffle(&mut under_way);
                for _ in 0..rng.below(6) {
                    let Some((first, batch)) = under_way.pop() else { break };
                    if rng.below(4) == 0 {
                        continue;
                    }
                    if rng.below(4) == 0 {
                        under_way.push((first, batch.clone()));
                    }
                    right.receive(first, batch);
                }
                got.extend(std::iter::from_fn(|| right.take()));
                if rng.below(3) == 0 {
                    left.acknowledge(right.ack(), now);
                }
            }
            assert_eq!(got, messages, "seed {seed}");
        }
    }

    #[test]
    fn what_comes_again_is_told_and_nothing_is_sent_again_without_need() {
        let (mut left, mut right) = (Channel::default(), Channel::default());
        left.push(&data(1, "a"));
        let batches = left.batches(0);
        assert_eq!(batches, [(1, vec![data(1, "a")])]);
        assert_eq!(left.batches(MIN_RESEND_MS - 1), []);
        assert_eq!(left.batches(MIN_RESEND_MS), batches, "again");
        assert_eq!(left.batches(MIN_RESEND_MS * 3 - 1), [], "with twice the patience");
        assert_eq!(right.receive(1, batches[0].1.clone()), []);
        assert_eq!(right.receive(1, batches[0].1.clone()), batches[0].1);
        left.acknowledge(7, 200);
        left.acknowledge(1, 200);
        assert_eq!(left.batches(10_000), []);
    }
}
