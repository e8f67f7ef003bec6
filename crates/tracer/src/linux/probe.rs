//! Finds out whether this machine can trace, by trying.

use std::fs;
use std::io::{self, Read as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

use super::disk::can_resolve_paths;
use super::entrance::enter;
use super::handle::Tracer;
use crate::settings::Traced;

const SHELL: &str = "/bin/sh";

/// Traces a child.
///
/// # Errors
/// A sentence for the user: why this machine cannot, and how to allow it.
pub fn probe(what: Traced) -> Result<(), String> {
    if !fs::read_link("/proc/self").is_ok_and(|own| own == Path::new(&std::process::id().to_string())) {
        return Err("tracing a node needs /proc, mounted for the pid namespace of the harness".to_owned());
    }
    if what.has_files() {
        can_resolve_paths().map_err(|error| {
            format!("tracing a node's disk needs openat2 of Linux 5.6, which fails here: {error}")
        })?;
    }
    fs::metadata(SHELL).map_err(|error| format!("tracing is tried on {SHELL}, which is missing: {error}"))?;
    let tracer = Tracer::start("probe", what, Vec::new())
        .map_err(|error| format!("a tracer cannot be started: {error}"))?;
    let entrance = tracer.entrance().map_err(|error| format!("a tracer cannot be started: {error}"))?;
    let mut command = Command::new(SHELL);
    command.args(["-c", "echo; read line"]).env_clear().process_group(0);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
    // SAFETY: `enter` makes only system calls.
    unsafe { command.pre_exec(move || enter(entrance.as_raw_fd(), what)) };
    // The tracer kills and reaps it.
    let mut child = command.spawn().map_err(|error| refusal(&error))?;
    if child.stdout.take().is_none_or(|mut output| output.read_exact(&mut [0]).is_err()) {
        return Err(format!("{SHELL} ends at once when it is traced, so this kernel cannot trace nodes"));
    }
    tracer
        .last_escape()
        .map_or(Ok(()), |reason| Err(format!("a node's clock cannot be controlled: {reason}")))
}

fn refusal(error: &io::Error) -> String {
    let scope = fs::read_to_string("/proc/sys/kernel/yama/ptrace_scope").unwrap_or_default();
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let is_traced =
        status.lines().any(|line| line.strip_prefix("TracerPid:").is_some_and(|pid| pid.trim() != "0"));
    let advice = match scope.trim() {
        _ if is_traced => "the harness is itself traced, so run it without a debugger or strace",
        "2" => "allow it with `sysctl kernel.yama.ptrace_scope=1`",
        "3" => "kernel.yama.ptrace_scope is 3, so set it to 1 in /etc/sysctl.d and start the machine again",
        _ => "allow ptrace and seccomp, in a container with `--cap-add SYS_PTRACE`",
    };
    format!("this machine does not let the harness trace a process ({error}): {advice}")
}
