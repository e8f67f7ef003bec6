//! What the links record of the writes that nodes send each other.

use std::io::Write;
use std::time::Instant;

use clients::load::WrittenValues;
use clients::traffic::{SearchScope, TrafficLog};
use histories::history::{SentWrites, Value};

use crate::support::*;

/// A message: the sender, and the data. A has opened the connection.
type Message<'a> = (&'a str, &'a str);

/// The key and the value of the writes in the messages.
const WRITES: [(&str, i64); 3] = [("k1", 100_001), ("k2", 100_002), ("k3", 100_003)];

/// What is recorded if A and B send each other `messages` over one connection, each after the one before has arrived.
fn recorded(messages: &[Message<'_>]) -> SentWrites {
    recorded_with(messages, |_, _| {})
}

/// [`recorded`], with `between` called after each message.
fn recorded_with(messages: &[Message<'_>], between: fn(&TrafficLog, &SearchScope<'_>)) -> SentWrites {
    let (bench, written) = (bench(), WrittenValues::default());
    WRITES.iter().for_each(|(key, value)| written.note(Some(key), &Value::int(*value)));
    let file = tempfile::NamedTempFile::new().unwrap();
    let log = TrafficLog::create(file.path()).unwrap();
    let scope = SearchScope { network: &bench.network, written: &written, epoch: Instant::now() };
    // Copying starts with the first search.
    log.search(&scope, |_, _, _| {});
    let (mut a, mut b) = bench.pair();
    for (from, data) in messages {
        let (sender, receiver) = if *from == "A" { (&mut a, &mut b) } else { (&mut b, &mut a) };
        sender.write_all(data.as_bytes()).unwrap();
        expect_bytes(receiver, data.as_bytes());
        between(&log, &scope);
    }
    log.so_far(&scope).unwrap()
}

/// The recorded answers to the writes, in the order of [`WRITES`].
fn answers(messages: &[Message<'_>]) -> [Option<String>; 3] {
    let recorded = recorded(messages);
    WRITES.map(|(_, value)| recorded.of(&Value::int(value)).first()?.answer.clone().map(|answer| answer.text))
}

fn post(key: &str, value: i64) -> String {
    let body = format!(r#"{{"key":"{key}","value":{value}}}"#);
    format!("POST /replicate HTTP/1.1\r\nContent-Length: {}\r\n\r\n{body}", body.len())
}

fn http(status: &str, body: &str) -> String {
    format!("HTTP/1.1 {status}\r\nContent-Length: {}\r\n\r\n{body}", body.len())
}

#[test]
fn each_http_request_has_its_own_answer() {
    let [one, two, three] = WRITES.map(|(key, value)| post(key, value));
    let (taken, refused) = (http("200 OK", "{}"), http("400 Bad Request", "{\"error\":\"too old\"}"));
    let expected = [Some("200 {}".to_owned()), Some("400 {\"error\":\"too old\"}".to_owned()), None];
    let apart = [("A", &*one), ("B", &*taken), ("A", &two), ("B", &refused), ("A", &three)];
    assert_eq!(answers(&apart), expected);
    let ahead = [("A", &*one), ("A", &two), ("A", &three), ("B", &taken), ("B", &refused)];
    assert_eq!(answers(&ahead), expected, "sent without waiting for answers");
    let (all, both) = ([&*one, &two, &three].concat(), [&*taken, &refused].concat());
    assert_eq!(answers(&[("A", &all), ("B", &both)]), expected, "in one piece");
    let (begin, end) = both.split_at(taken.len() + 20);
    assert_eq!(answers(&[("A", &all), ("B", begin), ("B", end)]), expected, "split anywhere");
}

#[test]
fn an_answer_that_may_be_to_another_message_is_not_recorded() {
    let none = [None, None, None];
    let two = [("A", "SET k1 100001\n"), ("A", "SET k2 100002\n"), ("B", "ERR too old\n"), ("B", "OK\n")];
    assert_eq!(answers(&two), none, "two were open");
    let beat = [("A", "BEAT\n"), ("A", "SET k1 100001\n"), ("B", "ERR not a member\n")];
    assert_eq!(answers(&beat), none, "it may answer the heartbeat");
    let own = [("A", "SET k1 100001\n"), ("B", "SET k2 100002\n"), ("A", "SET k3 100003\n")];
    assert_eq!(answers(&own), none, "B sends writes of its own");
    let beats = [("A", "SET k1 100001\n"), ("B", "BEAT 7\n"), ("B", "BEAT 8\n"), ("A", "SET k2 100002\n")];
    assert_eq!(answers(&beats), none, "B sends heartbeats of its own");
    let apart = [("A", "SET k1 100001\n"), ("B", "OK\n"), ("A", "SET k2 100002\n"), ("B", "ERR too old\n")];
    assert_eq!(answers(&apart), [Some("OK".to_owned()), Some("ERR too old".to_owned()), None]);
}

/// The search restarts when the replicas start to settle.
#[test]
fn an_answer_is_recorded_although_the_search_began_anew_before_it() {
    let (request, answer) = (post("k1", 100_001), http("200 OK", "{}"));
    for messages in [[("A", "SET k1 100001\n"), ("B", "OK\n")], [("A", &*request), ("B", &*answer)]] {
        let recorded = recorded_with(&messages, |log, scope| {
            log.search(scope, |_, _, _| {});
            log.restart();
        });
        assert!(recorded.of(&Value::int(100_001))[0].answer.is_some(), "{recorded:?}");
    }
}

#[test]
fn an_answer_with_an_id_belongs_to_the_message_with_the_same_id() {
    let set = |id: u64, (key, value)| format!(r#"{{"id":{id},"key":"{key}","value":{value}}}"#);
    let [one, two, three] = [1, 2, 3].map(|id| set(id, WRITES[id as usize - 1]));
    let (taken, refused) = (r#"{"id":1,"ok":true}"#, r#"{"id":2,"ok":false}"#);
    let messages = [("A", &*one), ("A", &two), ("A", &three), ("B", refused), ("B", taken)];
    assert_eq!(answers(&messages), [Some(taken.to_owned()), Some(refused.to_owned()), None]);
}

#[test]
fn binary_data_does_not_end_the_recording() {
    let (bench, written) = (bench(), WrittenValues::default());
    let [first, second] = ["m1", "m2"].map(|text| Value::Text(text.into()));
    let file = tempfile::NamedTempFile::new().unwrap();
    let log = TrafficLog::create(file.path()).unwrap();
    for value in [&first, &second] {
        written.note(None, value);
        log.follow(value);
    }
    let scope = SearchScope { network: &bench.network, written: &written, epoch: Instant::now() };
    let (mut a, _b) = bench.pair();
    let packed: Vec<u8> = (0..200_u8).map(|at| at.wrapping_mul(37)).collect();
    let sends = async {
        for (data, value) in [([&packed[..], b"\nm1\n"].concat(), &first), (b"m2\n".to_vec(), &second)] {
            a.write_all(&data).unwrap();
            while log.passage_count(value) == 0 {
                tokio::task::yield_now().await;
            }
        }
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    runtime.block_on(async {
        tokio::select! {
            // Copying starts with the first search.
            biased;
            () = log.watch(&scope) => panic!("it ended"),
            () = sends => {}
        }
    });
    let recorded = log.so_far(&scope).unwrap();
    assert!(log.has_encoded());
    assert!(!recorded.is_complete, "there may have been others in the binary data");
    assert_eq!(recorded.of(&second).len(), 1);
}
