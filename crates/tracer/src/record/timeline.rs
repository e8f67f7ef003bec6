//! Which parts of a record need which others, and from when on each is durable.
//!
//! In both models:
//! - A sector reaches the disk with all that was written to it before.
//! - A file's size changes in one order, and what is written beyond a new size needs that size.
//! - A file can have grown without the data, and then has zeros there.
//!
//! On ext4, names, truncations and the blocks of direct writes are entries of one journal, of which a first part survives:
//! - A sync of a folder commits all of it. A sync of a file commits it up to the last entry that concerns this file. For
//!   fdatasync, new names of the file do not count.
//! - Data in a new block, or beyond the old size, needs the journal up to its write, and what was appended before it.
//! - A rename over another file comes after the size of the renamed one (`auto_da_alloc`), but not after its data, which the
//!   kernel has only begun to write. That has arrived a few commits later.
//!
//! On POSIX, a change of a name needs only earlier changes of the same name or object, and a sync of a folder covers only its own.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::ffi::OsString;
use std::ops::Range;

use super::{Change, Effect, Id, Naming, PAGE, Recording, SECTOR, Scope, Sector};
use crate::FileSystem;

/// The part of a step that is lost or kept as one: the number of the step, and one within it. The first [`NOT_DATA`] are about
/// names and sizes, and the others are its sectors.
pub type Piece = (usize, usize);

/// An append has two such pieces, as ext4 records at once that a file has filled its last block, and the rest only later.
pub(super) const NOT_DATA: usize = 2;

/// With this commit, counted from that of a rename over a file, the data that was flushed for it counts as durable. A real ext4
/// often lacks it after the first.
const FLUSHED_BY: u32 = 3;

/// The sizes to which the first pieces of a write let a file of `size` grow.
pub(super) fn growth(range: &Range<u64>, size: u64) -> [Option<u64>; NOT_DATA] {
    let block_end = size.next_multiple_of(PAGE);
    let within = Some(range.end.min(block_end)).filter(|end| *end > size && range.start < block_end);
    [within, Some(range.end).filter(|end| *end > block_end && !range.is_empty())]
}

#[derive(Clone, Debug, Default)]
pub(super) struct Rule {
    /// Earlier pieces without which it does not survive, and is not durable.
    pub needs: Vec<Piece>,
    /// Those that the kernel writes first, unless it is asked to write only this.
    pub follows: Vec<Piece>,
    /// The step that made it durable, if any has.
    synced_by: Option<usize>,
    /// Whether it is data that needs no new block, and changes no size.
    pub is_in_place: bool,
    is_in_new_block: bool,
}

/// A record, as one kind of file system would have stored it.
#[derive(Debug)]
pub struct Timeline {
    pub(super) file_system: FileSystem,
    /// For each piece of each step; `None`: this step has no such piece.
    pub(super) rules: Vec<Vec<Option<Rule>>>,
    /// For each step, the number of steps after which all its pieces are durable.
    pub(super) durable_after: Vec<usize>,
    /// The renames over another file, each with the file that it moves.
    pub(super) replacements: Vec<(usize, Id)>,
}

impl Timeline {
    pub fn new(recording: &Recording, file_system: FileSystem) -> Self {
        let mut cache = Cache {
            recording,
            timeline: Timeline {
                file_system,
                rules: Vec::new(),
                durable_after: Vec::new(),
                replacements: Vec::new(),
            },
            is_ext4: file_system == FileSystem::Ext4,
            objects: HashMap::new(),
            names: recording
                .initial
                .names
                .iter()
                .map(|(name, object)| (name.clone(), (*object, None)))
                .collect(),
            old: recording.initial.names.values().flatten().copied().collect(),
            metadata: Vec::new(),
            flushing: Vec::new(),
        };
        (0..recording.steps.len()).for_each(|step| cache.take(step));
        let after = |rule: &Rule| rule.synced_by.map_or(usize::MAX, |sync| sync + 1);
        let of_step = |rules: &Vec<Option<Rule>>| rules.iter().flatten().map(after).max().unwrap_or(0);
        Timeline { durable_after: cache.timeline.rules.iter().map(of_step).collect(), ..cache.timeline }
    }

