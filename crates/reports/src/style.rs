//! What a terminal or a log can show: its width, colours and characters.
//!
//! All text from nodes passes through [`clean`] before it is shown, so that it cannot send control codes to
//! the terminal.

use std::env;
use std::io::IsTerminal;
use std::sync::OnceLock;

use super::ci_log::{Escape, defuse};
use checks::Verdict;

/// Width without a terminal, suitable for all log viewers.
const LOG_WIDTH: usize = 80;
/// Narrower terminals wrap the lines themselves.
const MIN_WIDTH: usize = 40;
/// Longer lines are hard to read.
const MAX_WIDTH: usize = 120;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Style {
    /// Width in columns, at least 40.
    pub width: usize,
    /// Whether to use colours.
    pub colour: bool,
    /// Whether to use only ASCII characters.
    pub ascii: bool,
}

static ASSUMED: OnceLock<Style> = OnceLock::new();

/// A colour, named after its meaning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Paint {
    /// Success: green.
    Good,
    /// Failure: red.
    Bad,
    /// Undecided or noteworthy: yellow.
    Doubt,
    /// A heading: bold.
    Strong,
    /// Less important: dim.
    Faint,
}

impl Paint {
    /// The colour of a verdict.
    pub fn of(verdict: Verdict) -> Self {
        match verdict {
            Verdict::Valid => Paint::Good,
            Verdict::Unknown => Paint::Doubt,
            Verdict::Invalid => Paint::Bad,
        }
    }

    fn code(self) -> &'static str {
        match self {
            Paint::Good => "\x1b[32m",
            Paint::Bad => "\x1b[31;1m",
            Paint::Doubt => "\x1b[33m",
            Paint::Strong => "\x1b[1m",
            Paint::Faint => "\x1b[2m",
        }
    }
}

impl Style {
    /// For text without a terminal: 80 columns, UTF-8, no colours.
    pub const PLAIN: Style = Style { width: LOG_WIDTH, colour: false, ascii: false };

    /// Sets the style of standard output, for output that another process shows in a terminal.
    pub fn assume(self) {
        // Only the first call has an effect.
        let _ = ASSUMED.set(self);
    }

    /// Selects a style for this process's standard output: the terminal's width, colours in a terminal unless
    /// `NO_COLOR` is set, and ASCII if the locale requires it.
    pub fn stdout() -> Self {
        if let Some(assumed) = ASSUMED.get() {
            return *assumed;
        }
        let terminal = std::io::stdout().is_terminal();
        let width = if terminal { terminal_width(libc::STDOUT_FILENO) } else { None };
        Style::decide(terminal, width, |name| env::var(name).ok())
    }

    /// The same, as a pure function.
    pub fn decide(terminal: bool, width: Option<usize>, var: impl Fn(&str) -> Option<String>) -> Self {
        let set = |name: &str| var(name).filter(|value| !value.is_empty());
        let dumb = set("TERM").is_some_and(|term| term == "dumb");
        // The first one that is set takes precedence, as in POSIX. If none is set, assume UTF-8, as nearly
        // all logs use it.
        let locale = ["LC_ALL", "LC_CTYPE", "LANG"].into_iter().find_map(set);
        let utf8 = |locale: &str| locale.to_ascii_lowercase().replace('-', "").contains("utf8");
        Style {
            width: width.unwrap_or(LOG_WIDTH).clamp(MIN_WIDTH, MAX_WIDTH),
            colour: terminal && !dumb && set("NO_COLOR").is_none(),
            ascii: locale.is_some_and(|locale| !utf8(&locale)),
        }
    }

    /// Colours `text`.
    pub fn paint(&self, paint: Paint, text: &str) -> String {
        if self.colour { format!("{}{text}\x1b[0m", paint.code()) } else { text.to_owned() }
    }

    /// Replaces characters that this style does not allow, and makes control characters visible, except line feeds.
    pub fn text(&self, text: &str) -> String {
        let cleaned = clean(text);
        if !self.ascii {
            return cleaned;
        }
        let mut out = String::with_capacity(cleaned.len());
        for letter in cleaned.chars() {
            match letter {
                '–' | '—' | '─' => out.push('-'),
                '├' | '┤' => out.push('|'),
                '┄' => out.push('.'),
                '✓' => out.push_str("ok"),
                '→' => out.push_str("->"),
                '·' => out.push_str("--"),
                '…' => out.push_str("..."),
                '×' | '✗' => out.push('x'),
                '≤' => out.push_str("<="),
                '≥' => out.push_str(">="),
                '‘' | '’' => out.push('\''),
                '“' | '”' => out.push('"'),
                letter if letter.is_ascii() => out.push(letter),
                letter => out.extend(letter.escape_unicode()),
            }
        }
        out
    }
}

