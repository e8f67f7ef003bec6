//! Divides a run into periods: healthy, under each fault, recovered.

use super::results::{Results, ViolationRow};
use histories::history::Phase;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RunPeriod {
    /// Before the first fault.
    Healthy,
    /// While the fault with this label is in force.
    Under(String),
    /// After a fault, while none is in force.
    Recovered,
}

impl RunPeriod {
    /// Such as `healthy`, `under kill B`, `recovered`.
    pub fn name(&self) -> String {
        match self {
            RunPeriod::Healthy => "healthy".to_owned(),
            RunPeriod::Under(label) => format!("under {label}"),
            RunPeriod::Recovered => "recovered".to_owned(),
        }
    }
}

/// All periods of a run, in order of their start. A repeated fault is a single period, so that names do
/// not depend on the number of repetitions. Empty for a run without faults.
pub fn all(results: &Results) -> Vec<RunPeriod> {
    if results.faults.is_empty() {
        return Vec::new();
    }
    let under = histories::unique(results.faults.iter().map(|fault| RunPeriod::Under(fault.label.clone())));
    [RunPeriod::Healthy].into_iter().chain(under).chain([RunPeriod::Recovered]).collect()
}

/// The period in which a violation occurred: at the start of the last of its operations, which completed the
/// proof. If several faults were in force, the one that began last. `None` if no operation is known.
pub fn of(results: &Results, violation: &ViolationRow) -> Option<RunPeriod> {
    let moment_ms = violation.proof.iter().map(|op| op.invoked_ms).max_by(f64::total_cmp)?;
    let heal_ms = results.phases.iter().find(|row| row.phase == Phase::Heal).map(|row| row.began_ms as f64);
    let began = results.faults.iter().filter(|fault| fault.began_ms as f64 <= moment_ms);
    let in_force = began.clone().filter(|fault| {
        // A fault without a recorded end ended with the heal.
        fault.ended_ms.map(|ms| ms as f64).or(heal_ms).is_none_or(|ended_ms| moment_ms <= ended_ms)
    });
    Some(match in_force.max_by_key(|fault| fault.began_ms) {
        Some(fault) => RunPeriod::Under(fault.label.clone()),
        None if began.count() > 0 => RunPeriod::Recovered,
        None => RunPeriod::Healthy,
    })
}
