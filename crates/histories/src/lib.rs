//! Histories of concurrent operations, and checks of them.
//!
//! A [`history`] is what clients asked of a system and what came back, recorded by `harness` or read from the formats of
//! other tools ([`history::import`]: Jepsen, Porcupine). The [`check`]s need nothing but operations: linearizability,
//! weaker consistency levels, [isolation levels](check::isolation) of transactions, sets, queues, counters. [`seed`] is reproducible randomness for generated histories.
//!
//! Common objects have a [`Model`](check::models::Model). Any other one is a [`Spec`](check::models::Spec) of your own:
//!
//! ```
//! use histories::check::linearizability::{Options, judge};
//! use histories::check::{Verdict, models::{Meaning, RawOp, Spec}};
//! use histories::history::{Value, import};
//!
//! /// A register that keeps the largest number it was ever given.
//! #[derive(Clone)]
//! struct Max;
//!
//! impl Spec for Max {
//!     type State = i64;
//!     type Op = (bool, i64); // whether it is a read, and its number
//!
//!     fn initial(&self) -> i64 {
//!         0
//!     }
//!     fn step(&self, max: &i64, (is_read, number): &(bool, i64)) -> Option<i64> {
//!         if *is_read { (max == number).then_some(*max) } else { Some(*max.max(number)) }
//!     }
//!     fn decode(&self, raw: RawOp<'_>) -> Result<Meaning<(bool, i64)>, String> {
//!         let number = |value: &Value| value.to_string().parse::<i64>().map_err(|error| error.to_string());
//!         match raw.f {
//!             "read" if raw.output.is_nil() => Ok(Meaning::Nothing),
//!             "read" => Ok(raw.observation((true, number(raw.output)?))),
//!             _ => Ok(raw.effect((false, number(raw.input)?))),
//!         }
//!     }
//!     fn show(&self, max: &i64) -> String {
//!         max.to_string()
//!     }
//! }
//!
//! let history = r#"
//!     {"process": 0, "type": "invoke", "f": "write", "value": 7}
//!     {"process": 0, "type": "ok", "f": "write", "value": 7}
//!     {"process": 0, "type": "invoke", "f": "write", "value": 3}
//!     {"process": 0, "type": "ok", "f": "write", "value": 3}
//!     {"process": 1, "type": "invoke", "f": "read", "value": null}
//!     {"process": 1, "type": "ok", "f": "read", "value": 3}"#;
//! let calls = import::read_from(history.as_bytes(), "max.jsonl".as_ref(), import::Options::default())?;
//! let judgement = judge(&calls, &Options::of_spec(Max, true))?;
//! assert_eq!(judgement.verdict, Verdict::Invalid);
//! println!("{}", judgement.failure.unwrap().story);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

pub mod check;
pub mod history;
mod names;
pub mod seed;

/// Lines of text whose parts stand in columns.
pub fn in_columns<const N: usize>(lines: &[[String; N]]) -> String {
    let width = |column: usize| lines.iter().map(|line| line[column].chars().count()).max().unwrap_or(0);
    let widths: [usize; N] = std::array::from_fn(width);
    let padded = lines.iter().map(|line| {
        let parts = line.iter().zip(widths).map(|(part, width)| format!("{part:width$}"));
        parts.collect::<Vec<_>>().join("  ").trim_end().to_owned() + "\n"
    });
    padded.collect()
}

/// The items in order, each once.
pub fn sorted<T: Ord>(items: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut items: Vec<T> = items.into_iter().collect();
    items.sort_unstable();
    items.dedup();
    items
}

/// The items as they come, without those that came before. Each is compared with all earlier ones.
#[doc(hidden)]
pub fn unique<T: Clone + PartialEq>(items: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
    let mut seen = Vec::new();
    items.into_iter().filter(move |item| {
        let is_new = !seen.contains(item);
        seen.extend(is_new.then(|| item.clone()));
        is_new
    })
}
