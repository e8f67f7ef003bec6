//! The document tree from which every report for people is rendered, by [`Doc::terminal`], [`Doc::markdown`] or [`Doc::html`].
//!
//! A document holds texts as they came from nodes and users; only the renderers escape them. Documents are joined with `+`, and
//! the functions that make one return an empty document for empty content.
//!
//! Build a new section in `sections.rs` from the functions here; it then serves the terminal, Markdown and
//! the page. `detail` marks text for which a terminal has no room, and `choice` gives shorter forms for one
//! screen.

mod grid;
pub mod html;
mod letters;
mod markdown;
mod terminal;
#[cfg(test)]
mod tests;
mod tree;

pub(crate) use letters::rows;
pub use tree::{Doc, Text};

use crate::style::Paint;
use tree::{Block, Markup, Span, Table};

/// The cells of a row, from anything that converts to [`Text`].
#[macro_export]
macro_rules! cells {
    ($($cell:expr),* $(,)?) => { vec![$($crate::document::Text::from($cell)),*] };
}

pub fn painted(paint: impl Into<Option<Paint>>, text: impl Into<Text>) -> Text {
    let paint = paint.into();
    text.into().map(|span| Span { paint, ..span })
}

/// Text that a terminal omits for lack of room. In a header, it takes the whole column with it.
pub fn detail(text: impl Into<Text>) -> Text {
    abridged(0, text)
}

/// Text of which a terminal shows at most `limit` characters.
pub fn abridged(limit: usize, text: impl Into<Text>) -> Text {
    text.into().map(|span| Span { limit: Some(limit), ..span })
}

/// Text that is a link in HTML.
pub fn link(address: &str, text: impl Into<Text>) -> Text {
    text.into().map(|span| Span { link: Some(address.to_owned()), ..span })
}

/// A command or a path within a line.
pub fn literal(text: impl Into<Text>) -> Text {
    text.into().map(|span| Span { markup: Markup::Code, ..span })
}

/// A sentence that has code between backticks.
pub fn with_code(text: impl Into<Text>) -> Text {
    text.into().map(|span| Span { markup: Markup::Backticks, ..span })
}

fn unless(is_empty: bool, block: Block) -> Doc {
    Doc(if is_empty { Vec::new() } else { vec![block] })
}

pub fn title(text: impl Into<Text>) -> Doc {
    Doc(vec![Block::Title(text.into())])
}

/// In a terminal, it follows an empty line.
pub fn heading(text: impl Into<Text>) -> Doc {
    Doc(vec![Block::Heading(text.into())])
}

/// An empty line in a terminal.
pub fn gap() -> Doc {
    heading("")
}

/// A line feed in `text` counts as a blank, so that a node cannot forge a line of the report.
pub fn paragraph(text: impl Into<Text>) -> Doc {
    let text = text.into();
    unless(text.is_empty(), Block::Paragraph(text))
}

pub fn paragraphs(texts: impl IntoIterator<Item: Into<Text>>) -> Doc {
    texts.into_iter().map(paragraph).collect()
}

/// A paragraph that a terminal does not wrap, so that it can be copied or searched for.
pub fn line(text: impl Into<Text>) -> Doc {
    let text = text.into();
    unless(text.is_empty(), Block::Line(text))
}

/// A paragraph that loses the last words of `text`, but not `end`, if it has more than `lines` in a terminal.
pub fn brief(lines: usize, text: impl Into<Text>, end: &str) -> Doc {
    let text = text.into();
    unless(text.is_empty(), Block::Brief { lines, text, end: end.into() })
}

pub fn list(items: impl IntoIterator<Item: Into<Text>>) -> Doc {
    let items: Vec<Text> = items.into_iter().map(Into::into).collect();
    unless(items.is_empty(), Block::List(items))
}

/// Lines whose spaces matter.
pub fn code(text: &str) -> Doc {
    unless(text.is_empty(), Block::Code(text.to_owned()))
}

/// The last `most` lines that a program printed. A terminal truncates each.
pub fn log(lines: &[impl AsRef<str>], most: usize) -> Doc {
    let last = lines.iter().skip(lines.len().saturating_sub(most));
    let last: Vec<String> = last.map(|line| line.as_ref().to_owned()).collect();
    unless(last.is_empty(), Block::Log(last))
}

/// `To do this: COMMAND`
pub fn command(purpose: &str, command: &str) -> Doc {
    unless(command.is_empty(), Block::Command { purpose: purpose.to_owned(), command: command.to_owned() })
}

/// A line feed in a cell begins a new line.
pub fn table(
    header: impl IntoIterator<Item: Into<Text>>,
    rows: impl IntoIterator<Item: IntoIterator<Item: Into<Text>>>,
) -> Doc {
    let header = header.into_iter().map(Into::into).collect();
    let rows: Vec<Vec<Text>> =
        rows.into_iter().map(|row| row.into_iter().map(Into::into).collect()).collect();
    unless(rows.is_empty(), Block::Table(Table { header, rows, keys: 1, is_brief: false }))
}

/// `body` beside a label. An empty label continues the field before it.
pub fn field(label: &'static str, body: Doc) -> Doc {
    let labels = std::iter::once(label).chain(std::iter::repeat(""));
    Doc(labels.zip(body.0).map(|(label, block)| Block::Field(label, Box::new(block))).collect())
}

/// The same content in several forms, longest first, for [`Doc::on_screen`]. Choices with a lower `rank` are given room first.
/// Everywhere else the first form is shown.
pub fn choice(rank: u8, forms: impl IntoIterator<Item = Doc>) -> Doc {
    Doc(vec![Block::Choice { rank, forms: forms.into_iter().collect() }])
}

/// Shown only if a [`choice`] was shortened.
pub fn if_shortened(doc: Doc) -> Doc {
    Doc(vec![Block::IfShortened(doc)])
}

/// `and 3 more in results.json`; empty if nothing is hidden.
pub fn more(hidden: usize, what: &str) -> Doc {
    paragraphs((hidden > 0).then(|| format!("and {hidden} more {what}")))
}
