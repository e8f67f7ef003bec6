//! The types of a document.

use std::ops::{Add, AddAssign};

use crate::style::Paint;

/// Text within a paragraph or a cell.
#[derive(Clone, Debug, Default)]
pub struct Text(pub(super) Vec<Span>);

#[derive(Clone, Debug, Default)]
pub(super) struct Span {
    pub text: String,
    pub paint: Option<Paint>,
    pub link: Option<String>,
    pub markup: Markup,
    /// The most characters that a terminal shows; 0 for a detail.
    pub limit: Option<usize>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) enum Markup {
    #[default]
    None,
    Code,
    Backticks,
}

#[derive(Clone, Debug, Default)]
#[must_use]
pub struct Doc(pub(super) Vec<Block>);

/// Each is described at the function of the same name in [`document`](super).
#[derive(Clone, Debug)]
pub(super) enum Block {
    Title(Text),
    Heading(Text),
    Paragraph(Text),
    Line(Text),
    Brief { lines: usize, text: Text, end: Text },
    List(Vec<Text>),
    Code(String),
    Log(Vec<String>),
    Command { purpose: String, command: String },
    Table(Table),
    Field(&'static str, Box<Block>),
    Choice { rank: u8, forms: Vec<Doc> },
    IfShortened(Doc),
}

#[derive(Clone, Debug)]
pub(super) struct Table {
    pub header: Vec<Text>,
    pub rows: Vec<Vec<Text>>,
    /// The number of leading columns that identify a row. A terminal repeats them if it has to split the table.
    pub keys: usize,
    /// Whether a terminal truncates each cell to one line.
    pub is_brief: bool,
}

impl Text {
    pub(super) fn map(self, change: impl Fn(Span) -> Span) -> Self {
        Text(self.0.into_iter().map(change).collect())
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The spans that are not details.
    pub(super) fn essential(&self) -> impl Iterator<Item = &Span> {
        self.0.iter().filter(|span| span.limit != Some(0))
    }
}

impl Span {
    /// Divides the `cleaned` text of this span into pieces, each with whether it is code.
    pub(super) fn pieces<'t>(&self, cleaned: &'t str) -> Vec<(&'t str, bool)> {
        match self.markup {
            Markup::Backticks if cleaned.matches('`').count().is_multiple_of(2) => {
                cleaned.split('`').zip([false, true].into_iter().cycle()).collect()
            }
            Markup::None | Markup::Backticks => vec![(cleaned, false)],
            Markup::Code => vec![(cleaned, true)],
        }
    }
}

impl<T: AsRef<str>> From<T> for Text {
    fn from(text: T) -> Self {
        let text = text.as_ref();
        Text(Vec::from_iter((!text.is_empty()).then(|| Span { text: text.to_owned(), ..Span::default() })))
    }
}

impl<T: Into<Text>> Add<T> for Text {
    type Output = Text;

    fn add(mut self, other: T) -> Text {
        self.0.extend(other.into().0);
        self
    }
}

impl Doc {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Puts a heading above the document, unless the document is empty.
    pub fn under(mut self, heading: impl Into<Text>) -> Self {
        if !self.is_empty() {
            self.0.insert(0, Block::Heading(heading.into()));
        }
        self
    }

    /// The same with only an empty line in a terminal.
    pub fn apart(self) -> Self {
        self.under("")
    }

    /// Sets how many leading columns of its tables identify a row.
    pub fn with_keys(mut self, keys: usize) -> Self {
        self.tables().for_each(|table| table.keys = keys);
        self
    }

    /// Lets a terminal truncate each cell of its tables to one line.
    pub fn with_brief_cells(mut self) -> Self {
        self.tables().for_each(|table| table.is_brief = true);
        self
    }

    fn tables(&mut self) -> impl Iterator<Item = &mut Table> {
        self.0.iter_mut().filter_map(|block| if let Block::Table(table) = block { Some(table) } else { None })
    }

    /// Its blocks, with the first form in place of each choice.
    pub(super) fn whole(&self) -> Vec<&Block> {
        let blocks = self.0.iter().flat_map(|block| match block {
            Block::Choice { forms, .. } => forms.first().map(Doc::whole).unwrap_or_default(),
            Block::IfShortened(_) => Vec::new(),
            block => vec![block],
        });
        blocks.collect()
    }
}

impl AddAssign for Doc {
    fn add_assign(&mut self, other: Doc) {
        self.0.extend(other.0);
    }
}

impl Add for Doc {
    type Output = Doc;

    fn add(mut self, other: Doc) -> Doc {
        self += other;
        self
    }
}

impl FromIterator<Doc> for Doc {
    fn from_iter<I: IntoIterator<Item = Doc>>(docs: I) -> Self {
        Doc(docs.into_iter().flat_map(|doc| doc.0).collect())
    }
}

/// The label of a field where it begins a paragraph: `At end:`.
pub(super) fn capitalised(label: &str) -> String {
    let mut letters = label.chars();
    letters.next().map_or_else(String::new, |first| format!("{}{}:", first.to_uppercase(), letters.as_str()))
}
