//! Nodes that the harness cannot start or watch: waiting for them, and keeping the run apart from their data.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, Hasher as _, RandomState};
use std::net::ToSocketAddrs as _;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use crate::context::RunContext;
use crate::prepare::plan::Site;
use crate::start::earlier_data::foreign_data;
use crate::start::started::System;
use clients::load::Prober;
use reports::progress::RunEvent;
use reports::results::Failure;
use workload::authority;
use workload::fault::ScheduledFault;

/// The pause before a node is asked again.
const POLL: Duration = Duration::from_millis(100);
/// How long one attempt to connect may take.
const CONNECT_WITHIN: Duration = Duration::from_secs(2);

/// What all keys of one run begin with. It does not come from the seed, as runs with the same seed meet the same data.
pub(crate) fn fresh_prefix() -> String {
    format!("h{:010x}_", RandomState::new().build_hasher().finish() >> 24)
}

/// Waits until every node answers, and makes sure that the run will see only its own data. Returns a note for the report.
///
/// # Errors
/// A node does not answer, or shows what the run has not written.
pub fn join(system: &System) -> Result<String, Failure> {
    let System { shared, runtime, .. } = system;
    let began = Instant::now();
    await_nodes(shared, "before the load")?;
    refuse_aliases(shared)?;
    for (place, node) in shared.plan.ids.iter().enumerate().take_while(|_| !shared.interrupt.asked()) {
        let what = runtime.block_on(foreign_data(system, place));
        what.map_or(Ok(()), |what| {
            Err(Failure { what: format!("node {node} {what}"), ..Failure::default() })
        })?;
        shared.progress.event(&RunEvent::NodeReady { node: node.clone(), after: began.elapsed() });
    }
    Ok(format!(
        "the cluster ran already, so its processes, logs and messages were not seen, and no causes are given. All keys of this run \
         begin with {} and are still there",
        system.plan.prefixed("")
    ))
}

/// One node under two names would agree with itself.
fn refuse_aliases(shared: &RunContext) -> Result<(), Failure> {
    let mut owners = HashMap::new();
    for (id, Site { host, port, .. }) in shared.plan.ids.iter().zip(&shared.plan.sites) {
        for address in (host.as_str(), *port).to_socket_addrs().into_iter().flatten() {
            if let Some(other) = owners.insert(address, id).filter(|other| *other != id) {
                let what = format!(
                    "the addresses of nodes {other} and {id} both lead to {address}; expected each node once"
                );
                return Err(Failure { what, ..Failure::default() });
            }
        }
    }
    Ok(())
}

/// Waits until each node takes connections and is ready, or the run is cut short. `when`: for the message.
pub(crate) fn await_nodes(shared: &RunContext, when: &str) -> Result<(), Failure> {
    let until = Instant::now() + shared.ready_within;
    let is_cut_short = || shared.interrupt.asked() || shared.is_program_broken();
    // First all ports: a client program may connect to every node when it starts.
    for is_asked in [false, true] {
        for (place, Site { host, port, .. }) in shared.plan.sites.iter().enumerate() {
            let mut prober = Prober::new(&shared.targets, shared.clients, place).filter(|_| is_asked);
            let mut ask = async || match &mut prober {
                Some(prober) => prober.ready().await,
                None => match timeout(CONNECT_WITHIN, TcpStream::connect((host.as_str(), *port))).await {
                    Ok(connected) => connected.map(drop).map_err(|error| error.to_string()),
                    Err(_) => Err("no answer to the attempt to connect".to_owned()),
                },
            };
            let waited = shared.runtime.block_on(async {
                loop {
                    match ask().await {
                        Err(why) if Instant::now() < until && !is_cut_short() => {
                            shared.note_unready(&shared.plan.ids[place], &why);
                            sleep(POLL).await;
                        }
                        answer => return answer.inspect(|()| shared.unready.forget(&shared.plan.ids[place])),
                    }
                }
            });
            if let Err(why) = waited
                && !shared.interrupt.asked()
            {
                let what = format!(
                    "node {} at {} was not ready {when}, within {}: {why}; to wait longer: {}",
                    shared.plan.ids[place],
                    authority(host, *port),
                    humantime::format_duration(shared.ready_within),
                    shared.plan.longer_ready_within
                );
                return Err(Failure { what, ..Failure::default() });
            }
        }
    }
    Ok(())
}

/// Takes each fault for an outage, so that nodes which retry less and less often get their time to catch up.
pub(crate) fn note_outages(shared: &Arc<RunContext>, faults: &[ScheduledFault], epoch: Instant) {
    let now = Instant::now();
    for fault in faults.iter().filter(|fault| epoch + fault.at < now) {
        // Any node will do: the latest retry of all counts.
        let node = [shared.plan.ids[0].as_str()];
        shared.outages.note(&node, false, epoch + fault.at);
        shared.outages.note(&node, true, fault.until.map_or(now, |until| now.min(epoch + until)));
    }
}
