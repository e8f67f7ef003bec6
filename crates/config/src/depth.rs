//! The limit on nesting.
//!
//! The parser limits brackets and the dots of a key separately, so together they reach thousands of levels. That is more than
//! the stack of a recursive function holds.

use std::ops::Range;

use toml::de::{DeTable, DeValue};

/// The most levels of tables and lists; the parser allows as many brackets.
pub(super) const MAX_DEPTH: usize = 80;

/// The position of a value below [`MAX_DEPTH`] levels, if there is one.
pub(super) fn too_deep(table: &DeTable<'_>) -> Option<Range<usize>> {
    let mut open: Vec<_> = table.values().map(|value| (value, 0)).collect();
    while let Some((value, depth)) = open.pop() {
        match value.get_ref() {
            _ if depth > MAX_DEPTH => return Some(value.span()),
            DeValue::Table(table) => open.extend(table.values().map(|value| (value, depth + 1))),
            DeValue::Array(items) => open.extend(items.iter().map(|value| (value, depth + 1))),
            _ => {}
        }
    }
    None
}

/// Drops `table` without recursion.
pub(super) fn dismantle(table: DeTable<'_>) {
    let mut open = vec![DeValue::Table(table)];
    while let Some(value) = open.pop() {
        match value {
            DeValue::Table(table) => open.extend(table.into_iter().map(|(_, value)| value.into_inner())),
            DeValue::Array(items) => open.extend(items.into_iter().map(toml::Spanned::into_inner)),
            _ => {}
        }
    }
}
