//! Datagrams through links: boundaries, addresses and faults.

use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::time::{Duration, Instant};

use network::{Addressing, DatagramFaults, Endpoint, LinkCounters, LinkPolicy, Network, Options};

use super::support::*;

/// Two nodes with one socket each.
struct Talk {
    network: Network,
    a: UdpSocket,
    b: UdpSocket,
    /// The address of B for A, and that of A for B.
    b_for_a: SocketAddr,
    a_for_b: SocketAddr,
}

fn socket(port: u16) -> UdpSocket {
    let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, port)).unwrap();
    socket.set_read_timeout(Some(LONG)).unwrap();
    socket
}

fn talk() -> Talk {
    talk_with(&Options::default())
}

fn talk_with(options: &Options) -> Talk {
    let (a, b) = (socket(free_port()), socket(free_port()));
    let [port_a, port_b] = [&a, &b].map(|socket| socket.local_addr().unwrap().port());
    let nodes =
        [Endpoint { id: "A".into(), ports: vec![port_a] }, Endpoint { id: "B".into(), ports: vec![port_b] }];
    let network = Network::start(&nodes, options).unwrap();
    let b_for_a = network.address("A", "B", port_b).unwrap();
    let a_for_b = network.address("B", "A", port_a).unwrap();
    Talk { network, a, b, b_for_a, a_for_b }
}

impl Talk {
    fn set(&self, policy: LinkPolicy) {
        self.network.set("A", "B", policy).unwrap();
    }

    fn out(&self) -> LinkCounters {
        self.network.counters("A", "B").unwrap()
    }

    fn back(&self) -> LinkCounters {
        self.network.counters("B", "A").unwrap()
    }

    fn send(&self, text: &[u8]) {
        self.a.send_to(text, self.b_for_a).unwrap();
    }

    /// Sends numbers from A to B, never more at a time than socket buffers can hold.
    fn send_numbers(&self, count: u32) {
        for number in 0..count {
            self.send(&number.to_be_bytes());
            if number % 50 == 49 {
                wait_until("some to get through", || accounted_for(&self.out()) > u64::from(number) - 20);
            }
        }
        wait_until("all to get through", || accounted_for(&self.out()) >= u64::from(count));
    }
}

/// How many datagrams have been delivered or dropped, not counting copies.
fn accounted_for(counters: &LinkCounters) -> u64 {
    let lost = counters.dropped_datagrams + counters.cut_datagrams + counters.overflowed_datagrams;
    (counters.datagrams + lost).saturating_sub(counters.duplicated_datagrams)
}

fn datagram_faults(datagram_faults: DatagramFaults) -> LinkPolicy {
    LinkPolicy { datagram_faults, ..PLAIN }
}

fn receive(socket: &UdpSocket) -> (Vec<u8>, SocketAddr) {
    let mut buffer = vec![0; 70_000];
    let (length, from) = socket.recv_from(&mut buffer).unwrap();
    buffer.truncate(length);
    (buffer, from)
}

/// All datagrams that have arrived. To be called when none is in flight.
fn all(socket: &UdpSocket) -> Vec<Vec<u8>> {
    socket.set_nonblocking(true).unwrap();
    let mut all = Vec::new();
    let mut buffer = vec![0; 70_000];
    while let Ok((length, _)) = socket.recv_from(&mut buffer) {
        all.push(buffer[..length].to_vec());
    }
    socket.set_nonblocking(false).unwrap();
    all
}

fn numbers(datagrams: &[Vec<u8>]) -> Vec<u32> {
    datagrams.iter().map(|bytes| u32::from_be_bytes(bytes[..].try_into().unwrap())).collect()
}

