//! Tells whether a text passes a link, without keeping what does.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Weak};

use memchr::memmem;
use parking_lot::Mutex;

/// A text that links look for until it is dropped. One that comes in two reads is missed.
#[derive(Debug)]
pub struct Sought {
    spellings: Vec<String>,
    was_seen: AtomicBool,
}

impl Sought {
    pub fn new(spellings: Vec<String>) -> Arc<Self> {
        Arc::new(Self { spellings, was_seen: AtomicBool::new(false) })
    }

    pub fn was_seen(&self) -> bool {
        self.was_seen.load(Relaxed)
    }
}

/// What one direction of a link looks for.
#[derive(Debug, Default)]
pub(crate) struct Search {
    /// Spares the other links the lock.
    is_used: AtomicBool,
    sought: Mutex<Vec<Weak<Sought>>>,
}

impl Search {
    pub fn add(&self, sought: &Arc<Sought>) {
        let mut all = self.sought.lock();
        all.retain(|other| other.strong_count() > 0);
        all.push(Arc::downgrade(sought));
        self.is_used.store(true, Relaxed);
    }

    pub fn look_at(&self, bytes: &[u8]) {
        if !self.is_used.load(Relaxed) {
            return;
        }
        for sought in self.sought.lock().iter().filter_map(Weak::upgrade) {
            if sought.spellings.iter().any(|text| has(bytes, text.as_bytes())) {
                sought.was_seen.store(true, Relaxed);
            }
        }
    }
}

/// Digits within a longer number, such as a timestamp, do not count.
fn has(bytes: &[u8], text: &[u8]) -> bool {
    let is_in_number =
        |at: usize| at > 0 && bytes.get(at - 1..=at).is_some_and(|pair| pair.iter().all(u8::is_ascii_digit));
    memmem::find_iter(bytes, text).any(|at| !is_in_number(at) && !is_in_number(at + text.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_is_seen_only_as_a_whole() {
        let is_seen = |passes: &str| {
            let (search, sought) = (Search::default(), Sought::new(vec!["v7".into(), "100412".into()]));
            search.add(&sought);
            search.look_at(passes.as_bytes());
            sought.was_seen()
        };
        assert_eq!(["100412", "$6\r\n100412\r\n", "91004123 100412", "3v7."].map(is_seen), [true; 4]);
        assert_eq!(["", "10041", "9100412", "1004129", "v71"].map(is_seen), [false; 5]);
    }
}
