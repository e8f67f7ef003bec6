//! gRPC, against a server whose messages are written out as bytes.

use std::io::Write as _;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use clients::client::{Protocol, connect};
use h2::Reason;
use histories::history::{Outcome, Value};
use prost::Message as _;
use tokio::net::TcpListener;

use crate::serve::{PATIENT, nobody, read, write};

const PROTO: &str = r#"syntax = "proto3";
package kv;
import "gogoproto/gogo.proto";
service Store {
  rpc Put(Pair) returns (Done);
  rpc Get(Pair) returns (Pair);
  rpc Watch(Pair) returns (stream Pair);
}
message Pair { bytes key = 1; string value = 2; int64 ts = 3; }
message Done { bool success = 1; string leader = 2; uint64 term = 3; }
"#;

const OPERATIONS: &str = r#"
[write]
method = "kv.Store/Put"
body = '{"key": {{ key }}, "value": {{ value }}}'
term = "/term"
hint = ["/leader", "/grpc-metadata/leader"]
answer = [{ at = "/leader", matches = ".", outcome = "fail" }]
[read]
method = "Store/Get"
body = '{"key": {{ key }}}'
value = "/value"
ts = "/ts"
origin = "/key"
answer = [{ status = "NOT_FOUND", outcome = "miss" }]
"#;

fn parse(schema: &str, operations: &str) -> Result<Arc<Protocol>, String> {
    let text = format!("transport = 'grpc'\n{schema}\n{operations}");
    Protocol::parse(&text, Path::new("p.toml"), "p").map(Arc::new).map_err(|problems| problems.lines())
}

fn inline() -> String {
    format!("proto-text = '''{PROTO}'''")
}

#[derive(Clone, Debug)]
enum Reply {
    Message(Vec<u8>),
    Gzip(Vec<u8>),
    Status(u16),
    Reset(Reason),
    /// A GOAWAY whose last stream is this call.
    Leave,
    Silence,
}

/// The path and message of each call.
type Calls = Arc<Mutex<Vec<(String, Vec<u8>)>>>;

async fn server(reply: impl Fn(&str, &[u8]) -> Reply + Send + 'static) -> (SocketAddr, Calls) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (address, calls) = (listener.local_addr().unwrap(), Calls::default());
    let seen = Arc::clone(&calls);
    tokio::spawn(async move {
        let mut unanswered = Vec::new();
        while let Ok(mut connection) = h2::server::handshake(listener.accept().await.unwrap().0).await {
            while let Some(Ok((mut request, mut respond))) = connection.accept().await {
                let body = tokio::select! {
                    body = request.body_mut().data() => body.unwrap().unwrap(),
                    _ = connection.accept() => break,
                };
                seen.lock().unwrap().push((request.uri().path().to_owned(), body[5..].to_vec()));
                let head = http::Response::builder();
                match reply(request.uri().path(), &body[5..]) {
                    ref reply @ (Reply::Message(ref message) | Reply::Gzip(ref message)) => {
                        let head = head.header("grpc-encoding", "gzip");
                        let mut stream = respond.send_response(head.body(()).unwrap(), false).unwrap();
                        let flag = [u8::from(matches!(reply, Reply::Gzip(_)))];
                        let framed =
                            [&flag[..], &(message.len() as u32).to_be_bytes(), &message[..]].concat();
                        stream.send_data(Bytes::from(framed), false).unwrap();
                        let status = (http::HeaderName::from_static("grpc-status"), 0.into());
                        stream.send_trailers([status].into_iter().collect()).unwrap();
                    }
                    Reply::Status(code) => {
                        let head = head.header("grpc-status", code).header("grpc-message", "not%20now");
                        respond.send_response(head.header("leader", "B").body(()).unwrap(), true).unwrap();
                    }
                    Reply::Reset(reason) => respond.send_reset(reason),
                    Reply::Leave => connection.abrupt_shutdown(Reason::INTERNAL_ERROR),
                    Reply::Silence => unanswered.push((request, respond)),
                }
            }
        }
    });
    (address, calls)
}

