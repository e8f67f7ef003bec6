//! What the log of a process says of its end.

use std::sync::LazyLock;

use regex::Regex;

use super::text::without_escapes;
use histories::history::printed::{crashed_frame, is_frame, last_panic, without_colours};
use histories::history::{History, Life, Logged};

/// A sentence that quotes the log of `life`, a process of `node`: its last panic, a later line about an error, or else its last
/// line. It does not say that this ended the process, which may have survived a panic.
pub fn last_words(history: &History, node: &str, life: &Life) -> String {
    let log = &life.log;
    let panic = last_panic(log);
    if let Some((_, function)) = crashed_frame(log) {
        let said = panic.map(|lines| format!("`{}`, and ", text_of(&log[lines]))).unwrap_or_default();
        return format!("Its log has {said}a stack that was in `{function}`.");
    }
    let later = log[panic.as_ref().map_or(0, |lines| lines.end)..].iter().map(|line| plain(line));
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
    let text = text_of(&log[panic]);
    let place = place(history, node, life, &text).map(|place| format!(" ({place})")).unwrap_or_default();
    match error {
        Some(line) => format!("Its log has `{text}`{place}, and then `{line}`."),
        None => format!("The last error in its log is `{text}`{place}."),
    }
}

/// The place in the program at which the log of `life` has its last panic: a function, or a file and a line.
pub fn site(history: &History, node: &str, life: &Life) -> Option<String> {
    static LINE: LazyLock<Option<Regex>> =
        LazyLock::new(|| Regex::new(r"[\w-]+\.(?:rs|c|cc|cpp|cxx|h|hpp):\d+").ok());
    crashed_frame(&life.log).map(|(_, function)| function).or_else(|| {
        let text = text_of(&life.log[last_panic(&life.log)?]);
        place(history, node, life, &text)
            .or_else(|| Some(LINE.as_ref()?.find(&text)?.as_str()))
            .map(str::to_owned)
    })
}

fn plain(line: &str) -> String {
    without_escapes(&without_colours(line))
}

fn text_of(lines: &[String]) -> String {
    Vec::from_iter(lines.iter().map(|line| plain(line).trim_start_matches([' ', '|']).trim_end().to_owned()))
        .join(" ")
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
