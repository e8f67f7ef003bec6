//! The programs that the slow tier needs.

use std::path::{Path, PathBuf};

/// The path of a program that a test of the slow tier needs. The test fails if the program is not on the `PATH`.
#[track_caller]
pub fn require(program: &str) -> PathBuf {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let found =
        std::env::split_paths(&path).map(|folder| folder.join(program)).find(|file| Path::is_file(file));
    found.unwrap_or_else(|| panic!("this test needs `{program}` on the PATH; `.ci/install` installs it"))
}
