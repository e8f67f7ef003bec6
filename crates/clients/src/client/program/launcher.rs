//! What starts, watches and ends the processes of a client program.

use std::fmt::Debug;
use std::io::{PipeReader, PipeWriter};
use std::sync::Arc;

use network::Sought;

/// Controls processes by their numbers, from 0. The methods may block.
pub trait Launcher: Debug + Send + Sync {
    /// Starts a process, and returns its standard input and output.
    fn start(&self, number: usize) -> Result<(PipeWriter, PipeReader), String>;

    /// Kills a process with all its children, and waits for that. `is_ending`: it has closed its output, and gets a moment to
    /// end by itself.
    fn end(&self, number: usize, is_ending: bool) -> Ended;

    /// The last lines of a process's standard error. Does not block.
    fn log(&self, number: usize) -> Vec<String>;

    /// How many bytes all processes have sent to the node with index `place`; `None`: that is not seen. Does not block.
    fn sent_to(&self, place: usize) -> Option<u64>;

    /// Looks for `sought` in what processes send to the nodes, where that is seen. Does not block.
    fn look_for(&self, sought: &Arc<Sought>);

    /// Kills all processes; none can be started afterwards.
    fn shut_down(&self) -> Result<(), String>;
}

/// A process that has ended.
#[derive(Clone, Debug, Default)]
pub struct Ended {
    /// Such as "exit code 1".
    pub how: String,
    /// The last lines of its standard error.
    pub log: Vec<String>,
    /// The name of the file that has all of them.
    pub log_file: String,
}

impl Ended {
    /// How it ended, with the line of its log that is most likely to say why.
    pub fn summary(&self) -> String {
        // Python names the error last, JavaScript and Java before the stack.
        let lines = || self.log.iter().rev().map(|line| line.trim()).filter(|line| !line.is_empty());
        let is_error = |line: &&str| {
            !line.starts_with("at ") && ["Error", "Exception", "panic"].iter().any(|word| line.contains(word))
        };
        match lines().find(is_error).or_else(|| lines().next()) {
            Some(line) => format!("{}: {line}", self.how),
            None => self.how.clone(),
        }
    }
}