    pub(super) fn rule(&self, (step, number): Piece) -> Option<&Rule> {
        self.rules[step].get(number)?.as_ref()
    }

    /// Whether a piece is durable after so many `steps`.
    pub(super) fn is_durable(&self, piece: Piece, steps: usize) -> bool {
        self.rule(piece).is_none_or(|rule| rule.synced_by.is_some_and(|sync| sync < steps))
    }

    /// Returns whether that takes a commit of the journal.
    fn make_durable(&mut self, mut pieces: Vec<Piece>, by: usize) -> bool {
        let mut commits = false;
        while let Some((step, number)) = pieces.pop() {
            if let Some(rule) = self.rules[step][number].as_mut().filter(|rule| rule.synced_by.is_none()) {
                rule.synced_by = Some(by);
                pieces.extend(&rule.needs);
                commits |= number < NOT_DATA;
            }
        }
        commits
    }
}

/// Pieces by the number of their page.
type Pages = BTreeMap<u64, Vec<Piece>>;

/// What is known of a file or folder.
#[derive(Default)]
struct Object {
    dirty: Pages,
    /// Pages that count as clean since a sync of them has failed.
    dropped: Pages,
    /// The pages that have a block, each with the write that has asked for it.
    blocks: BTreeMap<u64, Option<Piece>>,
    /// For each sector by its number: the last write that was not in place, and the last that was.
    sectors: HashMap<u64, [Option<Piece>; 2]>,
    /// By their offsets.
    appended: BTreeMap<u64, Piece>,
    grown: Vec<Piece>,
    /// The last change of the size, and the least size since the last one that is durable.
    resized: Option<(Piece, u64)>,
    /// The last change of one of its names.
    named: Option<Piece>,
    /// What a sync of it covers beside data, each with whether fdatasync does too.
    metadata: Vec<(Piece, bool)>,
}

/// What the kernel holds only in memory.
struct Cache<'a> {
    recording: &'a Recording,
    timeline: Timeline,
    is_ext4: bool,
    objects: HashMap<Id, Object>,
    /// What each name leads to, and its last change.
    names: HashMap<(Id, OsString), (Option<Id>, Option<Piece>)>,
    /// The objects that had a name before the first step.
    old: HashSet<Id>,
    /// The changes of names and sizes that no sync of everything has covered. On ext4 it is the journal.
    metadata: Vec<Piece>,
    /// Renames over a file, each with the data that it has begun to write, and the number of commits since its own.
    flushing: Vec<(Piece, Vec<Piece>, u32)>,
}

