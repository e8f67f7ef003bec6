//! Errors of the parsers, and how they quote a file.

/// An error of a parser, without the file's name.
pub enum ParseError {
    /// (line, expected and found)
    Malformed(u64, String),
    /// (line, rule)
    Broken(u64, String),
}

/// The error for the byte `found` on `line`, where `what` was expected.
#[cold]
pub fn expected(line: u64, what: &str, found: Option<u8>) -> ParseError {
    let found = match found {
        None => "the end of the file".into(),
        Some(byte) if byte.is_ascii_graphic() => format!("`{}`", char::from(byte)),
        Some(b'\n') => "the end of the line".into(),
        Some(byte) => format!("byte 0x{byte:02x}"),
    };
    ParseError::Malformed(line, format!("expected {what}, found {found}"))
}

/// `1 line is`, `2 lines are`.
pub fn counted(count: u64, one: &str, many: &str) -> String {
    format!("{count} {}", if count == 1 { one } else { many })
}

/// A text from a file, made fit for one line of a message: control characters are escaped, and it is cut if long.
pub fn printable(text: &str) -> String {
    const MAX_LETTERS: usize = 400;
    let mut line = String::new();
    for (at, letter) in text.chars().enumerate() {
        match letter {
            _ if at == MAX_LETTERS => return line + "…",
            letter if letter.is_control() => line.extend(letter.escape_debug()),
            letter => line.push(letter),
        }
    }
    line
}
