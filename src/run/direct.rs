//! The user's commands for a cluster that already runs. They are plain children of the harness, because under a warden
//! a server that an `undo` has started again would end with that command.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;

use super::commands::OUTPUT_LINES;
use super::plan::ProcessPlan;
use workload::fault::world::CommandEnd;

/// How much of the end of a command's output is read for its last lines, bytes.
const TAIL_BYTES: u64 = 4096;

/// The command under way at each node.
#[derive(Default)]
pub(super) struct DirectCommands(BTreeMap<String, Started>);

struct Started {
    child: Child,
    log: PathBuf,
    /// Where its output begins in the log.
    offset: u64,
}

impl DirectCommands {
    /// Starts `argv` in the working directory of `node`.
    pub fn begin(
        &mut self,
        node: &ProcessPlan,
        argv: &[String],
        env: &BTreeMap<String, String>,
    ) -> Result<(), String> {
        let (program, arguments) = argv.split_first().ok_or("the command is empty")?;
        let log = node.dir.with_file_name(format!("{}+commands.log", node.id));
        let start = || {
            let output = File::options().create(true).append(true).open(&log)?;
            let offset = output.metadata()?.len();
            let mut command = Command::new(program);
            command.args(arguments).envs(env).current_dir(&node.cwd);
            // In a group of its own, Ctrl-C does not end it halfway.
            command.process_group(0).stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output);
            io::Result::Ok(Started { child: command.spawn()?, log: log.clone(), offset })
        };
        self.0.insert(node.id.clone(), start().map_err(|error| format!("`{program}`: {error}"))?);
        Ok(())
    }

    /// `None`: it has not ended yet.
    pub fn outcome(&mut self, node: &str) -> Option<CommandEnd> {
        let status = self.0.get_mut(node)?.child.try_wait().transpose()?;
        let output = self.0.remove(node)?.last_lines().unwrap_or_default();
        Some(CommandEnd { code: status.ok().and_then(|status| status.code()), output })
    }

    pub fn abort(&self, node: &str) {
        // The id is still that of the child, which has not been waited for. It may have ended meanwhile.
        if let Some(Started { child, .. }) = self.0.get(node) {
            let _ = killpg(Pid::from_raw(child.id().cast_signed()), Signal::SIGKILL);
        }
    }
}

impl Started {
    fn last_lines(&self) -> io::Result<Vec<String>> {
        let (mut log, mut tail) = (File::open(&self.log)?, Vec::new());
        log.seek(SeekFrom::Start(self.offset.max(log.metadata()?.len().saturating_sub(TAIL_BYTES))))?;
        log.take(TAIL_BYTES).read_to_end(&mut tail)?;
        let tail = String::from_utf8_lossy(&tail);
        let lines: Vec<&str> = tail.lines().filter(|line| !line.trim().is_empty()).collect();
        Ok(lines[lines.len().saturating_sub(OUTPUT_LINES)..].iter().map(|&line| line.to_owned()).collect())
    }
}
