//! Which of the many states at a crash point are tried, and in which order.

use std::cmp::Reverse;

use super::timeline::Piece;
use super::{Change, Crash, Id, Lost, PAGE, SECTOR};

/// The most changes since the last point that are lost or torn one by one.
const MAX_NEW: usize = 256;
/// The same for older ones, which have had their turn at an earlier point.
const MAX_OLD: usize = 4;
/// A write is torn at its first and last few units, and at some between them.
const MAX_TEARS: usize = 8;
/// The most pieces, over all patterns of a point, that are compared before any state is tried.
const MAX_COMPARED: usize = 1 << 18;

/// A way to choose what survives. Changes are counted among those that are not durable, from 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pattern {
    Nothing,
    All,
    /// Names and truncations, but no writes.
    Names,
    /// Writes, but no names or truncations.
    Data,
    /// Names, and the sizes of files with all that was appended, but no data.
    Zeros,
    /// The same, but files have grown only to the end of their last block.
    Padded,
    /// All before this change.
    Before(usize),
    AllBut(usize),
    Only(usize),
    /// All but the data of the file that this change is to.
    AllButFile(usize),
    /// All before this change, and of it the units before this one. A unit has so many bytes.
    TornBefore {
        change: usize,
        unit: usize,
        bytes: u64,
    },
    /// All but one unit of a change.
    TornBut {
        change: usize,
        unit: usize,
        bytes: u64,
    },
    /// One unit of a change.
    TornOnly {
        change: usize,
        unit: usize,
        bytes: u64,
    },
}

