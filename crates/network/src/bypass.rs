//! Detects connections that bypass the links. A node that discovers a peer's real address, or uses an address
//! meant for another node, talks to that peer under no policy or the wrong one, so a partition does not hold.

use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddr;

use super::error::NetworkError;
use super::sockets::Sockets;
use super::state::Core;
use crate::socket_table::held_by;

/// How often the owner of a socket is searched for: its process may be newer than the process list.
const LOOKS: u8 = 3;

/// Connections from one node to another that do not use its link.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BypassReport {
    /// The node that connected.
    pub from: String,
    /// The node it reached.
    pub to: String,
    /// The address of the most recent such connection.
    pub address: SocketAddr,
    /// The node whose link has that address, if any: only that node was given it.
    pub link_of: Option<String>,
    /// Number of such connections.
    pub connections: u64,
}

/// Maps addresses to nodes. Made by [`super::Network::address_map`].
#[derive(Clone, Debug)]
pub struct AddressMap {
    ids: Vec<String>,
    ports: HashMap<u16, usize>,
    links: HashMap<SocketAddr, (usize, usize)>,
}

impl AddressMap {
    pub(super) fn new(core: &Core) -> Self {
        let numbered = core.nodes.iter().enumerate();
        Self {
            ids: core.nodes.iter().map(|node| node.id.clone()).collect(),
            ports: numbered
                .flat_map(|(at, node)| node.ports.iter().map(move |port| (port.number, at)))
                .collect(),
            links: core.links.iter().map(|link| (link.site.address, (link.from, link.to))).collect(),
        }
    }

    /// The node reached at `address`, and the node whose link that is.
    fn reached(&self, address: SocketAddr) -> Option<(usize, Option<usize>)> {
        match (self.links.get(&address), self.ports.get(&address.port())) {
            (Some(&(from, to)), _) => Some((to, Some(from))),
            (None, to) => to.map(|to| (*to, None)),
        }
    }

    /// The node that `from` reaches at `address` without using its own link to it. `None` for its own links,
    /// for itself, and where no socket is open, as then nothing is delivered.
    pub fn bypassed_peer(&self, from: &str, address: SocketAddr, datagrams: bool) -> Option<&str> {
        let (to, link_of) = self.reached(address)?;
        let from = self.ids.iter().position(|id| id == from)?;
        let past = from != to && link_of != Some(from);
        let heard = |mut sockets: Sockets| match datagrams {
            true => sockets.receiving(address.port()),
            false => sockets.listening(address.port()),
        };
        let open = || link_of.is_some() || heard(Sockets::default()).is_some();
        (past && open()).then(|| self.ids[to].as_str())
    }
}

/// Detects connections that bypass the links. Made by [`super::Network::bypass`].
pub struct Bypass {
    addresses: AddressMap,
    sockets: Sockets,
    /// Sockets already seen, with the number of searches for their owner.
    known: HashMap<(u32, SocketAddr), u8>,
    seen: BTreeMap<(usize, usize), BypassReport>,
}

impl Bypass {
    pub(super) fn new(core: &Core) -> Self {
        Self {
            addresses: AddressMap::new(core),
            sockets: Sockets::default(),
            known: HashMap::new(),
            seen: BTreeMap::new(),
        }
    }

    /// All connections seen so far, one entry per pair of nodes.
    pub fn reports(&self) -> Vec<BypassReport> {
        self.seen.values().cloned().collect()
    }

    /// Checks all current connections and returns how many bypass the links. `processes` lists the process
    /// ids of each node; it is called only if there are new connections to a node, so this is cheap enough to
    /// call every 50 ms. A connection that opens and closes between two calls is missed.
    ///
    /// Errors: /proc cannot be read.
    pub fn look(&mut self, processes: impl FnOnce() -> Vec<(String, Vec<u32>)>) -> Result<u64, NetworkError> {
        let ends = self.sockets.ends().map_err(|error| NetworkError::Unwatchable(error.to_string()))?;
        let mut suspects: HashMap<u32, (SocketAddr, usize, Option<usize>)> = HashMap::new();
        let mut known = HashMap::with_capacity(self.known.len());
        for end in ends.iter().filter(|end| end.inode != 0) {
            let Some((to, link_of)) = self.addresses.reached(end.remote) else { continue };
            let looks = self.known.get(&(end.inode, end.local)).copied().unwrap_or(0);
            known.insert((end.inode, end.local), (looks + 1).min(LOOKS));
            if looks < LOOKS {
                suspects.insert(end.inode, (end.remote, to, link_of));
            }
        }
        self.known = known;
        if suspects.is_empty() {
            return Ok(0);
        }
        let mut found = 0;
        for (id, pids) in processes() {
            let Some(from) = self.addresses.ids.iter().position(|known| *known == id) else { continue };
            for inode in pids.into_iter().flat_map(held_by) {
                let Some(&(address, to, link_of)) = suspects.get(&inode) else { continue };
                // The owner is known: no further searches.
                suspects.remove(&inode);
                for (key, looks) in &mut self.known {
                    if key.0 == inode {
                        *looks = LOOKS;
                    }
                }
                if from != to && link_of != Some(from) {
                    found += 1;
                    self.record(from, to, address, link_of);
                }
            }
        }
        Ok(found)
    }

    fn record(&mut self, from: usize, to: usize, address: SocketAddr, link_of: Option<usize>) {
        let ids = &self.addresses.ids;
        let report = self.seen.entry((from, to)).or_insert_with(|| BypassReport {
            from: ids[from].clone(),
            to: ids[to].clone(),
            address,
            link_of: None,
            connections: 0,
        });
        report.connections += 1;
        report.address = address;
        report.link_of = link_of.map(|owner| ids[owner].clone());
    }
}
