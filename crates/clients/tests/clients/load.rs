//! The whole load: requests, timing, targets and the recorded history.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use clients::client::Protocol;
use clients::load::LoadSpec;
use clients::load::{self, Live, LoadStats, Plan, Prober, Targets};
use histories::history::recorder::Recorder;
use histories::history::{Outcome, Value};
use serde_json::{Value as Json, json};
use tempfile::TempDir;
use tokio::sync::watch;

use crate::recorder::events;
use crate::serve::{HASTY, PATIENT, answering, http, lab2, nobody, request, server};

const OK: &str = r#"{"ok":true,"value":17,"ts":9,"origin":"B"}"#;

/// A load that lasts until it is stopped, so that no test depends on how much a machine gets done in a given time.
pub fn spec(clients: u32, rate: f64) -> LoadSpec {
    lasting(clients, rate, 2 * PATIENT)
}

fn lasting(clients: u32, rate: f64, duration: Duration) -> LoadSpec {
    LoadSpec { keys: 4, ..LoadSpec::of_registers(clients, rate, duration) }
}

/// The fixture for a load.
pub struct Stage {
    _folder: TempDir,
    history: PathBuf,
    pub targets: Arc<Targets>,
    pub plan: Arc<Plan>,
}

impl Stage {
    fn new(spec: &LoadSpec, nodes: &[SocketAddr], timeout: Duration, max_in_flight: Option<u32>) -> Self {
        Self::speaking(lab2(), spec, nodes, timeout, max_in_flight)
    }

    pub fn speaking(
        protocol: Arc<Protocol>,
        spec: &LoadSpec,
        nodes: &[SocketAddr],
        timeout: Duration,
        max_in_flight: Option<u32>,
    ) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let history = folder.path().join("history.jsonl");
        let recorder = Recorder::create(&history).unwrap();
        let nodes: Vec<(String, SocketAddr)> =
            ["A", "B", "C"].iter().zip(nodes).map(|(id, address)| (id.to_string(), *address)).collect();
        let targets = Targets::new(protocol, recorder, &nodes, timeout, max_in_flight);
        let plan = Arc::new(Plan::new(spec, 42, nodes.len()));
        Self { _folder: folder, history, targets, plan }
    }

    /// Runs the load for its whole duration.
    async fn run(&self) -> LoadStats {
        let (_stop, stopped) = watch::channel(false);
        load::run(Arc::clone(&self.plan), Arc::clone(&self.targets), Instant::now(), stopped).await
    }

    /// Runs the load, and stops it once `enough` holds.
    pub async fn run_until(&self, enough: impl Fn(&Live) -> bool) -> LoadStats {
        let (stop, stopped) = watch::channel(false);
        let (begun, live) = (Instant::now(), self.targets.live());
        let load = load::run(Arc::clone(&self.plan), Arc::clone(&self.targets), begun, stopped);
        let watch_and_stop = async {
            while !enough(live) {
                assert!(begun.elapsed() < PATIENT, "not enough: {:?}", live.counts());
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
            stop.send_replace(true);
        };
        tokio::join!(load, watch_and_stop).0
    }

    /// Runs the load until at least `count` operations have ended.
    pub async fn perform(&self, count: u64) -> LoadStats {
        self.run_until(|live| live.counts().total() >= count).await
    }

    pub fn events(&self) -> Vec<Json> {
        events(&self.history)
    }
}

fn three() -> [SocketAddr; 3] {
    [answering(http(200, OK)), answering(http(200, OK)), answering(http(200, OK))]
}

/// Each process's events, in order.
fn by_process(events: &[Json]) -> BTreeMap<u64, Vec<&Json>> {
    let mut processes: BTreeMap<u64, Vec<&Json>> = BTreeMap::new();
    for event in events {
        processes.entry(event["process"].as_u64().unwrap()).or_default().push(event);
    }
    processes
}

