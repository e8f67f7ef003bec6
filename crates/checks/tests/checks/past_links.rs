//! Nodes that know what no link can have told them.

use checks::Run;
use histories::history::{History, SentWrites};

use crate::build::{Build, history};
use crate::events;

/// A is parted from B and C from 100 to 4000 ms. Clients give it three values then.
fn parted() -> Build {
    let links = r#","evidence":{"links":["A→B","B→A","A→C","C→A"]}"#;
    let mut build = history("memory");
    build.events.extend(events::fault("partition", [100, 4_000], "[\"A\"]", "partition A | B C", links));
    for value in 1..4 {
        let at = 1_000 + 100 * value as u64;
        build = build.write(1, "A", ("k", value), "", [at, at + 10]);
    }
    build
}

/// B shows the values, one at a time, from `ms` on.
fn shown(build: Build, ms: u64) -> Build {
    (1..4).fold(build, |build, value| {
        let at = ms + 100 * value as u64;
        build.read(2, "B", ("k", Some(value)), "", [at, at + 10])
    })
}

fn noted(build: &Build) -> History {
    prepared(build.parse())
}

fn prepared(mut history: History) -> History {
    Run::prepared(&mut history);
    history
}

#[test]
fn a_node_that_knows_what_another_was_told_while_they_were_parted_got_it_past_their_link() {
    let history = noted(&shown(parted(), 2_000));
    let [(from, to, seen)] = &history.bypasses[..] else { panic!("{:?}", history.bypasses) };
    assert_eq!((&**from, &**to, *seen), ("A", "B", 3));
    assert_eq!(
        history.remarks,
        [
            "B showed 1 at 2.110 s, which A had been given at 1.100 s, while no link could carry it to B: the nodes share something else, such \
             as a file, a service or a device"
        ]
    );
}

#[test]
fn few_values_at_each_of_several_nodes_prove_it_too() {
    let read = |build: Build, node, value: i64| {
        let at = 2_000 + 100 * value as u64;
        build.read(2, node, ("k", Some(value)), "", [at, at + 10])
    };
    let two = read(read(parted(), "B", 1), "C", 2);
    assert!(noted(&two).bypasses.is_empty());
    assert_eq!(noted(&read(two, "B", 3)).bypasses.len(), 2);
}

#[test]
fn what_a_link_can_have_carried_proves_nothing() {
    let write = |build: Build, value| build.write(3, "C", ("k", value), "", [value as u64, value as u64 + 1]);
    let once = |value| parted().read(2, "B", ("k", Some(value)), "", [2_000, 2_010]);
    let mut shares = shown(parted(), 2_000);
    shares.contract = shares.contract.replace("\"durability\"", "\"shares\":true,\"durability\"");
    for (what, build) in [
        ("after the partition", shown(parted(), 3_600)),
        ("a coincidence", once(1)),
        ("given to two nodes", (1..4).fold(shown(parted(), 2_000), write)),
        (
            "it shows what nobody wrote, too",
            shown(parted(), 2_000).read(2, "B", ("k", Some(9)), "", [2_500, 2_510]),
        ),
        ("they share a folder", shares),
    ] {
        let history = noted(&build);
        assert!(history.bypasses.is_empty(), "{what}: {:?}", history.remarks);
    }
    // C took the writes after A had refused them, and can talk to B.
    let text = shown(parted(), 2_000).text().replace(
        r#""process":1,"f":"write","key":"k","node":"A","type":"ok""#,
        r#""process":1,"f":"write","key":"k","node":"C","type":"ok""#,
    );
    let history =
        prepared(histories::history::reader::read_from(text.as_bytes(), "redirected".as_ref()).unwrap());
    assert!(history.bypasses.is_empty(), "{:?}", history.remarks);
}

/// B shows the values after the partition. `rows` are all that passed the links, whatever was in it.
fn after(rows: &str) -> History {
    let rows = format!("from,to,kind,bytes,sent_ms,received_ms\n{rows}");
    let sent = SentWrites::new([], false).with_times(rows.as_bytes()).unwrap();
    prepared(History { sent: Some(sent), ..shown(parted(), 5_000).parse() })
}

#[test]
fn a_node_to_which_nothing_came_since_got_it_past_the_links() {
    let before = "A,B,tcp,900,20.000,20.100\nA,C,tcp,900,20.000,20.100\n";
    let elsewhere =
        "B,A,tcp,900,4200.000,4200.100\nB,C,tcp,900,4200.000,4200.100\nA,C,tcp,900,6000.000,6000.100\n";
    for rows in [String::new(), [before, elsewhere].concat()] {
        let history = after(&rows);
        assert_eq!(history.bypasses, [("A".into(), "B".into(), 3)], "{rows}");
        assert_eq!(
            history.remarks,
            [
                "B showed 1 at 5.110 s, which A had been given at 1.100 s, and since then no message came that could have brought it to B: the \
                 nodes share something else, such as a file, a service or a device"
            ]
        );
    }
}

/// Compressed and encrypted values look like nothing, and a single byte may mean much.
#[test]
fn any_message_can_have_carried_anything() {
    for rows in [
        "A,B,tcp,1,4200.000,4200.100\n",
        "A,B,udp,1,4200.000,\n",
        // Sent during the partition, and held until its end.
        "A,B,tcp,90,2000.000,4200.100\n",
        // By way of C.
        "A,C,tcp,70,4200.000,4200.100\nC,B,tcp,70,4300.000,4300.100\n",
        // The record is damaged, or cut short.
        "A,C,t",
        "A,B,tcp,90,",
    ] {
        let history = after(rows);
        assert!(history.bypasses.is_empty(), "{rows}: {:?}", history.remarks);
    }
}
