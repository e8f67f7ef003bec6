//! Network namespaces.

use std::io;
use std::path::PathBuf;
use std::{
    fs::File,
    os::fd::{AsRawFd as _, RawFd},
    sync::Arc,
};

use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::wait::{WaitStatus, waitpid};
use nix::unistd::{ForkResult, fork};

/// A network namespace; the default is that of this process. A created one exists until all clones are dropped.
#[derive(Clone, Debug, Default)]
pub struct Namespace {
    created: Option<Arc<Created>>,
}

#[derive(Debug)]
struct Created {
    file: File,
    /// The namespace of this process.
    home: File,
}

/// The namespace of the calling thread.
const CURRENT: &str = "/proc/thread-self/ns/net";

impl Namespace {
    /// Runs `make` on this thread, but in this network. Sockets that it creates stay there.
    ///
    /// # Errors
    /// When this process may not enter the network, and those of `make`.
    pub fn run<T>(&self, make: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
        let Some(created) = &self.created else { return make() };
        setns(&created.file, CloneFlags::CLONE_NEWNET)?;
        let guard = ReturnGuard(&created.home);
        let done = make();
        drop(guard);
        done
    }

    /// The network of the thread `pid`, unless it is that of this one.
    pub fn of_process(pid: u32) -> io::Result<Self> {
        use std::os::unix::fs::MetadataExt as _;
        let (file, home) = (File::open(format!("/proc/{pid}/ns/net"))?, File::open(CURRENT)?);
        if file.metadata()?.ino() == home.metadata()?.ino() {
            return Err(io::ErrorKind::InvalidInput.into());
        }
        // Fails here if this thread could not return.
        setns(&home, CloneFlags::CLONE_NEWNET)?;
        Ok(Self { created: Some(Arc::new(Created { file, home })) })
    }

    /// Creates a network in which all devices are down.
    pub(super) fn create() -> io::Result<Self> {
        let home = File::open(CURRENT)?;
        let make = || {
            unshare(CloneFlags::CLONE_NEWNET)?;
            let file = File::open(CURRENT)?;
            // Fails here if threads could not return from the new network.
            setns(&home, CloneFlags::CLONE_NEWNET)?;
            io::Result::Ok(file)
        };
        // On a separate thread, which ends if it cannot return.
        let file = std::thread::scope(|scope| scope.spawn(make).join());
        let file = file.unwrap_or_else(|_| Err(io::Error::other("the thread panicked")))?;
        Ok(Self { created: Some(Arc::new(Created { file, home })) })
    }

    /// A path by which other processes of this user can open it while this process keeps it; `None` for the default.
    pub fn path(&self) -> Option<PathBuf> {
        Some(format!("/proc/{}/fd/{}", std::process::id(), self.descriptor()?).into())
    }

    pub(super) fn descriptor(&self) -> Option<RawFd> {
        self.created.as_ref().map(|created| created.file.as_raw_fd())
    }
}

/// Returns the thread to the original network, even after a panic.
struct ReturnGuard<'a>(&'a File);

impl Drop for ReturnGuard<'_> {
    fn drop(&mut self) {
        if let Err(error) = setns(self.0, CloneFlags::CLONE_NEWNET) {
            // This thread would otherwise continue in the wrong network.
            eprintln!("error: cannot return from a node's network: {error}");
            std::process::abort();
        }
    }
}

/// The bit of `CapEff` (proc_pid_status(5)).
const CAP_SYS_ADMIN: u64 = 1 << 21;

/// Makes sure that this process may create networks. An unprivileged one calls [`leave`], because it may only return
/// to a network that belongs to its own user namespace.
pub fn prepare() -> io::Result<()> {
    if is_privileged()? { Ok(()) } else { leave() }
}

/// Whether this process can create networks without a user namespace, in which it would have only its own id.
pub fn is_privileged() -> io::Result<bool> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let capabilities = status.lines().find_map(|line| line.strip_prefix("CapEff:"));
    let capabilities = capabilities.and_then(|word| u64::from_str_radix(word.trim(), 16).ok());
    Ok(capabilities.is_some_and(|capabilities| capabilities & CAP_SYS_ADMIN != 0))
}