impl Cache<'_> {
    fn object(&mut self, id: Id) -> &mut Object {
        self.objects.entry(id).or_insert_with(|| {
            let pages =
                self.recording.initial.content(id).into_iter().flat_map(|it| it.pages_in(0..it.size()));
            Object { blocks: pages.map(|offset| (offset / PAGE, None)).collect(), ..Object::default() }
        })
    }

    fn is_pending(&self, piece: Piece) -> bool {
        !self.timeline.is_durable(piece, usize::MAX)
    }

    fn journal(&self) -> Option<Piece> {
        self.metadata.last().copied().filter(|_| self.is_ext4)
    }

    fn take(&mut self, step: usize) {
        self.timeline.rules.push(Vec::new());
        match &self.recording.steps[step].effect {
            Effect::Change(Change::Write { file, range, size, sectors }) => {
                self.write(step, *file, (range, *size), sectors)
            }
            Effect::Change(Change::Resize { file, from, to }) => {
                let earlier = self.object(*file).resized;
                let least = earlier.filter(|(piece, _)| self.is_pending(*piece)).map_or(*from, |it| it.1);
                let piece = self.enter(step, Vec::from_iter(earlier.map(|it| it.0)));
                let object = self.object(*file);
                object.resized = Some((piece, least.min(*from).min(*to)));
                object.blocks.split_off(&to.div_ceil(PAGE));
                object.appended.split_off(to);
                object.metadata.push((piece, true));
            }
            Effect::Change(Change::Names(names)) => self.rename(step, names),
            Effect::Sync { scope: Scope::Direct(file, range), .. } => self.write_directly(step, *file, range),
            Effect::Sync { scope, late } => self.sync(scope, step.saturating_sub(*late), step),
            Effect::FailedSync(scope) if self.timeline.file_system.failed_syncs_drop_pages() => {
                for (file, pages) in self.clean(scope, step) {
                    self.object(file).dropped.extend(pages);
                }
            }
            Effect::Change(Change::Attributes(..))
            | Effect::FailedSync(_)
            | Effect::Failed
            | Effect::ShortWrite => {}
        }
    }

    /// Adds a step that has no data.
    fn enter(&mut self, step: usize, mut needs: Vec<Piece>) -> Piece {
        needs.extend(self.journal());
        self.timeline.rules[step].push(Some(Rule { needs, ..Rule::default() }));
        self.metadata.push((step, 0));
        (step, 0)
    }

    fn write(&mut self, step: usize, file: Id, (range, size): (&Range<u64>, u64), sectors: &[Sector]) {
        let (journal, sizes) = (self.journal(), growth(range, size));
        let mut object = std::mem::take(self.object(file));
        // The whole page is dirty again, even if these bytes are as before.
        let again = remove(&mut object.dropped, range, step);
        object.dirty.extend(again);
        let resized = object.resized.filter(|(piece, _)| self.is_pending(*piece));
        for (number, size) in sizes.into_iter().enumerate() {
            let needs = journal.into_iter().chain(resized.map(|it| it.0)).collect();
            self.timeline.rules[step].push(size.map(|_| Rule { needs, ..Rule::default() }));
            object.grown.extend(size.map(|_| (step, number)));
        }
        for (number, sector) in (NOT_DATA..).zip(sectors) {
            let (piece, Range { start, end }) = ((step, number), sector.range());
            let block = *object.blocks.entry(start / PAGE).or_insert(Some(piece));
            let is_in_new_block = block.is_some_and(|first| first == piece || self.is_pending(first));
            let is_in_place = end <= size && !is_in_new_block;
            let last = object.sectors.entry(start / SECTOR).or_default();
            let (overwrite, other) = (last[1], last[0]);
            last[usize::from(is_in_place)] = Some(piece);
            let resized = resized.filter(|(_, least)| end > *least).map(|it| it.0);
            let appended =
                object.appended.range(..end).next_back().map(|(_, it)| *it).filter(|_| self.is_ext4);
            let (mut needs, mut follows) = (Vec::from_iter(overwrite), Vec::from_iter(appended));
            if is_in_place {
                follows.extend(other.into_iter().chain(resized));
            } else {
                let reached = (0..NOT_DATA).filter(|at| sizes[*at].is_some_and(|size| end >= size));
                needs.extend(
                    other.into_iter().chain(resized).chain(journal).chain(reached.map(|at| (step, at))),
                );
            }
            self.timeline.rules[step].push(Some(Rule {
                needs,
                follows,
                synced_by: None,
                is_in_place,
                is_in_new_block,
            }));
            object.appended.extend((end > size).then_some((start, piece)));
            object.dirty.entry(start / PAGE).or_default().push(piece);
        }
        self.objects.insert(file, object);
    }

    /// The data waits for no other. On ext4 it is on the disk, but a new block or size counts only once the journal has it.
    fn write_directly(&mut self, step: usize, file: Id, range: &Range<u64>) {
        let pages = self.object(file).dirty.range(pages_of(range));
        for (write, number) in pages.flat_map(|(_, pieces)| pieces.clone()).collect::<Vec<_>>() {
            self.timeline.rules[write][number].iter_mut().for_each(|rule| rule.follows.clear());
        }
        if !self.is_ext4 {
            return;
        }
        let pieces = remove(&mut self.object(file).dirty, range, step).into_values().flatten();
        let (in_place, new): (Vec<Piece>, _) =
            pieces.partition(|it| self.timeline.rule(*it).is_some_and(|it| it.is_in_place));
        self.timeline.make_durable(in_place, step);
        if !new.is_empty() {
            let entry = self.enter(step, new);
            self.object(file).metadata.push((entry, true));
        }
    }

    fn rename(&mut self, step: usize, names: &[Naming]) {
        let (piece, is_ext4, mut needs) = ((step, 0), self.is_ext4, Vec::new());
        let is_move = names.iter().any(|it| it.folder != names[0].folder);
        for Naming { folder, name, object } in names {
            let (before, last) =
                self.names.insert((*folder, name.clone()), (*object, Some(piece))).unwrap_or_default();
            needs.extend(last);
            let parent = self.object(*folder);
            parent.metadata.push((piece, true));
            // A file must not vanish into a folder that is lost. A rename within one says nothing of the folder's own name.
            needs.extend(parent.named.filter(|_| is_move));
            if let Some(gone) = before.filter(|id| self.recording.initial.content(*id).is_none()) {
                needs.extend(self.object(gone).metadata.iter().map(|(inner, _)| inner));
            }
            for id in before.into_iter().chain(*object) {
                let is_file = self.recording.initial.content(id).is_some();
                let (is_old, own) = (self.old.contains(&id), self.object(id));
                let last = own.named.replace(piece);
                needs.extend(last);
                own.metadata.extend((is_ext4 && is_file).then_some((piece, last.is_none() && !is_old)));
            }
            let is_replacement =
                before.is_some() && before != *object && names.iter().any(|it| it.object.is_none());
            if let Some(moved) = object.filter(|_| is_replacement) {
                self.timeline.replacements.push((step, moved));
                if is_ext4 {
                    needs.append(&mut self.object(moved).grown);
                    let mut data: Vec<Piece> = self.object(moved).dirty.values().flatten().copied().collect();
                    // ext4 flushes a file only for the sake of its new blocks.
                    data.retain(|it| self.timeline.rule(*it).is_some_and(|rule| rule.is_in_new_block));
                    self.flushing.push((piece, data, 0));
                }
            }
        }
        needs.retain(|needed| *needed != piece);
        self.enter(step, needs);
    }

    /// Takes away the dirty pages that a sync covers, which has begun after so many steps.
    fn clean(&mut self, scope: &Scope, began: usize) -> Vec<(Id, Pages)> {
        match scope {
            Scope::All => self
                .objects
                .iter_mut()
                .map(|(id, it)| (*id, remove(&mut it.dirty, &(0..u64::MAX), began)))
                .collect(),
            Scope::Data(file, range) | Scope::Full(file, range) | Scope::Direct(file, range) => {
                vec![(*file, remove(&mut self.object(*file).dirty, range, began))]
            }
        }
    }

    fn sync(&mut self, scope: &Scope, began: usize, by: usize) {
        let pages = self.clean(scope, began).into_iter().flat_map(|(_, pages)| pages.into_values().flatten());
        let mut pieces: Vec<Piece> = pages.collect();
        match scope {
            Scope::Data(id, _) | Scope::Full(id, _)
                if !self.is_ext4 || self.recording.initial.content(*id).is_some() =>
            {
                let is_covered = |(piece, is_of_data): &mut (Piece, bool)| {
                    piece.0 < began && (*is_of_data || matches!(scope, Scope::Full(..)))
                };
                pieces.extend(self.object(*id).metadata.extract_if(.., is_covered).map(|(piece, _)| piece));
            }
            _ => pieces.extend(self.metadata.drain(..self.metadata.partition_point(|piece| piece.0 < began))),
        }
        if self.timeline.make_durable(pieces, by) {
            for (rename, data, commits) in &mut self.flushing {
                *commits += u32::from(self.timeline.is_durable(*rename, usize::MAX));
                if *commits == FLUSHED_BY {
                    self.timeline.make_durable(std::mem::take(data), by);
                }
            }
            self.flushing.retain(|(_, data, _)| !data.is_empty());
        }
    }
}

/// The numbers of the pages that have a byte of `range`.
fn pages_of(range: &Range<u64>) -> Range<u64> {
    range.start / PAGE..range.end.div_ceil(PAGE).max(range.start / PAGE)
}

/// Takes away the pieces of the first `steps` from the pages that have a byte of `range`.
fn remove(pages: &mut Pages, range: &Range<u64>, steps: usize) -> Pages {
    let early = |(number, pieces): (&u64, &mut Vec<Piece>)| {
        (*number, pieces.extract_if(.., |piece| piece.0 < steps).collect())
    };
    let removed: Pages = pages.range_mut(pages_of(range)).map(early).collect();
    for number in removed.keys() {
        if pages[number].is_empty() {
            pages.remove(number);
        }
    }
    removed
}
