//! Node processes on free ports, and requests to those that speak HTTP.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitPidFlag, waitpid};
use nix::unistd::Pid;
use reqwest::blocking::{Client, RequestBuilder};
use serde_json::{Value as Json, json};

use crate::ports::free_port;

/// Long enough for a machine that is also compiling.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// Polls until `condition` is `Ok`; panics with its last error on timeout.
pub fn eventually<T>(what: &str, mut condition: impl FnMut() -> Result<T, String>) -> T {
    let began = Instant::now();
    loop {
        match condition() {
            Ok(value) => return value,
            Err(last) => assert!(began.elapsed() < PATIENCE, "{what}: not within {PATIENCE:?}: {last}"),
        }
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// One node: a command, a directory, a port. Killed when dropped.
pub struct Node {
    pub id: String,
    pub port: u16,
    pub dir: PathBuf,
    pub env: Vec<(&'static str, &'static str)>,
    command: Vec<String>,
    child: Option<Child>,
}

impl Drop for Node {
    fn drop(&mut self) {
        self.kill();
    }
}

impl Node {
    /// A node that is not started yet, with a folder below `root`.
    pub fn of_command(command: &[&str], id: &str, port: u16, root: &Path) -> Self {
        let command = command.iter().map(|&word| word.to_owned()).collect();
        let dir = root.join(id);
        std::fs::create_dir_all(&dir).unwrap();
        Node { id: id.to_owned(), port, dir, env: Vec::new(), command, child: None }
    }

    /// The same for a node that speaks HTTP. `command` precedes `--id`.
    pub fn new(command: &[&str], id: &str, port: u16, peers: &[u16], root: &Path) -> Self {
        let peers: Vec<_> = peers.iter().map(|port| format!("http://127.0.0.1:{port}")).collect();
        let flags = ["--id", id, "--port", &port.to_string(), "--peers", &peers.join(",")];
        Node::of_command(&[command, &flags[..]].concat(), id, port, root)
    }

    pub fn command(&self) -> Command {
        let mut command = Command::new(&self.command[0]);
        command.args(&self.command[1..]).envs(self.env.clone()).current_dir(&self.dir).stdin(Stdio::null());
        command
    }

    /// Starts it with its output in its log, or with pipes for standard input and output.
    pub fn spawn(&mut self, piped: bool) -> &mut Child {
        let log = std::fs::File::options().create(true).append(true).open(self.dir.join("stderr")).unwrap();
        let mut command = self.command();
        command.stdout(log.try_clone().unwrap()).stderr(log);
        if piped {
            command.stdin(Stdio::piped()).stdout(Stdio::piped());
        }
        self.child.insert(command.spawn().unwrap())
    }

    /// Starts it and waits until it accepts connections.
    pub fn start(&mut self) {
        self.spawn(false);
        eventually(&format!("{} listens", self.id), || {
            if let Some(status) = self.child.as_mut().unwrap().try_wait().unwrap() {
                panic!("{} ended with {status}: {}", self.id, self.log());
            }
            TcpStream::connect(("127.0.0.1", self.port)).map_err(|error| error.to_string())
        });
    }

    pub fn log(&self) -> String {
        std::fs::read_to_string(self.dir.join("stderr")).unwrap_or_default()
    }

    /// SIGKILL.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            child.wait().unwrap();
        }
    }

    /// After SIGSTOP it waits until all threads have stopped, which takes a while on a busy machine.
    pub fn signal(&self, signal: Signal) {
        let pid = Pid::from_raw(self.child.as_ref().unwrap().id() as i32);
        kill(pid, signal).unwrap();
        if signal == Signal::SIGSTOP {
            waitpid(pid, Some(WaitPidFlag::WUNTRACED)).unwrap();
        }
    }

    pub fn wait(&mut self) -> ExitStatus {
        let mut child = self.child.take().unwrap();
        eventually("it ends", || child.try_wait().unwrap().ok_or_else(|| "still runs".to_owned()))
    }

    pub fn get_json(&self, path: &str) -> (u16, Json) {
        let answer = answer(request(self.port, "GET", path));
        parse(&answer.unwrap_or_else(|error| panic!("GET {path} of {}: {error:?}", self.id)))
    }

    pub fn post_json(&self, path: &str, body: &Json) -> (u16, Json) {
        parse(&self.post_text(path, &body.to_string()))
    }

    pub fn post_text(&self, path: &str, body: &str) -> (u16, String) {
        let post = request(self.port, "POST", path).header("Content-Type", "application/json");
        answer(post.body(body.to_owned()))
            .unwrap_or_else(|error| panic!("POST {path} to {}: {error:?}", self.id))
    }

    pub fn put(&self, key: &str, value: impl Into<Json>) -> Json {
        let (status, answer) = self.post_json("/put", &json!({"key": key, "value": value.into()}));
        assert_eq!((status, &answer["ok"]), (200, &json!(true)), "{answer}");
        answer
    }

    pub fn replicate(&self, key: &str, value: impl Into<Json>, ts: u64, origin: &str) -> Json {
        let body = json!({"key": key, "value": value.into(), "ts": ts, "origin": origin});
        let (status, answer) = self.post_json("/replicate", &body);
        assert_eq!((status, &answer["ok"]), (200, &json!(true)), "{answer}");
        answer
    }

    /// The value of `key`, `None` when the node has none.
    pub fn get(&self, key: &str) -> Option<Json> {
        let (status, mut answer) = self.get_json(&format!("/get?key={key}"));
        (status == 200).then(|| answer["value"].take())
    }

    pub fn store(&self) -> Json {
        self.get_json("/status").1["store"].take()
    }

    pub fn lamport(&self) -> u64 {
        self.get_json("/status").1["lamport"].as_u64().unwrap()
    }
}

