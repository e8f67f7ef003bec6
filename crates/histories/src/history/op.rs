//! An operation: one row of the table that every check reads. A run has millions, so a row holds only what most operations have.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::ending::PROBE;
use super::event::{Number, Value, Version};
use super::name::Name;

/// The outcome of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    /// It took effect.
    Ok,
    /// It certainly did not take effect.
    Fail,
    /// Unknown: it may take effect now, later or never. Also every operation without a completion.
    Info,
}

crate::named!(Outcome { Ok = "ok", Fail = "fail", Info = "info" });

/// An invocation and its completion, if there was one. [`Op::input`] is what was asked and [`Op::output`] what was answered.
#[derive(Clone, Debug)]
pub struct Op {
    /// Index of the `invoke` event, which identifies the operation.
    pub index: u64,
    /// The client process. It is a session, and ends after an unknown outcome.
    pub process: u64,
    /// The function: `read`, `write`, `snapshot` …
    pub f: Name,
    /// The key, if the operation has one.
    pub key: Option<Name>,
    /// The input if there is one, else the output: the value written or read ([`Value::Nil`]: no such key). For snapshots see
    /// [`Op::snapshot`].
    pub value: Value,
    /// The node that received the request.
    pub node: Option<Name>,
    /// Nanoseconds since the run began.
    pub invoked_ns: u64,
    pub outcome: Outcome,
    /// How many events later it was completed; `u32::MAX`: never.
    events_to_end: u32,
    returned_ns: u64,
    /// The version, if its timestamp is an integer or a float. [`Details`] has any other.
    origin: Option<Name>,
    ts_bits: u64,
    is_ts_float: bool,
    details: Option<Arc<Details>>,
}

const _: () = assert!(size_of::<Op>() <= 96);

/// What only some answers have. Operations whose details are equal may share them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Details {
    /// The error, as a sentence.
    pub error: Option<Arc<str>>,
    /// What the answer says about the node and the quorum, whatever the outcome.
    pub claim: Option<Claim>,
    pub body: Body,
    dotted_version: Option<Box<Version>>,
}

/// The output of an `ok` operation, where [`Op::value`] cannot hold it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Body {
    #[default]
    None,
    /// The output of an operation that has an input too. A write has none, as it returns its input.
    Output(Value),
    /// The entries of a `history`, in the order of the answer.
    Entries(Vec<Entry>),
    Snapshot(Arc<Snapshot>),
}

/// The keys and values of a node.
pub type Snapshot = BTreeMap<Name, Held>;

/// The value of one key in a node's snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Held {
    pub value: Value,
    /// The version, if the node returns one.
    pub version: Option<Version>,
}

/// One entry of a log, or one delivered message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The message, which is unique within a run.
    pub value: Value,
    /// Its position in the log, if known.
    pub offset: Option<u64>,
    /// Its timestamp, in the system's own unit.
    pub ts: Option<Number>,
}

/// Metadata of an answer. Missing fields are not in the answer, or not defined by the protocol.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Claim {
    /// Whether the write quorum was met.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub achieved: Option<bool>,
    /// The claimed number of replicas that hold the write, including the answering node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub acks: Option<u64>,
    /// The answering node's role: `leader`, `follower`, `candidate` …
    #[serde(skip_serializing_if = "Option::is_none")]
    pub role: Option<Name>,
    /// For a write the term in which it was accepted, for a status the node's term.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub term: Option<u64>,
    /// The id of the leader, according to the answering node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader: Option<Name>,
}

impl Claim {
    /// Whether it has no information.
    pub fn is_empty(&self) -> bool {
        *self == Claim::default()
    }

    /// Whether the node claims to be the leader.
    pub fn leads(&self) -> bool {
        self.role.as_deref() == Some("leader")
    }
}

/// The consistency level of a read. Each level is a separate operation with its own guarantee.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Level {
    /// `read`: the guarantee depends on the check.
    Plain,
    /// `strong-read`: returns the newest acknowledged write.
    Strong,
    /// `session-read`: returns the session's own writes or newer ones, at any node.
    Session,
    /// `eventual-read`: returns some write, eventually the last one.
    Eventual,
}

crate::named!(Level {
    Plain = "read",
    Strong = "strong-read",
    Session = "session-read",
    Eventual = "eventual-read",
});

/// The name of the operation `f` for a system with a single copy of the data. `None` for operations that do not
/// behave like that: reads at weaker levels, and operations of the harness itself.
pub fn single_copy_name(f: &str) -> Option<&str> {
    match f {
        "strong-read" => Some("read"),
        "session-read" | "eventual-read" | "snapshot" | "status" | "subscribe" => None,
        _ if f.starts_with(PROBE) => None,
        _ => Some(f),
    }
}

