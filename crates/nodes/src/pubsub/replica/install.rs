//! Snapshots: a follower that needs discarded entries gets the leader's state in parts (section 7).

use super::entries::Entries;
use super::underway::{Incoming, Outgoing};
use super::{Replica, Role};
use crate::pubsub::rpc::{Outcome, Rpc};
use crate::pubsub::topics::{Snapshot, Topics};

/// The size of a part, in bytes.
const PART_BYTES: usize = 128 << 10;
/// The time after which an unanswered part is sent again, in ms.
const RESEND_MS: u64 = 500;
/// The largest accepted state, in bytes.
const MAX_BYTES: usize = 1 << 30;

impl Replica {
    /// Sends the next part of the state, or a heartbeat while an answer is pending.
    pub(super) fn send_install(&mut self, to: usize) {
        let now_ms = self.now.awake_ms;
        let none = matches!(&self.role, Role::Leader(leading) if leading.peers[to].install.is_none());
        let fresh = if none { self.outgoing() } else { None };
        let Role::Leader(leading) = &mut self.role else { return };
        let round = leading.round;
        let peer = &mut leading.peers[to];
        peer.install = peer.install.take().or(fresh);
        let Some(install) = &mut peer.install else { return };
        let overdue = now_ms >= install.since_ms + RESEND_MS;
        let piece = if install.sent && !overdue {
            String::new()
        } else {
            (install.sent, install.since_ms) = (true, now_ms);
            let end = install.text.ceil_char_boundary(install.have + PART_BYTES);
            install.text[install.have..end].to_owned()
        };
        let (index, last_term) = (install.index, install.last_term);
        let (offset, total) = (install.have, install.text.len());
        let term = self.term;
        self.send(to, Rpc::Install { term, round, index, last_term, offset, total, piece });
    }

    fn outgoing(&self) -> Option<Outgoing> {
        let last_term = self.log.term(self.applied)?;
        let snapshot = self.topics.snapshot(self.applied, last_term);
        let text = serde_json::to_string(&snapshot).ok()?.into();
        Some(Outgoing { index: self.applied, last_term, text, have: 0, since_ms: 0, sent: false })
    }

    /// Adds a part. Returns the number of received bytes.
    pub(super) fn on_install(&mut self, last: (u64, u64), offset: usize, total: usize, piece: &str) -> usize {
        if last.0 <= self.commit {
            // This node already has all of it.
            self.incoming = None;
            return total;
        }
        if self.incoming.as_ref().is_none_or(|incoming| (incoming.last, incoming.total) != (last, total)) {
            self.incoming = Some(Incoming { last, total, text: String::new() });
        }
        let Some(incoming) = &mut self.incoming else { return 0 };
        if offset == incoming.text.len() && total <= MAX_BYTES {
            incoming.text.push_str(piece);
        }
        if incoming.text.len() < total {
            return incoming.text.len();
        }
        let Ok(snapshot) = serde_json::from_str::<Snapshot>(&incoming.text) else {
            self.incoming = None;
            return 0;
        };
        self.incoming = None;
        self.restore(&snapshot);
        total
    }

    fn restore(&mut self, snapshot: &Snapshot) {
        self.notes.push(format!("installs the state as of entry {}", snapshot.index));
        let rest = if self.log.term(snapshot.index) == Some(snapshot.term) {
            self.log.from(snapshot.index + 1)
        } else {
            Vec::new()
        };
        self.log = Entries::after(snapshot.index, snapshot.term);
        rest.into_iter().for_each(|entry| self.log.push(entry));
        self.topics = Topics::restore(snapshot, self.setup.bug, Some(&self.topics));
        if snapshot.stamp.key() > self.stamp.key() {
            self.stamp = snapshot.stamp;
        }
        (self.commit, self.applied) = (snapshot.index, snapshot.index);
        self.state_changed();
        // Entries appended here up to that index are either in the state or lost.
        let later = self.proposed.split_off(&(snapshot.index + 1));
        for (_, proposed) in std::mem::replace(&mut self.proposed, later) {
            let known = self.topics.knows(&proposed.id);
            self.answer(proposed.asker, if known { Outcome::Published } else { Outcome::Replaced });
        }
        self.commit_to(snapshot.index);
    }

    pub(super) fn on_installed(&mut self, from: usize, index: u64, have: usize) {
        let Role::Leader(leading) = &mut self.role else { return };
        let peer = &mut leading.peers[from];
        let Some(install) = peer.install.as_mut().filter(|install| install.index == index) else { return };
        if have >= install.text.len() {
            peer.matched = peer.matched.max(index);
            peer.next = index + 1;
            peer.probing = true;
            peer.install = None;
            self.advance_commit();
        } else if have > install.have && install.text.is_char_boundary(have) || have == 0 && install.have > 0
        {
            // Either more than before, or nothing after a restart.
            (install.have, install.sent) = (have, false);
        } else {
            return;
        }
        self.send_next(from);
    }
}
