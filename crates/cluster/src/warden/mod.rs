//! The warden: a small process between the harness and the nodes that ensures that no process outlives a run.
//!
//! It is the parent of all nodes and the subreaper of their descendants: however often a node
//! forks and starts new sessions, the processes it leaves behind become children of the warden. The harness
//! holds the other end of a socket. When that end closes for any reason, including `kill -9` of the harness,
//! the warden kills all of its descendants and exits.
//!
//! It has its own session and ignores the signals sent by a terminal or a system shutdown, so only SIGKILL
//! ends it early. In that case the kernel kills the nodes (PR_SET_PDEATHSIG; that signal is sent when the
//! *thread* that forked ends, so the warden is single-threaded), and the harness kills the rest.
//!
//! An ended node remains a zombie until the harness has noted its end, so that its pid and group id are not
//! reused while the harness may still signal them.

mod guard;
mod spawn;

use std::collections::BTreeSet;
use std::io::{self, Read as _};
use std::os::fd::{AsFd as _, AsRawFd as _, OwnedFd};
use std::os::unix::net::UnixStream;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicI32, Ordering};
use std::time::{Duration, Instant};

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, kill, killpg, sigaction};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};

use super::process::{self, Pid};
use super::wire::{self, Inbox, Report, Request};
use crate::sandbox::Jail;
use guard::Guard;

/// Signals that the warden ignores, and that are reset to their default for nodes.
pub(crate) const IGNORED: [Signal; 11] = [
    Signal::SIGHUP,
    Signal::SIGINT,
    Signal::SIGQUIT,
    Signal::SIGTERM,
    Signal::SIGPIPE,
    Signal::SIGTSTP,
    Signal::SIGTTIN,
    Signal::SIGTTOU,
    Signal::SIGUSR1,
    Signal::SIGUSR2,
    Signal::SIGALRM,
];

const NAME: &std::ffi::CStr = c"warden";

/// How long the warden keeps killing surviving processes (one in uninterruptible sleep dies when that ends).
const SWEEP_LIMIT: Duration = Duration::from_secs(60);

/// The pipe to which the SIGCHLD handler writes.
static WAKE_PIPE: AtomicI32 = AtomicI32::new(-1);

/// Serves the harness on stdin until it disconnects, then kills all remaining processes.
///
/// # Errors
/// Stdin is not the harness's socket, or a required system call fails.
pub fn serve() -> io::Result<()> {
    let stream = claim_socket()?;
    let mut warden = Warden::new(stream)?;
    // The sweep must happen even after a panic.
    let outcome = catch_unwind(AssertUnwindSafe(|| warden.run()));
    warden.sweep();
    outcome.unwrap_or_else(|_| Err(io::Error::other("the warden panicked")))
}

/// Takes stdin as the socket to the harness and replaces it with /dev/null.
fn claim_socket() -> io::Result<UnixStream> {
    let stdin = io::stdin();
    let is_socket = nix::sys::socket::getsockopt(&stdin, nix::sys::socket::sockopt::SockType);
    if is_socket.is_err() {
        let what = "`harness warden` is started by the harness itself; there is nothing to do by hand";
        return Err(io::Error::new(io::ErrorKind::InvalidInput, what));
    }
    let stream = UnixStream::from(stdin.as_fd().try_clone_to_owned()?);
    let null = std::fs::File::open("/dev/null")?;
    // SAFETY: both descriptors are open, and `stream` holds a duplicate of the original stdin.
    if unsafe { libc::dup2(null.as_raw_fd(), libc::STDIN_FILENO) } < 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(stream)
}

/// Waits for wardens of killed runs, reparented to this subreaper (prctl(2)): until they exit, nodes may be alive.
pub fn await_orphans() {
    let is_warden = |pid: &Pid| {
        std::fs::read(format!("/proc/{pid}/comm")).is_ok_and(|name| name.trim_ascii_end() == NAME.to_bytes())
    };
    for warden in process::children(std::process::id() as Pid).into_iter().filter(is_warden) {
        let _ = waitpid(nix::unistd::Pid::from_raw(warden), None);
    }
}

extern "C" fn on_sigchld(_signal: libc::c_int) {
    // SAFETY: write(2) is async-signal-safe, the byte is valid, and the pipe never blocks; errno is restored
    // because the interrupted code may be about to read it.
    unsafe {
        let errno = nix::errno::Errno::last_raw();
        libc::write(WAKE_PIPE.load(Ordering::Relaxed), [0_u8].as_ptr().cast(), 1);
        nix::errno::Errno::set_raw(errno);
    }
}

