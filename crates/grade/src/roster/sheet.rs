//! A table as spreadsheets save it (RFC 4180, with any separator). It keeps the spelling of each cell, so that only changed cells differ.

use unicode_normalization::UnicodeNormalization as _;

#[derive(Clone, Debug, Default)]
pub(crate) struct Cell {
    /// Without quotes, and without spaces at its ends.
    pub text: String,
    raw: String,
}

#[derive(Clone, Debug)]
pub(crate) struct Row {
    /// The number of its first line.
    pub line: usize,
    pub cells: Vec<Cell>,
}

#[derive(Clone, Debug)]
pub(crate) struct Sheet {
    pub separator: char,
    pub rows: Vec<Row>,
}

/// What remains of a name when case, spaces and punctuation are ignored. macOS spells accents in the names of files as separate marks.
pub(crate) fn key(text: &str) -> String {
    let counts = |c: &char| !(c.is_whitespace() || c.is_ascii_punctuation() || *c == '’');
    text.nfkd().filter(counts).flat_map(char::to_lowercase).collect()
}

pub(crate) fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

pub(crate) fn columns<'h>(header: &'h Row, headings: &'h [&str]) -> impl Iterator<Item = usize> + 'h {
    header.texts().enumerate().filter(|(_, text)| headings.contains(&key(text).as_str())).map(|(at, _)| at)
}

impl Row {
    pub fn text(&self, column: usize) -> &str {
        self.cells.get(column).map_or("", |cell| &cell.text)
    }

    pub fn texts(&self) -> impl DoubleEndedIterator<Item = &str> + ExactSizeIterator {
        self.cells.iter().map(|cell| cell.text.as_str())
    }

    /// The number of cells up to the last one that is not empty.
    pub fn width(&self) -> usize {
        self.texts().rposition(|text| !text.is_empty()).map_or(0, |last| last + 1)
    }
}

impl Sheet {
    /// Lines must end in `\n`.
    ///
    /// # Errors
    /// The number of the line whose quote is never closed.
    pub fn parse(text: &str, separator: char) -> Result<Self, usize> {
        let (mut rows, mut cells, mut cell) = (Vec::new(), Vec::new(), Cell::default());
        let (mut line, mut first, mut is_quoted) = (1, 1, false);
        let mut letters = text.strip_suffix('\n').unwrap_or(text).chars().chain(['\n']).peekable();
        while let Some(letter) = letters.next() {
            line += usize::from(letter == '\n');
            match letter {
                '"' if is_quoted && letters.next_if_eq(&'"').is_some() => {
                    cell.text.push('"');
                    cell.raw.push('"');
                }
                '"' if is_quoted => is_quoted = false,
                '"' if cell.text.trim().is_empty() => is_quoted = true,
                _ if is_quoted || letter != separator && letter != '\n' => cell.text.push(letter),
                _ => {
                    cell.text = cell.text.trim().to_owned();
                    cells.push(std::mem::take(&mut cell));
                    if letter == '\n' {
                        rows.push(Row {
                            line: std::mem::replace(&mut first, line),
                            cells: std::mem::take(&mut cells),
                        });
                    }
                    continue;
                }
            }
            cell.raw.push(letter);
        }
        if is_quoted { Err(first) } else { Ok(Sheet { separator, rows }) }
    }

    pub fn set(&mut self, row: usize, column: usize, text: &str) {
        let cells = &mut self.rows[row].cells;
        cells.resize(cells.len().max(column + 1), Cell::default());
        cells[column] = Cell { text: text.to_owned(), raw: crate::outputs::csv_cell(text, self.separator) };
    }

    /// The sheet's decimal mark: that of its first fraction, those of `first` before the others. Without any it is a comma beside semicolons,
    /// which spreadsheets use for that reason.
    pub fn decimal_mark<'s>(&'s self, first: impl Iterator<Item = &'s str>) -> char {
        let mark = |text: &str| {
            let (whole, rest) =
                text.trim_start_matches('-').split_at(text.trim_start_matches('-').find(['.', ','])?);
            // Three digits may be thousands.
            (is_number(whole) && is_number(&rest[1..]) && rest.len() != 4).then(|| rest.chars().next())?
        };
        let usual = if self.separator == ';' { ',' } else { '.' };
        first.chain(self.rows.iter().flat_map(Row::texts)).find_map(mark).unwrap_or(usual)
    }

    /// Without the byte order mark, Excel garbles names.
    pub fn render(&self) -> String {
        let line = |row: &Row| {
            Vec::from_iter(row.cells.iter().map(|cell| &*cell.raw)).join(&self.separator.to_string())
        };
        self.rows.iter().fold("\u{feff}".to_owned(), |text, row| text + &line(row) + "\r\n")
    }
}