/// Moves this process to a new network with only a loopback device. An unprivileged process also enters a new user
/// namespace (user_namespaces(7)), in which it keeps its user id. Must be called before a second thread is started.
pub fn leave() -> io::Result<()> {
    enter_entirely(|| {
        // Root in a container may lack the capability.
        if !nix::unistd::geteuid().is_root() || unshare(CloneFlags::CLONE_NEWNET).is_err() {
            enter_user_namespace(CloneFlags::CLONE_NEWNET)?;
            raise_ambient_capabilities()?;
        }
        super::netlink::loopback_up()
    })
}

/// Enters namespaces, but none at all if a later step of `enter` fails: a child process tries them first, because there is no
/// way back. Ubuntu 24.04 creates a user namespace for everybody and then refuses its ids. Must be called in a single-threaded
/// process.
pub fn enter_entirely(enter: impl Fn() -> io::Result<()>) -> io::Result<()> {
    // SAFETY: the process is single-threaded, and the child never returns.
    match unsafe { fork() }? {
        ForkResult::Child => {
            let code = enter().map_or_else(|error| error.raw_os_error().unwrap_or(libc::EIO), |()| 0);
            // SAFETY: _exit(2) is always allowed.
            unsafe { libc::_exit(code) }
        }
        ForkResult::Parent { child } => match waitpid(child, None)? {
            WaitStatus::Exited(_, 0) => enter(),
            WaitStatus::Exited(_, code) => Err(io::Error::from_raw_os_error(code)),
            ended => Err(io::Error::other(format!("the process that tried it ended: {ended:?}"))),
        },
    }
}

/// Allows child processes to enter the networks that this one creates: an unprivileged process keeps only ambient
/// capabilities (capabilities(7)) across execve(2). Nodes drop them.
fn raise_ambient_capabilities() -> io::Result<()> {
    // Version 3 of the header, this process; two words each of effective, permitted and inheritable capabilities.
    let (header, mut sets) = ([0x2008_0522_u32, 0], [[0_u32; 3]; 2]);
    // SAFETY: both have the layout and size that capget(2) and capset(2) ask for, and outlive the calls.
    let got = unsafe { libc::syscall(libc::SYS_capget, header.as_ptr(), sets.as_mut_ptr()) };
    for [_, permitted, inheritable] in &mut sets {
        *inheritable = *permitted;
    }
    // SAFETY: as above.
    let set = unsafe { libc::syscall(libc::SYS_capset, header.as_ptr(), sets.as_ptr()) };
    if got != 0 || set != 0 {
        return Err(io::Error::last_os_error());
    }
    for capability in (0..64).filter(|number| sets[number / 32][1] & (1 << (number % 32)) != 0) {
        // SAFETY: prctl(2) takes integers alone here.
        unsafe { libc::prctl(libc::PR_CAP_AMBIENT, libc::PR_CAP_AMBIENT_RAISE, capability, 0, 0) };
    }
    Ok(())
}

/// Drops the ambient capabilities that [`leave`] raised.
pub fn give_up_rights() {
    // SAFETY: prctl(2) takes integers alone here.
    unsafe { libc::prctl(libc::PR_CAP_AMBIENT, libc::PR_CAP_AMBIENT_CLEAR_ALL, 0, 0, 0) };
}

/// Enters a new user namespace and `more` namespaces. Its user and group stay the same.
pub fn enter_user_namespace(more: CloneFlags) -> io::Result<()> {
    let (uid, gid) = (nix::unistd::geteuid(), nix::unistd::getegid());
    unshare(CloneFlags::CLONE_NEWUSER | more)?;
    // user_namespaces(7): an unprivileged process must disable setgroups(2) before it maps groups.
    std::fs::write("/proc/self/setgroups", "deny")?;
    std::fs::write("/proc/self/uid_map", format!("{uid} {uid} 1"))?;
    std::fs::write("/proc/self/gid_map", format!("{gid} {gid} 1"))
}
