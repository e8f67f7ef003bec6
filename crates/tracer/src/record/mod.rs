//! A record of all that a node did to its files, and the states in which a crash could have left them.
//!
//! A power loss in a run can be had once. From a record, the files of any moment can be built, as often as is needed and with any
//! part of what was not synced. `linux/disk/recorder.rs` makes the record, [`Timeline`] has the rules of each
//! [`FileSystem`](crate::FileSystem), and [`Crash`] says what may be lost together at one point.

mod content;
mod crash;
mod evidence;
mod files;
mod kill;
mod patterns;
mod steps;
mod timeline;
mod tree;

pub use content::{Content, Sector};
pub use crash::{Crash, Fate, Lost, Tear};
pub use files::{Attributes, Entry, Files};
pub use patterns::Pattern;
pub use steps::{Effect, Fails, Failure, Kills, Moment, Point, Recording, Scope, Step, Taping};
pub use timeline::{Piece, Timeline};
pub use tree::{Change, Id, Kind, Naming, Tree};

/// What a disk writes whole.
pub const SECTOR: u64 = 512;
/// The size of a page of the cache, and of a block of the disk.
pub const PAGE: u64 = 4096;
