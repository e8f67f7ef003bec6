//! A run whose nodes are on hosts: reaching them, and what the run has to know about its own reliability there.
//!
//! The clients and the only clock stay here. There are no links, so nothing is known of the messages between nodes: such a run has
//! no `sent.jsonl` and no `messages.csv`, and checks treat it as they treat a history of another tool.

mod backoff;
mod filters;
mod survey;

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

pub use self::filters::Filters;
use self::survey::{Place, addresses, at_once};
use super::assertions::files::FILE_VARIABLE;
use super::folder::Folder;
use super::options::Options;
use super::outcome::Outcome;
use super::plan::NodePlan;
use cluster::remote::protocol::{Call, Listener, Peer, Rules};
use cluster::remote::{ADDRESS_VARIABLE, Session};
use histories::history::recorder::Recorder;
use workload::Workload;
use workload::fault::CLIENTS;

/// Checks allow half a second between the record of a fault and its effect. This leaves some of it for the harness.
const PROMPT: Duration = Duration::from_millis(400);
/// A host that is silent for this long may have been cut off by something else than a fault.
const SILENT: Duration = Duration::from_secs(2);

pub(super) const ONLY_RUNS: &str =
    "this command needs its nodes on this machine; `--hosts` is for `run`, `hunt` and `shrink`";
const UNSEEN: &str = "the nodes ran on hosts: their messages to each other were not seen, so causes name none, and only their logs \
                      were brought back";

/// The hosts of a run. Dropping it cleans them up.
pub struct Remote {
    folder: Folder,
    /// Of each node, in the workload's order.
    places: Vec<Place>,
    /// `None`: no fault is on links.
    filters: Option<Filters>,
    /// Why the times of the history may be too inexact for a violation.
    doubt: Mutex<Option<String>>,
}

impl Remote {
    /// Logs in to all hosts, and makes sure that the nodes will reach each other and that all faults can be carried out. `None`: the
    /// workload has no hosts.
    ///
    /// # Errors
    /// What is in the way, with the remedy.
    pub(super) fn connect(
        workload: &Workload,
        options: &Options,
        folder: &Folder,
        recorder: &Arc<Recorder>,
    ) -> Result<Option<Self>, String> {
        if !workload.has_hosts() {
            return Ok(None);
        }
        std::fs::create_dir_all(folder.nodes()).map_err(|error| error.to_string())?;
        let (interrupt, epoch) = (&options.interrupt, recorder.clock());
        let numbered: Vec<_> = workload.roster.iter().enumerate().collect();
        let sessions = at_once(&numbered, |&(number, node)| {
            let destination =
                workload.cluster.hosts.get(node).ok_or_else(|| format!("{node} has no host"))?;
            let opened =
                Session::open(destination, number, (&ssh_log(folder, node), epoch), &|| interrupt.asked());
            opened.map(Arc::new).map_err(|why| format!("the host {destination} of {node} {why}"))
        })?;
        let places = survey::survey(workload, sessions)?;
        let filters = Filters::install(workload, &places, recorder)?;
        Ok(Some(Self { folder: folder.clone(), places, filters, doubt: Mutex::default() }))
    }

    /// The first port of each node.
    pub(super) fn ports(&self) -> Vec<u16> {
        self.places.iter().map(|place| place.ports[0]).collect()
    }

    /// Each node with the address on which it is to listen.
    pub(super) fn own_addresses(&self) -> Vec<(String, Ipv4Addr)> {
        self.places.iter().map(|place| (place.node.clone(), place.listens_at)).collect()
    }

    pub(super) fn directories(&self) -> Vec<PathBuf> {
        self.places.iter().map(|place| place.session.directory()).collect()
    }

    /// Where `from`, a node or the clients, finds this port of `to`.
    pub(super) fn address(&self, from: &str, to: &str, port: u16) -> Result<SocketAddr, String> {
        let place = self.place(to).ok_or_else(|| format!("there is no node {to}"))?;
        let for_clients = place.clients.filter(|_| from == CLIENTS).map(|(address, _)| address);
        Ok((for_clients.unwrap_or(place.address), port).into())
    }

    fn place(&self, node: &str) -> Option<&Place> {
        self.places.iter().find(|place| place.node == node)
    }

    pub(super) fn session(&self, node: &str) -> Option<&Arc<Session>> {
        self.place(node).map(|place| &place.session)
    }

    pub(super) fn filters(&self) -> Option<&Filters> {
        self.filters.as_ref()
    }

    /// Copies the directories of `nodes`, which must be filled, to their hosts.
    pub(super) fn furnish(&self, nodes: &[NodePlan]) -> Result<(), String> {
        let all: Vec<_> = self.places.iter().zip(nodes).collect();
        let done = at_once(&all, |(place, NodePlan { process, copy, .. })| {
            let beside = process.confinement.source.parent().map(Path::to_owned);
            let projects: Vec<_> = beside.into_iter().chain([PathBuf::from(".")]).collect();
            let copied = place.session.furnish(
                (&process.dir, copy.as_deref()),
                place.listens_at,
                &projects,
                FILE_VARIABLE,
            );
            let copied = copied
                .and_then(|()| place.session.write(&process.files, true))
                .and_then(|()| place.session.renew());
            copied.map_err(|why| format!("{} did not take the node's files: {why}", place.host()))
        });
        done.map(drop)
    }

    /// The sockets at the ports of the node.
    fn listeners(place: &Place) -> Vec<Listener> {
        let mut all: Vec<Listener> =
            place.session.ask(Call::Listeners(place.node.clone())).wait().unwrap_or_default();
        all.retain(|listener| place.ports.contains(&listener.address.port()));
        all
    }

