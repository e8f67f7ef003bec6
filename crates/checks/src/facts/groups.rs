//! Ids grouped by a small number, such as the writes of each key. Long runs have hundreds of thousands of keys, so a list
//! for each would take several times the memory.

pub struct Groups {
    /// Where each group begins in `ids`, and the end of the last one.
    starts: Vec<u32>,
    ids: Vec<u32>,
}

impl Groups {
    /// Groups pairs of (group, id), of which the groups are below `count`. The ids of a group keep their order.
    pub fn new(count: usize, pairs: impl Iterator<Item = (u32, u32)> + Clone) -> Self {
        let mut starts = vec![0_u32; count + 1];
        pairs.clone().for_each(|(group, _)| starts[group as usize + 1] += 1);
        (0..count).for_each(|group| starts[group + 1] += starts[group]);
        let (mut next, mut ids) = (starts.clone(), vec![0; starts[count] as usize]);
        for (group, id) in pairs {
            ids[next[group as usize] as usize] = id;
            next[group as usize] += 1;
        }
        Groups { starts, ids }
    }

    pub fn of(&self, group: u32) -> &[u32] {
        match self.starts.get(group as usize..) {
            Some([start, end, ..]) => &self.ids[*start as usize..*end as usize],
            _ => &[],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_keep_their_order_within_a_group() {
        let groups = Groups::new(3, [(2, 7), (0, 9), (2, 5)].into_iter());
        assert_eq!([0, 1, 2, 3, 9].map(|group| groups.of(group)), [&[9][..], &[], &[7, 5], &[], &[]]);
    }
}
