//! Messages per second through the router between two nodes that do nothing else: `cargo bench --bench router`.
//!
//! The nodes are threads at real pipes. Each answers every line with one of its own, in a write of its own. The baseline is the same two, joined
//! directly. The best round counts, as other load on the machine only lowers a rate.

use std::io::{self, BufRead as _, BufReader, PipeReader, PipeWriter, Write as _};
use std::time::{Duration, Instant};

use network::router::Latency;
use network::{Endpoint, Network, Options};

const IDS: [&str; 2] = ["n0", "n1"];
const ROUND: Duration = Duration::from_secs(1);
const ROUNDS: usize = 3;

fn main() -> io::Result<()> {
    for (what, in_flight, latency_ms) in [
        ("one at a time", 1, 0),
        ("200 in flight", 200, 0),
        ("10 ms of latency, 20,000 in flight", 20_000, 10),
    ] {
        let best = |measure: &dyn Fn() -> io::Result<f64>| {
            (0..ROUNDS).try_fold(0.0, |best, _| measure().map(|rate| rate.max(best)))
        };
        // More than two pipes hold would block both nodes.
        let bare = best(&|| bare(in_flight.min(200)))?;
        let rate = best(&|| routed(in_flight, Duration::from_millis(latency_ms)))?;
        println!("{rate:>8.0} messages/s  {:>5.2} of bare pipes  {what}", rate / bare);
    }
    Ok(())
}

fn bare(in_flight: usize) -> io::Result<f64> {
    let ((first_reads, second_writes), (second_reads, first_writes)) = (io::pipe()?, io::pipe()?);
    exchange([(first_reads, first_writes), (second_reads, second_writes)], in_flight, || {})
}

fn routed(in_flight: usize, latency: Duration) -> io::Result<f64> {
    let endpoints = IDS.map(|id| Endpoint { id: id.to_owned(), ports: Vec::new() });
    let routed = Some(Latency { mean: latency, ..Latency::default() });
    let network =
        Network::start(&endpoints, &Options { routed, ..Options::default() }).map_err(io::Error::other)?;
    let router = network.router().unwrap();
    let attach = |place| {
        let ((input, to_node), (from_node, output)) = (io::pipe()?, io::pipe()?);
        router.attach(place, to_node, from_node)?;
        router.introduced(place, true);
        io::Result::Ok((input, output))
    };
    let rate =
        exchange([attach(0)?, attach(1)?], in_flight, || (0..2).for_each(|place| router.detach(place)));
    assert_eq!(router.slip(), None);
    rate
}

/// `end` is called when the first node has stopped, to end the input of the second.
fn exchange(
    [first, second]: [(PipeReader, PipeWriter); 2],
    in_flight: usize,
    end: impl FnOnce(),
) -> io::Result<f64> {
    std::thread::scope(|scope| {
        scope.spawn(|| node(1, second, 0));
        let began = Instant::now();
        let received = node(0, first, in_flight);
        let rate = received.map(|received| 2.0 * received as f64 / began.elapsed().as_secs_f64());
        end();
        rate
    })
}

/// Sends `first` messages, and then one for each that it receives. Returns the number of these.
fn node(place: usize, (input, output): (PipeReader, PipeWriter), first: usize) -> io::Result<u64> {
    let (src, dest) = (IDS[place], IDS[1 - place]);
    let message = format!(
        r#"{{"src":"{src}","dest":"{dest}","body":{{"type":"gossip","msg_id":4711,"messages":[17,18,19]}}}}"#
    ) + "\n";
    let (mut input, mut output) = (BufReader::new(input), output);
    let mut send = || output.write_all(message.as_bytes());
    let (began, mut line, mut received) = (Instant::now(), Vec::new(), 0);
    (0..first).try_for_each(|_| send())?;
    while (first == 0 || began.elapsed() < ROUND) && input.read_until(b'\n', &mut line)? > 0 {
        line.clear();
        received += 1;
        send()?;
    }
    Ok(received)
}