async fn answering(reply: Reply, timeout: Duration) -> (Box<dyn clients::client::Client>, Calls) {
    let (address, calls) = server(move |_, _| reply.clone()).await;
    (connect(parse(&inline(), OPERATIONS).unwrap(), address, timeout), calls)
}

/// A field with a length.
fn field(number: u32, content: impl Into<Vec<u8>>) -> Vec<u8> {
    let mut bytes = Vec::new();
    prost::encoding::bytes::encode(number, &content.into(), &mut bytes);
    bytes
}

#[tokio::test]
async fn a_write_is_sent_once_and_fails_only_if_it_cannot_have_happened() {
    let of_status = |code| if [3, 7, 12, 16].contains(&code) { Outcome::Fail } else { Outcome::Info };
    let gzip = |message: &[u8]| {
        let mut packer = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        packer.write_all(message).unwrap();
        Reply::Gzip(packer.finish().unwrap())
    };
    let others = [
        (gzip(&[8, 1]), Outcome::Ok),
        (gzip(&[8, 1].repeat(1 << 20)), Outcome::Info),
        (Reply::Message(vec![8, 1]), Outcome::Ok),
        (Reply::Message(Vec::new()), Outcome::Info),
        (Reply::Message(field(2, "B")), Outcome::Fail),
        (Reply::Message(vec![0xff]), Outcome::Info),
        (Reply::Message(field(2, vec![b'B'; 2 << 20])), Outcome::Info),
        (Reply::Reset(Reason::REFUSED_STREAM), Outcome::Fail),
        (Reply::Reset(Reason::CANCEL), Outcome::Info),
        (Reply::Leave, Outcome::Info),
    ];
    for (reply, outcome) in
        (0..=17).chain([307, 404]).map(|code| (Reply::Status(code), of_status(code))).chain(others)
    {
        let (mut client, calls) = answering(reply, PATIENT).await;
        let answer = write(&mut client).await;
        assert_eq!((answer.outcome, &answer.claim), (outcome, &None), "{answer:?}");
        if answer.answered && outcome == Outcome::Fail {
            assert_eq!(answer.hints, ["B"]);
        }
        assert_eq!(*calls.lock().unwrap(), [("/kv.Store/Put".to_owned(), b"\x0a\x02k1\x12\x0217".to_vec())]);
    }
    assert!(write(&mut connect(parse("", OPERATIONS).unwrap(), nobody(), PATIENT)).await.refused);
    let (mut client, calls) = answering(Reply::Silence, Duration::from_millis(200)).await;
    let answer = write(&mut client).await;
    // A busy machine may not connect in time.
    assert!(answer.outcome == Outcome::Info || calls.lock().unwrap().is_empty(), "{answer:?}");
}

