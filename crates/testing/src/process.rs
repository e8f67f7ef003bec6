//! The process `harness`, and what its end means for a test.

use std::ffi::{OsStr, OsString};
use std::io::{BufRead as _, BufReader, Read};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::thread::JoinHandle;

/// A verdict that a test may expect. `unknown` is none, as it shows nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Valid,
    Invalid,
}

/// It is interrupted when its input ends, and so also if the test is killed.
#[derive(Debug)]
pub(crate) struct Process {
    child: Child,
    output: BufReader<ChildStdout>,
    /// What it has printed and nobody has taken.
    pub text: String,
    errors: Option<JoinHandle<String>>,
}

fn rest(mut stream: impl Read) -> String {
    let mut bytes = Vec::new();
    // After an error, what came before it is all there is.
    let _ = stream.read_to_end(&mut bytes);
    String::from_utf8_lossy(&bytes).into_owned()
}

impl Process {
    #[track_caller]
    pub fn start(program: &OsStr, arguments: &[OsString], words: &[&str]) -> Self {
        let mut command = Command::new(program);
        command
            .args(words)
            .arg("--for-test")
            .args(arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut child = match command.spawn() {
            Ok(child) => child,
            Err(error) => panic!(
                "cannot start {}: {error}; install it, or name it in HARNESS_BINARY",
                program.display()
            ),
        };
        // Both are pipes.
        let (output, errors) = child.stdout.take().zip(child.stderr.take()).expect("its output");
        Self {
            child,
            output: BufReader::new(output),
            text: String::new(),
            errors: Some(std::thread::spawn(|| rest(errors))),
        }
    }

    pub fn read_line(&mut self) {
        // After an error there is no line, and the exit code tells the rest.
        let _ = self.output.read_line(&mut self.text);
    }

    /// Waits for its end. Returns its exit code, and its report or what went wrong.
    fn wait(&mut self) -> (Option<i32>, String) {
        let text = std::mem::take(&mut self.text) + &rest(&mut self.output);
        // `wait` would close the input at once.
        let _input = self.child.stdin.take();
        let code = self.child.wait().ok().and_then(|status| status.code());
        let errors = self
            .errors
            .take()
            .and_then(|thread| thread.join().ok())
            .filter(|_| !matches!(code, Some(0 | 1 | 3)));
        (code, text + &errors.unwrap_or_default())
    }

    /// Returns the report.
    #[track_caller]
    pub fn must_end_as(&mut self, expected: Verdict) -> String {
        match (self.wait(), expected) {
            ((Some(0), text), Verdict::Valid) | ((Some(1), text), Verdict::Invalid) => text,
            ((Some(0), text), _) => panic!("the run is valid, and was expected to be invalid\n\n{text}"),
            ((Some(1), text), _) => panic!("the run is invalid\n\n{text}"),
            ((Some(3), text), _) => panic!("the verdict of the run is unknown\n\n{text}"),
            ((_, text), _) => panic!("the run could not be carried out\n\n{text}"),
        }
    }

    /// Ends all nodes. Returns the report of what was recorded until then.
    pub fn interrupt(&mut self) -> String {
        self.child.stdin.take();
        self.wait().1
    }
}
