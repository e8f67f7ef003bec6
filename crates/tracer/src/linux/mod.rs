//! The tracer itself.

mod bell;
mod clock;
mod disk;
mod entrance;
mod filter;
mod handle;
mod probe;
mod supervisor;
mod system;
mod tracee;

pub use entrance::enter;
pub use handle::Tracer;
pub use probe::probe;

/// The means of tracing, which the simulator uses too.
pub mod ptrace {
    pub use super::clock::{MONOTONIC_CLOCKS, WALL_CLOCKS, vdso_functions};
    pub use super::tracee::{Answer, Call, Tid};
}
