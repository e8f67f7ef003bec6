//! The definition by brute force: is there a log, with positions, from which a correct system gives all streams?

use loads::watch::Promise;

use super::sim::{Positions, Setting, Simulated, Step, Stream};

struct Search<'s> {
    seen: &'s Simulated,
    promise: Promise,
    /// By write: by when it had taken effect, if it certainly did, and its position, if that was told.
    done: Vec<Option<u64>>,
    told: Vec<Option<u64>>,
    /// The positions that the others may have.
    positions: Vec<u64>,
}

pub fn is_possible(seen: &Simulated, setting: Setting) -> bool {
    let mut done: Vec<_> = seen.writes.iter().map(|write| write.acked).collect();
    let (mut told, mut highest) = (vec![None; done.len()], 0);
    for step in seen.streams.iter().flat_map(|stream| &stream.steps) {
        match *step {
            Step::Event { value, position, index } => {
                if seen.writes.get(value).is_none_or(|write| write.has_failed || write.sent > index) {
                    return false;
                }
                done[value] = Some(done[value].unwrap_or(index).min(index));
                (told[value], highest) = (position, highest.max(position.unwrap_or(0)));
            }
            Step::Resume { after, .. } => highest = highest.max(after),
        }
    }
    let highest = seen.streams.iter().filter_map(|stream| stream.begins_after).fold(highest, u64::max);
    let count = if setting.positions == Positions::Absent { 1 } else { highest + done.len() as u64 + 1 };
    Search { seen, promise: setting.promise, done, told, positions: (0..count).collect() }
        .extend(&mut Vec::new())
}

impl Search<'_> {
    /// A write that nobody saw take effect can be left out, as that only makes less owed.
    fn extend(&self, log: &mut Vec<(usize, u64)>) -> bool {
        let is_left =
            |value: &usize| self.done[*value].is_some() && log.iter().all(|(other, _)| other != value);
        let left: Vec<usize> = (0..self.done.len()).filter(is_left).collect();
        if left.is_empty() {
            return self
                .seen
                .streams
                .iter()
                .all(|stream| (0..=log.len()).any(|first| self.gives(log, stream, first)));
        }
        let precedes = |first: usize, second: usize| self.done[first] < Some(self.seen.writes[second].sent);
        for &value in left.iter().filter(|value| !left.iter().any(|other| precedes(*other, **value))) {
            for &position in self
                .positions
                .iter()
                .filter(|position| self.told[value].is_none_or(|told| told == **position))
            {
                // Writes with the same position took effect at one moment.
                let fits = |(other, own): &(usize, u64)| {
                    *own < position || *own == position && !precedes(*other, value)
                };
                if self.positions.len() == 1 || log.iter().all(fits) {
                    log.push((value, position));
                    if self.extend(log) {
                        return true;
                    }
                    log.pop();
                }
            }
        }
        false
    }

    /// Whether `stream` can be read from `log`, beginning at the place `first`.
    fn gives(&self, log: &[(usize, u64)], stream: &Stream, first: usize) -> bool {
        let sent = |value: usize| self.seen.writes[value].sent;
        let resumed = stream.steps.iter().find_map(|step| match step {
            Step::Resume { after, .. } => Some(*after),
            Step::Event { .. } => None,
        });
        let is_new = |(value, _): &(usize, u64)| sent(*value) > stream.confirmed;
        let is_beyond = |(_, position): &(usize, u64)| {
            stream.begins_after.or(resumed).is_some_and(|after| *position > after)
        };
        // The position of a confirmation is one that the log had reached.
        let is_early = |entry: &(usize, u64)| is_new(entry) && stream.begins_after >= Some(entry.1);
        if log[..first].iter().any(|entry| is_new(entry) || is_beyond(entry)) || log.iter().any(is_early) {
            return false;
        }
        let (mut next, mut last) = (first, None);
        for step in &stream.steps {
            match *step {
                Step::Event { value, .. } => {
                    let place = log.iter().position(|(own, _)| *own == value).unwrap();
                    let is_allowed = match self.promise {
                        _ if last.is_none() && place < first => false,
                        // What a resumption may skip may also come.
                        Promise::ExactlyOnce => last < Some(place) && place <= next,
                        Promise::AtLeastOnce => place <= next,
                        Promise::Latest => last <= Some(place),
                    };
                    if !is_allowed {
                        return false;
                    }
                    (next, last) = (next.max(place + 1), Some(place));
                }
                Step::Resume { after, is_compacted, index } => {
                    let skipped = log[next..].iter().take_while(|(_, position)| *position <= after);
                    if is_compacted && skipped.clone().any(|(value, _)| sent(*value) > index) {
                        return false;
                    }
                    next += skipped.count();
                }
            }
        }
        !stream.is_last || next == log.len()
    }
}
