//! The simulator's process.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::os::fd::AsFd as _;
use std::process::{Child, Command, Stdio};

use nix::poll::{PollFd, PollFlags, poll};

use crate::options::Options;
use reports::progress::ProgressMode;
use simulator::{Job, Report};

/// How often it looks for progress and interrupts.
const POLL_MS: u8 = 50;

/// Dropping it ends all processes of the simulation, as does the end of this process.
pub struct Session {
    child: Child,
    output: BufReader<File>,
}

impl Session {
    pub fn start(job: &Job) -> io::Result<Self> {
        let output = job.folder.join(simulator::OUTPUT);
        let output = BufReader::new(File::create(&output).and_then(|_| File::open(&output))?);
        let mut command = Command::new(std::env::current_exe()?);
        let child = command.arg("simulator").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let (session, line) = (Self { child, output }, serde_json::to_string(job)?);
        session.child.stdin.iter().try_for_each(|mut input| writeln!(input, "{line}"))?;
        Ok(session)
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Shows progress until the simulation has ended or stopped. `None`: the user has interrupted it.
    pub fn report(&mut self, options: &Options) -> Result<Option<Report>, String> {
        let broken = || "the simulator has ended without a report".to_owned();
        let (mut answer, mut line) =
            (BufReader::new(self.child.stdout.take().ok_or_else(broken)?), String::new());
        while !options.interrupt.asked() {
            let has_ended =
                poll(&mut [PollFd::new(answer.get_ref().as_fd(), PollFlags::POLLIN)], POLL_MS) == Ok(1);
            while options.progress != ProgressMode::Quiet
                && self.output.read_line(&mut line).is_ok()
                && line.ends_with('\n')
            {
                reports::eprint!("{}", std::mem::take(&mut line));
            }
            if has_ended {
                line.clear();
                answer.read_line(&mut line).map_err(|_| broken())?;
                return serde_json::from_str(&line).map_err(|_| broken())?;
            }
        }
        Ok(None)
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        // This closes its input first.
        let _ = self.child.wait();
    }
}