struct Warden {
    stream: UnixStream,
    inbox: Inbox,
    /// Readable when a child has ended.
    wake: io::PipeReader,
    _wake_writer: io::PipeWriter,
    run: String,
    guarded_ports: BTreeSet<u16>,
    /// Nodes whose end has not been acknowledged by the harness.
    nodes: Vec<GuardedNode>,
    guards: Vec<Guard>,
    /// Control groups of nodes, by id. Removed when the warden ends, as they are empty then.
    groups: std::collections::BTreeMap<String, std::sync::Arc<crate::sandbox::Group>>,
}

struct GuardedNode {
    id: String,
    pid: Pid,
    /// Whether it has a pid namespace of its own.
    alone: bool,
    /// Whether its end has been reported.
    ended: bool,
}

impl GuardedNode {
    /// Whether the init of its namespace, and perhaps other processes of the node, outlived the keeper ([`crate::sandbox`]).
    /// A node could delay their exit to keep its memory across a kill.
    fn lingers(&self) -> bool {
        let group = |pid: Pid| nix::unistd::getpgid(Some(nix::unistd::Pid::from_raw(pid)));
        let is_rest = |pid: Pid| pid != self.pid && group(pid).is_ok_and(|group| group.as_raw() == self.pid);
        self.alone && process::children(std::process::id() as Pid).into_iter().any(is_rest)
    }
}

impl Warden {
    fn confinement(&mut self, node: &str, jail: Jail) -> spawn::Confinement {
        if !self.groups.contains_key(node) {
            let name = crate::sandbox::group_name(std::process::id(), node);
            let group = crate::sandbox::Group::create(&name, &jail.limits);
            self.groups.extend(group.map(|group| (node.to_owned(), group.into())));
        }
        spawn::Confinement { jail, group: self.groups.get(node).cloned() }
    }

    fn new(stream: UnixStream) -> io::Result<Self> {
        let (wake, wake_writer) = io::pipe()?;
        for fd in [wake.as_fd(), wake_writer.as_fd()] {
            nix::fcntl::fcntl(fd, nix::fcntl::FcntlArg::F_SETFL(nix::fcntl::OFlag::O_NONBLOCK))?;
        }
        WAKE_PIPE.store(wake_writer.as_raw_fd(), Ordering::Relaxed);
        let action = |handler| SigAction::new(handler, SaFlags::SA_RESTART, SigSet::empty());
        // SAFETY: the handler is async-signal-safe.
        unsafe {
            sigaction(Signal::SIGCHLD, &action(SigHandler::Handler(on_sigchld)))?;
            for signal in IGNORED {
                sigaction(signal, &action(SigHandler::SigIgn))?;
            }
        }
        nix::sys::prctl::set_child_subreaper(true)?;
        // Otherwise it would be named "exe", after /proc/self/exe.
        nix::sys::prctl::set_name(NAME)?;
        Ok(Self {
            stream,
            inbox: Inbox::default(),
            wake,
            _wake_writer: wake_writer,
            run: String::new(),
            guarded_ports: BTreeSet::new(),
            nodes: Vec::new(),
            guards: Vec::new(),
            groups: std::collections::BTreeMap::new(),
        })
    }

    /// Serves requests until the harness disconnects.
    fn run(&mut self) -> io::Result<()> {
        wire::send(&self.stream, &Report::Ready, &[])?;
        loop {
            let (from_harness, child_ended) = self.wait()?;
            if from_harness.intersects(PollFlags::POLLHUP | PollFlags::POLLERR) {
                // Requests may still be in the socket, but they are obsolete.
                return Ok(());
            }
            if child_ended {
                self.note_ends()?;
            }
            if from_harness.contains(PollFlags::POLLIN) {
                if !self.inbox.fill(&self.stream)? {
                    return Ok(());
                }
                while let Some(request) = self.inbox.next()? {
                    self.carry_out(request)?;
                }
            }
        }
    }

    /// Waits for a request or the end of a child. Calls of guarded nodes are answered here.
    fn wait(&mut self) -> io::Result<(PollFlags, bool)> {
        let mut polled: Vec<PollFd<'_>> = [self.stream.as_fd(), self.wake.as_fd()]
            .into_iter()
            .chain(self.guards.iter().map(Guard::as_fd))
            .map(|fd| PollFd::new(fd, PollFlags::POLLIN))
            .collect();
        match poll(&mut polled, PollTimeout::NONE) {
            Ok(_) | Err(nix::errno::Errno::EINTR) => {}
            Err(error) => return Err(error.into()),
        }
        let events: Vec<PollFlags> =
            polled.iter().map(|fd| fd.revents().unwrap_or(PollFlags::empty())).collect();
        let mut guard_events = events[2..].iter();
        let ports = &self.guarded_ports;
        let mut reports = Vec::new();
        self.guards.retain_mut(|guard| {
            let events = guard_events.next().copied().unwrap_or(PollFlags::empty());
            if events.contains(PollFlags::POLLIN) {
                reports.extend(guard.answer(ports));
                return true;
            }
            // Hangup: the last process with this guard has ended.
            events.is_empty()
        });
        reports.iter().try_for_each(|report| wire::send(&self.stream, report, &[]))?;
        Ok((events[0], !events[1].is_empty()))
    }

