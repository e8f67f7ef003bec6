//! The model of `docs/guides/own-checkers.md`, run by Python.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::{LazyLock, mpsc};

use histories::check::linearizability::program::Dialogue;

/// The source of the register in the manual, with other members in its first line.
pub fn register(first_line: &str) -> String {
    let page = include_str!("../../../../../docs/guides/own-checkers.md");
    let mut sources = page.split("```python\n").skip(1).filter_map(|rest| rest.split("```").next());
    let source = sources.find(|source| source.contains("\"initial\": None"));
    source.expect("the page has a model in Python").replace("\"initial\": None", first_line)
}

/// What `python3` runs. That may be the script of a version manager, which takes far longer to start.
pub static INTERPRETER: LazyLock<String> = LazyLock::new(|| {
    let found = Command::new("python3").args(["-c", "import sys; print(sys.executable)"]).output();
    String::from_utf8_lossy(&found.expect("this needs `python3` on the PATH").stdout).trim().to_owned()
});

pub struct Python {
    child: Child,
    input: mpsc::Sender<String>,
    output: BufReader<ChildStdout>,
    /// Number of lines sent.
    pub lines: usize,
}

impl Python {
    pub fn start(source: &str) -> Python {
        let mut command = Command::new(&*INTERPRETER);
        command.args(["-c", source]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().expect("Python has run before");
        let (mut pipe, output) = child.stdin.take().zip(child.stdout.take()).expect("both are pipes");
        let (input, lines) = mpsc::channel::<String>();
        std::thread::spawn(move || lines.iter().try_for_each(|line| pipe.write_all(line.as_bytes())));
        Python { child, input, output: BufReader::new(output), lines: 0 }
    }
}

impl Dialogue for Python {
    fn send(&mut self, line: &str) -> Result<(), String> {
        self.lines += 1;
        self.input.send([line, "\n"].concat()).map_err(|_| "the model does not read".to_owned())
    }

    fn receive(&mut self) -> Result<String, String> {
        let mut line = String::new();
        match self.output.read_line(&mut line) {
            Ok(1..) => Ok(line),
            _ => Err("the model ended".to_owned()),
        }
    }
}

impl Drop for Python {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
