//! Container images as folders of files, and Compose files as plain values.
//!
//! podman or Docker builds, pulls and saves an image, and Compose reads its own files. None of them runs a node: the
//! harness does that in the unpacked files, so that every fault reaches it.
//!
//! This crate is internal to the harness: its items may change in any version.

// `println!` panics if the reader has closed the pipe.
#![cfg_attr(not(test), deny(clippy::print_stdout))]

pub mod archive;
mod cache;
pub mod compose;
mod context;
pub mod engine;
mod error;
mod image;
mod source;
mod tool;
mod users;

pub use cache::{PINS_VARIABLE, needs_a_pull, obtain, pins};
pub use context::bases;
pub use error::Error;
pub use image::{Config, Healthcheck, Image, inside, is_windows_script};
pub use source::{Build, Source};
pub use users::User;
