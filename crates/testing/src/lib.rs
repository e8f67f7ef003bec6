//! Fault-injection tests in `cargo test`, with the binary `harness` from `HARNESS_BINARY` or the `PATH`.
//!
//! As with `assert!`, whatever goes wrong is a panic, which has the harness's report.
//!
//! ```no_run
//! use fault_harness_test::{Harness, json};
//! # fn put(_: std::net::SocketAddr, _: &str, _: u32) -> std::io::Result<()> { Ok(()) }
//!
//! Harness::new("tests/outage.toml").run();
//!
//! let cluster = Harness::new("tests/store.toml").start();
//! let kill = cluster.fault(json!({"kill": "n1"}));
//! cluster.operation("write", "k", 1, "n2", || put(cluster.address("n2"), "k", 1)).unwrap();
//! kill.lift();
//! cluster.check();
//! ```

mod cluster;
mod process;

use std::ffi::{OsStr, OsString};

pub use cluster::{Cluster, Fault, Results};
use process::Process;
pub use process::Verdict;
pub use serde_json::{Value, json};

/// A workload with its flags.
#[derive(Clone, Debug)]
#[must_use = "nothing is tested before `run` or `start`"]
pub struct Harness {
    program: OsString,
    arguments: Vec<OsString>,
    expected: Verdict,
}

impl Harness {
    /// `workload`: a file, or a name from `harness list`.
    pub fn new(workload: impl AsRef<OsStr>) -> Self {
        let program = std::env::var_os("HARNESS_BINARY").unwrap_or_else(|| "harness".into());
        Self { program, arguments: vec![workload.as_ref().into()], expected: Verdict::Valid }
    }

    /// Further flags, such as `["--var", concat!("node=", env!("CARGO_BIN_EXE_server"))]`.
    pub fn args(mut self, flags: impl IntoIterator<Item: AsRef<OsStr>>) -> Self {
        self.arguments.extend(flags.into_iter().map(|flag| flag.as_ref().into()));
        self
    }

    /// Another binary.
    pub fn program(self, path: impl AsRef<OsStr>) -> Self {
        Self { program: path.as_ref().into(), ..self }
    }

    /// The verdict with which the test passes; by default [`Verdict::Valid`].
    pub fn expecting(self, expected: Verdict) -> Self {
        Self { expected, ..self }
    }

    /// Runs the workload as `harness run` does, and returns the report.
    #[track_caller]
    pub fn run(self) -> String {
        Process::start(&self.program, &self.arguments, &["run"]).must_end_as(self.expected)
    }

    /// Starts its nodes, without its faults and its load.
    #[track_caller]
    pub fn start(self) -> Cluster {
        Cluster::new(Process::start(&self.program, &self.arguments, &["lab", "--port=0"]), self.expected)
    }
}
