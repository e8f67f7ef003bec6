//! Writes into folders that are the user's too.
//!
//! No command replaces or deletes a file that it did not write, or that was changed since, unless the user named that very
//! file. A run gets a new folder, in which it writes as it likes. Every other file whose name the harness chooses is written
//! through [`OwnFiles`], or with a function of [`mod@file`] that replaces nothing.

pub mod disk;
pub mod file;
pub mod journal;
mod own_files;

pub use own_files::OwnFiles;

#[cfg(test)]
mod tests;