#[tokio::test]
async fn the_history_is_the_plan_carried_out() {
    let spec = LoadSpec { rotate: Some(Duration::from_millis(200)), ..spec(6, 300.0) };
    let stage = Stage::new(&spec, &three(), PATIENT, None);
    let stats = stage
        .run_until(|live| live.counts().total() >= 120 && live.scheduled_until() > Duration::from_millis(400))
        .await;
    let events = stage.events();
    assert_eq!(events.len() as u64, 2 * stats.counts.total());
    assert_eq!(stats.counts.ok, stats.counts.total(), "{stats:?}");
    assert_eq!(stats.nodes.iter().map(|node| node.counts.total()).sum::<u64>(), stats.counts.total());
    let mut values = BTreeSet::new();
    let keys: BTreeSet<Arc<str>> =
        stage.plan.keys_until(stage.targets.live().scheduled_until()).into_iter().collect();
    for (process, own) in by_process(&events) {
        let planned: Vec<_> = {
            let mut stream = stage.plan.stream(u32::try_from(process).unwrap());
            (0..stats.counts.total() + stats.skipped_slots).map(|_| stream.next_planned()).collect()
        };
        for pair in own.chunks(2) {
            let [invoked, ended] = pair else { panic!("an invocation without an end: {pair:?}") };
            assert_eq!((&invoked["type"], &ended["type"]), (&json!("invoke"), &json!("ok")));
            assert_eq!((&invoked["key"], &invoked["f"]), (&ended["key"], &ended["f"]));
            assert_eq!(invoked["node"], ["A", "B", "C"][process as usize % 3]);
            assert!(keys.contains(invoked["key"].as_str().unwrap()));
            if invoked["f"] == "write" {
                let value = invoked["value"].as_u64().unwrap();
                assert!(values.insert(value), "{value} is written twice");
                let plan = planned.iter().find(|planned| planned.value == Value::int(value as i64)).unwrap();
                assert_eq!(&*plan.key, invoked["key"].as_str().unwrap());
                assert_eq!(ended["version"], json!({"ts": 9, "origin": "B"}));
            } else {
                assert_eq!((&invoked["value"], &ended["value"]), (&Json::Null, &json!(17)));
            }
        }
    }
    assert!(!values.is_empty() && keys.len() > 4);
}

#[tokio::test]
async fn every_slot_is_used_or_counted_as_missed() {
    let stats =
        Stage::new(&lasting(6, 300.0, Duration::from_millis(600)), &three(), PATIENT, None).run().await;
    assert_eq!(stats.counts.total() + stats.skipped_slots, 180, "{stats:?}");
}

#[tokio::test]
async fn without_a_rate_it_goes_as_fast_as_it_is_answered() {
    let stage = Stage::new(&spec(6, 0.0), &three(), PATIENT, None);
    let stats = stage.perform(300).await;
    assert!(stats.counts.ok >= 300 && stats.skipped_slots == 0, "{stats:?}");
    assert_eq!(stage.events().len() as u64, 2 * stats.counts.total());
}

#[tokio::test]
async fn a_late_client_skips_what_it_missed() {
    let slow = server(|_, mut stream| {
        while request(&mut stream).is_some() {
            std::thread::sleep(Duration::from_millis(100));
            stream.write_all(&http(200, OK)).unwrap();
        }
    });
    let stage = Stage::new(&lasting(1, 100.0, Duration::from_millis(500)), &[slow], PATIENT, None);
    let stats = stage.run().await;
    assert_eq!(stats.counts.total() + stats.skipped_slots, 50, "{stats:?}");
    assert!(stats.counts.ok <= 5 && stats.counts.ok == stats.counts.total(), "{stats:?}");
    assert!(stats.achieved_rate < 15.0 && stats.asked_rate == 100.0, "{stats:?}");
}

#[tokio::test]
async fn an_unknown_write_retires_its_process() {
    let mute = server(|_, mut stream| {
        while let Some(asked) = request(&mut stream) {
            if asked.starts_with("GET") {
                stream.write_all(&http(200, OK)).unwrap();
            }
        }
    });
    let stage = Stage::new(&spec(2, 0.0), &[mute], HASTY, None);
    let have_retired =
        |live: &Live| live.sessions().iter().filter(|session| session.process >= 3).count() == 2;
    let stats = stage.run_until(|live| live.counts().ok > 0 && have_retired(live)).await;
    assert!(stats.counts.info >= 2 && stats.counts.ok > 0, "{stats:?}");
    let events = stage.events();
    let processes = by_process(&events);
    for (process, own) in &processes {
        // Concurrency is two clients and one prober.
        assert!(process % 3 < 2);
        let unknown: Vec<usize> = (0..own.len()).filter(|place| own[*place]["type"] == "info").collect();
        if let Some(first) = unknown.first() {
            assert_eq!(first + 1, own.len(), "process {process} went on after an unknown write");
            assert_eq!(own[*first]["error"], "no answer within 300ms");
        }
    }
    assert!(processes.contains_key(&3) && processes.contains_key(&4));
}

