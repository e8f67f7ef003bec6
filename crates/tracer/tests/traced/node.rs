//! A tracer with a folder, and the processes that it traces.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{ChildStdin, Command, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use tempfile::TempDir;
use tracer::old_calls::SYS_open;
use tracer::{Loss, Traced, Tracer};

use crate::programs;

pub const DISK: Traced = Traced::DISK;
pub const CLOCK: Traced = Traced::CLOCK;
pub const PATIENCE: Duration = Duration::from_secs(120);

pub fn wait_until(what: &str, mut holds: impl FnMut() -> bool) {
    let began = Instant::now();
    while !holds() {
        assert!(began.elapsed() < PATIENCE, "waited in vain until {what}");
        thread::sleep(Duration::from_millis(1));
    }
}

pub struct Node {
    pub tracer: Tracer,
    what: Traced,
    folder: TempDir,
}

impl Node {
    /// Faults leave its folder `shared` out.
    pub fn new(what: Traced) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let shared = folder.path().canonicalize().unwrap().join("shared");
        Self { tracer: Tracer::start("test", what, vec![shared]).unwrap(), what, folder }
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().canonicalize().unwrap().join(name)
    }

    /// `None` if there is no such file.
    pub fn read(&self, name: &str) -> Option<String> {
        fs::read(self.path(name)).ok().map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
    }

    pub fn cut(&self) -> Loss {
        self.tracer.lose_power(None).unwrap()
    }

    pub fn puppet(&self) -> Process {
        self.start(programs::command("puppet"))
    }

    /// The tracer reaps it.
    pub fn start(&self, mut command: Command) -> Process {
        let (entrance, what) = (self.tracer.entrance().unwrap(), self.what);
        unsafe { command.pre_exec(move || tracer::enter(entrance.as_raw_fd(), what)) };
        Process::start(command.current_dir(self.folder.path()))
    }
}

/// Fails the test unless the program is there.
pub fn require(program: &str) -> Command {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let is_there = std::env::split_paths(&path).any(|folder| folder.join(program).is_file());
    assert!(is_there, "this test needs `{program}` on the PATH; `.ci/install` installs it");
    Command::new(program)
}

/// A file of `programs/`.
pub fn source(name: &str) -> PathBuf {
    [env!("CARGO_MANIFEST_DIR"), "tests/traced/programs", name].iter().collect()
}

pub struct Process {
    pub pid: i32,
    input: ChildStdin,
    lines: Receiver<String>,
}

impl Process {
    /// In a process group of its own.
    #[expect(clippy::zombie_processes, reason = "a wait would take the events of a traced child")]
    pub fn start(command: &mut Command) -> Self {
        let mut child =
            command.process_group(0).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let (output, (tell, lines)) = (BufReader::new(child.stdout.take().unwrap()), mpsc::channel());
        thread::spawn(move || output.lines().try_for_each(|line| tell.send(line.unwrap()).ok()));
        Self { pid: child.id() as i32, input: child.stdin.take().unwrap(), lines }
    }

    /// The numbers that it has printed and that were not taken yet.
    pub fn said(&self) -> impl Iterator<Item = i64> {
        self.lines.try_iter().map(|line| line.parse().unwrap())
    }

    pub fn send(&self, line: &str) {
        (&self.input).write_all(format!("{line}\n").as_bytes()).unwrap();
    }

    /// The next line of its output, which is a number. `None` at the end.
    pub fn next(&self) -> Option<i64> {
        match self.lines.recv_timeout(PATIENCE) {
            Ok(line) => Some(line.parse().unwrap_or_else(|_| panic!("the process says {line:?}"))),
            Err(RecvTimeoutError::Disconnected) => None,
            Err(RecvTimeoutError::Timeout) => panic!("the process says nothing"),
        }
    }

    pub fn ask(&self, line: &str) -> i64 {
        self.send(line);
        self.next().unwrap_or_else(|| panic!("the process has ended at {line}"))
    }

    pub fn signal(&self, signal: i32) {
        assert_eq!(unsafe { libc::killpg(self.pid, signal) }, 0);
    }

    /// A system call of the puppet, which may fail.
    pub fn attempt(&self, number: i64, arguments: &str) -> i64 {
        self.ask(format!("call {number} {arguments}").trim_end())
    }

    #[track_caller]
    pub fn call(&self, number: i64, arguments: &str) -> i64 {
        let result = self.attempt(number, arguments);
        assert!(result >= 0, "call {number} with {arguments} fails with {result}");
        result
    }

    /// For reading and writing. It is created if it is missing.
    #[track_caller]
    pub fn open(&self, name: &str, flags: i32) -> i64 {
        self.call(SYS_open, &format!("'{name} {} {}", flags | libc::O_RDWR | libc::O_CREAT, 0o640))
    }

    #[track_caller]
    pub fn write(&self, fd: i64, text: &str) {
        assert_eq!(self.call(libc::SYS_write, &format!("{fd} '{text} {}", text.len())), text.len() as i64);
    }

    #[track_caller]
    pub fn write_at(&self, fd: i64, offset: usize, text: &str) {
        self.call(libc::SYS_pwrite64, &format!("{fd} '{text} {} {offset}", text.len()));
    }

    #[track_caller]
    pub fn sync(&self, fd: i64) {
        self.call(libc::SYS_fsync, &fd.to_string());
    }

    #[track_caller]
    pub fn sync_folder(&self, name: &str) {
        self.sync(self.call(SYS_open, &format!("'{name} 0")));
    }

    /// Stores to its memory.
    pub fn poke(&self, address: i64, text: &str) {
        self.ask(&format!("poke {address} {text}"));
    }

    /// Opens a file, writes to it and syncs it.
    #[track_caller]
    pub fn store(&self, name: &str, text: &str) -> i64 {
        let fd = self.open(name, 0);
        self.write(fd, text);
        self.sync(fd);
        fd
    }
}
