//! One run, start to end. [`engine`] takes it through [`prepare`], [`start`], [`drive`] beside [`observe`], [`settle`] and [`finish`].

pub mod backend;
pub mod context;
pub mod drive;
pub mod engine;
pub mod finish;
pub mod folder;
pub mod interrupt;
pub mod observe;
pub mod options;
mod phases;
pub mod prepare;
pub mod rig;
pub mod settle;
pub mod simulated;
pub mod start;
pub mod time_limit;
