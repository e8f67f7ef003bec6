//! Converts a history of registers into sessions: which read returned which write, in the order of each client.
//!
//! Treatment of outcomes, and why it is sound:
//! - a failed operation had no effect; a read of unknown outcome returned no information;
//! - a write of unknown outcome took effect if its value was read. Otherwise it can be ignored: removing it from a
//!   legal history leaves a legal history. It may have taken effect at any later time, so its client's earlier
//!   operations precede it, but its client's order puts nothing after it. If its process continues, it becomes a
//!   separate session that branches off ([`Sessions::parents`]);
//! - a compare-and-set that took effect is a read directly followed by a write;
//! - a read of a value that several writes may have written (or a write and the initial value) is ignored and counted
//!   in [`Sessions::left_out`]: ignoring a result never makes a legal history illegal.

use crate::check::models::{Initial, Meaning, Model, RawOp, Register, RegisterOp, Spec};
use crate::check::plain::CheckOptions;
use crate::history::calls::{Call, Calls, ValueId, Values};
use crate::history::hash::FastMap;
use crate::history::{Outcome, Value};

/// In [`OpNode::source`]: this is a write.
pub(super) const WRITE: u32 = u32::MAX;
/// In [`OpNode::source`]: a read of the initial value.
pub(super) const INITIAL: u32 = u32::MAX - 1;
/// No node.
pub(super) const NONE: u32 = u32::MAX;

/// How one call accessed its register.
#[derive(Clone, Copy, Debug)]
pub(super) struct Access {
    pub(super) call: u32,
    pub(super) process: u32,
    pub(super) key: u32,
    pub(super) read: Option<ValueId>,
    /// The value written, or attempted to write.
    pub(super) write: Option<ValueId>,
    pub(super) outcome: Outcome,
}

/// All register accesses of a history, in order of invocation.
pub(super) struct Accesses {
    pub(super) list: Vec<Access>,
    /// The initial value of every register; `None` if no operation mentions it.
    pub(super) initial: Option<ValueId>,
    /// Number of failed compare-and-sets that observed which value the register did *not* hold.
    pub(super) saw_not: u64,
}

pub(super) const MODELS: &[Model] = &[Model::Register, Model::CasRegister, Model::EtcdCasRegister];

impl Accesses {
    /// Decodes a history.
    ///
    /// # Errors
    /// If the model is not a register, does not know an operation, or does not fit the initial value.
    pub(super) fn new(calls: &Calls, options: &CheckOptions) -> Result<Accesses, String> {
        let model = options.model.unwrap_or(Model::Register);
        if !MODELS.contains(&model) {
            return Err(format!(
                "this check judges registers ({}), not the model `{model}`",
                MODELS.iter().map(|model| model.name()).collect::<Vec<_>>().join(", ")
            ));
        }
        let register = Register::new(model, &options.initial)?;
        let initial = match &options.initial {
            Initial::Value(value) => calls.values.find(value),
            _ => Some(ValueId::NIL),
        };
        let mut decoder = Decoder { calls, register, model, values: None };
        let mut accesses = Accesses { list: Vec::with_capacity(calls.calls.len()), initial, saw_not: 0 };
        for (index, call) in calls.calls.iter().enumerate() {
            if let Some((read, write)) = decoder.decode(call)? {
                let access = Access {
                    call: index as u32,
                    process: call.process,
                    key: call.key,
                    read,
                    write,
                    outcome: call.outcome,
                };
                accesses.saw_not += u64::from(
                    read.is_some()
                        && access.outcome == Outcome::Fail
                        && Register::failure_observes(model, &calls.values.get(call.output)),
                );
                accesses.list.push(access);
            }
        }
        Ok(accesses)
    }
}

type ReadAndWritten = (Option<ValueId>, Option<ValueId>);

struct Decoder<'a> {
    calls: &'a Calls,
    register: Register,
    model: Model,
    /// Extended with the values inside compare-and-sets once there is one.
    values: Option<Values>,
}

