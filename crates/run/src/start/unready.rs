//! Why nodes are not ready, for a user who does not wait until `ready-within` is over.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use checks::cut;
use reports::progress::RunEvent;

/// Most starts take less, and a reason may change with each attempt.
const TELL_EVERY: Duration = Duration::from_secs(3);
/// The most characters that are kept of a reason.
const MAX_REASON: usize = 300;

#[derive(Debug, Default)]
pub struct Unready(Mutex<BTreeMap<String, Reason>>);

#[derive(Debug)]
struct Reason {
    latest: String,
    told: String,
    due: Instant,
}

impl Unready {
    /// Notes why `node` is not ready `now`. Returns what the progress is to show, if anything.
    pub fn note(&self, node: &str, why: &str, now: Instant) -> Option<RunEvent> {
        let mut all = self.0.lock();
        let first = || Reason { latest: String::new(), told: String::new(), due: now + TELL_EVERY };
        let reason = all.entry(node.to_owned()).or_insert_with(first);
        reason.latest = cut(why, MAX_REASON);
        (now >= reason.due && reason.told != reason.latest).then(|| {
            (reason.told, reason.due) = (reason.latest.clone(), now + TELL_EVERY);
            RunEvent::NodeUnready { node: node.to_owned(), why: reason.latest.clone() }
        })
    }

    /// `node` is ready, or starts anew.
    pub fn forget(&self, node: &str) {
        self.0.lock().remove(node);
    }

    /// For the report of an interrupted run.
    pub fn notes(&self) -> Vec<String> {
        self.0
            .lock()
            .iter()
            .map(|(node, reason)| format!("{node} was not ready yet: {}", reason.latest))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_that_lasts_is_told_once_and_stays_until_the_node_is_ready() {
        let (unready, began) = (Unready::default(), Instant::now());
        let told = [(0, "closed"), (3, "closed"), (4, "denied"), (6, "denied"), (60, "denied")]
            .map(|(second, why)| unready.note("A", why, began + Duration::from_secs(second)).is_some());
        assert_eq!(told, [false, true, false, true, false]);
        assert_eq!(unready.notes(), ["A was not ready yet: denied"]);
        unready.forget("A");
        assert!(unready.notes().is_empty());
    }
}
