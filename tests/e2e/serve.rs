//! `harness serve`, asked over HTTP: what it lists, and what it refuses.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use nix::sys::signal::Signal;
use nix::sys::stat::Mode;
use regex::Regex;

use crate::common::harness;
use crate::support::{Lab, Running};

const RUN: &str = "kv/2026-01-31T10-15-00Z-seed7";
const SCRIPT: &str = "<script>document.title = 'planted'</script>";

/// A running server.
pub struct Server {
    running: Running,
    pub address: String,
}

struct Answer {
    status: u16,
    head: String,
    body: String,
}

impl Answer {
    fn is(&self, kind: &str) -> bool {
        self.status == 200
            && self.head.contains(&format!("content-type: {kind}"))
            && self.head.contains("nosniff")
    }
}

impl Server {
    /// Serves the results of `lab`.
    pub fn of(lab: &Lab) -> Server {
        let mut command = lab.command();
        command.arg("serve").arg(lab.results());
        Server::start(lab, command)
    }

    fn start(lab: &Lab, mut command: Command) -> Server {
        command.args(["--port", "0"]);
        let (mut running, mut address) = (lab.start_command(command), None);
        running.until("it prints its address", || {
            let printed = fs::read_to_string(lab.dir.path().join("stdout")).unwrap();
            let url = printed.strip_prefix("http://").and_then(|rest| rest.split_once(' '));
            address = url.map(|(address, _)| address.to_owned());
            address.is_some()
        });
        Server { running, address: address.unwrap() }
    }

    fn get(&self, path: &str) -> Answer {
        self.send(&format!("GET {path} HTTP/1.0\r\nHost: {}", self.address))
    }

    /// A client library would tidy the path up.
    fn send(&self, request: &str) -> Answer {
        let mut stream = TcpStream::connect(&self.address).unwrap();
        stream.set_read_timeout(Some(std::time::Duration::from_secs(120))).unwrap();
        stream.write_all(format!("{request}\r\n\r\n").as_bytes()).unwrap();
        let mut text = String::new();
        stream.read_to_string(&mut text).unwrap();
        let (head, body) = text.split_once("\r\n\r\n").unwrap();
        Answer { status: head[9..12].parse().unwrap(), head: head.to_owned(), body: body.to_owned() }
    }

    /// The verdict and the link of each row, sorted.
    fn rows(&self, path: &str) -> Vec<String> {
        let row = Regex::new(r#"<tr><td [^>]*><[^>]*>(\w+)<.*?href="([^"]+)""#).unwrap();
        let page = self.get(path).body;
        let mut rows: Vec<_> =
            row.captures_iter(&page).map(|row| format!("{} {}", &row[1], &row[2])).collect();
        rows.sort();
        rows
    }
}

/// Copies the files of a folder of `tests/stored/` to a folder among the results.
pub fn stored(lab: &Lab, from: &str, to: &str) -> PathBuf {
    let to = lab.results().join(to);
    fs::create_dir_all(&to).unwrap();
    for entry in fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stored").join(from)).unwrap()
    {
        let entry = entry.unwrap();
        if entry.path().is_file() {
            fs::write(to.join(entry.file_name()), fs::read(entry.path()).unwrap()).unwrap();
        }
    }
    to
}

/// Results with one of each kind and verdict.
pub fn of_each_kind(lab: &Lab) {
    stored(lab, "e5dee82/lww-valid", RUN);
    stored(lab, "aaf0c68", "older");
    stored(lab, "05c0c654/shrunk", "shrunk");
    stored(lab, "05c0c654/hunt", "hunt");
    stored(lab, "05c0c654/grading/out", "class");
    stored(lab, "e5dee82/lww-invalid", "class/submissions/bob/runs/short-1/results/small/1");
    fs::remove_file(stored(lab, "e5dee82/lww-valid", "killed").join("results.json")).unwrap();
    let cut = stored(lab, "e5dee82/lww-valid", "cut").join("results.json");
    let text = fs::read_to_string(&cut).unwrap();
    fs::write(&cut, &text[..text.find("\n    },").unwrap() + 6]).unwrap();
}

fn plant(path: &Path, text: &str) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
}

