//! What the log of a process says of its end.

use super::text::without_escapes;
use histories::history::printed::{is_frame, last_panic, without_colours};
use histories::history::{History, Life, Logged};

/// A sentence that quotes the log of `life`, a process of `node`: its last panic, a later line about an error, or else its last
/// line. It does not say that this ended the process, which may have survived a panic.
pub fn last_words(history: &History, node: &str, life: &Life) -> String {
    let log = &life.log;
    let plain = |line: &String| without_escapes(&without_colours(line));
    let panic = last_panic(log);
    let later = log[panic.as_ref().map_or(0, |lines| lines.end)..].iter().map(plain);
    let later: Vec<String> = later.filter(|line| !is_frame(line)).collect();
    let error = later.iter().rfind(|line| tells_of_error(line));
    let Some(panic) = panic else {
        return match (error, later.last()) {
            (Some(line), _) => format!("The last error in its log is `{line}`."),
            (None, Some(line)) => format!("Its log ends with `{line}`."),
            (None, None) if log.is_empty() => "It logged nothing.".to_owned(),
            (None, None) => "Its log names no error.".to_owned(),
        };
    };
    let lines: Vec<String> = log[panic].iter().map(plain).collect();
    let lines: Vec<&str> = lines.iter().map(|line| line.trim_start_matches([' ', '|']).trim_end()).collect();
    let text = lines.join(" ");
    let place = place(history, node, life, &text).map(|place| format!(" ({place})")).unwrap_or_default();
    match error {
        Some(line) => format!("Its log has `{text}`{place}, and then `{line}`."),
        None => format!("The last error in its log is `{text}`{place}."),
    }
}

fn tells_of_error(line: &str) -> bool {
    // Go's frames are not indented, and name functions such as `runtime.fatal`.
    let mut words =
        line.split(|letter: char| !letter.is_alphanumeric() && !matches!(letter, '.' | '_' | '('));
    let is_sign =
        |word: &str| ["error", "fatal", "critical"].iter().any(|sign| word.eq_ignore_ascii_case(sign));
    words.any(is_sign) || line.starts_with("Caused by: ")
}

/// Where in the program the error `text` was raised, if its stack was recognised.
fn place<'h>(history: &'h History, node: &str, life: &Life, text: &str) -> Option<&'h str> {
    let is_same = |error: &&Logged| {
        &*error.node == node
            && (life.started_ns..=life.ended_ns.unwrap_or(u64::MAX)).contains(&error.at_ns)
            && error.forbidden_by().is_none()
            && error.text.ends_with(text)
    };
    history.logged.iter().rfind(is_same)?.place.as_deref()
}
