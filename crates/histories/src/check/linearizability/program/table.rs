//! The machine for an object with few states: all steps are asked for before the search.
//!
//! The table has every state that the operations can lead to, in any order and number. So what it shows of an operation,
//! that it only reads or always leaves the same state, is no guess but true of every step that a search can take.

use super::model::{Model, question};
use crate::check::budget::Budget;
use crate::check::machine::{ANY, Machine, NONE, SearchOp};
use crate::history::calls::{Calls, OPEN};
use crate::history::hash::FastMap;

/// An object whose states are further from the initial one, or larger, is taken to have no end of them.
const MAX_DISTANCE: usize = 64;
const MAX_STATE_BYTES: usize = 1 << 10;
/// Number of kinds asked for at once. After each such part it may be clear that the table gets too large.
const KINDS_AT_ONCE: usize = 128;

/// What the steps of a row have in common.
#[derive(Clone, Copy)]
struct Row {
    is_read_only: bool,
    is_always_possible: bool,
    /// The only state that they result in.
    result: Option<u32>,
}

/// Its states are columns, and its kinds rows. Operations that do the same in every state share a row.
pub(super) struct Table<'m, 'a> {
    model: &'m Model<'a>,
    /// The model's state for each column.
    pub(super) states: Vec<u32>,
    /// The row of each of the model's kinds.
    row_of: FastMap<u32, u32>,
    rows: Vec<Row>,
    cells: Vec<u32>,
}

impl<'m, 'a> Table<'m, 'a> {
    /// The table for these kinds; `None` if it has more than `max_cells`, or the budget is used up.
    pub(super) fn of(
        model: &'m mut Model<'a>,
        kinds: &[u32],
        max_cells: usize,
        budget: &Budget,
    ) -> Option<Self> {
        let mut states = vec![model.initial];
        let mut columns = FastMap::from_iter([(model.initial, 0), (NONE, NONE)]);
        let mut steps = vec![Vec::new(); kinds.len()];
        let mut done = 0;
        for _ in 0..=MAX_DISTANCE {
            let new = states[done..].to_vec();
            done = states.len();
            for (kinds_now, steps) in kinds.chunks(KINDS_AT_ONCE).zip(steps.chunks_mut(KINDS_AT_ONCE)) {
                if states.len().saturating_mul(kinds.len()) > max_cells {
                    return None;
                }
                let of_kind = |kind: &u32| {
                    let kind = *kind;
                    new.iter().map(move |state| question(kind, *state))
                };
                model.fetch(kinds_now.iter().flat_map(of_kind), Some(budget));
                for (kind, steps) in kinds_now.iter().zip(steps) {
                    for state in &new {
                        let next = model.known(*kind, *state)?;
                        steps.push(*columns.entry(next).or_insert_with(|| {
                            states.push(next);
                            states.len() as u32 - 1
                        }));
                    }
                }
            }
            if done == states.len() {
                return Some(Table::new(model, states, kinds, &steps));
            }
            if states[done..].iter().any(|state| model.states.size(*state) > MAX_STATE_BYTES) {
                break;
            }
        }
        None
    }

    fn new(model: &'m Model<'a>, states: Vec<u32>, kinds: &[u32], steps: &[Vec<u32>]) -> Self {
        let mut table =
            Table { model, states, row_of: FastMap::default(), rows: Vec::new(), cells: Vec::new() };
        let mut rows: FastMap<&[u32], u32> = FastMap::default();
        for (kind, steps) in kinds.iter().zip(steps) {
            let row = *rows.entry(steps).or_insert_with(|| {
                let mut possible = steps.iter().copied().filter(|next| *next != NONE);
                table.rows.push(Row {
                    is_read_only: (0..).zip(steps).all(|(state, next)| [state, NONE].contains(next)),
                    is_always_possible: !steps.contains(&NONE),
                    result: possible.next().filter(|first| possible.all(|next| next == *first)),
                });
                table.cells.extend(steps);
                table.rows.len() as u32 - 1
            });
            table.row_of.insert(*kind, row);
        }
        table
    }
}

impl Machine for Table<'_, '_> {
    fn initial(&mut self) -> u32 {
        0
    }

    fn step(&mut self, state: u32, kind: u32) -> u32 {
        match state {
            ANY if self.is_read_only(kind) => ANY,
            ANY => self.resulting_state(kind).unwrap_or(ANY),
            _ => self.cells[kind as usize * self.states.len() + state as usize],
        }
    }

    fn is_read_only(&self, kind: u32) -> bool {
        self.rows[kind as usize].is_read_only
    }

    fn settles(&self, kind: u32) -> bool {
        self.rows[kind as usize].result.is_some()
    }

    fn resulting_state(&mut self, kind: u32) -> Option<u32> {
        self.rows[kind as usize].result
    }

    fn overwrites(&self, kind: u32) -> bool {
        let row = self.rows[kind as usize];
        row.is_always_possible && row.result.is_some() && !row.is_read_only
    }

    fn show(&self, state: u32) -> String {
        self.model.states.show(self.states[state as usize])
    }

    fn bytes(&self) -> usize {
        self.model.bytes() + size_of_val(&self.cells[..])
    }

    fn has_large_states(&self) -> bool {
        false
    }

    /// No state can be spared.
    fn keep_only(&mut self, _live: &mut dyn Iterator<Item = &mut u32>) {}

    fn item(&mut self, _calls: &Calls, call: u32, relaxed: bool) -> Result<Option<SearchOp>, String> {
        let item =
            self.model.item(call, relaxed).map(|item| SearchOp { kind: self.row_of[&item.kind], ..item });
        Ok(item.filter(|item| item.ret != OPEN || !self.is_read_only(item.kind)))
    }
}
