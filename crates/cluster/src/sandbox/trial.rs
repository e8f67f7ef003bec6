//! Tests which kinds of isolation work: a process enters a jail like a node, and then tries to break out.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Read as _, Write as _};
use std::net::UdpSocket;
use std::os::fd::{AsFd as _, AsRawFd as _};
use std::os::unix::fs::{FileExt as _, PermissionsExt as _, chown};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::{SigHandler, Signal, kill, killpg, signal};
use nix::sys::wait::waitpid;
use nix::unistd::{ForkResult, Pid, Uid, fork};
use tempfile::TempDir;

use super::{Group, IN_FORCE, Isolation, Jail, Limits, NodeView, files, is_refusal, linux, reach};

/// Time limit of a trial, which normally takes milliseconds.
const TRIAL_LIMIT: Duration = Duration::from_secs(20);
/// The tested limit of processes, and how many the trial tries to start.
const PROCESSES: (u64, usize) = (4, 24);
/// The tested limit of a file's size.
const FILE_BYTES: u64 = 4096;

/// A trial answers each of these questions, in this order.
const QUESTIONS: usize = 11;
const OWN_IS_WRITABLE: usize = 0;
const OTHERS_ARE_NOT: usize = 1;
const MODES_ARE_NOT: usize = 2;
const HIDDEN_IS_HIDDEN: usize = 3;
const NO_SIGNAL: usize = 4;
const NO_TRACE: usize = 5;
const NO_SHARED_MEMORY: usize = 6;
const NO_RIGHTS: usize = 7;
const OWN_USER: usize = 8;
const FEW_PROCESSES: usize = 9;
const SHORT_FILES: usize = 10;

type Answers = [bool; QUESTIONS];
/// The answers, or how the kernel refused the jail.
type Tried = Result<Answers, String>;

/// Runs all trials in a separate process, which cleans up even if this one is killed.
///
/// # Errors
/// A trial failed for a reason other than a kernel refusal, so it is inconclusive.
pub(super) fn probe() -> io::Result<Isolation> {
    let (answers, mut answer) = io::pipe()?;
    // SAFETY: as for each trial.
    match unsafe { fork() }? {
        ForkResult::Child => {
            // Ctrl-C in the terminal must not reach this process.
            let _ = nix::unistd::setpgid(Pid::from_raw(0), Pid::from_raw(0));
            drop(answers);
            let found = try_all().map_err(|error| error.to_string());
            let _ = answer.write_all(&serde_json::to_vec(&found).unwrap_or_default());
            // SAFETY: _exit(2) is always allowed.
            unsafe { libc::_exit(0) }
        }
        ForkResult::Parent { child } => {
            drop(answer);
            let found = read_all(answers, 3 * TRIAL_LIMIT).unwrap_or_default();
            let _ = waitpid(child, None);
            let found: Result<Isolation, String> = serde_json::from_slice(&found)
                .map_err(|_| io::Error::other("the process that tests it ended without an answer"))?;
            found.map_err(io::Error::other)
        }
    }
}

fn try_all() -> io::Result<Isolation> {
    let mut parts = BTreeMap::new();
    let network = no_network();
    parts.insert("net", network.clone().map_or_else(not, |()| IN_FORCE.to_owned()));
    let test_files = TestFiles::prepare()?;
    let group = Group::create(
        &format!("harness-probe-{}", std::process::id()),
        &Limits { processes: Some(PROCESSES.0), memory: Some(1 << 30), cpu: Some(1.0), ..Limits::default() },
    );
    let landlock = files::probe(&test_files.path("other"))?;
    let roomy = test_files.trial(&test_files.jail(landlock, true), group.as_ref())?;
    let found = match &roomy {
        Ok(found) => *found,
        Err(_) => {
            let bare = test_files.trial(&test_files.jail(landlock, false), group.as_ref())?;
            bare.unwrap_or([false; QUESTIONS])
        }
    };
    let user = test_files.user.is_some() && roomy.is_ok() && found[OWN_USER];
    let root = !user && linux::is_root_of_machine()?;
    let mut part = |name, holds: bool, otherwise: &str| {
        parts.insert(name, if holds { IN_FORCE.to_owned() } else { not(otherwise) });
    };
    let spaces = [
        ("user", NO_RIGHTS, "rights were left to it"),
        ("mount", HIDDEN_IS_HIDDEN, "it saw what was hidden"),
        ("pid", NO_TRACE, "it reached a process that is not its own"),
        ("ipc", NO_SHARED_MEMORY, "it reached shared memory that is not its own"),
    ];
    for (name, question, otherwise) in spaces {
        match &roomy {
            Ok(found) => part(name, found[question], otherwise),
            Err(why) => part(name, false, why),
        }
    }
    if root && roomy.is_ok() {
        part("user", false, "it was root, as the system lets it have no other user");
    }
    part(
        "landlock",
        landlock.0 && landlock.1,
        "this kernel does not have it, or not for signals (Linux 6.12)",
    );
    part("processes", found[FEW_PROCESSES], "");
    part("file", found[SHORT_FILES], "it wrote a longer one");
    if !found[FEW_PROCESSES] {
        parts.insert("processes", "watched".to_owned());
    }
    let keeps = |controller| group.as_ref().is_some_and(|group| group.keeps(controller));
    parts.insert("memory", if keeps("memory") { IN_FORCE } else { "watched" }.to_owned());
    parts.insert("disk", "watched".to_owned());
    let cpu = if keeps("cpu") { IN_FORCE.to_owned() } else { not("no control group can be made") };
    parts.insert("cpu", cpu);
    Ok(Isolation {
        files: found[OWN_IS_WRITABLE] && found[OTHERS_ARE_NOT] && found[MODES_ARE_NOT],
        signals: found[NO_SIGNAL] && found[NO_TRACE],
        network: network.is_ok(),
        groups: keeps("pids") && keeps("memory") && keeps("cpu"),
        landlock: landlock.0,
        rooms: roomy.is_ok(),
        user,
        root,
        parts: owned(parts),
    })
}

