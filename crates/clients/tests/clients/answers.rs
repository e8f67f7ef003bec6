//! How the built-in protocol parses responses of many styles.

use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::sync::Arc;

use clients::client::{Answer, Protocol, Request, connect};
use histories::history::{Number, Outcome, Value, Version};

use crate::serve::{PATIENT, answering, both, http, lab2, read, request, server, write};

async fn answers(bytes: Vec<u8>) -> (Answer, Answer) {
    both(answering(bytes), PATIENT).await
}

fn version(ts: i64, origin: &str) -> Option<Version> {
    Some(Version { ts: Number::Int(ts), origin: origin.into() })
}

#[tokio::test]
async fn the_labs_own_answers() {
    let (written, read) =
        answers(http(200, r#"{"ok":true,"node":"A","key":"k1","value":17,"ts":9,"origin":"B"}"#)).await;
    assert_eq!((written.outcome, read.outcome), (Outcome::Ok, Outcome::Ok));
    assert_eq!((written.value, read.value), (Value::int(17), Value::int(17)));
    assert_eq!((written.version, read.version), (version(9, "B"), version(9, "B")));
    assert_eq!((written.error, written.raw, read.raw), (None, None, None));
}

#[tokio::test]
async fn other_spellings_are_the_same_answer() {
    for body in [
        r#"{"value":"17","ts":"9","origin":"B"}"#,
        r#"{"val":17.0,"timestamp":9.0,"origin":"B"}"#,
        r#"{"value":17,"version":{"ts":9,"origin":"B"}}"#,
        r#"{"value":17,"ts":[9,"B"]}"#,
    ] {
        let (_, read) = answers(http(200, body)).await;
        assert_eq!(
            (read.outcome, read.value, read.version),
            (Outcome::Ok, Value::int(17), version(9, "B")),
            "{body}"
        );
    }
}

#[tokio::test]
async fn the_answering_node_and_its_clock_are_no_version() {
    let (written, read) =
        answers(http(200, r#"{"ok":true,"node":"A","value":17,"lamport":12,"ts":9}"#)).await;
    assert_eq!((written.outcome, written.version), (Outcome::Ok, None));
    assert_eq!((read.value, read.version), (Value::int(17), None));
}

#[tokio::test]
async fn what_may_be_a_version_is_kept() {
    let body = r#"{"ok":true,"key":"k1","value":17,"clock":"9","node":"B","version":{"of":[9,"B"]}}"#;
    let (written, read) = answers(http(200, body)).await;
    let kept = serde_json::json!({"clock": "9", "node": "B"});
    assert_eq!((written.parsed_fields(), read.parsed_fields()), (Some(kept.clone()), Some(kept)));
    let held = snapshot(http(200, r#"{"clock":12,"data":{"k1":{"val":17,"clock":9,"node":"B"}}}"#)).await;
    let kept = serde_json::json!({"entries": {"k1": {"clock": 9, "node": "B"}}});
    assert_eq!(held.parsed_fields(), Some(kept));
}

/// History and results nest a value several levels deeper, and must still parse.
#[tokio::test]
async fn answers_that_are_nested_too_deeply_are_not_understood() {
    let nested = |levels: usize| format!("{{\"value\":{}1{}}}", "[".repeat(levels), "]".repeat(levels));
    let (_, read) = answers(http(200, nested(63))).await;
    assert_eq!((read.outcome, read.raw), (Outcome::Ok, None));
    let (written, read) = answers(http(200, nested(64))).await;
    assert_eq!((written.outcome, read.outcome), (Outcome::Info, Outcome::Fail));
    assert_eq!(read.error.as_deref(), Some("the answer is nested more than 64 deep"));
    assert!(read.raw.is_some());
}

#[tokio::test]
async fn misses_in_each_of_their_ways() {
    for (status, body) in [
        (404, r#"{"ok":false,"error":"not found"}"#),
        (404, "<html>Not Found</html>"),
        (404, ""),
        (200, r#"{"ok":false,"error":"not found"}"#),
        (200, r#"{"ok":false,"error":"Key not found: k1"}"#),
        (200, r#"{"ok":false,"error":"key 'k1' not found"}"#),
        (200, r#"{"status":"not_found"}"#),
        (200, r#"{"status":"missing","value":null}"#),
        (200, r#"{"found":false}"#),
        (200, r#"{"ok":true,"value":null}"#),
        (200, r#"{"ok":false,"value":null}"#),
        (400, r#"{"error":"no such key"}"#),
    ] {
        let (_, read) = answers(http(status, body)).await;
        assert_eq!(
            (read.outcome, &read.value),
            (Outcome::Ok, &Value::Nil),
            "{status} {body}: {:?}",
            read.error
        );
    }
}

#[tokio::test]
async fn complaints_are_no_misses() {
    for (status, body) in [
        (200, r#"{"ok":false,"error":"peer timed out","value":null}"#),
        (200, r#"{"error":true,"value":null}"#),
        (200, r#"{"ok":false}"#),
        (400, r#"{"error":"missing key"}"#),
        (200, r#"{"ok":false,"error":"leader not found"}"#),
        (500, r#"{"error":"KeyError: not found"}"#),
        (503, ""),
    ] {
        let (_, read) = answers(http(status, body)).await;
        assert_eq!((read.outcome, read.raw), (Outcome::Fail, None), "{status} {body}");
    }
}

#[tokio::test]
async fn statuses_decide_where_no_rule_does() {
    let expected = [
        (200, r#"{"ok":true}"#, Outcome::Ok),
        (201, "", Outcome::Ok),
        (204, "", Outcome::Ok),
        (200, "OK", Outcome::Ok),
        (200, r#"{"ok":false,"error":"replication failed"}"#, Outcome::Info),
        (200, r#"{"error":"disk full"}"#, Outcome::Info),
        (200, r#"{"status":"error"}"#, Outcome::Info),
        (200, r#"{"success":false}"#, Outcome::Info),
        (200, r#"{"ok":true,"applied":false}"#, Outcome::Ok),
        (200, r#"{"ok":true,"index":3,"committed":false}"#, Outcome::Info),
        (200, r#"{"ok":true,"by":"A","note":"not the leader"}"#, Outcome::Ok),
        (200, r#"{"leader":"A","written":false}"#, Outcome::Info),
        (200, "null", Outcome::Ok),
        (200, "false", Outcome::Info),
        (200, "\"Error: not the leader\"", Outcome::Info),
        (200, "ERROR not the leader", Outcome::Info),
        (200, r#"{"message":"Not the leader"}"#, Outcome::Info),
        (200, r#"{"ok":true,"error":null}"#, Outcome::Ok),
        (400, r#"{"ok":false,"error":"missing value"}"#, Outcome::Fail),
        (307, "", Outcome::Fail),
        (308, "see A", Outcome::Fail),
        (500, "Traceback (most recent call last)", Outcome::Info),
        (503, "", Outcome::Info),
    ];
    for (status, body, outcome) in expected {
        let (written, _) = answers(http(status, body)).await;
        assert_eq!((written.outcome, &written.raw), (outcome, &None), "{status} {body}: {:?}", written.error);
    }
    // Web applications redirect after accepting a form.
    for status in [301, 302, 303] {
        assert_eq!(answers(http(status, "")).await.0.outcome, Outcome::Info, "{status}");
    }
    let (written, read) = answers(http(500, r#"{"error":"disk full"}"#)).await;
    assert_eq!(written.error.as_deref(), Some("status 500: disk full"));
    assert_eq!(read.error.as_deref(), Some("status 500: disk full"));
}

/// An unparsable response: a write is unknown, a read fails, and the raw text is kept.
async fn assert_not_understood(bytes: Vec<u8>, raw: &str) {
    let (written, read) = answers(bytes).await;
    assert_eq!((written.outcome, read.outcome), (Outcome::Info, Outcome::Fail));
    for answer in [written, read] {
        let kept = answer.raw.unwrap();
        assert!(kept.contains(raw), "{kept} should contain {raw}");
        assert!(kept.chars().count() <= 512);
        assert!(answer.error.is_some());
    }
}

#[tokio::test]
async fn what_is_not_understood_is_kept() {
    assert_not_understood(http(200, "<!DOCTYPE html><p>It works!"), "It works!").await;
    assert_not_understood(http(200, b"\xff\xfe\x00{}"), "\u{fffd}").await;
    assert_not_understood(http(200, "x".repeat(10 << 20)), "HTTP/1.1 200").await;
    assert_not_understood(b"SSH-2.0-OpenSSH_9.6\r\n\r\n".to_vec(), "SSH-2.0").await;
    let endless = [b"HTTP/1.1 200 OK\r\nX: ".to_vec(), vec![b'x'; 100_000]].concat();
    assert_not_understood(endless, "HTTP/1.1 200").await;
    let chunks = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nnonsense\r\n\r\n";
    assert_not_understood(chunks.into(), "nonsense").await;
}

#[tokio::test]
async fn redirects_are_not_followed() {
    // A redirect to itself: following it would loop forever.
    let redirect = b"HTTP/1.1 302 Found\r\nLocation: /get?key=k1\r\nContent-Length: 4\r\n\r\nhere".to_vec();
    assert_not_understood(redirect, "here").await;
}

#[tokio::test]
async fn a_read_without_a_value_is_not_understood() {
    for body in [r#"{"ok":true}"#, "17 apples", "[[[", r#"{"data":{"value":17}}"#] {
        let (_, read) = answers(http(200, body)).await;
        assert_eq!((read.outcome, read.raw.as_deref()), (Outcome::Fail, Some(body)));
    }
}

#[tokio::test]
async fn deeply_nested_and_huge_numbers_do_no_harm() {
    let (_, read) = answers(http(200, "[".repeat(500_000))).await;
    assert_eq!(read.outcome, Outcome::Fail);
    let (_, read) = answers(http(200, format!("{{\"value\":{}}}", "9".repeat(400)))).await;
    assert_eq!(read.outcome, Outcome::Fail);
    let (_, read) = answers(http(200, r#"{"value":123456789012345678901234567890}"#)).await;
    assert_eq!(read.value, Value::Text("123456789012345678901234567890".into()));
}

async fn snapshot(bytes: Vec<u8>) -> Answer {
    let mut client = connect(lab2(), answering(bytes), PATIENT);
    client.perform(&Request::new("snapshot", "", &Value::Nil)).await
}

#[tokio::test]
async fn snapshots_in_each_of_their_shapes() {
    for body in [
        r#"{"node":"A","lamport":12,"store":{"k1":{"value":17,"ts":9,"origin":"B"},"k2":{"value":"3","ts":4,"origin":"A"}},"peers":[]}"#,
        r#"{"store":[{"key":"k1","value":17,"ts":9,"origin":"B"},{"key":"k2","val":3.0,"lamport":4,"origin":"A"}]}"#,
    ] {
        let answer = snapshot(http(200, body)).await;
        let held = answer.snapshot.unwrap();
        assert_eq!((held.len(), answer.outcome), (2, Outcome::Ok));
        assert_eq!((&held["k1"].value, &held["k1"].version), (&Value::int(17), &version(9, "B")));
        assert_eq!((&held["k2"].value, &held["k2"].version), (&Value::int(3), &version(4, "A")));
    }
    let bare = snapshot(http(200, r#"{"store":{"k1":17,"k2":"3"}}"#)).await.snapshot.unwrap();
    assert_eq!((&bare["k1"].value, &bare["k2"].version), (&Value::int(17), &None));
    let empty = snapshot(http(200, r#"{"store":{}}"#)).await;
    assert_eq!(empty.snapshot, Some(Arc::default()));
}

#[tokio::test]
async fn a_node_without_snapshots_says_so() {
    for bytes in [
        http(404, "Not Found"),
        http(501, "Unsupported method"),
        http(200, r#"{"node":"A","lamport":12}"#),
        http(200, r#"{"store":12}"#),
        http(200, r#"{"store":{"k1":[17,9,"B"]}}"#),
        http(200, "fine, thanks"),
    ] {
        let answer = snapshot(bytes).await;
        assert_eq!((answer.outcome, answer.unsupported), (Outcome::Fail, true));
    }
    let ill = snapshot(http(500, "")).await;
    assert_eq!((ill.outcome, ill.unsupported), (Outcome::Fail, false));
}

#[tokio::test]
async fn a_stream_that_nats_does_not_find_is_no_missing_key() {
    let nats = Protocol::load("workloads/protocols/nats.toml", Path::new(crate::ROOT)).unwrap();
    for (code, description, outcome) in
        [(10037, "no message found", Outcome::Ok), (10059, "stream not found", Outcome::Fail)]
    {
        let address = server(move |_, mut stream| {
            std::io::BufRead::read_line(&mut std::io::BufReader::new(&stream), &mut String::new()).unwrap();
            let error = format!(r#"{{"code":404,"err_code":{code},"description":"{description}"}}"#);
            writeln!(stream, r#"{{"error":{error}}}"#).unwrap();
        });
        let read = read(&mut connect(Arc::clone(&nats), address, PATIENT)).await;
        assert_eq!((read.outcome, &read.value), (outcome, &Value::Nil), "{read:?}");
    }
}

#[tokio::test]
async fn values_in_base64_are_the_text_they_stand_for() {
    let etcd = Protocol::load("etcd", Path::new(".")).unwrap();
    let header = r#""header":{"cluster_id":"1","member_id":"2","revision":"3","raft_term":"4"}"#;
    let found = format!(r#"{{{header},"kvs":[{{"key":"azE=","value":"MTc="}}],"count":"1"}}"#);
    let cases = [
        (200, found, Outcome::Ok, Value::int(17)),
        (200, format!("{{{header}}}"), Outcome::Ok, Value::Nil),
        (200, format!(r#"{{{header},"kvs":[{{"value":"not base64"}}]}}"#), Outcome::Fail, Value::Nil),
        (503, r#"{"error":"etcdserver: no leader","code":14}"#.to_owned(), Outcome::Fail, Value::Nil),
    ];
    for (status, body, outcome, value) in cases {
        let mut client = connect(Arc::clone(&etcd), answering(http(status, &body)), PATIENT);
        let read = read(&mut client).await;
        assert_eq!((read.outcome, &read.value), (outcome, &value), "{body}: {read:?}");
    }
    let (asked, told) = std::sync::mpsc::channel();
    let address = server(move |_, mut stream| {
        let _ = asked.send(request(&mut stream));
        let _ = stream.write_all(&http(200, "{}"));
    });
    let written = write(&mut connect(etcd, address, PATIENT)).await;
    assert_eq!(written.outcome, Outcome::Ok);
    let request = told.recv().unwrap().unwrap();
    assert!(request.ends_with(r#"{"key": "azE=", "value": "MTc="}"#), "{request}");
}

#[tokio::test]
async fn a_log_has_certainly_not_published_what_it_refused_and_nothing_else() {
    let pubsub = Protocol::load("pubsub", Path::new(".")).unwrap();
    let cases = [
        ("OK published m17", Outcome::Ok),
        ("OK duplicate m17", Outcome::Ok),
        ("ERR unavailable no leader is known", Outcome::Fail),
        ("ERR not_leader", Outcome::Fail),
        ("ERR timeout m17 nobody knows", Outcome::Info),
        ("ERR timeout_waiting_commit", Outcome::Info),
        ("ERR leader_append_failed None", Outcome::Info),
        ("REDIRECT 127.0.0.1 9101", Outcome::Info),
    ];
    for (line, expected) in cases {
        let address = server(move |_, stream| {
            let mut answers = stream.try_clone().unwrap();
            for _ in BufReader::new(stream).lines().map_while(Result::ok) {
                answers.write_all(format!("{line}\n").as_bytes()).unwrap();
            }
        });
        let mut client = connect(Arc::clone(&pubsub), address, PATIENT);
        let answer = client.perform(&Request::new("publish", "k1", &Value::Text("m17".into()))).await;
        assert_eq!(answer.outcome, expected, "{line}: {answer:?}");
    }
}

#[tokio::test]
async fn logs_over_http_are_read_entry_by_entry() {
    let text = "first-token = '0'\n[publish]\npath = '/{{ key }}'\nbody = '{{ value }}'\n[history]\npath = '/{{ key }}?since={{ token }}'\n\
                entries = '/log'\nvalue = '/text'\noffset = '/number'\nts = '/at'\ncommitted = '/sure'\nlast-committed = '/last'\n";
    let protocol = Arc::new(Protocol::parse(text, Path::new("log.toml"), "log").unwrap());
    let cases = [
        (r#"{"log":[{"text":"m1","number":0,"at":1.5},{"text":"m2"}]}"#, Outcome::Ok, 2),
        (r#"{"log":[]}"#, Outcome::Ok, 0),
        (r#"{"sure":1,"log":[{"text":"m1"},{"text":"m2"}]}"#, Outcome::Ok, 1),
        (r#"{"last":-1,"log":[{"text":"m1"},{"text":"m2"}]}"#, Outcome::Ok, 0),
        (r#"{"log":[{"txt":"m1"}]}"#, Outcome::Fail, 0),
        (r#"{"messages":[]}"#, Outcome::Fail, 0),
    ];
    for (body, outcome, count) in cases {
        let (asked, told) = std::sync::mpsc::channel();
        let address = server(move |_, mut stream| {
            asked.send(request(&mut stream)).unwrap();
            stream.write_all(&http(200, body)).unwrap();
        });
        let mut client = connect(Arc::clone(&protocol), address, PATIENT);
        let answer = client.perform(&Request::new("history", "k1", &Value::Nil)).await;
        let entries = answer.entries.as_ref().map_or(&[][..], |entries| entries.as_slice());
        assert_eq!((answer.outcome, entries.len()), (outcome, count), "{body}: {answer:?}");
        // Uncommitted ones are recorded too, but not as entries.
        let pending =
            answer.parsed_fields().map_or(0, |fields| fields["/uncommitted"].as_array().unwrap().len());
        assert_eq!(count + pending, body.matches("\"text\"").count(), "{body}");
        if let [first, second] = entries {
            assert_eq!((&first.value, first.offset), (&Value::Text("m1".into()), Some(0)));
            assert_eq!((first.ts, second.offset), (Some(Number::Float(1.5)), None));
        }
        assert!(told.recv().unwrap().unwrap().starts_with("GET /k1?since=0 "));
    }
}

#[tokio::test]
async fn a_read_may_return_all_keys() {
    let text = "[write]\npath = '/{{ key }}'\nbody = '{{ value }}'\n[read]\npath = '/all'\nentries = ['/data', '/list']\n\
                key = '/id'\nvalue = ['/v', '']\n";
    let protocol = Arc::new(Protocol::parse(text, Path::new("all.toml"), "all").unwrap());
    let cases = [
        (r#"{"data":{"k0":3,"k1":17}}"#, Outcome::Ok, Value::int(17)),
        (r#"{"list":[{"id":"k0","v":3},{"id":"k1","v":17}]}"#, Outcome::Ok, Value::int(17)),
        (r#"{"data":{"k0":17}}"#, Outcome::Ok, Value::Nil),
        (r#"{"k1":17}"#, Outcome::Fail, Value::Nil),
    ];
    for (body, outcome, value) in cases {
        let address = server(move |_, mut stream| {
            request(&mut stream).unwrap();
            stream.write_all(&http(200, body)).unwrap();
        });
        let mut client = connect(Arc::clone(&protocol), address, PATIENT);
        let answer = client.perform(&Request::new("read", "k1", &Value::Nil)).await;
        assert_eq!((answer.outcome, &answer.value), (outcome, &value), "{body}: {answer:?}");
    }
}

#[tokio::test]
async fn the_steps_of_a_transaction_are_found_wherever_the_protocol_says() {
    let steps = r#"[["append","k1",17],["r","k1",[16,17]]]"#;
    let asked = Value::Json(r#"[["append","k1",17],["r","k1",null]]"#.into());
    let cases = [
        ("", steps.to_owned(), Outcome::Ok),
        ("/steps", format!(r#"{{"steps":{steps}}}"#), Outcome::Ok),
        ("/steps", format!(r#"{{"steps":{steps:?}}}"#), Outcome::Ok),
        // It may have committed, but what it has read is not known.
        ("/steps", r#"{"steps":[["r","k1",[16,17]]]}"#.to_owned(), Outcome::Info),
        ("/steps", "{}".to_owned(), Outcome::Info),
    ];
    for (place, body, outcome) in cases {
        let text =
            format!("kind = 'txn'\n[txn]\npath = '/txn'\nbody = '{{{{ value }}}}'\nvalue = '{place}'\n");
        let protocol = Arc::new(Protocol::parse(&text, Path::new("txn.toml"), "txn").unwrap());
        let mut client = connect(protocol, answering(http(200, &body)), PATIENT);
        let answer = client.perform(&Request::new("txn", "", &asked)).await;
        assert_eq!(answer.outcome, outcome, "{body}: {answer:?}");
        assert_eq!(answer.value.plain() == steps, outcome == Outcome::Ok, "{body}: {answer:?}");
    }
}