    /// Whether `node` accepts connections at its first port or, with `any_port`, has opened any.
    pub(super) fn is_listening(&self, node: &str, any_port: bool) -> bool {
        self.place(node).is_some_and(|place| {
            let counts = |listener: &Listener| {
                any_port || !listener.is_udp && listener.address.port() == place.ports[0]
            };
            Self::listeners(place).iter().any(counts)
        })
    }

    /// Why a node that runs cannot be reached, through no fault of its logic.
    pub(super) fn obstacle(&self) -> Option<String> {
        let obstacle = |place: &Place| {
            let (listeners, node) = (Self::listeners(place), &place.node);
            listeners.iter().find_map(|listener| {
                let (address, port) = (listener.address, listener.address.port());
                if listener.is_udp && place.closed_to_udp.contains(&port) {
                    let host = place.host();
                    return Some(format!("{node} uses UDP, and its peers do not reach {host} so: open the UDP port {port} to them"));
                }
                let alike = listeners.iter().filter(|it| (it.address.port(), it.is_udp) == (port, listener.is_udp));
                let serves = |at: &Ipv4Addr| alike.clone().any(|it| it.address.ip().is_unspecified() || it.address.ip() == at);
                let of_clients = place.clients.filter(|_| port == place.ports[0] && !listener.is_udp);
                let mut needed = [place.listens_at].into_iter().chain(of_clients.map(|(_, passage)| passage.destination));
                // A further port may be meant for the node's own host.
                let missed = needed.find(|at| !serves(at)).filter(|_| port == place.ports[0] || !address.ip().is_loopback())?;
                let or = if missed == place.listens_at {
                    format!(", or on the address in the variable {ADDRESS_VARIABLE}, which is `{{{{ host }}}}` in templates")
                } else {
                    String::new()
                };
                Some(format!("{node} listens only on {address}, and is looked for at {missed}: on a host it must listen on 0.0.0.0{or}"))
            })
        };
        self.places.iter().find_map(obstacle)
    }

    /// A number that grows while nodes exchange anything, from the first call on.
    pub(super) fn talk(&self) -> u64 {
        let ports = |at: usize| self.places[at].ports.iter().copied().collect();
        let ask = |(at, place): (usize, &Place)| {
            let peer =
                |of| Peer { addresses: addresses(&self.places, of, at), ports: ports(of), ..Peer::default() };
            let rules = Rules { ports: ports(at), peers: place.sources.keys().copied().map(peer).collect() };
            place.session.ask::<u64>(Call::Talk(place.node.clone(), rules))
        };
        let asked: Vec<_> = self.places.iter().enumerate().map(ask).collect();
        asked.into_iter().filter_map(|answer| answer.wait().ok()).sum()
    }

    /// Notes that the load begins: how long copying has kept the hosts silent does not matter.
    pub(super) fn begin(&self) {
        self.places.iter().for_each(|place| _ = place.session.take_longest_silence());
    }

    /// Does what the history says has just happened, and notes if that took too long.
    pub(super) fn promptly<T>(&self, work: impl FnOnce() -> T) -> T {
        let (began, done) = (Instant::now(), work());
        let took = began.elapsed();
        if took > PROMPT {
            let why = format!("the hosts took {:.1} s to begin or lift a fault", took.as_secs_f64());
            self.doubt.lock().get_or_insert(why);
        }
        done
    }

    /// Which host is lost and why, if any is.
    pub(super) fn lost(&self) -> Option<String> {
        let lost = |place: &Place| {
            Some(format!("{} was lost, so nothing is judged: {}", place.host(), place.session.lost()?))
        };
        self.places.iter().find_map(lost)
    }

    /// Cleans up the hosts, and tells `outcome` and the history how far the run can be trusted.
    pub(super) fn end(&self, recorder: &Recorder, outcome: &mut Outcome) {
        self.filters.iter().for_each(Filters::end);
        // A host that fell silent a moment ago is not known as lost yet.
        let asked: Vec<_> = self.places.iter().map(|place| place.session.ask::<()>(Call::Close)).collect();
        asked.into_iter().for_each(|answer| drop(answer.wait()));
        outcome.lost_host = self.lost();
        let silent = self.places.iter().find_map(|place| {
            let silence = Some(place.session.take_longest_silence()).filter(|silence| *silence > SILENT)?;
            Some(format!("{} was silent for {:.1} s", place.host(), silence.as_secs_f64()))
        });
        let late = self.doubt.lock().take().or(silent);
        let lost = self.places.iter().find(|place| place.session.lost().is_some());
        if let Some(why) = lost.map(|place| format!("{} was lost", place.host())).or(late.clone()) {
            recorder.doubt(&why);
        }
        outcome.notes.extend(late);
        let close = |place: &Place| place.session.close().then_some(()).ok_or_else(|| place.host());
        if let Err(host) = at_once(&self.places, close) {
            outcome.notes.push(format!("{host} has not confirmed that it has cleaned up"));
        }
        outcome.notes.push(UNSEEN.to_owned());
        let logs = self.places.iter().map(|place| ssh_log(&self.folder, &place.node));
        let empty = logs.filter(|log| log.metadata().is_ok_and(|log| log.len() == 0));
        for file in empty {
            std::fs::remove_file(&file)
                .unwrap_or_else(|error| outcome.fail(format!("{}: {error}", file.display())));
        }
    }
}

/// No node's id has a plus.
fn ssh_log(folder: &Folder, node: &str) -> PathBuf {
    folder.nodes().join(format!("{node}+ssh.log"))
}
