//! Starting the agent on a host with the user's `ssh`.

use std::io::{self, BufRead as _, BufReader, Read, Write as _};
use std::net::{Ipv4Addr, SocketAddr, ToSocketAddrs as _};
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::protocol::{GREETING, PROGRAM, UNDO};
use crate::log::{Lines, Log, Mark};

/// Replaces `ssh`, as `GIT_SSH_COMMAND` does for git.
const SSH_VARIABLE: &str = "HARNESS_SSH";
/// Names the program that is copied to the hosts in place of this one.
const AGENT_VARIABLE: &str = "HARNESS_AGENT";

/// No prompt, no terminal, none of the user's forwardings, and an end if the host falls silent. Host keys are the user's business.
const OPTIONS: [&str; 7] = [
    "BatchMode=yes",
    "ConnectTimeout=15",
    "ServerAliveInterval=5",
    "ServerAliveCountMax=3",
    "ClearAllForwardings=yes",
    "ControlMaster=no",
    "RemoteCommand=none",
];
/// The script's first line, which goes on with the host's system and processor.
const ARRIVED: &str = "harness-host ";
/// The agent is sent in pieces of this size, the last one filled with zeros, so that the script reads no byte beyond it.
const PIECE: usize = 256 << 10;
/// How long logging in, each piece, and the agent's start may take.
const STEP_LIMIT: Duration = Duration::from_secs(45);
/// The most that start-up files of a shell may print.
const MAX_CHATTER: u64 = 1 << 20;

/// A running `ssh`.
#[derive(Debug)]
pub(super) struct Ssh {
    child: Mutex<Child>,
    /// Its standard error, and that of the agent.
    errors: Arc<Log>,
}

impl Ssh {
    /// Its last words, to follow a sentence.
    pub fn last_words(&self) -> String {
        let lines = self.errors.since(0);
        let last = lines[lines.len().saturating_sub(3)..].iter().map(|line| line.text.trim());
        let words = last.filter(|line| !line.is_empty()).collect::<Vec<_>>().join(" ");
        if words.is_empty() { words } else { format!(" ({words})") }
    }

    /// Waits for its end, and kills it after `limit`. Returns whether it has ended by itself.
    pub fn end(&self, limit: Duration) -> bool {
        let deadline = Instant::now() + limit;
        loop {
            let mut child = self.child.lock();
            if !matches!(child.try_wait(), Ok(None)) {
                return true;
            }
            if Instant::now() >= deadline {
                // With its proxy command, if it has one. It has not been reaped, so the group is still its own.
                let group = nix::unistd::Pid::from_raw(child.id().cast_signed());
                let _ = nix::sys::signal::killpg(group, crate::Signal::SIGKILL);
                let _ = child.wait();
                return false;
            }
            drop(child);
            std::thread::sleep(Duration::from_millis(5));
        }
    }
}

fn command() -> Result<Command, String> {
    let text = std::env::var(SSH_VARIABLE).unwrap_or_default();
    let words =
        shell_words::split(&text).map_err(|error| format!("{SSH_VARIABLE} is no command: {error}"))?;
    let mut command = Command::new(words.first().map_or("ssh", String::as_str));
    // Of two values for an option, ssh takes the first. Flags win over both: no node gets the user's keys (-a) or display (-x).
    command.args(words.iter().skip(1)).args(["-T", "-a", "-x"]);
    command.args(OPTIONS.iter().flat_map(|option| ["-o", option]));
    // SAFETY: setsid(2) is async-signal-safe. Without a terminal, Ctrl-C does not end ssh before the run has cleaned up, and no
    // program that it starts can ask for a password.
    unsafe {
        command.pre_exec(|| Ok(nix::unistd::setsid().map(drop)?));
    }
    Ok(command)
}

/// ssh takes a port only in a URI.
fn operand(destination: &str) -> String {
    let has_port = destination.split_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    if has_port { format!("ssh://{destination}") } else { destination.to_owned() }
}

