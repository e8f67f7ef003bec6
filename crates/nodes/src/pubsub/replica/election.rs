//! Leader election (sections 5.2 and 5.4.1) with a pre-vote, so that an isolated node does not depose a working
//! leader.

use super::underway::{Asker, Progress};
use super::{ELECTION_MIN_MS, ELECTION_SPREAD_MS, Leading, Replica, Role};
use crate::pubsub::bug::Bug;
use crate::pubsub::entry::Entry;
use crate::pubsub::rpc::Rpc;

impl Replica {
    /// Draws the time of the next election.
    pub(super) fn rest(&mut self) {
        self.election_ms = self.now.awake_ms + ELECTION_MIN_MS + self.draw(ELECTION_SPREAD_MS + 1);
    }

    /// Starts a pre-vote after the election timeout.
    pub(super) fn campaign(&mut self) {
        self.leader = None;
        self.ask_for_votes(true);
    }

    fn ask_for_votes(&mut self, pre: bool) {
        self.rest();
        let mut votes = vec![false; self.setup.members.len()];
        votes[self.setup.me] = true;
        self.role = Role::Candidate { pre, votes };
        let term = if pre { self.term + 1 } else { self.term };
        let (last_index, last_term) = (self.log.last(), self.log.last_term());
        for to in self.others() {
            self.send(to, Rpc::Vote { term, pre, last_index, last_term });
        }
        self.count_votes();
    }

    /// Starts an election after a successful pre-vote.
    fn stand(&mut self) {
        self.term += 1;
        self.vote = Some(self.name().to_owned());
        self.promise();
        self.ask_for_votes(false);
    }

    pub(super) fn on_vote(&mut self, from: usize, term: u64, pre: bool, last: (u64, u64)) {
        // 5.4.1: a leader has all committed entries, because nodes only vote for candidates whose log is at least as
        // complete as their own.
        let has_all = match self.setup.bug {
            Some(Bug::VotesForShorterLog) => last.0 >= self.log.last_term(),
            Some(Bug::VotesForLongerLog) => last.1 >= self.log.last(),
            _ => last >= (self.log.last_term(), self.log.last()),
        };
        if pre {
            let hears = self.heard_ms.is_some_and(|heard| self.now.awake_ms < heard + ELECTION_MIN_MS);
            let content = match self.role {
                Role::Leader(_) => true,
                _ => self.leader.is_some() && hears,
            };
            let granted = term > self.term && has_all && !content;
            let term = if granted { term } else { self.term };
            self.send(from, Rpc::Voted { term, pre, granted });
            return;
        }
        self.see_term(term);
        let candidate = self.setup.members.get(from).cloned();
        let free = self.vote.is_none() || self.vote == candidate;
        let granted = term == self.term && free && has_all;
        if granted {
            self.vote = candidate;
            self.promise();
            self.rest();
        }
        self.send(from, Rpc::Voted { term: self.term, pre, granted });
    }

    pub(super) fn on_voted(&mut self, from: usize, term: u64, pre: bool, granted: bool) {
        if !granted {
            self.see_term(term);
            return;
        }
        let stands = matches!(self.role, Role::Candidate { pre: false, .. });
        let pre = pre && !(stands && self.has(Bug::CountsPreVotes));
        let expected = if pre { self.term + 1 } else { self.term };
        if let Role::Candidate { pre: asks, votes } = &mut self.role
            && *asks == pre
            && term == expected
        {
            votes[from] = true;
            self.count_votes();
        }
    }

    fn count_votes(&mut self) {
        let Role::Candidate { pre, votes } = &self.role else { return };
        if votes.iter().filter(|vote| **vote).count() < self.majority() {
            return;
        }
        if *pre { self.stand() } else { self.lead() }
    }

    fn lead(&mut self) {
        self.notes.push(format!("leader of term {}", self.term));
        // After a restart it knows of no commit at all.
        if self.has(Bug::DropsUncommitted) && self.commit > 0 {
            self.log.truncate(self.commit);
            self.log_changed(self.commit + 1);
        }
        let mut peer = Progress::new(self.log.last() + 1, self.now.awake_ms);
        if self.has(Bug::MatchesOnElection) {
            peer.matched = peer.next;
        }
        self.leader = Some(self.setup.me);
        self.role = Role::Leader(Leading {
            peers: vec![peer; self.setup.members.len()],
            round: 0,
            last_beat_ms: self.now.awake_ms,
            reads: Vec::new(),
            taken: std::collections::HashSet::new(),
        });
        self.commit_older_terms();
        // 5.4.2 and section 8: entries of earlier terms are only committed with one of this term, so the leader
        // appends one at once.
        self.push(Entry { term: self.term, post: None });
        self.log_changed(self.log.last());
        self.broadcast();
        self.advance_commit();
    }

    /// Another node is in a later term.
    pub(super) fn see_term(&mut self, term: u64) {
        if term > self.term {
            self.term = term;
            self.vote = None;
            self.promise();
            self.follow(None);
        }
    }

    /// Becomes a follower of `leader`, or waits for a leader.
    pub(super) fn follow(&mut self, leader: Option<usize>) {
        let before = std::mem::replace(&mut self.role, Role::Follower);
        self.leader = leader;
        if let Role::Leader(leading) = before {
            self.notes.push("no longer the leader".into());
            for read in leading.reads {
                self.read_at(read.asker, None);
            }
            self.rest();
        }
    }

    /// Handles a message of the leader of `term`; `false` if its term is over, which it is told.
    pub(super) fn hear(&mut self, from: usize, term: u64, round: u64) -> bool {
        if term < self.term {
            self.send(from, Rpc::Appended { term: self.term, round, ok: false, index: 0 });
            return false;
        }
        self.see_term(term);
        if matches!(self.role, Role::Leader(_)) {
            // There is one leader per term. If a bug causes a second one, they ignore each other.
            return false;
        }
        self.follow(Some(from));
        self.heard_ms = Some(self.now.awake_ms);
        self.rest();
        self.commit_older_terms();
        true
    }

    /// The bug that commits entries of earlier terms when a new term begins.
    fn commit_older_terms(&mut self) {
        if self.has(Bug::CommitsOldTerm) {
            let last = self.log.last_before_term(self.term);
            self.commit_to(last);
        }
    }

    /// Answers a read with the index up to which the log must be applied.
    pub(super) fn read_at(&mut self, asker: Asker, index: Option<u64>) {
        match asker {
            Asker::Client(ticket) => self.on_read_at(ticket, index),
            Asker::Peer(to, ticket) => self.send(to, Rpc::ReadAt { ticket, index }),
        }
    }
}
