//! What the threads of a run tell the one that talks to its director.

use std::sync::mpsc::Sender;
use std::time::Instant;

use tokio::sync::mpsc::UnboundedSender;

use clients::load::{Completed, Order};
use histories::history::machine::MachineEvidence;
use histories::history::nemesis::FaultChange;

#[derive(Debug)]
pub(crate) enum Input {
    /// How the operation of a client has ended and when, or why its order cannot be carried out.
    Operation(u32, Result<Completed, String>, Instant),
    /// A fault of this kind has begun or ended.
    Fault(String, Box<FaultChange>),
    /// A command has ended.
    Command(MachineEvidence),
    Ready(String),
    Exited {
        node: String,
        expected: bool,
    },
    /// The times of faults count from here.
    Epoch(Instant),
    /// No more orders are carried out. The sender is dropped when that holds.
    Close(Sender<()>),
    /// Orders are carried out again, by these clients. The sender is dropped when none is under way.
    Healed(Vec<UnboundedSender<Order>>, Sender<()>),
    End,
}
