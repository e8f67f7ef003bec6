//! Requests of clients: publishing messages, and reads that include all acknowledged messages.

use std::sync::Arc;

use super::underway::{Asker, Confirming, Proposed};
use super::{Answer, Replica, Role};
use crate::pubsub::bug::Bug;
use crate::pubsub::entry::{Entry, Post};
use crate::pubsub::rpc::{Outcome, Rpc};

/// The most entries of a leader that wait for a majority. Further messages are refused, or an isolated leader would
/// collect them without limit.
const MAX_WAITING: u64 = 10_000;

impl Replica {
    /// A client of this node publishes a message.
    pub fn publish(&mut self, ticket: u64, topic: String, id: String, text: String, now: super::Now) {
        self.now = now;
        match (&self.role, self.leader) {
            (Role::Leader(_), _) => self.publish_for(Asker::Client(ticket), topic, id, text),
            (_, Some(leader)) => self.send(leader, Rpc::Forward { ticket, topic, id, text }),
            (_, None) => self.answer(Asker::Client(ticket), Outcome::NotLeader),
        }
    }

    pub(super) fn publish_for(&mut self, asker: Asker, topic: String, id: String, text: String) {
        let clock = self.name().to_owned();
        let local = self.has(Bug::DedupLocal);
        let Role::Leader(leading) = &mut self.role else { return self.answer(asker, Outcome::NotLeader) };
        // A message whose id is not committed yet is appended again. The duplicate is detected when it is applied.
        if if local { leading.taken.contains(&id) } else { self.topics.knows(&id) } {
            return self.answer(asker, Outcome::Duplicate);
        }
        if self.log.last() - self.commit >= MAX_WAITING {
            return self.answer(asker, Outcome::Busy);
        }
        if local {
            leading.taken.insert(id.clone());
        }
        let stamp = self.stamp.next(self.now);
        let post = Post { topic, id: id.clone(), stamp, clock, text };
        self.push(Entry { term: self.term, post: Some(Arc::new(post)) });
        self.log_changed(self.log.last());
        if self.has(Bug::AckBeforeCommit) {
            // The followers get it with the next heartbeat.
            return self.answer(asker, Outcome::Published);
        }
        self.proposed.insert(self.log.last(), Proposed { term: self.term, id, asker });
        self.broadcast();
        self.advance_commit();
    }

    pub(super) fn answer(&mut self, asker: Asker, outcome: Outcome) {
        match asker {
            Asker::Client(ticket) => {
                self.answers.push((ticket, Answer::Publish { outcome, redirected: false }))
            }
            Asker::Peer(to, ticket) => self.send(to, Rpc::Forwarded { ticket, outcome }),
        }
    }

    /// A client of this node requests a read that includes all acknowledged messages (read index, dissertation 6.4).
    pub fn read(&mut self, ticket: u64, now: super::Now) {
        self.now = now;
        match (&self.role, self.leader) {
            (Role::Leader(_), _) => self.read_for(Asker::Client(ticket)),
            (_, Some(leader)) => self.send(leader, Rpc::ReadIndex { ticket }),
            (_, None) => self.on_read_at(ticket, None),
        }
    }

    pub(super) fn read_for(&mut self, asker: Asker) {
        let Role::Leader(leading) = &mut self.role else { return self.read_at(asker, None) };
        // Answers to the next broadcast are later than the request.
        leading.reads.push(Confirming { round: leading.round + 1, asker });
        self.broadcast();
    }

    /// Answers the reads whose broadcast a majority has answered. The leader knows all committed entries only after
    /// an entry of its term is committed; until then reads wait.
    pub(super) fn confirm_reads(&mut self) {
        let me = self.setup.me;
        let majority = self.majority();
        let Role::Leader(leading) = &mut self.role else { return };
        if leading.reads.is_empty() || self.log.term(self.commit) != Some(self.term) {
            return;
        }
        let mut rounds: Vec<u64> = leading.peers.iter().map(|peer| peer.round).collect();
        rounds[me] = leading.round;
        rounds.sort_unstable();
        let confirmed = rounds[rounds.len() - majority];
        let ready: Vec<Confirming> = leading.reads.extract_if(.., |read| read.round <= confirmed).collect();
        for read in ready {
            self.read_at(read.asker, Some(self.commit));
        }
    }

    /// Handles the answer to a read: all acknowledged messages are in the log up to `index`.
    pub(super) fn on_read_at(&mut self, ticket: u64, index: Option<u64>) {
        match index {
            Some(index) if index > self.applied => self.reads.push((index, ticket)),
            _ => self.answers.push((ticket, Answer::Read { confirmed: index.is_some() })),
        }
    }

    /// Removes a request whose client no longer waits.
    pub fn forget(&mut self, ticket: u64) {
        self.reads.retain(|(_, waiting)| *waiting != ticket);
    }
}
