//! What each kind of load demands of a workload.

use std::path::Path;

use clients::load::SingleRequest;
use workload::{Overrides, Workload};

fn load(name: &str, sets: &[&str]) -> Result<Workload, String> {
    let path = crate::root().join(format!("workloads/quorum/{name}.toml"));
    let overrides =
        Overrides { sets: sets.iter().map(|set| (*set).to_owned()).collect(), ..Overrides::default() };
    Workload::load(&path, &overrides).map_err(|errors| errors.to_string())
}

#[test]
fn what_a_load_cannot_do_is_refused() {
    for (name, set, expected) in [
        ("cas", "checks.lww=reported", "`checks.lww` cannot judge `cas`, which is in `load.mix`"),
        ("cas", "checks.queue=required", "is for loads of kind \"queue\""),
        ("counter", "checks.set=required", "is for loads of kind \"set\""),
        ("bank", "load.rotate=1s", "`load.rotate` asks for new keys"),
        ("bank", "load.once=0.1", "`load.once` asks for new keys"),
        ("bank", "load.mix={ transfer = 1, open = 1 }", "has `open`, which is performed once"),
        ("counter", "load.value-size=1KiB", "which writes no values"),
        ("queue", "load.zipf=-1", "load.zipf"),
        ("queue", "load.style=append", "`load.style` applies only to transactions"),
        ("txn", "load.style=list", "expected append or register"),
        ("txn", "load.once=0.1", "`load.once` does not apply to transactions"),
        ("txn", "checks.linearizability=required", "is for loads of kind"),
        (
            "txn",
            r#"request=[{ at = "1s", node = "leader", f = "txn", value = '[["w", "x", "apple"]]' }]"#,
            "expected `append` as a step, not `w`",
        ),
        (
            "txn",
            r#"request=[{ at = "1s", node = "n1", f = "txn", value = '[["append", "x", "a"], ["append", "x", "a"]]' }]"#,
            "was written before",
        ),
    ] {
        let errors = load(name, &[set]).unwrap_err();
        assert!(errors.contains(expected), "{set}: {errors}");
    }
    assert!(load("cas", &["checks.lww=reported", "load.mix.cas=0"]).is_ok());
}

#[test]
fn the_size_of_messages_leaves_values_as_they_are() {
    let sized = load("cas", &["load.size=1KiB"]).unwrap();
    assert_eq!((sized.load.size, sized.warnings.len()), (0, 1));
    assert_eq!(load("cas", &["load.value-size=1KiB"]).unwrap().load.size, 1024);
}

#[test]
fn the_keys_of_transactions_last_for_as_many_turns_at_any_rate() {
    let rotate_ms = |set| load("txn", &[set]).unwrap().load.rotate.unwrap().as_millis();
    let sets = ["load.rate=200", "load.rate=20", "load.keys=8", "load.rate=0", "load.rotate=3s"];
    assert_eq!(sets.map(rotate_ms), [320, 3200, 640, 10, 3000]);
}

#[test]
fn operations_that_are_performed_whatever_the_mix_have_its_route() {
    let lock = load("lock", &["load.mix={ acquire = 1 }"]).unwrap().load;
    assert_eq!(lock.mix, [("acquire".to_owned(), 1), ("release".to_owned(), 0)]);
    assert_eq!(lock.route("release").name(), "leader");
}

#[test]
fn single_requests_have_the_input_of_their_operation() {
    for (name, f, text, expected) in [
        ("cas", "cas", r#"[null, "apple"]"#, r#"[null,"apple"]"#),
        ("cas", "cas", r#"["apple"]"#, "expected a `value` in JSON: [EXPECTED, NEW]"),
        ("cas", "cas", r#"["apple", null]"#, "expected a value to write, not null"),
        ("cas", "cas", "[null, 100017]", "is of the form that the load writes"),
        ("queue", "enqueue", "v100017.xx", "is of the form that the load writes"),
        ("counter", "add", "3", "3"),
        ("counter", "add", "-3", "expected a `value` from 1 to 1000000"),
        ("lock", "release", "", "nothing"),
        ("bank", "transfer", r#"{"from": 0, "to": 1, "amount": 5}"#, r#"{"amount":5,"from":0,"to":1}"#),
        ("bank", "transfer", "apple", r#"{"from": …, "to": …, "amount": …}"#),
        (
            "txn",
            "txn",
            r#"[["append", "x", "apple"], ["r", "y", null]]"#,
            r#"[["append","x","apple"],["r","y",null]]"#,
        ),
        ("txn", "txn", r#"[["append", "x", 100017]]"#, "is of the form that the load writes"),
        ("txn", "txn", r#"[["w", "x", null]]"#, "expected a value to write, not null"),
        ("txn", "txn", r#"[["r", "x", "apple"]]"#, "expected null as the value of a read"),
        ("txn", "txn", r#"[["r", "17", null]]"#, "that begin with a letter"),
        ("txn", "txn", "[]", "expected 1 to 100 steps"),
        ("txn", "txn", "apple", r#"["r", KEY, null]"#),
    ] {
        let protocol = clients::client::Protocol::load(&format!("quorum-{name}"), Path::new(".")).unwrap();
        let request = SingleRequest::new(&protocol, f, "k1", text);
        let said = request.map_or_else(|why| why.to_string(), |request| request.value.to_string());
        assert!(said.contains(expected), "{f} {text}: {said}");
    }
}
