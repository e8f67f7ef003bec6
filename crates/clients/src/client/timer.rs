//! A timeout that is cheap as long as it does not expire.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::task::Poll;
use std::time::Duration;

use tokio::task::coop::unconstrained;
use tokio::time::{Instant, Sleep, sleep_until};

/// Rounds to milliseconds: after a redirect the timeout is the remaining time.
pub(super) fn show_timeout(timeout: Duration) -> humantime::FormattedDuration {
    humantime::format_duration(Duration::from_millis((timeout.as_secs_f64() * 1e3).round() as u64))
}

/// One timer for all operations of a client, one after another.
///
/// Setting and clearing a timer for each operation would lock the runtime's timer wheel twice. This one is not
/// cleared: if it fires before the deadline of the current operation, it is set to that deadline.
#[derive(Debug, Default)]
pub(super) struct ReusableTimer(Option<Pin<Box<Sleep>>>);

impl ReusableTimer {
    /// Returns the output of `work`, or `None` if it takes longer than `timeout`; `work` is then dropped.
    pub async fn guard<T>(&mut self, timeout: Duration, work: impl Future<Output = T>) -> Option<T> {
        let deadline = Instant::now() + timeout;
        let mut work = pin!(work);
        let sleep = self.0.get_or_insert_with(|| Box::pin(sleep_until(deadline)));
        if sleep.deadline() > deadline {
            sleep.as_mut().reset(deadline);
        }
        poll_fn(|context| {
            if let Poll::Ready(done) = work.as_mut().poll(context) {
                return Poll::Ready(Some(done));
            }
            loop {
                // Work that is always ready exhausts tokio's task budget, and the timer never fires without budget.
                if pin!(unconstrained(sleep.as_mut())).poll(context).is_pending() {
                    return Poll::Pending;
                }
                if Instant::now() >= deadline {
                    return Poll::Ready(None);
                }
                sleep.as_mut().reset(deadline);
            }
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use super::*;

    #[tokio::test]
    async fn each_operation_has_its_own_deadline() {
        let mut timer = ReusableTimer::default();
        let (timeout, half) = (Duration::from_millis(100), Duration::from_millis(50));
        // time itself is tested
        assert_eq!(timer.guard(timeout, tokio::time::sleep(half)).await, Some(()));
        // The timer fires half-way through this one, whose deadline is later.
        let begun = Instant::now();
        assert_eq!(timer.guard(timeout, pending::<()>()).await, None);
        assert!(begun.elapsed() >= timeout);
        // An earlier deadline than the one the timer is set to.
        let begun = Instant::now();
        assert_eq!(timer.guard(Duration::from_secs(600), async { 1 }).await, Some(1));
        assert_eq!(timer.guard(half, pending::<()>()).await, None);
        assert!(begun.elapsed() < Duration::from_secs(300));
    }

    /// Simulates a node that never stops sending.
    #[tokio::test]
    async fn work_that_never_waits_ends_at_its_deadline() {
        let endless = async {
            loop {
                tokio::task::coop::consume_budget().await;
            }
        };
        let ended = ReusableTimer::default().guard(Duration::from_millis(20), endless).await;
        assert_eq!(ended, None::<()>);
    }
}