#[test]
fn boundaries_are_preserved_and_each_node_has_one_address() {
    for addressing in [Addressing::default(), Addressing::Ports] {
        let talk = talk_with(&Options { addressing, ..Options::default() });
        for length in [0, 1, 1_400, 60_000] {
            let bytes = random_bytes(length + 8)[..length].to_vec();
            talk.send(&bytes);
            let (received, from) = receive(&talk.b);
            assert_eq!(received.len(), length);
            assert!(received == bytes, "other bytes than were sent");
            // The configured address, so that B can identify A.
            assert_eq!(from, talk.a_for_b);
            // The source address is also the configured one.
            talk.b.send_to(b"answer", from).unwrap();
            assert_eq!(receive(&talk.a), (b"answer".to_vec(), talk.b_for_a));
        }
        wait_until("the count", || (talk.out().datagrams, talk.back().datagrams) == (4, 4));
        assert_eq!((talk.out().bytes, talk.back().bytes), (61_401, 24));
    }
}

#[test]
fn answers_to_other_sockets_pass_through_the_link() {
    let talk = talk();
    let asker = socket(0);
    asker.connect(talk.b_for_a).unwrap();
    asker.send(b"question").unwrap();
    let (question, from) = receive(&talk.b);
    assert_eq!(question, b"question");
    assert_ne!(from, talk.a_for_b);
    assert_eq!(from.ip(), talk.a_for_b.ip(), "another socket of the same node");
    talk.b.send_to(b"answer", from).unwrap();
    // Connected, so it only receives datagrams from B's own address.
    assert_eq!(asker.recv(&mut [0; 16]).unwrap(), 6);

    talk.network.set("B", "A", CUT).unwrap();
    asker.send(b"again").unwrap();
    assert_eq!(receive(&talk.b), (b"again".to_vec(), from), "the way there is open, and it is the same flow");
    talk.b.send_to(b"lost", from).unwrap();
    wait_until("the loss", || talk.back().cut_datagrams == 1);
    talk.network.set("B", "A", PLAIN).unwrap();
    talk.b.send_to(b"found", from).unwrap();
    let mut buffer = [0; 16];
    let length = asker.recv(&mut buffer).unwrap();
    assert_eq!(&buffer[..length], b"found");

    // From another socket of B: it gets an address of its own, which also works in the other direction.
    let other = socket(0);
    let second = socket(0);
    second.send_to(b"hello", talk.b_for_a).unwrap();
    let (_, from) = receive(&talk.b);
    other.send_to(b"from elsewhere", from).unwrap();
    let (text, elsewhere) = receive(&second);
    assert_eq!(text, b"from elsewhere");
    second.send_to(b"to elsewhere", elsewhere).unwrap();
    assert_eq!(receive(&other), (b"to elsewhere".to_vec(), from));
}

#[test]
fn a_cut_drops_datagrams_in_one_direction() {
    let talk = talk();
    talk.set(LinkPolicy { delay: Duration::from_secs(3600), ..PLAIN });
    talk.send(b"on its way");
    wait_until("it to be delayed", || talk.out().delayed_datagrams == 1);
    talk.set(CUT);
    wait_until("the loss of what is on the wire when it is cut", || talk.out().cut_datagrams == 1);
    talk.send(b"lost");
    wait_until("it to be lost", || talk.out().cut_datagrams == 2);
    talk.b.send_to(b"the other way", talk.a_for_b).unwrap();
    assert_eq!(receive(&talk.a).0, b"the other way");
    talk.set(PLAIN);
    talk.send(b"healed");
    assert_eq!(receive(&talk.b).0, b"healed", "nothing of what was lost is sent again");
    wait_until("the count", || talk.out().datagrams == 1);
    assert_eq!((talk.back().datagrams, talk.back().cut_datagrams), (1, 0));
    let mut fates = Vec::new();
    talk.network.take_transfers(|from, _, passage| {
        if from == "A" {
            fates.push((passage.bytes, passage.handed_on.is_some()));
        }
    });
    assert_eq!(fates, [(10, false), (4, false), (6, true)]);
}

