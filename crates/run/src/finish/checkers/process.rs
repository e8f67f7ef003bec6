//! The process of a checker, a model or a director. No wait for it is without a time limit, and none of its output without a limit of size.
//!
//! It is the user's own program, so it is not confined. It has a warden as nodes do, which ends it and its children even if the
//! harness is killed.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, ErrorKind, PipeReader, PipeWriter, Read as _, Write};
use std::os::fd::{AsFd as _, AsRawFd as _};
use std::path::Path;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use cluster::{Cluster, ClusterError, EXIT_LOG_LINES, ExitStatus, Launch, NodeSpec, UNBUFFERED};
use config::units::show_duration;
use histories::history::checker::Checker;

const ID: &str = "checker";
/// The most that a checker may print, and a model in one line.
const MAX_PRINTED_BYTES: usize = 16 << 20;
const LOG_LIMIT_BYTES: u64 = 16 << 20;
/// How long a process that was killed, or has closed its output, may take to end.
const END_WITHIN: Duration = Duration::from_secs(2);

/// How often a wait looks whether it was interrupted.
const POLL: Duration = Duration::from_millis(100);

pub(crate) struct Process {
    cluster: Cluster,
    /// It does not block. `None` once it is closed.
    input: Option<PipeWriter>,
    /// `None` after its end.
    output: Option<PipeReader>,
    /// What it has printed and nobody has taken yet.
    printed: Vec<u8>,
    timeout: Duration,
    deadline: Instant,
    /// Whether the user has asked to wait no longer.
    pub is_interrupted: Option<Box<dyn Fn() -> bool + Send>>,
}

/// What a process has left.
pub(crate) struct Ended {
    pub status: ExitStatus,
    pub output: Vec<u8>,
    pub has_read_all: bool,
}

impl Process {
    /// # Errors
    /// Here and below: what went wrong, as words that follow the program's name.
    pub fn start(checker: &Checker, log: Option<&Path>) -> Result<Self, String> {
        let spec = NodeSpec {
            id: ID.to_owned(),
            argv: checker.command.iter().flat_map(|word| words(checker, word)).collect(),
            // A missing flush in a model is not worth a timeout.
            env: BTreeMap::from([(UNBUFFERED.to_owned(), "1".to_owned())]),
            // A stored run may come from another machine.
            cwd: if checker.dir.is_dir() {
                checker.dir.clone()
            } else {
                std::env::current_dir().map_err(unstarted)?
            },
            log_path: log.unwrap_or(Path::new("/dev/null")).to_owned(),
            log_limit_bytes: LOG_LIMIT_BYTES,
            ..NodeSpec::default()
        };
        if spec.argv.is_empty() {
            return Err(unstarted("its command is empty"));
        }
        let launch = Launch { run_id: ID.to_owned(), epoch: Instant::now(), program: None };
        // Its end shows in its pipes, so nobody listens for events.
        let cluster = Cluster::launch(launch, vec![spec], mpsc::channel().0).map_err(unstarted)?;
        let (input, output) = cluster.start_piped(ID).map_err(|error| match error {
            ClusterError::Start { command, error, .. } => {
                unstarted(format!("`{command}`: {error}{}", line_end_hint(checker)))
            }
            other => unstarted(other),
        })?;
        fcntl(&input, FcntlArg::F_SETFL(OFlag::O_NONBLOCK)).map_err(unstarted)?;
        let timeout = Duration::from_millis(checker.timeout_ms.min(u32::MAX.into()));
        let (input, output, deadline) = (Some(input), Some(output), Instant::now() + timeout);
        Ok(Process { cluster, input, output, printed: Vec::new(), timeout, deadline, is_interrupted: None })
    }

    /// Gives it all of its input, and waits for its end.
    pub fn filter(&mut self, write: impl FnOnce(&mut dyn Write) -> io::Result<()>) -> Result<Ended, String> {
        // A second reading end of its input shows afterwards whether it has left something there.
        let spare = self
            .input
            .as_ref()
            .and_then(|input| File::open(format!("/proc/self/fd/{}", input.as_raw_fd())).ok());
        let is_written = match write(self) {
            Err(error) if error.kind() != ErrorKind::BrokenPipe => return Err(error.to_string()),
            written => written.is_ok(),
        };
        self.input = None;
        while self.output.is_some() {
            self.wait(false).map_err(|error| error.to_string())?;
        }
        let status = self.cluster.wait_exit(ID, self.deadline.max(Instant::now() + END_WITHIN));
        let status = status.ok_or_else(|| self.too_slow())?;
        let has_left_some = spare.is_some_and(|mut spare| spare.read(&mut [0]).is_ok_and(|count| count > 0));
        Ok(Ended {
            status,
            output: std::mem::take(&mut self.printed),
            has_read_all: is_written && !has_left_some,
        })
    }

    /// Sends a line, which it must take within its time limit.
    pub fn write_line(&mut self, line: &str) -> Result<(), String> {
        self.deadline = Instant::now() + self.timeout;
        self.write_all(format!("{line}\n").as_bytes()).map_err(|error| self.broken_off(&error))
    }

