//! A live cluster for one test, over the routes of `harness lab`.

use std::fmt::Display;
use std::net::SocketAddr;
use std::path::PathBuf;

use minreq::{Method, Request};
use serde_json::{Value, json};

use crate::process::{Process, Verdict};

/// Running nodes. Threads may share it. If it is dropped without [`Cluster::check`], it is checked then.
#[derive(Debug)]
pub struct Cluster {
    process: Process,
    /// `None` once it has been checked.
    expected: Option<Verdict>,
    /// The first line of the process.
    told: Value,
}

/// A fault in force. It lasts until it is lifted, or until the check.
#[derive(Debug)]
pub struct Fault<'a> {
    cluster: &'a Cluster,
    id: Value,
    /// Those that a fault of nodes has hit.
    pub nodes: Vec<String>,
}

/// A run that has ended with the expected verdict.
#[derive(Clone, Debug)]
pub struct Results {
    /// Its report for a terminal.
    pub text: String,
    /// It has `results.json` and `report.html`.
    pub folder: PathBuf,
}

fn text(json: &Value) -> String {
    json.as_str().unwrap_or_default().to_owned()
}

impl Cluster {
    #[track_caller]
    pub(crate) fn new(mut process: Process, expected: Verdict) -> Self {
        process.read_line();
        let Ok(told) = serde_json::from_str(&process.text) else {
            panic!("the cluster did not start\n\n{}", process.must_end_as(Verdict::Valid));
        };
        process.text.clear();
        Self { process, expected: Some(expected), told }
    }

    fn send(&self, method: Method, path: &str, body: &Value) -> Result<Value, String> {
        let request = Request::new(method, text(&self.told["url"]) + path).with_body(body.to_string());
        let answer = request.send().map_err(|error| format!("the run has ended: {error}"))?;
        let json: Value = serde_json::from_slice(answer.as_bytes()).unwrap_or_default();
        if answer.status_code == 200 { Ok(json) } else { Err(text(&json["detail"])) }
    }

    #[track_caller]
    fn ask(&self, method: Method, path: &str, body: &Value) -> Value {
        match self.send(method, path, body) {
            Ok(answer) => answer,
            Err(why) => panic!("{why}"),
        }
    }

    /// The ids of the nodes.
    pub fn nodes(&self) -> Vec<String> {
        self.told["nodes"].as_object().into_iter().flat_map(|nodes| nodes.keys().cloned()).collect()
    }

    /// A variable of the workload, or one that its `[[setup]]` has kept.
    pub fn var(&self, name: &str) -> Option<&str> {
        self.told["vars"][name].as_str()
    }

    /// Where a driver reaches `node`. It stays the same when the node restarts.
    #[track_caller]
    pub fn address(&self, node: &str) -> SocketAddr {
        self.address_of(node, "first")
    }

    /// The same for one of its further `ports`.
    #[track_caller]
    pub fn address_of(&self, node: &str, port: &str) -> SocketAddr {
        let Ok(address) = text(&self.told["nodes"][node][port]).parse() else {
            panic!("there is no port {port:?} of a node {node:?}; there are {}", self.told["nodes"]);
        };
        address
    }

    /// The node that leads, once one does.
    #[track_caller]
    pub fn leader(&self) -> String {
        text(&self.ask(Method::Get, "/cluster/leader", &Value::Null)["node"])
    }

    /// Begins a fault with the keys of a `[[fault]]`, and returns when it is in force.
    #[track_caller]
    pub fn fault(&self, keys: Value) -> Fault<'_> {
        let begun = self.ask(Method::Post, "/faults?wait=true", &keys);
        Fault {
            cluster: self,
            id: begun["id"].clone(),
            nodes: begun["target"].as_array().into_iter().flatten().map(text).collect(),
        }
    }

    /// Runs the workload's own clients at `rate` operations a second from now on; 0 stops them.
    #[track_caller]
    pub fn load(&self, rate: u32) {
        self.ask(
            Method::Post,
            "/load?wait=true",
            &json!({"running": rate > 0, "rate": (rate > 0).then_some(rate)}),
        );
    }

    /// Records what `perform` does at `node`, and returns its result. `input` is `()` if the operation has none.
    /// `Ok` has what the node returned, with `None` for a key without a value. After an `Err` the outcome is unknown.
    #[track_caller]
    pub fn operation<T: Clone + Into<Value>, E: Display>(
        &self,
        f: &str,
        key: &str,
        input: impl Into<Value>,
        node: &str,
        perform: impl FnOnce() -> Result<T, E>,
    ) -> Result<T, E> {
        let begun = self.ask(
            Method::Post,
            "/operations",
            &json!({"node": node, "f": f, "key": key, "value": input.into()}),
        );
        let result = perform();
        let told = match &result {
            // `()` would say that a key has no value.
            Ok(_) if size_of::<T>() == 0 => json!({"type": "ok"}),
            Ok(output) => json!({"type": "ok", "value": output.clone().into()}),
            Err(error) => json!({"type": "info", "error": error.to_string()}),
        };
        self.ask(Method::Post, &format!("/operations/{}", begun["id"]), &told);
        result
    }

    /// Lifts all faults, reads the final state and ends the run.
    #[track_caller]
    pub fn check(mut self) -> Results {
        Results { text: self.finish().unwrap_or_default(), folder: text(&self.told["folder"]).into() }
    }

    #[track_caller]
    fn finish(&mut self) -> Option<String> {
        let expected = self.expected.take()?;
        // The process may end before it has answered.
        let _ = self.send(Method::Post, "/finish", &Value::Null);
        Some(self.process.must_end_as(expected))
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprint!("{}", self.process.interrupt());
        } else {
            self.finish();
        }
    }
}

impl Fault<'_> {
    /// Returns when it is over, and the nodes that it lets start are ready.
    #[track_caller]
    pub fn lift(self) {
        self.cluster.ask(Method::Delete, &format!("/faults/{}?wait=true", self.id), &Value::Null);
    }
}