#[test]
fn a_delay_starts_when_a_datagram_is_received() {
    let talk = talk();
    let delay = Duration::from_millis(60);
    talk.set(LinkPolicy { delay, ..PLAIN });
    // time itself is tested
    let begun = Instant::now();
    for text in [b"1", b"2", b"3"] {
        talk.send(text);
    }
    let order: Vec<_> = (0..3).map(|_| receive(&talk.b).0).collect();
    let took = begun.elapsed();
    assert_eq!(order, [b"1", b"2", b"3"]);
    assert!(took >= delay, "{took:?}");
    wait_until("the count", || talk.out().delayed_datagrams == 3);
    assert!(talk.out().max_delay_added_ns >= delay.as_nanos() as u64);

    talk.set(LinkPolicy { delay: Duration::from_secs(3600), ..PLAIN });
    talk.send(b"late");
    talk.send(b"later");
    wait_until("both to be delayed at once, not one after the other", || talk.out().delayed_datagrams == 5);
    talk.set(PLAIN);
    assert_eq!(receive(&talk.b).0, b"late", "a shorter delay holds for what is on its way");
}

#[test]
fn jitter_reorders_datagrams() {
    let talk = talk();
    talk.set(LinkPolicy { jitter: Duration::from_millis(50), ..PLAIN });
    talk.send_numbers(40);
    let arrived = numbers(&all(&talk.b));
    let mut sorted = arrived.clone();
    sorted.sort_unstable();
    assert_eq!(sorted, (0..40).collect::<Vec<_>>());
    assert_ne!(arrived, sorted);
    assert!(talk.out().reordered_datagrams > 0);
}

#[test]
fn a_share_is_dropped_as_determined_by_the_seed() {
    let survivors = |seed, extra| {
        let talk = talk_with(&Options { seed, ..Options::default() });
        talk.set(datagram_faults(DatagramFaults { drop: 0.5, duplicate: extra, ..DatagramFaults::NONE }));
        talk.send_numbers(200);
        let mut arrived = numbers(&all(&talk.b));
        assert_eq!(talk.out().datagrams, arrived.len() as u64);
        assert_eq!(
            talk.out().dropped_datagrams + talk.out().datagrams - talk.out().duplicated_datagrams,
            200
        );
        arrived.dedup();
        arrived
    };
    let first = survivors(1, 0.0);
    assert!((60..140).contains(&first.len()), "{}", first.len());
    assert_eq!(first, survivors(1, 0.0));
    assert_eq!(first, survivors(1, 0.5), "duplicates change nothing of what is lost");
    assert_ne!(first, survivors(2, 0.0));
}

#[test]
fn a_share_is_duplicated() {
    let talk = talk();
    talk.set(datagram_faults(DatagramFaults { duplicate: 0.5, ..DatagramFaults::NONE }));
    talk.send_numbers(100);
    let arrived = numbers(&all(&talk.b));
    let twice = talk.out().duplicated_datagrams;
    assert!((20..80).contains(&twice), "{twice}");
    assert_eq!(arrived.len() as u64, 100 + twice);
    let mut once = arrived.clone();
    once.dedup();
    assert_eq!(once, (0..100).collect::<Vec<_>>(), "a copy is right behind");
}

#[test]
fn a_share_is_held_up_and_so_is_each_copy() {
    let talk = talk();
    let twice = datagram_faults(DatagramFaults { duplicate: 1.0, ..DatagramFaults::NONE });
    talk.set(LinkPolicy { hold: 0.3, hold_within: Duration::from_secs(1 << 24), ..twice });
    (0..100_u32).for_each(|number| talk.send(&number.to_be_bytes()));
    let held = || talk.out().delayed_datagrams;
    wait_until("the others to arrive", || talk.out().datagrams + held() == 200);
    let early = numbers(&all(&talk.b));
    assert!((110..150).contains(&held()) && early.is_sorted_by(|one, next| one < next), "{early:?}");
    talk.set(PLAIN);
    wait_until("all to arrive", || talk.out().datagrams == 200);
}

