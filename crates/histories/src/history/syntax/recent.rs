//! A cache in front of a table of names. Events repeat a few short names, and comparing one word costs much less than
//! checking, hashing and comparing a string.

/// The ids of short names that were looked up lately, each with its name as a word.
pub struct Recent<Id = u32>([(u64, Id); 256]);

impl<Id: Copy + Default> Default for Recent<Id> {
    fn default() -> Self {
        Recent([(0, Id::default()); 256])
    }
}

impl<Id: Copy> Recent<Id> {
    /// The id of `name`, which `look_up` finds in the table.
    #[inline(always)]
    pub fn id(&mut self, name: &[u8], look_up: impl FnOnce() -> Id) -> Id {
        if name.len() > 7 {
            return look_up();
        }
        // The leading 1 keeps names of different lengths apart.
        let word = name.iter().fold(1_u64, |word, byte| word << 8 | u64::from(*byte));
        let (known, id) = &mut self.0[(word.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 56) as usize];
        if *known != word {
            (*known, *id) = (word, look_up());
        }
        *id
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_that_share_a_slot_keep_their_ids() {
        let odd = ["", "\0", "\0\0", "a2345678", "b2345678"].map(String::from);
        let names: Vec<String> = (0..1000).map(|number| format!("k{number}")).chain(odd).collect();
        let mut recent = Recent::<u32>::default();
        for (id, name) in (0..).zip(&names).chain((0..).zip(&names)) {
            assert_eq!(recent.id(name.as_bytes(), || id), id);
        }
        assert_eq!(recent.id(b"k999", || 999), recent.id(b"k999", || unreachable!()));
    }
}
