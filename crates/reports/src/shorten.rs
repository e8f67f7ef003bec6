//! Shortens what nodes and histories contribute to results, before any output is made of them.
//!
//! A value may have many megabytes. Nobody reads that, and laying it out in a table takes quadratic time. The history has
//! every value whole.

use serde_json::Value as Json;

use super::results::{Results, ViolationRow};

/// Maximum length of a value in a proof, as JSON text, in bytes.
const VALUE: usize = 512;
/// The lengths in bytes above which a word, a line and a whole text lose their middle.
const WORD: usize = 600;
const LINE: usize = 3_000;
const TEXT: usize = 30_000;

/// A value of an operation, or its beginning as a string.
pub(crate) fn value(value: Json) -> Json {
    let text = match &value {
        Json::String(text) => text.clone(),
        Json::Array(_) | Json::Object(_) => value.to_string(),
        _ => return value,
    };
    if text.len() <= VALUE {
        return value;
    }
    let kept: String = text.chars().take(VALUE).collect();
    Json::String(format!("{kept}… ({} bytes)", text.len()))
}

/// A text that may quote values. Words are cut first, so that the sentence around a value remains.
pub fn text(text: &str) -> String {
    let line =
        |line: &str| cut(&line.split(' ').map(|word| cut(word, WORD)).collect::<Vec<_>>().join(" "), LINE);
    cut(&text.split('\n').map(line).collect::<Vec<_>>().join("\n"), TEXT)
}

/// Shortens every string in `data`.
pub fn json(data: &mut Json) {
    match data {
        Json::String(string) => in_place(string),
        Json::Array(items) => items.iter_mut().for_each(json),
        Json::Object(members) => members.values_mut().for_each(json),
        _ => {}
    }
}

fn in_place(string: &mut String) {
    if string.len() > WORD {
        *string = text(string);
    }
}

/// Keeps both ends of a text that is longer than `limit`. The result is not, so cutting again changes nothing.
fn cut(text: &str, limit: usize) -> String {
    if text.len() <= limit {
        return text.to_owned();
    }
    let [head, tail] = [limit / 5, text.len() - limit / 10].map(|near| text.floor_char_boundary(near));
    format!("{}… ({} more bytes) …{}", &text[..head], tail - head, &text[tail..])
}

impl Results {
    /// Shortens all that can quote a value.
    pub(crate) fn shortened(mut self) -> Self {
        for check in &mut self.checks {
            check.reason.iter_mut().for_each(in_place);
            check.evidence.values_mut().chain(check.stats.values_mut()).for_each(json);
            check.violations.iter_mut().for_each(violation);
        }
        let sentences = [&mut self.why, &mut self.unserved, &mut self.downtime, &mut self.notes];
        sentences.into_iter().flatten().chain(&mut self.answer_versions).for_each(in_place);
        self.evidence.iter_mut().flat_map(|entry| &mut entry.open).for_each(in_place);
        self.failures.iter_mut().for_each(|failure| in_place(&mut failure.what));
        self.load.not_ok.iter_mut().for_each(|reason| in_place(&mut reason.why));
        self.not_understood.iter_mut().for_each(|answer| in_place(&mut answer.why));
        self
    }
}

fn violation(row: &mut ViolationRow) {
    let texts = [&mut row.story, &mut row.cause].into_iter();
    texts
        .chain(&mut row.key)
        .chain(&mut row.hint)
        .chain(&mut row.logged)
        .chain(&mut row.diagram)
        .for_each(in_place);
    row.cycle.iter_mut().flat_map(|edge| [&mut edge.steps, &mut edge.reason]).for_each(in_place);
    for op in &mut row.proof {
        op.key.iter_mut().chain(&mut op.error).for_each(in_place);
        op.version.iter_mut().for_each(json);
    }
    row.now.iter_mut().flat_map(|held| &mut held.version).for_each(json);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_value_of_any_shape_is_cut_once_and_the_sentence_keeps_its_ends() {
        for piece in ["x", "語", "x ", "x\n", " "] {
            let short = text(&format!("p1 read {} and nobody wrote it", piece.repeat(100_000)));
            assert!(short.len() <= TEXT && short.contains(" more bytes) "), "{piece:?}");
            assert!(short.starts_with("p1 read ") && short.ends_with(" and nobody wrote it"), "{piece:?}");
            assert_eq!(text(&short), short);
        }
        let usual = "a  picture\n  with its spaces \n";
        assert_eq!(text(usual), usual);
    }
}