#[test]
fn a_share_is_reordered() {
    let talk = talk();
    let within = Duration::from_secs(3600);
    talk.set(datagram_faults(DatagramFaults {
        reorder: 0.3,
        reorder_within: within,
        ..DatagramFaults::NONE
    }));
    for number in 0..100_u32 {
        talk.send(&number.to_be_bytes());
    }
    // The last ones are held until the heal, as no later datagram overtakes them.
    wait_until("most to arrive", || talk.out().datagrams > 90);
    talk.set(PLAIN);
    wait_until("all to arrive", || talk.out().datagrams == 100);
    let arrived = numbers(&all(&talk.b));
    let mut sorted = arrived.clone();
    sorted.sort_unstable();
    assert_eq!(sorted, (0..100).collect::<Vec<_>>());
    let reordered = talk.out().reordered_datagrams;
    assert!((10..60).contains(&reordered), "{reordered}");
    let mut newest = 0;
    let behind = arrived.iter().filter(|number| {
        newest = newest.max(**number);
        **number < newest
    });
    assert_eq!(behind.count() as u64, reordered, "counted is what was overtaken");

    talk.set(datagram_faults(DatagramFaults {
        reorder: 1.0,
        reorder_within: within,
        ..DatagramFaults::NONE
    }));
    for number in 100..150_u32 {
        talk.send(&number.to_be_bytes());
    }
    wait_until("most to arrive", || talk.out().datagrams > 140);
    assert!(talk.out().datagrams < 150, "the last one waits to be overtaken");
    assert!(talk.out().reordered_datagrams > reordered, "where all are held back they overtake each other");
    talk.set(PLAIN);
    wait_until("all to arrive", || talk.out().datagrams == 150);
    assert_eq!(all(&talk.b).len(), 50);

    talk.set(datagram_faults(DatagramFaults {
        reorder: 1.0,
        reorder_within: Duration::from_millis(5),
        ..DatagramFaults::NONE
    }));
    talk.send(b"alone");
    assert_eq!(receive(&talk.b).0, b"alone", "what nothing overtakes does not wait for ever");
}

#[test]
fn a_share_is_corrupted_with_the_same_length() {
    let talk = talk();
    talk.set(datagram_faults(DatagramFaults { corrupt: 0.5, ..DatagramFaults::NONE }));
    for _ in 0..100 {
        talk.send(&[0; 100]);
        receive(&talk.b).0.iter().for_each(drop);
    }
    talk.set(datagram_faults(DatagramFaults { corrupt: 1.0, ..DatagramFaults::NONE }));
    let before = talk.out().corrupted_datagrams;
    assert!((20..80).contains(&before), "{before}");
    for _ in 0..50 {
        talk.send(&[0; 100]);
        let (bytes, _) = receive(&talk.b);
        assert_eq!(bytes.len(), 100);
        let flipped: u32 = bytes.iter().map(|byte| byte.count_ones()).sum();
        assert!((1..=3).contains(&flipped), "{flipped} bits");
    }
    assert_eq!(talk.out().corrupted_datagrams, before + 50);
    talk.send(&[]);
    assert_eq!(receive(&talk.b).0.len(), 0, "of nothing nothing can be damaged");
}

#[test]
fn a_rate_limit_delays_datagrams() {
    let talk = talk();
    talk.set(LinkPolicy { rate: Some(20_000), ..PLAIN });
    // time itself is tested
    let begun = Instant::now();
    for _ in 0..6 {
        talk.send(&[7; 1_000]);
    }
    for _ in 0..6 {
        receive(&talk.b);
    }
    // The first is sent at once.
    assert!(begun.elapsed() >= Duration::from_millis(240), "{:?}", begun.elapsed());
    wait_until("the count", || talk.out().datagrams == 6);
}

#[test]
fn a_rate_limit_queues_datagrams_and_then_drops_them() {
    let talk = talk();
    talk.set(LinkPolicy { rate: Some(1), ..PLAIN });
    for sent in 0..40 {
        talk.send(&[7; 10_000]);
        wait_until("it to be taken in", || {
            let out = talk.out();
            out.throttled_datagrams + out.overflowed_datagrams + out.datagrams > sent
        });
    }
    let out = talk.out();
    assert!(out.throttled_datagrams >= 4 && out.overflowed_datagrams >= 10, "{out:?}");
}

