//! The first view: all processes of the table, once all can communicate with each other.
//!
//! The first process asks all others; the view begins when all have agreed to the same incarnations. A process only
//! agrees while it is in no view. So there is no second first view while any process is in a view, and a restarted
//! process has to join the existing one.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::core::{Core, Founding};
use super::message::{Member, Message, Next, Rank};

/// The process that starts the first view.
const FOUNDER: Rank = 0;

impl Core {
    /// Proposes the first view when all processes are connected and none is in a view.
    pub(super) fn tick_founding(&mut self) {
        if self.view.is_some() || self.me != FOUNDER {
            return;
        }
        let ranks = 0..self.ids.len();
        let is_new =
            |rank: Rank| rank == self.me || self.status_of(rank).is_some_and(|status| status.view == 0);
        if !ranks.clone().all(is_new)
            || !ranks.clone().all(|one| ranks.clone().all(|other| self.is_heard(one, other)))
        {
            return;
        }
        let members: Vec<Member> = ranks.map(|rank| Member { rank, inc: self.inc_of(rank) }).collect();
        if self.founding.as_ref().is_some_and(|founding| founding.members == members) {
            return;
        }
        self.founding = Some(Founding { members: members.clone(), agreed: BTreeSet::from([self.me]) });
        for rank in 1..self.ids.len() {
            self.send(rank, Message::Found { members: members.clone() });
        }
        self.try_to_begin();
    }

    /// Handles the founder's proposal.
    pub(super) fn found(&mut self, rank: Rank, members: &[Member]) {
        let is_known = |member: &Member| member.inc >= self.inc_of(member.rank);
        let me = Member { rank: self.me, inc: self.inc };
        if self.view.is_none() && rank == FOUNDER && members.contains(&me) && members.iter().all(is_known) {
            self.send(rank, Message::Founded { members: members.to_vec() });
        }
    }

    /// Handles an agreement to the proposal.
    pub(super) fn founded(&mut self, rank: Rank, members: &[Member]) {
        if let Some(founding) = self.founding.as_mut().filter(|founding| founding.members == members) {
            founding.agreed.insert(rank);
            self.try_to_begin();
        }
    }

    fn try_to_begin(&mut self) {
        let Some(founding) = &self.founding else { return };
        if self.view.is_some() || founding.agreed.len() < self.ids.len() {
            return;
        }
        let next = Next {
            group: self.inc,
            number: 1,
            members: founding.members.clone(),
            flush: Vec::new(),
            cut: vec![0; self.ids.len()],
            position: 0,
            clock: 0,
        };
        self.install(&Arc::new(next));
    }
}
