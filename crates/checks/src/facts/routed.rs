//! Figures of nodes whose messages the harness routes.

use histories::history::History;

/// The workload of Maelstrom, and its operation, that has words of its own.
pub const BROADCAST: &str = "broadcast";

/// The operations as Maelstrom counts them: final reads are among them, and a commit is a part of the poll before it.
pub fn operations(history: &History) -> u64 {
    history.ops.iter().filter(|op| op.is_load() && &*op.f != "commit").count() as u64
}
