//! A run as a process of its own: neither its crash nor its namespaces affect other runs.

use std::io::{self, BufRead as _, BufReader, Read as _};
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::Stop;

const POLL: Duration = Duration::from_millis(20);
/// How long a run with a time limit may take to clean up after it was asked to end.
const GRACE: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunEnd {
    /// It exited with this code.
    Code(u8),
    /// It was killed by a signal that the harness did not send.
    Signal(i32),
    /// It exceeded its time limit.
    TimedOut,
    /// It was asked to end because all work was stopped.
    Interrupted,
}

/// A process that has ended, with all its nodes.
#[derive(Clone, Copy, Debug)]
pub struct Ended {
    pub end: RunEnd,
    /// Its own status, also if it was asked to end.
    pub status: ExitStatus,
    /// CPU time of the process and its descendants, seconds.
    pub cpu_s: f64,
    pub took: Duration,
}

/// Runs `command`, which has its standard output and error set. It gets SIGTERM when `stop` is true or `limit` is over.
/// With a limit, it is killed if it does not end then; without one, it may take its time to judge what it has recorded.
///
/// # Errors
/// The process cannot be started.
pub fn run(command: &mut Command, limit: Option<Duration>, stop: Stop<'_>) -> io::Result<Ended> {
    wait(start(command)?, limit, stop)
}

/// Like [`run`] without a limit, and also returns the standard output. `on_error` gets each line of the standard error
/// as it is printed.
///
/// # Errors
/// The process cannot be started, or its output cannot be read.
pub fn output(
    command: &mut Command,
    stop: Stop<'_>,
    mut on_error: impl FnMut(&str) + Send,
) -> io::Result<(Ended, Vec<u8>)> {
    let mut child = start(command.stdout(Stdio::piped()).stderr(Stdio::piped()))?;
    let (stdout, stderr) = (child.stdout.take(), child.stderr.take());
    let (mut printed, mut read) = (Vec::new(), Ok(0));
    let ended = std::thread::scope(|scope| {
        scope.spawn(|| read = stdout.map_or(Ok(0), |mut stdout| stdout.read_to_end(&mut printed)));
        scope.spawn(|| {
            let lines = stderr.into_iter().flat_map(|stderr| BufReader::new(stderr).split(b'\n'));
            lines.map_while(Result::ok).for_each(|line| on_error(&String::from_utf8_lossy(&line)));
        });
        wait(child, None, stop)
    })?;
    read.map(|_| (ended, printed))
}

fn start(command: &mut Command) -> io::Result<Child> {
    adopt_orphans();
    die_with_us(command);
    command.envs(images::pins().map(|pins| (images::PINS_VARIABLE, pins)));
    // Ctrl-C must only reach this process, which passes it on once: a second signal would end a run without a verdict.
    command.process_group(0).stdin(Stdio::null()).spawn()
}

fn wait(child: Child, limit: Option<Duration>, stop: Stop<'_>) -> io::Result<Ended> {
    let began = Instant::now();
    // The pid is valid until it is reaped.
    let pid = Pid::from_raw(child.id().cast_signed());
    let mut asked: Option<(Instant, RunEnd)> = None;
    let (status, cpu_s) = loop {
        if let Some(ended) = reap(pid)? {
            break ended;
        }
        match asked {
            None => {
                let is_late = limit.is_some_and(|limit| began.elapsed() > limit);
                let why =
                    if stop() { Some(RunEnd::Interrupted) } else { is_late.then_some(RunEnd::TimedOut) };
                if let Some(why) = why {
                    asked = Some((Instant::now(), why));
                    let _ = kill(pid, Signal::SIGTERM);
                }
            }
            Some((since, _)) if limit.is_some() && since.elapsed() > GRACE => {
                // Its warden kills its descendants.
                let _ = kill(pid, Signal::SIGKILL);
            }
            Some(_) => {}
        }
        std::thread::sleep(POLL);
    };
    if status.signal().is_some() {
        // Nodes must not change their files while these are read or removed.
        cluster::warden::await_orphans();
    }
    let end = match (asked, status.code()) {
        (Some((_, why)), _) => why,
        (None, Some(code)) => RunEnd::Code(code as u8),
        (None, None) => RunEnd::Signal(status.signal().unwrap_or_default()),
    };
    Ok(Ended { end, status, cpu_s, took: began.elapsed() })
}

/// Status of a child that has ended, and the CPU time of the child and its descendants, seconds (wait4(2)).
fn reap(pid: Pid) -> io::Result<Option<(ExitStatus, f64)>> {
    let mut status = 0;
    // SAFETY: a rusage contains only numbers, so all-zero is valid.
    let mut usage: libc::rusage = unsafe { std::mem::zeroed() };
    // SAFETY: both pointers are to local variables of the right type.
    match unsafe { libc::wait4(pid.as_raw(), &raw mut status, libc::WNOHANG, &raw mut usage) } {
        0 => Ok(None),
        -1 if Errno::last() == Errno::EINTR => Ok(None),
        -1 => Err(io::Error::last_os_error()),
        _ => {
            let seconds = |time: libc::timeval| time.tv_sec as f64 + time.tv_usec as f64 / 1e6;
            Ok(Some((ExitStatus::from_raw(status), seconds(usage.ru_utime) + seconds(usage.ru_stime))))
        }
    }
}

/// Makes this process a subreaper, so that it can wait for orphans of its children.
pub fn adopt_orphans() {
    let _ = nix::sys::prctl::set_child_subreaper(true);
}

/// Makes the child die with this process, however it ends. The signal is already sent when the *thread* that
/// starts the child ends, so that thread must wait for it.
pub fn die_with_us(command: &mut Command) {
    let us = nix::unistd::getpid();
    // SAFETY: both calls are async-signal-safe, and nothing is allocated between fork and exec.
    unsafe {
        command.pre_exec(move || {
            nix::sys::prctl::set_pdeathsig(Signal::SIGKILL)?;
            // The parent may have died before the previous line.
            if nix::unistd::getppid() != us {
                libc::_exit(127);
            }
            Ok(())
        });
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use super::*;

    fn shell(script: &str) -> Command {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        command
    }

    #[test]
    fn each_way_to_end_is_told_apart() {
        let end = |script: &str, limit| run(&mut shell(script), limit, &|| false).unwrap().end;
        assert_eq!(end("exit 3", None), RunEnd::Code(3));
        assert_eq!(end("kill -9 $$", None), RunEnd::Signal(9));
        assert_eq!(end("exec sleep 300", Some(Duration::ZERO)), RunEnd::TimedOut);
    }

    #[test]
    fn a_stopped_process_has_the_last_word() {
        let is_ready = AtomicBool::new(false);
        let mut command =
            shell("trap 'echo verdict; exit 1' TERM; echo ready >&2; while :; do sleep 0.05; done");
        let on_error = |line: &str| is_ready.store(line == "ready", Ordering::SeqCst);
        let (ended, printed) = output(&mut command, &|| is_ready.load(Ordering::SeqCst), on_error).unwrap();
        assert_eq!((ended.end, ended.status.code()), (RunEnd::Interrupted, Some(1)));
        assert_eq!(printed, b"verdict\n");
    }
}