#[tokio::test]
async fn nobody_there_is_failure_after_failure() {
    let stage = Stage::new(&spec(3, 100.0), &[nobody()], PATIENT, None);
    let stats =
        stage.run_until(|live| live.counts().total() >= 9 && by_process(&stage.events()).len() >= 3).await;
    assert!(stats.counts.fail > 0 && stats.counts.fail == stats.counts.total(), "{stats:?}");
    assert_eq!(by_process(&stage.events()).len(), 3);
}

#[tokio::test]
async fn no_more_than_so_many_in_flight_at_a_node() {
    let (now, most) = (Arc::new(AtomicUsize::new(0)), Arc::new(AtomicUsize::new(0)));
    let seen = Arc::clone(&most);
    let busy = server(move |_, mut stream| {
        while request(&mut stream).is_some() {
            most.fetch_max(now.fetch_add(1, Ordering::SeqCst) + 1, Ordering::SeqCst);
            std::thread::sleep(Duration::from_millis(5));
            now.fetch_sub(1, Ordering::SeqCst);
            stream.write_all(&http(200, OK)).unwrap();
        }
    });
    let stage = Stage::new(&spec(8, 0.0), &[busy], PATIENT, Some(2));
    let stats = stage.run_until(|live| live.counts().ok >= 100 && seen.load(Ordering::SeqCst) >= 2).await;
    assert!(stats.counts.ok > 8, "{stats:?}");
    assert_eq!(seen.load(Ordering::SeqCst), 2);
}

#[tokio::test]
async fn a_load_can_be_stopped() {
    let stage = Stage::new(&spec(3, 50.0), &three(), PATIENT, None);
    let stats = stage.perform(1).await;
    assert!(
        stats.counts.ok > 0 && stats.counts.total() + stats.skipped_slots < 50 * PATIENT.as_secs(),
        "{stats:?}"
    );
    assert_eq!(stage.events().len() as u64, 2 * stats.counts.total());
}

#[tokio::test]
async fn a_full_disk_ends_the_load() {
    let recorder = Recorder::create("/dev/full").unwrap();
    let nodes = [("A".to_owned(), answering(http(200, OK)))];
    let targets = Targets::new(lab2(), Arc::clone(&recorder), &nodes, PATIENT, None);
    let (_stop, stopped) = watch::channel(false);
    let plan = Arc::new(Plan::new(&spec(2, 0.0), 42, 1));
    let stats = load::run(plan, targets, Instant::now(), stopped).await;
    assert!(recorder.is_full() && stats.counts.total() <= 4, "{stats:?}");
}

#[tokio::test]
async fn what_was_not_understood_is_counted_and_shown() {
    let stage = Stage::new(&spec(2, 100.0), &[answering(http(200, "<html>hi"))], PATIENT, None);
    let stats = stage
        .run_until(|_| ["read", "write"].iter().all(|f| stage.events().iter().any(|event| event["f"] == *f)))
        .await;
    let node = &stats.nodes[0];
    assert_eq!((node.node.as_str(), node.not_understood), ("A", stats.counts.total()));
    let samples: BTreeSet<_> = node.samples.iter().map(|sample| (&*sample.f, &*sample.raw)).collect();
    assert_eq!(samples, BTreeSet::from([("read", "<html>hi"), ("write", "<html>hi")]));
}

