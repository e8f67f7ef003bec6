//! End-to-end tests of the binary with real node processes.
//!
//! Most workloads are written by the tests: short and on free ports. Each run has a folder of its own and a mark in its
//! environment, by which processes that outlive it are found. Tests with `#[ignore]` are the slow tier. The others
//! need no other program, no privileges and no namespaces, and pass on a busy machine.

mod all_languages;
mod archive;
mod as_root;
mod assertions;
mod assignments;
mod at;
mod attacks;
mod browser;
mod bundled;
mod checkers;
mod ci_log;
mod clusters;
#[path = "../common/mod.rs"]
mod common;
mod containers;
mod crash;
mod crash_points;
mod datagrams;
mod deliveries;
mod director;
mod docker;
mod downloads;
mod drivers;
mod endings;
mod etcd;
mod files;
mod first_try;
mod grade;
mod guides;
mod hostile;
mod hosts;
mod hunt;
mod jail;
mod joining;
mod kernel;
mod kills;
mod known_bugs;
mod lab;
mod leader;
mod libraries;
mod loads;
mod log_files;
mod machines;
mod maelstrom;
mod matrix;
mod misread;
mod node_data;
mod one_store;
mod programs;
mod python;
mod quorum;
mod recorded;
mod redis;
mod refusals;
mod reticent;
mod secrets;
mod selftest;
mod serve;
mod sets;
mod settle;
mod setup;
mod shrink;
mod side_by_side;
mod simulated;
mod starters;
mod support;
mod systems;
mod test_suites;
mod tutorials;
mod watches;
mod wheels;
