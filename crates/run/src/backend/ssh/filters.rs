//! Faults on the ways between hosts: the rules that each host gets, and what its counters say.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::backoff::{Backoffs, Way, index_among_peers};
use super::survey::{Place, addresses, at_once};
use cluster::remote::protocol::{Call, Counts, Listener, Peer, Rules};
use histories::history::Impact;
use histories::history::nemesis::{DatagramTotals, LinkTotals};
use histories::history::recorder::Recorder;
use network::LinkPolicy;
use workload::fault::{Demand, Impairment, ScheduledFault};

/// The links of a fault are asked for one after the other, and one look at the hosts serves them all.
const COUNTS_LAST: Duration = Duration::from_millis(50);
/// From here on, a UDP port is one that the kernel has chosen for a request.
const EPHEMERAL: u16 = 32_768;

pub struct Filters {
    places: Vec<Place>,
    /// Whether a fault loses a share of the packets, whose evidence needs the number of the others.
    has_loss: AtomicBool,
    has_queues: bool,
    backoffs: Backoffs,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// By sender and receiver.
    wanted: BTreeMap<Way, LinkPolicy>,
    applied: BTreeMap<Way, LinkPolicy>,
    /// Of each node: those of the workload, and all others on which it was seen to listen. No cut may be passed by these.
    ports: Vec<BTreeSet<u16>>,
    /// What each host has counted of its peers.
    counts: Vec<Vec<Counts>>,
    counted: Option<Instant>,
}

fn links(fault: &ScheduledFault) -> impl Iterator<Item = (&String, &String, Impairment)> {
    fault.demands.iter().filter_map(|demand| match demand {
        Demand::Link { from, to, impairment, .. } => Some((from, to, *impairment)),
        _ => None,
    })
}

/// Whether some host cannot tell the packets of two nodes apart.
fn are_alike(places: &[Place], one: usize, other: usize) -> bool {
    let mut thirds = (0..places.len()).filter(|at| ![one, other].contains(at));
    places[one].address == places[other].address
        || thirds.any(|at| !addresses(places, one, at).is_disjoint(&addresses(places, other, at)))
}

/// Two nodes that are alike, and that `fault` may have to treat differently. `ids`: all nodes.
fn told_apart(fault: &ScheduledFault, ids: &[String], alike: impl Fn(usize, usize) -> bool) -> Option<Way> {
    let is_cut =
        |from: usize, to: usize| links(fault).any(|link| link == (&ids[from], &ids[to], Impairment::Cut));
    // A fault that is aimed at a role has no links yet. Loss and delay would apply twice.
    let is_plain = fault.pending.is_none() && Impact::of(fault.f) == Some(Impact::CutsLink);
    let pairs = (0..ids.len()).flat_map(|one| (one + 1..ids.len()).map(move |other| (one, other)));
    pairs.filter(|(one, other)| alike(*one, *other)).find(|&(one, other)| {
        !is_plain
            || (0..ids.len()).any(|third| {
                is_cut(one, third) != is_cut(other, third) || is_cut(third, one) != is_cut(third, other)
            })
    })
}

/// By its kind: one that is aimed at a role has no links yet.
fn is_on_links(fault: &ScheduledFault) -> bool {
    Impact::of(fault.f).is_some_and(Impact::is_on_links)
}

fn refuse(fault: &ScheduledFault, why: String) -> String {
    format!("\"{}\" cannot be carried out: {why}", fault.label)
}

