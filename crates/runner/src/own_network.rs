//! Gives a run its own network. Students' nodes often have hard-coded ports, so two of them can run
//! concurrently only if each run has its own loopback device.
//!
//! A network namespace (network_namespaces(7)) provides that, and nothing else: nodes can reach neither the outside nor
//! other runs. Unprivileged users can create one together with a user namespace, if the kernel allows it.

use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

/// Whether runs can have their own networks here. Tested, as it depends on the kernel's configuration, the
/// distribution and the container.
pub fn is_available() -> io::Result<bool> {
    let mut command = Command::new(std::env::current_exe()?);
    command.arg("--version").stdout(std::process::Stdio::null()).stderr(std::process::Stdio::null());
    enter(&mut command);
    match command.status() {
        Ok(status) if status.success() => Ok(true),
        Ok(status) => Err(io::Error::other(format!("the process that tests it ended with {status}"))),
        Err(error) if cluster::sandbox::is_refusal(&error) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Starts the process in a network of its own. It fails to start where that is not [available](is_available).
pub fn enter(command: &mut Command) {
    // SAFETY: only system calls are made between fork and exec, and the only allocations are those of
    // `format!` for the id maps, which glibc and musl allow after a fork.
    unsafe {
        command.pre_exec(network::machine::leave);
    }
}
