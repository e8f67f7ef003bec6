//! Claims ports for this run, so that other runs of the harness do not choose them while no node listens there yet.

#[cfg(not(target_os = "linux"))]
pub(super) use by_file::Claim;
#[cfg(target_os = "linux")]
pub(super) use by_name::Claim;

/// Uses an abstract Unix socket (unix(7)): its name has the same scope as the port, a network namespace,
/// regardless of the run's temporary directory. The kernel removes it however the harness ends.
#[cfg(target_os = "linux")]
mod by_name {
    use std::io;
    use std::os::linux::net::SocketAddrExt as _;
    use std::os::unix::net::{SocketAddr, UnixListener};

    use nix::sys::socket::{getsockopt, sockopt::PeerCredentials};
    use socket2::{Domain, SockAddr, Socket, Type};

    #[derive(Debug)]
    pub(in super::super) struct Claim(#[expect(dead_code, reason = "held until dropped")] UnixListener);

    fn name(port: u16) -> String {
        format!("harness port {port}")
    }

    impl Claim {
        /// # Errors
        /// `AddrInUse`: another run has claimed the port.
        pub fn new(port: u16) -> io::Result<Self> {
            UnixListener::bind_addr(&SocketAddr::from_abstract_name(name(port))?).map(Self)
        }

        /// The process that has claimed the port, if it can be determined.
        pub fn owner(port: u16) -> Option<u32> {
            let socket = Socket::new(Domain::UNIX, Type::STREAM, None).ok()?;
            // Nobody accepts: do not block when the queue is full.
            socket.set_nonblocking(true).ok()?;
            socket.connect(&SockAddr::unix(format!("\0{}", name(port))).ok()?).ok()?;
            let pid = getsockopt(&socket, PeerCredentials).ok()?.pid();
            u32::try_from(pid).ok().filter(|pid| *pid != 0)
        }
    }
}

/// Uses flock(2) on a file in the system's temporary directory. The kernel releases the lock however the harness ends.
#[cfg(not(target_os = "linux"))]
mod by_file {
    use std::fs::{File, OpenOptions, Permissions};
    use std::io::{self, Write as _};
    use std::os::unix::fs::PermissionsExt as _;
    use std::path::PathBuf;

    use nix::fcntl::{Flock, FlockArg};

    #[derive(Debug)]
    pub(in super::super) struct Claim(#[expect(dead_code, reason = "held until dropped")] Flock<File>);

    fn path(port: u16) -> PathBuf {
        std::env::temp_dir().join(format!("harness-port-{port}.lock"))
    }

    impl Claim {
        /// # Errors
        /// `AddrInUse`: another run has claimed the port.
        pub fn new(port: u16) -> io::Result<Self> {
            // Never removed: a process that still had the removed file open would hold a lock that others cannot see.
            let file = OpenOptions::new().write(true).create(true).truncate(false).open(path(port))?;
            // Other users' runs must be able to lock it too.
            let _ = file.set_permissions(Permissions::from_mode(0o666));
            let taken = |_| io::Error::from(io::ErrorKind::AddrInUse);
            let mut locked = Flock::lock(file, FlockArg::LockExclusiveNonblock).map_err(taken)?;
            // Read by `owner`.
            let _ = locked.set_len(0);
            let _ = write!(&mut *locked, "{}", std::process::id());
            Ok(Self(locked))
        }

        /// The process that has claimed the port, if it can be determined.
        pub fn owner(port: u16) -> Option<u32> {
            std::fs::read_to_string(path(port)).ok()?.parse().ok()
        }
    }
}
