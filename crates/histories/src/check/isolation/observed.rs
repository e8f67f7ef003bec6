//! What the reads of a history show: who wrote what they found, the order of each list, and which transactions of
//! unknown outcome committed. On the way it finds the anomalies that need no cycle.

use super::findings::{Findings, Kind, told, who};
use crate::check::groups::{Groups, NONE};
use crate::check::models::Initial;
use crate::history::Outcome;
use crate::history::calls::ValueId;
use crate::history::hash::{FastMap, FastSet};
use crate::history::transactions::Transactions;
use crate::history::transactions::steps::{Action, Step, Steps};

/// The source of a read that found the initial state.
pub(super) const INITIAL: u32 = u32::MAX - 1;
/// The place of a write that no list shows. It is greater than all that are shown.
pub(super) const UNSEEN: u32 = u32::MAX - 1;
/// The place of an element that is only in reads which contradict the longest. Nothing is inferred from it.
pub(super) const STRAY: u32 = u32::MAX - 2;

/// A read of a register's initial value, which another transaction also wrote to it.
#[derive(Clone, Copy)]
pub(super) struct AmbiguousRead {
    pub(super) step: u32,
    pub(super) writer: u32,
    pub(super) is_likely_initial: bool,
}

/// By step of an [`AmbiguousRead`]: whether it is taken to have found the initial state.
pub(super) type Choices = FastMap<u32, bool>;

pub(super) struct Observed<'a> {
    pub(super) history: &'a Transactions,
    pub(super) steps: &'a Steps,
    /// By transaction. One of unknown outcome counts as committed only if it was seen: leaving it out is always possible
    /// otherwise, and can only remove dependencies.
    pub(super) committed: Vec<bool>,
    /// By step: its transaction's next write of the key.
    pub(super) later: Vec<u32>,
    /// By step: the index of an appended element in its list.
    pub(super) place: Vec<u32>,
    /// By step: the write of another transaction whose version a read found, or [`INITIAL`].
    pub(super) source: Vec<u32>,
    /// By key: the appends of the longest list; [`NONE`] for an element that is an anomaly.
    pub(super) order: Groups,
    /// By key: a read of the longest list.
    pub(super) longest: Vec<u32>,
    /// Pairs of a register's version and the write of a transaction that had read it. Only the first for each version:
    /// a second one is a lost update.
    pub(super) updates: Vec<(u32, u32)>,
    /// Those without a choice. They have no source.
    pub(super) ambiguous: Vec<AmbiguousRead>,
    pub(super) findings: Findings,
}

/// What one transaction has done with one key so far.
#[derive(Clone, Copy)]
struct Own {
    txn: u32,
    write: u32,
    /// The last read that has a source.
    read: u32,
    /// The read of the longest list.
    widest: u32,
}

impl Own {
    const NOTHING: Own = Own { txn: NONE, write: NONE, read: NONE, widest: NONE };
}

impl<'a> Observed<'a> {
    /// # Errors
    /// If the initial values do not fit the history.
    pub(super) fn new(
        history: &'a Transactions,
        initial: &Initial,
        choices: &Choices,
    ) -> Result<Self, String> {
        let steps: &Steps = &history.steps;
        let initial = initial_values(steps, initial)?;
        let mut observed = Observed {
            history,
            steps,
            committed: history.calls.iter().map(|call| call.outcome == Outcome::Ok).collect(),
            later: vec![NONE; steps.all.len()],
            place: vec![UNSEEN; steps.all.len()],
            source: vec![NONE; steps.all.len()],
            order: Groups::default(),
            longest: vec![NONE; steps.keys.len()],
            updates: Vec::new(),
            ambiguous: Vec::new(),
            findings: Findings::default(),
        };
        let earlier = observed.link_writes();
        observed.order_lists(&earlier);
        drop(earlier);
        observed.follow_transactions(&initial, choices);
        Ok(observed)
    }

    #[inline]
    pub(super) fn txn(&self, step: u32) -> u32 {
        self.steps.get(step).txn
    }

    fn outcome(&self, step: u32) -> Outcome {
        self.history.calls[self.txn(step) as usize].outcome
    }