    /// The next line that is not blank, which it must print within its time limit.
    pub fn read_line(&mut self) -> Result<String, String> {
        self.deadline = Instant::now() + self.timeout;
        let mut searched = 0;
        loop {
            let Some(length) = self.printed[searched..].iter().position(|byte| *byte == b'\n') else {
                searched = self.printed.len();
                self.wait(false).map_err(|error| self.broken_off(&error))?;
                continue;
            };
            let line = String::from_utf8_lossy(&self.printed[..searched + length]).into_owned();
            self.printed.drain(..=std::mem::take(&mut searched) + length);
            if !line.trim().is_empty() {
                return Ok(line);
            }
            if Instant::now() > self.deadline {
                return Err(self.too_slow());
            }
        }
    }

    pub fn has_ended_well(&self) -> bool {
        self.cluster.wait_exit(ID, Instant::now()).is_some_and(|status| status.code == Some(0))
    }

    /// Whether it has printed a further line that nobody has read.
    pub fn has_more(&self) -> bool {
        self.printed.trim_ascii_start().contains(&b'\n')
    }

    fn broken_off(&self, error: &io::Error) -> String {
        if error.kind() != ErrorKind::BrokenPipe {
            return error.to_string();
        }
        match self.cluster.wait_exit(ID, Instant::now() + END_WITHIN) {
            Some(status) => format!("ended before it had answered: {status}"),
            None => "closed its standard input or output before it had answered".to_owned(),
        }
    }

    /// Ends it, and returns the end of its standard error.
    pub fn last_lines(&self) -> Vec<String> {
        // It may have ended already.
        let _ = self.cluster.kill(ID);
        self.cluster.wait_exit(ID, Instant::now() + END_WITHIN);
        self.cluster.log_tail(ID, EXIT_LOG_LINES)
    }

    /// Waits until it has printed something, which is kept, or if `to_write` until its input has room.
    fn wait(&mut self, to_write: bool) -> io::Result<()> {
        let Some(output) = &mut self.output else { return Err(ErrorKind::BrokenPipe.into()) };
        let left = self.deadline.saturating_duration_since(Instant::now());
        let input = self.input.as_ref().filter(|_| to_write);
        let mut ends = vec![PollFd::new(output.as_fd(), PollFlags::POLLIN)];
        ends.extend(input.map(|input| PollFd::new(input.as_fd(), PollFlags::POLLOUT)));
        if self.is_interrupted.as_ref().is_some_and(|is_interrupted| is_interrupted()) {
            return Err(io::Error::other("was interrupted"));
        }
        let pause = if self.is_interrupted.is_some() { left.min(POLL) } else { left };
        match poll(&mut ends, PollTimeout::try_from(pause).unwrap_or(PollTimeout::MAX)) {
            Err(nix::Error::EINTR) => return Ok(()),
            polled => polled?,
        };
        if ends[0].any() == Some(true) {
            let mut part = [0; 1 << 16];
            match output.read(&mut part)? {
                0 => self.output = None,
                count => self.printed.extend_from_slice(&part[..count]),
            }
        }
        match () {
            () if self.printed.len() > MAX_PRINTED_BYTES => {
                Err(io::Error::other(format!("printed more than {} MiB", MAX_PRINTED_BYTES >> 20)))
            }
            () if left.is_zero() => Err(io::Error::other(self.too_slow())),
            () => Ok(()),
        }
    }

    fn too_slow(&self) -> String {
        format!(
            "did not answer within {}; it must flush what it prints, and its `timeout`{} gives it more time",
            show_duration(self.timeout),
            if self.is_interrupted.is_some() { "" } else { ", or `--budget` for a stored history," }
        )
    }
}

/// Its output is read meanwhile, or both sides could wait for each other. Once that has ended, its input counts as closed.
impl Write for Process {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        loop {
            match self.input.as_mut().ok_or(ErrorKind::BrokenPipe)?.write(bytes) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => self.wait(true)?,
                written => return written,
            }
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// What `word` of a command stands for. A built-in program is in Python, and has no file.
fn words(checker: &Checker, word: &str) -> Vec<String> {
    match config::built_in::program_instead_of(&checker.dir.join(word)) {
        Some(text) => vec!["-c".to_owned(), text.to_owned()],
        None => vec![word.to_owned()],
    }
}

/// The kernel takes a carriage return for a part of the interpreter's name, and says that the script is missing.
fn line_end_hint(checker: &Checker) -> &'static str {
    let mut start = [0; 256];
    let count = File::open(&checker.command[0]).and_then(|mut script| script.read(&mut start)).unwrap_or(0);
    let first = start[..count].split(|byte| *byte == b'\n').next().unwrap_or_default();
    if first.starts_with(b"#!") && first.ends_with(b"\r") {
        "; its lines end as on Windows, so save it with those of Unix"
    } else {
        ""
    }
}

fn unstarted(why: impl std::fmt::Display) -> String {
    format!("could not be started: {why}")
}
