//! A fast hash for the contents of histories. It has no random seed, so that a history is always judged and reported
//! alike. It does not resist deliberate collisions; these would only slow down the check of one file.

use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasherDefault, Hasher};

/// A hasher with one multiplication per word.
#[derive(Default, Clone, Copy)]
pub struct Mix(u64);

impl Hasher for Mix {
    fn finish(&self) -> u64 {
        self.0
    }
    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        let (words, rest) = bytes.as_chunks();
        for word in words {
            self.write_u64(u64::from_be_bytes(*word));
        }
        for byte in rest {
            self.write_u64(u64::from(*byte));
        }
    }
    fn write_u8(&mut self, word: u8) {
        self.write_u64(u64::from(word));
    }
    fn write_u16(&mut self, word: u16) {
        self.write_u64(u64::from(word));
    }
    fn write_u32(&mut self, word: u32) {
        self.write_u64(u64::from(word));
    }
    fn write_usize(&mut self, word: usize) {
        self.write_u64(word as u64);
    }
    fn write_u64(&mut self, word: u64) {
        // Uses both halves of the product: the low bits of integral floats are zero, so the lower half has little
        // entropy.
        let product =
            u128::from(self.0.rotate_left(26) ^ word ^ 0x2545_f491_4f6c_dd1d) * 0x9e37_79b9_7f4a_7c15;
        self.0 = product as u64 ^ (product >> 64) as u64;
    }
}

/// A map with this hash.
pub type FastMap<K, V> = HashMap<K, V, BuildHasherDefault<Mix>>;
/// A set with this hash.
pub type FastSet<T> = HashSet<T, BuildHasherDefault<Mix>>;

#[cfg(test)]
mod tests {
    use std::collections::HashSet;
    use std::hash::{BuildHasher, BuildHasherDefault};

    use super::Mix;
    use crate::history::Value;

    #[test]
    fn consecutive_numbers_are_spread() {
        let hash = |value: &Value| BuildHasherDefault::<Mix>::default().hash_one(value);
        let low: HashSet<u64> = (0..4096).map(|int| hash(&Value::int(int)) & 4095).collect();
        let high: HashSet<u64> = (0..4096).map(|int| hash(&Value::int(int)) >> 57).collect();
        // A random function would give about 63 % of 4096 possible values.
        assert!(low.len() > 2300, "{}", low.len());
        assert_eq!(high.len(), 128);
    }
}