/// A node with only `/get`: k1 and k3 exist, k2 does not; k4 returns 500 if `ill`.
fn by_key(ill: bool) -> (SocketAddr, Arc<Mutex<Vec<String>>>) {
    let asked = Arc::new(Mutex::new(Vec::new()));
    let log = Arc::clone(&asked);
    let address = server(move |_, mut stream| {
        while let Some(request) = request(&mut stream) {
            let path = request.split(' ').nth(1).unwrap().to_owned();
            let answer = match path.as_str() {
                "/get?key=k1" | "/get?key=k3" => http(200, OK),
                "/get?key=k4" if ill => http(500, "ill"),
                _ => http(404, "not found"),
            };
            log.lock().unwrap().push(path);
            stream.write_all(&answer).unwrap();
        }
    });
    (address, asked)
}

#[tokio::test]
async fn a_node_without_snapshots_is_read_key_by_key() {
    let keys: Vec<Arc<str>> = ["k1", "k2", "k3", "k4"].map(Arc::from).into();
    for ill in [false, true] {
        let (address, asked) = by_key(ill);
        let stage = Stage::new(&spec(2, 0.0), &[nobody(), address], PATIENT, Some(1));
        let mut prober = Prober::new(&stage.targets, 2, 1).unwrap();
        assert_eq!(prober.ready().await, Ok(()));
        let answer = prober.snapshot(&keys).await;
        assert_eq!(answer.outcome, Outcome::Ok);
        let asked = asked.lock().unwrap().clone();
        assert_eq!(asked, ["/status", "/status", "/get?key=k1", "/get?key=k2", "/get?key=k3", "/get?key=k4"]);
        let events = stage.events();
        assert_eq!(events.len(), 2, "one operation: {events:?}");
        assert_eq!((&events[0]["f"], &events[0]["type"]), (&json!("snapshot"), &json!("invoke")));
        assert_eq!(
            (&events[1]["process"], &events[1]["type"], &events[1]["node"]),
            (&json!(3), &json!("ok"), &json!("B"))
        );
        let held = json!({"value": 17, "version": {"ts": 9, "origin": "B"}});
        assert_eq!(events[1]["value"], json!({"k1": held, "k3": held}));
    }
}

#[tokio::test]
async fn a_protocol_without_snapshots_reads_key_by_key_at_once() {
    let text = "[read]\npath = '/get?key={{ key }}'\nvalue = '/value'\n[[read.answer]]\nstatus = 404\noutcome = 'miss'\n";
    let protocol = Arc::new(Protocol::parse(text, Path::new("bare.toml"), "bare").unwrap());
    let (address, asked) = by_key(false);
    let stage = Stage::speaking(protocol, &spec(1, 0.0), &[address], PATIENT, None);
    let answer =
        Prober::new(&stage.targets, 1, 0).unwrap().snapshot(&[Arc::from("k1"), Arc::from("k2")]).await;
    assert_eq!(answer.snapshot.unwrap().keys().map(|key| &**key).collect::<Vec<_>>(), ["k1"]);
    assert_eq!(*asked.lock().unwrap(), ["/get?key=k1", "/get?key=k2"]);
}

#[tokio::test]
async fn a_client_without_a_rate_backs_off_while_its_connections_are_refused() {
    let stage = Stage::new(&spec(1, 0.0), &[nobody()], PATIENT, None);
    stage.perform(8).await;
    let times: Vec<u64> = stage.events().iter().map(|event| event["time"].as_u64().unwrap()).collect();
    // From each completion to the next invocation.
    let pauses_us = times[1..].as_chunks::<2>().0.iter().map(|pair| (pair[1] - pair[0]) / 1000);
    for (pause_us, least_ms) in pauses_us.zip([1, 2, 4, 8, 10, 10, 10]) {
        assert!(pause_us >= least_ms * 1000, "{times:?}");
    }
}

#[tokio::test]
async fn a_snapshot_of_many_keys_has_more_time() {
    let silent = server(|_, mut stream| while request(&mut stream).is_some() {});
    let stage = Stage::new(&spec(1, 0.0), &[silent], HASTY, None);
    let mut prober = Prober::new(&stage.targets, 1, 0).unwrap();
    for (keys, timeout) in [(9_999, " within 300ms"), (10_000, " within 600ms")] {
        let error = prober.snapshot(&vec![Arc::from("k"); keys]).await.error.unwrap();
        assert!(error.ends_with(timeout), "{error}");
    }
}

