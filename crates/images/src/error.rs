//! The error of all in this crate.

use std::fmt;

/// Why an image or a Compose file cannot be had.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    pub what: String,
    /// A remedy, or the last lines of the tool that failed.
    pub help: Option<String>,
}

impl Error {
    pub fn new(what: impl Into<String>) -> Self {
        Self { what: what.into(), help: None }
    }

    pub fn with_help(what: impl Into<String>, help: impl Into<String>) -> Self {
        Self { what: what.into(), help: Some(help.into()) }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.what)?;
        self.help.iter().try_for_each(|help| write!(f, "; {help}"))
    }
}

impl std::error::Error for Error {}
