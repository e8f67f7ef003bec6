//! The router, with the test at the other ends of the nodes' pipes.

use std::io::{BufRead as _, BufReader, PipeReader, PipeWriter, Write as _};
use std::os::fd::AsFd as _;
use std::sync::Arc;
use std::time::{Duration, Instant};

use network::router::{Latency, Router};
use network::{Endpoint, Impairment, LinkPolicy, Network, Options};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use serde_json::{Value as Json, json};

use super::support::wait_until;

struct Node {
    input: BufReader<PipeReader>,
    output: PipeWriter,
}

impl Node {
    fn attach(router: &Arc<Router>, place: usize) -> Self {
        let ((input, to_node), (from_node, output)) = (std::io::pipe().unwrap(), std::io::pipe().unwrap());
        router.attach(place, to_node, from_node).unwrap();
        Node { input: BufReader::new(input), output }
    }

    fn send(&mut self, [src, dest]: [&str; 2], body: &Json) {
        self.output
            .write_all(format!("{}\n", json!({"src": src, "dest": dest, "body": body})).as_bytes())
            .unwrap();
    }

    fn receive(&mut self) -> Json {
        let mut line = String::new();
        self.input.read_line(&mut line).unwrap();
        serde_json::from_str(&line).unwrap()
    }
}

/// n0 and n1, both ready.
fn pair(latency: Duration, seed: u64) -> (Network, Arc<Router>, [Node; 2]) {
    let endpoints = ["n0", "n1"].map(|id| Endpoint { id: id.to_owned(), ports: Vec::new() });
    let routed = Some(Latency { mean: latency, ..Latency::default() });
    let network = Network::start(&endpoints, &Options { routed, seed, ..Options::default() }).unwrap();
    let router = Arc::clone(network.router().unwrap());
    let nodes = [0, 1].map(|place| Node::attach(&router, place));
    (0..2).for_each(|place| router.introduced(place, true));
    (network, router, nodes)
}

fn impair(network: &Network, impairments: &[Impairment]) {
    network.set("n0", "n1", LinkPolicy::compose(impairments)).unwrap();
}

#[test]
fn a_cut_loses_messages_in_one_direction_whatever_their_src_but_none_of_services() {
    let (network, router, [mut n0, mut n1]) = pair(Duration::ZERO, 1);
    let client = format!("c{}", router.new_client());
    impair(&network, &[Impairment::Cut]);
    n0.send(["n0", "n1"], &json!({"n": 1}));
    n0.send([&client, "n1"], &json!({"n": 2}));
    n0.send(["n0", "lin-tso"], &json!({"type": "ts", "msg_id": 4}));
    assert_eq!(n0.receive()["body"], json!({"type": "ts_ok", "ts": 0, "in_reply_to": 4}));
    n1.send(["n1", "n0"], &json!({"n": 3}));
    assert_eq!(n0.receive()["body"]["n"], 3);
    impair(&network, &[]);
    n0.send([&client, "n1"], &json!({"n": 4}));
    assert_eq!(n1.receive(), json!({"id": 5, "src": client, "dest": "n1", "body": {"n": 4}}));
    let (counters, totals) = (network.counters("n0", "n1").unwrap(), router.totals());
    assert_eq!((counters.cut_datagrams, counters.datagrams), (2, 1));
    assert_eq!((totals.of_servers, totals.of_clients, totals.forged), (4, 2, 2));
}

#[test]
fn the_seed_decides_which_messages_are_lost_and_doubled() {
    let arrivals = |seed| {
        let (network, _router, [mut n0, mut n1]) = pair(Duration::ZERO, seed);
        impair(&network, &[Impairment::Drop { share: 0.3 }, Impairment::Duplicate { share: 0.3 }]);
        (0..100).for_each(|n| n0.send(["n0", "n1"], &json!({"n": n})));
        let counters = || network.counters("n0", "n1").unwrap();
        wait_until("all", || {
            let counters = counters();
            counters.datagrams + counters.dropped_datagrams == 100 + counters.duplicated_datagrams
        });
        assert!(counters().dropped_datagrams > 10 && counters().duplicated_datagrams > 10);
        (0..counters().datagrams).map(|_| n1.receive()["body"]["n"].as_u64().unwrap()).collect::<Vec<_>>()
    };
    assert_eq!(arrivals(1), arrivals(1));
    assert_ne!(arrivals(1), arrivals(2));
}