#[tokio::test]
async fn a_refused_key_does_not_hide_the_others() {
    let text = "[read]\npath = '/get?key={{ key }}'\nvalue = '/value'\n";
    let protocol = Arc::new(Protocol::parse(text, Path::new("bare.toml"), "bare").unwrap());
    let stage = Stage::speaking(protocol, &spec(1, 0.0), &[by_key(true).0], PATIENT, None);
    let mut prober = Prober::new(&stage.targets, 1, 0).unwrap();
    let answer = prober.snapshot(&["k1", "k2", "k3"].map(Arc::from)).await;
    assert_eq!(answer.parsed_fields().unwrap(), json!({"/refused": {"k2": "status 404: not found"}}));
    assert_eq!(answer.snapshot.unwrap().keys().map(|key| &**key).collect::<Vec<_>>(), ["k1", "k3"]);
    // Nor does a key whose read fails.
    let ill = prober.snapshot(&["k1", "k4"].map(Arc::from)).await;
    assert_eq!(ill.parsed_fields().unwrap(), json!({"/refused": {"k4": "status 500: ill"}}));
    assert_eq!(ill.snapshot.unwrap().keys().map(|key| &**key).collect::<Vec<_>>(), ["k1"]);
    let all = prober.snapshot(&[Arc::from("k4")]).await;
    assert_eq!((all.error.as_deref(), all.raw), (Some("reading k4: status 500: ill"), None));
}

#[tokio::test]
async fn a_state_with_other_names_for_the_keys_is_not_used() {
    let address = server(|_, mut stream| {
        while let Some(request) = request(&mut stream) {
            let is_read = request.starts_with("GET /get?key=k1 ");
            stream.write_all(&http(200, if is_read { OK } else { r#"{"store":{"/kv/k1":17}}"# })).unwrap();
        }
    });
    let stage = Stage::new(&spec(1, 0.0), &[address], PATIENT, None);
    let answer = Prober::new(&stage.targets, 1, 0).unwrap().snapshot(&[Arc::from("k1")]).await;
    assert_eq!(answer.snapshot.unwrap().keys().map(|key| &**key).collect::<Vec<_>>(), ["k1"]);
}

#[tokio::test]
async fn a_snapshot_is_one_request_where_there_is_one() {
    let body = r#"{"node":"A","store":{"k1":{"value":17,"ts":9,"origin":"B"}}}"#;
    let stage = Stage::new(&spec(1, 0.0), &[answering(http(200, body)), nobody()], PATIENT, None);
    let answer = Prober::new(&stage.targets, 1, 0).unwrap().snapshot(&[]).await;
    assert_eq!(answer.snapshot.unwrap().len(), 1);
    let refused = Prober::new(&stage.targets, 1, 1).unwrap().snapshot(&[Arc::from("k1")]).await;
    assert_eq!(refused.outcome, Outcome::Fail);
    assert!(Prober::new(&stage.targets, 1, 2).is_none());
    assert_eq!(stage.events().len(), 4);
}

#[tokio::test]
async fn who_leads_is_asked_while_others_wait_for_their_answers() {
    let stuck = Arc::new(AtomicUsize::new(0));
    let reads = Arc::clone(&stuck);
    let address = server(move |_, mut stream| {
        while let Some(text) = request(&mut stream) {
            if text.starts_with("GET /status") {
                stream.write_all(&http(200, r#"{"role":"follower"}"#)).unwrap();
            } else {
                reads.fetch_add(1, Ordering::SeqCst);
            }
        }
    });
    let text =
        "[read]\npath = '/get?key={{ key }}'\nvalue = '/value'\n[status]\npath = '/status'\nrole = '/role'\n";
    let protocol = Arc::new(Protocol::parse(text, Path::new("role.toml"), "role").unwrap());
    let spec = LoadSpec { mix: vec![("read".into(), 1)], ..spec(2, 0.0) };
    let stage = Stage::speaking(protocol, &spec, &[address], PATIENT, Some(2));
    let ask = async {
        while stuck.load(Ordering::SeqCst) < 2 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        let mut prober = Prober::of_status(&stage.targets, 2, 0).unwrap();
        assert_eq!(prober.status().await.outcome, Outcome::Ok);
    };
    tokio::select! {
        _ = stage.run() => panic!("the reads were over first"),
        () = ask => {}
    }
}