/// Whether the output of `f` is its input, whatever the node answers.
pub(super) fn returns_input(f: &str) -> bool {
    RETURN_INPUT.iter().any(|name| **name == *f)
}

const RETURN_INPUT: [Name; 3] = [Name::WRITE, Name::BROADCAST, Name::PUBLISH];

impl Op {
    /// An operation that was invoked by the event with `index`, and has neither key, node nor input.
    pub fn invoked(index: u64, invoked_ns: u64, process: u64, f: Name) -> Self {
        Op {
            index,
            process,
            f,
            key: None,
            value: Value::Nil,
            node: None,
            invoked_ns,
            outcome: Outcome::Info,
            events_to_end: u32::MAX,
            returned_ns: u64::MAX,
            origin: None,
            ts_bits: 0,
            is_ts_float: false,
            details: None,
        }
    }

    /// Notes the event that completed it. [`Op::succeed`] gives it an output.
    pub fn complete(&mut self, end_index: u64, returned_ns: u64, outcome: Outcome) {
        // A completion that seems to be missing only lets the operation take effect later.
        self.events_to_end = u32::try_from(end_index.saturating_sub(self.index)).unwrap_or(u32::MAX);
        (self.returned_ns, self.outcome) = (returned_ns, outcome);
    }

    /// The same operation without its completion.
    #[must_use]
    pub fn unanswered(&self) -> Self {
        let invoked = Op::invoked(self.index, self.invoked_ns, self.process, self.f);
        Op { key: self.key, value: self.input().clone(), node: self.node, ..invoked }
    }

    /// The same operation with an unknown outcome, and so without an output.
    #[must_use]
    pub fn in_doubt(&self) -> Self {
        let mut op = Op { value: self.input().clone(), outcome: Outcome::Info, ..self.clone() };
        if *op.body() != Body::None {
            op.details_mut().body = Body::None;
        }
        op
    }

    /// Index of the completing event.
    #[inline]
    pub fn end_index(&self) -> Option<u64> {
        (self.events_to_end != u32::MAX).then(|| self.index + u64::from(self.events_to_end))
    }

    /// Nanoseconds since the run began; `None` if it was not completed.
    #[inline]
    pub fn returned_ns(&self) -> Option<u64> {
        Some(self.returned_ns).filter(|ns| *ns != u64::MAX)
    }

    /// The version in the answer.
    #[inline]
    pub fn version(&self) -> Option<Version> {
        let Some(origin) = self.origin else {
            return self.details.as_ref()?.dotted_version.as_deref().copied();
        };
        let ts = match self.is_ts_float {
            true => Number::Float(f64::from_bits(self.ts_bits)),
            false => Number::Int(self.ts_bits.cast_signed()),
        };
        Some(Version { ts, origin })
    }

    pub fn set_version(&mut self, version: Option<Version>) {
        (self.origin, self.ts_bits, self.is_ts_float) = match version {
            Some(Version { ts: Number::Int(ts), origin }) => (Some(origin), ts.cast_unsigned(), false),
            Some(Version { ts: Number::Float(ts), origin }) => (Some(origin), ts.to_bits(), true),
            _ => (None, 0, false),
        };
        let dotted = version.filter(|_| self.origin.is_none());
        if dotted.is_some() || self.details.as_ref().is_some_and(|it| it.dotted_version.is_some()) {
            self.details_mut().dotted_version = dotted.map(Box::new);
        }
    }

    /// The version of the answer, or those of a snapshot's entries.
    pub fn versions(&self) -> impl Iterator<Item = Version> {
        let held = self.snapshot().into_iter().flat_map(BTreeMap::values);
        self.version().into_iter().chain(held.filter_map(|held| held.version))
    }

    /// Replaces each of these by what `change` makes of it. A snapshot that stays the same stays shared.
    pub fn change_versions(
        &mut self,
        mut change: impl FnMut(Option<Name>, Option<Version>) -> Option<Version>,
    ) {
        let Some(snapshot) = self.snapshot() else {
            return self.set_version(change(self.key, self.version()));
        };
        let changed = Vec::from_iter(snapshot.iter().map(|(key, held)| change(Some(*key), held.version)));
        // Equal numbers may still be written differently.
        let is_same = |(held, new): (&Held, &Option<Version>)| {
            held.version == *new && new.is_none_or(|it| !matches!(it.ts, Number::Dotted { .. }))
        };
        if !snapshot.values().zip(&changed).all(is_same) {
            let held = self.snapshot_mut().into_iter().flat_map(BTreeMap::values_mut);
            held.zip(changed).for_each(|(held, version)| held.version = version);
        }
    }

    pub fn details_mut(&mut self) -> &mut Details {
        Arc::make_mut(self.details.get_or_insert_default())
    }

