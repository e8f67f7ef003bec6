//! Records CPU starvation, so that it is not mistaken for slow nodes.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::context::RunContext;
use histories::history::nemesis::Event;

/// How often each node is checked.
const EVERY: Duration = Duration::from_secs(1);
/// Shorter waits between two checks are normal on any machine.
const NORMAL: Duration = Duration::from_millis(100);

/// Records long waits of the nodes and of the harness, until it is aborted.
pub async fn watch(shared: Arc<RunContext>, nodes: Vec<String>) {
    let watched: Vec<Option<&str>> = nodes.iter().map(|node| Some(node.as_str())).chain([None]).collect();
    let waits = |who: &Option<&str>| shared.cluster.cpu_waits(*who);
    let mut before: Vec<_> = watched.iter().map(waits).collect();
    let mut checked = Instant::now();
    loop {
        tokio::time::sleep(EVERY).await;
        let elapsed = checked.elapsed();
        checked = Instant::now();
        for (who, before) in watched.iter().zip(&mut before) {
            let now = waits(who);
            let waited = now.longest_since(before);
            *before = now;
            if waited >= NORMAL {
                let (waited_ms, watched_ms) = (waited.as_millis() as u64, elapsed.as_millis() as u64);
                shared.recorder.nemesis(*who, &Event::Starved { waited_ms, watched_ms });
            }
        }
    }
}
