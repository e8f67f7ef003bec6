//! Lines that a node must not print. They are searched for as they arrive, since only a part of a log is kept.

use std::collections::BTreeMap;

use histories::history::printed::{ForbiddenLine, without_colours};
use regex::Regex;

/// How much of the end of a part of a split line is searched again with the next part, in bytes.
const OVERLAP_BYTES: usize = 1024;
/// How much of a line is reported before the match, and from its start on, in bytes.
const SHOWN_BYTES: usize = 256;

/// What a line must not match, unless it matches one of the exceptions too.
#[derive(Clone, Debug)]
pub struct Pattern {
    pub regex: Regex,
    pub except: Vec<Regex>,
}

/// The patterns, and who is told of a match.
pub struct Forbidden {
    pub patterns: Vec<Pattern>,
    pub listener: Box<dyn Fn(ForbiddenLine) + Send + Sync>,
}

/// Searches one output stream of one life of a node. Only the first match of each pattern is reported.
#[derive(Debug, Default)]
pub struct Search {
    /// The indices of the patterns that have matched.
    matched: Vec<usize>,
    /// By the index of a pattern: what a part of this line has matched, and whether one has matched an exception.
    in_line: BTreeMap<usize, (Option<String>, bool)>,
    /// The end of the previous part, if the line is split.
    before: String,
}

impl Search {
    /// Takes the next line, or a part of one, which `is_last` if the line ends with it. Returns the new matches.
    pub fn part(&mut self, patterns: &[Pattern], at_s: f64, part: &str, is_last: bool) -> Vec<ForbiddenLine> {
        let mut matches = Vec::new();
        let mut text = without_colours(part);
        // `^` and `$` must match only at the ends of the whole line: the search starts after the first character of a
        // continued part, and an unfinished one gets a character that `.` does not match.
        let from = self.before.chars().next().map_or(0, char::len_utf8);
        if from > 0 {
            text = (std::mem::take(&mut self.before) + &*text).into();
        }
        if !is_last {
            self.before =
                text[text.floor_char_boundary(text.len().saturating_sub(OVERLAP_BYTES))..].to_owned();
            text.to_mut().push('\n');
        }
        for (index, Pattern { regex, except }) in patterns.iter().enumerate() {
            let found = regex.find_at(&text, from).map(|found| found.start());
            if self.matched.contains(&index)
                || found.is_none() && is_last && !self.in_line.contains_key(&index)
            {
                continue;
            }
            let (shown, is_allowed) = self.in_line.entry(index).or_default();
            *is_allowed |= except.iter().any(|exception| exception.is_match_at(&text, from));
            if let Some(at) = found.filter(|_| shown.is_none()) {
                let around = text.floor_char_boundary(at.saturating_sub(SHOWN_BYTES))
                    ..text.floor_char_boundary(at + SHOWN_BYTES);
                *shown = Some(text[around].trim_end().to_owned());
            }
            // A later part may have the exception.
            if let Some(shown) = shown.take_if(|_| !*is_allowed && (is_last || except.is_empty())) {
                self.matched.push(index);
                matches.push(ForbiddenLine::new((at_s * 1e3) as u64, shown, regex.as_str().to_owned()));
            }
        }
        if is_last {
            self.in_line.clear();
        }
        matches
    }
}