impl Decoder<'_> {
    /// The values that a call read and wrote, or attempted to; `None` if it has no information.
    fn decode(&mut self, call: &Call) -> Result<Option<ReadAndWritten>, String> {
        let f = self.calls.name(call);
        let unrecorded = call.output == ValueId::NIL && Register::nil_is_unrecorded(self.model);
        Ok(match f {
            "snapshot" => None,
            "read" | "get" if call.outcome != Outcome::Ok || unrecorded => None,
            "read" | "get" => Some((Some(call.output), None)),
            "write" | "put" => Some((None, Some(call.input))),
            "delete" => Some((None, Some(ValueId::NIL))),
            _ => {
                let input = self.calls.values.get(call.input);
                // Decode what it attempted, whatever its outcome.
                let raw = RawOp { f, input: &input, output: &Value::Nil, outcome: Outcome::Info };
                match self.register.decode(raw)? {
                    Meaning::Must(RegisterOp::Cas(from, to)) | Meaning::May(RegisterOp::Cas(from, to)) => {
                        let values = self.values.get_or_insert_with(|| self.calls.values.clone());
                        Some((Some(values.intern(from)), Some(values.intern(to))))
                    }
                    _ => None,
                }
            }
        })
    }
}

/// A read or write that took effect: a node of the graphs in this folder.
#[derive(Clone, Copy, Debug)]
pub(super) struct OpNode {
    pub(super) call: u32,
    pub(super) key: u32,
    pub(super) session: u32,
    /// Position in its session, from 0.
    pub(super) at: u32,
    /// [`WRITE`], [`INITIAL`], or the node of the write whose value was read.
    pub(super) source: u32,
}

/// All operations that took effect, grouped by session.
#[derive(Default)]
pub(super) struct Sessions {
    /// The nodes of a session are adjacent and in its order.
    pub(super) nodes: Vec<OpNode>,
    /// Index of each session's first node, and the total number of nodes.
    pub(super) starts: Vec<u32>,
    /// The node after which a session branches off; [`NONE`] for a client's main session.
    pub(super) parents: Vec<u32>,
    /// Calls that read a value that nobody wrote.
    pub(super) thin_air: Vec<u32>,
    /// Number of reads ignored because several writes may have written their value.
    pub(super) left_out: u64,
    /// For each ambiguous read: number of writes that it may have read.
    pub(super) ambiguous: Vec<u32>,
}

impl Sessions {
    pub(super) fn len(&self) -> usize {
        self.parents.len()
    }

    pub(super) fn of(&self, session: usize) -> std::ops::Range<u32> {
        self.starts[session]..self.starts[session + 1]
    }

    pub(super) fn reads(&self) -> usize {
        self.nodes.iter().filter(|node| node.source != WRITE).count() + self.thin_air.len()
    }
}

const THIN: u32 = u32::MAX - 2;
const DROPPED: u32 = u32::MAX - 3;

/// Writes by key and value: (first write, number of writes); and for each write the next one with the same value.
struct Writers {
    first: FastMap<(u32, ValueId), (u32, u32)>,
    next: Vec<u32>,
}

impl Writers {
    fn new(list: &[Access]) -> Self {
        let mut writers = Writers { first: FastMap::default(), next: vec![NONE; list.len()] };
        writers.first.reserve(list.len() / 2);
        for (at, access) in list.iter().enumerate().rev() {
            if let Some(value) = access.write.filter(|_| access.outcome != Outcome::Fail) {
                let known = writers.first.entry((access.key, value)).or_insert((NONE, 0));
                writers.next[at] = known.0;
                *known = (at as u32, known.1 + 1);
            }
        }
        writers
    }
}

