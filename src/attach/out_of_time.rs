//! What an attempt reports when its time runs out.

use super::outcome::Stop;
use super::search::OperationTable;
use super::{Obstacle, Running};

impl Running {
    /// `tried`, unless time ran out: skipped requests prove nothing.
    pub(super) fn if_in_time<T>(&self, tried: Result<T, Stop>) -> Result<T, Stop> {
        match self.limit.is_over.get() {
            true => Err(Stop::Trouble(Obstacle::new(ENDED).help(LONGER))),
            false => tried,
        }
    }

    /// Adds the search result `found` to `obstacle`. An incomplete search is reported first.
    pub(super) fn after_search(&self, obstacle: Obstacle, found: String) -> Obstacle {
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
