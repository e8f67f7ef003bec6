//! `--at`, against bundled nodes that the test has started by itself.

use std::fs;
use std::time::{Duration, Instant};

use cluster::ports;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::common::harness;
use super::support::Lab;

const WORKLOAD: &str = r#"name = "at"
seed = 1
[cluster]
ready-within = "60s"
[client]
protocol = "lab2"
timeout = "10s"
[load]
clients = 2
rate = 60
duration = "1s"
keys = 2
[[request]]
at = "0s"
node = "A"
f = "write"
key = "k1"
value = "requested"
[[fault]]
at = "300ms"
for = "200ms"
run = { node = "B", command = "sh node.sh kill", undo = "sh node.sh start {{ id }} {{ port }} {{ peer_urls }}", within = "60s" }
[checks]
convergence = "required"
lww = "required"
"#;

/// Ends the nodes, which no run does.
struct Nodes(Lab);

impl Drop for Nodes {
    fn drop(&mut self) {
        for (pid, _) in self.0.processes() {
            let _ = kill(Pid::from_raw(pid.cast_signed()), Signal::SIGKILL);
        }
    }
}

#[test]
fn runs_keep_apart_from_what_is_there_and_lift_their_faults() {
    let (Nodes(lab), block) = (&Nodes(Lab::new("at")), ports::allocate(2, None).unwrap());
    let (dir, ports) = (lab.dir.path(), Vec::from_iter(block.ports()));
    let script = format!(
        "cd '{}'\nif [ $1 = kill ]; then kill -9 $(cat B.pid) && touch killed; exit; fi\n\
         '{}' node lww --id $2 --port $3 --peers $4 --data-dir $2 >$2.log 2>&1 &\necho $! >$2.pid\n",
        dir.display(),
        harness()
    );
    fs::write(dir.join("node.sh"), script).unwrap();
    fs::write(lab.file(), WORKLOAD).unwrap();
    let url = |place: usize| format!("http://127.0.0.1:{}", ports[place]);
    for (place, id) in ["A", "B"].into_iter().enumerate() {
        let words = ["node.sh", "start", id, &ports[place].to_string(), &url(1 - place)];
        assert!(lab.command_for("sh").args(words).status().unwrap().success());
    }
    // Asks B until it is up and shows the old value.
    let shows_old = |words: &[&str]| {
        let deadline = Instant::now() + Duration::from_secs(60);
        loop {
            let output =
                lab.command().args(["client", "--node", &url(1), "request"]).args(words).output().unwrap();
            if output.status.success() && String::from_utf8_lossy(&output.stdout).contains("precious") {
                return;
            }
            assert!(Instant::now() < deadline, "{output:?}");
            std::thread::sleep(Duration::from_millis(20));
        }
    };
    shows_old(&["POST", "/put", r#"{"key": "k1", "value": "precious"}"#]);

    let one_twice = format!("--at=A=127.0.0.1:{0},B=localhost:{0}", ports[0]);
    lab.start(&[&one_twice]).wait().expect_code(4);
    let at = format!("--at=A=127.0.0.1:{},B=localhost:{}", ports[0], ports[1]);
    for _ in 0..2 {
        lab.start(&[&at]).wait().expect_code(0);
        assert!(!fs::read_to_string(lab.history()).unwrap().contains("precious"));
        assert_eq!(lab.check(&lab.folder()).0, Some(0));
        fs::remove_file(dir.join("killed")).unwrap();
    }

    let mut running = lab.start(&[&at, "--set", "load.duration=10m", "--set", "fault.0.for=9m"]);
    running.until("the node is killed", || dir.join("killed").exists());
    running.signal(Signal::SIGINT);
    running.wait().expect_code(130);
    shows_old(&["GET", "/get?key=k1"]);

    // The next run of a hunt would meet the fault that stays, and blame the nodes.
    let stuck = "--set=commands.cut={ command = 'true', undo = 'false', within = '1s' }";
    let hunt = lab
        .command()
        .arg("hunt")
        .arg(lab.file())
        .args([&at, "--unset=fault", stuck, "--out"])
        .arg(dir.join("hunt"))
        .output()
        .unwrap();
    assert_eq!(hunt.status.code(), Some(4), "{hunt:?}");
    assert!(String::from_utf8_lossy(&hunt.stderr).contains("a fault may still be in force"), "{hunt:?}");
}