#[test]
fn a_delay_is_added_to_the_latency_and_only_it_counts_as_a_fault() {
    let latency = Duration::from_millis(20);
    let (network, _router, [mut n0, mut n1]) = pair(latency, 1);
    for (impairments, least, delayed) in [
        (vec![], latency, 0),
        (vec![Impairment::Delay { by: latency, jitter: Duration::ZERO }], 2 * latency, 1),
    ] {
        impair(&network, &impairments);
        let sent = Instant::now();
        n0.send(["n0", "n1"], &json!({}));
        n1.receive();
        assert!(sent.elapsed() >= least);
        assert_eq!(network.counters("n0", "n1").unwrap().delayed_datagrams, delayed);
    }
}

#[test]
fn a_restarted_node_gets_nothing_from_before_and_its_init_first() {
    let (network, router, [mut n0, old]) = pair(Duration::ZERO, 1);
    network.node_down("n1").unwrap();
    let mut end = [PollFd::new(old.input.get_ref().as_fd(), PollFlags::POLLIN)];
    assert_eq!(
        poll(&mut end, PollTimeout::ZERO),
        Ok(0),
        "at the end of its input it would exit before it is killed"
    );
    n0.send(["n0", "n1"], &json!({"n": 1}));
    wait_until("the loss", || network.counters("n0", "n1").unwrap().discarded_datagrams == 1);
    let mut n1 = Node::attach(&router, 1);
    n0.send(["n0", "n1"], &json!({"n": 2}));
    wait_until("the message", || network.counters("n0", "n1").unwrap().datagrams == 1);
    let _open = router.ask(router.new_client(), 1, 1, r#"{"type":"init"}"#).unwrap();
    assert_eq!(n1.receive()["body"]["type"], "init");
    router.introduced(1, true);
    assert_eq!(n1.receive()["body"]["n"], 2);
}

#[test]
fn a_node_that_does_not_read_holds_up_nobody_and_loses_nothing() {
    let (_network, router, [mut n0, mut n1]) = pair(Duration::ZERO, 1);
    let text = "x".repeat(100_000);
    (0..10).for_each(|n| n0.send(["n0", "n1"], &json!({"n": n, "text": text})));
    n0.send(["n0", "n0"], &json!({"n": "own"}));
    assert_eq!(n0.receive()["body"]["n"], "own");
    (0..10).for_each(|n| assert_eq!(n1.receive()["body"]["n"], n));
    assert_eq!(router.slip(), None);
}

#[test]
fn an_endless_line_is_a_slip() {
    let (_network, router, [mut n0, _n1]) = pair(Duration::ZERO, 1);
    n0.output.write_all(&vec![b'x'; (16 << 20) + 1]).unwrap();
    wait_until("the slip", || router.slip().is_some());
    assert!(router.slip().unwrap().what.starts_with("printed a line of more than 16 MiB: `xxx"));
}

#[test]
#[ignore = "slow tier: needs 300 MB"]
fn a_flood_that_nobody_reads_is_a_slip() {
    let (_network, router, [mut n0, _n1]) = pair(Duration::ZERO, 1);
    let line = format!("{}\n", json!({"src": "n0", "dest": "n1", "body": {"text": "x".repeat(1 << 20)}}));
    (0..300).for_each(|_| n0.output.write_all(line.as_bytes()).unwrap());
    let slip = router.slip().unwrap();
    assert_eq!(slip.node, 1);
    assert!(
        slip.what.starts_with("does not read its messages as fast as they are sent: 256 MiB"),
        "{slip:?}"
    );
}
