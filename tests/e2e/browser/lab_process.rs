//! Starts `harness lab` and waits for its page. `benches/lab.rs` uses this too.

use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};

use super::cdp::Browser;

/// A running `harness lab`; stopped as by Ctrl-C.
pub struct Lab {
    pub process: Child,
    pub url: String,
    _results: tempfile::TempDir,
}

impl Lab {
    pub fn start(arguments: &[&str]) -> Lab {
        let results = tempfile::tempdir().unwrap();
        let mut command = Command::new(crate::common::harness());
        command.arg("lab").args(arguments).args(["--port", "0", "--results"]).arg(results.path());
        let mut process = command.stdout(Stdio::piped()).stdin(Stdio::null()).spawn().unwrap();
        let mut line = String::new();
        let mut output = BufReader::new(process.stdout.take().unwrap());
        output.read_line(&mut line).unwrap();
        // Drain its output so that it never blocks.
        std::thread::spawn(move || std::io::copy(&mut output, &mut std::io::sink()));
        let url = line.split_whitespace().next().unwrap().to_owned();
        Lab { process, url, _results: results }
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        let pid = nix::unistd::Pid::from_raw(self.process.id() as i32);
        let _ = nix::sys::signal::kill(pid, nix::sys::signal::Signal::SIGINT);
        let _ = self.process.wait();
    }
}

/// Waits until an expression is true.
#[track_caller]
pub fn until(browser: &mut Browser, condition: &str) {
    let looked = browser.eval(&format!(
        "new Promise((done) => {{ const end = Date.now() + 110000; const look = () => ({condition} ? done(true) : \
         Date.now() > end ? done(false) : setTimeout(look, 20)); look(); }})"
    ));
    let notice = browser.eval("$('notice').textContent");
    assert_eq!(looked, true, "never: {condition}; {notice}");
}
