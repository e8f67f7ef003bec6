//! What is left of a cut after it was lifted.
//!
//! TCP doubles its timeout with each loss (RFC 6298), so a connection stays silent for up to as long again as it was cut. No node
//! can help that. The history has this time as a fault of its own, `backoff`, which delays messages: a check then neither demands
//! that the nodes talk, nor concludes that they cannot.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::survey::Place;
use cluster::remote::protocol::Call;
use histories::history::nemesis::{Edge, Event, Evidence, FaultChange, Link, LinkTotals, Links};
use histories::history::recorder::Recorder;

const KIND: &str = "backoff";
const LABEL: &str = "TCP backs off after lost packets";
const POLL: Duration = Duration::from_millis(100);
/// Linux's longest timeout is 120 s. What is stalled after that has another reason.
const LONGEST: Duration = Duration::from_secs(130);

/// Sender and receiver.
pub(super) type Way = (usize, usize);

/// The index of the node `of` among the peers of the node `at`.
pub(super) fn index_among_peers(of: usize, at: usize) -> usize {
    of - usize::from(of > at)
}

/// `stalled`: the bytes of each host to each of its peers.
fn bytes(stalled: &[Vec<u64>], (from, to): Way) -> u64 {
    stalled.get(from).and_then(|host| host.get(index_among_peers(to, from))).copied().unwrap_or_default()
}

pub(super) struct Backoffs(Arc<Shared>);

struct Shared {
    places: Vec<Place>,
    recorder: Arc<Recorder>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    next_id: u64,
    /// The ways on which a fault loses packets now. Its end begins another backoff.
    losing: BTreeSet<Way>,
    watchers: Vec<JoinHandle<()>>,
    is_over: bool,
}

impl Backoffs {
    /// `first_id`: a number that no fault of the workload has, nor any greater one.
    pub fn new(places: &[Place], recorder: &Arc<Recorder>, first_id: u64) -> Self {
        let state = Mutex::new(State { next_id: first_id, ..State::default() });
        Self(Arc::new(Shared { places: places.to_vec(), recorder: Arc::clone(recorder), state }))
    }

    /// Notes on which ways packets were lost `before` a change, and are `now`. It is recorded before the end of the fault is.
    pub fn note(&self, before: &BTreeSet<Way>, now: BTreeSet<Way>, stalled: &[Vec<u64>]) {
        let ways = before.difference(&now).map(|way| (*way, bytes(stalled, *way)));
        let ways: BTreeMap<Way, u64> = ways.filter(|(_, bytes)| *bytes > 0).collect();
        let mut state = self.0.state.lock();
        state.losing = now;
        if ways.is_empty() {
            return;
        }
        let (id, shared) = (state.next_id, Arc::clone(&self.0));
        state.next_id += 1;
        shared.record(id, Edge::Begin, &ways);
        state.watchers.push(std::thread::spawn(move || {
            shared.wait(ways.keys().copied().collect());
            shared.record(id, Edge::End, &ways);
        }));
    }

    pub fn is_any(&self) -> bool {
        self.0.state.lock().watchers.iter().any(|watcher| !watcher.is_finished())
    }

    pub fn end(&self) {
        let mut state = self.0.state.lock();
        state.is_over = true;
        let watchers = std::mem::take(&mut state.watchers);
        drop(state);
        // A panic of a thread has been printed already.
        watchers.into_iter().for_each(|watcher| drop(watcher.join()));
    }
}

impl Shared {
    fn wait(&self, mut ways: Vec<Way>) {
        let began = Instant::now();
        while !ways.is_empty() && began.elapsed() < LONGEST && !self.state.lock().is_over {
            std::thread::sleep(POLL);
            let asked: Vec<_> =
                self.places.iter().map(|place| place.session.ask::<Vec<u64>>(Call::Stalled)).collect();
            let stalled: Vec<_> = asked.into_iter().map(|answer| answer.wait().unwrap_or_default()).collect();
            let state = self.state.lock();
            ways.retain(|way| bytes(&stalled, *way) > 0 && !state.losing.contains(way));
        }
    }

    fn record(&self, id: u64, edge: Edge, ways: &BTreeMap<Way, u64>) {
        let counted = ways.iter().map(|(&(from, to), &delayed_bytes)| {
            let link = Link { from: self.places[from].node.clone(), to: self.places[to].node.clone() };
            (link, LinkTotals { delayed_bytes, ..LinkTotals::default() })
        });
        let (links, took_effect) = match edge {
            Edge::Begin => (Links::Named(counted.map(|(link, _)| link).collect()), None),
            Edge::End => (Links::Counted(counted.collect()), Some(true)),
        };
        let evidence = Evidence { links, ..Evidence::default() };
        let change = FaultChange {
            fault: id,
            edge,
            target: Vec::new(),
            label: LABEL.to_owned(),
            took_effect,
            evidence,
        };
        self.recorder.nemesis(None, &Event::Fault { f: KIND.to_owned(), value: Box::new(change) });
    }
}
