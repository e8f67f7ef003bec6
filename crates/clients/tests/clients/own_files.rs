//! Protocol files for third-party programs: requests and response parsing.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use clients::client::{Answer, Protocol, Request, connect};
use histories::history::{Outcome, Value};

use crate::serve::{PATIENT, answering, http, request, server};

/// Performs one operation at `address` with the protocol file `text`.
async fn ask(text: &str, address: SocketAddr, f: &str, value: &Value) -> Answer {
    let protocol = Protocol::parse(text, Path::new("own.toml"), "own").unwrap();
    connect(Arc::new(protocol), address, PATIENT).perform(&Request::new(f, "k1", value)).await
}

/// A server that answers each line with `answer`, and requires that requests end with `end`.
fn lines(end: &'static str, answer: &'static str) -> SocketAddr {
    server(move |_, stream| {
        let (mut reader, mut line) = (BufReader::new(&stream), String::new());
        while reader.read_line(&mut line).unwrap() > 0 {
            if line.ends_with(end) {
                (&stream).write_all(answer.as_bytes()).unwrap();
                line.clear();
            }
        }
    })
}

#[tokio::test]
async fn where_a_rule_says_what_an_acknowledgement_is_nothing_else_is_one() {
    let line = "transport = 'line'\n[write]\nline = 'put {{ key }} {{ value }}'\n[[write.answer]]\nbody = '^OK$'\noutcome = 'ok'\n";
    for (answer, outcome, error) in [
        ("OK\n", Outcome::Ok, None),
        ("REFUSED read-only\n", Outcome::Info, Some("not understood")),
        ("ERROR disk full\n", Outcome::Info, Some("ERROR disk full")),
    ] {
        let written = ask(line, lines("\n", answer), "write", &Value::int(17)).await;
        assert_eq!((written.outcome, written.error.as_deref()), (outcome, error), "{answer}");
    }
    let write = "[write]\npath = '/{{ key }}'\nbody = '{{ value }}'\n[[write.answer]]\n";
    for (rule, body, outcome) in [
        ("at = '/done'\nequals = 'yes'\noutcome = 'ok'\n", r#"{"done": "yes"}"#, Outcome::Ok),
        ("at = '/done'\nequals = 'yes'\noutcome = 'ok'\n", r#"{"done": "later"}"#, Outcome::Info),
        // The rule is for another status.
        ("status = 409\noutcome = 'ok'\n", "created", Outcome::Ok),
        ("body = 'busy'\noutcome = 'fail'\n", "created", Outcome::Ok),
    ] {
        let address = answering(http(200, body));
        let written = ask(&format!("{write}{rule}"), address, "write", &Value::int(17)).await;
        assert_eq!(written.outcome, outcome, "{rule}{body}");
    }
}

#[tokio::test]
async fn a_written_number_is_the_same_as_text() {
    let read = "value = 'text'\n[read]\npath = '/{{ key }}'\nvalue = '/value'\n";
    for (body, value) in [
        (r#"{"value": 730101}"#, Value::int(730_101)),
        (r#"{"value": "730101"}"#, Value::int(730_101)),
        (r#"{"value": "730101.0"}"#, Value::Text("730101.0".into())),
        (r#"{"value": "0730101"}"#, Value::Text("0730101".into())),
    ] {
        let shown = ask(read, answering(http(200, body)), "read", &Value::Nil).await;
        assert_eq!(shown.value, value, "{body}");
    }
}

#[tokio::test]
async fn requests_may_end_in_another_way() {
    let text = "transport = 'line'\nrequest-end = \"\\r\\n\"\n[write]\nline = 'put {{ key }} {{ value }}'\n";
    let written = ask(text, lines("\r\n", "OK\r\n"), "write", &Value::int(17)).await;
    assert_eq!(written.outcome, Outcome::Ok, "{written:?}");
}

/// The request for a write of `a & b`, with these extra lines in `[write]`.
async fn written(write: &str) -> String {
    let (asked, told) = std::sync::mpsc::channel();
    let address = server(move |_, mut stream| {
        asked.send(request(&mut stream)).unwrap();
        stream.write_all(&http(200, "")).unwrap();
    });
    let text = format!("[write]\npath = '/put'\n{write}");
    ask(&text, address, "write", &Value::Text("a & b".into())).await;
    told.recv().unwrap().unwrap()
}

#[tokio::test]
async fn forms_are_sent_as_forms() {
    let request = written("body = 'key={{ key }}&value={{ value }}'\n").await;
    assert!(request.contains("\r\nContent-Type: application/x-www-form-urlencoded\r\n"), "{request}");
    assert!(request.ends_with("\r\n\r\nkey=k1&value=a%20%26%20b"), "{request}");
}

#[tokio::test]
async fn json_is_sent_as_json_unless_the_file_says_otherwise() {
    let types = |request: &str| -> Vec<String> {
        let lines = request.lines().filter_map(|line| line.strip_prefix("Content-Type: "));
        lines.map(str::to_owned).collect()
    };
    let json = "body = '{\"key\": {{ key }}, \"value\": {{ value }}}'\n";
    assert_eq!(types(&written(json).await), ["application/json"]);
    let own = format!("{json}headers = {{ Content-Type = 'application/vnd.kv+json' }}\n");
    assert_eq!(types(&written(&own).await), ["application/vnd.kv+json"]);
    assert_eq!(types(&written("body = 'SET {{ key | raw }} {{ value | raw }}'\n").await), [""; 0]);
}

async fn log(history: &str, body: &str) -> Answer {
    let text = format!("[history]\npath = '/log'\n{history}");
    ask(&text, answering(http(200, body)), "history", &Value::Nil).await
}

/// The entries parsed from `body`.
async fn entries(history: &str, body: &str) -> Option<Vec<Value>> {
    Some(log(history, body).await.entries?.iter().map(|entry| entry.value.clone()).collect())
}

#[tokio::test]
async fn logs_may_be_empty_and_have_entries_that_are_no_messages() {
    let m1 = Value::Text("m1".into());
    let places = "entries = '/log'\nvalue = '/data/0'\n";
    assert_eq!(entries(places, r#"{"log": null}"#).await, Some(Vec::new()));
    assert_eq!(entries(places, r#"{"log": null, "error": "no leader", "ok": false}"#).await, None);
    let raft = r#"{"log": [{"data": []}, {"data": ["m1"]}, {"data": [null]}]}"#;
    assert_eq!(entries(places, raft).await, None);
    let places = format!("{places}no-ops = true\n");
    assert_eq!(entries(&places, raft).await, Some(vec![m1]));
    // `value` may point to the wrong field, so the checks get the raw response.
    let other = r#"{"log": [{"text": "m1"}]}"#;
    assert_eq!((log(&places, other).await.raw.as_deref(), log(&places, raft).await.raw), (Some(other), None));
}

#[tokio::test]
async fn a_log_may_begin_with_its_newest_entry() {
    let messages = |texts: &[&str]| Some(texts.iter().map(|text| Value::Text((*text).into())).collect());
    let places = "newest-first = true\nentries = '/log'\nvalue = ''\ncommitted = '/sure'\n";
    assert_eq!(entries(places, r#"{"log": ["m3", "m2", "m1"], "sure": 2}"#).await, messages(&["m1", "m2"]));
    let text = "newest-first = true\nentry = '^(?P<value>m\\d+)'\n";
    assert_eq!(entries(text, "m2\nm1\n").await, messages(&["m1", "m2"]));
}

#[tokio::test]
async fn a_log_may_be_shown_as_text() {
    let table = "│ Id │ Message │\n├────┼─────────┤\n│ 1  │ m1      │\n│ 2  │ m2      │\n";
    let shown = entries("entry = '│ (?P<offset>\\d+) +│ (?P<value>\\S+)'\n", table).await;
    assert_eq!(shown, Some(vec![Value::Text("m1".into()), Value::Text("m2".into())]));
}

/// A protocol for sets, whose `[read]` has these lines.
fn of_sets(transport: &str, read: &str) -> String {
    let request =
        if transport == "http" { "path = \"/{{ key }}\"" } else { "line = \"SHOW {{ key }}\"\nend = '^END'" };
    format!("kind = \"set\"\ntransport = \"{transport}\"\n[read]\n{request}\n{read}\n")
}

#[tokio::test]
async fn the_elements_of_a_set_are_found_however_they_are_listed() {
    let missing = "entries = \"\"\nanswer = [{ status = 404, outcome = \"miss\" }]";
    for (read, status, body, expected) in [
        ("entries = \"\"", 200, r#"[7, "8", 7.0]"#, Some("[7,8,7]")),
        (
            "entries = \"/kvs\"\nvalue = \"base64:/value\"",
            200,
            r#"{"kvs": [{"value": "Nw=="}]}"#,
            Some("[7]"),
        ),
        ("entries = \"/all\"", 200, r#"{"all": null}"#, Some("[]")),
        (missing, 404, "no such set", Some("[]")),
        // Taken for an empty set, each of these would show that everything is lost.
        ("entries = \"\"", 404, "no such path", None),
        ("entries = \"/all\"", 200, r#"{"elements": [7]}"#, None),
        ("entries = \"\"", 200, r#"[{"element": 7}]"#, None),
    ] {
        let answer = ask(&of_sets("http", read), answering(http(status, body)), "read", &Value::Nil).await;
        let shown = (answer.outcome == Outcome::Ok).then(|| answer.value.to_string());
        assert_eq!(shown.as_deref(), expected, "{read}: {body}: {answer:?}");
    }
    let text = of_sets("line", "entry = '^ITEM (?P<value>.*)'");
    for (said, expected) in
        [("ITEM 7\nITEM 8\nEND\n", Some("[7,8]")), ("END\n", Some("[]")), ("7\n8\nEND\n", None)]
    {
        let answer = ask(&text, lines("\n", said), "read", &Value::Nil).await;
        let shown = (answer.outcome == Outcome::Ok).then(|| answer.value.to_string());
        assert_eq!(shown.as_deref(), expected, "{said}: {answer:?}");
    }
}

#[test]
fn a_protocol_for_sets_must_say_so() {
    let text = "[add]\npath = \"/{{ key }}/{{ value }}\"\n";
    let problems = Protocol::parse(text, Path::new("own.toml"), "own").unwrap_err().to_string();
    assert!(problems.contains("expected kind = \"set\" or kind = \"counter\" at its top"), "{problems}");
    assert!(
        Protocol::parse(&format!("kind = \"set\"\n{text}"), Path::new("own.toml"), "own").unwrap().has("add")
    );
}

/// The output of an `ok` answer to `f` with these lines in its table, else the outcome.
async fn output(kind: &str, f: &str, table: &str, status: u16, body: &str) -> String {
    let text = format!("kind = \"{kind}\"\n[{f}]\npath = \"/{{{{ key }}}}\"\n{table}\n");
    let answer = ask(&text, answering(http(status, body)), f, &Value::Nil).await;
    if answer.outcome == Outcome::Ok { answer.value.to_string() } else { answer.outcome.to_string() }
}

#[tokio::test]
async fn a_queue_is_empty_only_if_the_answer_says_so() {
    let table = "value = \"/item\"\nanswer = [{ status = 404, outcome = \"miss\" }]";
    for (status, body, expected) in [
        (200, r#"{"item": "7"}"#, "7"),
        (200, r#"{"item": null}"#, "nothing"),
        (404, "", "nothing"),
        // An element may have been taken.
        (200, r#"{"element": 7}"#, "info"),
        (500, "", "info"),
    ] {
        assert_eq!(output("queue", "dequeue", table, status, body).await, expected, "{status} {body}");
    }
}

#[tokio::test]
async fn a_lock_need_not_have_tokens() {
    assert_eq!(output("lock", "acquire", "", 200, "OK").await, "nothing");
    assert_eq!(output("lock", "acquire", "value = \"/rev\"", 200, r#"{"rev": "12"}"#).await, "12");
    assert_eq!(output("lock", "acquire", "value = \"/rev\"", 200, "OK").await, "info");
}

#[tokio::test]
async fn balances_are_found_however_they_are_listed() {
    let both = r#"{"0":90,"1":-5}"#;
    let (rows, text) =
        ("entries = \"\"\nkey = \"/id\"\nvalue = \"/sum\"", r"entry = '(?P<key>\d+) (?P<value>\S+)'");
    for (table, body, expected) in [
        ("entries = \"/all\"", r#"{"all": {"1": -5, "0": "90"}}"#, both),
        (rows, r#"[{"id": 0, "sum": 90}, {"id": 1, "sum": -5}]"#, both),
        (text, "0 90\n1 -5\n", both),
        // Taken for a bank, each of these would show that money is lost.
        (rows, r#"[{"id": 0, "balance": 90}]"#, "fail"),
        (text, "0=90\n", "fail"),
    ] {
        assert_eq!(output("bank", "read", table, 200, body).await, expected, "{table}: {body}");
    }
}

#[test]
fn a_request_must_have_its_key_and_every_member_of_its_input() {
    for (text, expected) in [
        (
            "[cas]\npath = \"/{{ key }}/{{ value.new }}\"",
            "nothing in `[cas]` contains `{{ value.expected }}`",
        ),
        ("[write]\npath = \"/{{ key }}/{{ value.new }}\"", "there is no `value.new` in a template"),
        ("kind = \"queue\"\n[dequeue]\npath = \"/{{ key }}\"", "`[dequeue]` needs `value`"),
        ("kind = \"lock\"\ntransport = \"line\"\n[acquire]\nline = \"LOCK\"", "every key would be the same"),
    ] {
        let problems = Protocol::parse(text, Path::new("own.toml"), "own").unwrap_err().to_string();
        assert!(problems.contains(expected), "{problems}");
    }
}

#[tokio::test]
async fn the_answer_to_ready_has_rules() {
    let ready = async |rest: &str, address| {
        let protocol = Protocol::parse(rest, Path::new("own.toml"), "own").unwrap();
        connect(Arc::new(protocol), address, PATIENT).ready().await
    };
    for (table, status, is_ready) in [
        ("", 503, true),
        ("ready.path = '/health'", 404, true),
        ("ready.path = '/health'", 503, false),
        ("ready = { path = '/health', answer = [{ status = [200, 429], outcome = 'ok' }] }", 429, true),
        ("ready = { path = '/health', answer = [{ status = [200, 429], outcome = 'ok' }] }", 501, false),
        ("ready = { path = '/health', answer = [{ body = 'sealed', outcome = 'fail' }] }", 200, false),
    ] {
        let text = format!("read = {{ path = '/{{{{ key }}}}', value = '' }}\n{table}");
        let answer = ready(&text, answering(http(status, "sealed"))).await;
        assert_eq!(
            answer,
            is_ready.ok_or(format!("it answers `[ready]` with status {status}: sealed")),
            "{table}"
        );
    }
    let text = "transport = 'line'\nread.line = 'GET'\nready = { line = 'PING', answer = [{ body = 'PONG', outcome = 'ok' }] }";
    assert_eq!(ready(text, lines("\n", "+PONG\n")).await, Ok(()));
    assert_eq!(
        ready(text, lines("\n", "-LOADING\n")).await,
        Err("it answers `[ready]` with -LOADING".to_owned())
    );
}

#[tokio::test]
async fn a_line_may_have_a_set_in_json() {
    let text = "kind = 'set'\ntransport = 'line'\nread = { line = 'read {{ key }}', entries = '/ok' }";
    let read = ask(text, lines("\n", "{\"ok\": [3, 4]}\n"), "read", &Value::Nil).await;
    assert_eq!((read.outcome, read.value.to_json()), (Outcome::Ok, serde_json::json!([3, 4])));
}

#[tokio::test]
async fn requests_have_the_variables_of_the_workload() {
    let folder = tempfile::tempdir().unwrap();
    let text = "[write]\npath = '/{{ bucket }}/{{ key }}'\nbody = '[{{ value }}, {{ token | json }}]'";
    std::fs::write(folder.path().join("own.toml"), text).unwrap();
    let known = [("bucket", "v1/prod"), ("key", "not this")]
        .map(|(name, text)| (name.to_owned(), Arc::new(text.to_owned().into())));
    let variables = known.into_iter().chain([("token".to_owned(), Arc::default())]).collect();
    let protocol = Protocol::load_with("own.toml", folder.path(), variables).unwrap();
    protocol.set_variable("token", "s.1");
    let mut client = connect(protocol, answering(http(200, "")), PATIENT);
    let (_, exchange) = client.perform_openly(&Request::new("write", "k1", &Value::int(7)), PATIENT).await;
    assert_eq!(exchange.asked, r#"POST /v1/prod/k1 [7, "s.1"]"#);
}
