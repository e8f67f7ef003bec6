//! The load of the benches that measure throughput.

use std::sync::Arc;
use std::time::Duration;

use clients::load::LoadSpec;
use clients::load::Plan;

/// Equal reads and writes of a few keys at one node, without a rate limit.
pub fn plan(clients: u32, duration: Duration) -> Arc<Plan> {
    let spec = LoadSpec::of_registers(clients, 0.0, duration);
    Arc::new(Plan::new(&spec, 1, 1))
}
