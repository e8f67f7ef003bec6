//! Starts a node's process from the warden.

use std::ffi::OsStr;
use std::io;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};

use nix::sys::signal::{SigHandler, Signal, signal};

use super::guard;
use crate::process::Pid;
use crate::sandbox::Jail;

/// The confinement in which a node's process starts.
pub(super) struct Confinement {
    /// Limits and isolation.
    pub(super) jail: Jail,
    /// Its control group, if one could be created.
    pub(super) group: Option<std::sync::Arc<crate::sandbox::Group>>,
}

/// Starts a process in its own process group. Returns its pid, and the listener of its guard if it has one.
///
/// # Errors
/// The program or working directory does not exist, is not executable …
pub(super) fn spawn(
    argv: &[String],
    env: &[(String, String)],
    cwd: &OsStr,
    stdio: [OwnedFd; 3],
    guarded: bool,
    confinement: Confinement,
    tracer: Option<(OwnedFd, tracer::Traced)>,
) -> io::Result<(Pid, Option<OwnedFd>)> {
    let (program, arguments) =
        argv.split_first().ok_or_else(|| io::Error::new(io::ErrorKind::InvalidInput, "empty command"))?;
    if !std::path::Path::new(cwd).is_dir() {
        let what = format!("its directory {} does not exist", cwd.display());
        return Err(io::Error::new(io::ErrorKind::NotFound, what));
    }
    let [stdin, stdout, stderr] = stdio.map(Stdio::from);
    let mut command = Command::new(program);
    let is_guest = confinement.jail.guest.is_some();
    if is_guest {
        // An image brings its own environment.
        command.env_clear();
    }
    command.args(arguments).envs(env.iter().map(|(name, value)| (name, value))).current_dir(cwd);
    command.stdin(stdin).stdout(stdout).stderr(stderr).process_group(0);
    let handover = if guarded || is_guest { guard::Handover::new() } else { None };
    let inherited = handover.as_ref().map(guard::Handover::child_end);
    let (warden, start) = (nix::unistd::getpid(), std::path::PathBuf::from(cwd));
    // SAFETY: the warden is single-threaded, so the forked child is not restricted to async-signal-safe functions.
    unsafe {
        command.pre_exec(move || {
            for number in 1..32 {
                // Fails for SIGKILL and SIGSTOP, which cannot be ignored anyway.
                if let Ok(which) = Signal::try_from(number) {
                    let _ = signal(which, SigHandler::SigDfl);
                }
            }
            nix::sys::prctl::set_pdeathsig(Signal::SIGKILL)?;
            // The warden may have died before the previous line.
            if nix::unistd::getppid() != warden {
                libc::_exit(127);
            }
            crate::sandbox::enter(&confinement.jail, confinement.group.as_deref(), &start)?;
            // Before the guard, whose calls the warden cannot answer while it waits for this start.
            if let Some((entrance, traced)) = &tracer {
                tracer::enter(entrance.as_raw_fd(), *traced)?;
            }
            if let Some(inherited) = inherited {
                guard::install(inherited, is_guest);
            }
            Ok(())
        });
    }
    let child = command.spawn()?;
    // The child's end closes on exec, so this cannot block forever.
    let listener = handover.and_then(guard::Handover::receive);
    // The main loop observes ends by pid: `Child` is not needed, and dropping it has no effect.
    Ok((child.id() as Pid, listener))
}