    /// The length of the list that a step read, if that is a prefix of the longest.
    #[inline]
    pub(super) fn length(&self, step: u32) -> Option<u32> {
        let Step { key, action, .. } = self.steps.get(step);
        let length = match action {
            Action::Nothing => 0,
            Action::Prefix(length) => length,
            _ => return None,
        };
        self.steps.keys[key as usize].is_list.then_some(length)
    }

    /// Whether the step is its transaction's last write of a key, and so makes a version.
    #[inline]
    pub(super) fn is_version(&self, step: u32) -> bool {
        self.steps.get(step).action.written().is_some() && self.later[step as usize] == NONE
    }

    /// The last write of the key in the transaction of this write.
    pub(super) fn version_of(&self, mut write: u32) -> u32 {
        while self.later[write as usize] != NONE {
            write = self.later[write as usize];
        }
        write
    }

    /// Fills `later` and `longest`. Returns for each write the one before it of the same transaction and key.
    fn link_writes(&mut self) -> Vec<u32> {
        let steps = self.steps;
        let mut earlier = vec![NONE; steps.all.len()];
        let mut last = vec![(NONE, NONE); steps.keys.len()];
        for (at, step) in (0_u32..).zip(&steps.all) {
            let key = step.key as usize;
            match step.action {
                Action::Append(_) | Action::Write(_) => {
                    let (txn, before) = std::mem::replace(&mut last[key], (step.txn, at));
                    if txn == step.txn {
                        earlier[at as usize] = before;
                        self.later[before as usize] = at;
                    }
                }
                Action::Prefix(length) if length as usize == steps.keys[key].list.len() => {
                    self.longest[key] = self.longest[key].min(at);
                }
                _ => {}
            }
        }
        earlier
    }

    /// Fills `order` and `place`. Whatever is wrong with a prefix is wrong with the longest list, so only that is looked at.
    fn order_lists(&mut self, earlier: &[u32]) {
        let (history, steps) = (self.history, self.steps);
        let mut order = Vec::new();
        for (key, read) in self.longest.clone().into_iter().enumerate() {
            order.clear();
            let mut failed = NONE;
            for (place, element) in (0_u32..).zip(&steps.keys[key].list) {
                order.push(NONE);
                let Some(write) = self.append_of(read, *element) else { continue };
                if self.place[write as usize] != UNSEEN {
                    self.duplicate(read, write);
                    continue;
                }
                self.place[write as usize] = place;
                if !self.commit(read, write) {
                    failed = write;
                    continue;
                }
                order[place as usize] = write;
                if failed != NONE && self.outcome(write) == Outcome::Ok {
                    self.findings.add(history, Kind::DirtyUpdate, &[read, failed, write], || {
                        let (failed, write, read) =
                            (told(history, failed), told(history, write), told(history, read));
                        format!("{failed} and failed, but {write} on top of that and committed: {read}")
                    });
                }
                let before = earlier[write as usize];
                if before != NONE && self.place[before as usize] == UNSEEN {
                    self.findings.add(history, Kind::Incompatible, &[read, write], || {
                        let (read, before) = (told(history, read), told(history, before));
                        format!("{read}, although {before} and only then {}", steps.show(write))
                    });
                }
            }
            self.order.push(&order);
        }
    }

    /// The step that appended an element which `read` shows. If there is none, that is an anomaly.
    #[inline]
    fn append_of(&mut self, read: u32, element: ValueId) -> Option<u32> {
        let (history, steps) = (self.history, self.steps);
        let key = steps.get(read).key;
        let write = steps.write_of(key, element).filter(|_| steps.keys[key as usize].is_list);
        if write.is_none() {
            self.findings.add(history, Kind::Garbage, &[read], || {
                format!("{}, but no transaction appended {}", told(history, read), steps.show_value(element))
            });
        }
        write
    }

    fn duplicate(&mut self, read: u32, write: u32) {
        let history = self.history;
        self.findings.add(history, Kind::Duplicate, &[read, write], || {
            format!(
                "{} once, but the element is twice in the list: {}",
                told(history, write),
                told(history, read)
            )
        });
    }

    /// Records that a write was seen, so that its transaction has committed. Returns false if it has failed.
    #[inline]
    fn commit(&mut self, read: u32, write: u32) -> bool {
        let history = self.history;
        if self.outcome(write) == Outcome::Fail {
            self.findings.add(history, Kind::Aborted, &[read, write], || {
                format!("{} and failed, but {}: an aborted read", told(history, write), told(history, read))
            });
            return false;
        }
        let txn = self.txn(write);
        self.committed[txn as usize] = true;
        true
    }

