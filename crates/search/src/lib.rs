//! Learns about a violation by experiment: runs variants of a workload, and compares what they find.

pub mod crash;
pub mod hunt;
pub mod kind;
pub mod paths;
pub mod saved;
pub mod shrink;
pub mod source;
pub mod trial;
