//! The versions whose order no read shows: those of registers, and the appends that nobody saw. A version is a
//! transaction's last write of a key.

use super::findings::{Kind, told};
use super::level::Rules;
use super::observed::{INITIAL, Observed, STRAY, UNSEEN};
use super::options::Assumption;
use crate::check::groups::{Groups, NONE};
use crate::history::Outcome;
use crate::history::hash::FastMap;

/// One version of a key is older than another.
#[derive(Clone, Debug)]
pub(super) struct Fact {
    pub(super) earlier: u32,
    pub(super) later: u32,
    pub(super) why: Why,
}

#[derive(Clone, Debug)]
pub(super) enum Why {
    /// The writer of the later one had read the earlier one.
    ReadFirst,
    /// The name of an [`Assumption`].
    Assumed(&'static str),
    /// This transaction saw the writer of the earlier one, and read the later one.
    SeenBy(u32),
    /// The other order leads to a cycle among these transactions, whatever the order of the other versions.
    Forced {
        txns: Vec<u32>,
        /// Whether that may be no worse than a G-nonadjacent.
        is_mild: bool,
    },
}

pub(super) struct Versions {
    /// By key: the committed versions that come after all that is known of its order.
    pub(super) open: Groups,
    /// By key: the transactions that read the state just before these, each once.
    pub(super) before_open: Groups,
    /// By version of a register: the transactions that read it, each once.
    pub(super) readers: Groups,
    facts: Vec<Fact>,
}

impl Versions {
    /// Adds to the findings what contradicts the assumptions.
    pub(super) fn new(observed: &mut Observed<'_>, assumptions: &[Assumption]) -> Self {
        let steps = observed.steps;
        let (mut open, mut before_open, mut readers) = (Vec::new(), Vec::new(), Vec::new());
        // By key: the last transaction that read it, and the source that it was listed under.
        let mut listed = vec![(NONE, NONE); steps.keys.len()];
        for (at, step) in (0_u32..).zip(&steps.all) {
            if observed.is_version(at) {
                if observed.place[at as usize] == UNSEEN && observed.committed[step.txn as usize] {
                    open.push((step.key, at));
                }
                continue;
            }
            let source = match observed.length(at) {
                Some(length) if length as usize == observed.order.get(step.key).len() => INITIAL,
                Some(_) => NONE,
                None => observed.source[at as usize],
            };
            if source == NONE || listed[step.key as usize] == (step.txn, source) {
                continue;
            }
            listed[step.key as usize] = (step.txn, source);
            match source {
                INITIAL => before_open.push((step.key, step.txn)),
                write => readers.push((write, step.txn)),
            }
        }
        let why = match assumptions.contains(&Assumption::WfrKeys) {
            true => Why::Assumed(Assumption::WfrKeys.name()),
            false => Why::ReadFirst,
        };
        let updates = std::mem::take(&mut observed.updates).into_iter();
        let mut facts: Vec<Fact> =
            updates.map(|(earlier, later)| Fact { earlier, later, why: why.clone() }).collect();
        for assumption in assumptions {
            assume(observed, assumption, &mut facts);
        }
        Versions {
            open: Groups::new(steps.keys.len(), open.iter().copied()),
            before_open: Groups::new(steps.keys.len(), before_open.iter().copied()),
            readers: Groups::new(
                if readers.is_empty() { 0 } else { steps.all.len() },
                readers.iter().copied(),
            ),
            facts,
        }
    }

    /// What is known of the order under these rules. Where reads may be dirty, they order nothing.
    pub(super) fn facts(&self, rules: Rules) -> impl Iterator<Item = &Fact> {
        self.facts.iter().filter(move |fact| rules.has_wr() || !matches!(fact.why, Why::ReadFirst))
    }

