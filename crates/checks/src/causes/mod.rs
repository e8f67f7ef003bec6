//! The cause of a violation.
//!
//! A wrong cause sends the reader to the wrong line of the program, so no cause is better than a guess. A [`Cause`] can
//! only be built from a condition evaluated on the history; if no condition holds it is empty, and reports omit it.
//!
//! `missing` and `older` have the tables of patterns, most telling first. The patterns read a [`timeline::Timeline`].

pub mod clock;
mod deletes;
pub mod elected;
pub mod logged;
pub mod missing;
mod mistake;
pub mod older;
pub mod overtaken;
pub mod reads;
pub mod relabelled;
pub mod replaced;
pub mod resent;
pub mod restarts;
pub mod rules;
pub mod sent;
pub mod shown;
pub mod terms;
pub mod ties;
pub mod timeline;
pub mod unsent;
pub mod unsynced;

use std::fmt;
use std::ops::Deref;

pub use mistake::Mistake;

/// Minimum number of writes for statements such as "none was ever shown".
const MIN_WRITES: usize = 5;
/// Time after which a node that acknowledges first has replicated a write, ns.
const SENT_ON_NS: u64 = 1_000_000_000;

/// One sentence, or empty if the cause is unknown.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize)]
#[serde(transparent)]
pub struct Cause {
    text: String,
    #[serde(skip)]
    mistake: Option<Mistake>,
}

impl Cause {
    pub fn none() -> Self {
        Cause::default()
    }

    /// `text` if the condition holds.
    pub fn when(holds: bool, text: impl FnOnce() -> String) -> Self {
        Cause { text: if holds { text() } else { String::new() }, mistake: None }
    }

    /// `text` of the fact, if there is one.
    pub fn of<T>(fact: Option<T>, text: impl FnOnce(T) -> String) -> Self {
        Cause { text: fact.map(text).unwrap_or_default(), mistake: None }
    }

    /// `cause` if the condition holds.
    pub fn given(holds: bool, cause: impl FnOnce() -> Cause) -> Self {
        if holds { cause() } else { Cause::none() }
    }

    /// The cause that the first fitting pattern finds.
    pub fn first<T>(patterns: &[impl Fn(&T) -> Cause], case: &T) -> Self {
        patterns.iter().map(|pattern| pattern(case)).find(|cause| !cause.is_empty()).unwrap_or_default()
    }

    /// Marks a cause as the sign of `mistake`. An unknown cause shows none.
    pub fn shows(self, mistake: Mistake) -> Self {
        Cause { mistake: (!self.is_empty()).then_some(mistake), ..self }
    }

    pub fn mistake(&self) -> Option<Mistake> {
        self.mistake
    }

    /// `self`, or `other` if `self` is empty.
    pub fn or(self, other: impl FnOnce() -> Cause) -> Self {
        if self.is_empty() { other() } else { self }
    }

    /// Both causes, joined by a space.
    pub fn and(self, other: Cause) -> Self {
        match (self.is_empty(), other.is_empty()) {
            (false, false) => {
                Cause { text: format!("{self} {other}"), mistake: self.mistake.or(other.mistake) }
            }
            _ => self.or(|| other),
        }
    }

    /// Both causes, if there is a first one.
    pub fn and_then(self, other: impl FnOnce() -> Cause) -> Self {
        if self.is_empty() { self } else { self.and(other()) }
    }

    /// `self`, or `text` of the fact if `self` is empty and there is one.
    pub fn or_of<T>(self, fact: Option<T>, text: impl FnOnce(T) -> String) -> Self {
        self.or(|| Cause::of(fact, text))
    }

    /// `self`, or `text` if `self` is empty and the condition holds.
    pub fn or_when(self, holds: bool, text: impl FnOnce() -> String) -> Self {
        self.or(|| Cause::when(holds, text))
    }
}

impl Deref for Cause {
    type Target = str;

    fn deref(&self) -> &str {
        &self.text
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, formatter: &mut fmt::Formatter) -> fmt::Result {
        formatter.write_str(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_condition_that_holds_decides() {
        let text = |text: &str| text.to_owned();
        assert!(Cause::when(false, || text("a")).is_empty());
        assert_eq!(&*Cause::when(false, || text("a")).or_when(true, || text("b")), "b");
        assert_eq!(&*Cause::when(true, || text("a")).or_when(true, || text("b")), "a");
        assert_eq!(&*Cause::of(Some(3), |count| format!("{count} times")), "3 times");
        assert!(Cause::of(None::<u8>, |_| text("a")).or(Cause::none).is_empty());
    }
}
