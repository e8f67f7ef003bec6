//! The cost of searching inter-node messages for written values: `cargo bench --bench traffic`.
//!
//! A run searches at most [`traffic::MAX_RATE`] on average, so the cost per byte bounds the total. Link and load
//! throughput are also compared with and without the search, as the median ratio of alternating rounds. These nodes only
//! read and write; with real ones the search has a smaller share.

mod full_load;

use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use clients::client::Protocol;
use clients::load::{self, Targets, WrittenValues};
use clients::traffic::{self, SearchScope, TrafficLog};
use histories::history::Value;
use histories::history::recorder::Recorder;
use network::{Endpoint, Network, Options};
use tokio::runtime::Builder;

/// Bytes sent between two searches.
const PART: usize = 1 << 16;
const CLIENTS: u32 = 16;
const ANSWER: &[u8] = b"HTTP/1.1 200 OK\r\nContent-Length: 24\r\n\r\n{\"ok\":true,\"value\":null}";

fn main() {
    // `cargo test --benches` passes no `--bench`: run once as a smoke test.
    let is_full = std::env::args().any(|argument| argument == "--bench");
    let bytes = if is_full { 8 << 20 } else { 1 << 18 };
    cost_per_byte(bytes);
    let (rounds, round) =
        if is_full { (41, Duration::from_millis(500)) } else { (1, Duration::from_millis(50)) };
    for (connections, pause) in [(1, Duration::ZERO), (8, Duration::ZERO), (8, Duration::from_millis(1))] {
        let name = format!("link, {connections} connections, {pause:?} between requests");
        compare(&name, rounds, |is_searched| requests(connections, pause, round, is_searched));
    }
    compare(&format!("load, {CLIENTS} clients, rate = 0"), rounds, |is_searched| {
        operations(round, is_searched)
    });
}

/// Prints the ratio of a throughput with the search to that without.
fn compare(name: &str, rounds: usize, throughput: impl Fn(bool) -> f64) {
    let mut ratios: Vec<f64> = (0..rounds).map(|_| throughput(true) / throughput(false)).collect();
    ratios.sort_by(f64::total_cmp);
    let [lower, median, upper] = [1, 2, 3].map(|quarter| ratios[rounds * quarter / 4]);
    println!("{name}: on/off {median:.2} (quartiles {lower:.2} and {upper:.2}; target 0.90)");
}

/// Answers each request, until the connection is closed. A write is sent to `peer` first.
fn serve(mut client: TcpStream, mut peer: Option<TcpStream>) {
    let mut request = [0; 512];
    while let Ok(length @ 1..) = client.read(&mut request) {
        if let Some(peer) = peer.as_mut().filter(|_| request.starts_with(b"POST")) {
            peer.write_all(&request[..length]).expect("a message");
            peer.read_exact(&mut [0; ANSWER.len()]).expect("its answer");
        }
        client.write_all(ANSWER).expect("an answer");
    }
}

