//! A network namespace for a whole run (network_namespaces(7)). Nodes with hard-coded ports do not conflict
//! with other runs, and cannot reach the outside.
//!
//! The harness itself enters the namespace, as its clients and links must reach the nodes. It remains the
//! same process, with the same user, so signals and files work as usual.

/// Moves this process to a new network namespace with only a loopback device. Without privileges this also
/// creates a user namespace, which keeps the user's id. Must be called while the process is single-threaded.
/// `false`: there was no network besides loopback already.
pub fn enter() -> std::io::Result<bool> {
    if super::linux::only_loopback() {
        return Ok(false);
    }
    network::machine::leave().map(|()| true)
}
