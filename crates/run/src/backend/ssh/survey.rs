//! Finding the ports of the nodes, and the addresses at which their peers and the clients reach them.
//!
//! Nothing is taken on trust. A name may be an alias of ssh, a host may not know its public address, and a firewall that kept correct
//! nodes apart would make them look wrong. So the agents answer at the nodes' ports, and each address is tried.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, RandomState};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::sync::Arc;

use crate::prepare::plan::all_ports;
use checks::list;
use cluster::remote::protocol::{Call, Passage};
use cluster::remote::{Session, knock};
use workload::Workload;

/// If the workload leaves the ports open and one is taken, all move up by this much, so many times.
const PORT_STEP: u16 = 10;
const PORT_TRIES: u16 = 20;
/// The most addresses of a host that are tried.
const MAX_CANDIDATES: usize = 4;

/// A node on its host.
#[derive(Clone, Debug)]
pub(super) struct Place {
    pub node: String,
    pub session: Arc<Session>,
    /// The first is that of the clients.
    pub ports: Vec<u16>,
    /// Where its peers find it.
    pub address: Ipv4Addr,
    /// The same as its host knows it.
    pub listens_at: Ipv4Addr,
    /// From which address the packets of each peer come, by the peer's index.
    pub sources: BTreeMap<usize, Ipv4Addr>,
    /// Where the clients find it, and how they arrive; `None`: they do not connect to it.
    pub clients: Option<(Ipv4Addr, Passage)>,
    /// Its ports at which datagrams of a peer do not arrive.
    pub closed_to_udp: Vec<u16>,
}

impl Place {
    /// Its host, as sentences name it.
    pub fn host(&self) -> String {
        host(&self.session, &self.node)
    }
}

/// The addresses of the node `of` as the host of `at` sees them.
pub(super) fn addresses(places: &[Place], of: usize, at: usize) -> BTreeSet<Ipv4Addr> {
    places[at].sources.get(&of).copied().into_iter().chain([places[of].address]).collect()
}

fn host(session: &Session, node: &str) -> String {
    format!("the host {} of {node}", session.destination())
}

struct Survey<'a> {
    workload: &'a Workload,
    sessions: Vec<Arc<Session>>,
    /// Unique to the run.
    run: u64,
}

/// `sessions`: one for each node, in the workload's order.
///
/// # Errors
/// A port is taken or cannot be reached.
pub(super) fn survey(workload: &Workload, sessions: Vec<Arc<Session>>) -> Result<Vec<Place>, String> {
    let survey = Survey { workload, sessions, run: RandomState::new().hash_one(std::process::id()) };
    let ports: Vec<_> = survey.reserve()?.into_iter().enumerate().collect();
    let places = at_once(&ports, |(at, ports)| survey.place(*at, ports))?;
    at_once(&survey.sessions, |session| session.ask::<()>(Call::Close).wait())?;
    Ok(places)
}

