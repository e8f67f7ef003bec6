//! One crash point: what is not durable there, and which parts of that can be lost without which others.

use std::cell::OnceCell;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::timeline::{NOT_DATA, Piece, growth};
use super::{Attributes, Change, Effect, Files, PAGE, Point, Recording, Sector, Timeline};
use crate::FileSystem;

/// What a crash has taken.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Lost {
    /// In order.
    pub(super) pieces: Vec<Piece>,
}

impl Lost {
    pub fn is_empty(&self) -> bool {
        self.pieces.is_empty()
    }

    pub fn has(&self, piece: Piece) -> bool {
        self.pieces.binary_search(&piece).is_ok()
    }

    /// The steps of which something is lost, in order.
    pub fn steps(&self) -> Vec<usize> {
        steps_of(&self.pieces)
    }
}

fn steps_of(pieces: &[Piece]) -> Vec<usize> {
    pieces.chunk_by(|one, next| one.0 == next.0).map(|pieces| pieces[0].0).collect()
}

/// What became of one step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fate {
    /// It is durable, or changes nothing.
    Synced,
    Kept,
    Lost,
    /// The bytes of the file that have their new value, and those that have not.
    Torn {
        kept: Vec<Range<u64>>,
        lost: Vec<Range<u64>>,
    },
}

/// What a loss needs that is not always there, such as a disk that divides a page of 4 KiB.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Tear {
    #[default]
    None,
    /// Some of its sectors are newer than others.
    Page,
    /// A file ends in the midst of what one call has appended to the page.
    Append,
    /// A file that was renamed over another lacks data which ext4 begins to write at that rename.
    Flush,
}

pub struct Crash<'a> {
    pub(super) recording: &'a Recording,
    pub(super) timeline: &'a Timeline,
    /// The number of the point.
    pub(super) number: usize,
    /// Those that are not durable, in order.
    pub(super) pieces: Vec<Piece>,
    /// The steps of these.
    steps: Vec<usize>,
    /// For each piece, the places in that list of the earlier ones that it needs.
    needs: OnceCell<Vec<Vec<usize>>>,
}

impl Timeline {
    /// A crash at the point with this number. `recording` must be the one of which this was made.
    pub fn crash<'a>(&'a self, recording: &'a Recording, point: usize) -> Crash<'a> {
        Crash::new(recording, self, point)
    }
}

impl<'a> Crash<'a> {
    fn new(recording: &'a Recording, timeline: &'a Timeline, number: usize) -> Self {
        let steps = recording.points[number].steps;
        let open = (0..steps).filter(|step| timeline.durable_after[*step] > steps);
        let all = open.flat_map(|step| (0..timeline.rules[step].len()).map(move |number| (step, number)));
        let pieces: Vec<Piece> = all.filter(|piece| !timeline.is_durable(*piece, steps)).collect();
        Self { recording, timeline, number, steps: steps_of(&pieces), pieces, needs: OnceCell::new() }
    }

    fn needs(&self) -> &[Vec<usize>] {
        let needs_of = |piece: &Piece| {
            let needed = self
                .timeline
                .rule(*piece)
                .into_iter()
                .flat_map(|rule| rule.needs.iter().chain(&rule.follows));
            needed.filter_map(|needed| self.pieces.binary_search(needed).ok()).collect()
        };
        self.needs.get_or_init(|| self.pieces.iter().map(needs_of).collect())
    }