/// Groups the accesses into sessions. For each ambiguous read, `choice` selects the write that it returned; reads
/// without a choice are ignored.
pub(super) fn arrange(list: &[Access], initial: Option<ValueId>, choice: &[u32]) -> Sessions {
    let mut sessions = Sessions { starts: vec![0], ..Sessions::default() };
    let sources = sources(list, initial, choice, &mut sessions.ambiguous);
    let happened = happened(list, &sources);
    let mut order: Vec<u32> = (0..list.len() as u32).filter(|at| happened[*at as usize]).collect();
    order.sort_by_cached_key(|at| list[*at as usize].process);
    let mut placed = Placer { list, sources, node_of: vec![NONE; list.len()], sessions };
    let mut branches: Vec<(u32, u32)> = Vec::new();
    for (place, at) in order.iter().enumerate() {
        let process = list[*at as usize].process;
        let goes_on = order.get(place + 1).is_some_and(|next| list[*next as usize].process == process);
        let last = placed.open_session();
        if list[*at as usize].outcome == Outcome::Info && goes_on {
            branches.push((*at, last));
        } else {
            placed.place(*at);
        }
        if !goes_on {
            placed.close(NONE);
        }
    }
    for (at, parent) in branches {
        placed.place(at);
        placed.close(parent);
    }
    placed.finish()
}

/// For each read: the access whose value it returned.
fn sources(list: &[Access], initial: Option<ValueId>, choice: &[u32], ambiguous: &mut Vec<u32>) -> Vec<u32> {
    let writers = Writers::new(list);
    let mut sources = vec![NONE; list.len()];
    for (at, access) in list.iter().enumerate() {
        let Some(value) = access.read.filter(|_| access.outcome != Outcome::Fail) else { continue };
        let (first, written) = writers.first.get(&(access.key, value)).copied().unwrap_or((NONE, 0));
        let at_start = Some(value) == initial;
        sources[at] = match written + u32::from(at_start) {
            0 => THIN,
            1 if at_start => INITIAL,
            1 => first,
            count => {
                let chosen = choice.get(ambiguous.len()).copied();
                ambiguous.push(count);
                match chosen {
                    None => DROPPED,
                    Some(chosen) if chosen == written => INITIAL,
                    Some(chosen) => (0..chosen).fold(first, |at, _| writers.next[at as usize]),
                }
            }
        };
    }
    sources
}

/// For each access: whether it certainly took effect, because it was acknowledged or its value was read.
fn happened(list: &[Access], sources: &[u32]) -> Vec<bool> {
    let mut happened = vec![false; list.len()];
    let mut shown: Vec<u32> = Vec::new();
    for (at, access) in list.iter().enumerate() {
        if access.outcome == Outcome::Ok {
            happened[at] = true;
            shown.push(sources[at]);
        }
    }
    while let Some(source) = shown.pop() {
        if (source as usize) < list.len() && !happened[source as usize] {
            happened[source as usize] = true;
            shown.push(sources[source as usize]);
        }
    }
    happened
}

struct Placer<'a> {
    list: &'a [Access],
    sources: Vec<u32>,
    node_of: Vec<u32>,
    sessions: Sessions,
}

impl Placer<'_> {
    /// The last node of the current session.
    fn open_session(&self) -> u32 {
        let begun = self.sessions.starts.last().copied().unwrap_or(0);
        let end = self.sessions.nodes.len() as u32;
        if end > begun { end - 1 } else { NONE }
    }

    fn place(&mut self, at: u32) {
        let access = self.list[at as usize];
        match self.sources[at as usize] {
            NONE => {}
            THIN => self.sessions.thin_air.push(access.call),
            DROPPED => self.sessions.left_out += 1,
            source => self.push(access, source),
        }
        if access.write.is_some() {
            self.node_of[at as usize] = self.sessions.nodes.len() as u32;
            self.push(access, WRITE);
        }
    }

    fn push(&mut self, access: Access, source: u32) {
        let begun = self.sessions.starts.last().copied().unwrap_or(0);
        self.sessions.nodes.push(OpNode {
            call: access.call,
            key: access.key,
            session: self.sessions.parents.len() as u32,
            at: self.sessions.nodes.len() as u32 - begun,
            source,
        });
    }

    fn close(&mut self, parent: u32) {
        let end = self.sessions.nodes.len() as u32;
        if self.open_session() != NONE {
            self.sessions.starts.push(end);
            self.sessions.parents.push(parent);
        }
    }

    fn finish(mut self) -> Sessions {
        for node in &mut self.sessions.nodes {
            if node.source < DROPPED {
                node.source = self.node_of[node.source as usize];
            }
        }
        self.sessions.thin_air.sort_unstable();
        self.sessions
    }
}
