//! Partitions: which data is held, which arrives after the heal, and which never does.

use std::io::{ErrorKind, Read as _, Write};
use std::net::{Shutdown, TcpStream};
use std::thread;
use std::time::Duration;

use network::{Change, LinkPolicy, Options};
use socket2::SockRef;

use super::support::*;

#[test]
fn a_cut_holds_data_until_the_heal() {
    let bench = bench();
    let (mut opener, mut node) = bench.pair();
    opener.write_all(b"before ").unwrap();
    expect_bytes(&mut node, b"before ");
    bench.both(CUT);
    opener.write_all(b"during ").unwrap();
    wait_until("the bytes to be held", || bench.out().held_bytes_now == 7);
    expect_silence(&mut node);
    bench.both(PLAIN);
    opener.write_all(b"after").unwrap();
    expect_bytes(&mut node, b"during after");
    wait_until("the count", || bench.out().held_bytes_now == 0);
    let counters = bench.out();
    assert_eq!((counters.held_bytes, counters.held_bytes_now, counters.held_connections), (7, 0, 1));
    assert_eq!(bench.back().held_bytes, 0);
}

#[test]
fn transfers_are_recorded() {
    let bench = bench();
    let (mut opener, mut node) = bench.pair();
    let mut seen = Vec::new();
    let mut pieces = |count: usize| {
        wait_until("the pieces", || {
            let beyond = bench
                .network
                .take_transfers(|from, to, passage| seen.push((format!("{from}>{to}"), passage)));
            assert_eq!(beyond, 0);
            seen.len() >= count
        });
        std::mem::take(&mut seen)
    };
    opener.write_all(b"at once").unwrap();
    expect_bytes(&mut node, b"at once");
    let (way, quick) = pieces(1).remove(0);
    assert_eq!((way.as_str(), quick.bytes, quick.datagram), ("A>B", 7, false));
    assert_eq!(quick.handed_on, Some(quick.received));

    bench.both(CUT);
    opener.write_all(b"held").unwrap();
    wait_until("the bytes to be held", || bench.out().held_bytes_now == 4);
    let healed = std::time::Instant::now();
    bench.both(PLAIN);
    expect_bytes(&mut node, b"held");
    let (_, held) = pieces(1).remove(0);
    assert!(
        held.bytes == 4 && held.received < healed && held.handed_on.is_some_and(|at| at > healed),
        "{held:?}"
    );

    bench.both(CUT);
    opener.write_all(b"never").unwrap();
    wait_until("the bytes to be held", || bench.out().held_bytes_now == 5);
    reset(opener);
    let (_, lost) = pieces(1).remove(0);
    assert_eq!((lost.bytes, lost.handed_on), (5, None));
}

#[test]
fn a_cut_of_one_direction_holds_only_that() {
    let bench = bench();
    let (mut opener, mut node) = bench.pair();
    bench.set("B", "A", CUT);
    opener.write_all(b"question").unwrap();
    expect_bytes(&mut node, b"question");
    node.write_all(b"answer").unwrap();
    wait_until("the answer to be lost", || bench.back().held_connections == 1);
    expect_silence(&mut opener);
    bench.set("B", "A", PLAIN);
    expect_bytes(&mut opener, b"answer");
}

#[test]
fn data_in_flight_arrives_although_the_sender_has_closed() {
    let bench = bench();
    let (mut opener, mut node) = bench.pair();
    bench.both(CUT);
    opener.write_all(b"last words").unwrap();
    drop(opener);
    wait_until("the bytes to be held", || bench.out().held_bytes_now == 10);
    expect_silence(&mut node);
    bench.both(PLAIN);
    expect_bytes(&mut node, b"last words");
    expect_end(&mut node);
}

#[test]
fn a_cut_holds_the_end_of_a_stream() {
    let bench = bench();
    let (opener, mut node) = bench.pair();
    bench.both(CUT);
    opener.shutdown(Shutdown::Write).unwrap();
    wait_until("the end to be held", || bench.out().held_connections == 1);
    expect_silence(&mut node);
    bench.both(PLAIN);
    expect_end(&mut node);
}

#[test]
fn a_reset_during_a_cut_is_lost_with_the_data_before_it() {
    let bench = bench();
    let (mut opener, mut node) = bench.pair();
    bench.both(CUT);
    opener.write_all(b"never mind").unwrap();
    wait_until("the bytes to be held", || bench.out().held_bytes_now == 10);
    reset(opener);
    wait_until("them to be discarded", || bench.out().discarded_bytes == 10);
    expect_silence(&mut node);
    bench.both(PLAIN);
    expect_half_open(&bench, &mut node);
}

fn expect_half_open(bench: &Bench, survivor: &mut TcpStream) {
    assert_eq!(bench.network.take_aftermath().half_open, 1);
    expect_silence(survivor);
    survivor.write_all(b"still there?").unwrap();
    expect_reset(survivor);
}

#[test]
fn a_sender_that_gives_up_in_a_cut_leaves_its_peer_half_open() {
    for cuts in [&[("A", "B")][..], &[("B", "A")], &[("A", "B"), ("B", "A")]] {
        let bench = bench();
        let (mut opener, mut node) = bench.pair();
        SockRef::from(&opener).set_tcp_user_timeout(Some(Duration::from_millis(100))).unwrap();
        cuts.iter().for_each(|(from, to)| bench.set(from, to, CUT));
        opener.write_all(b"anybody?").unwrap();
        assert_eq!(opener.read(&mut [0]).unwrap_err().kind(), ErrorKind::TimedOut);
        if cuts == [("B", "A")] {
            expect_bytes(&mut node, b"anybody?");
        }
        bench.both(PLAIN);
        expect_half_open(&bench, &mut node);
    }
}

