//! Private namespaces for each node (namespaces(7)): user, mount, pid and ipc namespaces; or only mount and
//! pid namespaces.
//!
//! ```text
//! warden ── keeper ── init (pid 1 inside) ── node ── its children
//!           └───────── one process group ─────────┘
//! ```
//!
//! The *keeper* is the process that the warden knows: it leads the process group, lives in the warden's
//! namespaces, and ends in the same way as the node. The *init* is pid 1 of the node's pid namespace: it
//! reaps orphans, and when it ends for any reason, the kernel kills all processes in the namespace. The node
//! itself cannot be pid 1, because signals without a handler are not delivered to pid 1 (pid_namespaces(7)),
//! so SIGTERM would not stop it. All three are in one process group, so signals to the group reach the node
//! directly; keeper and init ignore all signals that can be ignored.
//!
//! Keeper and init do not call exec: they are forks of the warden, which is single-threaded.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, Read as _, Write as _};
use std::os::fd::{AsFd as _, AsRawFd as _, OwnedFd};
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;

use nix::errno::Errno;
use nix::sys::resource::{Resource, setrlimit};
use nix::sys::signal::{SigHandler, Signal, kill, signal};
use nix::sys::wait::{WaitStatus, waitpid};
use nix::unistd::{ForkResult, Gid, Pid, Uid, fork};

use super::descriptors::close_all_but;
use super::log::log_error;
use super::{Guest, Jail, NodeView, guest, reach, reboot, view};

/// Upper bound of capability numbers; dropping an unknown capability fails harmlessly.
const CAPABILITIES: libc::c_ulong = 64;
/// Added to the number of the signal that ended the node, to distinguish it from exit codes.
const SIGNALLED: i32 = 1000;

/// Directories of a control group, with the path at which the node sees each.
type GroupTrees = Vec<(OwnedFd, PathBuf)>;

/// Enters new namespaces. Returns in the process that becomes the node; keeper and init never return.
///
/// # Errors
/// A namespace cannot be set up. In that case this returns in the keeper or the init, which must then exit.
pub(super) fn enter(jail: &Jail, limits: GroupTrees) -> io::Result<()> {
    if let Some(owner) = jail.guest.as_ref().and_then(|guest| guest.owner) {
        // Images log to /dev/stdout, which opens the pipe anew.
        for output in [io::stdout().as_fd(), io::stderr().as_fd()] {
            let _ = std::os::unix::fs::fchown(output, Some(owner), Some(owner));
        }
    }
    let (mapped, mut map) = io::pipe()?;
    let (status, tell) = io::pipe()?;
    each_signal(SigHandler::SigIgn);
    let keeper = nix::unistd::getpid();
    match fork_into_namespaces(jail)? {
        None => {
            drop((map, status));
            run_init(jail, limits, keeper, mapped, tell)
        }
        Some(init) => {
            drop((mapped, tell));
            let mapped = match (&jail.room, &jail.guest) {
                (Some(room), _) => map_ids(init, room),
                (_, Some(guest)) => map_guest(init, guest),
                (None, None) => Ok(()),
            };
            if let Err(error) = mapped.and_then(|()| map.write_all(b"m")) {
                let _ = kill(init, Signal::SIGKILL);
                let _ = waitpid(init, None);
                return Err(log_error("cannot map its user", error));
            }
            close_all_but(status.as_raw_fd());
            run_keeper(init, status)
        }
    }
}

/// Forks into new namespaces. Returns the init's pid, or `None` in the init.
fn fork_into_namespaces(jail: &Jail) -> io::Result<Option<Pid>> {
    let of_guest = if jail.guest.is_some() { libc::CLONE_NEWUSER } else { 0 };
    let more = jail.room.as_ref().map_or(of_guest, |room| {
        libc::CLONE_NEWUSER | libc::CLONE_NEWIPC | if room.offline { libc::CLONE_NEWNET } else { 0 }
    });
    let flags = i64::from(libc::CLONE_NEWNS | libc::CLONE_NEWPID | more | libc::SIGCHLD);
    // SAFETY: without CLONE_VM and a stack this is equivalent to fork(2), and the process is single-threaded.
    let pid = unsafe { libc::syscall(libc::SYS_clone, flags, 0_i64, 0_i64, 0_i64, 0_i64) };
    match pid {
        0 => Ok(None),
        pid if pid > 0 => Ok(Some(Pid::from_raw(pid as libc::pid_t))),
        _ => Err(log_error("cannot have namespaces of its own", io::Error::last_os_error())),
    }
}