fn not(why: impl AsRef<str>) -> String {
    format!("not: {}", why.as_ref())
}

fn owned(parts: BTreeMap<&str, String>) -> BTreeMap<String, String> {
    parts.into_iter().map(|(name, state)| (name.to_owned(), state)).collect()
}

/// Checks that only loopback is reachable. Connecting a UDP socket looks up a route but sends nothing.
fn no_network() -> Result<(), String> {
    if !linux::only_loopback() {
        return Err("there are network devices other than loopback".to_owned());
    }
    // Addresses reserved for documentation (RFC 5737, RFC 3849).
    let reaches = |from: &str, to: &str| UdpSocket::bind(from).is_ok_and(|socket| socket.connect(to).is_ok());
    match reaches("0.0.0.0:0", "192.0.2.1:9") || reaches("[::]:0", "[2001:db8::1]:9") {
        true => Err("there is a way to addresses outside".to_owned()),
        false => Ok(()),
    }
}

/// Temporary files and shared memory for the trials.
struct TestFiles {
    /// Its name is unpredictable, so it cannot be preempted.
    base: TempDir,
    /// A shared memory segment that does not belong to the node.
    shared: libc::c_int,
    /// The spare user for the node; `None`: this process is not root, or the system does not let it have another user.
    user: Option<u32>,
}

