//! Which kinds of isolation work on this machine.

use std::collections::BTreeMap;
use std::io;

use serde::{Deserialize, Serialize};

/// Which kinds of isolation work on this machine, as tested by [`probe`](super::probe).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Isolation {
    /// Nodes cannot write files outside of their own directory, nor change their modes.
    pub files: bool,
    /// Nodes cannot signal or trace processes of others.
    pub signals: bool,
    /// There is no network besides loopback.
    pub network: bool,
    /// The kernel limits processes, memory and CPU time.
    pub groups: bool,
    /// Landlock works.
    pub landlock: bool,
    /// Nodes can have private namespaces ([`NodeView`](super::jail::NodeView)).
    pub rooms: bool,
    /// In these, they can have their own user.
    pub user: bool,
    /// They would be root of this machine, outside of all user namespaces too.
    pub root: bool,
    /// The state of each of `net user mount pid ipc landlock memory cpu processes file disk`: `in force`,
    /// `watched`, or `not: ` followed by the reason.
    pub parts: BTreeMap<String, String>,
}

/// The state of a part of [`Isolation`] that works.
pub const IN_FORCE: &str = "in force";

/// The parts without which nodes can read files of others, see their processes, or have rights.
const NAMESPACES: [&str; 4] = ["ipc", "mount", "pid", "user"];

impl Isolation {
    /// Whether nodes are isolated from the files and processes of others.
    pub fn is_full(&self) -> bool {
        self.files && self.signals && self.missing_namespaces().is_empty()
    }

    /// What holds in the simulator, which has its own network and hides the control groups.
    #[must_use]
    pub fn in_simulation(mut self) -> Self {
        let states =
            [("net", IN_FORCE), ("memory", "watched"), ("cpu", "not: computation takes no simulated time")];
        self.parts.extend(states.map(|(part, state)| (part.to_owned(), state.to_owned())));
        Self { network: true, groups: false, ..self }
    }

    /// `ipc, mount not in force: ` and the reason; empty if nodes have all namespaces.
    pub fn missing_namespaces(&self) -> String {
        let mut reasons: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for name in NAMESPACES {
            if let Some(why) = self.parts.get(name).and_then(|state| state.strip_prefix("not: ")) {
                reasons.entry(why).or_default().push(name);
            }
        }
        let line = |(why, names): (&str, Vec<&str>)| format!("{} not in force: {why}", names.join(", "));
        reasons.into_iter().map(line).collect::<Vec<_>>().join("; ")
    }

    /// The active protections: `files signals`. `writes`: nodes can still read files of others.
    pub fn protections(&self) -> Vec<&'static str> {
        protections(self.files, self.signals, &self.parts)
    }

    /// One line for each part that is not in force, with the reason.
    pub fn missing(&self) -> Vec<String> {
        let missing = self.parts.iter().filter_map(|(name, state)| {
            state.strip_prefix("not: ").map(|why| format!("{name} is not in force: {why}"))
        });
        missing.collect()
    }
}

/// See [`Isolation::protections`].
pub fn protections(files: bool, signals: bool, parts: &BTreeMap<String, String>) -> Vec<&'static str> {
    let hides = parts.get("mount").is_some_and(|state| state == IN_FORCE);
    let words = [(files && hides, "files"), (files && !hides, "writes"), (signals, "signals")];
    words.into_iter().filter(|(kept, _)| *kept).map(|(_, word)| word).collect()
}

/// Whether an error means that a feature is unsupported or forbidden on this system. Other errors, such as a lack of
/// memory, must not be interpreted that way.
pub fn is_refusal(error: &io::Error) -> bool {
    use libc::{E2BIG, EACCES, EINVAL, ENODEV, ENOSPC, ENOSYS, EOPNOTSUPP, EPERM, EROFS};
    let limits = ["user", "mnt", "pid", "ipc", "net"];
    let is_zero = |name: &&str| {
        let limit = std::fs::read_to_string(format!("/proc/sys/user/max_{name}_namespaces"));
        limit.is_ok_and(|limit| limit.trim() == "0")
    };
    match error.raw_os_error() {
        // Namespace limit reached (namespaces(7)): transient, unless the limit is 0.
        Some(ENOSPC) => limits.iter().any(is_zero),
        Some(number) => [E2BIG, EACCES, EINVAL, ENODEV, ENOSYS, EOPNOTSUPP, EPERM, EROFS].contains(&number),
        None => error.kind() == io::ErrorKind::Unsupported,
    }
}
