//! Waits for a chat's nodes to connect before any fault begins.
//!
//! A chat may accept input long before its nodes are connected, and a fault that ends by then has no effect. So the
//! load pauses after the first messages until every node has delivered them.

use std::time::{Duration, Instant};

use crate::context::RunContext;
use crate::settle::delivered;
use crate::time_limit::CpuAwareTimeout;
use clients::load::LoadSpeed;

/// How often deliveries are counted.
const POLL: Duration = Duration::from_millis(5);
/// Time for sending the first messages.
const TYPED_WITHIN: Duration = Duration::from_millis(500);
/// Delivery timeout. Some correct programs deliver nothing until the next message arrives.
const SHOWN_WITHIN: Duration = Duration::from_secs(5);

/// Waits for delivery of the first messages, up to [`SHOWN_WITHIN`]. The load must have started at `epoch`.
/// Returns how long the load was paused.
pub(crate) fn wait(
    shared: &RunContext,
    own_messages: bool,
    (epoch, speed): (Instant, &LoadSpeed),
    is_cut_short: &dyn Fn() -> bool,
) -> Duration {
    let typed = || shared.targets.acked() + shared.targets.unknown();
    while typed() < u64::from(shared.clients) && epoch.elapsed() < TYPED_WITHIN && !is_cut_short() {
        std::thread::sleep(POLL);
    }
    speed.set(0.0);
    let stopped = Instant::now();
    let time_limit = CpuAwareTimeout::new(SHOWN_WITHIN, shared, &shared.plan.ids);
    while delivered(shared, own_messages).missing > 0 && !time_limit.is_over() && !is_cut_short() {
        std::thread::sleep(POLL);
    }
    speed.set(1.0);
    stopped.elapsed()
}