/// Maps the ids of the user namespace (user_namespaces(7)). With a spare user, both it and root are mapped:
/// the init sets up the namespaces as root, and the node runs as the spare user.
fn map_ids(init: Pid, room: &NodeView) -> io::Result<()> {
    let proc = |file: &str| format!("/proc/{init}/{file}");
    let mut users = BTreeSet::from([Uid::effective().as_raw()]);
    let mut groups = BTreeSet::from([Gid::effective().as_raw()]);
    if let Some(spare) = room.user {
        users.insert(spare);
        groups.insert(spare);
        // The init can enter a closed directory, such as somebody's home, only if the namespace has its owner.
        let sources = room.places.iter().chain(&room.shown).map(|(source, _)| source);
        let closed = sources.flat_map(|source| reach::closed_parents(source));
        for about in closed.filter_map(|parent| fs::metadata(parent).ok()) {
            users.insert(about.uid());
            groups.insert(about.gid());
        }
    } else {
        fs::write(proc("setgroups"), "deny")?;
    }
    let lines = |ids: BTreeSet<u32>| ids.iter().map(|id| format!("{id} {id} 1\n")).collect::<String>();
    // Each map must be written with a single write(2).
    fs::write(proc("uid_map"), lines(users))?;
    fs::write(proc("gid_map"), lines(groups))
}

/// Maps the only ids of a guest.
fn map_guest(init: Pid, guest: &Guest) -> io::Result<()> {
    let other = guest.owner;
    let proc = |file: &str| format!("/proc/{init}/{file}");
    if other.is_none() {
        fs::write(proc("setgroups"), "deny")?;
    }
    fs::write(proc("uid_map"), format!("{} {} 1", guest.uid, other.unwrap_or(Uid::effective().as_raw())))?;
    fs::write(proc("gid_map"), format!("{} {} 1", guest.gid, other.unwrap_or(Gid::effective().as_raw())))
}

/// Runs the init, which forks the node.
fn run_init(
    jail: &Jail,
    limits: GroupTrees,
    keeper: Pid,
    mut mapped: io::PipeReader,
    mut tell: io::PipeWriter,
) -> io::Result<()> {
    let room = jail.room.as_ref();
    nix::sys::prctl::set_pdeathsig(Signal::SIGKILL)?;
    // Fails at the end of the file: the keeper has died.
    mapped.read_exact(&mut [0])?;
    if let Some(guest) = jail.guest.as_ref().filter(|guest| guest.owner.is_some()) {
        // The former user has no id here, so it could create no file. The capabilities stay, but the signal does not.
        become_user(guest.uid, guest.gid)?;
        nix::sys::prctl::set_pdeathsig(Signal::SIGKILL)?;
    }
    if room.is_some_and(|room| room.offline) {
        // Build tools such as Gradle talk to their own processes over it.
        network::machine::loopback_up().map_err(|error| log_error("cannot have a loopback device", error))?;
    }
    // In a container, a program has the same id at each start. On a machine the ids go on, as they do outside this namespace.
    let last_pid = jail.guest.is_none().then_some(keeper);
    match room {
        Some(room) => view::build(room, &limits, last_pid)?,
        None => view::show_processes(last_pid),
    }
    if jail.guest.is_some() && jail.is_distrusted() {
        view::limit_user(0);
    }
    if let Some(id) = &jail.boot_id {
        reboot::show_boot_id(id).map_err(|error| log_error("cannot have a new boot_id", error))?;
    }
    // SAFETY: this process is single-threaded.
    match unsafe { fork() }? {
        ForkResult::Child => {
            drop(tell);
            each_signal(SigHandler::SigDfl);
            if jail.guest.is_some() {
                return drop_rights().and_then(|()| guest::pretend());
            }
            let Some(room) = room else { return Ok(()) };
            room.user.map_or(Ok(()), |user| become_user(user, user))?;
            if room.builds_images { guest::become_builder() } else { drop_rights() }
        }
        ForkResult::Parent { child } => {
            let _ = nix::sys::prctl::set_name(c"init");
            // Prevents a node of the same user from tracing it.
            let _ = nix::sys::prctl::set_dumpable(false);
            close_all_but(tell.as_raw_fd());
            let _ = drop_rights();
            let status = reap_until_ended(child);
            let _ = tell.write_all(&status.to_ne_bytes());
            exit(0)
        }
    }
}

