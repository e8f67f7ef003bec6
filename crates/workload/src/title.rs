//! The names that people give to workloads, rubrics and their items, and the names of their folders.

/// What [`is_title`] accepts, for errors.
pub const EXPECTED: &str = "expected one line of text that begins with neither . nor /";
/// The same for JSON Schemas.
pub const PATTERN: &str = "^[^\\s./](.*\\S)?$";
/// File systems allow 255 bytes, and a folder's name may get a prefix and a suffix.
const MAX_BYTES: usize = 200;

/// Whether `text` can be shown as a title. What looks like a path was probably meant as one.
pub fn is_title(text: &str) -> bool {
    // Controls of the terminal, breaks of lines, and overrides of the writing direction.
    let is_control = |c: char| {
        c.is_control()
            || matches!(c, '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
    };
    !text.is_empty() && text.trim() == text && !text.starts_with(['.', '/']) && !text.contains(is_control)
}

/// The title itself if it is safe as the name of a file, and else its words: `Lab-2-Clocks` for `Lab 2: Clocks`.
pub fn file_name(title: &str) -> String {
    // These ranges have the accents that macOS saves as characters of their own.
    let is_plain = |c: char| {
        c.is_alphanumeric()
            || matches!(c, ' ' | '-' | '_' | '.' | '\u{c0}'..='\u{1fff}' | '\u{3041}'..='\u{d7a3}')
    };
    if title.chars().all(is_plain) && title.len() <= MAX_BYTES {
        return title.to_owned();
    }
    let words = title.split(|c| c == ' ' || !is_plain(c)).filter(|word| !word.is_empty());
    let name = words.collect::<Vec<_>>().join("-");
    let name: String = name.trim_start_matches(['.', '-']).chars().take(MAX_BYTES / 4).collect();
    if name.is_empty() { "_".to_owned() } else { name }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_title_names_one_folder() {
        for (title, name) in [
            ("Lab 2", "Lab 2"),
            ("Lab 2: Clocks (Fall)", "Lab-2-Clocks-Fall"),
            ("TCP/IP – Ann’s", "TCP-IP-Ann-s"),
            ("(..)", "_"),
            ("a/../../b", "a-..-..-b"),
        ] {
            assert!(is_title(title), "{title}");
            assert_eq!(file_name(title), name);
        }
        assert!(file_name(&"語".repeat(999)).len() <= MAX_BYTES);
        assert_eq!(["", " a", "..", "/a", "a\nb", "a\u{202e}"].map(is_title), [false; 6]);
    }
}