impl Survey<'_> {
    fn token(&self, at: usize) -> String {
        format!("{:016x}-{at}-", self.run)
    }

    /// Reserves the ports of each node on its host.
    fn reserve(&self) -> Result<Vec<Vec<u16>>, String> {
        let layout = self.workload.layout();
        let is_free_to_choose =
            layout.of_nodes().all(|spec| spec.port.is_none() && spec.fixed_ports.is_empty());
        let attempt = |number: u16| {
            // In order, so that of two runs that race for the same ports the loser holds none of the winner's.
            let reserve = |(at, session): (usize, &Arc<Session>)| {
                let ports =
                    all_ports(self.workload, at, layout.own_port(at).saturating_add(number * PORT_STEP));
                let opened =
                    session.ask::<()>(Call::Open { ports: ports.clone(), token: self.token(at) }).wait();
                opened
                    .map(|()| ports)
                    .map_err(|why| format!("on {}, {why}", host(session, &self.workload.roster[at])))
            };
            self.sessions.iter().enumerate().map(reserve).collect::<Result<Vec<_>, _>>()
        };
        let mut later = (1..PORT_TRIES).filter(|_| is_free_to_choose);
        attempt(0).or_else(|first| later.find_map(|number| attempt(number).ok()).ok_or(first))
    }

    fn place(&self, at: usize, ports: &[u16]) -> Result<Place, String> {
        let (session, node, token) = (&self.sessions[at], &self.workload.roster[at], self.token(at));
        let chosen = self.workload.cluster.addresses.get(node).copied();
        let (entered_at, named) = (Vec::from_iter(session.host().entered_at), session.ssh_addresses());
        let others: Vec<_> =
            session.host().addresses.iter().copied().filter(|it| !it.is_loopback()).collect();
        let unreached = |by: &str, port: u16, tried: &[Ipv4Addr]| {
            let tried: Vec<_> = tried.iter().map(Ipv4Addr::to_string).collect();
            format!(
                "{by} cannot reach port {port} of {} at {}. Open that TCP port in the host's firewall and, in a cloud, in its \
                 security group. If the address is another, name it: --set cluster.addresses.{node}=ADDRESS",
                host(session, node),
                if tried.is_empty() { "any IPv4 address".to_owned() } else { list(&tried) },
            )
        };

        // Peers prefer the address that the host itself knows, which in a cloud is the private one.
        let for_peers =
            chosen.map_or_else(|| candidates([&entered_at, &named, &others]), |address| vec![address]);
        let (mut found, mut refusal) = (None, None);
        for address in for_peers.iter().filter(|_| self.sessions.len() > 1) {
            match self.knock_from_peers(at, *address, ports) {
                Ok(passages) => {
                    found = Some((*address, passages));
                    break;
                }
                Err(failed) => drop(refusal.get_or_insert(failed)),
            }
        }
        if let (None, Some((peer, port))) = (&found, refusal) {
            return Err(unreached(
                &host(&self.sessions[peer], &self.workload.roster[peer]),
                port,
                &for_peers,
            ));
        }
        let listens_at =
            found.as_ref().and_then(|(_, passages)| passages.values().next()).map(|it| it.destination);

        // Clients prefer a way that ends at the same address of the host, on which alone the node may listen.
        let is_served = at < self.workload.roster.with_clients;
        let for_clients = candidates([&Vec::from_iter(chosen), &named, &entered_at]);
        let mut clients = None;
        for address in for_clients.iter().filter(|_| is_served) {
            let Some(passage) = knock::by_tcp(SocketAddrV4::new(*address, ports[0]), &token) else {
                continue;
            };
            let is_best = listens_at.is_none_or(|own| own == passage.destination);
            if is_best || clients.is_none() {
                clients = Some((*address, passage));
            }
            if is_best {
                break;
            }
        }
        if is_served && clients.is_none() {
            return Err(unreached("this machine, on which the clients run,", ports[0], &for_clients));
        }
        let (address, passages) = match found {
            Some(found) => found,
            None => clients
                .map(|(_, passage)| (passage.destination, BTreeMap::new()))
                .ok_or_else(|| unreached("its peers", ports[0], &[]))?,
        };
        let at_ports = || ports.iter().map(|port| SocketAddrV4::new(address, *port)).collect();
        let asked =
            self.ask_peers::<Vec<bool>>(at, || Call::KnockByUdp { at: at_ports(), token: token.clone() });
        let is_closed = |number: usize| asked.iter().any(|(_, arrived)| arrived.get(number) != Some(&true));
        Ok(Place {
            node: node.clone(),
            session: Arc::clone(session),
            ports: ports.to_vec(),
            address,
            listens_at: listens_at.unwrap_or(address),
            sources: passages.into_iter().map(|(peer, passage)| (peer, passage.source)).collect(),
            clients,
            closed_to_udp: (0..ports.len())
                .filter(|number| is_closed(*number))
                .map(|number| ports[number])
                .collect(),
        })
    }

    /// How each peer arrives at `address`, or a peer and a port for which it does not.
    fn knock_from_peers(
        &self,
        at: usize,
        address: Ipv4Addr,
        ports: &[u16],
    ) -> Result<BTreeMap<usize, Passage>, (usize, u16)> {
        let at_ports = || ports.iter().map(|port| SocketAddrV4::new(address, *port)).collect();
        let asked = self
            .ask_peers::<Vec<Option<Passage>>>(at, || Call::Knock { at: at_ports(), token: self.token(at) });
        let mut passages = BTreeMap::new();
        for (peer, arrived) in asked {
            for (number, port) in ports.iter().enumerate() {
                passages.insert(peer, arrived.get(number).copied().flatten().ok_or((peer, *port))?);
            }
        }
        Ok(passages)
    }

    /// Asks all others at once. One that fails has reached nothing.
    fn ask_peers<T: serde::de::DeserializeOwned + Default>(
        &self,
        at: usize,
        call: impl Fn() -> Call,
    ) -> Vec<(usize, T)> {
        let peers = self.sessions.iter().enumerate().filter(|(peer, _)| *peer != at);
        let asked: Vec<_> = peers.map(|(peer, session)| (peer, session.ask::<T>(call()))).collect();
        asked.into_iter().map(|(peer, answer)| (peer, answer.wait().unwrap_or_default())).collect()
    }
}

/// The first of these addresses, each once.
fn candidates(lists: [&Vec<Ipv4Addr>; 3]) -> Vec<Ipv4Addr> {
    histories::unique(lists.into_iter().flatten().copied()).take(MAX_CANDIDATES).collect()
}

/// Does `work` for all items side by side. Returns the first error, once all have ended.
pub(super) fn at_once<T: Sync, R: Send>(
    items: &[T],
    work: impl Fn(&T) -> Result<R, String> + Sync,
) -> Result<Vec<R>, String> {
    std::thread::scope(|scope| {
        let threads: Vec<_> = items.iter().map(|item| scope.spawn(|| work(item))).collect();
        let broke = |_| Err("a thread broke down; this is a bug of the harness".to_owned());
        threads.into_iter().map(|thread| thread.join().unwrap_or_else(broke)).collect()
    })
}