/// The addresses of the machine that ssh's configuration means by `destination`. None if only a jump host knows them.
pub(super) fn addresses(destination: &str) -> Vec<Ipv4Addr> {
    let ask =
        |mut ssh: Command| ssh.args(["-G", "--", &operand(destination)]).stdin(Stdio::null()).output().ok();
    let settings = command().ok().and_then(ask).map(|output| output.stdout).unwrap_or_default();
    let settings = String::from_utf8_lossy(&settings);
    let name = settings.lines().find_map(|line| line.strip_prefix("hostname "));
    let found = name.and_then(|name| (name, 0).to_socket_addrs().ok()).into_iter().flatten();
    found.filter_map(|address| if let SocketAddr::V4(v4) = address { Some(*v4.ip()) } else { None }).collect()
}

/// What the host runs. It is one line without single quotes, backslashes and exclamation marks, which every login shell hands on
/// to `sh` as it is. `timeout` is its lease until the agent runs.
fn script(pieces: usize) -> String {
    let length = pieces * PIECE;
    format!(
        "sh -c 'd=$(mktemp -d \"${{TMPDIR:-/tmp}}/harness.XXXXXXXXXX\") && cd \"$d\" && d=$PWD || exit; \
         clear() {{ chmod -R u+rwx \"$d\"; rm -rf \"$d\"; }}; \
         finish() {{ exec >/dev/null 2>&1; cd /; sh \"$d/{UNDO}\"; clear || {{ sleep 2; clear; }}; }}; \
         trap finish EXIT; trap exit HUP INT TERM PIPE; \
         echo; echo \"{ARRIVED}$(uname -sm)\"; i=0; \
         while [ $i -lt {pieces} ]; do timeout 20 dd bs={PIECE} count=1 iflag=fullblock status=none >>{PROGRAM} || exit; i=$((i+1)); done; \
         [ $(wc -c <{PROGRAM}) -eq {length} ] && chmod u+x {PROGRAM} && \"$d/{PROGRAM}\" agent'"
    )
}

/// Whether a program that was built for this machine can run on one of which `uname -sm` says that.
fn is_alike(uname: &str) -> bool {
    uname == format!("Linux {}", std::env::consts::ARCH)
}

const STATIC_BUILD: &str =
    "Use the static binary of a release for the host's processor, or name that in HARNESS_AGENT";

/// Skips what start-up files print, up to the line that begins with `mark`. Returns the rest of that line.
fn skip_to(output: &mut BufReader<ChildStdout>, mark: &str) -> Option<String> {
    let lines = output.take(MAX_CHATTER).split(b'\n').map_while(Result::ok);
    let printable = |rest: &[u8]| rest.trim_ascii().escape_ascii().to_string();
    lines.into_iter().find_map(|line| line.strip_prefix(mark.as_bytes()).map(printable))
}

/// Why the agent did not greet.
enum Setback {
    Login,
    Unlike(String),
    Copy,
    Start,
    Version(String),
}

