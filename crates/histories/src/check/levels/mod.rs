//! Consistency levels below linearizability, for registers whose values identify their writes.
//!
//! Each implies the next: linearizable, sequential ([`SEQUENTIAL`]), causally convergent ([`CAUSAL_CONVERGENCE`]), and
//! both causal ([`CAUSAL`]) and each of the four session guarantees ([`READ_YOUR_WRITES`], [`MONOTONIC_READS`],
//! [`MONOTONIC_WRITES`], [`WRITES_FOLLOW_READS`]). [`EVENTUAL`] is implied only by linearizability. [`REGULAR`] and [`SAFE`]
//! registers restrict single reads: linearizable implies regular, which implies safe. Each module documents its definition with source, complexity and soundness.

mod causal;
mod clocks;
mod cpu_timer;
mod eventual;
mod graph;
mod guarantees;
mod guess;
mod minimal;
mod patterns;
mod registers;
mod regular;
mod saturate;
mod search;
mod sequential;
mod versions;

pub use causal::{CAUSAL, CAUSAL_CONVERGENCE};
pub use eventual::EVENTUAL;
pub use guarantees::{
    Arranged, MONOTONIC_READS, MONOTONIC_WRITES, READ_YOUR_WRITES, WRITES_FOLLOW_READS, first_violation,
};
pub use regular::{REGULAR, SAFE};
pub use sequential::SEQUENTIAL;