#[test]
fn the_index_has_a_row_for_each_result_and_each_run_has_a_page() {
    let lab = Lab::new("serve");
    fs::create_dir_all(lab.results()).unwrap();
    let server = Server::of(&lab);
    assert!(server.running.stderr().contains("has no runs, hunts or gradings yet"));
    assert!(server.get("/").body.contains("This folder has no runs"));
    of_each_kind(&lab);
    symlink(Path::new(RUN).file_name().unwrap(), lab.results().join("kv/latest")).unwrap();
    let rows = [
        "graded /class",
        "invalid /class/submissions/bob/runs/short-1/results/small/1/report.html",
        "invalid /hunt",
        "invalid /older/report.html",
        "invalid /shrunk/report.html",
        "unfinished /killed/report.html",
        "unreadable /cut/report.html",
        "valid /kv/2026-01-31T10-15-00Z-seed7/report.html",
    ];
    assert_eq!(server.rows("/"), rows);
    for row in rows {
        let page = server.get(row.split_once(' ').unwrap().1);
        assert!(page.is("text/html"), "{row}: {}", page.body);
        assert_eq!(page.body.contains("The whole run"), row.ends_with(".html"), "{row}");
    }
    assert_eq!(server.rows("/?verdict=invalid&kind=shrunk+run"), [rows[4]]);
    assert_eq!(server.rows("/?kind=graded%20run"), [rows[1]]);
    assert_eq!(server.rows("/?search=HUNT+lost-acknowledged"), [rows[2]]);
    assert_eq!(server.rows("/kv/"), [rows[7]]);
    assert!(server.get("/").body.contains("results.json cannot be read: its end is missing"));

    plant(&lab.results().join(RUN).join("report.html"), "as it was written");
    let page = server.get("/kv/latest/report.html");
    assert!(page.is("text/html") && page.head.contains("sandbox") && page.body == "as it was written");
    let long = "0123456789".repeat(100_000);
    plant(&lab.results().join(RUN).join("nodes/a b%.log"), &long);
    assert!(server.get(&format!("/{RUN}/nodes")).body.contains("/nodes/a%20b%25.log\""));
    assert!(server.get(&format!("/{RUN}/nodes/a%20b%25.log")).body == long);
    server.running.signal(Signal::SIGINT);
    server.running.wait().expect_code(0);
}

#[test]
fn nothing_outside_the_folder_is_served() {
    let lab = Lab::new("serve");
    let run = stored(&lab, "e5dee82/lww-valid", RUN);
    let outside = lab.dir.path().join("outside");
    plant(&outside.join("A.log"), "0.001 out  private words");
    fs::copy(run.join("results.json"), outside.join("results.json")).unwrap();
    symlink(&outside, run.join("nodes")).unwrap();
    symlink(outside.join("A.log"), run.join("link")).unwrap();
    symlink("loop", run.join("loop")).unwrap();
    nix::unistd::mkfifo(&run.join("pipe"), Mode::S_IRWXU).unwrap();
    for name in ["linked", "piped"] {
        fs::create_dir(lab.results().join(name)).unwrap();
    }
    symlink(outside.join("results.json"), lab.results().join("linked/results.json")).unwrap();
    nix::unistd::mkfifo(&lab.results().join("piped/results.json"), Mode::S_IRWXU).unwrap();
    let server = Server::of(&lab);
    let refused = [
        ("/../outside/A.log".to_owned(), 400),
        ("/kv/%2e%2E/.%2e/outside/A.log".to_owned(), 400),
        ("/..%2foutside%2FA.log".to_owned(), 400),
        ("/kv%00".to_owned(), 400),
        ("/%252e%252e/outside/A.log".to_owned(), 404),
        (format!("/{}/A.log", outside.display()), 404),
        (format!("/{RUN}/link"), 404),
        (format!("/{RUN}/loop"), 404),
        (format!("/{RUN}/nodes"), 404),
        (format!("/{RUN}/nodes/A.log"), 404),
        (format!("/{RUN}/pipe"), 403),
        // The page would have the log.
        (format!("/{RUN}/report.html"), 404),
        ("/linked/report.html".to_owned(), 404),
        ("/piped/report.html".to_owned(), 404),
    ];
    for (path, status) in refused {
        let answer = server.get(&path);
        assert!(answer.status == status && !answer.body.contains("private"), "{path}: {}", answer.head);
    }
    assert_eq!(server.rows("/?verdict=unreadable"), ["unreadable /linked", "unreadable /piped"]);

    let status = |method: &str, more: &str| {
        server.send(&format!("{method} /{RUN}/results.json HTTP/1.0\r\nHost: {more}")).status
    };
    assert_eq!(status("GET", "localhost"), 200);
    assert_eq!(status("GET", "other.example"), 403);
    assert_eq!(status("GET", "localhost\r\nOrigin: null"), 403);
    assert_eq!(status("GET", "localhost\r\nSec-Fetch-Site: cross-site\r\nSec-Fetch-Dest: script"), 403);
    assert_eq!(status("GET", "localhost\r\nSec-Fetch-Site: cross-site\r\nSec-Fetch-Dest: document"), 200);
    assert_eq!(status("DELETE", "localhost"), 405);
}

