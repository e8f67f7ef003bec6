//! The fast algorithm for registers with distinct written values, based on zones.
//!
//! After Gibbons & Korach (*Testing shared memories*, SIAM J. Comput. 1997). The write and the reads of one value form
//! a **cluster**; in any legal order they are adjacent, with the write first. A cluster's **zone** lies between the
//! earliest completion and the latest invocation of its operations. If the earliest completion comes first the zone is
//! *forward*: the register must have held the value throughout. Otherwise it is *backward*: all its operations overlap,
//! and any single moment in the zone is enough. The history is linearizable exactly if
//! 1. every value read was written, and by a write invoked before the read completed,
//! 2. no two forward zones overlap,
//! 3. no backward zone lies within a forward one.
//!
//! Sound extensions for operations of unknown outcome:
//! - reads of unknown outcome and failed operations have no effect and carry no information: they are ignored;
//! - a write of unknown outcome whose value was not read is ignored: removing it from a legal order leaves a legal
//!   order;
//! - a write of unknown outcome whose value was read took effect before its first read. Its unknown completion is at
//!   most the earliest completion of its reads, which is therefore the lower end of the zone;
//! - the initial value is a cluster whose write completed before everything else.
//!
//! Complexity: O(n log n) for sorting zones, otherwise near-linear; about 50 bytes per operation. Not applicable if two
//! writes that may have taken effect have the same value: [`Zones::NotDistinct`].

use crate::history::Outcome;
use crate::history::calls::{Call, Calls, OPEN, ValueId};
use crate::history::hash::FastMap;

/// How a function accesses a register.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Read,
    Write,
    /// Writes nil.
    Delete,
    /// Has no effect and carries no information.
    Ignored,
    /// Not supported by this algorithm.
    Other,
}

/// The register functions and special values of a history.
pub(super) struct RegisterFunctions {
    /// By index of the function.
    pub(super) roles: Vec<Role>,
    /// The initial value; `None` if no operation mentions it.
    pub(super) initial: Option<ValueId>,
    /// A value whose reads carry no information.
    pub(super) unrecorded: Option<ValueId>,
}

impl RegisterFunctions {
    fn role(&self, call: &Call) -> Role {
        self.roles[usize::from(call.f)]
    }

    /// The value that a call wrote, if it may have taken effect.
    pub(super) fn written(&self, call: &Call) -> Option<ValueId> {
        if call.outcome == Outcome::Fail { None } else { self.would_write(call) }
    }

    pub(super) fn reads(&self, call: &Call) -> bool {
        self.role(call) == Role::Read
    }

