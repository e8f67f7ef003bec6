//! The tracer against real processes. The traced programs are this binary itself: see `programs`.

mod bad_disks;
mod clocks;
mod edges;
mod languages;
mod lives;
mod namespaces;
mod node;
mod oracle;
mod power;
mod programs;
mod real_ext4;
mod records;
mod sqlite;
mod trims;
mod writers;
