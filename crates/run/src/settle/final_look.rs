//! When the nodes are judged by a final look (`settle.after`), and what it shows on a busy machine.
//!
//! The time that nodes wait for a CPU is added to theirs. That does not make up for all of it: waits add up along a chain of
//! messages, and those under load leave a backlog. So a starved node that is still catching up is not stuck.

use std::time::Duration;

use super::timer::{Observation, Processes};
use crate::time_limit;
use cluster::CpuWaits;
use histories::history::model::Agreement;

/// How often the nodes are read at most, while one does not answer.
const ATTEMPTS: u32 = 3;
/// Waits for a CPU of up to 1 / this of the time are normal on any machine.
const NORMAL_SHARE: u32 = 10;
/// Starved nodes are watched for progress for a further 1 / this of the time.
const WATCH_SHARE: u32 = 4;

#[derive(Debug)]
pub struct FinalLook {
    after: Duration,
    /// How long the nodes had waited for a CPU at the heal.
    waits_before: CpuWaits,
    looks: u32,
    /// The look with which the time was over, its time, and the waits until then.
    overdue: Option<(Observation, Duration, CpuWaits)>,
}

impl FinalLook {
    /// Starts at the heal.
    pub fn new(after: Duration, processes: &impl Processes) -> Self {
        Self { after, waits_before: processes.cpu_waits(), looks: 0, overdue: None }
    }

    /// The result after a look at `now` since the heal; `None`: look again.
    pub fn judge(
        &mut self,
        look: Observation,
        now: Duration,
        processes: &impl Processes,
    ) -> Option<Agreement> {
        self.looks += 1;
        if look.is_agreed() {
            return Some(Agreement::Agreed);
        }
        let (waits, normal) = (processes.cpu_waits(), self.after / NORMAL_SHARE);
        let (due, starved) = (self.after - normal, waits.longest_since(&self.waits_before));
        if !time_limit::is_over(due, now, starved) || look.silent > 0 && self.looks < ATTEMPTS {
            return None;
        }
        // The extension is limited, so they may still not have had their time.
        if now.saturating_sub(starved) < due {
            return Some(Agreement::Moving);
        }
        let in_all = |waits: &CpuWaits| waits.longest_since(&CpuWaits::default());
        if in_all(&waits).max(in_all(&processes.harness_waits())) <= normal {
            return Some(Agreement::Stuck);
        }
        let (first, since, waits_then) = self.overdue.get_or_insert_with(|| (look, now, waits.clone()));
        if (look.silent, look.missing) < (first.silent, first.missing) || look.passed_on > first.passed_on {
            return Some(Agreement::Moving);
        }
        time_limit::is_over(
            self.after / WATCH_SHARE,
            now.saturating_sub(*since),
            waits.longest_since(waits_then),
        )
        .then_some(Agreement::Stuck)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A node that has waited for a CPU for so many seconds.
    struct Waited(f64);

    impl Processes for Waited {
        fn cpu_waits(&self) -> CpuWaits {
            CpuWaits::of_thread(1, Duration::from_secs_f64(self.0))
        }
        fn bypass_count(&self) -> u64 {
            0
        }
    }

    /// The result and its second, for a node that has waited `before` the heal, and for a `share` of the time since.
    fn ended(before: f64, share: f64, missing: fn(u64) -> u64) -> (Agreement, u64) {
        let mut last = FinalLook::new(Duration::from_secs(10), &Waited(before));
        let mut at = |second: u64| {
            let look = Observation { missing: missing(second), ..Observation::default() };
            last.judge(look, Duration::from_secs(second), &Waited(before + share * second as f64))
        };
        (10..100).find_map(|second| Some((at(second)?, second))).unwrap()
    }

    #[test]
    fn a_node_is_stuck_only_if_it_had_its_time_and_a_busy_machine_does_not_explain_it() {
        use Agreement::{Agreed, Moving, Stuck};
        let [lacks, catches_up]: [fn(u64) -> u64; 2] = [|_| 5, |second| 100 - second];
        assert_eq!([ended(0.0, 0.0, lacks), ended(0.2, 0.01, catches_up)], [(Stuck, 10); 2]);
        assert_eq!([ended(0.0, 0.5, lacks), ended(0.0, 0.5, catches_up)], [(Stuck, 23), (Moving, 19)]);
        assert_eq!([ended(15.0, 0.0, lacks), ended(15.0, 0.0, catches_up)], [(Stuck, 13), (Moving, 11)]);
        assert_eq!(ended(0.0, 0.9, lacks), (Moving, 36));
        assert_eq!(ended(0.0, 0.5, |second| 15_u64.saturating_sub(second)), (Agreed, 15));
    }
}
