//! Timeouts that exclude time spent waiting for a CPU.

use std::time::{Duration, Instant};

use crate::context::RunContext;
use cluster::CpuWaits;
pub use histories::history::starved::MAX_EXTENSION;
use histories::history::starved::extended;

/// A timeout for an action of some nodes. Time that they spent waiting for a CPU does not count: otherwise a correct
/// node would fail on an overloaded machine.
pub struct CpuAwareTimeout<'a> {
    within: Duration,
    began: Instant,
    shared: &'a RunContext,
    nodes: &'a [String],
    before: CpuWaits,
}

impl<'a> CpuAwareTimeout<'a> {
    /// Starts now.
    pub fn new(within: Duration, shared: &'a RunContext, nodes: &'a [String]) -> Self {
        let began = Instant::now();
        Self { within, began, shared, nodes, before: shared.cpu_waits(nodes) }
    }

    /// Whether the timeout has expired.
    pub fn is_over(&self) -> bool {
        let elapsed = self.began.elapsed();
        // Reads /proc only once the nominal time has passed.
        let starved = || self.shared.cpu_waits(self.nodes).longest_since(&self.before);
        elapsed >= self.within && is_over(self.within, elapsed, starved())
    }
}

/// A node that has been idle for this long has finished starting.
pub(crate) const IDLE_FOR: Duration = Duration::from_secs(1);

/// How long a starting node has been idle.
#[derive(Default)]
pub struct Idleness<'a>(Option<CpuAwareTimeout<'a>>);

impl<'a> Idleness<'a> {
    /// Whether the node has been idle for so long that it will open no further ports within `ready_within`. Call this
    /// repeatedly. Time that the harness or the node spent waiting for a CPU does not count.
    pub fn lasts(&mut self, shared: &'a RunContext, node: &'a String, ready_within: Duration) -> bool {
        self.goes_on(shared, std::slice::from_ref(node), shared.cluster.is_idle(node, ready_within))
    }

    /// The same for any process, which `is_idle` now or not. The waits of these `nodes` do not count.
    pub fn goes_on(&mut self, shared: &'a RunContext, nodes: &'a [String], is_idle: bool) -> bool {
        if !is_idle {
            self.0 = None;
            return false;
        }
        let new = || CpuAwareTimeout::new(IDLE_FOR, shared, nodes);
        self.0.get_or_insert_with(new).is_over()
    }
}

/// Whether a timeout of `within` has expired after `elapsed`, of which the nodes waited `starved` for a CPU.
pub fn is_over(within: Duration, elapsed: Duration, starved: Duration) -> bool {
    elapsed >= extended(within, starved)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_waiting_for_a_cpu_is_not_counted() {
        let s = Duration::from_secs;
        assert!(!is_over(s(10), s(9), s(0)));
        assert!(is_over(s(10), s(10), s(0)));
        assert!(!is_over(s(10), s(14), s(5)));
        assert!(is_over(s(10), s(15), s(5)));
        assert!(is_over(s(10), s(40), s(3600)), "the extension is limited");
    }
}