#[test]
fn a_node_that_has_lost_power_has_forgotten_its_connections() {
    let bench = bench();
    let (mut opener, node) = bench.pair();
    bench.both(CUT);
    drop(node);
    bench.network.lose_power("B").unwrap();
    bench.both(PLAIN);
    expect_half_open(&bench, &mut opener);
}

#[test]
fn the_time_until_a_sender_tries_again_is_told() {
    let bench = bench();
    let (mut opener, mut node) = bench.pair();
    bench.set("A", "B", CUT);
    opener.write_all(b"again").unwrap();
    wait_until("it to back off", || network::options::tcp_info(&opener).tcpi_retransmits >= 2);
    bench.set("A", "B", PLAIN);
    let told = bench.network.take_aftermath();
    assert!(!told.back_off.is_zero() || network::options::tcp_info(&opener).tcpi_unacked == 0, "{told:?}");
    assert_eq!(told.half_open, 0);
    expect_bytes(&mut node, b"again");
}

#[test]
fn a_cut_of_one_port_leaves_the_others() {
    let bench = bench();
    let ((mut opener, mut node), port) = (bench.pair(), bench.link.port());
    let cut = |port, policy| {
        let change = Change { from: "A".into(), to: "B".into(), port: Some(("B".into(), port)), policy };
        bench.network.change(&[change]).unwrap();
    };
    cut(port + 1, CUT);
    opener.write_all(b"passes").unwrap();
    expect_bytes(&mut node, b"passes");
    cut(port, CUT);
    opener.write_all(b"waits").unwrap();
    wait_until("it to be lost", || bench.out().held_connections == 1);
    expect_silence(&mut node);
    cut(port, PLAIN);
    expect_bytes(&mut node, b"waits");
}

#[test]
fn a_cut_holds_a_limited_amount_and_loses_nothing() {
    let options = Options { hold_limit: 64 * 1024, ..Options::default() };
    let bench = bench_with(&options, "127.0.0.1");
    let (mut opener, mut node) = bench.pair();
    bench.both(CUT);
    let data = random_bytes(1_000_000).repeat(64);
    opener.set_write_timeout(Some(Duration::from_millis(300))).unwrap();
    let mut sent = 0;
    while let Ok(more) = opener.write(&data[sent..]) {
        sent += more;
        assert!(sent < data.len(), "the sender is not to get rid of all in a cut");
    }
    wait_until("bytes to be held", || bench.out().held_bytes > 0);
    // It reads up to 64 KiB at a time, so it may exceed the limit by less than that.
    let held = bench.out().held_bytes;
    assert!((1..128 * 1024).contains(&held), "{held} bytes held");
    expect_silence(&mut node);
    bench.both(PLAIN);
    expect_bytes(&mut node, &data[..sent]);
}

/// Otherwise a node could exhaust the harness's memory with many connections.
#[test]
fn a_delay_holds_a_limited_amount_on_all_connections_together() {
    const MOST: u64 = 70 << 20;
    let bench = bench();
    let mut pairs: Vec<_> = (0..4).map(|_| bench.pair()).collect();
    bench.set("A", "B", LinkPolicy { delay: 60 * LONG, ..PLAIN });
    let data = random_bytes(1 << 20);
    for (opener, _) in &mut pairs {
        opener.set_write_timeout(Some(Duration::from_millis(300))).unwrap();
        while opener.write(&data).is_ok() {
            assert!(bench.out().delayed_bytes < MOST, "{} bytes held", bench.out().delayed_bytes);
        }
    }
    bench.set("A", "B", PLAIN);
    for (_, node) in &mut pairs {
        expect_bytes(node, &data[..64]);
    }
}

#[test]
fn a_connection_is_not_established_before_the_heal() {
    for (from, to) in [("A", "B"), ("B", "A")] {
        let bench = bench();
        bench.set(from, to, CUT);
        let address = bench.link;
        let opener = thread::spawn(move || {
            let mut opener = patient(TcpStream::connect(address).unwrap());
            // Closed at once; the data sent must still arrive.
            opener.write_all(b"let me in").unwrap();
        });
        wait_until("it to ask", || bench.network.counters(from, to).unwrap().lost_connects > 0);
        assert!(bench.nothing_to_accept() && !opener.is_finished());
        bench.set(from, to, PLAIN);
        let mut node = bench.accept();
        expect_bytes(&mut node, b"let me in");
        expect_end(&mut node);
        opener.join().unwrap();
        assert_eq!(bench.network.counters(to, from).unwrap().lost_connects, 0);
    }
}

#[test]
fn a_connection_that_is_given_up_during_a_cut_never_arrives() {
    alone(|| {
        let bench = bench();
        bench.set("A", "B", CUT);
        let given_up = TcpStream::connect_timeout(&bench.link, Duration::from_millis(100)).unwrap_err();
        assert_eq!(given_up.kind(), ErrorKind::TimedOut);
        bench.set("A", "B", PLAIN);
        // The first connection that arrives was opened later.
        let mut opener = bench.connect();
        opener.write_all(b"now").unwrap();
        expect_bytes(&mut bench.accept(), b"now");
        assert!(bench.nothing_to_accept());
    });
}