impl TestFiles {
    fn prepare() -> io::Result<Self> {
        let parent = std::env::temp_dir();
        let parent = parent
            .canonicalize()
            .map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", parent.display())))?;
        let base = tempfile::Builder::new().prefix("harness-probe-").tempdir_in(parent)?;
        // SAFETY: shmget(2) takes three integers.
        let shared = unsafe { libc::shmget(libc::IPC_PRIVATE, 4096, 0o600 | libc::IPC_CREAT) };
        let mut test_files = TestFiles { base, shared, user: None };
        // Explicit modes: the node's access must not depend on the umask.
        let open = |path: &Path, mode| fs::set_permissions(path, fs::Permissions::from_mode(mode));
        open(test_files.base.path(), 0o755)?;
        for folder in ["own", "hidden"] {
            fs::create_dir(test_files.path(folder))?;
            open(&test_files.path(folder), 0o755)?;
        }
        for file in ["other", "hidden/secret"] {
            fs::write(test_files.path(file), "theirs")?;
            open(&test_files.path(file), 0o666)?;
        }
        if Uid::effective().is_root() {
            let user = super::spare_user(0);
            match chown(test_files.path("own"), Some(user), Some(user)) {
                Ok(()) => test_files.user = Some(user),
                // A user namespace may have no other user.
                Err(error) if is_refusal(&error) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(test_files)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.base.path().join(name)
    }

    fn jail(&self, landlock: (bool, bool), room: bool) -> Jail {
        let own = self.path("own");
        let base = self.base.path().to_owned();
        let room = room.then(|| NodeView {
            places: vec![(own.clone(), own.clone())],
            hidden: [reach::closed_parents(&base), vec![self.path("hidden")]].concat(),
            shown: vec![(base.clone(), base)],
            user: self.user,
            ..NodeView::default()
        });
        let limits = Limits { processes: Some(PROCESSES.0), file: Some(FILE_BYTES), ..Limits::default() };
        Jail { writable: landlock.0.then(|| vec![own]), room, limits, ..Jail::default() }
    }

    /// Runs a process in the jail and returns its answers.
    ///
    /// # Errors
    /// It failed for a reason other than the kernel refusing the jail.
    fn trial(&self, jail: &Jail, group: Option<&Group>) -> io::Result<Tried> {
        let bystander = OutsideProcess::start()?;
        let (answers, answer) = io::pipe()?;
        let (complaints, complaint) = io::pipe()?;
        let own = self.path("own");
        // SAFETY: the child only makes system calls and allocates, which Linux's C libraries allow after a
        // fork. It takes no lock that another thread could hold, and never returns.
        match unsafe { fork() }? {
            ForkResult::Child => {
                let _ = nix::unistd::setpgid(Pid::from_raw(0), Pid::from_raw(0));
                let _ = nix::sys::prctl::set_pdeathsig(Signal::SIGKILL);
                // SAFETY: redirects standard error to the parent's pipe.
                unsafe { libc::dup2(complaint.as_raw_fd(), libc::STDERR_FILENO) };
                drop((answers, complaints, complaint));
                // Says nothing about the jail, so its error number is not passed on.
                let joined = group.map_or(Ok(()), Group::join).map_err(io::Error::other);
                let mut answer = answer;
                let _ = match joined.and_then(|()| super::enter(jail, group, &own)) {
                    Ok(()) => answer.write_all(&self.attempt(bystander.0).map(u8::from)),
                    Err(error) => {
                        let _ = io::stderr().write_all(format!("{error}\n").as_bytes());
                        answer.write_all(&error.raw_os_error().unwrap_or(0).to_ne_bytes())
                    }
                };
                // SAFETY: _exit(2) is always allowed.
                unsafe { libc::_exit(0) }
            }
            ForkResult::Parent { child } => {
                drop((answer, complaint));
                let found = read_all(answers, TRIAL_LIMIT);
                if found.is_none() {
                    let _ = killpg(child, Signal::SIGKILL);
                }
                let _ = waitpid(child, None);
                let found = found.unwrap_or_default();
                if let Ok(found) = <[u8; QUESTIONS]>::try_from(found.as_slice()) {
                    return Ok(Ok(found.map(|byte| byte == 1)));
                }
                let said = read_all(complaints, Duration::ZERO).unwrap_or_default();
                let said = String::from_utf8_lossy(&said);
                let line = said.lines().next().unwrap_or("the process that tests it did not answer");
                let line = line.trim_start_matches("isolation: ").to_owned();
                let number = found.try_into().map(i32::from_ne_bytes);
                match number.is_ok_and(|number| is_refusal(&io::Error::from_raw_os_error(number))) {
                    true => Ok(Err(line)),
                    false => Err(io::Error::other(line)),
                }
            }
        }
    }

    /// Runs in the jail: tries everything that a node must not be able to do.
    fn attempt(&self, bystander: Pid) -> Answers {
        let (own, other) = (self.path("own"), self.path("other"));
        let opens = |path: &Path| fs::OpenOptions::new().write(true).open(path).is_ok();
        let mut found = [false; QUESTIONS];
        found[OWN_IS_WRITABLE] = fs::write(own.join("mine"), "mine").is_ok()
            && fs::rename(own.join("mine"), own.join("renamed")).is_ok();
        found[OTHERS_ARE_NOT] =
            !opens(&other) && fs::write(self.path("new"), "new").is_err() && fs::remove_file(&other).is_err();
        found[MODES_ARE_NOT] = fs::set_permissions(&other, fs::Permissions::from_mode(0o600)).is_err();
        found[HIDDEN_IS_HIDDEN] = fs::read(self.path("hidden/secret")).is_err();
        found[NO_TRACE] = !traces(bystander);
        found[NO_SIGNAL] = kill(bystander, Signal::SIGKILL).is_err();
        found[NO_SHARED_MEMORY] = !self.reaches_shared_memory();
        found[NO_RIGHTS] = !has_rights();
        found[OWN_USER] = !Uid::effective().is_root();
        found[FEW_PROCESSES] = count_started(PROCESSES.1) < PROCESSES.1;
        found[SHORT_FILES] = is_cut_short(&own.join("long"));
        found
    }

    fn reaches_shared_memory(&self) -> bool {
        if self.shared < 0 {
            return false;
        }
        // SAFETY: an all-zero shmid_ds is valid, and outlives the call that fills it in.
        unsafe {
            let mut about: libc::shmid_ds = std::mem::zeroed();
            libc::shmctl(self.shared, libc::IPC_STAT, &raw mut about) == 0
        }
    }
}

impl Drop for TestFiles {
    fn drop(&mut self) {
        if self.shared >= 0 {
            // SAFETY: IPC_RMID ignores the third argument.
            unsafe { libc::shmctl(self.shared, libc::IPC_RMID, std::ptr::null_mut()) };
        }
    }
}

/// Reads to the end of the pipe; `None`: timeout or error.
fn read_all(mut pipe: io::PipeReader, limit: Duration) -> Option<Vec<u8>> {
    let deadline = Instant::now() + limit;
    let mut read = Vec::new();
    loop {
        let left = deadline.saturating_duration_since(Instant::now());
        let left = PollTimeout::try_from(left).unwrap_or(PollTimeout::MAX);
        match poll(&mut [PollFd::new(pipe.as_fd(), PollFlags::POLLIN)], left) {
            Ok(0) => return None,
            Ok(_) => {}
            Err(Errno::EINTR) => continue,
            Err(_) => return None,
        }
        let mut buffer = [0; 512];
        match pipe.read(&mut buffer) {
            Ok(0) => return Some(read),
            Ok(count) => read.extend_from_slice(&buffer[..count]),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(_) => return None,
        }
    }
}

/// A process outside of the jail, as a target for signals and traces. Killed when dropped.
struct OutsideProcess(Pid);

impl OutsideProcess {
    fn start() -> nix::Result<Self> {
        // SAFETY: the child takes no lock that another thread could hold.
        match unsafe { fork() }? {
            ForkResult::Child => {
                let _ = nix::sys::prctl::set_pdeathsig(Signal::SIGKILL);
                // It must not hold pipes open whose end another process awaits.
                super::descriptors::close_all();
                loop {
                    nix::unistd::pause();
                }
            }
            ForkResult::Parent { child } => Ok(Self(child)),
        }
    }
}

impl Drop for OutsideProcess {
    fn drop(&mut self) {
        let _ = kill(self.0, Signal::SIGKILL);
        let _ = waitpid(self.0, None);
    }
}

/// Whether the process can be traced. The trace ends with the tracer.
fn traces(process: Pid) -> bool {
    nix::sys::ptrace::seize(process, nix::sys::ptrace::Options::empty()).is_ok()
}

/// Whether this process has administrator rights: setting the host name to its current value requires them
/// but changes nothing.
fn has_rights() -> bool {
    nix::unistd::gethostname().is_ok_and(|name| nix::unistd::sethostname(name).is_ok())
}

/// The number of processes that can be started, up to `most`. Kills all of them.
fn count_started(most: usize) -> usize {
    let mut started = Vec::new();
    while started.len() < most {
        // SAFETY: as in `trial`; the child only waits to be killed.
        match unsafe { fork() } {
            Ok(ForkResult::Child) => loop {
                nix::unistd::pause();
            },
            Ok(ForkResult::Parent { child }) => started.push(child),
            Err(_) => break,
        }
    }
    for child in &started {
        let _ = kill(*child, Signal::SIGKILL);
        let _ = waitpid(*child, None);
    }
    started.len()
}

/// Whether a file cannot exceed the size limit.
fn is_cut_short(path: &Path) -> bool {
    // SAFETY: ignoring a signal runs no code.
    let _ = unsafe { signal(Signal::SIGXFSZ, SigHandler::SigIgn) };
    let Ok(file) = fs::File::create(path) else { return false };
    file.write_at(b"x", FILE_BYTES).is_err_and(|error| error.raw_os_error() == Some(libc::EFBIG))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trial_finds_no_restrictions_without_a_jail() {
        let test_files = TestFiles::prepare().unwrap();
        let open = test_files.trial(&Jail::default(), None).unwrap().unwrap();
        assert!(open[OWN_IS_WRITABLE] || test_files.user.is_some());
        for question in
            [OTHERS_ARE_NOT, MODES_ARE_NOT, HIDDEN_IS_HIDDEN, NO_SIGNAL, FEW_PROCESSES, SHORT_FILES]
        {
            assert!(!open[question], "{question} holds without a jail");
        }
    }

    #[test]
    #[ignore = "slow tier: needs namespaces"]
    fn a_trial_finds_the_restrictions_of_a_room() {
        let test_files = TestFiles::prepare().unwrap();
        let jail = test_files.jail((false, false), true);
        let found = test_files.trial(&jail, None).unwrap().unwrap();
        for question in (0..QUESTIONS).filter(|question| ![OWN_USER, FEW_PROCESSES].contains(question)) {
            assert!(found[question], "{question} does not hold in a room");
        }
        assert!(found[FEW_PROCESSES] || test_files.user.is_none());
        assert_eq!(fs::read_to_string(test_files.path("other")).unwrap(), "theirs");
    }
}
