//! Text as editors save it.

/// Decodes UTF-8, or UTF-16 with a byte order mark, which Windows PowerShell writes. The mark is removed and line ends become
/// `\n`, also inside strings of several lines, so that a file means the same wherever it was saved.
///
/// # Errors
/// The encoding is another one; the message says where that shows.
pub fn decode_text(bytes: Vec<u8>) -> Result<String, String> {
    let text = match bytes.as_slice() {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => {
            return Err("the file is not UTF-8 text, but UTF-32".to_owned());
        }
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes)?,
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes)?,
        [1..=127, 0, 1..=127, 0, ..] | [0, 1..=127, 0, 1..=127, ..] => {
            return Err(
                "the file is not UTF-8 text: it looks like UTF-16 without a byte order mark".to_owned()
            );
        }
        _ => String::from_utf8(bytes).map_err(|error| {
            let valid = error.utf8_error().valid_up_to();
            let line = error.as_bytes()[..valid].iter().filter(|byte| **byte == b'\n').count() + 1;
            let byte = error.as_bytes().get(valid).copied().unwrap_or_default();
            format!("the file is not UTF-8 text: byte 0x{byte:02x} in line {line}")
        })?,
    };
    let text = text.trim_start_matches('\u{feff}');
    Ok(text.replace(if text.contains('\n') { "\r\n" } else { "\r" }, "\n"))
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, String> {
    let (pairs, rest) = bytes.as_chunks();
    let text: Result<String, _> = char::decode_utf16(pairs.iter().copied().map(unit)).collect();
    text.ok()
        .filter(|_| rest.is_empty())
        .ok_or_else(|| "the file begins as UTF-16 text, but is damaged".to_owned())
}

/// Advice for a line with a syntax error, if it has a character that word processors and web pages put in place of a plain one.
pub(super) fn lookalike(line: &str) -> Option<String> {
    line.chars().find_map(|found| match found {
        '“' | '”' | '„' | '«' | '»' => {
            Some(format!("{found} is a typographic quote: replace it with \""))
        }
        '‘' | '’' | '‚' => Some(format!("{found} is a typographic quote: replace it with '")),
        '–' | '—' | '−' => Some(format!("{found} is a typographic dash: replace it with -")),
        '\u{a0}' | '\u{2000}'..='\u{200d}' | '\u{202f}' | '\u{2060}' | '\u{3000}' | '\u{feff}' => {
            Some(format!(
                "the line has U+{:04X}, a no-break or invisible space: replace it with a plain one",
                u32::from(found)
            ))
        }
        _ => None,
    })
}
