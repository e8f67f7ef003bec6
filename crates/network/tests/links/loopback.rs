//! A link without faults behaves like a direct connection over loopback.
//!
//! `LINKS_CONNECTIONS` sets the number of connections of each test, for a longer run.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{ErrorKind, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::sync::Mutex;
use std::thread;
use std::time::Duration;

use histories::seed::Rng;
use network::{Endpoint, Network, Options};
use socket2::SockRef;

use super::programs::{Outcome, Program, is_late};
use super::support::*;

fn connections() -> u64 {
    std::env::var("LINKS_CONNECTIONS").map_or(3_000, |count| count.parse().unwrap())
}

#[test]
#[ignore = "slow tier: compares with what races on loopback show"]
fn programs_observe_only_what_is_possible_without_a_link() {
    const TIMES: u64 = 12;
    let bench = bench();
    let mut rng = Rng::new(1, "programs");
    let (mut made, mut wrong) = (0, BTreeMap::new());
    while made < connections() {
        let program = Program::draw(&mut rng);
        let mut possible = program.outcomes();
        made += TIMES;
        for outcome in program.run(&bench.listener, bench.link, TIMES, made) {
            let is_possible = |of: &BTreeSet<Outcome>| of.iter().any(|possible| is_late(&outcome, possible));
            if !is_possible(&possible) {
                // Even without a link, events may be delayed and therefore reordered.
                let direct = bench.listener.local_addr().unwrap();
                possible.extend(program.run(&bench.listener, direct, 200, made));
            }
            if !is_possible(&possible) {
                wrong.entry(format!("{program:?}\n  saw {outcome:?}")).or_insert(possible.clone());
            }
        }
    }
    let told: Vec<_> = wrong.iter().map(|(what, possible)| format!("{what}\n  of {possible:?}")).collect();
    assert!(wrong.is_empty(), "{} of {made}:\n{}", wrong.len(), told.join("\n"));
}

/// How a sender closes its connection after one message.
#[derive(Clone, Copy, Debug)]
enum Leave {
    Close,
    Reset,
    /// Waits for the other end to close.
    HalfClose,
}

/// Each of `senders` sends each message on a new connection. Returns the messages in the order of their arrival.
fn send_messages(address: SocketAddr, listener: &TcpListener, senders: u64, each: u64) -> Vec<(u64, u64)> {
    // Non-blocking, so that accepting can have a deadline.
    SockRef::from(listener).set_read_timeout(Some(LONG)).unwrap();
    let lost = Mutex::new(Vec::new());
    let arrived = thread::scope(|scope| {
        for sender in 0..senders {
            let lost = &lost;
            scope.spawn(move || {
                for number in 0..each {
                    let leave =
                        [Leave::Close, Leave::Reset, Leave::HalfClose][((sender + number) % 3) as usize];
                    let mut stream = patient(TcpStream::connect(address).unwrap());
                    stream.write_all(&[sender.to_le_bytes(), number.to_le_bytes()].concat()).unwrap();
                    match leave {
                        Leave::Close => drop(stream),
                        Leave::Reset => reset(stream),
                        Leave::HalfClose => {
                            stream.shutdown(Shutdown::Write).unwrap();
                            if !matches!(stream.read(&mut [0]), Ok(0)) {
                                lost.lock().unwrap().push((sender, number));
                            }
                        }
                    }
                }
            });
        }
        let mut rng = Rng::new(senders, "slow to accept");
        let mut arrived = Vec::new();
        for _ in 0..senders * each {
            if rng.below(50) == 0 {
                // time itself is tested: a link that times out would lose queued messages
                thread::sleep(Duration::from_millis(rng.below(40)));
            }
            let mut stream = patient(listener.accept().unwrap().0);
            let mut message = [[0; 8]; 2];
            let read = stream.read_exact(message.as_flattened_mut());
            assert!(read.is_ok(), "{read:?} instead of message {}", arrived.len());
            let end = stream.read(&mut [0]).map_err(|error| error.kind());
            assert!(matches!(end, Ok(0) | Err(ErrorKind::ConnectionReset)), "{end:?}");
            arrived.push((u64::from_le_bytes(message[0]), u64::from_le_bytes(message[1])));
        }
        arrived
    });
    assert_eq!(lost.into_inner().unwrap(), [], "answers");
    arrived
}

fn successive_connections_keep_their_order(backlog: i32, senders: u64) {
    let bench = bench();
    listen_anew(&bench.listener, backlog);
    let each = connections().div_ceil(5 * senders);
    let mut next = BTreeMap::new();
    for (sender, number) in send_messages(bench.link, &bench.listener, senders, each) {
        let next = next.entry(sender).or_insert(0);
        assert_eq!(number, *next, "of sender {sender}");
        *next += 1;
    }
    assert_eq!(next.len() as u64, senders);
}