impl Crash<'_> {
    /// The patterns that are worth trying. One of each sort comes before the second of any.
    pub fn patterns(&self) -> Vec<Pattern> {
        let steps = self.unsynced();
        if steps.is_empty() {
            return vec![Pattern::Nothing];
        }
        let since = self.number.checked_sub(1).map_or(0, |last| self.recording.points[last].steps);
        let old = steps.partition_point(|step| *step < since);
        let new = (old..steps.len()).rev();
        let stride = new.len().div_ceil(MAX_NEW).max(1);
        let changes: Vec<usize> = new.step_by(stride).chain((0..old).rev().take(MAX_OLD)).collect();
        let whole = vec![
            Pattern::Nothing,
            Pattern::Zeros,
            Pattern::All,
            Pattern::Names,
            Pattern::Data,
            Pattern::Padded,
        ];
        let mut files: Vec<(Id, usize)> = steps
            .iter()
            .enumerate()
            .filter_map(|(change, step)| Some((self.file_of(*step)?, change)))
            .collect();
        files.sort_unstable();
        files.dedup_by_key(|(file, _)| *file);
        files.sort_unstable_by_key(|(_, change)| Reverse(*change));
        let each = |pattern: fn(usize) -> Pattern| changes.iter().copied().map(pattern).collect();
        let torn = |bytes| {
            in_turn(changes.iter().map(|change| self.tears(*change, steps[*change], bytes)).collect())
        };
        in_turn(vec![
            whole,
            torn(PAGE),
            each(Pattern::AllBut),
            files.iter().take(MAX_NEW).map(|(_, change)| Pattern::AllButFile(*change)).collect(),
            torn(SECTOR),
            each(Pattern::Only),
            each(Pattern::Before),
        ])
    }

    pub(super) fn file_of(&self, step: usize) -> Option<Id> {
        if let Change::Write { file, .. } = self.change(step)? { Some(*file) } else { None }
    }

    /// The numbers of the units of `bytes` that a step changes.
    fn units(&self, step: usize, bytes: u64) -> Vec<u64> {
        let first = self.pieces.partition_point(|(own, _)| *own < step);
        let own = self.pieces[first..].iter().take_while(|(own, _)| *own == step);
        let mut units: Vec<u64> = own.filter_map(|piece| Some(self.sector(*piece)?.offset / bytes)).collect();
        units.dedup();
        units
    }

    fn tears(&self, change: usize, step: usize, bytes: u64) -> Vec<Pattern> {
        let count = self.units(step, bytes).len();
        if count < 2 {
            return Vec::new();
        }
        let mut units = Vec::new();
        // A hole in the middle deceives a program that looks only at both ends.
        for unit in [(count - 1) / 2, 0, count - 1, 1, count - 2, 2, count / 4, 3, 3 * count / 4, 4] {
            if unit < count && !units.contains(&unit) && units.len() < MAX_TEARS {
                units.push(unit);
            }
        }
        let of_unit = |unit| {
            let before = (unit + 1 < count).then_some(Pattern::TornBefore { change, unit: unit + 1, bytes });
            [Pattern::TornBut { change, unit, bytes }].into_iter().chain(before).chain([Pattern::TornOnly {
                change,
                unit,
                bytes,
            }])
        };
        units.into_iter().flat_map(of_unit).collect()
    }

    /// What is lost by one of the [`patterns`](Self::patterns).
    pub fn lose(&self, pattern: Pattern) -> Lost {
        let steps = self.unsynced();
        let is_name =
            |(step, _): Piece| matches!(self.change(step), Some(Change::Names(_) | Change::Resize { .. }));
        // The first and the last byte of a unit.
        let span = |change: usize, unit: usize, bytes: u64| {
            let start = self.units(steps[change], bytes)[unit] * bytes;
            start..start + bytes
        };
        let offset_in = |change: usize, piece: Piece| {
            Some(self.sector(piece).filter(|_| piece.0 == steps[change])?.offset)
        };
        match pattern {
            Pattern::Nothing => self.losing(|_| true),
            Pattern::All => Lost::default(),
            Pattern::Names => self.keeping(is_name),
            Pattern::Data => self.losing(is_name),
            Pattern::Zeros => self.keeping(|piece| is_name(piece) || self.growth(piece).is_some()),
            Pattern::Padded => {
                self.keeping(|piece| is_name(piece) || self.growth(piece).is_some() && piece.1 == 0)
            }
            Pattern::Before(change) => self.losing(|(step, _)| step >= steps[change]),
            Pattern::AllBut(change) => self.losing(|(step, _)| step == steps[change]),
            Pattern::Only(change) => self.keeping(|(step, _)| step == steps[change]),
            Pattern::AllButFile(change) => {
                self.losing(|(step, _)| self.file_of(step) == self.file_of(steps[change]))
            }
            Pattern::TornBefore { change, unit, bytes } => {
                let start = span(change, unit, bytes).start;
                self.losing(|piece| {
                    let grows_beyond =
                        piece.0 == steps[change] && self.growth(piece).is_some_and(|size| size > start);
                    piece.0 > steps[change]
                        || grows_beyond
                        || offset_in(change, piece).is_some_and(|at| at >= start)
                })
            }
            Pattern::TornBut { change, unit, bytes } => {
                let span = span(change, unit, bytes);
                self.losing(|piece| offset_in(change, piece).is_some_and(|at| span.contains(&at)))
            }
            Pattern::TornOnly { change, unit, bytes } => {
                let span = span(change, unit, bytes);
                self.keeping(|piece| offset_in(change, piece).is_some_and(|at| span.contains(&at)))
            }
        }
    }

    /// The patterns that lose different things, with the first of each. Where much is at stake, equal ones are found only as they are tried.
    pub fn distinct_patterns(&self) -> Vec<Pattern> {
        let (mut seen, mut patterns) = (std::collections::HashSet::new(), self.patterns());
        if patterns.len() * self.pieces.len() <= MAX_COMPARED {
            patterns.retain(|pattern| seen.insert(self.lose(*pattern)));
        }
        patterns
    }
}

/// The first of each list, then the second of each, and so on.
fn in_turn(lists: Vec<Vec<Pattern>>) -> Vec<Pattern> {
    let mut all: Vec<_> = lists.into_iter().flat_map(|list| list.into_iter().enumerate()).collect();
    all.sort_by_key(|(place, _)| *place);
    all.into_iter().map(|(_, pattern)| pattern).collect()
}
