//! The leader according to the nodes' own claims.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use parking_lot::Mutex;

use crate::client::Answer;
use histories::history::{Name, Outcome};

/// Stands for no node in [`Leaders::believed`].
const NOBODY: usize = usize::MAX;

/// The role that each node last claimed in a status probe, and the leader named by nodes that refused writes. Shared by
/// clients, the setup and faults that target the leader.
///
/// This may be out of date: a leader that was partitioned or paused remains the leader here until another node claims to
/// lead in a later term, or until its port refuses connections.
#[derive(Debug)]
pub struct Leaders {
    nodes: Vec<Name>,
    state: Mutex<KnownLeaders>,
    /// The result of [`Leaders::believed`], to be read without the lock.
    believed: AtomicUsize,
    /// Whether the protocol can request a node's role.
    are_asked: bool,
}

#[derive(Debug)]
struct KnownLeaders {
    /// By node.
    claims: Vec<Option<RoleClaim>>,
    /// By node: why the last probe failed.
    unanswered: Vec<Option<String>>,
    /// By node: whether its last answer showed that it does not report roles.
    lacks_role: Vec<bool>,
    hinted: Option<usize>,
    /// The leader according to the workload, unless a node claims to lead.
    configured: Option<usize>,
}

/// A node's answer to a status probe.
#[derive(Clone, Debug)]
struct RoleClaim {
    at: Instant,
    role: Option<Name>,
    term: Option<u64>,
    leads: bool,
    leader: Option<Name>,
}

