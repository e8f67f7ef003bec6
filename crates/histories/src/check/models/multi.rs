//! Several registers and lists, accessed by transactions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{Initial, Meaning, Model, RawOp, Spec, items, show};
use crate::history::{Outcome, Value};

/// `multi-register`: transactions such as `[[:r :x 1] [:w :y 2] [:append :z 3]]`, also with `:read` and `:write`. Each
/// takes effect atomically, so for transactions linearizability is strict serializability and sequential consistency is
/// strong session serializability. A completed read of `nil`, or of an empty list, found nothing.
#[derive(Clone, Debug)]
pub struct MultiRegister {
    initial: BTreeMap<Arc<str>, Content>,
    /// What the registers hold that `initial` does not name. A state has only those that differ from it.
    default: Content,
    /// Everything that was read, by register; `None` if unknown.
    seen: Option<BTreeSet<(Arc<str>, Content)>>,
}

/// Content of a register; the empty list means nothing.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Content {
    Value(Value),
    /// A list: its elements as JSON, each followed by a comma, so that a list is a prefix of another exactly if its
    /// text is.
    List(Arc<str>),
    /// Content that no transaction read, neither itself nor a list that starts with it.
    NeverRead,
}

impl Content {
    fn new(value: Value) -> Content {
        let Some(elements) = items(&value) else {
            return if value.is_nil() { Content::List("".into()) } else { Content::Value(value) };
        };
        Content::List(elements.iter().map(element).collect::<String>().into())
    }

    /// Appends an element; `None` if the content is not a list.
    fn append(&self, element: &str) -> Option<Content> {
        match self {
            Content::List(elements) => Some(Content::List([&**elements, element].concat().into())),
            Content::NeverRead => Some(Content::NeverRead),
            Content::Value(_) => None,
        }
    }

    /// Whether appending elements can turn this content into `other`.
    fn is_prefix_of(&self, other: &Content) -> bool {
        match (self, other) {
            (Content::List(one), Content::List(other)) => other.starts_with(&**one),
            (Content::NeverRead, _) => false,
            _ => self == other,
        }
    }
}

fn element(value: &Value) -> String {
    value.to_json().to_string() + ","
}

/// One operation of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum MicroOp {
    /// The register has this content.
    Read(Arc<str>, Content),
    Write(Arc<str>, Content),
    Append(Arc<str>, Arc<str>),
}

impl MultiRegister {
    /// A single `initial` value is that of all registers. Otherwise those that it does not name are empty.
    ///
    /// # Errors
    /// None: every initial value fits.
    pub fn new(initial: &Initial) -> Result<Self, String> {
        let default =
            Content::new(if let Initial::Value(value) = initial { value.clone() } else { Value::Nil });
        let initial = match initial {
            Initial::Default | Initial::Value(_) => BTreeMap::new(),
            Initial::Registers(registers) => {
                registers.iter().map(|(name, value)| (name.clone(), Content::new(value.clone()))).collect()
            }
        };
        Ok(MultiRegister { initial, default, seen: None })
    }

    fn held<'a>(&'a self, state: &'a <Self as Spec>::State, name: &str) -> &'a Content {
        state.get(name).unwrap_or(&self.default)
    }

