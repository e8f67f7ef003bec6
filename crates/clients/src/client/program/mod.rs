//! Client programs: the user's own driver, behind lines of JSON on standard input and output (`docs/guides/client-programs.md`).
//!
//! | event | outcome | the process |
//! |---|---|---|
//! | it is still starting, so the request is not sent | `fail` | goes on |
//! | no answer in time | `info`; `fail` if the operation changes nothing | is restarted |
//! | it ends | the same | is restarted |
//! | it was restarted since the client's last operation, so the request is not sent | `fail` | goes on |
//! | it breaks the protocol | the same, and the run ends: see [`Mistake`] | is ended |
//!
//! A node may also read these lines by itself: see [`Library`].

mod client;
mod conduct;
mod description;
mod elsewhere;
mod launcher;
mod library;
mod life;
mod mixed;
mod performer;
mod processes;
mod refusals;
mod stream;
mod words;

pub(super) use client::ProgramClient;
pub use conduct::Mistake;
pub use launcher::{Ended, Launcher};
pub use library::{JSON_LINES, Library};
pub use performer::Performer;
pub use processes::{ProgramSettings, Programs};
pub use words::NodeAddress;
