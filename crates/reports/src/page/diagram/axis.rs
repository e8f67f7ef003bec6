//! The time axis of a diagram: times are in order, with distances that grow with the logarithm of the time
//! between them.

use super::story::Story;
use crate::results::{FaultRow, Results};

/// Minimum distance of a message's time from the previous one, relative to that of an operation's time.
const OF_MESSAGE: f64 = 0.4;

/// Distance between two times where time goes from top to bottom.
const STEP: f64 = 10.0;

/// Times in order, with their coordinates.
pub(super) struct Axis {
    places: Vec<(f64, f64)>,
    /// The coordinate of everything before the first time.
    edge: f64,
}

impl Axis {
    /// Includes the times of the operations and messages, and of faults that begin or end between them.
    pub(super) fn new(results: &Results, story: &Story) -> Self {
        let of_ops = story.ops.iter().flat_map(|op| [Some(op.invoked_ms), op.returned_ms]).flatten();
        let of_messages =
            story.arrows.iter().flat_map(|message| [Some(message.sent_ms), message.received_ms]).flatten();
        let mut moments: Vec<(f64, f64)> = of_ops.map(|ms| (ms, 1.0)).collect();
        moments.extend(of_messages.map(|ms| (ms, OF_MESSAGE)));
        let first = moments.iter().map(|(ms, _)| *ms).fold(f64::INFINITY, f64::min);
        let last = moments.iter().map(|(ms, _)| *ms).fold(f64::NEG_INFINITY, f64::max);
        // What the nodes held in the end is drawn without its time, and the next fault may be what took it.
        let related =
            story.faults.iter().filter_map(|place| Some(results.faults.get(*place)?.began_ms as f64));
        let next = related.filter(|ms| *ms >= last && !story.held.is_empty()).reduce(f64::min);
        moments.extend(next.map(|ms| (ms, 1.0)));
        let edges = results.faults.iter().flat_map(|fault| [Some(fault.began_ms), fault.ended_ms]).flatten();
        moments.extend(edges.map(|ms| (ms as f64, 1.0)).filter(|(ms, _)| first < *ms && *ms < last));
        // For equal times, keep the one with the larger distance.
        moments.sort_by(|one, other| one.0.total_cmp(&other.0).then(other.1.total_cmp(&one.1)));
        moments.dedup_by_key(|(ms, _)| *ms);
        let mut sums = vec![0.0];
        for pair in moments.windows(2) {
            let step = pair[1].1 + (1.0 + (pair[1].0 - pair[0].0)).ln();
            sums.push(sums.last().copied().unwrap_or(0.0) + step);
        }
        Axis { places: moments.into_iter().map(|(ms, _)| ms).zip(sums).collect(), edge: 0.0 }
    }

    /// From left to right, between the coordinates `edge` and `end`.
    pub(super) fn across(mut self, edge: f64, end: f64) -> Self {
        let scale = (end - edge - 40.0) / self.last().max(1.0);
        self.places.iter_mut().for_each(|(_, place)| *place = edge + 20.0 + *place * scale);
        Axis { edge, ..self }
    }

    /// From top to bottom, in equal steps from the coordinate `edge`. `above`: the additional space that a time needs.
    pub(super) fn downwards(mut self, edge: f64, above: impl Fn(f64) -> f64) -> Self {
        let mut y = edge;
        for (ms, place) in &mut self.places {
            y += STEP + above(*ms);
            *place = y;
        }
        Axis { edge: self.places.first().map_or(edge, |(_, y)| *y), ..self }
    }

    pub(super) fn first_ms(&self) -> f64 {
        self.places.first().map_or(0.0, |(ms, _)| *ms)
    }

    /// The coordinate of the last time.
    pub(super) fn last(&self) -> f64 {
        self.at(f64::INFINITY)
    }

    /// The coordinate of the last known time that is not after `ms`, or the edge.
    pub(super) fn at(&self, ms: f64) -> f64 {
        let after = self.places.partition_point(|(moment, _)| *moment <= ms);
        after.checked_sub(1).map_or(self.edge, |at| self.places[at].1)
    }

    /// Faults in force during the period shown.
    pub(super) fn faults<'a>(&self, results: &'a Results) -> Vec<&'a FaultRow> {
        let (Some(first), Some(last)) = (self.places.first(), self.places.last()) else { return Vec::new() };
        let inside = results.faults.iter().filter(|fault| {
            (fault.began_ms as f64) <= last.0 && fault.ended_ms.is_none_or(|ms| ms as f64 >= first.0)
        });
        inside.take(8).collect()
    }

    /// The coordinates of a fault's start and end; `end` if it lasts beyond the period shown.
    pub(super) fn span(&self, fault: &FaultRow, end: f64) -> (f64, f64) {
        let is_shown = |ms: &f64| self.places.last().is_some_and(|(last, _)| ms <= last);
        let to = fault.ended_ms.map(|ms| ms as f64).filter(is_shown);
        (self.at(fault.began_ms as f64), to.map_or(end, |ms| self.at(ms)))
    }

    /// Times that are more than `space` apart, for labels.
    pub(super) fn ticks(&self, space: f64) -> Vec<(f64, f64)> {
        let mut shown: Vec<(f64, f64)> = Vec::new();
        for place in &self.places {
            if shown.last().is_none_or(|(_, before)| place.1 - before > space) {
                shown.push(*place);
            }
        }
        shown
    }
}