#[test]
fn messages_of_one_sender_keep_their_order_with_a_backlog_of_1() {
    successive_connections_keep_their_order(1, 1);
}

#[test]
fn messages_of_one_sender_keep_their_order_with_a_backlog_of_5() {
    successive_connections_keep_their_order(5, 1);
}

#[test]
fn messages_of_8_senders_keep_their_order_with_a_backlog_of_128() {
    successive_connections_keep_their_order(128, 8);
}

#[test]
fn messages_of_30_senders_keep_their_order_with_a_backlog_of_1() {
    successive_connections_keep_their_order(1, 30);
}

#[test]
fn messages_of_300_senders_keep_their_order_with_a_backlog_of_5() {
    successive_connections_keep_their_order(5, 300);
}

/// Changes the backlog of a listener.
fn listen_anew(listener: &TcpListener, backlog: i32) {
    SockRef::from(listener).listen(backlog).unwrap();
}

#[test]
fn large_messages_before_a_close_arrive() {
    let bench = bench();
    let data = random_bytes(8 << 20);
    thread::scope(|scope| {
        scope.spawn(|| bench.connect().write_all(&data).unwrap());
        let mut node = bench.accept();
        // All buffers are full before the first read.
        wait_until("bytes to pass", || bench.out().bytes > 0);
        expect_bytes(&mut node, &data);
        expect_end(&mut node);
    });
}

#[test]
fn messages_sent_before_a_cut_arrive_after_it() {
    let bench = bench();
    // A backlog of one: the other connections are still waiting for the node or the link when the cut begins.
    listen_anew(&bench.listener, 0);
    for number in 0..20 {
        bench.connect().write_all(&[number]).unwrap();
    }
    // The cut holds everything that the link has not forwarded yet.
    wait_until("the first to reach the node", || bench.out().bytes > 0);
    bench.set("A", "B", CUT);
    let mut nodes = vec![bench.accept()];
    wait_until("them to be held", || bench.out().held_bytes_now >= 18);
    bench.set("A", "B", PLAIN);
    nodes.extend((1..20).map(|_| bench.accept()));
    for (number, node) in (0..).zip(&mut nodes) {
        expect_bytes(node, &[number]);
        expect_end(node);
    }
}

#[test]
fn a_node_that_connects_can_be_connected_to_immediately() {
    alone(|| {
        let (known, late) = (free_port(), free_port());
        let listener = bind(known);
        let nodes =
            [Endpoint { id: "A".into(), ports: vec![known] }, Endpoint { id: "B".into(), ports: vec![late] }];
        let network = Network::start(&nodes, &Options::default()).unwrap();
        let to_a = network.address("B", "A", known).unwrap();
        let to_b = network.address("A", "B", late).unwrap();
        for round in 0..40 {
            let begun = bind(late);
            drop(TcpStream::connect(to_a).unwrap());
            listener.accept().unwrap();
            assert_eq!(connect_error(to_b), None, "in round {round}");
            begun.accept().unwrap();
            drop(begun);
            wait_until("the link to close", || connect_error(to_b) == Some(ErrorKind::ConnectionRefused));
        }
    });
}

#[test]
fn a_burst_of_datagrams_that_fits_a_socket_buffer_arrives_in_order() {
    let receive = |socket: &UdpSocket| {
        let mut buffer = [0; 2_000];
        socket.recv(&mut buffer).ok().map(|length| (length, buffer[0]))
    };
    for length in [1, 100, 2_000] {
        let [sender, receiver] = [(); 2].map(|()| UdpSocket::bind(("127.0.0.1", free_port())).unwrap());
        let direct = receiver.local_addr().unwrap();
        let burst = |to: SocketAddr, count: usize| {
            for number in 0..count {
                sender.send_to(&vec![number as u8; length], to).unwrap();
            }
        };
        // As many as fit the buffer.
        burst(direct, 2_000);
        receiver.set_nonblocking(true).unwrap();
        let held = std::iter::from_fn(|| receive(&receiver)).count();
        receiver.set_nonblocking(false).unwrap();
        receiver.set_read_timeout(Some(LONG)).unwrap();

        let from = sender.local_addr().unwrap().port();
        let nodes = [
            Endpoint { id: "A".into(), ports: vec![from] },
            Endpoint { id: "B".into(), ports: vec![direct.port()] },
        ];
        let network = Network::start(&nodes, &Options::default()).unwrap();
        let link = network.address("A", "B", direct.port()).unwrap();
        for round in 0..10 {
            burst(link, held);
            for number in 0..held {
                let received = receive(&receiver);
                assert_eq!(received, Some((length, number as u8)), "{number} of {held} in round {round}");
            }
        }
    }
}
