//! Simulated groups that remove members which they do not hear, and tell nobody. Those that do so correctly must not be
//! blamed; those with a bug must be found, also after a fault.

use std::collections::{BTreeSet, VecDeque};

use checks::power::Power;
use checks::{Run, Verdict};
use histories::history::History;
use histories::seed::Rng;

use crate::chat::{Chat, chat};
use crate::tiers::{Size, in_both_tiers};

const NODES: [&str; 3] = ["A", "B", "C"];
/// The load ends; faults have ended by then.
const LOAD_MS: u64 = 9_800;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Bug {
    None,
    /// C delivers nine in ten messages after the first fault, though no fault ever touches it.
    Forgets,
    /// After an outage too short for a removal, a process takes messages and sends none.
    Hangs,
    /// A restarted process hears only itself.
    Deaf,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Outage {
    Killed,
    Paused,
    Cut,
}

#[derive(Clone, Default)]
struct Member {
    is_in: bool,
    /// When it was last heard, or was let in.
    heard_ms: u64,
    /// When the others will be done with removing it.
    removed_at: Option<u64>,
    joins_at: Option<u64>,
    to_send: VecDeque<String>,
    /// Ordered messages that it has not delivered.
    to_deliver: VecDeque<String>,
    hangs: bool,
    is_deaf: bool,
}

struct Group {
    bug: Bug,
    rng: Rng,
    chat: Chat,
    /// How long a silent member is waited for.
    patience_ms: u64,
    /// Whether a process forgets what it was given while it was out.
    forgets_unsent: bool,
    outages: Vec<(usize, Outage, u64, u64)>,
    members: [Member; 3],
}

impl Group {
    fn new(seed: u64, bug: Bug, outages: Vec<(usize, Outage, u64, u64)>) -> Self {
        let mut rng = Rng::new(seed, "views");
        let mut chat = chat(r#""uniform":true,"views":true"#);
        for (node, outage, from, until) in &outages {
            let node = NODES[*node];
            chat = match outage {
                Outage::Killed => chat.killed(node, *from, *until),
                Outage::Paused => chat.paused(node, *from, *until),
                Outage::Cut => chat.links("partition", node, *from, *until),
            };
        }
        let member = Member { is_in: true, ..Member::default() };
        Group {
            bug,
            patience_ms: 600 + rng.below(2_400),
            forgets_unsent: rng.below(2) == 0,
            rng,
            chat,
            outages,
            members: [member.clone(), member.clone(), member],
        }
    }

    fn out(&self, node: usize, ms: u64) -> Option<Outage> {
        let out =
            self.outages.iter().find(|(who, _, from, until)| *who == node && (*from..*until).contains(&ms));
        out.map(|(_, outage, ..)| *outage)
    }

    fn leave(&mut self, node: usize) {
        let member = &mut self.members[node];
        (member.is_in, member.removed_at) = (false, None);
        if self.forgets_unsent {
            member.to_send.clear();
        }
    }

    /// Removes silent members if a majority can go on, and lets them in again when they are heard.
    fn change_views(&mut self, ms: u64) {
        let heard: Vec<usize> = (0..3).filter(|node| self.out(*node, ms).is_none()).collect();
        for node in &heard {
            self.members[*node].heard_ms = ms;
        }
        let members = (0..3).filter(|node| self.members[*node].is_in).count();
        let there = heard.iter().filter(|node| self.members[**node].is_in).count();
        for node in 0..3 {
            let silent_ms = ms - self.members[node].heard_ms;
            let late_ms = self.rng.below(400);
            let member = &mut self.members[node];
            if member.is_in
                && member.removed_at.is_none()
                && silent_ms > self.patience_ms
                && 2 * there > members
            {
                member.removed_at = Some(ms + late_ms);
            }
            if member.removed_at.is_some_and(|at| at <= ms) {
                self.leave(node);
            }
        }
        // Too few are left: the group begins anew.
        let members = (0..3).filter(|node| self.members[*node].is_in).count();
        let is_gone = |node: usize| ms - self.members[node].heard_ms > self.patience_ms;
        let is_lost = (0..3).all(|node| heard.contains(&node) || !self.members[node].is_in || is_gone(node));
        if heard.len() > 1 && 2 * there <= members && is_lost {
            (0..3).filter(|node| !heard.contains(node)).for_each(|node| self.leave(node));
            heard.iter().for_each(|node| self.members[*node].is_in = true);
        }
        for node in heard {
            let later_ms = ms + 20 + self.rng.below(800);
            let member = &mut self.members[node];
            if !member.is_in && ms >= *member.joins_at.get_or_insert(later_ms) {
                (member.is_in, member.joins_at) = (true, None);
            }
        }
    }

    /// Gives the next message its place, if every member hears of it.
    fn order(&mut self, ms: u64) {
        let members: Vec<usize> = (0..3).filter(|node| self.members[*node].is_in).collect();
        if members.len() < 2
            || members
                .iter()
                .any(|node| self.out(*node, ms).is_some() || self.members[*node].removed_at.is_some())
        {
            return;
        }
        let first = self.rng.below(3) as usize;
        let sender = (0..3).map(|step| (first + step) % 3).find(|node| {
            self.members[*node].is_in && !self.members[*node].hangs && !self.members[*node].to_send.is_empty()
        });
        let Some(sender) = sender else { return };
        let text = self.members[sender].to_send.pop_front().unwrap();
        for node in members {
            if !self.members[node].is_deaf || node == sender {
                self.members[node].to_deliver.push_back(text.clone());
            }
        }
    }

    fn step(&mut self, ms: u64) {
        for (node, outage, from, until) in self.outages.clone() {
            if outage == Outage::Killed && from == ms {
                self.members[node].to_send.clear();
                self.members[node].to_deliver.clear();
                self.leave(node);
            }
            if until == ms {
                self.members[node].hangs |= self.bug == Bug::Hangs;
                self.members[node].is_deaf |= self.bug == Bug::Deaf;
            }
        }
        self.change_views(ms);
        self.order(ms);
        for (node, name) in NODES.iter().enumerate() {
            if matches!(self.out(node, ms), Some(Outage::Killed | Outage::Paused)) || self.rng.below(3) == 0 {
                continue;
            }
            let Some(text) = self.members[node].to_deliver.pop_front() else { continue };
            let is_disturbed = self.outages.iter().any(|(_, _, from, _)| *from < ms);
            if self.bug == Bug::Forgets && node == 2 && is_disturbed && self.rng.below(10) == 0 {
                continue;
            }
            self.chat = std::mem::take(&mut self.chat).got(ms, name, &text);
        }
    }

    fn run(mut self) -> History {
        let mut said = 0;
        for ms in 10..12_000 {
            if ms < LOAD_MS && self.rng.below(20) == 0 {
                let node = self.rng.below(3) as usize;
                if self.out(node, ms) != Some(Outage::Killed) {
                    let text = format!("m{said}");
                    self.chat = std::mem::take(&mut self.chat).sent(ms, NODES[node], &text);
                    self.members[node].to_send.push_back(text);
                    said += 1;
                }
            }
            self.step(ms);
        }
        self.chat.history()
    }
}

/// Up to four outages, some at the same time.
fn any_outages(seed: u64) -> Vec<(usize, Outage, u64, u64)> {
    let mut rng = Rng::new(seed, "outages");
    let mut outages: Vec<(usize, Outage, u64, u64)> = Vec::new();
    for _ in 0..rng.below(5) {
        let outage = *rng.pick(&[Outage::Killed, Outage::Paused, Outage::Cut]).unwrap();
        let (node, from) = (rng.below(3) as usize, 500 + rng.below(7_000));
        let until = (from + 100 + rng.below(4_000)).min(LOAD_MS - 300);
        // One node has one outage at a time.
        if outages.iter().all(|(other, _, since, to)| {
            (*other != node || until + 50 < *since || *to + 50 < from) && *since != from
        }) {
            outages.push((node, outage, from, until));
        }
    }
    outages
}

fn verdict(history: &History) -> (Verdict, String) {
    let result = checks::find("total-order").unwrap().check(history);
    (result.verdict, format!("{:?} {:#?}", result.reason, result.violations))
}

fn groups_that_remove_silent_members_are_not_blamed(size: Size) {
    let (runs, mut valid) = (size.pick(20, 100), 0);
    for seed in 0..runs {
        let outages = any_outages(seed);
        let history = Group::new(seed, Bug::None, outages.clone()).run();
        let (verdict, why) = verdict(&history);
        assert_ne!(verdict, Verdict::Invalid, "{seed} {outages:?}: {why}");
        for weaker in ["same-order", "causal-order", "fifo-order", "any-order"] {
            let result = checks::find(weaker).unwrap().check(&history);
            assert_ne!(
                result.verdict,
                Verdict::Invalid,
                "{weaker} {seed} {outages:?}: {:#?}",
                result.violations
            );
        }
        valid += u64::from(verdict == Verdict::Valid);
    }
    assert!(valid * 10 >= runs * 9, "{valid} of {runs}");
}

/// A and B are out one after the other, as in killed-sender.toml.
fn in_turn(outage: Outage, for_ms: u64) -> Vec<(usize, Outage, u64, u64)> {
    vec![(0, outage, 2_000, 2_000 + for_ms), (1, outage, 6_000, 6_000 + for_ms)]
}

#[test]
fn a_node_that_no_fault_touched_must_not_miss_messages() {
    for outage in [Outage::Killed, Outage::Paused, Outage::Cut] {
        for seed in 0..5 {
            let (verdict, why) = verdict(&Group::new(seed, Bug::Forgets, in_turn(outage, 1_500)).run());
            assert_eq!(verdict, Verdict::Invalid, "{outage:?} {seed}: {why}");
            assert!(why.contains("but C delivered") || why.contains("; C was there"), "{why}");
        }
    }
}

#[test]
fn a_process_that_is_silent_after_a_short_outage_is_not_valid() {
    for (outage, seed) in
        [Outage::Paused, Outage::Cut].into_iter().flat_map(|outage| (0..5).map(move |seed| (outage, seed)))
    {
        // A little before the load ends, and long before.
        for (from, expected) in [(8_000, Verdict::Unknown), (3_000, Verdict::Invalid)] {
            let (verdict, why) =
                verdict(&Group::new(seed, Bug::Hangs, vec![(1, outage, from, from + 500)]).run());
            assert_eq!(verdict, expected, "{outage:?} {seed} {from}: {why}");
        }
    }
}

#[test]
fn a_restarted_process_that_hears_only_itself_is_not_valid() {
    for seed in 0..5 {
        let (verdict, why) = verdict(&Group::new(seed, Bug::Deaf, in_turn(Outage::Killed, 1_500)).run());
        assert_eq!(verdict, Verdict::Unknown, "{seed}: {why}");
        assert!(why.contains("delivered nothing that the others said after it was started again"), "{why}");
    }
}

/// The power is what is found if single deliveries are taken away.
#[test]
fn the_power_of_a_chat_counts_what_could_be_blamed() {
    let (mut found, mut expected, mut all) = (0.0, 0.0, 0.0);
    for seed in 0..30 {
        let history = Group::new(seed, Bug::None, any_outages(seed)).run();
        let messages: BTreeSet<String> =
            history.deliveries.iter().map(|delivery| delivery.entry.value.plain()).collect();
        let power = Power::of(&Run::new(&history), &["total-order"]).unwrap().writes;
        let mut rng = Rng::new(seed, "missing");
        let messages: Vec<String> = messages.into_iter().collect();
        for _ in 0..10 {
            let message = rng.pick(&messages).unwrap();
            let places: Vec<usize> = (0..history.deliveries.len())
                .filter(|at| history.deliveries[*at].entry.value.plain() == *message)
                .collect();
            let mut less = history.clone();
            less.deliveries.remove(*rng.pick(&places).unwrap());
            found += f64::from(u8::from(verdict(&less).0 == Verdict::Invalid));
            expected += power as f64 / messages.len() as f64;
            all += 1.0;
        }
    }
    println!("found {found}, expected {expected}, of {all}");
    assert!((found - expected).abs() < 0.05 * all, "found {found}, expected {expected}, of {all}");
}

in_both_tiers!(groups_that_remove_silent_members_are_not_blamed);