    fn carry_out(&mut self, request: Request) -> io::Result<()> {
        match request {
            Request::Hello { run, guarded_ports } => {
                self.run = run;
                self.guarded_ports = guarded_ports.into_iter().collect();
            }
            Request::Start { node, argv, env, cwd, links, jail, traced } => {
                let stdio: Option<[OwnedFd; wire::STDIO]> = self.inbox.take_fds();
                let Some(stdio) = stdio else {
                    return Err(io::Error::new(io::ErrorKind::InvalidData, "a start came without its pipes"));
                };
                let guarded = !self.guarded_ports.is_empty();
                let alone = jail.is_alone();
                let confinement = self.confinement(&node, *jail);
                let tracer = traced.and_then(|traced| Some((self.inbox.take_fd()?, traced)));
                let report = match spawn::spawn(&argv, &env, &cwd, stdio, guarded, confinement, tracer) {
                    Ok((pid, listener)) => {
                        let guard = guarded && listener.is_some();
                        let guarded = |listener| Guard::new(listener, node.clone(), links);
                        self.guards.extend(listener.and_then(guarded));
                        self.nodes.push(GuardedNode { id: node.clone(), pid, alone, ended: false });
                        Report::Started { node, pid, guard }
                    }
                    Err(error) => Report::Refused { node, error: error.to_string() },
                };
                wire::send(&self.stream, &report, &[])?;
                // The node may have ended before it was added to the list.
                self.note_ends()?;
            }
            Request::Release { node, call } => {
                self.guards.iter().filter(|guard| guard.node() == node).for_each(|guard| guard.release(call))
            }
            Request::Collect { pid } => {
                let known = self.nodes.iter().position(|node| node.pid == pid && node.ended);
                if let Some(index) = known {
                    self.nodes.swap_remove(index);
                    let _ = waitpid(nix::unistd::Pid::from_raw(pid), Some(WaitPidFlag::WNOHANG));
                }
            }
        }
        Ok(())
    }

    /// Reports nodes that have ended, and reaps orphans.
    fn note_ends(&mut self) -> io::Result<()> {
        let mut bytes = [0_u8; 64];
        while matches!(self.wake.read(&mut bytes), Ok(count) if count == bytes.len()) {}
        let is_node = |pid: &Pid| self.nodes.iter().any(|node| node.pid == *pid);
        for orphan in process::children(std::process::id() as Pid).into_iter().filter(|pid| !is_node(pid)) {
            let _ = waitpid(nix::unistd::Pid::from_raw(orphan), Some(WaitPidFlag::WNOHANG));
        }
        for node in self.nodes.iter_mut().filter(|node| !node.ended) {
            if let Some((code, signal)) = process::peek_end(node.pid)?.filter(|_| !node.lingers()) {
                node.ended = true;
                let report = Report::Exited { node: node.id.clone(), pid: node.pid, code, signal };
                wire::send(&self.stream, &report, &[])?;
            }
        }
        Ok(())
    }

    /// Kills all processes of the run until none is left.
    fn sweep(&mut self) {
        for node in &self.nodes {
            let _ = killpg(nix::unistd::Pid::from_raw(node.pid), Signal::SIGKILL);
        }
        // Calls are no longer answered: closing the listeners lets blocked processes continue, and die.
        self.guards.clear();
        let deadline = Instant::now() + SWEEP_LIMIT;
        let own = std::process::id() as Pid;
        while Instant::now() < deadline {
            let left = process::of_run(&process::table(), own, &self.run);
            // After the table, or those that die while it is read would stay as zombies of whoever adopts them.
            let reaped = reap_all();
            let alive: Vec<Pid> =
                left.iter().filter(|process| process.is_alive()).map(|process| process.pid).collect();
            if alive.is_empty() && !reaped {
                return;
            }
            // SIGKILL also ends stopped processes, without SIGCONT.
            for pid in alive {
                let _ = kill(nix::unistd::Pid::from_raw(pid), Signal::SIGKILL);
            }
            let mut wake = [PollFd::new(self.wake.as_fd(), PollFlags::POLLIN)];
            let _ = poll(&mut wake, 5_u8);
            let mut bytes = [0_u8; 64];
            while matches!(self.wake.read(&mut bytes), Ok(count) if count == bytes.len()) {}
        }
    }
}

/// Reaps all children that have ended. Returns whether there were any.
fn reap_all() -> bool {
    let mut any = false;
    loop {
        match waitpid(None, Some(WaitPidFlag::WNOHANG)) {
            Ok(WaitStatus::StillAlive) | Err(_) => return any,
            Ok(_) => any = true,
        }
    }
}
