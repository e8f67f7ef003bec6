//! Chooses the widths of a table's columns so that no word is broken.
//!
//! A column is at least as wide as its longest word. Columns that do not fit side by side are spread over several
//! tables, each of which begins with the first column. Only a word that would not even fit beside the first column is
//! broken.

use unicode_width::UnicodeWidthStr as _;

/// The space that a column takes besides its text: a blank on each side, and a border.
const FRAME: usize = 3;
/// The least width of a column with a word that has to be broken.
const BROKEN: usize = 20;

/// The columns of one table: the index of each, and the width of its text.
pub type Columns = Vec<(usize, usize)>;

/// Whether `rows` fit into one table of `width` without a broken word.
pub fn fits(rows: &[Vec<String>], width: usize) -> bool {
    taken((0..count(rows)).map(|column| longest_word(rows, column))) <= width
}

/// Lays out `rows`, which include the header, as one or more tables of at most `width`.
pub fn tables(rows: &[Vec<String>], width: usize) -> Vec<Columns> {
    let mut least = least_widths(rows, width).into_iter().enumerate();
    let Some(first) = least.next() else { return vec![Vec::new()] };
    let mut tables = Vec::new();
    let mut table = vec![first];
    for column in least {
        if table.len() > 1 && taken(table.iter().chain([&column]).map(|(_, width)| *width)) > width {
            tables.push(std::mem::replace(&mut table, vec![first]));
        }
        table.push(column);
    }
    tables.push(table);
    // The header gets what the other rows leave: wrapping it costs a line once, not in each row.
    let body = rows.get(1..).unwrap_or_default();
    tables.into_iter().map(|table| widened(widened(table, body, width), rows, width)).collect()
}

/// The width below which each column would break a word that can be kept whole.
fn least_widths(rows: &[Vec<String>], width: usize) -> Vec<usize> {
    let longest: Vec<usize> = (0..count(rows)).map(|column| longest_word(rows, column)).collect();
    let Some((first, others)) = longest.split_first() else { return longest };
    let for_two = width.saturating_sub(taken([0, 0].into_iter())).max(2);
    // The first column gives way only if it takes more than half of the room.
    let beside = others.iter().copied().max().unwrap_or(0);
    let first = (*first).min(for_two.saturating_sub(beside).max(for_two / 2));
    let limit = for_two.saturating_sub(first).max(1);
    let least = |column: usize| {
        let needed = |word: usize| if word <= limit { word } else { BROKEN.min(limit) };
        pieces(rows, column, &[' ', '\n']).map(needed).max().unwrap_or(0).max(1)
    };
    std::iter::once(first).chain((1..longest.len()).map(least)).collect()
}

/// Gives the room that is left to the narrowest columns that would otherwise wrap a line of `rows`.
fn widened(mut table: Columns, rows: &[Vec<String>], width: usize) -> Columns {
    let lines: Vec<usize> =
        (0..count(rows)).map(|column| pieces(rows, column, &['\n']).max().unwrap_or(0)).collect();
    for _ in taken(table.iter().map(|(_, width)| *width))..width {
        let wrapping =
            table.iter_mut().filter(|(column, width)| lines.get(*column).is_some_and(|line| width < line));
        let Some((_, narrowest)) = wrapping.min_by_key(|(_, width)| *width) else { break };
        *narrowest += 1;
    }
    table
}

/// The width of a table whose columns have texts of these widths.
fn taken(widths: impl Iterator<Item = usize>) -> usize {
    1 + widths.map(|width| width + FRAME).sum::<usize>()
}

fn count(rows: &[Vec<String>]) -> usize {
    rows.iter().map(Vec::len).max().unwrap_or(0)
}

/// At least 1, as an empty column is drawn with that width.
fn longest_word(rows: &[Vec<String>], column: usize) -> usize {
    pieces(rows, column, &[' ', '\n']).max().unwrap_or(0).max(1)
}

