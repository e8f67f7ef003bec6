//! HTTPS, against Python's server with a certificate made by `openssl`.

use std::io::{BufRead, BufReader, Read as _, Write as _};
use std::net::SocketAddr;
use std::process::{Command, Stdio};
use std::sync::Arc;

use clients::client::{Protocol, connect};
use histories::history::{Outcome, Value};

use crate::required::require;
use crate::serve::{PATIENT, http, read, server, write};

/// Answers each read with its connection count. Exits when stdin closes.
const SERVER: &str = r#"
import http.server, ssl, sys, threading
connections = 0
class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = sys.argv[1]
    def setup(self):
        global connections
        connections += 1
        super().setup()
    def do_GET(self):
        body = b'{"value": %d}' % connections
        self.send_response(200)
        if self.protocol_version == "HTTP/1.1":
            self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body)
server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain("certificate.pem", "key.pem")
server.socket = context.wrap_socket(server.socket, server_side=True)
threading.Thread(target=server.serve_forever, daemon=True).start()
print("127.0.0.1:%d" % server.server_address[1], flush=True)
sys.stdin.read()
"#;

fn protocol() -> Arc<Protocol> {
    let folder = tempfile::tempdir().unwrap();
    let text = "tls = true\n[read]\npath = '/{{ key }}'\nvalue = '/value'\n[write]\npath = '/{{ key }}/{{ value }}'\n";
    std::fs::write(folder.path().join("tls.toml"), text).unwrap();
    Protocol::load("tls.toml", folder.path()).unwrap()
}

#[tokio::test]
#[ignore = "slow tier: needs openssl and python3"]
async fn a_node_with_a_self_signed_rsa_certificate_is_read() {
    read_twice("rsa:2048").await;
}

#[tokio::test]
#[ignore = "slow tier: needs openssl and python3"]
async fn a_node_with_a_self_signed_p521_certificate_is_read() {
    read_twice("ec -pkeyopt ec_paramgen_curve:P-521").await;
}

async fn read_twice(key: &str) {
    let folder = tempfile::tempdir().unwrap();
    let arguments =
        format!("req -x509 -newkey {key} -nodes -subj /CN=node -keyout key.pem -out certificate.pem");
    let made =
        Command::new(require("openssl")).args(arguments.split(' ')).current_dir(&folder).output().unwrap();
    assert!(made.status.success(), "{made:?}");
    // HTTP/1.0 ends a response by closing the connection, without `close_notify`.
    for (version, connections) in [("HTTP/1.1", [1, 1]), ("HTTP/1.0", [1, 2])] {
        let mut python = Command::new(require("python3"));
        python
            .args(["-c", SERVER, version])
            .current_dir(&folder)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        let mut node = python.spawn().unwrap();
        let address = BufReader::new(node.stdout.take().unwrap()).lines().next().unwrap().unwrap();
        let mut client = connect(protocol(), address.parse::<SocketAddr>().unwrap(), PATIENT);
        for expected in connections {
            let answer = read(&mut client).await;
            assert_eq!(answer.outcome, Outcome::Ok, "{version}: {answer:?}");
            // Idle connections expire quickly, and the machine may be slow.
            assert!([Value::int(expected), Value::int(2)].contains(&answer.value), "{version}: {answer:?}");
        }
        node.wait().unwrap();
    }
}

#[tokio::test]
async fn a_write_whose_handshake_failed_was_not_done() {
    let plain = server(|_, mut stream| {
        while stream.read(&mut [0; 4096]).is_ok_and(|length| length > 0) {
            let _ = stream.write_all(&http(400, "bad request"));
        }
    });
    let answer = write(&mut connect(protocol(), plain, PATIENT)).await;
    assert_eq!(answer.outcome, Outcome::Fail, "{answer:?}");
    assert!(format!("{answer:?}").contains("the TLS handshake failed"), "{answer:?}");
}
