//! Time that nodes spent waiting for a CPU, which timeouts exclude.

use std::collections::BTreeMap;
use std::time::Duration;

use super::History;
pub use super::model::Starved;

/// The longest real time of a timeout, as a multiple of its nominal length.
pub const MAX_EXTENSION: u32 = 4;

/// How long a timeout of `within` lasts if the nodes waited `starved` for a CPU meanwhile.
pub fn extended(within: Duration, starved: Duration) -> Duration {
    within.saturating_add(starved.min(within.saturating_mul(MAX_EXTENSION - 1)))
}

/// How much of `elapsed` counts for a timeout if the nodes waited `starved` for a CPU meanwhile: as much as its nominal
/// length once it has lasted as long as [`extended`] says.
pub fn counted(elapsed: Duration, starved: Duration) -> Duration {
    elapsed.saturating_sub(starved).max(elapsed / MAX_EXTENSION)
}

impl Starved {
    /// How long it may have waited between two times, in ns.
    fn within(&self, from_ns: u64, to_ns: u64) -> u64 {
        let (since_ns, until_ns) = self.watched_ns;
        self.waited_ns.min(until_ns.min(to_ns).saturating_sub(since_ns.max(from_ns)))
    }
}

impl History {
    /// How long `node` may have waited for a CPU between two times, in ns.
    pub fn waited_ns(&self, node: &str, from_ns: u64, to_ns: u64) -> u64 {
        self.waits_ns(Some(node), from_ns, to_ns)
    }

    /// The same for the harness.
    pub fn harness_waited_ns(&self, from_ns: u64, to_ns: u64) -> u64 {
        self.waits_ns(None, from_ns, to_ns)
    }

    fn waits_ns(&self, node: Option<&str>, from_ns: u64, to_ns: u64) -> u64 {
        let own = self.starved.iter().filter(|starved| starved.node.as_deref() == node);
        own.map(|starved| starved.within(from_ns, to_ns)).sum()
    }

    /// How long an election between two times may take, in ns: the declared time, [`extended`] by the wait of the node that
    /// waited longest for a CPU. A single one may delay an election; several that wait at the same time do not delay it
    /// longer. A wait of the harness delays every message and is never the nodes' fault, so all of it is added. `None`: not declared.
    pub fn elect_within_ns(&self, from_ns: u64, to_ns: u64) -> Option<u64> {
        Some(self.allowed_ns(self.contract.elect_within_ms?.saturating_mul(1_000_000), from_ns, to_ns))
    }

    /// The same for any time that the nodes together may take.
    pub fn allowed_ns(&self, declared_ns: u64, from_ns: u64, to_ns: u64) -> u64 {
        let declared = Duration::from_nanos(declared_ns);
        let mut waited_ns: BTreeMap<Option<&str>, u64> = BTreeMap::new();
        for starved in &self.starved {
            *waited_ns.entry(starved.node.as_deref()).or_default() += starved.within(from_ns, to_ns);
        }
        let of_harness = Duration::from_nanos(waited_ns.remove(&None).unwrap_or(0));
        let longest = Duration::from_nanos(waited_ns.into_values().max().unwrap_or(0));
        let within = extended(declared, longest).max(declared.saturating_add(of_harness));
        u64::try_from(within.as_nanos()).unwrap_or(u64::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_election_is_late_while_the_harness_has_no_cpu() {
        const S: u64 = 1_000_000_000;
        let within = |node: Option<&str>| {
            let starved =
                vec![Starved { node: node.map(Into::into), watched_ns: (0, 60 * S), waited_ns: 60 * S }];
            let mut history = History { starved, ..History::default() };
            history.contract.elect_within_ms = Some(3000);
            history.elect_within_ns(0, 60 * S)
        };
        assert_eq!([within(Some("A")), within(None)], [Some(12 * S), Some(63 * S)]);
    }

    #[test]
    fn a_timeout_is_over_when_its_length_counts() {
        let s = Duration::from_secs;
        assert_eq!(counted(s(10), s(4)), s(6));
        for (within, starved) in
            [0, 3, 10].into_iter().flat_map(|within| [0, 5, 9, 3600].map(|starved| (within, starved)))
        {
            let over = extended(s(within), s(starved));
            assert_eq!(counted(over, s(starved)), s(within));
            assert!(counted(over + s(4), s(starved)) > s(within));
        }
    }
}