/// Recorded operations per second of an unthrottled load, at a node that replicates each write over a link.
fn operations(round: Duration, is_searched: bool) -> f64 {
    let [a, b] = [(); 2].map(|()| TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a free port"));
    let (network, to_b) = link_to(b.local_addr().expect("its address").port());
    let nodes = [("A".to_owned(), a.local_addr().expect("its address"))];
    thread::spawn(move || {
        for client in a.incoming().flatten().take(CLIENTS as usize) {
            let peer = TcpStream::connect(to_b).expect("a connection");
            let (far, _) = b.accept().expect("its other end");
            thread::spawn(move || serve(client, Some(peer)));
            thread::spawn(move || serve(far, None));
        }
    });
    let folder = tempfile::tempdir().expect("a temporary folder");
    let recorder = Recorder::create(folder.path().join("history.jsonl")).expect("a history");
    let log = TrafficLog::create(&folder.path().join("sent.jsonl")).expect("a file");
    let protocol = Protocol::load("lab2", folder.path()).expect("a built-in protocol");
    let targets = Targets::new(protocol, recorder, &nodes, Duration::from_secs(5), None);
    let scope = SearchScope { network: &network, written: targets.written(), epoch: Instant::now() };
    let (_stop, stopped) = tokio::sync::watch::channel(false);
    let runtime = Builder::new_multi_thread().worker_threads(2).enable_all().build().expect("a runtime");
    let load =
        runtime.spawn(load::run(full_load::plan(CLIENTS, round), Arc::clone(&targets), scope.epoch, stopped));
    let stats = runtime.block_on(async {
        if is_searched {
            let _ = tokio::time::timeout(round, log.watch(&scope)).await;
        }
        load.await.expect("the load")
    });
    assert_eq!(stats.counts.ok, stats.counts.total(), "{stats:?}");
    assert_eq!(log.so_far(&scope).expect("what was sent").is_empty(), !is_searched);
    stats.achieved_rate
}

/// A link from A to B, which listens at `port`.
fn link_to(port: u16) -> (Network, SocketAddr) {
    let endpoint = |id: &str, ports| Endpoint { id: id.into(), ports };
    let nodes = [endpoint("A", vec![]), endpoint("B", vec![port])];
    let network = Network::start(&nodes, &Options::default()).expect("the links");
    let address = network.address("A", "B", port).expect("a link");
    (network, address)
}

/// The message that replicates write `number`, which is added to `written`.
fn message(written: &WrittenValues, number: usize) -> String {
    let (key, value) = (format!("k{}", number % 500), 100_000 + number as i64);
    written.note(Some(&key), &Value::int(value));
    let body = format!(r#"{{"key":"{key}","value":{value},"ts":{number},"origin":"A"}}"#);
    let length = body.len();
    format!("POST /replicate HTTP/1.1\r\nHost: 10.0.0.2:8000\r\nContent-Length: {length}\r\n\r\n{body}")
}

/// The number of requests that are answered over a link in `round`, each with a new write.
fn requests(connections: usize, pause: Duration, round: Duration, is_searched: bool) -> f64 {
    let server = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a free port");
    let (network, address) = link_to(server.local_addr().expect("its address").port());
    let (written, answered, began) = (WrittenValues::default(), AtomicUsize::new(0), Instant::now());
    let file = tempfile::NamedTempFile::new().expect("a temporary file");
    let log = TrafficLog::create(file.path()).expect("its content");
    let runtime = Builder::new_current_thread().enable_time().build().expect("a runtime");
    thread::scope(|threads| {
        for _ in 0..connections {
            let mut near = TcpStream::connect(address).expect("a connection");
            let (far, _) = server.accept().expect("its other end");
            threads.spawn(move || serve(far, None));
            let (written, answered) = (&written, &answered);
            threads.spawn(move || {
                while began.elapsed() < round {
                    let text = message(written, answered.fetch_add(1, Ordering::Relaxed));
                    near.write_all(text.as_bytes()).expect("a message");
                    near.read_exact(&mut [0; ANSWER.len()]).expect("its answer");
                    thread::sleep(pause);
                }
            });
        }
        if is_searched {
            let scope = SearchScope { network: &network, written: &written, epoch: began };
            // The search runs until it is dropped.
            let _ = runtime.block_on(async { tokio::time::timeout(round, log.watch(&scope)).await });
        }
    });
    answered.into_inner() as f64
}

fn cost_per_byte(bytes: usize) {
    let receiver = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a free port");
    let port = receiver.local_addr().expect("its address").port();
    thread::spawn(move || {
        let (mut stream, _) = receiver.accept().expect("a connection");
        let mut buffer = vec![0; PART];
        while stream.read(&mut buffer).is_ok_and(|length| length > 0) {}
    });
    let (network, to) = link_to(port);
    let written = WrittenValues::default();
    let file = std::env::temp_dir().join(format!("harness-bench-sent-{}", std::process::id()));
    let log = TrafficLog::create(&file).expect("a temporary file");
    let links = SearchScope { network: &network, written: &written, epoch: Instant::now() };
    // Copying starts with the first search.
    log.search(&links, |_, _, _| {});
    let mut stream = TcpStream::connect(to).expect("a connection");
    let (mut sent, mut searched, mut found, mut number) = (0, 0, 0, 0);
    let mut took = Duration::ZERO;
    while searched < bytes {
        while sent < searched + PART {
            let text = message(&written, number);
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
