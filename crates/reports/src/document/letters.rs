//! Measures, wraps and colours text for a terminal. Each character has its colour, so that colours take no room.

use unicode_width::UnicodeWidthChar as _;

use super::tree::Text;
use crate::shorten;
use crate::style::{Paint, Style, shortened};

pub type Letter = (char, Option<Paint>);
pub const BLANK: Letter = (' ', None);

/// How to wrap a text.
#[derive(Clone, Copy)]
pub struct Wrap {
    pub width: usize,
    /// The indentation of all lines but the first.
    pub hang: usize,
    /// Whether a word that is wider than a line is broken. Otherwise it overflows, and can be copied.
    pub breaks_words: bool,
}

/// `text` without details, and with only the characters that `style` allows.
pub fn letters(text: &Text, style: &Style) -> Vec<Letter> {
    let mut out = Vec::new();
    for span in text.essential() {
        let text = style.text(&span.text);
        let text = span.limit.map(|limit| style.text(&shortened(&text, limit))).unwrap_or(text);
        out.extend(text.chars().map(|letter| (letter, span.paint)));
    }
    out
}

/// The same for a narrow column, in which a huge value would take thousands of lines.
pub fn shortened_letters(text: &Text, style: &Style) -> Vec<Letter> {
    let mut text = text.clone();
    text.0.iter_mut().for_each(|span| span.text = shorten::text(&span.text));
    letters(&text, style)
}

/// The width on the screen.
pub fn width(letters: &[Letter]) -> usize {
    letters.iter().map(|(letter, _)| letter.width().unwrap_or(0)).sum()
}

pub fn lines(letters: &[Letter]) -> impl Iterator<Item = &[Letter]> {
    letters.split(|(letter, _)| *letter == '\n')
}

fn is_blank(letter: &Letter) -> bool {
    letter.0 == ' '
}

fn trim_start(letters: &[Letter]) -> &[Letter] {
    &letters[letters.iter().take_while(|letter| is_blank(letter)).count()..]
}

fn trim_end(letters: &[Letter]) -> &[Letter] {
    &letters[..letters.iter().rposition(|letter| !is_blank(letter)).map_or(0, |last| last + 1)]
}

/// Replaces each line feed, with the blanks around it, by one blank.
pub fn joined(letters: &[Letter]) -> Vec<Letter> {
    let trimmed = lines(letters).map(|line| trim_start(trim_end(line)));
    Vec::from_iter(trimmed.filter(|line| !line.is_empty())).join(&BLANK)
}

impl Wrap {
    /// Wraps one line at its blanks. The result has at least one line.
    pub fn lines(self, line: &[Letter]) -> Vec<Vec<Letter>> {
        let (mut out, mut rest, mut indent) = (Vec::new(), trim_end(line), 0);
        while out.is_empty() || !rest.is_empty() {
            let (first, others) = rest.split_at(self.first_line(rest, self.width.saturating_sub(indent)));
            out.push([&vec![BLANK; indent], trim_end(first)].concat());
            (rest, indent) = (trim_start(others), self.hang);
        }
        out
    }

    /// The number of letters that go into a line with this much `room`.
    fn first_line(self, letters: &[Letter], room: usize) -> usize {
        let mut used = 0;
        let too_far = letters.iter().position(|letter| {
            used += width(&[*letter]);
            used > room
        });
        let Some(too_far) = too_far else { return letters.len() };
        let indent = letters.len() - trim_start(letters).len();
        // A word that has to be broken anyway begins on this line.
        let is_kept_whole = |blank: &usize| {
            let word = letters[blank + 1..].iter().take_while(|letter| !is_blank(letter));
            !self.breaks_words || word.take(self.width + 1).count() <= self.width
        };
        match letters[..=too_far]
            .iter()
            .rposition(is_blank)
            .filter(|blank| *blank > indent)
            .filter(is_kept_whole)
        {
            Some(blank) => blank,
            None if self.breaks_words => too_far.max(1),
            None => too_far + 1 + letters[too_far + 1..].iter().take_while(|it| !is_blank(it)).count(),
        }
    }

    /// `line` and then `end` in `most` lines. If they take more, `line` loses its last words to the `ellipsis`.
    pub fn truncated(self, most: usize, [line, ellipsis, end]: [&[Letter]; 3]) -> Vec<Vec<Letter>> {
        let mut lines = self.lines(&[line, end].concat());
        if lines.len() > most {
            lines = self.lines(line);
            lines.truncate(most);
            let end = [&[BLANK], ellipsis, end].concat();
            let last = lines.pop().unwrap_or_default();
            let kept = &last[..self.first_line(&last, self.width.saturating_sub(width(&end)))];
            lines.push([trim_end(kept), &end].concat());
        }
        lines
    }
}

/// Breaks `text` into rows of at most `width`, for a picture, which does not wrap by itself.
pub fn rows(text: &str, width: usize) -> Vec<String> {
    let line = joined(&Vec::from_iter(text.chars().map(|letter| (letter, None))));
    let rows =
        Wrap { width, hang: 0, breaks_words: true }.lines(&line).into_iter().filter(|row| !row.is_empty());
    rows.map(|row| coloured(&row, &Style::PLAIN)).collect()
}

/// The letters with their colours, if `style` has any.
pub fn coloured(letters: &[Letter], style: &Style) -> String {
    let run = |run: &[Letter]| {
        let text = String::from_iter(run.iter().map(|(letter, _)| letter));
        run[0].1.map_or_else(|| text.clone(), |paint| style.paint(paint, &text))
    };
    letters.chunk_by(|one, next| one.1 == next.1).map(run).collect()
}