#[test]
fn a_reopened_socket_receives_datagrams() {
    alone(|| {
        let (port, asker_port) = (free_port(), free_port());
        let nodes = [
            Endpoint { id: "A".into(), ports: vec![asker_port] },
            Endpoint { id: "B".into(), ports: vec![port] },
        ];
        let network = Network::start(&nodes, &Options::default()).unwrap();
        let asker = socket(asker_port);
        asker.connect(network.address("A", "B", port).unwrap()).unwrap();
        for round in 0..3 {
            let node = socket(port);
            node.set_nonblocking(true).unwrap();
            // Datagrams are lost until the link has noticed the socket.
            wait_until(&format!("something to arrive in round {round}"), || {
                let _ = asker.send(b"hello");
                node.recv(&mut [0; 5]).is_ok()
            });
            drop(node);
            wait_until("a refusal", || asker.send(b"anybody?").is_err());
        }
    });
}

#[test]
fn datagrams_to_a_closed_port_are_refused() {
    alone(|| {
        let port = free_port();
        let asker_port = free_port();
        let nodes = [
            Endpoint { id: "A".into(), ports: vec![asker_port] },
            Endpoint { id: "B".into(), ports: vec![port] },
        ];
        let network = Network::start(&nodes, &Options::default()).unwrap();
        let link = network.address("A", "B", port).unwrap();
        let asker = socket(asker_port);
        asker.connect(link).unwrap();
        let refused = || {
            let sent = asker.send(b"anybody?");
            sent.is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused)
        };
        wait_until("a refusal", refused);
        let node = socket(port);
        network.node_up("B").unwrap();
        // The last refusal may still be reported.
        wait_until("it to be sent", || asker.send(b"hello").is_ok());
        assert_eq!(receive(&node), (b"hello".to_vec(), network.address("B", "A", asker_port).unwrap()));
        // A cut drops refusals too.
        network.set("B", "A", CUT).unwrap();
        drop(node);
        network.node_down("B").unwrap();
        asker.send(b"in silence").unwrap();
        wait_until("it to pass", || network.counters("A", "B").unwrap().datagrams == 2);
        asker.send(b"in silence").unwrap();
        network.set("B", "A", PLAIN).unwrap();
        wait_until("a refusal", refused);
    });
}

#[test]
fn datagrams_of_a_dead_node_still_arrive_from_its_address() {
    let talk = talk();
    talk.set(LinkPolicy { delay: Duration::from_secs(3600), ..PLAIN });
    talk.send(b"last words");
    wait_until("it to be delayed", || talk.out().delayed_datagrams == 1);
    let Talk { network, a, b, a_for_b, .. } = talk;
    drop(a);
    network.node_down("A").unwrap();
    network.set("A", "B", PLAIN).unwrap();
    assert_eq!(receive(&b), (b"last words".to_vec(), a_for_b));
}

#[test]
fn a_new_socket_for_each_datagram_does_not_leak() {
    alone(|| {
        let talk = talk();
        let asker = socket(0);
        asker.send_to(b"first", talk.b_for_a).unwrap();
        receive(&talk.b);
        let mut held = Vec::new();
        for number in 0..1_200_u32 {
            let asker = socket(0);
            asker.send_to(&number.to_be_bytes(), talk.b_for_a).unwrap();
            let (text, from) = receive(&talk.b);
            assert_eq!(numbers(&[text]), [number]);
            talk.b.send_to(b"yes", from).unwrap();
            receive(&asker);
            // Kept open, so that each gets a different port.
            held.push(asker);
        }
        let open = std::fs::read_dir("/proc/self/fd").unwrap().count();
        assert!(open < held.len() + 512 + 100, "{open} descriptors");
        asker.send_to(b"still here", talk.b_for_a).unwrap();
        let (text, from) = receive(&talk.b);
        assert_eq!(text, b"still here");
        talk.b.send_to(b"yes", from).unwrap();
        receive(&asker);
    });
}

#[test]
fn faults_on_datagrams_do_not_affect_streams() {
    use std::io::Write;
    let bench = bench();
    let all =
        DatagramFaults { drop: 1.0, duplicate: 1.0, reorder: 1.0, corrupt: 1.0, ..DatagramFaults::NONE };
    bench.set("A", "B", datagram_faults(all));
    let (mut opener, mut node) = bench.pair();
    let bytes = random_bytes(200_000);
    opener.write_all(&bytes).unwrap();
    expect_bytes(&mut node, &bytes);
    assert_eq!(bench.out().datagrams, 0);
}
