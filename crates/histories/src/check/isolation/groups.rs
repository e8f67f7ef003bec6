//! Lists of numbers, one for each index, in two flat arrays.

/// No step, transaction or vertex.
pub(super) const NONE: u32 = u32::MAX;

#[derive(Default)]
pub(super) struct Groups {
    ends: Vec<usize>,
    items: Vec<u32>,
}

impl Groups {
    /// `count` groups from pairs of a group and an item. Items keep their order.
    pub(super) fn new(count: usize, pairs: &[(u32, u32)]) -> Self {
        let mut ends = vec![0_usize; count];
        for (group, _) in pairs {
            ends[*group as usize] += 1;
        }
        // Each entry becomes the start of its group, and moves to the end while the group is filled.
        let mut start = 0;
        for end in &mut ends {
            let size = std::mem::replace(end, start);
            start += size;
        }
        let mut items = vec![0; pairs.len()];
        for (group, item) in pairs {
            let end = &mut ends[*group as usize];
            items[*end] = *item;
            *end += 1;
        }
        Groups { ends, items }
    }

    /// Adds a group at the end.
    pub(super) fn push(&mut self, items: &[u32]) {
        self.items.extend_from_slice(items);
        self.ends.push(self.items.len());
    }

    pub(super) fn count(&self) -> usize {
        self.ends.len()
    }

    /// The items of a group; none if there is no such group.
    #[inline]
    pub(super) fn get(&self, group: u32) -> &[u32] {
        let Some(end) = self.ends.get(group as usize) else { return &[] };
        let start = group.checked_sub(1).map_or(0, |before| self.ends[before as usize]);
        &self.items[start..*end]
    }
}
