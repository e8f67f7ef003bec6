//! Running the host's programs, as root where that is needed and allowed.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::remote::protocol::UNDO;

/// An ordinary user's PATH often lacks these.
const SYSTEM_FOLDERS: [&str; 2] = ["/usr/sbin", "/sbin"];

/// The first words of a command.
pub(super) struct Tool(Vec<String>);

impl Tool {
    pub fn plain(name: &str) -> Self {
        Self(vec![name.to_owned()])
    }

    /// The program `name` of the Debian package `package`.
    pub fn find(name: &str, package: &str) -> Result<Self, String> {
        let path = std::env::var_os("PATH").unwrap_or_default();
        let folders = std::env::split_paths(&path).chain(SYSTEM_FOLDERS.map(PathBuf::from));
        let found = folders.map(|folder| folder.join(name)).find(|file| file.is_absolute() && file.is_file());
        let missing = || format!("it has no `{name}`. To install it there: sudo apt-get install {package}");
        Ok(Self::plain(&found.ok_or_else(missing)?.to_string_lossy()))
    }

    /// Itself or, if `trial` succeeds only so, by way of `sudo`.
    pub fn with_rights(self, trial: &[&str]) -> Result<Self, String> {
        let Err(refusal) = self.run(trial, "") else { return Ok(self) };
        if nix::unistd::geteuid().is_root() {
            return Err(refusal);
        }
        self.by_sudo(trial)
    }

    /// By way of `sudo` if `other` is, for a program whose harmless commands all succeed for everybody.
    pub fn with_rights_of(self, other: &Self, trial: &[&str]) -> Result<Self, String> {
        if other.0.len() > 1 { self.by_sudo(trial) } else { Ok(self) }
    }

    fn by_sudo(self, trial: &[&str]) -> Result<Self, String> {
        let program = self.0.join(" ");
        let by_sudo = Self(["sudo".to_owned(), "-n".to_owned()].into_iter().chain(self.0).collect());
        let refused = |why| {
            format!(
                "it lets this user run {program} neither directly nor by sudo ({why}). Log in as root, or allow it in sudoers with NOPASSWD"
            )
        };
        by_sudo.run(trial, "").map_err(refused).map(|_| by_sudo)
    }

    /// Returns its output, or the first line of its complaint.
    pub fn run(&self, arguments: &[&str], input: &str) -> Result<String, String> {
        let mut command = Command::new(&self.0[0]);
        command.args(&self.0[1..]).args(arguments).env("LC_ALL", "C");
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let failed = |error| format!("{}: {error}", self.0[0]);
        let mut child = command.spawn().map_err(failed)?;
        // One that does not read it says why.
        drop(child.stdin.take().map(|mut stdin| stdin.write_all(input.as_bytes())));
        let output = child.wait_with_output().map_err(failed)?;
        if output.status.success() {
            return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
        }
        let complaint = String::from_utf8_lossy(&output.stderr);
        Err(complaint
            .lines()
            .next()
            .map_or_else(|| format!("{}: {}", self.0[0], output.status), str::to_owned))
    }

    /// Has it run with the words of `arguments` once the agent in `folder` has ended, in whatever way.
    pub fn run_in_the_end(&self, arguments: &str, folder: &Path) -> Result<(), String> {
        let line = shell_words::join(self.0.iter().map(String::as_str).chain(arguments.split(' ')));
        let script = std::fs::File::options().create(true).append(true).open(folder.join(UNDO));
        script.and_then(|mut script| writeln!(script, "{line}")).map_err(|error| error.to_string())
    }
}
