//! Starting the system, and waiting until the load can begin.

pub mod at;
pub mod client_ports;
pub mod client_programs;
pub(crate) mod earlier_data;
pub(crate) mod elect;
pub(crate) mod first_messages;
pub(crate) mod hooks;
pub(crate) mod introduce;
pub(crate) mod job_start;
pub(crate) mod jobs;
mod kept;
pub mod launch;
pub mod libraries;
pub(crate) mod readiness;
pub mod setup_steps;
pub mod started;
pub mod supervisor;
pub(crate) mod unready;
