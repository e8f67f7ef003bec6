//! Runs the binary with a workload written by the test.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value as Json;

use crate::common::require;

/// The time limit for a run of a few seconds on a busy machine.
const PATIENCE: Duration = Duration::from_secs(600);
/// How long processes of a run may outlive the harness: on a busy machine they take some time to end.
const AFTERLIFE: Duration = Duration::from_secs(30);
/// An environment variable of the harness, inherited by all its processes.
const MARK: &str = "E2E_MARK";
/// The command of the correct bundled node; flags for bugs can be appended.
pub const BUNDLED: &str = "{{ harness }} node lww";

/// The parts of a workload that differ between tests.
#[derive(Clone)]
pub struct Spec {
    pub name: &'static str,
    /// The value of `{{ node }}`.
    pub node: String,
    /// The command before the node's arguments.
    pub head: String,
    pub durability: &'static str,
    pub ready_within: &'static str,
    /// Further lines of `[cluster]`.
    pub cluster: &'static str,
    /// Further lines of `[client]`.
    pub client: &'static str,
    /// Lines of `[load]`.
    pub load: &'static str,
    /// Complete `[[fault]]` tables.
    pub faults: String,
    pub settle: &'static str,
    /// Lines of `[checks]`.
    pub checks: &'static str,
}

impl Spec {
    pub fn new(name: &'static str) -> Self {
        Spec {
            name,
            node: BUNDLED.to_owned(),
            head: "{{ node }}".to_owned(),
            durability: "disk",
            ready_within: "60s",
            cluster: "",
            client: "timeout = \"2s\"",
            load: "rate = 60\nduration = \"2s\"\nkeys = 6\nrotate = \"500ms\"",
            faults: String::new(),
            settle: "20s",
            checks: "convergence = \"required\"\nlww = \"required\"",
        }
    }

    /// The bundled node with one of its bugs.
    pub fn bug(self, bug: &str) -> Self {
        Spec { node: format!("{BUNDLED} --bug {bug}"), ..self }
    }

    /// Adds a fault: start, duration, and a line with its kind and target.
    pub fn fault(mut self, at: &str, lasts: &str, what: &str) -> Self {
        self.faults += &format!("[[fault]]\nat = \"{at}\"\nfor = \"{lasts}\"\n{what}\n");
        self
    }

    fn text(&self) -> String {
        let Spec {
            name,
            node,
            head,
            durability,
            ready_within,
            cluster,
            client,
            load,
            faults,
            settle,
            checks,
        } = self;
        let peers = "{{ peers | map(attribute='url') | join(',') }}";
        let command = format!("{head} --id {{{{ id }}}} --port {{{{ port }}}} --peers {peers}");
        format!(
            "name = {name:?}\nseed = 7\nvars = {{ node = {node:?} }}\n\
             [cluster]\nnodes = [\"A\", \"B\", \"C\"]\ndurability = {durability:?}\nready-within = {ready_within:?}\n\
             command = {command:?}\n{cluster}\n[client]\nprotocol = \"lab2\"\n{client}\n[load]\n{load}\n{faults}\
             [settle]\nwithin = {settle:?}\n[checks]\n{checks}\n"
        )
    }

    /// A lab with this workload.
    pub fn lab(&self) -> Lab {
        let lab = Lab::new(self.name);
        std::fs::write(lab.file(), self.text()).unwrap();
        lab
    }

    /// Runs it with `--json --quiet`.
    pub fn run(&self) -> (Lab, Ended) {
        self.run_with(&["--json", "--quiet"])
    }

    /// Runs it in a new lab.
    pub fn run_with(&self, arguments: &[&str]) -> (Lab, Ended) {
        let lab = self.lab();
        let ended = lab.run(arguments);
        (lab, ended)
    }
}

/// A directory with a workload file and results, and a mark for the processes that run in it.
pub struct Lab {
    pub dir: tempfile::TempDir,
    name: String,
    mark: String,
}

