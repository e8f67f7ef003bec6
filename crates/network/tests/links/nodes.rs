//! Links of nodes that are down, paused, listen on other addresses, or bypass their links.

use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::thread;

use network::{Addressing, Endpoint, Network, Options};
use network::{BypassReport, LinkProblem};

use super::support::*;

#[test]
fn a_link_refuses_while_its_node_is_down_and_accepts_once_it_is_up() {
    alone(|| {
        let port = free_port();
        for addressing in [Addressing::default(), Addressing::Ports] {
            let network =
                Network::start(&endpoints(port), &Options { addressing, ..Options::default() }).unwrap();
            let link = network.address("A", "B", port).unwrap();
            assert_eq!(connect_error(link), Some(ErrorKind::ConnectionRefused));
            for _ in 0..3 {
                let listener = bind(port);
                network.node_up("B").unwrap();
                // Takes effect immediately because of the hint.
                let opener = TcpStream::connect(link).unwrap();
                let (mut node, _) = listener.accept().unwrap();
                network.node_down("B").unwrap();
                assert_eq!(connect_error(link), Some(ErrorKind::ConnectionRefused));
                // Open connections are closed by the node itself.
                (&opener).write_all(b"go on").unwrap();
                expect_bytes(&mut node, b"go on");
            }
            // Detected without hints.
            network.node_up("B").unwrap();
            let listener = bind(port);
            wait_until("the link to open", || connect_error(link).is_none());
            drop(listener);
            wait_until("the link to close", || connect_error(link) == Some(ErrorKind::ConnectionRefused));
            assert_eq!(network.link_problems(), []);
        }
    });
}

#[test]
fn connections_to_a_paused_node_are_accepted_by_the_kernel() {
    // accept(2) is never called on this listener.
    let bench = bench();
    let mut opener = bench.connect();
    opener.write_all(b"when you wake up").unwrap();
    wait_until("the node's kernel to take it", || bench.out().bytes == 16);
    let mut node = bench.accept();
    expect_bytes(&mut node, b"when you wake up");
}

#[test]
fn a_node_that_is_down_behind_a_cut_is_silent_not_refusing() {
    alone(|| {
        let Bench { network, listener, link } = bench();
        let port = listener.local_addr().unwrap().port();
        network.set("A", "B", CUT).unwrap();
        network.node_down("B").unwrap();
        drop(listener);
        let connect = || thread::spawn(move || TcpStream::connect(link));
        let asked = || network.counters("A", "B").unwrap().lost_connects;
        let opener = connect();
        wait_until("it to ask", || asked() > 0);
        // If it restarts before the heal, it gets the waiting connections.
        let listener = bind(port);
        network.node_up("B").unwrap();
        network.set("A", "B", PLAIN).unwrap();
        listener.accept().unwrap();
        opener.join().unwrap().unwrap();
        // Otherwise they are refused after the heal.
        network.set("A", "B", CUT).unwrap();
        network.node_down("B").unwrap();
        drop(listener);
        let before = asked();
        let opener = connect();
        wait_until("it to ask", || asked() > before);
        network.set("A", "B", PLAIN).unwrap();
        assert_eq!(opener.join().unwrap().unwrap_err().kind(), ErrorKind::ConnectionRefused);
    });
}

#[test]
#[ignore = "slow tier: needs IPv6"]
fn a_node_on_the_other_loopback_address_is_reached() {
    let bench = bench_with(&Options::default(), "::1");
    let (mut opener, mut node) = bench.pair();
    opener.write_all(b"six").unwrap();
    expect_bytes(&mut node, b"six");
}

#[test]
fn a_node_that_listens_on_all_addresses_is_reported() {
    let bench = bench_with(&Options::default(), "0.0.0.0");
    let port = bench.listener.local_addr().unwrap().port();
    wait_until("the trouble", || !bench.network.link_problems().is_empty());
    assert_eq!(bench.network.link_problems(), [LinkProblem::WildcardConflict { node: "B".into(), port }]);
    // Links with other ports are not affected.
    let bench = bench_with(&Options { addressing: Addressing::Ports, ..Options::default() }, "0.0.0.0");
    let (mut opener, mut node) = bench.pair();
    opener.write_all(b"fine").unwrap();
    expect_bytes(&mut node, b"fine");
    assert_eq!(bench.network.link_problems(), []);
}

#[test]
#[ignore = "slow tier: needs bash"]
fn a_node_that_bypasses_its_link_is_reported() {
    use std::process::{Command, Stdio};

    let listener = bind(free_port());
    let real = listener.local_addr().unwrap();
    let nodes = [
        Endpoint { id: "A".into(), ports: vec![] },
        Endpoint { id: "B".into(), ports: vec![real.port()] },
        Endpoint { id: "C".into(), ports: vec![] },
    ];
    let network = Network::start(&nodes, &Options::default()).unwrap();
    let link = network.address("A", "B", real.port()).unwrap();
    let mut bypass = network.bypass();
    let mut look_at = |id: &str, address: SocketAddr, expected: bool| {
        let script = format!("exec 3<>/dev/tcp/{}/{}; echo open; read line", address.ip(), address.port());
        let mut command = Command::new(crate::required::require("bash"));
        let command = command.args(["-c", &script]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut node = command.spawn().unwrap();
        let mut open = [0; 5];
        node.stdout.take().unwrap().read_exact(&mut open).unwrap();
        let before = bypass.reports().iter().map(|report| report.connections).sum::<u64>();
        let processes = [(id.to_owned(), vec![node.id()])];
        let found = bypass.look(|| processes.to_vec()).unwrap();
        assert_eq!(found, u64::from(expected), "{id} connected to {address}");
        // The same connection is not counted twice.
        assert_eq!(bypass.look(|| processes.to_vec()).unwrap(), 0);
        drop(node.stdin.take());
        node.wait().unwrap();
        let after = bypass.reports();
        assert_eq!(after.iter().map(|report| report.connections).sum::<u64>(), before + found);
        after
    };
    assert_eq!(look_at("A", link, false), []);
    assert_eq!(look_at("B", real, false), []);
    let expected = |from: &str, address, link_of: Option<&str>| BypassReport {
        from: from.into(),
        to: "B".into(),
        address,
        link_of: link_of.map(Into::into),
        connections: 1,
    };
    let direct = expected("A", real, None);
    let mut seen = vec![direct];
    assert_eq!(look_at("A", real, true), seen);
    // An address that only A knows.
    seen.push(expected("C", link, Some("A")));
    assert_eq!(look_at("C", link, true), seen);
}