/// Makes control characters visible (`\x1b` for an escape), except line feeds, so that a node's output cannot control
/// the terminal or forge lines of the report. Also handles characters that change the writing direction, and
/// [commands to CI systems](crate::ci_log), and masks credentials.
pub fn clean(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for letter in secrets::mask(text).chars() {
        match letter {
            '\n' => out.push('\n'),
            '\t' => out.push(' '),
            '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => {
                out.extend(letter.escape_unicode());
            }
            letter if letter.is_control() && letter.is_ascii() => {
                out.push_str(&format!("\\x{:02x}", letter as u32));
            }
            letter if letter.is_control() => out.extend(letter.escape_unicode()),
            letter => out.push(letter),
        }
    }
    defuse(&out, Escape::Text)
}

/// Puts `text` on one line, truncated to `limit` characters with an ellipsis.
pub fn one_line(text: &str, limit: usize) -> String {
    let flat = text.replace("\r\n", "\n").replace('\n', "\\n");
    if flat.chars().count() <= limit {
        return flat;
    }
    let kept: String = flat.chars().take(limit.saturating_sub(1)).collect();
    format!("{kept}…")
}

/// Like [`one_line`], but truncated after a whole word if there is one.
pub fn shortened(text: &str, limit: usize) -> String {
    let (line, whole) = (one_line(text, limit), one_line(text, usize::MAX));
    match line.rsplit_once(' ') {
        Some((words, _)) if line != whole => format!("{words} …"),
        _ => line,
    }
}

/// The width of the terminal `fd`; `None` if unknown.
fn terminal_width(fd: libc::c_int) -> Option<usize> {
    let mut size = libc::winsize { ws_row: 0, ws_col: 0, ws_xpixel: 0, ws_ypixel: 0 };
    // SAFETY: TIOCGWINSZ writes one winsize through the pointer, which outlives the call; an invalid fd only
    // causes an error.
    let answer = unsafe { libc::ioctl(fd, libc::TIOCGWINSZ, &mut size) };
    (answer == 0 && size.ws_col > 0).then_some(usize::from(size.ws_col))
}

/// Replaces the standard macro, because errors and warnings quote nodes, histories and file names. It [`clean`]s the line, so
/// that none of them can control the terminal or a CI system.
#[macro_export]
macro_rules! eprintln {
    ($($part:tt)*) => { $crate::style::to_stderr(&($crate::style::clean(&format!($($part)*)) + "\n")) };
}

/// The same for text that is laid out already.
#[macro_export]
macro_rules! eprint {
    ($($part:tt)*) => { $crate::style::to_stderr(&format!($($part)*)) };
}

/// Unlike the standard macros, it does not panic on a closed pipe or a full disk.
pub fn to_stderr(text: &str) {
    let _ = std::io::Write::write_all(&mut std::io::stderr(), secrets::mask_known(text).as_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decide(terminal: bool, vars: &[(&str, &str)]) -> Style {
        let vars: Vec<(String, String)> =
            vars.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        Style::decide(terminal, Some(100), |name| {
            vars.iter().find(|(known, _)| known == name).map(|(_, value)| value.clone())
        })
    }

    #[test]
    fn colours_require_a_terminal_and_no_no_color() {
        assert!(decide(true, &[]).colour);
        assert!(decide(true, &[("NO_COLOR", "")]).colour, "an empty NO_COLOR is none (no-color.org)");
        assert!(!decide(true, &[("NO_COLOR", "1")]).colour);
        assert!(!decide(true, &[("TERM", "dumb")]).colour);
        assert!(!decide(false, &[]).colour);
    }

    #[test]
    fn the_first_locale_variable_that_is_set_decides() {
        assert!(!decide(true, &[]).ascii);
        assert!(!decide(true, &[("LANG", "C.UTF-8")]).ascii);
        assert!(!decide(true, &[("LANG", "de_DE.utf8")]).ascii);
        assert!(decide(true, &[("LANG", "C")]).ascii);
        assert!(decide(true, &[("LC_ALL", "POSIX"), ("LANG", "C.UTF-8")]).ascii);
        assert!(!decide(true, &[("LC_ALL", ""), ("LANG", "C.UTF-8")]).ascii);
    }

    #[test]
    fn widths_are_bounded() {
        assert_eq!(Style::decide(true, Some(10), |_| None).width, 40);
        assert_eq!(Style::decide(true, Some(500), |_| None).width, 120);
        assert_eq!(Style::decide(false, None, |_| None).width, 80);
    }

    #[test]
    fn control_codes_are_made_visible() {
        assert_eq!(
            clean("a\x1b[31mred\r\u{9b}2J\u{202e}x\ty\nz"),
            "a\\x1b[31mred\\x0d\\u{9b}2J\\u{202e}x y\nz"
        );
        let ascii = Style { ascii: true, ..Style::PLAIN };
        assert_eq!(ascii.text("3.0–7.0 s · A→B …é"), "3.0-7.0 s -- A->B ...\\u{e9}");
    }

    #[test]
    fn lines_are_truncated_by_characters() {
        assert_eq!(one_line("ab\ncd", 10), "ab\\ncd");
        assert_eq!(one_line("äöüß", 3), "äö…");
    }

    #[test]
    fn sentences_are_truncated_between_words() {
        assert_eq!(shortened("17 of them stale", 16), "17 of them stale");
        assert_eq!(shortened("17 of them stale", 15), "17 of them …");
        assert_eq!(shortened("linearizability", 7), "linear…");
    }
}
