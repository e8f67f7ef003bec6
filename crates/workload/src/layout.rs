//! The nodes of all groups in one order, and the values that their templates can use.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use minijinja::Value;

use super::{ClusterSpec, Container, Group, Job, Named, Workload};
use crate::fault::roster::Roster;
use clients::client::{Protocol, Variables};
use config::Problems;

/// The first port of the first node, where nodes have networks of their own and the workload names none.
const FIRST_PORT: u16 = cluster::ports::UNSHARED;

/// The values that templates of a node can use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeFacts {
    /// The address to listen on.
    pub host: String,
    /// The port to listen on.
    pub port: u16,
    /// Further ports by name, see [`ClusterSpec::further_ports`].
    pub ports: BTreeMap<String, u16>,
    /// Its own directory, absolute.
    pub dir: PathBuf,
    /// The other nodes of all groups, in order.
    pub peers: Vec<PeerFacts>,
}

/// A peer of a node, with the addresses that this node must use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerFacts {
    pub id: String,
    /// Its address.
    pub host: String,
    pub port: u16,
    pub ports: BTreeMap<String, u16>,
}

/// What changes for a node's templates during a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Situation {
    /// The nodes that are no members.
    pub outside: Vec<String>,
    /// Whether the node has come by a join.
    pub has_joined: bool,
    /// The name of its version; none of `[versions]` is the initial one.
    pub version: String,
    /// For the command of a join or a leave: the name of the variable, and its node.
    pub subject: Option<(String, String)>,
    /// What the steps of `[[setup]]` have kept so far.
    pub kept: BTreeMap<String, String>,
}

/// The parts of a workload that templates depend on. A node's place is its index in [`Roster::nodes`].
#[derive(Clone, Copy, Debug)]
pub struct Layout<'a> {
    pub cluster: &'a ClusterSpec,
    pub groups: &'a [Group],
    pub jobs: &'a [Job],
    pub roster: &'a Roster,
    pub vars: &'a BTreeMap<String, String>,
    pub versions: &'a BTreeMap<String, BTreeMap<String, String>>,
    /// The names of the variables that `[[setup]]` keeps. Each is empty until then.
    pub kept: &'a [String],
    /// The workload's file.
    pub file: &'a Path,
}

impl Workload {
    /// What the templates of its nodes depend on.
    pub fn layout(&self) -> Layout<'_> {
        let Workload { cluster, groups, jobs, roster, vars, versions, kept, file, .. } = self;
        Layout { cluster, groups, jobs, roster, vars, versions, kept, file }
    }

    /// Its protocol file, or the built-in one that it names.
    ///
    /// # Errors
    /// The file has changed since the workload was read.
    pub fn load_protocol(&self) -> Result<Arc<Protocol>, Problems> {
        let folder = self.file.parent().unwrap_or(Path::new(""));
        Protocol::load_with(&self.client.protocol, folder, for_protocol(&self.vars, &self.kept))
    }
}

impl<'a> Layout<'a> {
    /// `[cluster]` and each `[[group]]`.
    pub fn specs(&self) -> impl Iterator<Item = &'a ClusterSpec> + use<'a> {
        [self.cluster].into_iter().chain(self.groups.iter().map(|group| &group.spec))
    }

    /// What holds for each node, by its place.
    pub fn of_nodes(&self) -> impl Iterator<Item = &'a ClusterSpec> + use<'a> {
        let layout = *self;
        (0..self.roster.len()).map(move |place| layout.spec_of(place).0)
    }

