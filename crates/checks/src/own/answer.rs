//! The output of a checker. It is read strictly, because a misspelt `violations` would pass every system.

use serde::{Deserialize, Deserializer};

use super::lines::Subject;

/// A kind becomes part of the names of files and folders.
const MAX_KIND: usize = 64;
/// Kinds are few by their nature: a hunt and a shrink look for the same one again.
const MAX_KINDS: usize = 50;
/// The most characters of its output that a mistake quotes.
const MAX_QUOTED: usize = 120;
const EXPECTED: &str =
    r#"expected one object, such as {"judged": 412, "violations": []}, and all else on standard error"#;

/// What a checker has found.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object")]
pub struct Answer {
    /// How many things it has looked at that could have been wrong.
    pub(super) judged: u64,
    #[serde(deserialize_with = "list")]
    pub(super) violations: Vec<Found>,
    /// Why it cannot decide, if it has found no violation.
    pub(super) unknown: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with `kind`, `ops` and `story`")]
pub(super) struct Found {
    pub kind: String,
    /// The indices of the lines that prove it.
    #[serde(deserialize_with = "list")]
    pub ops: Vec<u64>,
    pub story: String,
}

/// A list that must be there. Go prints an empty one as `null`.
fn list<'de, D: Deserializer<'de>, T: Deserialize<'de>>(from: D) -> Result<Vec<T>, D::Error> {
    Option::deserialize(from).map(Option::unwrap_or_default)
}

impl Answer {
    /// Reads all that a checker printed after it was given `subject`.
    ///
    /// # Errors
    /// Its mistake, as words that follow its name.
    pub fn parse(printed: &[u8], subject: Subject) -> Result<Self, String> {
        let text = String::from_utf8_lossy(printed);
        let text = text.trim_start_matches('\u{feff}').trim();
        if text.is_empty() {
            return Err(format!("printed nothing; {EXPECTED}"));
        }
        // serde would also take a list for an object.
        if !text.starts_with('{') {
            return Err(format!("printed `{}`; {EXPECTED}", quoted(text)));
        }
        let mut answer: Answer = serde_json::from_str(text).map_err(|error| {
            format!(
                "printed `{}`, which is not understood ({}); {EXPECTED}",
                quoted(text),
                quoted(&error.to_string())
            )
        })?;
        // Go prints a string that was never set as an empty one.
        answer.unknown.take_if(|why| why.is_empty());
        for found in &mut answer.violations {
            let is_plain = |letter: char| letter.is_ascii_alphanumeric() || matches!(letter, '-' | '_');
            if !(1..=MAX_KIND).contains(&found.kind.len()) || !found.kind.chars().all(is_plain) {
                return Err(format!(
                    "reported the kind `{}`; expected 1 to {MAX_KIND} letters, digits, - and _, such as `double-booked`",
                    quoted(&found.kind)
                ));
            }
            if let Some(index) = found.ops.iter().find(|index| !subject.has(**index)) {
                return Err(format!(
                    "named the operation {index} in a violation of the kind `{}`; expected the `index` of a line that it was given",
                    found.kind
                ));
            }
            found.ops = histories::sorted(found.ops.drain(..));
        }
        let kinds = histories::sorted(answer.violations.iter().map(|found| &found.kind)).len();
        if kinds > MAX_KINDS {
            return Err(format!(
                "reported {kinds} kinds of violation; expected at most {MAX_KINDS}, with the details of each in its `story`"
            ));
        }
        Ok(answer)
    }

    pub fn has_violations(&self) -> bool {
        !self.violations.is_empty()
    }

    /// Notes that the checker has not seen all operations, so that it cannot vouch for them.
    pub fn left_input_unread(&mut self) {
        self.unknown.get_or_insert_with(|| "the checker ended before it had read all operations".to_owned());
    }
}

/// The beginning of the first line.
fn quoted(text: &str) -> String {
    let start: String = text.lines().next().unwrap_or_default().chars().take(MAX_QUOTED).collect();
    if start.len() < text.len() { start + "…" } else { start }
}
