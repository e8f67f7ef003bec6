//! Running the programs that do the work.

use std::fs::File;
use std::io::{self, Read as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

use crate::Error;

/// How many of a tool's last lines explain its failure, and how many characters of each.
const LAST_LINES: usize = 15;
const LINE_CHARS: usize = 300;
/// The most that is read of a Dockerfile, a script or a list of users.
const TEXT_BYTES: u64 = 1 << 20;

/// A program with its first arguments, such as `docker compose`.
#[derive(Clone, Debug)]
pub struct Tool(pub Vec<String>);

impl Tool {
    /// The command in the environment variable `variable`, or else the first of `usual` for which `works` holds.
    pub(crate) fn find(variable: &str, usual: &[&str], works: impl Fn(&Tool) -> bool) -> Option<Self> {
        let tool = |text: &str| shell_words::split(text).ok().filter(|words| !words.is_empty()).map(Tool);
        match std::env::var(variable).ok().and_then(|text| tool(&text)) {
            Some(chosen) => Some(chosen),
            None => usual.iter().filter_map(|text| tool(text)).find(works),
        }
    }

    pub(crate) fn command(&self) -> Command {
        let mut command = Command::new(&self.0[0]);
        command.args(&self.0[1..]).stdin(Stdio::null());
        // SAFETY: prctl(2) is async-signal-safe.
        unsafe {
            // With SIGTERM an engine removes what it has half made.
            std::os::unix::process::CommandExt::pre_exec(&mut command, || {
                Ok(nix::sys::prctl::set_pdeathsig(nix::sys::signal::Signal::SIGTERM)?)
            });
        }
        command
    }

    /// Its standard output and standard error with these further arguments. `failure` says what it means if it fails.
    pub(crate) fn run<S: AsRef<std::ffi::OsStr>>(
        &self,
        arguments: &[S],
        failure: &str,
    ) -> Result<[String; 2], Error> {
        let name = self.0.join(" ");
        let output = self.command().args(arguments).output();
        let output =
            output.map_err(|error| Error::new(format!("{failure}: `{name}` does not start: {error}")))?;
        let texts = [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
        if output.status.success() {
            return Ok(texts);
        }
        let lines: Vec<&str> =
            texts.iter().flat_map(|text| text.lines()).filter(|line| !line.trim().is_empty()).collect();
        let last = lines[lines.len().saturating_sub(LAST_LINES)..].iter();
        // A build prints what its Dockerfile chooses, which must not steer a terminal or a CI service.
        let shown = |line: &&str| {
            format!("\n| {}", line.chars().filter(|c| !c.is_control()).take(LINE_CHARS).collect::<String>())
        };
        Err(Error::with_help(failure, format!("`{name}` says:{}", last.map(shown).collect::<String>())))
    }
}

/// The beginning of a regular file, as text.
pub(crate) fn read_text(path: &Path) -> io::Result<String> {
    // Opening a pipe would wait for a writer.
    let file = File::options().read(true).custom_flags(libc::O_NONBLOCK).open(path)?;
    if !file.metadata()?.is_file() {
        return Err(io::Error::other("it is no regular file"));
    }
    let mut bytes = Vec::new();
    file.take(TEXT_BYTES).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}
