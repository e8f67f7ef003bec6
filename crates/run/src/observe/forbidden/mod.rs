//! Searches the nodes' output and their log files for the lines that `forbid-in-log` forbids.

mod files;
mod finder;
mod logs;
mod output;
mod reader;
mod symlinks;

pub(crate) use files::LogFiles;
pub(crate) use output::watch_output;
