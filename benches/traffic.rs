//! What it costs to search messages between nodes for what clients wrote: `cargo bench --bench traffic`.
//!
//! A run searches at most [`traffic::MAX_RATE`] on average, so the cost of one byte bounds that of a run.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::thread;
use std::time::{Duration, Instant};

use harness::history::Value;
use harness::load::WrittenValues;
use harness::network::{Endpoint, Network, Options};
use harness::traffic::{self, SearchScope, TrafficLog};

/// How much is sent between two searches, bytes.
const PART: usize = 1 << 16;

fn main() {
    // `cargo test --benches` passes no `--bench`: then once through, quickly, to see that it works.
    let bytes = if std::env::args().any(|argument| argument == "--bench") { 8 << 20 } else { 1 << 18 };
    let receiver = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a free port");
    let port = receiver.local_addr().expect("its address").port();
    thread::spawn(move || {
        let (mut stream, _) = receiver.accept().expect("a connection");
        let mut buffer = vec![0; PART];
        while stream.read(&mut buffer).is_ok_and(|length| length > 0) {}
    });
    let endpoint = |id: &str, ports| Endpoint { id: id.into(), ports };
    let nodes = [endpoint("A", vec![]), endpoint("B", vec![port])];
    let network = Network::start(&nodes, &Options::default()).expect("the links");

    let written = WrittenValues::default();
    let message = |number: usize| {
        let (key, value) = (format!("k{}", number % 500), 100_000 + number as i64);
        written.note(Some(&key), &Value::int(value));
        let body = format!(r#"{{"key":"{key}","value":{value},"ts":{number},"origin":"A"}}"#);
        let length = body.len();
        format!("POST /replicate HTTP/1.1\r\nHost: 10.0.0.2:8000\r\nContent-Length: {length}\r\n\r\n{body}")
    };
    let file = std::env::temp_dir().join(format!("harness-bench-sent-{}", std::process::id()));
    let log = TrafficLog::create(&file).expect("a temporary file");
    let links = SearchScope { network: &network, written: &written, epoch: Instant::now() };
    // Copying starts with the first search.
    log.search(&links, |_, _, _| {});
    let to = network.address("A", "B", port).expect("a link");
    let mut stream = TcpStream::connect(to).expect("a connection");
    let (mut sent, mut searched, mut found, mut number) = (0, 0, 0, 0);
    let mut took = Duration::ZERO;
    while searched < bytes {
        while sent < searched + PART {
            let text = message(number);
            stream.write_all(text.as_bytes()).expect("a message");
            (sent, number) = (sent + text.len(), number + 1);
        }
        let begun = Instant::now();
        searched += log.search(&links, |_, _, _| found += 1);
        took += begun.elapsed();
    }
    std::fs::remove_file(&file).expect("the temporary file");
    assert!(found * 2 > number, "{found} of {number} writes were found");
    let per_byte = took.as_secs_f64() / searched as f64;
    println!(
        "{:.1} ms per MB, at most {:.1}% of a processor in a run",
        1e9 * per_byte,
        100.0 * per_byte * traffic::MAX_RATE
    );
}
