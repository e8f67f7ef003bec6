//! A cluster for a test that has a driver of its own: ports of this machine that lead to the nodes, and what the test is told first.

use std::io;
use std::net::{Ipv4Addr, TcpListener};
use std::sync::Arc;

use serde_json::{Value as Json, json};

use super::session::Session;
use run::drive::stage::Stage;
use workload::Workload;
use workload::fault::kinds::FAULTS;
use workload::fault::roster::FIRST_PORT;

pub struct ForTest {
    /// That of the routes.
    url: String,
    /// For each port of each node: the node's place, the port's name, and where the test connects.
    listeners: Vec<(usize, String, TcpListener)>,
}

impl ForTest {
    /// Call it before this process enters a network of its own, which the test could not reach.
    ///
    /// # Errors
    /// There is no free port.
    pub fn listen(workload: &Workload, url: String) -> io::Result<Self> {
        let mut listeners = Vec::new();
        for (place, spec) in workload.layout().of_nodes().enumerate() {
            for name in spec.further_ports(0).map(|(name, _)| name).chain([FIRST_PORT.to_owned()]) {
                let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
                listener.set_nonblocking(true)?;
                listeners.push((place, name, listener));
            }
        }
        Ok(Self { url, listeners })
    }

    /// Forwards connections from now on, within the current runtime. Returns what the test needs to know.
    pub(super) fn open(self, stage: &Stage<'_>, session: &Arc<Session>) -> io::Result<Json> {
        let (plan, mut nodes) = (&stage.shared.plan, json!({}));
        for (place, name, listener) in self.listeners {
            let own = &plan.nodes[place].addresses[place];
            let port = own.ports.get(&name).copied().unwrap_or(own.port);
            nodes[&own.id][&name] = listener.local_addr()?.to_string().into();
            tokio::spawn(forward(
                tokio::net::TcpListener::from_std(listener)?,
                Arc::clone(session),
                own.id.clone(),
                port,
            ));
        }
        let vars =
            stage.workload.vars.clone().into_iter().chain(stage.shared.situations.changes().kept.clone());
        Ok(json!({
            "url": self.url,
            "folder": std::path::absolute(&session.folder)?,
            "nodes": nodes,
            "vars": Json::from_iter(vars),
            "faults": Json::from_iter(FAULTS.iter().map(|kind| kind.name)),
        }))
    }
}

/// If the node takes no connection, the test's is closed.
async fn forward(listener: tokio::net::TcpListener, session: Arc<Session>, node: String, port: u16) {
    loop {
        let Ok((mut outer, _)) = listener.accept().await else {
            // Files may be free again later.
            tokio::time::sleep(super::POLL).await;
            continue;
        };
        let Some(address) = session.shared().ok().and_then(|shared| shared.address(&node, port)) else {
            return;
        };
        tokio::spawn(async move {
            outer.set_nodelay(true)?;
            tokio::io::copy_bidirectional(&mut outer, &mut address.connect().await?).await
        });
    }
}
