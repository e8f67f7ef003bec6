//! The simulator for Linux on x86-64. Each file adds one kind of work to the [`state::Simulation`].

mod calls;
mod clock;
mod files;
mod futex;
mod launch;
mod lives;
mod nested;
mod polls;
mod schedule;
mod scheduler;
mod sockets;
mod state;
mod stops;
mod terminals;
mod timers;
mod transfers;

pub(crate) use launch::serve;