/// A request on a connection of its own, since nodes are killed between requests. Header names are spelt as the nodes in Python
/// expect them.
pub fn request(port: u16, method: &str, path: &str) -> RequestBuilder {
    static CLIENT: LazyLock<Client> = LazyLock::new(|| {
        let client = Client::builder().no_proxy().pool_max_idle_per_host(0).http1_title_case_headers();
        client.timeout(PATIENCE).build().unwrap()
    });
    CLIENT.request(method.parse().unwrap(), format!("http://127.0.0.1:{port}{path}"))
}

/// Sends a request; returns status and body.
pub fn answer(request: RequestBuilder) -> reqwest::Result<(u16, String)> {
    let response = request.send()?;
    Ok((response.status().as_u16(), response.text()?))
}

/// Sends `text` as it is, and reads until the connection is closed or has been idle for `patience`.
pub fn raw_answer(port: u16, text: &str, patience: Duration) -> Vec<u8> {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
    stream.set_read_timeout(Some(patience)).unwrap();
    stream.write_all(text.as_bytes()).unwrap();
    let mut answer = Vec::new();
    // An error is the timeout.
    let _ = stream.read_to_end(&mut answer);
    answer
}

pub fn parse((status, body): &(u16, String)) -> (u16, Json) {
    (*status, serde_json::from_str(body).unwrap_or_else(|error| panic!("{error}: {body:?}")))
}

/// Three peers A, B, C, not started yet.
pub fn three(command: &[&str], root: &Path) -> Vec<Node> {
    let ports = [free_port(), free_port(), free_port()];
    let others = |own: u16| ports.iter().copied().filter(|port| *port != own).collect::<Vec<_>>();
    ["A", "B", "C"]
        .into_iter()
        .zip(ports)
        .map(|(id, port)| Node::new(command, id, port, &others(port), root))
        .collect()
}

/// Waits until the nodes `among` agree on a leader and its term; returns it. `id` and `leader` name members of a status.
pub fn agreed_leader(among: &[usize], [id, leader]: [&str; 2], status: impl Fn(usize) -> Json) -> usize {
    eventually("one leads", || {
        let all: Vec<Json> = among.iter().map(|&at| status(at)).collect();
        let agreed = all.iter().position(|status| status["role"] == "leader").filter(|&at| {
            all.iter().all(|status| status[leader] == all[at][id] && status["term"] == all[at]["term"])
        });
        agreed.map(|at| among[at]).ok_or_else(|| format!("{all:?}"))
    })
}
