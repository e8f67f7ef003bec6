//! Interned names of functions, keys and nodes. A history repeats a few of them millions of times, so each is stored once for the
//! whole process, and an operation holds only its number.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::num::NonZeroU32;
use std::ops::Deref;
use std::sync::{LazyLock, Mutex, PoisonError};

use super::hash::FastSet;

/// A text in four bytes. It compares, sorts and hashes as that text does. The text is never freed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Name(NonZeroU32);

macro_rules! known_names {
    ($($constant:ident = $text:literal),+) => {
        #[expect(non_camel_case_types, clippy::upper_case_acronyms, reason = "it numbers the constants")]
        enum Known { $($constant),+ }
        const KNOWN: &[&str] = &[$($text),+];

        /// The names that the checks look for in each operation.
        impl Name {
            $(pub const $constant: Name = Name::at(Known::$constant as u32);)+
        }
    };
}

known_names!(
    EMPTY = "",
    READ = "read",
    STRONG_READ = "strong-read",
    SESSION_READ = "session-read",
    EVENTUAL_READ = "eventual-read",
    WRITE = "write",
    DELETE = "delete",
    BROADCAST = "broadcast",
    PUBLISH = "publish",
    SNAPSHOT = "snapshot",
    STATUS = "status",
    SUBSCRIBE = "subscribe"
);

/// The texts of all other names, which are read without a lock.
static TEXTS: boxcar::Vec<&'static str> = boxcar::Vec::new();
static NAMES: LazyLock<Mutex<FastSet<Name>>> =
    LazyLock::new(|| Mutex::new((0..KNOWN.len() as u32).map(Name::at).collect()));

impl Name {
    const fn at(index: u32) -> Self {
        Name(NonZeroU32::MIN.saturating_add(index))
    }

    pub fn new(text: &str) -> Self {
        // Nothing panics while the set is being changed.
        let mut names = NAMES.lock().unwrap_or_else(PoisonError::into_inner);
        names.get(text).copied().unwrap_or_else(|| {
            let name = Name::at((KNOWN.len() + TEXTS.push(Box::leak(text.into()))) as u32);
            names.insert(name);
            name
        })
    }

    #[inline]
    pub fn as_str(self) -> &'static str {
        let index = self.id() as usize - 1;
        KNOWN.get(index).unwrap_or_else(|| &TEXTS[index - KNOWN.len()])
    }

    /// A small number, never 0, for tables by name. It depends on what else the process has read, so nothing may be ordered by it.
    #[inline]
    pub fn id(self) -> u32 {
        self.0.get()
    }
}

/// A value for each of some names, found without hashing their text.
#[derive(Clone, Debug)]
pub struct ByName<T>(Vec<Option<T>>);

impl<T> Default for ByName<T> {
    fn default() -> Self {
        ByName(Vec::new())
    }
}

impl<T> ByName<T> {
    #[inline]
    pub fn get(&self, name: Name) -> Option<&T> {
        self.0.get(name.id() as usize)?.as_ref()
    }

    #[inline]
    pub fn get_or_insert_with(&mut self, name: Name, new: impl FnOnce() -> T) -> &mut T {
        let index = name.id() as usize;
        if index >= self.0.len() {
            self.0.resize_with(index + 1, || None);
        }
        self.0[index].get_or_insert_with(new)
    }

    /// In no particular order.
    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.0.iter_mut().flatten()
    }
}

impl Default for Name {
    fn default() -> Self {
        Name::EMPTY
    }
}

impl Deref for Name {
    type Target = str;

    #[inline]
    fn deref(&self) -> &str {
        self.as_str()
    }
}

impl Borrow<str> for Name {
    fn borrow(&self) -> &str {
        self
    }
}

impl AsRef<str> for Name {
    fn as_ref(&self) -> &str {
        self
    }
}

impl From<&str> for Name {
    fn from(text: &str) -> Self {
        Name::new(text)
    }
}

impl From<String> for Name {
    fn from(text: String) -> Self {
        Name::new(&text)
    }
}

impl Hash for Name {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.as_str().hash(state);
    }
}

impl Ord for Name {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        if self == other { Ordering::Equal } else { self.as_str().cmp(other) }
    }
}

impl PartialOrd for Name {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self.as_str(), f)
    }
}

impl fmt::Debug for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self.as_str(), f)
    }
}

impl serde::Serialize for Name {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self)
    }
}

impl<'de> serde::Deserialize<'de> for Name {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer).map(Name::from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_behave_as_their_texts_whichever_thread_made_them_first() {
        let texts =
            Vec::from_iter((0..500).rev().map(|number| format!("name {number}")).chain(["write".into()]));
        let intern = || Vec::from_iter(texts.iter().map(|text| Name::new(text)));
        let (mut names, again) = std::thread::scope(|scope| {
            let other = scope.spawn(intern);
            (intern(), other.join().unwrap())
        });
        assert_eq!((&names, names[500]), (&again, Name::WRITE));
        assert!(FastSet::from_iter(again).contains("name 7"));
        names.sort();
        assert!(names.iter().map(|name| name.as_str()).eq(crate::sorted(texts.iter())));
    }
}