/// Logs in, and starts the agent. What ssh and the agent complain of goes to `errors`.
///
/// # Errors
/// A sentence with the remedy, of which the host is the subject.
pub(super) fn start(
    destination: &str,
    errors: Log,
    is_interrupted: &(dyn Fn() -> bool + Sync),
) -> Result<(Ssh, ChildStdin, BufReader<ChildStdout>), String> {
    let chosen = std::env::var_os(AGENT_VARIABLE).filter(|path| !path.is_empty()).map(PathBuf::from);
    let path = chosen.clone().unwrap_or_else(|| "/proc/self/exe".into());
    let unreadable = |error| format!("cannot get {}: {error}. {STATIC_BUILD}", path.display());
    let program = std::fs::File::open(&path).map_err(unreadable)?;
    let pieces = (program.metadata().map_err(unreadable)?.len() as usize).div_ceil(PIECE);

    let mut command = command().map_err(|why| format!("cannot be reached: {why}"))?;
    command.args(["--", &operand(destination), &script(pieces)]);
    let spawned = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
    let mut child = spawned.map_err(|error| {
        let name = command.get_program().display();
        format!("cannot be reached, as `{name}` does not start: {error}. To install OpenSSH: sudo apt-get install openssh-client")
    })?;
    let pipes = child.stdin.take().zip(child.stdout.take()).zip(child.stderr.take());
    let ssh = Ssh { child: Mutex::new(child), errors: Arc::new(errors) };
    let ((mut input, output), mut stderr) = pipes.ok_or("cannot be reached: ssh has no pipes")?;
    let (log, (logging, logged)) = (Arc::clone(&ssh.errors), mpsc::channel::<()>());
    std::thread::spawn(move || {
        let (mut lines, mut buffer) = (Lines::new(Mark::Err), [0; 4096]);
        while let Ok(count @ 1..) = stderr.read(&mut buffer) {
            lines.push(&log, &buffer[..count]);
        }
        lines.finish(&log);
        drop(logging);
    });

    let (step, steps) = mpsc::channel();
    let talk = std::thread::spawn(move || {
        let mut output = BufReader::new(output);
        let uname = skip_to(&mut output, ARRIVED).ok_or(Setback::Login)?;
        if chosen.is_none() && !is_alike(&uname) {
            return Err(Setback::Unlike(uname));
        }
        let mut program = program.chain(io::repeat(0));
        let mut piece = vec![0; PIECE];
        for _ in 0..pieces {
            let _ = step.send(());
            program
                .read_exact(&mut piece)
                .and_then(|()| input.write_all(&piece))
                .map_err(|_| Setback::Copy)?;
        }
        let (name, version) = GREETING.split_once(' ').unwrap_or_default();
        match skip_to(&mut output, name).ok_or(Setback::Start)? {
            its if its == version => Ok((input, output)),
            its => Err(Setback::Version(its)),
        }
    });
    let (mut moved, mut is_stuck) = (Instant::now(), false);
    while !is_stuck {
        match steps.recv_timeout(Duration::from_millis(50)) {
            Ok(()) => moved = Instant::now(),
            Err(RecvTimeoutError::Disconnected) => break,
            Err(RecvTimeoutError::Timeout) => {}
        }
        is_stuck = moved.elapsed() > STEP_LIMIT || is_interrupted();
    }
    if is_stuck {
        ssh.end(Duration::ZERO);
        return Err(format!("did not answer in time{}", ssh.last_words()));
    }
    let setback = match talk.join().unwrap_or(Err(Setback::Start)) {
        Ok((input, output)) => return Ok((ssh, input, output)),
        Err(setback) => setback,
    };
    ssh.end(Duration::from_secs(5));
    let _ = logged.recv_timeout(Duration::from_secs(1));
    let said = ssh.last_words();
    Err(match setback {
        Setback::Login => format!(
            "cannot be logged in to{said}. `ssh {} true` must succeed without asking anything: accept the host's key once, and \
             give ssh your own with `ssh-add` or in ~/.ssh/config",
            operand(destination)
        ),
        Setback::Unlike(uname) => {
            let (system, processor) = (std::env::consts::OS, std::env::consts::ARCH);
            format!("is {uname}, and this harness is built for {system} {processor}. {STATIC_BUILD}")
        }
        Setback::Copy => format!(
            "did not take the copy of the harness{said}. If its connection is sound, it lacks room in /tmp, or in its TMPDIR"
        ),
        Setback::Start => format!(
            "cannot run the copy of the harness{said}. {STATIC_BUILD}: one from `cargo install` needs the libraries of the \
             machine that has built it. The host's /tmp, or its TMPDIR, must allow programs"
        ),
        Setback::Version(its) => {
            format!("got version {its} of the harness from {AGENT_VARIABLE}, which is not this one")
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_script_is_one_word_to_any_shell() {
        let script = script(3);
        let inner = script.strip_prefix("sh -c '").unwrap().strip_suffix('\'').unwrap();
        assert!(!inner.contains(['\'', '\\', '!', '\n']), "{inner}");
    }

    #[test]
    fn only_a_port_makes_a_uri() {
        assert_eq!(
            ["me@one", "me@one:2222", "me@fe80::1"].map(operand),
            ["me@one", "ssh://me@one:2222", "me@fe80::1"]
        );
    }
}
