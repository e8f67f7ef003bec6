//! The simulator itself. Most files add one kind of work to the [`state::Simulation`].

mod calls;
mod clock;
mod connects;
mod detours;
mod files;
mod futex;
mod launch;
mod lingering;
mod lives;
mod nested;
mod objects;
mod pipes;
mod polling;
mod polls;
mod schedule;
mod scheduler;
mod signals;
mod silences;
mod sockets;
mod state;
mod stops;
mod terminals;
mod timers;
mod transfers;

pub(crate) use launch::serve;
