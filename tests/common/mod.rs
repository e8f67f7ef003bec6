//! What the tests of real processes share.

mod required;

use std::sync::LazyLock;

pub use required::require;

/// The binary under test: the one that `HARNESS_BINARY` names, as in the slow tier, or else the one that Cargo has built.
pub fn harness() -> &'static str {
    static BINARY: LazyLock<String> = LazyLock::new(|| {
        std::env::var("HARNESS_BINARY").unwrap_or_else(|_| env!("CARGO_BIN_EXE_harness").to_owned())
    });
    &BINARY
}