#[test]
fn what_nodes_and_submissions_wrote_is_text() {
    let lab = Lab::new("serve");
    let run = stored(&lab, "aaf0c68", RUN);
    let results = fs::read_to_string(run.join("results.json")).unwrap();
    plant(&run.join("results.json"), &results.replace("stored", SCRIPT).replace("is violated", SCRIPT));
    stored(&lab, "05c0c654/grading/out", "class");
    stored(&lab, "aaf0c68", "renamed");
    let theirs = [&format!("{RUN}/nodes/A"), "renamed/nodes/A", "class/submissions/ann/work/code"];
    let names = ["report.html", "index.html", "messages.svg", "pictures/a.svg", "a.js", "grading.jsonl"];
    for folder in theirs {
        let folder = stored(&lab, "aaf0c68", folder);
        names.iter().for_each(|name| plant(&folder.join(name), SCRIPT));
        plant(&folder.join("<img src=x>"), "");
    }
    let killed = stored(&lab, "aaf0c68", "killed");
    fs::remove_file(killed.join("results.json")).unwrap();
    plant(&killed.join("report.html"), SCRIPT);
    symlink("nodes/A/report.html", lab.results().join("renamed/report.html")).unwrap();
    let server = Server::of(&lab);
    for folder in theirs {
        for name in names {
            let answer = server.get(&format!("/{folder}/{name}"));
            assert!(answer.is("text/plain") && answer.body == SCRIPT, "{folder}/{name}: {}", answer.head);
        }
        let listing = server.get(&format!("/{folder}")).body;
        assert!(listing.contains("&lt;img") && !listing.contains("<img") && !listing.contains("<tr>"));
    }
    assert!(server.get("/renamed/report.html").is("text/plain"));
    assert!(!server.get("/killed/report.html").body.contains("planted"));
    assert_eq!(server.rows("/").len(), 4);
    for path in ["/", "/?search=%22%3E%3Cscript%3E&kind=%3Cscript%3E"] {
        let page = server.get(path).body;
        assert!(page.contains("&lt;script&gt;") && !page.contains("<script"), "{path}");
    }
    drop(server);

    let mut command = lab.command();
    command.arg("serve").arg(run.join("nodes/A"));
    assert!(Server::start(&lab, command).get("/report.html").is("text/plain"));
}

#[test]
fn maelstrom_serves_its_store_and_mistakes_are_named() {
    let lab = Lab::new("serve");
    let link = lab.dir.path().join("maelstrom");
    symlink(harness(), &link).unwrap();
    let command = |program: &Path, words: &[&str]| {
        let mut command = lab.command_for(program.to_str().unwrap());
        command.arg("serve").args(words);
        command
    };
    let refused = |program: &Path, words: &[&str], code: i32, said: &str| {
        let ended = lab.start_command(command(program, words)).wait();
        assert!(ended.expect_code(code).stderr.contains(said), "{}", ended.stderr);
    };
    refused(&link, &["-p", "0"], 254, "there is no folder store; `maelstrom test` writes it");
    refused(harness().as_ref(), &["nowhere", "-p", "0"], 2, "there is no folder nowhere");
    refused(harness().as_ref(), &["maelstrom", "-p", "0"], 2, "maelstrom is not a folder");
    stored(&lab, "05c0c654/maelstrom-goals", "echo");
    fs::rename(lab.results(), lab.dir.path().join("store")).unwrap();
    let busy = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = busy.local_addr().unwrap().port().to_string();
    refused(harness().as_ref(), &["store", "--port", &port], 2, "choose another port with --port");
    let server = Server::start(&lab, command(&link, &["-b", "localhost"]));
    assert!(server.address.starts_with("127.0.0.1:"));
    assert!(server.rows("/")[0].ends_with(" /echo/report.html"));
}