    /// Fills `source` and `updates`, and compares each read with what its transaction did before.
    fn follow_transactions(&mut self, initial: &[Option<ValueId>], choices: &Choices) {
        let (history, steps) = (self.history, self.steps);
        let mut owns = vec![Own::NOTHING; steps.keys.len()];
        // For each write, and then for each key's initial state: a read of it that was followed by a write.
        let mut updaters = vec![NONE; steps.all.len() + steps.keys.len()];
        for (at, &Step { txn, key, action }) in (0_u32..).zip(&steps.all) {
            let own = &mut owns[key as usize];
            if own.txn != txn {
                *own = Own { txn, ..Own::NOTHING };
            }
            if action.written().is_some() {
                if own.write == NONE && own.read != NONE {
                    let version = match self.source[own.read as usize] {
                        INITIAL => steps.all.len() + key as usize,
                        write => write as usize,
                    };
                    self.update(&mut updaters[version], own.read, at);
                }
                if own.widest != NONE && Some(self.place[at as usize]) < self.length(own.widest) {
                    self.future(own.widest, at);
                }
                own.write = at;
            } else if action.is_answer() {
                let source = match (self.length(at), action) {
                    (Some(length), _) => self.source_of_list(at, length, own),
                    (None, Action::Stray(_)) => self.stray(at),
                    // The key is no list, so its elements have been found to be garbage.
                    (None, Action::Prefix(_)) => NONE,
                    (None, _) => self.source_of_value(at, initial[key as usize], own, choices),
                };
                if source == NONE {
                    continue;
                }
                self.source[at as usize] = source;
                let before = std::mem::replace(&mut own.read, at);
                if before != NONE && self.source[before as usize] != source {
                    self.findings.add(history, Kind::Internal, &[at], || {
                        let between = (own.write != NONE && own.write > before).then(|| steps.show(own.write));
                        let between = between.map(|write| format!(", {write},")).unwrap_or_default();
                        let (before, after) = (told(history, before), steps.show(at));
                        format!(
                            "{before}{between} and then {after}. The read did not repeat: the two show different \
                             writes of other transactions"
                        )
                    });
                }
            }
        }
    }

    /// A transaction writes a key after it has read it. `first` is the read of the first one that did so with that version.
    fn update(&mut self, first: &mut u32, read: u32, write: u32) {
        let (history, other, source) = (self.history, *first, self.source[read as usize]);
        if other != NONE {
            self.findings.add(history, Kind::LostUpdate, &[other, read], || {
                let (one, another) = (who(history, other), told(history, read));
                format!("{one} and {another}, and then both changed it and committed. So one of them acted on a version that the other had replaced")
            });
            return;
        }
        *first = read;
        if source != INITIAL && matches!(self.steps.get(write).action, Action::Write(_)) {
            let version = self.version_of(write);
            self.updates.push((source, version));
        }
    }

    fn future(&mut self, read: u32, write: u32) {
        let history = self.history;
        self.findings.add(history, Kind::Future, &[read], || {
            format!("{} before it {}", told(history, read), history.steps.show(write))
        });
    }

    fn overlooked(&mut self, read: u32, write: u32) {
        let history = self.history;
        self.findings.add(history, Kind::Internal, &[read], || {
            let (write, read) = (told(history, write), history.steps.show(read));
            format!("{write} and then {read}, in which its own write is not the newest")
        });
    }

    /// The write of another transaction as the source of a read, unless that transaction wrote the key again.
    fn unless_intermediate(&mut self, read: u32, write: u32) -> u32 {
        let (history, later) = (self.history, self.later[write as usize]);
        if later == NONE {
            return write;
        }
        self.findings.add(history, Kind::Intermediate, &[read, write], || {
            let (write, later, read) = (told(history, write), history.steps.show(later), told(history, read));
            format!("{write} and then {later}, but {read}: a state in the middle of that transaction")
        });
        NONE
    }

