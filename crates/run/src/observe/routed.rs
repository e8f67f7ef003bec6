//! Nodes that speak Maelstrom's protocol: their slips, which end a run, and what is said of their messages in the end.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::OnceCell;

use crate::folder::Folder;
use clients::client::maelstrom::RoutedNodes;
use clients::traffic::TrafficLog;
use cluster::Cluster;
use histories::history::routed::{Goals, Routed};
use network::Network;
use network::router::{Journal, Slip};
use reports::results::Failure;
use workload::MaelstromSpec;

/// How many of a node's last log lines a slip shows.
const LOG_LINES: usize = 5;
/// How long a node may take to write out its buffer once its input is closed.
const FLUSHED_WITHIN: Duration = Duration::from_secs(1);
const POLL: Duration = Duration::from_millis(10);

pub struct Routing {
    pub nodes: Arc<RoutedNodes>,
    /// Set when all nodes are up for the first time.
    pub(crate) all_up: OnceCell<()>,
    goals: Goals,
    cuts_links: bool,
}

impl Routing {
    /// `None`: the nodes speak another protocol. `epoch`: the start of the history.
    pub(crate) fn new(
        spec: Option<&MaelstromSpec>,
        ids: &[String],
        cuts_links: bool,
        network: &Network,
        folder: &Folder,
        epoch: Instant,
    ) -> std::io::Result<Option<Self>> {
        let Some((spec, router)) = spec.zip(network.router()) else {
            return Ok(None);
        };
        if !spec.log.is_empty() {
            router.record_in(Journal::create(&folder.journal(), &spec.log, epoch)?);
        }
        Ok(Some(Self {
            nodes: RoutedNodes::new(router, ids, spec.dialect, spec.topology, spec.zero_is_null),
            all_up: OnceCell::new(),
            goals: spec.goals,
            cuts_links,
        }))
    }

    fn place(&self, node: &str) -> usize {
        self.nodes.ids.iter().position(|id| id == node).unwrap_or_default()
    }

    /// Starts `node` with the router at its standard input and output, and returns its pid.
    pub(crate) fn start(&self, cluster: &Cluster, node: &str) -> Result<u32, String> {
        let (input, output) = cluster.start_piped(node).map_err(|error| error.to_string())?;
        self.nodes
            .router
            .attach(self.place(node), input, output)
            .map_err(|error| format!("{node}: {error}"))?;
        Ok(cluster.pid(node).unwrap_or_default())
    }

    pub(crate) fn has_slipped(&self) -> bool {
        self.nodes.router.slip().is_some()
    }

    /// The slip that explains the run, if there is one. Nothing may be asked of the nodes afterwards.
    pub fn conclude(&self, cluster: &Cluster) -> Option<Failure> {
        let slip = self.nodes.router.slip();
        let Slip { node, what, is_of_limit } = self.unflushed(cluster).or(slip)?;
        let id = &self.nodes.ids[node];
        let (what, log) = (format!("{id} {what}"), cluster.log_tail(id, LOG_LINES));
        Some(Failure { what, node: Some(id.clone()), log, slip: !is_of_limit, ..Failure::default() })
    }

    /// Closes the input of a node that waits for more although it has left most requests unanswered. A program then ends, and
    /// writes out what is in its buffer.
    fn unflushed(&self, cluster: &Cluster) -> Option<Slip> {
        let RoutedNodes { router, ids, .. } = &*self.nodes;
        let is_suspect = |node: &usize| {
            let (conduct, id) = (router.conduct(*node), &ids[*node]);
            conduct.timeouts > conduct.answered.saturating_sub(2)
                && conduct.late_replies == 0
                && cluster.is_idle(id, 2 * FLUSHED_WITHIN)
        };
        let node = (0..ids.len()).find(is_suspect)?;
        router.detach(node);
        let closed = Instant::now();
        while router.conduct(node).late_replies == 0 {
            (closed.elapsed() < FLUSHED_WITHIN).then(|| std::thread::sleep(POLL))?;
        }
        let what = "printed its replies only when its input was closed: it must flush its standard output after each message, \
                    in Python with `print(…, flush=True)`";
        Some(Slip { node, what: what.to_owned(), is_of_limit: false })
    }

    /// Records the counts, and returns notes for the report.
    pub(crate) fn end(&self, traffic: &TrafficLog) -> Vec<String> {
        let totals = self.nodes.router.totals();
        let (of_servers, of_clients, late_p99_us) =
            (totals.of_servers, totals.of_clients, totals.late_p99_us);
        traffic.routed(
            &Routed { of_servers, of_clients, late_p99_us, goals: self.goals },
            totals.to_services > 0,
        );
        let forged = (totals.forged > 0 && self.cuts_links).then(|| {
            format!(
                "nodes sent each other {} messages with another's `src`. Faults affect these as all others; in Maelstrom, those with a \
                 client's pass every partition",
                totals.forged
            )
        });
        totals.remarks.into_iter().chain(forged).collect()
    }
}