    /// The value that a call wrote or attempted to write.
    pub(super) fn would_write(&self, call: &Call) -> Option<ValueId> {
        match self.role(call) {
            Role::Write => Some(call.input),
            Role::Delete => Some(ValueId::NIL),
            _ => None,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Zones {
    Legal,
    NotDistinct,
    /// A contradiction, not minimised yet.
    Conflict(Conflict),
}

/// Why there is no legal order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Conflict {
    Phantom {
        read: u32,
    },
    /// A read that completed before its value's write was invoked.
    ReadBeforeWrite {
        read: u32,
        write: u32,
    },
    /// Two values that the register had to hold at the same time.
    Overlapping(ValueId, ValueId),
    /// The register had to hold the second value throughout, but held the first one in between.
    Within(ValueId, ValueId),
}

/// The zone of a value while it is computed.
#[derive(Clone, Copy)]
struct Cluster {
    /// Invocation of its write.
    write: u32,
    low: u32,
    high: u32,
    value: ValueId,
}

/// Tables reused for each key.
#[derive(Default)]
pub(super) struct Scratch {
    clusters: Vec<Cluster>,
    /// Index of each value's cluster plus one, for small numbers and for all other values.
    small: Vec<u32>,
    table: Vec<u32>,
    /// For numbers that are too large for `small`.
    sparse: FastMap<u32, u32>,
    forward: Vec<(u32, u32, u32)>,
}

impl Scratch {
    /// Allocates the tables; one entry per small number if that needs at most four entries per call.
    pub(super) fn new(calls: &Calls) -> Self {
        let most = calls.calls.iter().filter_map(|call| call.input.as_small()).max().unwrap_or(0) as usize;
        let dense = most <= 4 * calls.calls.len() + 1024;
        let small = if dense { vec![0; most + 1] } else { Vec::new() };
        Scratch { small, table: vec![0; calls.values.table_len()], ..Scratch::default() }
    }

    fn slot(&mut self, value: ValueId) -> &mut u32 {
        match value.as_small() {
            None => &mut self.table[value.raw() as usize],
            Some(small) if (small as usize) < self.small.len() => &mut self.small[small as usize],
            Some(small) => self.sparse.entry(small).or_insert(0),
        }
    }

    fn cluster(&self, value: ValueId) -> u32 {
        match value.as_small() {
            None => self.table.get(value.raw() as usize).copied().unwrap_or(0),
            Some(small) => match self.small.get(small as usize) {
                Some(cluster) => *cluster,
                None => self.sparse.get(&small).copied().unwrap_or(0),
            },
        }
    }

    fn reset(&mut self) {
        for at in 0..self.clusters.len() {
            *self.slot(self.clusters[at].value) = 0;
        }
        self.sparse.clear();
        self.clusters.clear();
        self.forward.clear();
    }
}

/// Judges one register. `order` contains its calls by invocation.
pub(super) fn judge(
    calls: &Calls,
    order: &[u32],
    functions: &RegisterFunctions,
    scratch: &mut Scratch,
) -> Zones {
    let verdict = compute_zones(calls, order, functions, scratch).unwrap_or_else(|| find_conflict(scratch));
    scratch.reset();
    verdict
}

/// Computes all zones. Returns a verdict if there is one already.
fn compute_zones(
    calls: &Calls,
    order: &[u32],
    functions: &RegisterFunctions,
    scratch: &mut Scratch,
) -> Option<Zones> {
    // Position 0 is always an invocation, so no completion conflicts with it.
    scratch.clusters.push(Cluster {
        write: 0,
        low: 0,
        high: 0,
        value: functions.initial.unwrap_or(ValueId::NIL),
    });
    if let Some(initial) = functions.initial {
        *scratch.slot(initial) = 1;
    }
    for index in order {
        let call = &calls.calls[*index as usize];
        if functions.role(call) == Role::Other {
            return Some(Zones::NotDistinct);
        }
        let Some(value) = functions.written(call) else { continue };
        let next = scratch.clusters.len() as u32 + 1;
        let slot = scratch.slot(value);
        if *slot != 0 {
            return Some(Zones::NotDistinct);
        }
        *slot = next;
        let low = if call.outcome == Outcome::Ok { call.ret } else { OPEN };
        scratch.clusters.push(Cluster { write: call.invoke, low, high: call.invoke, value });
    }
    for index in order {
        let call = &calls.calls[*index as usize];
        if call.outcome != Outcome::Ok
            || functions.role(call) != Role::Read
            || Some(call.output) == functions.unrecorded
        {
            continue;
        }
        let cluster = scratch.cluster(call.output) as usize;
        if cluster == 0 {
            return Some(Zones::Conflict(Conflict::Phantom { read: *index }));
        }
        let cluster = &mut scratch.clusters[cluster - 1];
        if call.ret < cluster.write {
            let value = cluster.value;
            let wrote = |index: &&u32| functions.written(&calls.calls[**index as usize]) == Some(value);
            let write = order.iter().find(wrote).copied().unwrap_or(*index);
            return Some(Zones::Conflict(Conflict::ReadBeforeWrite { read: *index, write }));
        }
        cluster.low = cluster.low.min(call.ret);
        cluster.high = cluster.high.max(call.invoke);
    }
    None
}

fn find_conflict(scratch: &mut Scratch) -> Zones {
    let Scratch { clusters, forward, .. } = scratch;
    for (at, cluster) in clusters.iter().enumerate() {
        if cluster.low < cluster.high {
            forward.push((cluster.low, cluster.high, at as u32));
        }
    }
    forward.sort_unstable();
    for pair in forward.windows(2) {
        if pair[1].0 < pair[0].1 {
            let value = |at: u32| clusters[at as usize].value;
            return Zones::Conflict(Conflict::Overlapping(value(pair[0].2), value(pair[1].2)));
        }
    }
    // Clusters are sorted by invocation of their writes, so the zone to compare with is always close to the previous
    // one.
    let mut near = 0;
    // Skip the cluster of the initial value: it may be forward, but never lies within another zone.
    for cluster in clusters.iter().skip(1).filter(|cluster| cluster.low > cluster.high && cluster.low != OPEN)
    {
        while near + 1 < forward.len() && forward[near + 1].0 <= cluster.high {
            near += 1;
        }
        while near > 0 && forward[near].0 > cluster.high {
            near -= 1;
        }
        if let Some((low, high, outer)) = forward.get(near)
            && *low <= cluster.high
            && cluster.low < *high
        {
            return Zones::Conflict(Conflict::Within(cluster.value, clusters[*outer as usize].value));
        }
    }
    Zones::Legal
}

/// The calls that define the ends of a value's zone (earliest completion, latest invocation), and its write.
pub(super) fn ends(
    calls: &Calls,
    order: &[u32],
    functions: &RegisterFunctions,
    value: ValueId,
) -> (Vec<u32>, Option<u32>) {
    let mut earliest: Option<u32> = None;
    let mut latest: Option<u32> = None;
    let mut write = None;
    for index in order {
        let call = &calls.calls[*index as usize];
        let wrote = functions.written(call) == Some(value);
        let read = functions.role(call) == Role::Read && call.outcome == Outcome::Ok && call.output == value;
        if !wrote && !read {
            continue;
        }
        if wrote {
            write = Some(*index);
        }
        let ret = |index: u32| calls.calls[index as usize].ret;
        if call.outcome == Outcome::Ok && earliest.is_none_or(|other| call.ret < ret(other)) {
            earliest = Some(*index);
        }
        // Calls are in order of invocation, so the last one is the latest.
        latest = Some(*index);
    }
    let mut found: Vec<u32> = earliest.into_iter().chain(latest).collect();
    found.dedup();
    (found, write)
}