    fn source_of_list(&mut self, read: u32, length: u32, own: &mut Own) -> u32 {
        if own.widest == NONE || self.length(own.widest) < Some(length) {
            own.widest = read;
        }
        if own.write != NONE && self.place[own.write as usize] + 1 != length {
            self.overlooked(read, own.write);
        }
        let shown = &self.order.get(self.steps.get(read).key)[..length as usize];
        let foreign = shown.iter().copied().rfind(|write| *write == NONE || self.txn(*write) != own.txn);
        match foreign {
            None => INITIAL,
            Some(NONE) => NONE,
            Some(write) => self.unless_intermediate(read, write),
        }
    }

    fn source_of_value(&mut self, read: u32, initial: Option<ValueId>, own: &Own, choices: &Choices) -> u32 {
        let (history, steps) = (self.history, self.steps);
        let Step { key, action, .. } = steps.get(read);
        let value = if let Action::Value(value) = action { value } else { ValueId::NIL };
        let write = steps.write_of(key, value).filter(|_| steps.keys[key as usize].is_register);
        if own.write != NONE && write != Some(own.write) {
            self.overlooked(read, own.write);
        }
        if let Some(write) = write.filter(|_| initial == Some(value)) {
            let writer = self.txn(write);
            let is_initial = match choices.get(&read) {
                _ if writer == own.txn => write > read,
                _ if self.outcome(write) == Outcome::Fail => true,
                Some(is_initial) => *is_initial,
                None => {
                    let is_likely_initial = history.calls[writer as usize].ret > history.position(own.txn);
                    self.ambiguous.push(AmbiguousRead { step: read, writer, is_likely_initial });
                    return NONE;
                }
            };
            if is_initial {
                return INITIAL;
            }
        }
        match write {
            None if initial == Some(value) => INITIAL,
            None => {
                self.findings.add(history, Kind::Garbage, &[read], || {
                    format!(
                        "{}, which no transaction wrote and which is not the initial value",
                        told(history, read)
                    )
                });
                NONE
            }
            Some(write) if self.txn(write) == own.txn => {
                if write > read {
                    self.future(read, write);
                }
                NONE
            }
            Some(write) => match self.commit(read, write) {
                true => self.unless_intermediate(read, write),
                false => NONE,
            },
        }
    }

    /// A read that contradicts the longest one. It has no source.
    #[cold]
    fn stray(&mut self, read: u32) -> u32 {
        let (history, steps) = (self.history, self.steps);
        let longest = self.longest[steps.get(read).key as usize];
        self.findings.add(history, Kind::Incompatible, &[read, longest], || {
            let mut pairs = (1_u32..).zip(steps.list(read).iter().zip(steps.list(longest)));
            let difference = pairs.find(|(_, (one, other))| one != other).map(|(place, (one, other))| {
                let (one, other) = (steps.show_value(*one), steps.show_value(*other));
                format!("Element {place} is {one} in the one and {other} in the other")
            });
            let difference = difference.unwrap_or_else(|| "These differ".to_owned());
            let (one, other) = (told(history, read), told(history, longest));
            format!("{one} and {other}. {difference}, although a list only grows at its end")
        });
        let mut seen = FastSet::default();
        for element in steps.list(read) {
            let Some(write) = self.append_of(read, *element) else { continue };
            if !seen.insert(write) {
                self.duplicate(read, write);
            }
            self.commit(read, write);
            self.place[write as usize] = self.place[write as usize].min(STRAY);
        }
        NONE
    }
}

/// The initial value of each key; `None` if it is one that is nowhere in the history.
fn initial_values(steps: &Steps, initial: &Initial) -> Result<Vec<Option<ValueId>>, String> {
    let mut values = Vec::with_capacity(steps.keys.len());
    for (id, key) in (0_u32..).zip(&steps.keys) {
        let given = match initial {
            Initial::Default => None,
            Initial::Value(value) => Some(value),
            Initial::Registers(registers) => registers.get(steps.values.get(key.name).plain().as_str()),
        };
        let Some(given) = given.filter(|given| !given.is_nil()) else {
            values.push(Some(ValueId::NIL));
            continue;
        };
        if key.is_list {
            let name = steps.show_key(id);
            return Err(format!(
                "{name} is a list, which begins empty: expected initial values of registers only"
            ));
        }
        values.push(steps.values.find(given));
    }
    Ok(values)
}
