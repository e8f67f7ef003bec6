//! What faults ask of a node's tracer, which runs on the node's machine.

use std::fmt::Debug;

use serde::{Deserialize, Serialize};
use tracer::{Counts, Disk, Loss, Skew, Tracer};

/// Each is a method of [`Tracer`].
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Change {
    Checkpoint,
    StallSyncs,
    ReleaseSyncs,
    SetDisk(Disk),
    SetClock(Skew),
}

/// Each method returns when it has taken effect.
pub trait Tracing: Debug + Send + Sync {
    fn change(&self, change: Change);
    fn counts(&self) -> Counts;
    fn lose_power(&self, torn: Option<u64>) -> Result<Loss, String>;
}

impl Tracing for Tracer {
    fn change(&self, change: Change) {
        match change {
            Change::Checkpoint => self.checkpoint(),
            Change::StallSyncs => self.stall_syncs(),
            Change::ReleaseSyncs => self.release_syncs(),
            Change::SetDisk(disk) => self.set_disk(disk),
            Change::SetClock(skew) => self.set_clock(skew),
        }
    }

    fn counts(&self) -> Counts {
        Tracer::counts(self)
    }

    fn lose_power(&self, torn: Option<u64>) -> Result<Loss, String> {
        Tracer::lose_power(self, torn).map_err(|error| error.to_string())
    }
}
