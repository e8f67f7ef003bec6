//! How a command ends.

use reports::verdict::{EXIT_BROKEN, EXIT_USAGE};

/// An exit code; with a sentence, if that is yet to be printed as an error.
pub type Exit = Result<u8, (u8, String)>;

pub fn usage(why: impl ToString) -> (u8, String) {
    (EXIT_USAGE, why.to_string())
}

pub fn broken(why: impl ToString) -> (u8, String) {
    (EXIT_BROKEN, why.to_string())
}
