//! `harness check`, `convert`, `report`, `trace` and `explain` as commands. The checks themselves are tested in their crate.

#[path = "../../crates/checks/tests/checks/build/mod.rs"]
#[expect(dead_code, reason = "commands need few kinds of history")]
mod build;
#[path = "../common/mod.rs"]
#[expect(dead_code, unused_imports, reason = "these tests need no other program")]
mod common;
#[path = "../../crates/checks/tests/checks/events.rs"]
mod events;
#[path = "../../crates/checks/tests/checks/tiers.rs"]
#[expect(dead_code, reason = "nothing is simulated here")]
mod tiers;

mod cli;
mod convert;
mod corpus;
mod explain;
mod foreign;
mod foreign_forms;
mod foreign_limits;
mod foreign_maelstrom;
mod foreign_meanings;
mod foreign_pages;
mod foreign_shapes;
mod foreign_spellings;
mod isolation;
mod trace;