/// The widths on the screen of the pieces into which `separators` divide the cells of a column.
fn pieces(rows: &[Vec<String>], column: usize, separators: &[char]) -> impl Iterator<Item = usize> {
    let cells = rows.iter().filter_map(move |row| row.get(column));
    cells.flat_map(move |cell| cell.split(separators)).map(|piece| piece.width())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::style::{Paint, Style};

    fn words(table: &str) -> Vec<&str> {
        table.split_whitespace().collect()
    }

    /// Every table of the product is drawn by `Style::table`, so this holds the rule for all of them.
    #[test]
    fn no_table_breaks_a_word_or_exceeds_the_width() {
        // A linear congruential generator (Knuth's MMIX): the cases are the same in every run.
        let mut state = 1_u64;
        let mut below = |limit: usize| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            (state >> 33) as usize % limit
        };
        for case in 0..400 {
            let style = Style { width: [80, 80, 40, 120][case % 4], ascii: case % 5 == 0, ..Style::PLAIN };
            // Any two such words fit side by side.
            let longest = 1 + below((style.width - 7) / 2);
            let columns = 1 + below(12);
            let mut cell = || {
                let word = |_| match below(8) {
                    0 if !style.ascii => "語".repeat(1 + below(longest.div_ceil(2))),
                    _ => "read-your-writes/".chars().cycle().take(1 + below(longest)).collect(),
                };
                (0..1 + case % 5).map(word).collect::<Vec<String>>().join(" ")
            };
            let rows: Vec<Vec<String>> = (0..3).map(|_| (0..columns).map(|_| cell()).collect()).collect();
            let headers: Vec<&str> = rows[0].iter().map(String::as_str).collect();
            let table = style.table(&headers, &rows[1..], |_, _| None);
            assert!(table.lines().all(|line| line.width() <= style.width), "case {case}:\n{table}");
            let (shown, all) = (words(&table), rows.concat().join(" "));
            let times = |words: &[&str], word: &str| words.iter().filter(|other| **other == word).count();
            let all = words(&all);
            for word in &all {
                assert!(times(&shown, word) >= times(&all, word), "case {case}: {word} is broken:\n{table}");
            }
        }
    }

    #[test]
    fn columns_that_do_not_fit_continue_in_another_table_with_their_colours() {
        let style = Style { width: 40, ..Style::PLAIN };
        let headers = ["who", "outage", "partition", "chaos"];
        let rows = [["ann", "read-your-writes", "ok", "linearizability"].map(str::to_owned).to_vec()];
        insta::assert_snapshot!(style.table(&headers, &rows, |_, _| None), @r"
        ┌─────┬──────────────────┬───────────┐
        │ who ┆ outage           ┆ partition │
        ╞═════╪══════════════════╪═══════════╡
        │ ann ┆ read-your-writes ┆ ok        │
        └─────┴──────────────────┴───────────┘
        ┌─────┬─────────────────┐
        │ who ┆ chaos           │
        ╞═════╪═════════════════╡
        │ ann ┆ linearizability │
        └─────┴─────────────────┘
        ");
        let last = |column: usize, text: &str| (column == 3 && text.starts_with('l')).then_some(Paint::Bad);
        let table = Style { colour: true, ..style }.table(&headers, &rows, last);
        assert!(table.contains("\x1b[31;1mlinearizability\x1b[0m"), "{table}");
    }

    #[test]
    fn a_word_wider_than_the_table_is_the_only_one_that_is_broken() {
        let long = format!("{} precedes-the-acknowledgement", "x".repeat(300));
        let rows = [vec!["read-your-writes".to_owned(), "required".to_owned(), long]];
        let table = Style::PLAIN.table(&["check", "mode", "what it judged"], &rows, |_, _| None);
        assert!(table.lines().all(|line| line.width() <= 80), "{table}");
        assert_eq!((table.matches('x').count(), table.matches('┌').count()), (300, 1), "{table}");
        for word in ["read-your-writes", "required", "precedes-the-acknowledgement"] {
            assert!(words(&table).contains(&word), "{word} is broken:\n{table}");
        }
    }
}
