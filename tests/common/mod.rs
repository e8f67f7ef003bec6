//! What the tests of real processes share.

use std::path::{Path, PathBuf};
use std::sync::LazyLock;

/// The binary under test: the one that `HARNESS_BINARY` names, as in the slow tier, or else the one that Cargo has built.
pub fn harness() -> &'static str {
    static BINARY: LazyLock<String> = LazyLock::new(|| {
        std::env::var("HARNESS_BINARY").unwrap_or_else(|_| env!("CARGO_BIN_EXE_harness").to_owned())
    });
    &BINARY
}

/// The path of a program that a test of the slow tier needs. The test fails if the program is not on the `PATH`.
#[track_caller]
pub fn require(program: &str) -> PathBuf {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let found =
        std::env::split_paths(&path).map(|folder| folder.join(program)).find(|file| Path::is_file(file));
    found.unwrap_or_else(|| panic!("this test needs `{program}` on the PATH; `.ci/install` installs it"))
}
