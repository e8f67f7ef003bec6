//! The commands that read workloads, rubrics and stored files.

mod built_in;
mod commands;
mod schemas;
mod stored;
#[path = "../common/workloads.rs"]
#[expect(dead_code, reason = "other tests use the rest")]
mod workloads;

use workloads::{BASE, shipped};