    pub fn point(&self) -> &'a Point {
        &self.recording.points[self.number]
    }

    pub(super) fn change(&self, step: usize) -> Option<&'a Change> {
        if let Effect::Change(change) = &self.recording.steps[step].effect { Some(change) } else { None }
    }

    /// The pieces that are not durable, in order.
    pub fn pieces(&self) -> &[Piece] {
        &self.pieces
    }

    /// The bytes of a piece, if it is data.
    pub fn sector(&self, (step, number): Piece) -> Option<&'a Sector> {
        let Change::Write { sectors, .. } = self.change(step)? else { return None };
        sectors.get(number.checked_sub(NOT_DATA)?)
    }

    /// The size to which a piece lets its file grow, if it is that part of an append.
    pub(super) fn growth(&self, (step, number): Piece) -> Option<u64> {
        let Change::Write { range, size, .. } = self.change(step)? else { return None };
        *growth(range, *size).get(number)?
    }

    /// Whether a file has grown by bytes of this step that are lost, and has zeros there.
    pub fn leaves_zeros(&self, step: usize, lost: &Lost) -> bool {
        let Some(Change::Write { size, .. }) = self.change(step) else { return false };
        let kept = (0..NOT_DATA).filter(|number| !lost.has((step, *number)));
        let grown = *size..kept.filter_map(|number| self.growth((step, number))).max().unwrap_or(0);
        let mut gone =
            lost.pieces.iter().filter(|piece| piece.0 == step).filter_map(|piece| self.sector(*piece));
        gone.any(|sector| grown.contains(&sector.offset))
    }

    /// The steps that are not wholly durable, in order.
    pub fn unsynced(&self) -> &[usize] {
        &self.steps
    }

    /// Loses these pieces, and all that need them.
    pub(super) fn losing(&self, is_lost: impl Fn(Piece) -> bool) -> Lost {
        let mut lost = Vec::with_capacity(self.pieces.len());
        for (piece, needs) in self.pieces.iter().zip(self.needs()) {
            lost.push(is_lost(*piece) || needs.iter().any(|needed| lost[*needed]));
        }
        self.lost(lost)
    }

    /// Keeps these pieces, and all that they need.
    pub fn keeping(&self, is_kept: impl Fn(Piece) -> bool) -> Lost {
        let mut lost: Vec<bool> = self.pieces.iter().map(|piece| !is_kept(*piece)).collect();
        for (place, needs) in self.needs().iter().enumerate().rev() {
            if !lost[place] {
                needs.iter().for_each(|needed| lost[*needed] = false);
            }
        }
        self.lost(lost)
    }

    fn lost(&self, lost: Vec<bool>) -> Lost {
        let pieces = self.pieces.iter().zip(lost).filter(|(_, is_lost)| *is_lost);
        Lost { pieces: pieces.map(|(piece, _)| *piece).collect() }
    }

    /// Whether this file system can lose just that, which may be from the same point on another one.
    pub fn can_lose(&self, lost: &Lost) -> bool {
        self.losing(|piece| lost.has(piece)) == *lost
    }

    /// Losses that are a part of `lost`, those that give back most first. Its steps are divided into so many `parts`.
    pub fn smaller(&self, lost: &Lost, parts: usize) -> Vec<Lost> {
        let steps = lost.steps();
        let mut all = vec![Lost::default()];
        for part in steps.chunks(steps.len().div_ceil(parts).max(1)) {
            let is_in = |(step, _): Piece| part.binary_search(&step).is_ok();
            let only = self.losing(|piece| lost.has(piece) && is_in(piece));
            let without = self.keeping(|piece| !lost.has(piece) || is_in(piece));
            all.extend([only, without]);
        }
        all.sort_by_key(|smaller| smaller.pieces.len());
        all.dedup();
        all.retain(|smaller| smaller != lost);
        all
    }

    /// Losses near `lost` that ask less of the disk: they tear no write, or else no page.
    pub fn coarser(&self, lost: &Lost) -> Vec<Lost> {
        let (steps, pages) = (lost.steps(), self.pages(|piece| lost.has(piece)));
        let kept = self.pages(|piece| !lost.has(piece));
        let mut all = vec![
            self.losing(|(step, _)| steps.binary_search(&step).is_ok()),
            self.losing(|piece| pages.contains(&self.page(piece))),
            self.keeping(|piece| kept.contains(&self.page(piece))),
        ];
        all.dedup();
        all.retain(|it| it != lost && !it.is_empty());
        all
    }

    /// The most that a loss asks of the disk.
    pub fn tear(&self, lost: &Lost) -> Tear {
        let (mut first_lost, mut tear) = (HashMap::new(), Tear::None);
        let place = |piece: Piece| Some((self.file_of(piece.0)?, self.sector(piece)?.offset / PAGE));
        let is_ext4 = self.timeline.file_system == FileSystem::Ext4;
        for (rename, file) in &self.timeline.replacements {
            let is_overtaken =
                |piece: &Piece| piece.0 < *rename && place(*piece).is_some_and(|it| it.0 == *file);
            if is_ext4
                && *rename < self.point().steps
                && !lost.has((*rename, 0))
                && lost.pieces.iter().any(is_overtaken)
            {
                return Tear::Flush;
            }
        }
        for piece in &lost.pieces {
            first_lost.entry(place(*piece)).or_insert(*piece);
        }
        for kept in self.pieces.iter().filter(|piece| !lost.has(**piece)) {
            // A page that is written whole has all of a call, and all earlier calls.
            let Some(gone) =
                place(*kept).and_then(|at| first_lost.get(&Some(at))).filter(|gone| gone.0 <= kept.0)
            else {
                continue;
            };
            let offset = self.sector(*gone).map_or(0, |sector| sector.offset);
            let is_appended =
                matches!(self.change(gone.0), Some(Change::Write { size, .. }) if offset >= *size);
            let is_cut = is_ext4 && is_appended && gone > kept && !self.leaves_zeros(gone.0, lost);
            tear = tear.max(if is_cut { Tear::Append } else { Tear::Page });
        }
        tear
    }

    /// The step of a piece, and the number of its page. One that is no data has a number of its own.
    fn page(&self, piece: Piece) -> (usize, u64) {
        (piece.0, self.sector(piece).map_or(u64::MAX - piece.1 as u64, |sector| sector.offset / PAGE))
    }

    fn pages(&self, counts: impl Fn(Piece) -> bool) -> BTreeSet<(usize, u64)> {
        self.pieces.iter().filter(|piece| counts(**piece)).map(|piece| self.page(*piece)).collect()
    }

    pub fn fate(&self, step: usize, lost: &Lost) -> Fate {
        let own = (0..self.timeline.rules[step].len()).map(|number| (step, number));
        let own = own.filter(|piece| self.file_of(step).is_none() || piece.1 >= NOT_DATA);
        let (gone, there): (Vec<Piece>, Vec<Piece>) = own.partition(|piece| lost.has(*piece));
        let ranges = |pieces: &[Piece]| {
            let sectors: Vec<_> =
                pieces.iter().filter_map(|piece| Some(self.sector(*piece)?.range())).collect();
            sectors
                .chunk_by(|one, next| one.end == next.start)
                .map(|run| run[0].start..run[run.len() - 1].end)
                .collect()
        };
        match (gone.is_empty(), there.is_empty()) {
            (true, _) if there.iter().all(|piece| self.timeline.is_durable(*piece, self.point().steps)) => {
                Fate::Synced
            }
            (true, _) => Fate::Kept,
            (false, true) => Fate::Lost,
            (false, false) => Fate::Torn { kept: ranges(&there), lost: ranges(&gone) },
        }
    }

    /// The files after the crash.
    pub fn files(&self, lost: &Lost) -> Files {
        let mut tree = self.recording.initial.clone();
        // The files whose last change is lost, with the time that it gave them.
        let mut unchanged = HashSet::new();
        for (step, change) in (0..self.point().steps).filter_map(|step| Some((step, self.change(step)?))) {
            let pieces = (0..self.timeline.rules[step].len()).map(|number| (step, number));
            let mut kept =
                pieces.filter(|piece| self.timeline.rule(*piece).is_some() && !lost.has(*piece)).peekable();
            if let Change::Write { file, .. } | Change::Resize { file, .. } = change {
                let is_lost = kept.peek().is_none() && self.steps.binary_search(&step).is_ok();
                _ = if is_lost { unchanged.insert(*file) } else { unchanged.remove(file) };
            }
            match change {
                Change::Write { file, size, .. } => {
                    let Some(content) = tree.content_mut(*file) else { continue };
                    for piece in kept {
                        let before = content.size();
                        let reached = self.sector(piece).map(|sector| {
                            content.write(sector);
                            // A page that is written back takes along the size, as far as it goes.
                            sector.range().end.next_multiple_of(PAGE).min(*size).max(sector.range().end)
                        });
                        let is_in_place = self.timeline.rule(piece).is_some_and(|rule| rule.is_in_place);
                        content.resize(
                            reached.or(self.growth(piece)).filter(|_| !is_in_place).unwrap_or(0).max(before),
                        );
                    }
                }
                Change::Attributes(object, new) if unchanged.contains(object) => {
                    let old = &mut tree.objects[*object].1;
                    *old = Attributes { modified: old.modified, ..new.clone() };
                }
                _ if lost.has((step, 0)) => {}
                _ => tree.apply(change),
            }
        }
        tree.files()
    }
}
