//! `harness crash`: tries the crash points of a storage engine systematically.
//!
//! One run of the load is recorded. Each `state` is built from that record, recovered by the real program, and judged as the end of
//! a run whose history stops at the crash point. A recovery is recorded too, which gives the states of a second crash. `frontier`
//! decides what comes next, each `worker` carries it out, `finding` makes a failed state small, `control` makes sure that
//! the harness is not its cause, and `repeat` writes it down. With `commands`, a command takes the place of the load, and another
//! that of the recovery and the checks.

mod calls;
mod cluster;
mod commands;
mod control;
mod engine;
mod finding;
mod frontier;
mod journal;
mod life;
mod places;
mod prefix;
mod program;
mod progress;
mod repeat;
mod script;
mod shell;
mod state;
mod subject;
mod summary;
mod symptom;
mod tester;
mod transcript;
mod worker;

pub use cluster::{WholeRuns, whole_runs};
pub use commands::Commands;
pub use engine::search;
pub use progress::Options;
pub use subject::Subject;
pub use summary::Summary;
