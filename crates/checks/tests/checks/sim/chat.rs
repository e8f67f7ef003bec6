//! Simulated chats in which some nodes have a bug: no cause may say that one of the others was wrong.

use std::collections::{BTreeSet, HashMap};

use checks::find;
use histories::history::sent::SentWrite;
use histories::history::{History, SentWrites};
use histories::seed::Rng;

use super::{NAMES, World};
use crate::causes::sent::sent;
use crate::chat::{Chat, chat};

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Order {
    /// Lamport's algorithm: a message is delivered once everybody was heard with a later timestamp.
    Timestamps,
    /// A gives all messages their order, and delivers them at once.
    Sequencer,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Bug {
    /// Delivers some of its own messages at once.
    OwnFirst,
    /// Delivers some messages as soon as they come.
    OnArrival,
}

/// One in so many messages shows the bug.
const RARELY: u64 = 12;

/// A text, if there is one, with its sender and its timestamp.
type Packet = (u64, usize, Option<String>);

enum Event {
    Say(usize, String),
    Arrive { from: usize, to: usize, packet: Packet },
}

pub struct Group {
    order: Order,
    bug: Bug,
    wrong: Vec<usize>,
    world: World<Event>,
    chat: Chat,
    clocks: [u64; 3],
    heard: [[u64; 3]; 3],
    waiting: [BTreeSet<(u64, usize, String)>; 3],
    delivered: [BTreeSet<String>; 3],
    sent: Vec<SentWrite>,
    times: String,
    last_ms: HashMap<(usize, usize), u64>,
}

impl Group {
    fn send(&mut self, from: usize, to: usize, packet: Packet) {
        // A connection keeps the order.
        let last = self.last_ms.entry((from, to)).or_default();
        *last = (self.world.now + 1 + self.world.rng.below(12)).max(*last);
        let (names, now, came) = ([NAMES[from], NAMES[to]], self.world.now, *last);
        self.times += &format!("{},{},tcp,9,{now}.000,{came}.000\n", names[0], names[1]);
        self.sent.extend(packet.2.as_ref().map(|text| SentWrite {
            message: format!(r#"{{"clock": {}, "text": "{text}", "sent_at": {now}}}"#, packet.0),
            ..sent(names[0], names[1], text, now)
        }));
        self.world.at(came - now, Event::Arrive { from, to, packet });
    }

    fn send_all(&mut self, from: usize, packet: &Packet) {
        (0..3).filter(|to| *to != from).for_each(|to| self.send(from, to, packet.clone()));
    }

    fn deliver(&mut self, node: usize, text: &str) {
        if self.delivered[node].insert(text.to_owned()) {
            self.chat = std::mem::take(&mut self.chat).got(self.world.now, NAMES[node], text);
        }
    }

    fn errs(&mut self, node: usize, bug: Bug) -> bool {
        self.bug == bug && self.wrong.contains(&node) && self.world.rng.below(RARELY) == 0
    }

    fn say(&mut self, node: usize, text: &str) {
        self.chat = std::mem::take(&mut self.chat).sent(self.world.now, NAMES[node], text);
        if self.errs(node, Bug::OwnFirst) {
            self.deliver(node, text);
        }
        self.clocks[node] += 1;
        let packet = (self.clocks[node], node, Some(text.to_owned()));
        match (self.order, node) {
            (Order::Timestamps, _) => {
                self.send_all(node, &packet);
                self.waiting[node].insert((packet.0, node, text.to_owned()));
            }
            (Order::Sequencer, 0) => {
                self.send_all(0, &packet);
                self.deliver(0, text);
            }
            (Order::Sequencer, _) => self.send(node, 0, packet),
        }
    }

    fn receive(&mut self, node: usize, from: usize, (stamp, sender, text): Packet) {
        if let Some(text) = text.as_deref().filter(|_| self.errs(node, Bug::OnArrival)) {
            self.deliver(node, text);
        }
        if let (Order::Sequencer, Some(text)) = (self.order, &text) {
            if node == 0 {
                self.send_all(0, &(stamp, sender, Some(text.clone())));
            }
            return self.deliver(node, text);
        }
        self.clocks[node] = self.clocks[node].max(stamp) + 1;
        self.heard[node][from] = stamp;
        if let Some(text) = text {
            self.waiting[node].insert((stamp, sender, text));
            self.clocks[node] += 1;
            self.send_all(node, &(self.clocks[node], node, None));
        }
        while let Some((stamp, sender, text)) = self.waiting[node].first().cloned() {
            let is_heard = |other: usize| (self.heard[node][other], other) > (stamp, sender);
            if !(0..3).all(|other| other == node || other == sender || is_heard(other)) {
                break;
            }
            self.waiting[node].pop_first();
            self.deliver(node, &text);
        }
    }

    pub fn run(seed: u64, order: Order, bug: Bug, wrong: &[usize]) -> History {
        let mut group = Group {
            order,
            bug,
            wrong: wrong.to_vec(),
            world: World::new(Rng::new(seed, "chat"), 1_000_000),
            chat: chat(""),
            clocks: [0; 3],
            heard: [[0; 3]; 3],
            waiting: Default::default(),
            delivered: Default::default(),
            sent: Vec::new(),
            times: "from,to,kind,bytes,sent_ms,received_ms\n".to_owned(),
            last_ms: HashMap::new(),
        };
        let mut at_ms = 0;
        for number in 0..150 {
            at_ms += group.world.rng.between(1, 7);
            let node = group.world.rng.below(3) as usize;
            group.world.at(at_ms, Event::Say(node, format!("m{number}")));
        }
        while let Some(event) = group.world.next() {
            match event {
                Event::Say(node, text) => group.say(node, &text),
                Event::Arrive { from, to, packet } => group.receive(to, from, packet),
            }
        }
        let sent = SentWrites::new(group.sent, true).with_times(group.times.as_bytes()).unwrap();
        History { sent: Some(sent), ..group.chat.history() }
    }
}

/// The nodes of which a cause says that they delivered something wrongly.
fn blamed(cause: &str) -> Vec<usize> {
    let is_open = ["One of them", "Each of them", "Both "].iter().any(|start| cause.starts_with(start));
    let is_named = |node: &usize| {
        ["delivered", "had delivered"].iter().any(|verb| cause.contains(&format!("{} {verb} ", NAMES[*node])))
    };
    (0..3).filter(|node| !is_open && is_named(node)).collect()
}

#[test]
fn only_nodes_with_a_bug_are_said_to_be_wrong() {
    let one_of_three = [vec![0], vec![1], vec![2]];
    let followers = [vec![1], vec![2], vec![1, 2]];
    for (order, groups) in [(Order::Timestamps, one_of_three), (Order::Sequencer, followers)] {
        for bug in [Bug::OwnFirst, Bug::OnArrival] {
            let mut named = 0;
            for (seed, wrong) in (0..20).flat_map(|seed| groups.iter().map(move |wrong| (seed, wrong))) {
                let history = Group::run(seed, order, bug, wrong);
                for violation in find("total-order").unwrap().check(&history).violations {
                    let blamed = blamed(&violation.cause);
                    let is_right = blamed.iter().all(|node| wrong.contains(node));
                    assert!(
                        is_right,
                        "{order:?} {bug:?} {wrong:?} {seed}: {} {}",
                        violation.story, violation.cause
                    );
                    named += blamed.len();
                }
            }
            assert!(named > 20 || order == Order::Sequencer, "{order:?} {bug:?}: {named}");
        }
    }
}

#[test]
fn a_correct_chat_has_no_violations() {
    for (seed, order) in (0..20).flat_map(|seed| [(seed, Order::Timestamps), (seed, Order::Sequencer)]) {
        let found = find("total-order").unwrap().check(&Group::run(seed, order, Bug::OwnFirst, &[]));
        assert!(found.violations.is_empty(), "{order:?} {seed}: {:#?}", found.violations);
    }
}
