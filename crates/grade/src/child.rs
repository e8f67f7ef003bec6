//! Prepares the processes of builds and runs.

use std::path::Path;
use std::process::{Child, Command};
use std::sync::atomic::{AtomicU32, Ordering};

use nix::errno::Errno;
use nix::sys::signal::{Signal, killpg};
use nix::sys::wait::waitpid;
use nix::unistd::Pid;

use cluster::sandbox::Group;
use cluster::sandbox::Jail;

/// Environment variables passed to graded programs. Others could contain secrets, such as tokens of a CI
/// service, or reveal that this is CI, in which case runs would annotate the job with students' mistakes.
const KEPT: &[&str] =
    &["PATH", "HOME", "USER", "LOGNAME", "SHELL", "LANG", "LC_ALL", "LC_CTYPE", "TZ", "TMPDIR"];

/// Removes all but the harmless environment variables; the rubric's `env` adds others.
pub fn clean_environment(command: &mut Command) {
    command.env_clear();
    let kept = KEPT.iter().filter_map(|name| Some((name, std::env::var_os(name)?)));
    command.envs(kept);
}

/// Starts the child in its own session: with the user's terminal it could inject input (TIOCSTI, ioctl_tty(2)).
pub fn leave_terminal(command: &mut Command) {
    use std::os::unix::process::CommandExt as _;
    // SAFETY: setsid(2) is async-signal-safe.
    unsafe {
        command.pre_exec(|| Ok(nix::unistd::setsid().map(drop)?));
    }
}

/// Kills a child and its process group, and waits until all have exited: their files are inspected next and must not
/// change. The init of its namespace ([`cluster::sandbox`]) is in the group, and outlives all processes of the namespace.
pub fn end(child: &mut Child) {
    let group = Pid::from_raw(child.id().cast_signed());
    // Fails if the group has already ended.
    let _ = killpg(group, Signal::SIGKILL);
    let _ = child.wait();
    // Orphans of the group have become children of this process; see `runner::process::adopt_orphans`.
    while !matches!(waitpid(Pid::from_raw(-group.as_raw()), None), Err(error) if error != Errno::EINTR) {}
}

/// Starts the child in a jail, in which `folder` has the same path.
pub fn jail(command: &mut Command, jail: Jail, folder: &Path) {
    use std::os::unix::process::CommandExt as _;

    static BUILDS: AtomicU32 = AtomicU32::new(0);
    let number = BUILDS.fetch_add(1, Ordering::Relaxed);
    let prefix = format!("harness-build-{}-", std::process::id());
    // Only root can create groups.
    if number == 0 && nix::unistd::geteuid().is_root() {
        // Without it, groups remain only if this process is killed.
        let _ = Group::remove_after_us(&prefix);
    }
    let name = format!("{prefix}{number}");
    // Dropped with the command, after its processes have ended.
    let group = Group::create(&name, &jail.limits);
    let folder = folder.to_owned();
    let enter = move || {
        cluster::sandbox::enter(&jail, group.as_ref(), &folder).inspect_err(|error| {
            // Lets the caller tell an isolation failure from an exec failure.
            // SAFETY: the descriptor is open, and only borrowed.
            let log = unsafe { std::os::fd::BorrowedFd::borrow_raw(libc::STDERR_FILENO) };
            let _ = nix::unistd::write(log, format!("isolation: {error}\n").as_bytes());
        })
    };
    // SAFETY: the forked child is single-threaded. It allocates, which Linux's C libraries allow after a fork.
    unsafe {
        command.pre_exec(enter);
    }
}