impl Filters {
    /// Gives each host its table, if one of `faults` is on links, and queues if one is a delay or `delays` are to come.
    /// `first_free`: a number that no fault has, nor any greater one.
    ///
    /// # Errors
    /// Why one of them cannot be carried out, with the remedy.
    pub(super) fn install(
        faults: &[ScheduledFault],
        places: &[Place],
        (recorder, first_free): (&Arc<Recorder>, u64),
        delays: bool,
    ) -> Result<Option<Self>, String> {
        let faults: Vec<_> = faults.iter().filter(|fault| is_on_links(fault)).collect();
        let Some(first) = faults.first() else { return Ok(None) };

        for (at, place) in places.iter().enumerate() {
            let Some((_, clients)) = place.clients else { continue };
            if let Some(peer) =
                place.sources.keys().find(|peer| addresses(places, **peer, at).contains(&clients.source))
            {
                let why = format!(
                    "the clients come to {} from {}, as {} does, and would be cut off with it. Run the harness on a machine that is \
                     none of the hosts",
                    place.node, clients.source, places[*peer].node
                );
                return Err(refuse(first, why));
            }
        }
        let delay = faults.iter().find(|fault| Impact::of(fault.f) == Some(Impact::DelaysMessages));
        let ports = places.iter().map(|place| place.ports.iter().copied().collect()).collect();

        let filters = Self {
            places: places.to_vec(),
            has_loss: false.into(),
            has_queues: delays || delay.is_some(),
            backoffs: Backoffs::new(places, recorder, first_free),
            state: Mutex::new(State { ports, ..State::default() }),
        };
        faults.iter().try_for_each(|fault| filters.admit(fault))?;
        let all: Vec<_> = places
            .iter()
            .enumerate()
            .map(|(at, place)| (place, filters.rules(&filters.state.lock(), at)))
            .collect();
        at_once(&all, |(place, rules)| {
            let guarded = place
                .session
                .ask::<()>(Call::Guard { rules: rules.clone(), delays: filters.has_queues })
                .wait();
            guarded.map_err(|why| {
                format!(
                    "\"{}\" cannot be carried out on {}: {why}",
                    delay.unwrap_or(first).label,
                    place.host()
                )
            })
        })?;
        Ok(Some(filters))
    }

    /// The error says why these rules cannot carry out `fault`.
    pub(super) fn admit(&self, fault: &ScheduledFault) -> Result<(), String> {
        let ids: Vec<String> = self.places.iter().map(|place| place.node.clone()).collect();
        let alike = told_apart(fault, &ids, |one, other| are_alike(&self.places, one, other));
        if let Some((one, other)) = alike.filter(|_| is_on_links(fault)) {
            let (one, other) = (&ids[one], &ids[other]);
            let why = format!(
                "{one} and {other} have one address, so their packets cannot be told apart. Give each a host of its own, or use \
                 only partitions that name both on the same side"
            );
            return Err(refuse(fault, why));
        }
        if Impact::of(fault.f) == Some(Impact::DelaysMessages) && !self.has_queues {
            return Err(refuse(
                fault,
                "the hosts need `tc` and netem for it (`harness manual ssh-hosts`)".to_owned(),
            ));
        }
        self.has_loss.fetch_or(Impact::of(fault.f) == Some(Impact::LosesDatagrams), Ordering::Relaxed);
        Ok(())
    }

    fn link(&self, from: &str, to: &str) -> Option<Way> {
        let find = |node: &str| self.places.iter().position(|place| place.node == node);
        find(from).zip(find(to)).filter(|(from, to)| from != to)
    }

    fn rules(&self, state: &State, at: usize) -> Rules {
        let policy = |from, to| state.wanted.get(&(from, to)).copied().unwrap_or_default();
        let peer = |peer: usize| Peer {
            addresses: addresses(&self.places, peer, at),
            ports: state.ports[peer].clone(),
            is_cut: policy(peer, at).cut,
            loss: policy(peer, at).datagram_faults.drop,
            delay: policy(at, peer).delay,
            jitter: policy(at, peer).jitter,
        };
        Rules {
            ports: state.ports[at].clone(),
            peers: (0..self.places.len()).filter(|it| *it != at).map(peer).collect(),
        }
    }

    /// Takes effect with [`Self::apply`].
    pub fn set(&self, from: &str, to: &str, policy: LinkPolicy) {
        self.state.lock().wanted.extend(self.link(from, to).map(|link| (link, policy)));
    }

