//! Decoding TOML with the position of every mistake.
//!
//! serde loses spans at internally tagged, flattened and untagged enums. So a document is a tree of [`Node`]s, each
//! with its [`Origin`] (a range of the file, or of a flag such as `--set`). Tables are declared with [`keys!`], and
//! decoded through [`Section`] and [`Field`], which collect all [`Problem`]s instead of stopping at the first.
//!
//! Where a file of `workloads/` is missing, a [built-in](built_in) one is read instead.
//!
//! This crate is internal to the harness: its items may change in any version.

pub mod built_in;
mod depth;
mod keys;
mod node;
mod problem;
mod read;
mod reader;
mod set;
mod text;
pub mod types;
pub mod units;
mod words;

pub use keys::{Holds, Keys};
pub use node::{Entry, Node, Origin, Source, Table, Val};
pub use problem::{Problem, Problems};
pub use read::{MAX_FILE_BYTES, parse, read, read_as};
pub use reader::{Field, Key, Section, Sink, document_schema, key, table_schema};
pub use set::{set, split_assignment, unset};
pub use text::decode_text;
pub use words::{did_you_mean, list, nearest};