/// Reaps all processes of the namespace until the node has ended. Returns how it ended.
fn reap_until_ended(node: Pid) -> i32 {
    loop {
        match waitpid(None, None) {
            Ok(WaitStatus::Exited(pid, code)) if pid == node => return code,
            Ok(WaitStatus::Signaled(pid, signal, _)) if pid == node => return SIGNALLED + signal as i32,
            Ok(_) | Err(Errno::EINTR) => {}
            Err(_) => return SIGNALLED + Signal::SIGKILL as i32,
        }
    }
}

/// Runs the keeper: waits for the namespace to end, and ends in the same way as the node.
fn run_keeper(init: Pid, mut status: io::PipeReader) -> ! {
    let _ = nix::sys::prctl::set_name(c"keeper");
    let mut word = [0; 4];
    let reported = status.read_exact(&mut word).is_ok();
    let ended = loop {
        match waitpid(init, None) {
            Err(Errno::EINTR) => {}
            ended => break ended,
        }
    };
    let how = match (reported, ended) {
        (true, _) => i32::from_ne_bytes(word),
        (false, Ok(WaitStatus::Signaled(_, signal, _))) => SIGNALLED + signal as i32,
        (false, Ok(WaitStatus::Exited(_, code))) => code,
        (false, _) => SIGNALLED + Signal::SIGKILL as i32,
    };
    if let Ok(number) = Signal::try_from(how - SIGNALLED) {
        // Any core dump has been written by the node itself.
        let _ = setrlimit(Resource::RLIMIT_CORE, 0, 0);
        // SAFETY: this process is single-threaded and has no signal handlers.
        let _ = unsafe { signal(number, SigHandler::SigDfl) };
        let _ = kill(nix::unistd::getpid(), number);
    }
    exit(how & 0xff)
}

/// Exits immediately, without running the exit handlers inherited from the parent.
fn exit(code: i32) -> ! {
    // SAFETY: _exit(2) is always allowed.
    unsafe { libc::_exit(code) }
}

fn become_user(user: u32, group: u32) -> io::Result<()> {
    let (uid, gid) = (Uid::from_raw(user), Gid::from_raw(group));
    nix::unistd::setgroups(&[])?;
    nix::unistd::setresgid(gid, gid, gid)?;
    nix::unistd::setresuid(uid, uid, uid)?;
    Ok(())
}

/// Drops all capabilities permanently (capabilities(7)). Without them the read-only mounts cannot be changed.
fn drop_rights() -> io::Result<()> {
    nix::sys::prctl::set_no_new_privs()?;
    for capability in 0..CAPABILITIES {
        // SAFETY: these prctls take only integers.
        unsafe { libc::prctl(libc::PR_CAPBSET_DROP, capability, 0, 0, 0) };
    }
    network::machine::give_up_rights();
    // Version 3 of the header, for this process; then two words each of effective, permitted and inheritable
    // capabilities.
    let (header, none) = ([0x2008_0522_u32, 0], [0_u32; 6]);
    // SAFETY: both arrays have the layout and size that capset(2) requires, and outlive the call.
    match unsafe { libc::syscall(libc::SYS_capset, header.as_ptr(), none.as_ptr()) } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}

fn each_signal(handler: SigHandler) {
    for number in (1..32).filter(|number| *number != libc::SIGCHLD) {
        if let Ok(which) = Signal::try_from(number) {
            // Fails for SIGKILL and SIGSTOP, which cannot be changed.
            // SAFETY: neither disposition runs any code.
            let _ = unsafe { signal(which, handler) };
        }
    }
}