    /// Gives all hosts their new rules at once. A host that fails is given up, as the history would no longer be true.
    pub fn apply(&self) {
        let mut state = self.state.lock();
        if state.wanted == state.applied {
            return;
        }
        let ask = |(at, place): (usize, &Place)| {
            place.session.ask::<Vec<u64>>(Call::Impair(self.rules(&state, at)))
        };
        let asked: Vec<_> = self.places.iter().enumerate().map(ask).collect();
        let stalled: Vec<_> =
            self.places.iter().zip(asked).map(|(place, answer)| or_give_up(place, answer.wait())).collect();
        let loses = |policy: &LinkPolicy| policy.cut || policy.datagram_faults.drop > 0.0;
        let losing = |all: &BTreeMap<Way, LinkPolicy>| -> BTreeSet<_> {
            // Acknowledgements take the other direction.
            all.iter()
                .filter(|(_, policy)| loses(policy))
                .flat_map(|(&(from, to), _)| [(from, to), (to, from)])
                .collect()
        };
        self.backoffs.note(&losing(&state.applied), losing(&state.wanted), &stalled);
        (state.applied, state.counted) = (state.wanted.clone(), None);
    }

    /// The counters of a link since the start of the run. Each packet counts as a datagram, also one of TCP.
    pub fn totals(&self, from: &str, to: &str) -> LinkTotals {
        let Some((from, to)) = self.link(from, to) else { return LinkTotals::default() };
        let mut state = self.state.lock();
        if state.counted.is_none_or(|counted| counted.elapsed() > COUNTS_LAST) {
            self.look(&mut state);
        }
        let counts =
            |at: usize, of| state.counts[at].get(index_among_peers(of, at)).copied().unwrap_or_default();
        let arrived = counts(to, from);
        LinkTotals {
            delivered_bytes: arrived.passed_bytes,
            lost_connects: arrived.cut_connects,
            delayed_bytes: counts(from, to).delayed_bytes,
            datagrams: DatagramTotals {
                delivered: if self.has_loss.load(Ordering::Relaxed) { arrived.passed_packets } else { 0 },
                cut: arrived.cut_packets,
                dropped: arrived.lost_packets,
                ..DatagramTotals::default()
            },
            ..LinkTotals::default()
        }
    }

    fn look(&self, state: &mut State) {
        let ask = |place: &Place| {
            (
                place.session.ask::<Vec<Counts>>(Call::Count),
                place.session.ask::<Vec<Listener>>(Call::Listeners(place.node.clone())),
            )
        };
        let asked: Vec<_> = self.places.iter().map(ask).collect();
        state.counts.clear();
        for ((place, ports), (counts, listeners)) in self.places.iter().zip(&mut state.ports).zip(asked) {
            state.counts.push(or_give_up(place, counts.wait()));
            let is_way = |it: &Listener| {
                it.is_own && !it.address.ip().is_loopback() && !(it.is_udp && it.address.port() >= EPHEMERAL)
            };
            ports.extend(
                or_give_up(place, listeners.wait()).into_iter().filter(is_way).map(|it| it.address.port()),
            );
        }
        state.counted = Some(Instant::now());
    }

    /// Whether a connection still suffers from a fault that was lifted.
    pub fn is_backing_off(&self) -> bool {
        self.backoffs.is_any()
    }

    pub(super) fn end(&self) {
        self.backoffs.end();
    }
}

fn or_give_up<T: Default>(place: &Place, answer: Result<T, String>) -> T {
    answer.map_err(|why| place.session.give_up(why)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use workload::Overrides;

    #[test]
    fn nodes_with_one_address_can_only_be_cut_off_together() {
        let refused = |fault: &str| {
            let sets = vec![format!("fault=[{{ at = \"1s\", for = \"1s\", {fault} }}]")];
            let overrides = Overrides { sets, ..Overrides::default() };
            let workload =
                workload::Workload::load(std::path::Path::new("workloads/quorum/partition.toml"), &overrides)
                    .unwrap();
            told_apart(&workload.faults[0], &workload.roster, |one, other| (one, other) == (1, 2)).is_some()
        };
        assert!(!refused(r#"partition = [["n1"], ["n2", "n3"]]"#));
        assert!(!refused(r#"partition = { from = "n1", to = ["n2", "n3"] }"#));
        assert!(refused(r#"partition = [["n1", "n2"], ["n3"]]"#));
        assert!(refused(r#"partition = [["n1"], ["n2"], ["n3"]]"#));
        assert!(refused(r#"partition = { from = "n1", to = ["n2"] }"#));
        assert!(refused(r#"partition = { isolate = "leader" }"#));
        assert!(refused(r#"delay = { to = "n1", by = "1s" }"#));
    }
}
