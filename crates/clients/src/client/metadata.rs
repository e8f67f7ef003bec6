//! Metadata in an answer: about the node, the quorum and the leader, and the session's token.

use std::borrow::Cow;
use std::sync::Arc;

use serde_json_borrow::Value as Json;

use super::answer::body::Body;
use super::answer::place::Place;
use super::answer::{Answer, number_of, text_of};
use histories::history::{Claim, Name, Number, Outcome};

/// The longest accepted token, in bytes: it is part of every later request of its session.
const MAX_TOKEN_BYTES: usize = 4096;
/// The most hints that are read from one answer.
const MAX_HINTS: usize = 4;

/// Where an operation's answers contain it.
#[derive(Clone, Debug, Default)]
pub(super) struct Metadata {
    /// Whether the write quorum was met.
    pub achieved: Vec<Place>,
    /// The number of replicas that hold the write; a list counts by its length.
    pub acks: Vec<Place>,
    /// The node's role.
    pub role: Vec<Place>,
    pub term: Vec<Place>,
    /// The leader's id.
    pub leader: Vec<Place>,
    /// The token for the session's next requests.
    pub token: Vec<Place>,
    /// The node to ask instead.
    pub hint: Vec<Place>,
    /// The name of the leader's role, in lower case, if it is not `leader`.
    pub leader_word: Option<Arc<str>>,
}

impl Metadata {
    pub fn places(&self) -> [&Vec<Place>; 7] {
        [&self.achieved, &self.acks, &self.role, &self.term, &self.leader, &self.token, &self.hint]
    }

    /// Adds the metadata in `body` to `answer`, whatever its outcome.
    pub fn complete(&self, answer: &mut Answer, body: &Body<'_>) {
        let claim = self.claim(body);
        answer.claim = (!claim.is_empty()).then(|| Box::new(claim));
        answer.token = body.find(&self.token).find_map(|found| {
            // A line feed in a token could add a header to the request.
            let fits = |text: &str| text.len() <= MAX_TOKEN_BYTES && !text.contains(char::is_control);
            text_of(&found).filter(|text| fits(text)).map(|text| text.as_ref().into())
        });
        // Many answers name the leader; only a request that failed is redirected.
        if answer.outcome == Outcome::Fail {
            answer.hints = body
                .find(&self.hint)
                .filter_map(|found| text_of(&found).map(Cow::into_owned))
                .take(MAX_HINTS)
                .collect();
        }
    }

    fn claim(&self, body: &Body<'_>) -> Claim {
        let text =
            |places| body.find(places).find_map(|found| text_of(&found).map(|text| text.trim().into()));
        Claim {
            achieved: body.find(&self.achieved).find_map(|found| bool_of(&found)),
            acks: body.find(&self.acks).find_map(|found| count_of(&found)),
            role: text(&self.role).map(|role: Name| self.role(&role)),
            term: body.find(&self.term).find_map(|found| u64_of(&found)),
            leader: text(&self.leader).filter(|leader: &Name| !leader.is_empty()),
        }
    }

    fn role(&self, name: &str) -> Name {
        let role = name.to_lowercase();
        match role.as_str() {
            word if self.leader_word.as_deref() == Some(word) => "leader".into(),
            // Whether the node leads: `{"isLeader": true}`.
            "true" => "leader".into(),
            "false" => "follower".into(),
            _ => role.into(),
        }
    }
}

fn bool_of(json: &Json) -> Option<bool> {
    match json {
        Json::Bool(truth) => Some(*truth),
        Json::Str(text) => text.trim().to_ascii_lowercase().parse().ok(),
        _ => None,
    }
}

fn count_of(json: &Json) -> Option<u64> {
    match json {
        Json::Array(list) => Some(list.len() as u64),
        other => u64_of(other),
    }
}

fn u64_of(json: &Json) -> Option<u64> {
    match number_of(json)? {
        Number::Int(int) => u64::try_from(int).ok(),
        _ => None,
    }
}
