//! The load of the benches that measure throughput.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use harness::history::{LoadKind, Sessions};
use harness::load::Plan;
use harness::workload::LoadSpec;

/// As many reads as writes of a few keys at one node, without a limit on their rate.
pub fn plan(clients: u32, duration: Duration) -> Arc<Plan> {
    let spec = LoadSpec {
        size: 0,
        subscribers: 0,
        repeat: 0.0,
        once: 0.0,
        kind: LoadKind::REGISTER,
        clients,
        rate: 0.0,
        duration,
        keys: 8,
        rotate: None,
        burst: 1,
        mix: vec![("read".into(), 1), ("write".into(), 1)],
        sessions: Sessions::Sticky,
        routes: BTreeMap::new(),
    };
    Arc::new(Plan::new(&spec, 1, 1))
}
