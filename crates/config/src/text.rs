//! Text as editors save it.

/// Decodes UTF-8, or UTF-16 with a byte order mark, which Windows PowerShell writes. The mark is removed and line ends become
/// `\n`, also inside strings of several lines, so that a file means the same wherever it was saved.
///
/// # Errors
/// The encoding is another one; the message says where that shows.
pub fn decode_text(bytes: Vec<u8>) -> Result<String, String> {
    let (text, _, is_damaged) = encoding_rs::UTF_8.decode(&bytes);
    if text.contains('\0') {
        return Err(
            "the file is not UTF-8 text: it has NUL bytes, as UTF-32 or UTF-16 without a byte order mark do"
                .to_owned(),
        );
    }
    if let Some((before, _)) = text.split_once(char::REPLACEMENT_CHARACTER).filter(|_| is_damaged) {
        return Err(format!("the file is not UTF-8 text in line {}", before.split('\n').count()));
    }
    let text = text.trim_start_matches('\u{feff}');
    Ok(text.replace(if text.contains('\n') { "\r\n" } else { "\r" }, "\n"))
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