impl Leaders {
    /// Without any claims yet. `are_asked`: the protocol can request a node's role.
    pub fn new<'a>(nodes: impl IntoIterator<Item = &'a Arc<str>>, are_asked: bool) -> Self {
        let nodes: Vec<Name> = nodes.into_iter().map(|node| Name::new(node)).collect();
        let state = KnownLeaders {
            claims: vec![None; nodes.len()],
            unanswered: vec![None; nodes.len()],
            lacks_role: vec![false; nodes.len()],
            hinted: None,
            configured: None,
        };
        Self { nodes, state: Mutex::new(state), believed: AtomicUsize::new(NOBODY), are_asked }
    }

    /// Sets the leader for as long as no node claims to lead.
    pub fn fix(&self, place: usize) {
        self.change(|state| state.configured = Some(place));
    }

    /// The index of the leader: of the nodes whose last claim was to lead, the one with the highest term; if equal, with
    /// the latest claim.
    pub fn leader(&self) -> Option<usize> {
        self.state.lock().leader()
    }

    /// The id of [`Leaders::leader`].
    pub fn leader_id(&self) -> Option<Name> {
        self.leader().map(|place| self.nodes[place])
    }

    /// The index of the node to send writes to: the leader, otherwise the node that was named last.
    pub fn believed(&self) -> Option<usize> {
        Some(self.believed.load(Ordering::Relaxed)).filter(|place| *place != NOBODY)
    }

    /// The same for a single request. Clients take turns between two leaders of one term, as their claims come in, which tests both.
    /// One request must not be left to that chance, so it goes to the leader that more nodes follow.
    pub fn most_followed(&self) -> Option<usize> {
        let state = self.state.lock();
        let followers = |place: usize| {
            let claims = state.claims.iter().flatten();
            claims.filter(|claim| claim.leader.as_ref() == Some(&self.nodes[place])).count()
        };
        let best = state.leading().max_by_key(|(place, claim)| (claim.term, followers(*place), claim.at));
        best.map(|(place, _)| place).or_else(|| self.believed())
    }

    /// Whether the leader cannot be known: each node has answered without a role, and the workload does not define one.
    pub fn are_unknowable(&self) -> bool {
        let state = self.state.lock();
        state.configured.is_none()
            && (!self.are_asked || state.lacks_role.iter().all(|lacks_role| *lacks_role))
    }

    /// The role and term that each node last claimed.
    pub fn claims(&self) -> Vec<(Option<Name>, Option<u64>)> {
        let claims = self.state.lock().claims.clone();
        claims.into_iter().map(|claim| claim.map_or((None, None), |claim| (claim.role, claim.term))).collect()
    }

    /// The last claim or error of each node, in words.
    pub fn describe(&self) -> Vec<String> {
        let state = self.state.lock();
        let word = |(place, id): (usize, &Name)| match (&state.unanswered[place], &state.claims[place]) {
            (Some(why), _) => format!("{id}: {why}"),
            (None, Some(claim)) => {
                let role = claim.role.as_deref().unwrap_or("no role");
                let term = claim.term.map_or_else(String::new, |term| format!(" in term {term}"));
                format!("{id} says {role}{term}")
            }
            (None, None) => format!("{id} was not asked yet"),
        };
        self.nodes.iter().enumerate().map(word).collect()
    }

    /// Records a node's answer to a status probe.
    pub(super) fn heard(&self, place: usize, answer: &Answer) {
        self.change(|state| {
            if answer.refused {
                state.claims[place] = None;
            }
            let ok = answer.outcome == Outcome::Ok;
            // A missing answer does not change whether a node reports roles.
            state.lacks_role[place] = answer.unsupported || state.lacks_role[place] && !ok;
            // A node that does not answer may still lead, so its last claim remains valid.
            state.unanswered[place] =
                (!ok).then(|| answer.error.clone().unwrap_or_else(|| "no answer".to_owned()));
            if let (true, Some(claim)) = (ok, &answer.claim) {
                state.claims[place] = Some(RoleClaim {
                    at: Instant::now(),
                    role: claim.role,
                    term: claim.term,
                    leads: claim.leads(),
                    leader: claim.leader,
                });
            }
        });
    }

    /// Records that another node named this one, or that it is the next to try.
    pub(super) fn hinted(&self, place: usize) {
        self.change(|state| state.hinted = Some(place));
    }

    /// Discards the claims of a node that has exited or was restarted.
    pub fn gone(&self, place: usize) {
        self.change(|state| {
            state.claims[place] = None;
            state.hinted = state.hinted.filter(|hinted| *hinted != place);
        });
    }

    /// The node is no member, so it neither leads nor says whether nodes report their roles.
    pub fn left(&self, place: usize) {
        self.gone(place);
        self.change(|state| state.lacks_role[place] = true);
    }

    /// The nodes whose last claim was to lead, the highest term first. Each shard has its own.
    pub fn all_leading(&self) -> Vec<Name> {
        let state = self.state.lock();
        let mut leading: Vec<_> = state.leading().collect();
        leading.sort_by_key(|(_, claim)| std::cmp::Reverse((claim.term, claim.at)));
        leading.into_iter().map(|(place, _)| self.nodes[place]).collect()
    }

    fn change(&self, change: impl FnOnce(&mut KnownLeaders)) {
        let mut state = self.state.lock();
        change(&mut state);
        let believed = state.leader().or(state.hinted).unwrap_or(NOBODY);
        // Within the lock, so that an older value cannot replace a newer one.
        self.believed.store(believed, Ordering::Relaxed);
    }
}

impl KnownLeaders {
    fn leader(&self) -> Option<usize> {
        self.leading()
            .max_by_key(|(_, claim)| (claim.term, claim.at))
            .map(|(place, _)| place)
            .or(self.configured)
    }

