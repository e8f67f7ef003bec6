//! `harness client`: sends a single request to a node.

use std::io::{self, Write as _};
use std::time::{Duration, Instant};

use bytes::Bytes;
use clap::{Args, Subcommand, ValueEnum};
use reqwest::{Method, StatusCode};
use serde_json::{Value as Json, json};

use super::EXIT_USAGE;
use clients::client::steps::{is_unsupported, succeeds};
use nodes::http::{Client, HttpError, Url, escape};
use reports::ci_log::{Escape, defuse};
use reports::style::clean;

/// The time between two attempts.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Send a request to one node and print its answer
///
/// Exit codes: 0 the request succeeded, 1 it failed or there was no answer.
#[derive(Args, Debug)]
pub struct ClientArgs {
    /// The node's address
    #[arg(long, value_name = "URL", value_parser = Url::parse, default_value = "http://127.0.0.1:8000")]
    node: Url,
    /// How long to wait for the answer, in seconds
    #[arg(long, value_name = "SECONDS", default_value = "5", value_parser = parse_seconds)]
    timeout: Duration,
    /// For how long to ask again while the node refuses, in seconds
    #[arg(long, value_name = "SECONDS", value_parser = parse_seconds)]
    retry: Option<Duration>,
    /// The node's interface: lww for the lab's store, quorum for the one with a leader and quorums
    #[arg(long, value_name = "STORE", default_value = "lww")]
    store: Store,
    #[command(subcommand)]
    operation: Operation,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Store {
    Lww,
    Quorum,
}

#[derive(Subcommand, Debug)]
enum Operation {
    /// Write VALUE under KEY
    Put {
        /// The key
        key: String,
        /// JSON if it is valid JSON (17, true, "x", [1,2]), else a string
        #[arg(allow_hyphen_values = true)]
        value: String,
    },
    /// Read KEY
    Get {
        /// The key
        key: String,
        /// For quorum stores: strong, eventual or read_your_writes
        #[arg(long, value_name = "LEVEL")]
        consistency: Option<String>,
        /// For quorum stores: the "token" of an earlier answer
        #[arg(long, value_name = "TOKEN")]
        token: Option<String>,
    },
    /// Delete KEY, for quorum stores
    Delete {
        /// The key
        key: String,
    },
    /// Show the node's status and data
    Status,
    /// Send any other request
    Request {
        /// For example POST
        method: Method,
        /// For example /join?id=n2
        path: String,
        /// The request body, sent unchanged
        #[arg(allow_hyphen_values = true)]
        body: Option<String>,
    },
}

pub(super) fn parse_seconds(text: &str) -> Result<Duration, String> {
    let seconds = text.parse().ok().filter(|seconds| *seconds > 0.0 && *seconds <= 3600.0);
    seconds
        .map(Duration::from_secs_f64)
        .ok_or_else(|| "expected a number of seconds, above 0 and at most 3600".into())
}

pub fn main(args: ClientArgs) -> u8 {
    let (method, path, body) = match request(&args) {
        Ok(request) => request,
        Err(usage) => {
            eprintln!("harness client: {usage}");
            return EXIT_USAGE;
        }
    };
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            eprintln!("harness client: cannot start the runtime: {error}");
            return 1;
        }
    };
    let began = Instant::now();
    let answer = loop {
        let answer = runtime.block_on(async {
            let answer = send(&args.node, method.clone(), &path, body.clone());
            tokio::time::timeout(args.timeout, answer).await.unwrap_or(Err(HttpError::TimedOut))
        });
        // Do not retry unsupported requests, or ones that may have been executed.
        let is_refused = answer
            .as_ref()
            .is_ok_and(|(status, body)| !is_unsupported(status.as_u16()) && !succeeds(status.as_u16(), body));
        if !is_refused || args.retry.is_none_or(|retry| began.elapsed() >= retry) {
            break answer;
        }
        std::thread::sleep(RETRY_INTERVAL);
    };
    runtime.shutdown_background();
    match answer {
        Ok((status, body)) => {
            let json = serde_json::from_slice::<Json>(&body).ok();
            let text = match &json {
                Some(json) => defuse(&format!("{json:#}"), Escape::Json),
                None => clean(String::from_utf8_lossy(&body).replace("\r\n", "\n").trim_end()),
            };
            // An error means that the reader has closed the pipe (`| head`).
            let _ = writeln!(io::stdout(), "{text}");
            if succeeds(status.as_u16(), &body) {
                return 0;
            }
            eprintln!("harness client: {} answered {status}", args.node.as_str());
            1
        }
        Err(error) => {
            let waited = match error {
                HttpError::TimedOut => format!(" (waited {:?})", args.timeout),
                _ => String::new(),
            };
            eprintln!("harness client: {}: {error}{waited}", args.node.as_str());
            1
        }
    }
}

async fn send(
    node: &Url,
    method: Method,
    path: &str,
    body: Option<Bytes>,
) -> Result<(StatusCode, Bytes), HttpError> {
    Client::new(node, 0)?.send(method, path, body).await
}

/// The method, path and body of the request.
fn request(args: &ClientArgs) -> Result<(Method, String, Option<Bytes>), String> {
    let json = |value: &str| serde_json::from_str(value).unwrap_or_else(|_| Json::from(value));
    let of_key = |key: &str| format!("/key/{}", escape(key));
    Ok(match (args.store, &args.operation) {
        (_, Operation::Status) => (Method::GET, "/status".into(), None),
        (_, Operation::Request { method, path, body }) => {
            (method.clone(), path.clone(), body.clone().map(Bytes::from))
        }
        (Store::Lww, Operation::Put { key, value }) => {
            let body = json!({"key": key, "value": json(value)}).to_string();
            (Method::POST, "/put".into(), Some(body.into()))
        }
        (Store::Lww, Operation::Get { key, consistency: None, token: None }) => {
            (Method::GET, format!("/get?key={}", escape(key)), None)
        }
        (Store::Lww, _) => {
            return Err("levels and deletes need --store quorum; the lab's store does not have them".into());
        }
        (Store::Quorum, Operation::Put { key, value }) => {
            (Method::PUT, of_key(key), Some(json(value).to_string().into()))
        }
        (Store::Quorum, Operation::Delete { key }) => (Method::DELETE, of_key(key), None),
        (Store::Quorum, Operation::Get { key, consistency, token }) => {
            let asked = [("consistency", consistency), ("token", token)];
            let query = asked.iter().filter_map(|(name, value)| Some((name, value.as_ref()?)));
            let query: Vec<String> = query.map(|(name, value)| format!("{name}={}", escape(value))).collect();
            let mark = if query.is_empty() { "" } else { "?" };
            (Method::GET, format!("{}{mark}{}", of_key(key), query.join("&")), None)
        }
    })
}
