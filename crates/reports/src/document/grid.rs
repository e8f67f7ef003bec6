//! Draws a table in a terminal, with columns so wide that no word is broken.
//!
//! A column is at least as wide as its longest word. Columns that do not fit side by side are spread over several
//! tables, each of which begins with the key columns. Only a word that would not even fit beside these is broken.

use super::letters::{Letter, Wrap, coloured, letters, lines, shortened_letters, width};
use super::tree::{Table, Text};
use crate::style::Style;

/// The space that a column takes besides its text: a blank on each side, and a border.
const FRAME: usize = 3;
/// The least width of a column with a word that has to be broken.
const BROKEN: usize = 20;

/// The characters at the left, between columns, at the right, and of the line: for the top, the rule below the header, the
/// bottom, and a row.
const UTF8: [[&str; 4]; 4] =
    [["┌", "┬", "┐", "─"], ["╞", "╪", "╡", "═"], ["└", "┴", "┘", "─"], ["│", "┆", "│", ""]];
const ASCII: [[&str; 4]; 4] =
    [["+", "+", "+", "-"], ["+", "=", "+", "="], ["+", "+", "+", "-"], ["|", "|", "|", ""]];

/// The header and then the cells of one column.
type Column = Vec<Vec<Letter>>;
/// The columns of one table, each with the width of its text.
type Layout<'c> = Vec<(&'c Column, usize)>;

/// The lines of the table.
pub fn draw(table: &Table, style: &Style) -> Vec<String> {
    let shown =
        table.header.iter().enumerate().filter(|(_, head)| head.is_empty() || head.essential().count() > 0);
    let column = |(at, head): (usize, &Text)| {
        let cells = table.rows.iter().map(|row| row.get(at).map(|cell| shortened_letters(cell, style)));
        std::iter::once(letters(head, style)).chain(cells.map(Option::unwrap_or_default)).collect()
    };
    let columns: Vec<Column> = shown.map(column).collect();
    let layouts = split(&columns, table.keys, style.width).into_iter();
    // The header gets what the other rows leave: wrapping it costs a line once, not in each row.
    let layouts = layouts.map(|layout| widened(widened(layout, 1, style.width), 0, style.width));
    layouts.flat_map(|layout| draw_one(&layout, table, style)).collect()
}

/// Spreads the columns over tables of at most `room`, each column at its least width.
fn split(columns: &[Column], keys: usize, room: usize) -> Vec<Layout<'_>> {
    let longest = |column: &Column| words(column).max().unwrap_or(0).max(1);
    let (keys, others) = columns.split_at(keys.min(columns.len()));
    let mut keys: Layout = keys.iter().map(|column| (column, longest(column))).collect();
    // The keys give way only if they take more than half of the room.
    let beside = others.iter().map(|column| longest(column) + FRAME).max().unwrap_or(0);
    while taken(&keys) > room.saturating_sub(beside).max(room / 2)
        && let Some((_, widest @ 2..)) = keys.iter_mut().max_by_key(|(_, width)| *width)
    {
        *widest -= 1;
    }
    let limit = room.saturating_sub(taken(&keys) + FRAME).max(1);
    let needed = |word: usize| if word <= limit { word } else { BROKEN.min(limit) };
    let (mut tables, mut table) = (Vec::new(), keys.clone());
    for column in others {
        let least = words(column).map(needed).max().unwrap_or(0).max(1);
        if table.len() > keys.len() && taken(&table) + least + FRAME > room {
            tables.push(std::mem::replace(&mut table, keys.clone()));
        }
        table.push((column, least));
    }
    tables.push(table);
    tables
}

/// Gives the room that is left to the narrowest columns that would wrap a line, from the row `first` on.
fn widened(mut layout: Layout<'_>, first: usize, room: usize) -> Layout<'_> {
    let longest_line = |column: &Column| column[first..].iter().flat_map(|cell| lines(cell)).map(width).max();
    let wanted: Vec<usize> = layout.iter().map(|(column, _)| longest_line(column).unwrap_or(0)).collect();
    for _ in taken(&layout)..room {
        let wrapping = layout.iter_mut().zip(&wanted).filter(|((_, width), wanted)| width < *wanted);
        let Some(((_, narrowest), _)) = wrapping.min_by_key(|((_, width), _)| *width) else { break };
        *narrowest += 1;
    }
    layout
}

/// The width of the whole table.
fn taken(layout: &Layout) -> usize {
    1 + layout.iter().map(|(_, width)| width + FRAME).sum::<usize>()
}

/// The widths of the words in a column.
fn words(column: &Column) -> impl Iterator<Item = usize> {
    column.iter().flat_map(|cell| cell.split(|(letter, _)| matches!(letter, ' ' | '\n'))).map(width)
}

/// Whether a column has only numbers, dashes and empty cells below its header.
fn is_numeric(column: &Column) -> bool {
    let mut cells = column[1..].iter().map(|cell| String::from_iter(cell.iter().map(|(letter, _)| letter)));
    let is_number = |text: &str| text.trim_end_matches('%').parse::<f64>().is_ok();
    cells.clone().any(|text| is_number(&text))
        && cells.all(|text| is_number(&text) || ["", "–", "-"].contains(&&*text))
}

fn draw_one(layout: &Layout, table: &Table, style: &Style) -> Vec<String> {
    let [top, rule, bottom, sides] = if style.ascii { ASCII } else { UTF8 };
    let framed = |[left, between, right, _]: [&str; 4], cells: Vec<String>| {
        format!("{left}{}{right}", cells.join(between))
    };
    let border =
        |set: [&str; 4]| framed(set, layout.iter().map(|(_, width)| set[3].repeat(width + 2)).collect());
    let numeric: Vec<bool> = layout.iter().map(|(column, _)| is_numeric(column)).collect();
    let ellipsis = letters(&"…".into(), style);
    let mut out = vec![border(top)];
    for row in 0..=table.rows.len() {
        let wrapped = |(column, room): &(&Column, usize)| {
            let wrap = Wrap { width: *room, hang: 0, breaks_words: true };
            let most = if table.is_brief && row > 0 { 1 } else { usize::MAX };
            lines(&column[row]).flat_map(|line| wrap.truncated(most, [line, &ellipsis, &[]])).collect()
        };
        let cells: Vec<Vec<Vec<Letter>>> = layout.iter().map(wrapped).collect();
        for line in 0..cells.iter().map(Vec::len).max().unwrap_or(0) {
            let padded = |at: usize| {
                let text = cells[at].get(line).map_or(&[][..], Vec::as_slice);
                let (blanks, text) =
                    (" ".repeat(layout[at].1.saturating_sub(width(text))), coloured(text, style));
                if numeric[at] { format!(" {blanks}{text} ") } else { format!(" {text}{blanks} ") }
            };
            out.push(framed(sides, (0..layout.len()).map(padded).collect()));
        }
        out.extend((row == 0).then(|| border(rule)));
    }
    out.push(border(bottom));
    out
}