impl Lab {
    pub fn new(name: &str) -> Self {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let dir = tempfile::tempdir().unwrap();
        let mark = format!("{}-{}", std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed));
        Lab { dir, name: name.to_owned(), mark }
    }

    /// The value of `E2E_MARK` in the environment of the lab's processes.
    pub fn mark(&self) -> &str {
        &self.mark
    }

    pub fn file(&self) -> PathBuf {
        self.dir.path().join("workload.toml")
    }

    pub fn results(&self) -> PathBuf {
        self.dir.path().join("results")
    }

    /// The folder of the last run.
    pub fn folder(&self) -> PathBuf {
        self.results().join(&self.name).join("latest").canonicalize().unwrap()
    }

    /// The folders of all runs, oldest first.
    pub fn folders(&self) -> Vec<PathBuf> {
        let Ok(entries) = std::fs::read_dir(self.results().join(&self.name)) else { return Vec::new() };
        let paths = entries.map(|entry| entry.unwrap().path());
        let mut folders: Vec<_> = paths.filter(|path| path.is_dir() && !path.is_symlink()).collect();
        folders.sort();
        folders
    }

    pub fn history(&self) -> PathBuf {
        self.folder().join("history.jsonl")
    }

    /// `results.json` of the last run.
    pub fn last_results(&self) -> Json {
        serde_json::from_str(&std::fs::read_to_string(self.folder().join("results.json")).unwrap()).unwrap()
    }

    /// A command for the binary, with this lab's mark.
    pub fn command(&self) -> Command {
        self.command_for(crate::common::harness())
    }

    /// The same for another program.
    pub fn command_for(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.env(MARK, &self.mark).env("TERM", "xterm-256color").env_remove("NO_COLOR");
        // Otherwise the runs would write to the CI job's summary.
        command.env_remove("GITHUB_ACTIONS");
        command.current_dir(self.dir.path()).stdin(Stdio::null());
        command
    }

    /// Starts `harness run` with the workload file.
    pub fn start(&self, arguments: &[&str]) -> Running {
        self.start_file(&self.file(), arguments)
    }

    pub fn start_file(&self, file: &Path, arguments: &[&str]) -> Running {
        let mut command = self.command();
        command.arg("run").arg(file).arg("--results").arg(self.results()).args(arguments);
        self.start_command(command)
    }

    /// Starts a command created by [`Lab::command`].
    pub fn start_command(&self, mut command: Command) -> Running {
        let output = |name| File::create(self.dir.path().join(name)).unwrap();
        command.stdout(output("stdout")).stderr(output("stderr"));
        let started = Instant::now();
        Running { child: command.spawn().unwrap(), dir: self.dir.path().to_owned(), started, peak_kib: 0 }
    }

    /// Runs the workload to the end and checks that no process is left.
    pub fn run(&self, arguments: &[&str]) -> Ended {
        let ended = self.start(arguments).wait();
        self.nothing_left();
        self.folders().iter().for_each(|folder| self.is_judged_alike(folder));
        ended
    }

    /// Checks that `harness check` reaches the same verdicts from the history as the run.
    fn is_judged_alike(&self, folder: &Path) {
        let read = |name| std::fs::read_to_string(folder.join(name)).ok();
        let (Some(results), Some(_)) = (read("results.json"), read("history.jsonl")) else { return };
        let results: Json = serde_json::from_str(&results).unwrap();
        let output = self.command().args(["check", "--json"]).arg(folder).output().unwrap();
        let said = String::from_utf8(output.stdout).unwrap();
        let again: Json = serde_json::from_str(&said).unwrap_or_else(|error| panic!("{error}: {said}"));
        assert_eq!(again["verdict"], results["verdict"], "{}\n{said}\n{results}", folder.display());
        // If the system did not start or elect a leader, the run performs fewer checks.
        for row in results["checks"].as_array().unwrap() {
            let name = row["name"].as_str().unwrap();
            assert_eq!(check(&again, name)["verdict"], row["verdict"], "{name}: {said}\n{results}");
        }
    }

    /// Processes with the mark that are not zombies.
    pub fn processes(&self) -> Vec<(u32, String)> {
        let mark = format!("{MARK}={}\0", self.mark);
        let entries = std::fs::read_dir("/proc").unwrap().flatten();
        let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
        let read = |pid: u32, file: &str| std::fs::read(format!("/proc/{pid}/{file}")).unwrap_or_default();
        let marked =
            |pid: &u32| read(*pid, "environ").windows(mark.len()).any(|window| window == mark.as_bytes());
        let name = |pid: u32| String::from_utf8_lossy(&read(pid, "cmdline")).replace('\0', " ");
        pids.filter(marked).map(|pid| (pid, name(pid))).collect()
    }

    /// Fails if a process of the run is left after [`AFTERLIFE`].
    pub fn nothing_left(&self) {
        let deadline = Instant::now() + AFTERLIFE;
        loop {
            let left = self.processes();
            if left.is_empty() {
                return;
            }
            assert!(Instant::now() < deadline, "{AFTERLIFE:?} after the run there still are {left:?}");
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    /// Runs `harness check` on a history. Returns the exit code, standard output and standard error.
    pub fn check(&self, history: &Path) -> (Option<i32>, String, String) {
        let output = self.command().arg("check").arg(history).output().unwrap();
        let text = |bytes| String::from_utf8(bytes).unwrap();
        (output.status.code(), text(output.stdout), text(output.stderr))
    }
}

/// A running harness. Killed when dropped.
pub struct Running {
    child: Child,
    dir: PathBuf,
    started: Instant,
    peak_kib: u64,
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Running {
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    pub fn signal(&self, signal: Signal) {
        kill(Pid::from_raw(self.child.id() as i32), signal).unwrap();
    }

    /// Its standard error so far.
    pub fn stderr(&self) -> String {
        std::fs::read_to_string(self.dir.join("stderr")).unwrap()
    }

    pub fn is_running(&mut self) -> bool {
        self.child.try_wait().unwrap().is_none()
    }

    /// Waits until `condition` is true; fails if the run ends before.
    pub fn until(&mut self, what: &str, mut condition: impl FnMut() -> bool) {
        while !condition() {
            assert!(self.is_running(), "the run ended before {what}: {}", self.stderr());
            assert!(self.started.elapsed() < PATIENCE, "not within {PATIENCE:?}: {what}");
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    /// Waits for the end and measures the harness's memory.
    pub fn wait(mut self) -> Ended {
        let status = loop {
            if let Some(status) = self.child.try_wait().unwrap() {
                break status;
            }
            assert!(self.started.elapsed() < PATIENCE, "it still runs: {}", self.stderr());
            self.peak_kib = self.peak_kib.max(peak_kib(self.child.id()));
            std::thread::sleep(Duration::from_millis(10));
        };
        let read = |name| String::from_utf8(std::fs::read(self.dir.join(name)).unwrap()).unwrap();
        let took = self.started.elapsed();
        Ended { status, stdout: read("stdout"), stderr: read("stderr"), took, peak_kib: self.peak_kib }
    }
}

/// The peak memory of a process.
fn peak_kib(pid: u32) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    line.and_then(|line| line.trim().trim_end_matches(" kB").parse().ok()).unwrap_or_default()
}

/// A completed run.
#[derive(Debug)]
pub struct Ended {
    pub status: ExitStatus,
    pub stdout: String,
    pub stderr: String,
    pub took: Duration,
    pub peak_kib: u64,
}

impl Ended {
    #[track_caller]
    pub fn expect_code(&self, code: i32) -> &Self {
        let Ended { status, stdout, stderr, .. } = self;
        assert_eq!(status.code(), Some(code), "{status}\n{stdout}\n{stderr}");
        self
    }

    /// Standard output as JSON.
    #[track_caller]
    pub fn json(&self) -> Json {
        serde_json::from_str(&self.stdout).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }
}

/// The result of one check.
#[track_caller]
pub fn check<'a>(results: &'a Json, name: &str) -> &'a Json {
    let checks = results["checks"].as_array().unwrap();
    checks.iter().find(|check| check["name"] == name).unwrap_or_else(|| panic!("no {name} in {results}"))
}

/// Makes a module with one test for each case, `name => expression`. An attribute applies to each of them.
macro_rules! cases {
    (#[$tier:meta] $group:ident { $($name:ident => $case:expr,)+ }) => {
        mod $group {
            use super::*;
            $(#[test] #[$tier] fn $name() { $case; })+
        }
    };
    ($group:ident { $($name:ident => $case:expr,)+ }) => {
        mod $group {
            use super::*;
            $(#[test] fn $name() { $case; })+
        }
    };
}
pub(crate) use cases;

/// The path of a file in `workloads/`.
pub fn shipped(name: &str) -> PathBuf {
    [env!("CARGO_MANIFEST_DIR"), "workloads", name].iter().collect()
}

/// `--node` for a Python script in `tests/nodes/`.
#[track_caller]
pub fn python(script: &str) -> String {
    require("python3");
    // -B: do not write .pyc files.
    format!("python3 -B {}", quoted(script))
}

/// `--node` for a JavaScript file in `tests/nodes/`.
#[track_caller]
pub fn javascript(script: &str) -> String {
    require("node");
    format!("node {}", quoted(script))
}

fn quoted(script: &str) -> String {
    shell_words::quote(&format!("{}/tests/nodes/{script}", env!("CARGO_MANIFEST_DIR"))).into_owned()
}
