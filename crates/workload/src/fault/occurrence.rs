//! Turns one occurrence of a fault into an entry of the schedule.

use std::sync::Arc;
use std::time::Duration;

use super::kinds::{Draw, Fault, FaultKind};
use super::pending::{Pending, When};
use super::{ScheduledFault, Written};

/// One occurrence of a fault that has not been scheduled yet.
pub(super) struct Occurrence {
    pub kind: &'static FaultKind,
    pub at: Duration,
    pub until: Option<Duration>,
    pub when: When,
    pub follows: bool,
    pub drawn: bool,
}

impl Occurrence {
    /// Draws everything that is not resolved later.
    pub fn expand(self, fault: &Arc<dyn Fault>, draw: &mut Draw<'_>) -> ScheduledFault {
        let rng = draw.rng.clone();
        draw.resolved.clear();
        draw.unnamed_from = None;
        let effect = fault.expand(draw);
        let draws = if draw.resolved.is_empty() { draw.unnamed_from } else { Some(rng.state()) };
        let may_wait = self.when != When::Due || self.follows || !draw.resolved.is_empty();
        let pending = may_wait.then(|| Pending {
            fault: Arc::clone(fault),
            roster: Arc::new(draw.roster.clone()),
            members: draw.members.clone(),
            rng,
            when: self.when,
            follows: self.follows,
        });
        let label = effect.label + self.when.phrase();
        ScheduledFault {
            id: 0,
            f: self.kind.name,
            target: effect.target,
            label,
            at: self.at,
            until: if self.kind.is_permanent() {
                self.kind.absent_for.map(|moment| self.at + moment)
            } else {
                self.until
            },
            demands: effect.demands,
            drawn: self.drawn,
            pending,
            written: Written { value: effect.value, draws },
        }
    }
}
