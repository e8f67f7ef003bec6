//! Files of its own for a node that shares its host with another, as it has [on one machine](Host).
//!
//! A further process holds the namespaces. Without root it has to enter a user namespace, in which the agent could not use sudo.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use crate::remote::protocol::PROGRAM;
use crate::sandbox::{self, Host, HostConfig};

/// The place in the agent's folder for what the node writes outside that folder.
pub(super) const OUTSIDE: &str = "outside";

/// The paths of the namespaces, and the folders that could not be made private.
type Made = (Vec<PathBuf>, Vec<PathBuf>);

pub(super) struct Home {
    holder: Child,
    pub made: Made,
}

impl Home {
    pub fn make(folder: &Path) -> Result<Self, String> {
        let mut command = Command::new(folder.join(PROGRAM));
        command.args(["agent", "--home"]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut home =
            Self { holder: command.spawn().map_err(|error| error.to_string())?, made: Made::default() };
        let line = home.holder.stdout.take().and_then(|output| BufReader::new(output).lines().next()?.ok());
        home.made = serde_json::from_str::<Result<Made, String>>(&line.unwrap_or_default())
            .map_err(|error| error.to_string())??;
        Ok(home)
    }
}

impl Drop for Home {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.holder.kill().and_then(|()| self.holder.wait());
    }
}

/// Makes the namespaces, prints them, and keeps them until its input ends.
pub(super) fn hold(folder: PathBuf) -> io::Result<()> {
    let mut held = None;
    let mut make = || {
        let needed = vec![folder.clone()];
        let (mut paths, (own, common)) = (Vec::<PathBuf>::new(), sandbox::writable(&needed));
        if !nix::unistd::geteuid().is_root() {
            network::machine::enter_user_namespace(nix::sched::CloneFlags::empty())?;
            paths.push(format!("/proc/{}/ns/user", std::process::id()).into());
        }
        let name = nix::unistd::gethostname()?.to_string_lossy().into_owned();
        let (places, folder) = (vec![(folder.clone(), folder.clone())], folder.join(OUTSIDE));
        std::fs::create_dir_all(&folder)?;
        let host = held.insert(Host::make(&HostConfig {
            name,
            folder,
            own,
            needed,
            places,
            ..HostConfig::default()
        })?);
        paths.extend(host.paths());
        io::Result::Ok((paths, [common, host.common.clone()].concat()))
    };
    writeln!(io::stdout(), "{}", serde_json::to_string(&make().map_err(|error| error.to_string()))?)?;
    io::copy(&mut io::stdin(), &mut io::sink()).map(drop)
}
