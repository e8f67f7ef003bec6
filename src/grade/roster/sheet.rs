//! Splits a table as spreadsheets save it (RFC 4180, with any separator).

/// The rows that are not empty, each with the number of its first line. Lines must end in `\n`.
///
/// # Errors
/// The number of the line whose quote is never closed.
pub(super) fn rows(text: &str, separator: char) -> Result<Vec<(usize, Vec<String>)>, usize> {
    let (mut rows, mut row, mut cell) = (Vec::new(), Vec::new(), String::new());
    let (mut line, mut first, mut is_quoted) = (1, 1, false);
    let mut letters = text.chars().chain(['\n']).peekable();
    while let Some(letter) = letters.next() {
        line += usize::from(letter == '\n');
        match letter {
            '"' if is_quoted && letters.next_if_eq(&'"').is_some() => cell.push('"'),
            '"' if is_quoted => is_quoted = false,
            '"' if cell.trim().is_empty() => is_quoted = true,
            _ if is_quoted || letter != separator && letter != '\n' => cell.push(letter),
            _ => {
                row.push(std::mem::take(&mut cell).trim().to_owned());
                if letter == '\n' {
                    rows.push((std::mem::replace(&mut first, line), std::mem::take(&mut row)));
                }
            }
        }
    }
    rows.retain(|(_, row)| row.iter().any(|cell| !cell.is_empty()));
    if is_quoted { Err(first) } else { Ok(rows) }
}
