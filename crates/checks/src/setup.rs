//! How a user has set up a run. Advice names only the flags, keys and files that this user has.

use histories::history::nemesis::Declared;

/// What describes the workload and its clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Setup {
    /// A workload file and a protocol file. Histories that do not say are taken to have these.
    #[default]
    ProtocolFile,
    /// A workload file and a client program.
    ClientProgram,
    /// A workload file for nodes that speak Maelstrom's protocol.
    MaelstromFile,
    /// The flags of `harness maelstrom`.
    MaelstromFlags,
}

impl Setup {
    pub(crate) fn of(declared: &Declared) -> Self {
        match declared {
            Declared { from_flags: true, .. } => Setup::MaelstromFlags,
            Declared { maelstrom: Some(_), .. } => Setup::MaelstromFile,
            Declared { client_program: true, .. } => Setup::ClientProgram,
            _ => Setup::ProtocolFile,
        }
    }

    /// One text for those who have a workload file, another for those who have only flags.
    pub fn key_or_flag<'t>(self, key: &'t str, flag: &'t str) -> &'t str {
        if self == Setup::MaelstromFlags { flag } else { key }
    }

    /// What sets the length of the load.
    pub fn duration(self) -> &'static str {
        self.key_or_flag("`duration` in `[load]`", "`--time-limit`")
    }

    /// What sets the rate of the load.
    pub fn rate(self) -> &'static str {
        self.key_or_flag("`rate` in `[load]`", "`--rate`")
    }

    /// What shows requests and answers.
    pub fn tracer(self) -> &'static str {
        self.key_or_flag("`harness try`", "`--log-net-send`")
    }

    /// How to tell the harness more of the answers: in a protocol file, or in a client program. Maelstrom's protocol is fixed.
    pub fn file_or_program<'t>(self, file: &'t str, program: &'t str) -> &'t str {
        match self {
            Setup::ProtocolFile => file,
            Setup::ClientProgram => program,
            Setup::MaelstromFile | Setup::MaelstromFlags => "Maelstrom's protocol has no way to tell that",
        }
    }

    /// How to tell the harness the version of an answer.
    pub fn versions(self) -> &'static str {
        self.file_or_program(
            "`ts` and `origin` in the protocol file say where an answer has its timestamp and the node that gave it",
            "the client program can give each answer a `version`",
        )
    }
}
