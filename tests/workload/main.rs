//! Workload files and rubrics in the commands, runs and gradings that use them.

mod built_in;
mod plan;
mod provision;
mod rubric;
mod shipped;
mod stored;
#[path = "../common/workloads.rs"]
mod workloads;

use workloads::{BASE, Validator, edited, parse, shipped};
