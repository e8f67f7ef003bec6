//! The operations that the page of a long run has room for: all around its violations, and an even sample of the others.

use std::ops::Range;

use histories::history::{Delivery, History, Op};

/// The most rows that are kept for being near an operation of a proof.
const NEAR: usize = 100_000;

#[derive(Clone, Copy)]
pub(super) enum Row<'a> {
    Op(&'a Op),
    Delivery(&'a Delivery),
}

impl Row<'_> {
    fn begun_ns(self) -> u64 {
        match self {
            Row::Op(op) => op.invoked_ns,
            Row::Delivery(delivery) => delivery.time_ns,
        }
    }

    fn index(self) -> u64 {
        match self {
            Row::Op(op) => op.index,
            Row::Delivery(delivery) => delivery.index,
        }
    }
}

pub(super) struct Sample<'a> {
    /// Operations and deliveries, sorted by start.
    all: Vec<Row<'a>>,
    /// The places in `all` that are all kept, in order and apart.
    detail: Vec<Range<usize>>,
    /// Of the others, one in so many is kept.
    pub every: usize,
}

impl<'a> Sample<'a> {
    /// All of `history`. `proofs`: the indices of the operations and deliveries in its proofs, sorted.
    pub fn new(history: &'a History, proofs: &[u64]) -> Self {
        let mut all: Vec<Row> = history.ops.iter().map(Row::Op).collect();
        all.extend(history.deliveries.iter().map(Row::Delivery));
        all.sort_by_key(|row| row.begun_ns());
        let around = NEAR / 2 / proofs.len().max(1);
        let mut detail: Vec<Range<usize>> = Vec::new();
        let is_proof = |place: &usize| proofs.binary_search(&all[*place].index()).is_ok();
        for place in (0..all.len()).take_while(|_| !proofs.is_empty()).filter(is_proof) {
            let near = place.saturating_sub(around)..all.len().min(place + around + 1);
            match detail.last_mut().filter(|last| last.end >= near.start) {
                Some(last) => last.end = near.end,
                None => detail.push(near),
            }
        }
        Sample { all, detail, every: 1 }
    }

    /// The number of rows in the history.
    pub fn total(&self) -> usize {
        self.all.len()
    }

    /// The rows that are kept, sorted by start.
    pub fn rows(&self) -> impl Iterator<Item = Row<'a>> {
        let mut detail = self.detail.iter().peekable();
        let is_kept = move |place: &usize| {
            detail.next_if(|range| range.end <= *place);
            // Clients take turns, so a fixed stride could pick the same ones again and again.
            let drawn = (*place as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            drawn <= u64::MAX / self.every as u64 || detail.peek().is_some_and(|range| range.contains(place))
        };
        (0..self.all.len()).filter(is_kept).map(|place| self.all[place])
    }

    /// The rows near a violation.
    pub fn in_detail(&self) -> impl Iterator<Item = Row<'a>> {
        self.detail.iter().flat_map(|range| &self.all[range.clone()]).copied()
    }

    /// The times in which no row is left out, µs, unless none is left out at all.
    pub fn detail_us(&self) -> Vec<[u64; 2]> {
        let us = |place: usize| self.all[place].begun_ns() / 1000;
        let ranges = self.detail.iter().filter(|_| self.every > 1);
        ranges.map(|range| [us(range.start), us(range.end - 1)]).collect()
    }
}

#[cfg(test)]
mod tests {
    use histories::history::{Entry, Value};

    use super::*;

    #[test]
    fn all_rows_near_a_proof_are_kept_and_an_even_share_of_the_others() {
        let node = "A".into();
        let entry = Entry { value: Value::Nil, offset: None, ts: None };
        let first = Delivery { index: 0, time_ns: 0, node, life: 0, subscriber: None, key: None, entry };
        let deliveries = (0..400_000).map(|index| Delivery { index, time_ns: 1000 * index, ..first.clone() });
        let history = History { deliveries: deliveries.collect(), ..History::default() };
        let mut sample = Sample::new(&history, &[10, 300_000]);
        assert_eq!((sample.rows().count(), sample.detail_us().len()), (400_000, 0));
        sample.every = 10;
        assert_eq!(sample.detail_us(), [[0, 25_010], [275_000, 325_000]]);
        let count = |range: Range<u64>| sample.rows().filter(|row| range.contains(&row.index())).count();
        assert_eq!((count(0..25_011), count(275_000..325_001)), (25_011, 50_001));
        assert!(
            count(100_000..200_000).abs_diff(10_000) < 10 && count(350_000..400_000).abs_diff(5_000) < 10
        );
    }
}