    /// The nodes whose last claim was to lead.
    fn leading(&self) -> impl Iterator<Item = (usize, &RoleClaim)> {
        let claims = self.claims.iter().enumerate();
        claims.filter_map(|(place, claim)| Some((place, claim.as_ref().filter(|claim| claim.leads)?)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use histories::history::{Claim, Value};

    fn leaders() -> Leaders {
        Leaders::new(&["A", "B", "C"].map(Arc::from), true)
    }

    fn says(role: &str, term: Option<u64>) -> Answer {
        let claim = Claim { role: Some(role.into()), term, ..Claim::default() };
        let mut answer = Answer::broken(Outcome::Ok, &Value::Nil, "");
        answer.claim = Some(Box::new(claim));
        answer
    }

    fn silent(refused: bool) -> Answer {
        Answer { refused, ..Answer::broken(Outcome::Fail, &Value::Nil, "no answer within 1s") }
    }

    #[test]
    fn the_highest_term_leads_whatever_the_order_of_claims() {
        let leaders = leaders();
        assert_eq!((leaders.leader(), leaders.believed()), (None, None));
        leaders.heard(0, &says("leader", Some(1)));
        leaders.heard(1, &says("follower", Some(1)));
        assert_eq!(leaders.leader_id().as_deref(), Some("A"));
        leaders.heard(1, &says("leader", Some(2)));
        // A was partitioned and does not know the new term.
        leaders.heard(0, &says("leader", Some(1)));
        assert_eq!((leaders.leader(), leaders.believed()), (Some(1), Some(1)));
        leaders.heard(1, &says("follower", Some(3)));
        leaders.heard(0, &says("follower", Some(3)));
        assert_eq!(leaders.leader(), None);
    }

    #[test]
    fn of_two_leaders_of_one_term_a_single_request_goes_to_the_one_with_followers() {
        let (leaders, mut follows_b) = (leaders(), says("follower", Some(2)));
        follows_b.claim.as_mut().unwrap().leader = Some("B".into());
        leaders.heard(2, &follows_b);
        leaders.heard(1, &says("leader", Some(2)));
        leaders.heard(0, &says("leader", Some(2)));
        assert_eq!((leaders.believed(), leaders.most_followed()), (Some(0), Some(1)));
        leaders.heard(0, &says("leader", Some(3)));
        assert_eq!(leaders.most_followed(), Some(0));
    }

    #[test]
    fn without_terms_the_last_claim_counts() {
        let leaders = leaders();
        leaders.heard(2, &says("leader", None));
        leaders.heard(0, &says("leader", None));
        assert_eq!(leaders.leader(), Some(0));
    }

    #[test]
    fn a_timeout_keeps_a_claim_but_a_refused_connection_discards_it() {
        let leaders = leaders();
        leaders.heard(0, &says("leader", Some(1)));
        leaders.heard(0, &silent(false));
        assert_eq!(leaders.leader(), Some(0));
        assert_eq!(leaders.describe()[0], "A: no answer within 1s");
        leaders.heard(0, &silent(true));
        assert_eq!(leaders.leader(), None);
        leaders.heard(1, &says("candidate", Some(4)));
        assert_eq!(leaders.describe()[1..], ["B says candidate in term 4", "C was not asked yet"]);
    }

    #[test]
    fn leaders_are_unknowable_only_if_every_node_answers_without_a_role() {
        let leaders = leaders();
        let roleless = || Answer { unsupported: true, ..silent(false) };
        assert!(!leaders.are_unknowable());
        leaders.heard(0, &roleless());
        leaders.heard(1, &roleless());
        leaders.heard(2, &silent(false));
        assert!(!leaders.are_unknowable(), "C may report a role once it answers");
        leaders.heard(2, &roleless());
        assert!(leaders.are_unknowable());
        leaders.gone(0);
        leaders.heard(0, &silent(true));
        assert!(leaders.are_unknowable(), "a restart does not change that");
        leaders.heard(1, &says("follower", Some(1)));
        assert!(!leaders.are_unknowable());
    }

    #[test]
    fn a_configured_leader_leads_until_another_node_claims_to_lead() {
        let leaders = Leaders::new(&["A", "B", "C"].map(Arc::from), false);
        assert!(leaders.are_unknowable());
        leaders.fix(1);
        assert!(!leaders.are_unknowable());
        assert_eq!((leaders.leader(), leaders.believed()), (Some(1), Some(1)));
        leaders.gone(1);
        assert_eq!(leaders.leader(), Some(1));
        leaders.heard(2, &says("leader", None));
        assert_eq!(leaders.leader(), Some(2));
    }

    #[test]
    fn a_hint_counts_if_no_node_claims_to_lead() {
        let leaders = leaders();
        leaders.hinted(2);
        assert_eq!((leaders.leader(), leaders.believed()), (None, Some(2)));
        leaders.heard(1, &says("leader", Some(1)));
        assert_eq!(leaders.believed(), Some(1));
        leaders.gone(1);
        assert_eq!(leaders.believed(), Some(2));
        leaders.gone(2);
        assert_eq!(leaders.believed(), None);
    }
}
