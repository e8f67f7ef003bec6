//! Isolation levels of transactions over lists and registers.
//!
//! ```text
//! strict-serializable ─► strong-session-serializable ─► serializable ─┬► snapshot-isolation ─► read-atomic ─┐
//!                                                                     └► repeatable-read ───────────────────┤
//!                                                                     read-uncommitted ◄─ read-committed ◄──┘
//!
//! strict-serializable ─► strong-snapshot-isolation ─┬► strong-session-snapshot-isolation ─► snapshot-isolation
//!                      strong-session-serializable ─┘
//! ```
//!
//! The definitions are Adya's (1999), and the inference of dependencies from what clients saw is that of Elle (Kingsbury and
//! Alvaro 2020). Each value is written to a key once, so a read shows who wrote it, and a list also shows the order of its
//! versions. There are no predicates.
//!
//! **Soundness.** Each edge of the graph holds in every execution at the level that could have given the history, so a cycle
//! excludes them all. **Completeness.** Where no read shows the order of versions, a search finds one, proves that there is
//! none, or runs out of its budget; the verdict is then `unknown`. **Cost.** All else takes about linear time. Lists need the
//! search only under snapshot isolation, for the appends that nobody read.
//!
//! ```
//! use histories::check::isolation::{Level, Options, judge};
//! use histories::check::Verdict;
//! use histories::history::import;
//!
//! let history = "
//!     {:process 0, :type :invoke, :f :txn, :value [[:r :x nil] [:append :y 1]]}
//!     {:process 1, :type :invoke, :f :txn, :value [[:r :y nil] [:append :x 1]]}
//!     {:process 0, :type :ok, :f :txn, :value [[:r :x []] [:append :y 1]]}
//!     {:process 1, :type :ok, :f :txn, :value [[:r :y []] [:append :x 1]]}";
//! let history = import::read_transactions(history.as_bytes(), "skew.edn".as_ref(), Default::default(), None)?;
//! let options = Options::default();
//! assert_eq!(judge(&history, Level::SnapshotIsolation, &options)?.verdict, Verdict::Valid);
//! assert_eq!(judge(&history, Level::Serializable, &options)?.proofs[0].kind, "G2-item");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod ambiguous;
mod checks;
mod dependencies;
mod findings;
pub mod generate;
mod graph;
mod judge;
mod ladder;
mod level;
mod links;
mod lost;
mod observed;
mod options;
mod proof;
mod search;
mod versions;

pub use super::plain::Edge;
pub use checks::{
    READ_ATOMIC, READ_COMMITTED, READ_UNCOMMITTED, REPEATABLE_READ, SERIALIZABLE, SNAPSHOT_ISOLATION,
    STRICT_SERIALIZABLE, STRONG_SESSION_SERIALIZABLE, STRONG_SESSION_SNAPSHOT_ISOLATION,
    STRONG_SNAPSHOT_ISOLATION,
};
pub use judge::{UNORDERED_WRITES, judge};
pub use ladder::ladder;
pub use level::Level;
pub use options::{Assumption, Options};
pub use proof::{MAX_DRAWN, is_cycle, picture};
