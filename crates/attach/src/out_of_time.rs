//! What an attempt reports when its time runs out.

use super::outcome::Stop;
use super::search::OperationTable;
use super::{Obstacle, Running};
use clients::client::Transport;

impl Running {
    /// `tried`, unless time ran out: skipped requests prove nothing.
    pub(super) fn if_in_time<T>(&self, tried: Result<T, Stop>) -> Result<T, Stop> {
        match self.limit.is_over.get() {
            true => Err(Stop::Trouble(Obstacle::new(ENDED).help(LONGER))),
            false => tried,
        }
    }

    /// Adds the search result `found` to `obstacle`. An incomplete search is reported first.
    pub(super) fn after_search(&self, mut obstacle: Obstacle, found: String) -> Obstacle {
        let is_asked_so = self.shared.targets.protocol().transport() == Transport::Grpc;
        if self.speaks_http2.get() && !self.speaks_http.get() && !is_asked_so {
            obstacle.what = format!(
                "{} speaks HTTP/2, as a gRPC server does, but its operations were not found",
                self.nodes[0]
            );
            obstacle.help.clear();
        }
        if !self.is_search_over() {
            return obstacle.help(found);
        }
        let help = [vec![LONGER.to_owned(), obstacle.what, found], obstacle.help].concat();
        Obstacle { what: ENDED.to_owned(), node: None, help, ..obstacle }
    }

    /// The partial search result; `None`: time did not run out.
    pub(super) fn found_so_far(&self, write: &OperationTable, read: &OperationTable) -> Option<String> {
        let found =
            || format!("`{}` writes and `{}` reads, as far as was tried.", write.request(), read.request());
        self.limit.is_over.get().then(found)
    }
}

const ENDED: &str = "The time was over before everything was tried";

const LONGER: &str = "`--within SECONDS` gives it longer.";