    /// Uses one of the `known` details instead of its own if they are equal, and else adds its own to them.
    pub(super) fn share_details(&mut self, known: &mut Vec<Arc<Details>>) {
        /// A run has few errors and claims at a time.
        const RECENT: usize = 16;
        let Some(own) = self.details.as_mut().filter(|own| own.body == Body::None) else { return };
        match known.iter().rfind(|known| *known == own) {
            Some(known) => *own = Arc::clone(known),
            None => {
                known.drain(..known.len().saturating_sub(RECENT));
                known.push(Arc::clone(own));
            }
        }
    }

    /// See [`Details::error`].
    pub fn error(&self) -> Option<&str> {
        self.details.as_ref()?.error.as_deref()
    }

    /// See [`Details::claim`].
    #[inline]
    pub fn claim(&self) -> Option<&Claim> {
        self.details.as_ref()?.claim.as_ref()
    }

    #[inline]
    fn body(&self) -> &Body {
        self.details.as_ref().map_or(&Body::None, |details| &details.body)
    }

    /// For an `ok` snapshot: the keys and values of the node.
    #[inline]
    pub fn snapshot(&self) -> Option<&Snapshot> {
        if let Body::Snapshot(snapshot) = self.body() { Some(snapshot) } else { None }
    }

    pub fn snapshot_mut(&mut self) -> Option<&mut Snapshot> {
        self.snapshot()?;
        if let Body::Snapshot(snapshot) = &mut self.details_mut().body {
            Some(Arc::make_mut(snapshot))
        } else {
            None
        }
    }

    /// For an `ok` `history`: its entries, in the order of the answer.
    pub fn entries(&self) -> Option<&[Entry]> {
        if let Body::Entries(entries) = self.body() { Some(entries) } else { None }
    }

    /// The same; none for other operations.
    pub fn shown_entries(&self) -> &[Entry] {
        self.entries().unwrap_or_default()
    }

    pub fn entries_mut(&mut self) -> Option<&mut Vec<Entry>> {
        self.entries()?;
        if let Body::Entries(entries) = &mut self.details_mut().body { Some(entries) } else { None }
    }

    /// The value of the invocation; [`Value::Nil`] if it has none.
    pub fn input(&self) -> &Value {
        let value_is_output = self.is_ok() && !self.writes() && matches!(self.body(), Body::None);
        if value_is_output { &Value::Nil } else { &self.value }
    }

    /// The value of the `ok` completion; [`Value::Nil`] for other outcomes.
    pub fn output(&self) -> &Value {
        match self.body() {
            _ if !self.is_ok() => &Value::Nil,
            Body::Output(output) => output,
            _ => &self.value,
        }
    }

    /// Completes an operation, whose `value` is still that of its invocation, as `ok` with `output`.
    pub fn succeed(&mut self, output: Value) {
        self.outcome = Outcome::Ok;
        match self.level() {
            _ if self.writes() => {}
            // Some tools put a placeholder into the invocation of a read.
            Some(_) => self.value = output,
            None => self.succeed_as_given(output),
        }
    }

    /// The same in a custom load, where no name says anything about the output.
    pub(super) fn succeed_as_given(&mut self, output: Value) {
        self.outcome = Outcome::Ok;
        match self.value.is_nil() && !self.writes() {
            true => self.value = output,
            false => self.details_mut().body = Body::Output(output),
        }
    }

    /// Its consistency level; `None` if it is not a read.
    #[inline]
    pub fn level(&self) -> Option<Level> {
        match self.f {
            Name::READ => Some(Level::Plain),
            Name::STRONG_READ => Some(Level::Strong),
            Name::SESSION_READ => Some(Level::Session),
            Name::EVENTUAL_READ => Some(Level::Eventual),
            _ => None,
        }
    }

    /// Whether it is part of the load. The harness's own operations and the retries of subscribers must not count for
    /// the availability of the service.
    #[inline]
    pub fn is_load(&self) -> bool {
        !matches!(self.f, Name::SNAPSHOT | Name::STATUS | Name::SUBSCRIBE) && self.probed().is_none()
    }

    /// If it is a [probe](PROBE): the operation of the load that it performs.
    pub fn probed(&self) -> Option<&str> {
        self.f.strip_prefix(PROBE)
    }

    /// Whether it writes a register or sends a message.
    #[inline]
    pub fn writes(&self) -> bool {
        RETURN_INPUT.contains(&self.f)
    }

    /// Whether it [writes](Op::writes) or deletes.
    pub fn changes(&self) -> bool {
        self.writes() || self.f == Name::DELETE
    }

    /// Whether it certainly took effect.
    #[inline]
    pub fn is_ok(&self) -> bool {
        self.outcome == Outcome::Ok
    }

    /// The return time of an `ok` operation, else `u64::MAX`: it may take effect at any later time.
    #[inline]
    pub fn end_ns(&self) -> u64 {
        if self.is_ok() { self.returned_ns } else { u64::MAX }
    }
}
