//! Tests that need a second process. It is this binary, running only the same test, which asks [`order`] for its part.

use std::ffi::OsStr;
use std::process::Command;

const ORDER: &str = "HARNESS_TEST_ORDER";

/// What the first process passed to [`command`]; `None` in the first process.
pub fn order() -> Option<String> {
    std::env::var(ORDER).ok()
}

/// The command that runs the calling test in a second process.
pub fn command(order: impl AsRef<OsStr>) -> Command {
    // The test runner names each thread after its test.
    let test = std::thread::current().name().unwrap().to_owned();
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args([&test, "--exact", "--include-ignored", "--nocapture"]).env(ORDER, order);
    command
}

/// Runs `test` in a process without other tests: for one that measures its process, or needs a closed socket to be gone at once
/// (see [`crate::ports::wait_until_closed`]).
pub fn alone(test: impl FnOnce()) {
    if order().is_some() {
        test();
    } else {
        let output = command("alone").output().unwrap();
        let [out, err] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
        assert!(output.status.success() && out.contains(" 1 passed"), "{out}{err}");
    }
}
