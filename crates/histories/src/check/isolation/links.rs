//! The dependency between two given transactions, with the steps that prove it. The graph keeps no reasons, so those of a
//! cycle are found again here.

use super::findings::{told, who};
use super::level::{Order, Rules};
use super::observed::{INITIAL, Observed, STRAY};
use super::versions::{Fact, Why};
use crate::check::groups::NONE;
use crate::history::Outcome;
use crate::history::hash::FastMap;
use crate::sorted;

/// The most transactions that one sentence lists.
const MAX_LISTED: usize = 8;

/// Of several between the same transactions the first is shown: it needs the least explaining, or makes the worse anomaly.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Dependency {
    Wr,
    Ww,
    Process,
    Realtime,
    Rw,
}

impl Dependency {
    pub(super) fn name(self) -> &'static str {
        match self {
            Dependency::Wr => "wr",
            Dependency::Ww => "ww",
            Dependency::Process => "process",
            Dependency::Realtime => "realtime",
            Dependency::Rw => "rw",
        }
    }
}

#[derive(Clone, Copy)]
pub(super) struct Link<'a> {
    pub(super) dependency: Dependency,
    pub(super) txns: [u32; 2],
    /// A step of each, unless it is one of process or time.
    pub(super) steps: Option<[u32; 2]>,
    /// The order of a register's versions that it rests on.
    pub(super) fact: Option<&'a Fact>,
}

pub(super) struct Links<'a> {
    pub(super) observed: &'a Observed<'a>,
    pub(super) rules: Rules,
    facts: FastMap<(u32, u32), &'a Fact>,
}

impl<'a> Links<'a> {
    pub(super) fn new(observed: &'a Observed<'a>, rules: Rules, all: impl Iterator<Item = &'a Fact>) -> Self {
        let mut facts = FastMap::default();
        for fact in all {
            facts.entry((fact.earlier, fact.later)).or_insert(fact);
        }
        Links { observed, rules, facts }
    }