    /// The keys whose open versions must be put in an order before the rules are known to hold. Nobody read those of a
    /// list, so in a serial execution any order will do; but with snapshots their writers must not overlap.
    pub(super) fn contested(&self, observed: &Observed<'_>, rules: Rules) -> Vec<u32> {
        let matters = |key: u32| rules.has_snapshots() || observed.steps.keys[key as usize].is_register;
        let keys = 0..self.open.count() as u32;
        keys.filter(|key| rules.has_rw() && self.open.get(*key).len() > 1 && matters(*key)).collect()
    }
}

/// What follows if each transaction sees all writes of those that it read from (Biswas and Enea 2019, read atomic).
///
/// # Errors
/// A writer, and a reader that saw it and certainly missed another of its writes.
pub(super) fn of_atomic_reads(observed: &Observed<'_>) -> Result<Vec<Fact>, [u32; 2]> {
    const MANY_STEPS: usize = 64;
    let steps = observed.steps;
    let (mut facts, mut writers) = (Vec::new(), Vec::new());
    // By key: the last read that has a source.
    let mut reads = vec![NONE; steps.keys.len()];
    // A transaction that loads all keys is read by many, and each of these looks up only its own keys.
    let is_large = |txn: u32| steps.of(txn).len() > MANY_STEPS;
    let large = (0_u32..).zip(&steps.all).filter(|(at, step)| is_large(step.txn) && observed.is_version(*at));
    let of_large: FastMap<(u32, u32), u32> = large.map(|(at, step)| ((step.txn, step.key), at)).collect();
    let mut writes = Vec::new();
    for reader in 0..observed.committed.len() as u32 {
        writers.clear();
        for read in steps.of(reader).filter(|read| observed.source[*read as usize] != NONE) {
            reads[steps.get(read).key as usize] = read;
            let source = observed.source[read as usize];
            writers.extend((source != INITIAL).then(|| observed.txn(source)));
        }
        writers.sort_unstable();
        writers.dedup();
        for &writer in &writers {
            if is_large(writer) && steps.of(reader).len() < steps.of(writer).len() {
                writes.extend(
                    steps.of(reader).filter_map(|step| of_large.get(&(writer, steps.get(step).key)).copied()),
                );
            } else {
                writes.extend(steps.of(writer).filter(|step| observed.is_version(*step)));
            }
        }
        for write in writes.drain(..) {
            let read = reads[steps.get(write).key as usize];
            if !steps.of(reader).contains(&read) {
                continue;
            }
            let (place, source) = (observed.place[write as usize], observed.source[read as usize]);
            match observed.length(read) {
                Some(length) if place < length || place == STRAY => {}
                None if source == write => {}
                None if source != INITIAL => {
                    facts.push(Fact { earlier: write, later: source, why: Why::SeenBy(reader) })
                }
                _ => return Err([observed.txn(write), reader]),
            }
        }
    }
    Ok(facts)
}

/// What a committed transaction did with a register: the steps that show the first and the last version it dealt with.
#[derive(Clone, Copy)]
struct Touch {
    key: u32,
    process: u32,
    invoke: u32,
    ret: u32,
    first: u32,
    last: u32,
}

/// By key and invocation.
fn touches(observed: &Observed<'_>) -> Vec<Touch> {
    let steps = observed.steps;
    let mut touches: Vec<Touch> = Vec::new();
    let mut newest = vec![usize::MAX; steps.keys.len()];
    for (at, step) in (0_u32..).zip(&steps.all) {
        let (call, key) = (&observed.history.calls[step.txn as usize], step.key);
        if call.outcome != Outcome::Ok || !steps.keys[key as usize].is_register {
            continue;
        }
        let is_write = step.action.written().is_some();
        match touches.get_mut(newest[key as usize]).filter(|touch| touch.invoke == call.invoke) {
            Some(touch) if is_write => touch.last = at,
            Some(_) => {}
            None if is_write || observed.source[at as usize] != NONE => {
                newest[key as usize] = touches.len();
                let (process, invoke, ret) = (call.process, call.invoke, call.ret);
                let first = if is_write { observed.version_of(at) } else { at };
                touches.push(Touch { key, process, invoke, ret, first, last: at });
            }
            None => {}
        }
    }
    touches.sort_unstable_by_key(|touch| (touch.key, touch.invoke));
    touches
}

fn assume(observed: &mut Observed<'_>, assumption: &Assumption, facts: &mut Vec<Fact>) {
    let (history, name) = (observed.history, assumption.name());
    let mut touches = touches(observed);
    let mut precedes = |one: &Touch, other: &Touch| {
        let version =
            |step: u32| if observed.is_version(step) { step } else { observed.source[step as usize] };
        let (earlier, later) = (version(one.last), version(other.first));
        if earlier == later || earlier == INITIAL {
            return;
        }
        if later != INITIAL {
            facts.push(Fact { earlier, later, why: Why::Assumed(name) });
            return;
        }
        observed.findings.add(history, Kind::CyclicVersions, &[one.last, other.first], || {
            let (one, other) = (told(history, one.last), told(history, other.first));
            format!("{one}, and later {other}, the initial value. That contradicts the assumption {name}")
        });
    };
    match assumption {
        Assumption::WfrKeys => {}
        Assumption::SequentialKeys => {
            touches.sort_by_key(|touch| (touch.key, touch.process));
            for session in touches.chunk_by(|one, next| (one.key, one.process) == (next.key, next.process)) {
                session.windows(2).for_each(|pair| precedes(&pair[0], &pair[1]));
            }
        }
        Assumption::LinearizableKeys => {
            for of_key in touches.chunk_by(|one, next| one.key == next.key) {
                let mut ending = of_key.to_vec();
                ending.sort_unstable_by_key(|touch| touch.ret);
                let mut ending = ending.into_iter().peekable();
                // Those that have completed, and that no other completed one follows.
                let mut newest: Vec<Touch> = Vec::new();
                for touch in of_key {
                    while let Some(ended) = ending.next_if(|ended| ended.ret < touch.invoke) {
                        newest.retain(|other| other.ret > ended.invoke);
                        newest.push(ended);
                    }
                    newest.iter().for_each(|ended| precedes(ended, touch));
                }
            }
        }
        Assumption::TransactionOrder(ranks) => {
            let ranks: FastMap<u32, i64> = ranks.iter().copied().collect();
            touches.retain(|touch| ranks.contains_key(&touch.ret));
            touches.sort_by_key(|touch| (touch.key, ranks[&touch.ret]));
            for pair in touches.windows(2) {
                if pair[0].key == pair[1].key && ranks[&pair[0].ret] < ranks[&pair[1].ret] {
                    precedes(&pair[0], &pair[1]);
                }
            }
        }
    }
}
