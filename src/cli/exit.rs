//! How a command ends.

use std::error::Error;
use std::path::Path;

use output::disk;
use reports::verdict::{EXIT_BROKEN, EXIT_USAGE};

/// An exit code; with a sentence, if that is yet to be printed as an error.
pub type Exit = Result<u8, (u8, String)>;

pub fn usage(why: impl ToString) -> (u8, String) {
    (EXIT_USAGE, why.to_string())
}

pub fn broken(why: impl ToString) -> (u8, String) {
    (EXIT_BROKEN, why.to_string())
}

/// Bad usage, unless the disk of `folder` is full.
pub fn refused(folder: &Path, why: String) -> (u8, String) {
    disk::full(folder).map_or(usage(why), broken)
}

/// Bad usage, unless `error` says that a disk is full.
pub fn failed(error: impl Error + 'static) -> (u8, String) {
    if disk::is_full(&error) { broken(error) } else { usage(error) }
}