    /// The host name of the node in `place`.
    pub fn hostname(&self, place: usize) -> &'a str {
        self.spec_of(place).0.names.first().unwrap_or(&self.roster[place])
    }

    /// The nodes and jobs that are ready before the node or the job `id` is first started.
    pub fn earlier(&self, id: &str) -> Vec<&'a String> {
        let (roster, of_job) =
            (self.roster, self.jobs.iter().find(|job| job.name == id).map(|job| &job.spec));
        let spec = roster.iter().position(|own| own == id).map(|place| self.spec_of(place).0).or(of_job);
        let after = spec.map_or(&[][..], |spec| &spec.after);
        after.iter().flat_map(|name| roster.group(name).unwrap_or(std::slice::from_ref(name))).collect()
    }

    /// What holds for the node in `place`, and its index in the table that declares it.
    pub fn spec_of(&self, place: usize) -> (&'a ClusterSpec, usize) {
        let mut all = self.specs().flat_map(|spec| (0..spec.nodes.len()).map(move |index| (spec, index)));
        let (spec, index) = all.nth(place).unwrap_or((self.cluster, place));
        (spec.each.get(index).unwrap_or(spec), index)
    }

    /// The volumes with names that other nodes than the one in `place` mount.
    pub fn volumes_of_others(&self, place: usize) -> impl Iterator<Item = &'a Named> + use<'a> {
        let others = self.of_nodes().enumerate().filter(move |(at, _)| *at != place);
        others.flat_map(|(_, spec)| &spec.container).flat_map(Container::named).map(|(_, named)| named)
    }

    /// Whether a node can write to a volume in which another can read it.
    pub fn shares_volumes(&self) -> bool {
        self.of_nodes().enumerate().any(|(place, spec)| {
            let mut written =
                spec.container.iter().flat_map(Container::named).filter(|(volume, _)| !volume.is_read_only);
            written
                .any(|(_, own)| self.volumes_of_others(place).any(|other| own.has(other) || other.has(own)))
        })
    }

    /// The first port of the node in `place`, if it has a network of its own.
    pub fn own_port(&self, place: usize) -> u16 {
        let (spec, index) = self.spec_of(place);
        let after_others = FIRST_PORT.saturating_add(u16::try_from(place - index).unwrap_or(0));
        spec.port_of(index, spec.port.unwrap_or(after_others))
    }

    /// The situation of every node when the run begins.
    pub fn first_situation(&self) -> Situation {
        Situation { outside: self.roster.members.spare.clone(), ..Situation::default() }
    }

    /// Example values for validation.
    pub(super) fn example_facts(&self, place: usize) -> NodeFacts {
        let peer = |(place, id): (usize, &String)| {
            let port = self.own_port(place);
            let ports = self.spec_of(place).0.further_ports(port).collect();
            PeerFacts { id: id.clone(), host: "127.0.0.1".into(), port, ports }
        };
        let mut peers: Vec<PeerFacts> = self.roster.iter().enumerate().map(peer).collect();
        let PeerFacts { id, host, port, ports } = peers.remove(place);
        NodeFacts { host, port, ports, dir: PathBuf::from("/tmp/nodes").join(id), peers }
    }

    /// The variables of the node in `place`, but for `dir` and `harness`, which are quoted only in commands.
    pub(super) fn values(&self, place: usize, facts: &NodeFacts, now: &Situation) -> BTreeMap<String, Value> {
        let (spec, index) = self.spec_of(place);
        let id = spec.nodes.get(index).cloned().unwrap_or_default();
        let itself = PeerFacts {
            id: id.clone(),
            host: facts.host.clone(),
            port: facts.port,
            ports: facts.ports.clone(),
        };
        let mut everyone: Vec<&PeerFacts> = facts.peers.iter().collect();
        everyone.insert(place.min(everyone.len()), &itself);
        let those = |keeps: &dyn Fn(&String) -> bool| {
            everyone.iter().copied().filter(|node| keeps(&node.id)).collect::<Vec<_>>()
        };
        let listed =
            |nodes: &[&PeerFacts]| Value::from(nodes.iter().map(|node| described(node)).collect::<Vec<_>>());
        let is_own = |node: &String| self.groups.is_empty() || spec.nodes.contains(node);
        let peers = those(&|node| is_own(node) && *node != id);
        let joined = |before: &str| {
            let each = peers.iter().map(|peer| format!("{before}{}", authority(&peer.host, peer.port)));
            Value::from(each.collect::<Vec<_>>().join(","))
        };
        let group = |(name, nodes): &(String, Vec<String>)| {
            (name.clone(), listed(&those(&|node| nodes.contains(node))))
        };
        // These come before `[vars]`, as stored workloads may have variables of the same names.
        let mut values = BTreeMap::from([
            ("members".to_owned(), listed(&those(&|node| is_own(node) && !now.outside.contains(node)))),
            ("joined".to_owned(), Value::from(now.has_joined)),
            (
                "groups".to_owned(),
                Value::from(self.roster.groups.iter().map(group).collect::<BTreeMap<_, _>>()),
            ),
        ]);
        let vars = self.vars.iter().chain(self.versions.get(&now.version).into_iter().flatten());
        values.extend(vars.map(|(name, value)| (name.clone(), Value::from(value.clone()))));
        values.extend(
            self.kept
                .iter()
                .map(|name| (name.clone(), Value::from(now.kept.get(name).cloned().unwrap_or_default()))),
        );
        if let Some((variable, subject)) = &now.subject {
            values.extend(
                those(&|node| node == subject).first().map(|node| (variable.clone(), described(node))),
            );
        }
        values.extend([
            ("index".to_owned(), Value::from(index)),
            ("host".to_owned(), Value::from(facts.host.clone())),
            ("port".to_owned(), Value::from(facts.port)),
            ("ports".to_owned(), Value::from(facts.ports.clone())),
            ("peers".to_owned(), listed(&peers)),
            ("peer_urls".to_owned(), joined("http://")),
            ("peer_addresses".to_owned(), joined("")),
            ("all".to_owned(), listed(&those(&is_own))),
            ("id".to_owned(), Value::from(id.clone())),
        ]);
        values
    }
}

/// The variables of a protocol file. Those that are `kept` get their values later.
pub(crate) fn for_protocol(vars: &BTreeMap<String, String>, kept: &[String]) -> Variables {
    let known = vars.iter().map(|(name, value)| (name.clone(), Arc::new(OnceLock::from(value.clone()))));
    known.chain(kept.iter().map(|name| (name.clone(), Arc::default()))).collect()
}

/// `host:port`, with brackets around an address of IPv6.
pub fn authority(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

fn described(peer: &PeerFacts) -> Value {
    Value::from(BTreeMap::from([
        ("id", Value::from(peer.id.clone())),
        ("host", Value::from(peer.host.clone())),
        ("port", Value::from(peer.port)),
        ("ports", Value::from(peer.ports.clone())),
        ("url", Value::from(format!("http://{}", authority(&peer.host, peer.port)))),
    ]))
}
