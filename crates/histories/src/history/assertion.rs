//! The assertions inside nodes, as Antithesis's SDKs report them.

use serde::{Deserialize, Serialize};

/// The `f` of the event that records a [`Sighting`].
pub(super) const EVENT: &str = "assertion";
/// The `f` of the event that records a [`Gap`].
pub(super) const GAP_EVENT: &str = "assertions-unread";

/// What an assertion claims.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    Always,
    AlwaysOrUnreachable,
    Unreachable,
    Sometimes,
    Reachable,
}

impl Kind {
    /// As in the history.
    pub fn name(self) -> &'static str {
        match self {
            Kind::Always => "always",
            Kind::AlwaysOrUnreachable => "always-or-unreachable",
            Kind::Unreachable => "unreachable",
            Kind::Sometimes => "sometimes",
            Kind::Reachable => "reachable",
        }
    }

    /// Whether one evaluation can refute it.
    pub fn can_fail(self) -> bool {
        matches!(self, Kind::Always | Kind::AlwaysOrUnreachable | Kind::Unreachable)
    }

    /// Whether tests are meant to make it true at least once.
    pub fn is_coverage(self) -> bool {
        matches!(self, Kind::Always | Kind::Sometimes | Kind::Reachable)
    }
}

/// The first time that a node declared an assertion, found it true, or found it false.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sighting {
    /// The event has the node and the time, and not its value.
    #[serde(skip)]
    pub node: String,
    #[serde(skip)]
    pub seen_ns: u64,
    pub kind: Kind,
    /// What tells it from other assertions, wherever it stands in the source.
    pub message: String,
    /// `None`: it was only declared. A `reachable` that is reached is true, and an `unreachable` false.
    pub holds: Option<bool>,
    /// Empty if unknown.
    #[serde(default)]
    pub file: String,
    /// 0 if unknown.
    #[serde(default)]
    pub line: u64,
    /// Of a failure, as the text of JSON, which may be cut.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub details: Option<String>,
    /// When the harness last looked without finding it, since the run began; `None`: it was seen at once.
    #[serde(default)]
    pub after_ms: Option<u64>,
}

impl Sighting {
    pub fn is_failure(&self) -> bool {
        self.kind.can_fail() && self.holds == Some(false)
    }
}

/// Why some of what a node wrote was not read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Unread {
    Garbled,
    LongLine,
    TooMuch,
    TooMany,
    /// The file was removed or replaced, or reading it failed.
    Lost,
}

/// A node may have reported more than the history has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gap {
    #[serde(skip)]
    pub node: String,
    pub why: Unread,
}

/// All that a history says of assertions, in its order.
#[derive(Clone, Debug, Default)]
pub struct Assertions {
    pub sightings: Vec<Sighting>,
    pub gaps: Vec<Gap>,
}

impl Assertions {
    /// Whether a node has written anything of them. A file can be lost without that.
    pub fn are_used(&self) -> bool {
        !self.sightings.is_empty() || self.gaps.iter().any(|gap| gap.why != Unread::Lost)
    }
}