#[tokio::test]
async fn a_read_keeps_long_integers_and_takes_no_default_for_a_value() {
    let answer = async |reply| read(&mut answering(reply, PATIENT).await.0).await;
    let found = [field(1, [0xff]), field(2, "17"), b"\x18\xff\xff\xff\xff\xff\xff\xff\xff\x7f".to_vec()];
    let found = answer(Reply::Message(found.concat())).await;
    let version = found.version.unwrap();
    assert_eq!(
        (found.value, Value::Number(version.ts), &*version.origin),
        (Value::int(17), Value::int(i64::MAX), "base64:/w==")
    );
    let missing = answer(Reply::Status(5)).await;
    assert_eq!((missing.outcome, missing.value), (Outcome::Ok, Value::Nil));
    assert_eq!(answer(Reply::Status(14)).await.error.unwrap(), "status UNAVAILABLE: not now");
    let unset = answer(Reply::Message(Vec::new())).await;
    assert_eq!(
        (unset.outcome, unset.raw.as_deref()),
        (Outcome::Fail, Some(r#"{"key":"","value":"","ts":0}"#))
    );
}

#[tokio::test]
async fn a_reflected_edition_is_refused() {
    let file = [field(1, "kv.proto"), field(12, "editions")].concat();
    let (address, _) = server(move |_, question| match question.first().map(|tag| tag >> 3) {
        Some(7) => Reply::Message(field(6, field(1, field(1, "kv.Store")))),
        _ => Reply::Message(field(4, field(1, file.clone()))),
    })
    .await;
    let why = connect(parse("", OPERATIONS).unwrap(), address, PATIENT).ready().await.unwrap_err();
    assert!(why.contains("kv.proto has a protobuf edition"), "{why}");
}

#[tokio::test]
async fn either_version_of_reflection_gives_the_schema() {
    for version in [".v1.", ".v1alpha.", "none"] {
        let file = protox::file::File::from_source("kv.proto", PROTO)
            .unwrap()
            .file_descriptor_proto()
            .encode_to_vec();
        let (address, _) = server(move |path, question| match question.first().map(|tag| tag >> 3) {
            _ if path == "/kv.Store/Put" => Reply::Message(vec![8, 1]),
            _ if !path.contains(version) => Reply::Status(12),
            Some(7) => Reply::Message(field(6, field(1, field(1, "kv.Store")))),
            Some(4) => Reply::Message(field(4, field(1, file.clone()))),
            _ => Reply::Message(field(7, [8, 5])),
        })
        .await;
        let mut client = connect(parse("", OPERATIONS).unwrap(), address, PATIENT);
        let outcome = write(&mut client).await.outcome;
        let ready = client.ready().await.map_err(|why| why.contains("no gRPC reflection"));
        assert_eq!(
            (outcome, ready),
            if version == "none" { (Outcome::Fail, Err(true)) } else { (Outcome::Ok, Ok(())) }
        );
    }
}

#[test]
fn imports_are_found_and_options_of_generators_are_ignored() {
    let folder = tempfile::tempdir().unwrap();
    let (services, messages) = PROTO.split_at(PROTO.find("message").unwrap());
    let services = format!(
        "{services}import 'repo/types/kv.proto'; import 'google/protobuf/empty.proto'; option (gogo.all) = true;"
    );
    let messages = format!(
        "\u{feff}syntax = 'proto3'; package kv;\r\n{}",
        messages.replace("= 1", "= 1 [(gogo.null) = false]")
    );
    for (name, text) in [("api", services), ("types", messages)] {
        std::fs::create_dir(folder.path().join(name)).unwrap();
        std::fs::write(folder.path().join(name).join("kv.proto"), text).unwrap();
    }
    std::fs::write(
        folder.path().join("p.toml"),
        format!("transport = 'grpc'\nproto = 'api/kv.proto'{OPERATIONS}"),
    )
    .unwrap();
    assert_eq!(Protocol::load("p.toml", folder.path()).unwrap().proto_files().len(), 2);
}

#[test]
fn mistakes_have_a_place_and_a_reason() {
    for (right, wrong, said) in [
        ("key = 1;", "key = 1", "proto-text:9:30: expected ';'"),
        ("(Done)", "(Don)", "proto-text:5:26: name 'Don' is not defined"),
        ("(Done)", "(Don)", "not found: gogoproto/gogo.proto"),
        ("Store/Put", "Store/Putt", "did you mean `kv.Store/Put`?"),
        ("Store/Get", "Store/Watch", "`Store/Watch` is a stream"),
        ("Store/Get", "GET", "`GET` is not a gRPC method"),
        ("\"value\":", "\"valeu\":", "Pair has no field `valeu`; did you mean `value`?"),
        ("bytes key", "int32 key", "`key` has the type int32, which cannot hold \"k1\""),
        ("/term", "/trem", "Done has no field `trem`"),
        ("NOT_FOUND", "NOTFOUND", "NOT_FOUND"),
    ] {
        let error = parse(&inline().replace(right, wrong), &OPERATIONS.replace(right, wrong)).unwrap_err();
        assert!(error.contains(said), "{error}");
    }
}
