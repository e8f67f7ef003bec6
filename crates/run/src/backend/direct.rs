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
use parking_lot::Mutex;

use crate::drive::commands::{Commands, OUTPUT_LINES, Purpose};
use cluster::NodeSpec;
use workload::fault::world::CommandEnd;

/// How much of the end of a command's output is read for its last lines, bytes.
const TAIL_BYTES: u64 = 4096;

pub(super) struct DirectCommands {
    pub specs: Vec<NodeSpec>,
    /// The commands under way, by [their names](Purpose::name).
    pub started: Mutex<BTreeMap<String, Started>>,
}

pub(super) struct Started {
    child: Child,
    log: PathBuf,
    /// Where its output begins in the log.
    offset: u64,
}

impl Commands for DirectCommands {
    fn begin(
        &self,
        node: &str,
        purpose: Purpose,
        argv: Vec<String>,
        env: BTreeMap<String, String>,
    ) -> Result<(), String> {
        let (program, arguments) = argv.split_first().ok_or("the command is empty")?;
        let spec =
            self.specs.iter().find(|spec| spec.id == purpose.name(node)).ok_or("there is no such node")?;
        let log = &spec.log_path;
        let start = || {
            let output = File::options().create(true).append(true).open(log)?;
            let offset = output.metadata()?.len();
            let mut command = Command::new(program);
            command.args(arguments).envs(&spec.env).envs(env).current_dir(&spec.cwd);
            // In a group of its own, Ctrl-C does not end it halfway.
            command.process_group(0).stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output);
            io::Result::Ok(Started { child: command.spawn()?, log: log.clone(), offset })
        };
        self.started
            .lock()
            .insert(spec.id.clone(), start().map_err(|error| format!("`{program}`: {error}"))?);
        Ok(())
    }

    fn outcome(&self, node: &str, purpose: Purpose) -> Option<CommandEnd> {
        let status = self.started.lock().get_mut(&purpose.name(node))?.child.try_wait().transpose()?;
        let output = self.started.lock().remove(&purpose.name(node))?.last_lines().unwrap_or_default();
        Some(CommandEnd { code: status.ok().and_then(|status| status.code()), output })
    }

    fn abort(&self, node: &str, purpose: Purpose) {
        // The id is still that of the child, which has not been waited for. It may have ended meanwhile.
        if let Some(Started { child, .. }) = self.started.lock().get(&purpose.name(node)) {
            let _ = killpg(Pid::from_raw(child.id().cast_signed()), Signal::SIGKILL);
        }
    }
}

impl Started {
    fn last_lines(&self) -> io::Result<Vec<String>> {
        secrets::mask_file(&File::open(&self.log)?, &self.log)?;
        let (mut log, mut tail) = (File::open(&self.log)?, Vec::new());
        log.seek(SeekFrom::Start(self.offset.max(log.metadata()?.len().saturating_sub(TAIL_BYTES))))?;
        log.take(TAIL_BYTES).read_to_end(&mut tail)?;
        let tail = String::from_utf8_lossy(&tail);
        let lines: Vec<&str> = tail.lines().filter(|line| !line.trim().is_empty()).collect();
        Ok(lines[lines.len().saturating_sub(OUTPUT_LINES)..].iter().map(|&line| line.to_owned()).collect())
    }
}