    /// Why one committed transaction comes before another.
    pub(super) fn between(&self, one: u32, other: u32) -> Option<Link<'a>> {
        if one == other {
            return None;
        }
        let txns = [one, other];
        let [first, second] = txns.map(|txn| &self.observed.history.calls[txn as usize]);
        let has_ended = first.outcome == Outcome::Ok && first.ret < second.invoke;
        let of_time = match self.rules.order() {
            Some(Order::Process) if has_ended && first.process == second.process => Some(Dependency::Process),
            Some(Order::Realtime) if has_ended => Some(Dependency::Realtime),
            _ => None,
        };
        // Some transactions write or read all keys.
        let by_key = &self.deciding_steps(other);
        let pairs = self.deciding_steps(one).into_iter().flat_map(|(key, is_write, from)| {
            // Two reads have no dependency.
            let rest = &by_key[by_key.partition_point(|step| *step < (key, !is_write, 0))..];
            rest.iter().take_while(move |(known, ..)| *known == key).map(move |(.., to)| [from, *to])
        });
        let of_data = pairs.filter_map(|pair| {
            self.of_steps(pair).map(|(dependency, fact)| Link { dependency, txns, steps: Some(pair), fact })
        });
        let of_time = of_time.map(|dependency| Link { dependency, txns, steps: None, fact: None });
        let is_deduced =
            |link: &Link<'_>| link.fact.is_some_and(|fact| matches!(fact.why, Why::Forced { .. }));
        // A deduced ww would hide the plainer reason from which it was deduced.
        of_data.chain(of_time).min_by_key(|link| {
            (link.dependency == Dependency::Rw, is_deduced(link), link.dependency, link.steps)
        })
    }

    /// The steps of a transaction, each after its key and whether it writes, in that order. Of the writes of a key only the
    /// version and the two outermost in the list are kept: they have all dependencies that the others have.
    fn deciding_steps(&self, txn: u32) -> Vec<(u32, bool, u32)> {
        let steps = self.observed.steps;
        let keyed = |step: u32| (steps.get(step).key, steps.get(step).action.written().is_some(), step);
        let all = sorted(steps.of(txn).map(keyed));
        let place = |(.., write): &&(u32, bool, u32)| self.observed.place[*write as usize];
        let mut kept = Vec::with_capacity(all.len());
        for alike in all.chunk_by(|one, next| (one.0, one.1) == (next.0, next.1)) {
            if alike[0].1 && alike.len() > 3 {
                let placed = alike.iter().filter(|write| place(write) != STRAY);
                let ends = [placed.clone().min_by_key(place), placed.max_by_key(place), alike.last()];
                kept.extend(ends.into_iter().flatten().copied());
            } else {
                kept.extend_from_slice(alike);
            }
        }
        kept
    }

    /// The dependency between two steps on one key.
    fn of_steps(&self, [from, to]: [u32; 2]) -> Option<(Dependency, Option<&'a Fact>)> {
        let observed = self.observed;
        let writes = |step: u32| observed.steps.get(step).action.written().is_some();
        let place = |write: u32| Some(observed.place[write as usize]).filter(|place| *place != STRAY);
        let by_fact = |dependency: Dependency, earlier: u32| {
            self.facts.get(&(earlier, to)).map(|fact| (dependency, Some(*fact)))
        };
        let plain = |dependency: Dependency, holds: bool| holds.then_some((dependency, None));
        match (writes(from), writes(to)) {
            (true, true) => {
                plain(Dependency::Ww, place(from)? < place(to)?).or_else(|| by_fact(Dependency::Ww, from))
            }
            (true, false) if self.rules.has_wr() => match observed.length(to) {
                Some(length) => plain(Dependency::Wr, place(from)? < length),
                None => plain(Dependency::Wr, observed.source[to as usize] == from),
            },
            (false, true) if self.rules.has_rw() => {
                match (observed.length(from), observed.source[from as usize]) {
                    (Some(length), _) => plain(Dependency::Rw, place(to)? >= length),
                    (None, NONE) => None,
                    (None, INITIAL) => plain(Dependency::Rw, observed.is_version(to)),
                    (None, source) => by_fact(Dependency::Rw, source),
                }
            }
            _ => None,
        }
    }

    pub(super) fn key(&self, link: &Link<'_>) -> Option<u32> {
        link.steps.map(|[step, _]| self.observed.steps.get(step).key)
    }

    /// The link in words, and the further transactions that it rests on. Those of `cycle` are preferred as witnesses.
    pub(super) fn explain(&self, link: &Link<'_>, cycle: &[u32]) -> (String, Vec<u32>) {
        let (history, steps) = (self.observed.history, self.observed.steps);
        let [one, other] = link.txns.map(|txn| self.name(txn));
        let Some([from, to]) = link.steps else {
            let process = history.calls[link.txns[0] as usize].process;
            let text = match link.dependency {
                Dependency::Process => format!("p{process} ran {one} and then {other}."),
                _ => format!("{one} had completed before {other} began."),
            };
            return (text, Vec::new());
        };
        let (first, second) = (steps.show(from), steps.show(to));
        let (why, witnesses) = link.fact.map(|fact| self.explain_fact(fact)).unwrap_or_default();
        match (link.dependency, link.fact) {
            (Dependency::Wr, _) => {
                (format!("{other} {second}, so it ran after {one}, which {first}."), witnesses)
            }
            (Dependency::Rw, _) => {
                (format!("{one} {first}, so it ran before {other}, which {second}.{why}"), witnesses)
            }
            (_, Some(_)) => (format!("{one} {first} before {other} {second}.{why}"), witnesses),
            (_, None) => {
                let read = self.witness(from, to, cycle);
                let text = format!("{}, so {one} {first} before {other} {second}.", told(history, read));
                (text, vec![self.observed.txn(read)])
            }
        }
    }

    /// A read that shows that one append came before another: it has the first, and the second later or not at all.
    fn witness(&self, first: u32, second: u32, cycle: &[u32]) -> u32 {
        /// Finding the shortest read takes a pass over the history.
        const MAX_CYCLE: usize = 8;
        let observed = self.observed;
        let key = observed.steps.get(first).key;
        let [first, second] = [first, second].map(|write| observed.place[write as usize]);
        let count = if cycle.len() <= MAX_CYCLE { observed.steps.all.len() as u32 } else { 0 };
        let reads = (0..count).filter(|read| observed.steps.get(*read).key == key);
        let ranked = reads.filter_map(|read| {
            let length = observed.length(read).filter(|length| *length > first)?;
            Some((!cycle.contains(&observed.txn(read)), length <= second, length, read))
        });
        ranked.min().map_or(observed.longest[key as usize], |(.., read)| read)
    }

    fn explain_fact(&self, fact: &Fact) -> (String, Vec<u32>) {
        let (history, steps) = (self.observed.history, self.observed.steps);
        let (earlier, later) = (steps.show_pair(fact.earlier), steps.show_pair(fact.later));
        let (why, witnesses) = match &fact.why {
            Why::ReadFirst => {
                (format!("{} read the one and wrote the other", who(history, fact.later)), Vec::new())
            }
            Why::Assumed(name) => (format!("that is assumed ({name})"), Vec::new()),
            Why::SeenBy(reader) => {
                let (name, writer) = (self.name(*reader), who(history, fact.earlier));
                (format!("{name} saw another write of {writer}, and read {later}"), vec![*reader])
            }
            Why::Forced { txns, .. } => self.plain_reason(fact, txns).unwrap_or_else(|| {
                let mut names: Vec<String> =
                    txns.iter().take(MAX_LISTED).map(|txn| self.name(*txn)).collect();
                names.extend((txns.len() > MAX_LISTED).then(|| format!("{} more", txns.len() - MAX_LISTED)));
                (format!("the other order leads to a cycle among {}", names.join(", ")), txns.clone())
            }),
        };
        let writer = who(history, fact.earlier);
        (format!(" The version {later} is newer than {writer}'s {earlier}: {why}."), witnesses)
    }

    /// Why an order of versions is forced, if one dependency says it: the earlier writer comes before the later one, or
    /// before one of `txns` that read the later version.
    fn plain_reason(&self, fact: &Fact, txns: &[u32]) -> Option<(String, Vec<u32>)> {
        let observed = self.observed;
        let earlier = observed.txn(fact.earlier);
        let finds_later = |read: &u32| observed.source[*read as usize] == fact.later;
        let reads = txns.iter().filter_map(|txn| observed.steps.of(*txn).find(finds_later));
        std::iter::once(fact.later).chain(reads).find_map(|step| {
            let link = self.between(earlier, observed.txn(step))?;
            (link.dependency != Dependency::Rw && link.fact.is_none()).then(|| {
                let (text, mut witnesses) = self.explain(&link, &link.txns);
                witnesses.extend(link.txns);
                let text = text.trim_end_matches('.');
                match step == fact.later {
                    true => (text.to_owned(), witnesses),
                    false => (format!("{text}, and yet {}", told(observed.history, step)), witnesses),
                }
            })
        })
    }

    pub(super) fn name(&self, txn: u32) -> String {
        format!("T{}", self.observed.history.position(txn))
    }
}