    fn put(&self, state: &mut <Self as Spec>::State, name: &Arc<str>, held: Content) {
        if held == self.default {
            state.remove(name);
            return;
        }
        let this = (name.clone(), held);
        // In sort order, contents that start with this one directly follow it.
        let is_seen = |seen: &BTreeSet<(Arc<str>, Content)>| {
            seen.range(&this..).next().is_some_and(|(other, read)| other == name && this.1.is_prefix_of(read))
        };
        let held = if self.seen.as_ref().is_none_or(is_seen) { this.1 } else { Content::NeverRead };
        state.insert(this.0, held);
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MicroOpKind {
    Read,
    Write,
    Append,
}

/// One operation of a transaction: kind, register, value.
fn part(part: &Value) -> Option<(MicroOpKind, Arc<str>, Value)> {
    let [f, register, value] = <[Value; 3]>::try_from(items(part)?).ok()?;
    let name: Arc<str> = match register {
        Value::Text(name) => name,
        other => other.to_string().into(),
    };
    let Value::Text(f) = f else { return None };
    let kind = match &*f {
        "read" | "r" => MicroOpKind::Read,
        "write" | "w" => MicroOpKind::Write,
        "append" => MicroOpKind::Append,
        _ => return None,
    };
    Some((kind, name, value))
}

fn parts(value: &Value) -> Option<Vec<(MicroOpKind, Arc<str>, Value)>> {
    items(value)?.iter().map(part).collect()
}

/// Registers that a completed transaction read before changing them, with the values read. Lists are omitted, because
/// an initial list cannot be requested.
pub fn first_read(answer: &Value) -> Vec<(Arc<str>, Value)> {
    let mut first: Vec<(Arc<str>, Value)> = Vec::new();
    let mut touched = BTreeSet::new();
    for (kind, name, value) in parts(answer).into_iter().flatten() {
        if !touched.insert(name.clone()) {
            continue;
        }
        if kind == MicroOpKind::Read && !value.is_nil() && items(&value).is_none() {
            first.push((name, value));
        }
    }
    first
}

/// The registers and values that a transaction writes.
pub fn written(input: &Value) -> Vec<(Arc<str>, Value)> {
    let writes = parts(input).into_iter().flatten().filter(|(kind, ..)| *kind == MicroOpKind::Write);
    writes.map(|(_, name, value)| (name, value)).collect()
}

/// Whether a value is a transaction, whatever the name of the operation.
pub(super) fn is_transaction(value: &Value) -> bool {
    parts(value).is_some_and(|parts| !parts.is_empty())
}

/// The values read by a completed transaction; nil if a register was empty.
pub fn read(answer: &Value) -> impl Iterator<Item = Value> + use<> {
    // Most callers want only the first, so the others are not parsed.
    let parts = items(answer).into_iter().flatten().map_while(|step| part(&step));
    parts.filter(|(kind, ..)| *kind == MicroOpKind::Read).map(|(_, _, found)| found)
}

impl Spec for MultiRegister {
    type State = BTreeMap<Arc<str>, Content>;
    /// By register, so that the steps on one are found quickly in a giant transaction.
    type Op = Vec<MicroOp>;

    const MERGES_STATES: bool = true;

    fn initial(&self) -> Self::State {
        let mut state = BTreeMap::new();
        self.initial.iter().for_each(|(name, held)| self.put(&mut state, name, held.clone()));
        state
    }

    fn step(&self, state: &Self::State, op: &Self::Op) -> Option<Self::State> {
        let mut next = state.clone();
        for micro in op {
            match micro {
                MicroOp::Read(name, found) if self.held(&next, name) != found => return None,
                MicroOp::Read(..) => {}
                MicroOp::Write(name, held) => self.put(&mut next, name, held.clone()),
                MicroOp::Append(name, element) => {
                    let append = self.held(&next, name).append(element)?;
                    self.put(&mut next, name, append);
                }
            }
        }
        Some(next)
    }

    fn is_read_only(&self, op: &Self::Op) -> bool {
        op.iter().all(|micro| matches!(micro, MicroOp::Read(..)))
    }

    fn prepare(&mut self, ops: &[Self::Op]) {
        let read = |micro: &MicroOp| match micro {
            MicroOp::Read(name, found) => Some((name.clone(), found.clone())),
            MicroOp::Write(..) | MicroOp::Append(..) => None,
        };
        self.seen = Some(ops.iter().flatten().filter_map(read).collect());
    }

    /// Reads of registers that the transaction had not changed before.
    fn needs(&self, op: &Self::Op) -> Vec<Self::Op> {
        let is_first = |at: usize| at == 0 || name_of(&op[at - 1]) != name_of(&op[at]);
        let reads = (0..op.len()).filter(|at| matches!(op[*at], MicroOp::Read(..)) && is_first(*at));
        reads.map(|at| vec![op[at].clone()]).collect()
    }

    /// A register can be overwritten, a list only grows.
    fn is_lost(&self, state: &Self::State, need: &Self::Op) -> bool {
        need.iter().any(|micro| match micro {
            MicroOp::Read(name, found) => !self.held(state, name).is_prefix_of(found),
            _ => false,
        })
    }

    fn may_restore(&self, op: &Self::Op, need: &Self::Op) -> bool {
        let [MicroOp::Read(name, found)] = need.as_slice() else { return true };
        let mut left: Option<Content> = None;
        let rest = &op[op.partition_point(|micro| name_of(micro) < name)..];
        for micro in rest.iter().take_while(|micro| name_of(micro) == name) {
            match micro {
                MicroOp::Read(..) => {}
                MicroOp::Write(_, held) => left = Some(held.clone()),
                MicroOp::Append(_, element) => left = left.and_then(|held| held.append(element)),
            }
        }
        left.is_some_and(|held| held.is_prefix_of(found))
    }

    fn decode(&self, raw: RawOp<'_>) -> Result<Meaning<Self::Op>, String> {
        // A completion of nil does not contain the values read.
        let answered = raw.outcome == Outcome::Ok && !raw.output.is_nil();
        let value = if answered { raw.output } else { raw.input };
        let Some(parts) = parts(value) else {
            if raw.f != "txn" {
                return raw.unknown(Model::MultiRegister, "txn");
            }
            return raw
                .bad_value("[[:r register value] [:w register value] [:append list element] …]", value);
        };
        let micro = |(kind, name, value)| match kind {
            MicroOpKind::Read => answered.then(|| MicroOp::Read(name, Content::new(value))),
            MicroOpKind::Write => Some(MicroOp::Write(name, Content::new(value))),
            MicroOpKind::Append => Some(MicroOp::Append(name, element(&value).into())),
        };
        if let (Some((_, name, _)), Content::Value(_)) =
            (parts.iter().find(|(kind, ..)| *kind == MicroOpKind::Append), &self.default)
        {
            return Err(format!(
                "{name} is a list, which begins empty: expected initial values of registers only, as in x=0,y=0"
            ));
        }
        let mut op: Vec<MicroOp> = parts.into_iter().filter_map(micro).collect();
        op.sort_by(|one, other| name_of(one).cmp(name_of(other)));
        Ok(if op.is_empty() { Meaning::Nothing } else { raw.effect(op) })
    }

    fn heap_bytes(&self, state: &Self::State) -> usize {
        let bytes = |held: &Content| 64 + if let Content::List(elements) = held { elements.len() } else { 0 };
        state.values().map(bytes).sum()
    }

    fn show(&self, state: &Self::State) -> String {
        if state.is_empty() {
            let all = if let Content::Value(value) = &self.default { show(value) } else { "nil".to_owned() };
            return format!("all {all}");
        }
        let held = |held: &Content| match held {
            Content::Value(value) => show(value),
            Content::List(elements) => format!("[{}]", elements.trim_end_matches(',')),
            Content::NeverRead => "what nobody read".into(),
        };
        let registers: Vec<String> =
            state.iter().map(|(name, value)| format!("{name}={}", held(value))).collect();
        registers.join(" ")
    }
}

fn name_of(micro: &MicroOp) -> &Arc<str> {
    let (MicroOp::Read(name, _) | MicroOp::Write(name, _) | MicroOp::Append(name, _)) = micro;
    name
}
