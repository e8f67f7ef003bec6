//! Lists, one for each index, in two flat arrays. As adjacency lists they are a graph, with strongly connected components.

/// No step, transaction or vertex.
pub(super) const NONE: u32 = u32::MAX;

#[derive(Default)]
pub(super) struct Groups<T = u32> {
    ends: Vec<usize>,
    items: Vec<T>,
}

impl<T: Copy + Default> Groups<T> {
    /// `count` groups from pairs of a group and an item. Items keep their order.
    pub(super) fn new(count: usize, pairs: impl Iterator<Item = (u32, T)> + Clone) -> Self {
        let mut ends = vec![0_usize; count];
        for (group, _) in pairs.clone() {
            ends[group as usize] += 1;
        }
        // Each entry becomes the start of its group, and moves to the end while the group is filled.
        let mut start = 0;
        for end in &mut ends {
            let size = std::mem::replace(end, start);
            start += size;
        }
        let mut items = vec![T::default(); start];
        for (group, item) in pairs {
            let end = &mut ends[group as usize];
            items[*end] = item;
            *end += 1;
        }
        Groups { ends, items }
    }

    /// Adds a group at the end.
    pub(super) fn push(&mut self, items: &[T]) {
        self.items.extend_from_slice(items);
        self.ends.push(self.items.len());
    }

    pub(super) fn count(&self) -> usize {
        self.ends.len()
    }

    /// The items of a group; none if there is no such group.
    #[inline]
    pub(super) fn get(&self, group: u32) -> &[T] {
        let Some(end) = self.ends.get(group as usize) else { return &[] };
        let start = group.checked_sub(1).map_or(0, |before| self.ends[before as usize]);
        &self.items[start..*end]
    }

    /// Takes each group as the edges from a vertex, which lead to `target`. Calls `found` with the vertices of each strongly connected
    /// component that `roots` reach, after all components that it leads to (Tarjan 1972). Linear, and without recursion.
    pub(super) fn components(
        &self,
        roots: impl Iterator<Item = u32>,
        target: impl Fn(T) -> u32,
        mut found: impl FnMut(&[u32]),
    ) {
        const DONE: u32 = u32::MAX;
        let mut index = vec![0_u32; self.count()];
        // A vertex, how many of its edges have been followed, and the lowest index that these lead to.
        let mut frames: Vec<(u32, usize, u32)> = Vec::new();
        let (mut stack, mut visited) = (Vec::new(), 0);
        for root in roots {
            let mut entering = Some(root).filter(|root| index[*root as usize] == 0);
            loop {
                if let Some(vertex) = entering.take() {
                    visited += 1;
                    index[vertex as usize] = visited;
                    stack.push(vertex);
                    frames.push((vertex, 0, visited));
                }
                let Some((vertex, followed, low)) = frames.last_mut() else { break };
                for next in self.get(*vertex)[*followed..].iter().map(|edge| target(*edge)) {
                    *followed += 1;
                    if index[next as usize] == 0 {
                        entering = Some(next);
                        break;
                    }
                    *low = (*low).min(index[next as usize]);
                }
                if entering.is_some() {
                    continue;
                }
                let (vertex, low) = (*vertex, *low);
                frames.pop();
                if let Some((_, _, above)) = frames.last_mut() {
                    *above = (*above).min(low);
                }
                if low == index[vertex as usize] {
                    let start = stack.iter().rposition(|member| *member == vertex).unwrap_or(0);
                    found(&stack[start..]);
                    stack.drain(start..).for_each(|member| index[member as usize] = DONE);
                }
            }
        }
    }
}
