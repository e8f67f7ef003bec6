//! Crashes and restarts of the model's nodes.

use std::collections::BTreeMap;

use super::{Bug, Durability, Event, Sim, World};

impl Sim {
    pub(super) fn crash(&mut self, node: usize) {
        if !self.nodes[node].up || self.settling {
            return;
        }
        self.nodes[node].up = false;
        let life = self.nodes[node].life;
        for id in 0..self.calls.len() {
            let call = &self.calls[id];
            if call.node == node && !call.closed && call.arrived == Some(life) {
                self.give_up(id, "reset");
            }
        }
        for snap in 0..self.snaps.len() {
            if self.snaps[snap].node == node {
                self.snaps[snap].dead = true;
            }
        }
        // Messages in flight may be lost with it.
        let World { rng, events, .. } = &mut self.world;
        let is_own = |event: &Event| matches!(event, Event::Deliver { from, .. } if *from == node);
        events.retain(|_, event| !is_own(event) || rng.below(2) == 1);
        if self.config.tells_once {
            // Messages that it has sent arrive before the next request.
            let arrived: Vec<Event> = events.values().filter(|event| is_own(event)).cloned().collect();
            events.retain(|_, event| !is_own(event));
            arrived.into_iter().for_each(|event| self.step(event));
        }
        let (found, back) = (self.world.rng.below(3), self.world.rng.between(4, 80));
        self.world.at(found, Event::Exited(node, life));
        self.world.at(back, Event::Start(node));
    }

    pub(super) fn start(&mut self, node: usize) {
        let disk = self.config.durability == Durability::Disk;
        let now = self.world.now as i64;
        let (bug, restarts) = (self.config.bug, self.config.clock_restarts);
        let place = &mut self.nodes[node];
        place.up = true;
        place.life += 1;
        let kept = disk && bug != Some(Bug::ForgetsOnCrash);
        place.store = if kept { place.disk.clone() } else { BTreeMap::new() };
        place.clock = match kept {
            _ if bug == Some(Bug::ClockReset) => 0,
            true => place.disk_clock,
            // Without a disk, a clock can only continue if it starts at the wall clock.
            false if !restarts => now * 1000,
            false => 0,
        };
        if !kept {
            place.disk = BTreeMap::new();
            place.disk_clock = 0;
        }
        place.cache = place.store.clone();
        place.before = BTreeMap::new();
        let life = place.life;
        self.world.started(node, life);
        if self.config.tells_once {
            let asked = (0..3).filter(|peer| *peer != node && self.nodes[*peer].up);
            let held: Vec<_> = asked.flat_map(|peer| self.nodes[peer].store.clone()).collect();
            held.into_iter().for_each(|(key, entry)| self.deliver(node, key, entry));
        }
    }
}
