//! `harness check` on histories from other tools.

use std::path::Path;

use checks::ladder::LEVELS;
use serde_json::Value as Json;

pub use crate::build::foreign::edn;
use crate::cli::{Said, said};

pub fn check(args: &[&str]) -> Said {
    said("check", args)
}

/// Runs `harness check FILE args…` on this text.
pub fn checked(text: &str, args: &[&str]) -> Said {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("history");
    std::fs::write(&file, text).unwrap();
    let file = file.to_str().unwrap().to_owned();
    let args: Vec<&str> = std::iter::once(file.as_str()).chain(args.iter().copied()).collect();
    check(&args)
}

fn stale() -> String {
    edn(&[
        (0, "write", "17", "17"),
        (1, "write", "18", "18"),
        (2, "read", "nil", "18"),
        (3, "read", "nil", "17"),
    ])
}

#[test]
fn the_result_fits_one_line() {
    let said = checked(&stale(), &[]);
    assert_eq!(said.code, 1, "{}{}", said.out, said.err);
    assert!(
        said.out.contains(": 4 operations (jepsen-edn)\nmodel: register, inferred from the operations"),
        "{}",
        said.out
    );
    let row = said.out.lines().find(|line| line.contains("│ linearizability ")).unwrap();
    assert!(row.contains("┆ invalid ┆ 1 key, 4 operations, 2 reads"), "{}", said.out);
    assert!(said.out.contains("p3 read 17 after"), "{}", said.out);
    let picture: Vec<&str> =
        said.out.lines().filter(|line| line.contains("├─") || line.contains('✗')).collect();
    assert!(picture.iter().any(|line| line.ends_with("├─ read 17 ─┤")), "{}", said.out);
    assert!(
        picture.iter().any(|line| line.trim_start().starts_with("= ") && line.ends_with("✗ 18")),
        "{}",
        said.out
    );
    assert!(said.out.ends_with("\nverdict: invalid\n"), "{}", said.out);
    assert!(!said.out.contains('\x1b'), "no control codes without a terminal");
    assert!(said.out.lines().skip(1).all(|line| line.chars().count() <= 80), "{}", said.out);

    let said = checked(&edn(&[(0, "write", "17", "17"), (1, "read", "nil", "17")]), &[]);
    assert_eq!(said.code, 0, "{}{}", said.out, said.err);
    assert!(said.out.contains("The strongest level that holds: linearizability."), "{}", said.out);
}

#[test]
fn json_has_the_members_of_a_recorded_run() {
    for args in [&["--json"][..], &["--json", "--check", "linearizability", "--ladder"]] {
        let said = checked(&stale(), args);
        assert_eq!(said.code, 1, "{}{}", said.out, said.err);
        assert_eq!(said.out.lines().count(), 1);
        let report: Json = serde_json::from_str(&said.out).unwrap();
        assert_eq!((&report["verdict"], &report["exit_code"]), (&Json::from("invalid"), &Json::from(1)));
        assert_eq!(
            (&report["model"], &report["format"]),
            (&Json::from("register"), &Json::from("jepsen-edn"))
        );
        assert_eq!(report["ladder"][0]["name"], "linearizability");
        assert_eq!(report["ladder"][0]["verdict"], "invalid");
        let found = if args.len() > 1 { &report["checks"][0] } else { &report["ladder"][0]["check"] };
        for field in ["name", "mode", "verdict", "reason", "evidence", "violations_total", "excused", "stats"]
        {
            assert!(found.get(field).is_some(), "{field}: {found}");
        }
        let violation = &found["violations"][0];
        for field in ["kind", "nodes", "story", "cause", "ops", "faults"] {
            assert!(violation.get(field).is_some(), "{field}: {violation}");
        }
        let ops: Vec<u64> = serde_json::from_value(violation["ops"].clone()).unwrap();
        assert!(ops.ends_with(&[6]) && ops.iter().all(|op| [0, 2, 4, 6].contains(op)), "{ops:?}");
        assert_eq!(violation["minimal"], true);
    }
}

#[test]
fn the_model_and_its_initial_state_can_be_chosen() {
    let zero = edn(&[(0, "read", "nil", "0"), (0, "cas", "[0 4]", "[0 4]"), (1, "read", "nil", "4")]);
    let said = checked(&zero, &[]);
    assert_eq!(said.code, 1, "nobody wrote 0");
    assert!(said.out.contains("With --initial 0 it is linearizable."), "{}", said.out);
    let said = checked(&zero, &["--initial", "0"]);
    assert_eq!(said.code, 0, "{}{}", said.out, said.err);
    assert!(said.out.contains("model: cas-register, inferred from the operations"), "{}", said.out);
    assert!(said.out.contains("another;\n  initial value 0"), "{}", said.out);

    let nil = edn(&[(0, "write", "1", "1"), (1, "read", "nil", "nil")]);
    let said = checked(&nil, &["--check", "linearizability"]);
    assert_eq!(said.code, 3, "Knossos did not record this read, others found nothing");
    assert!(said.out.contains("--model register"), "{}", said.out);
    assert_eq!(checked(&nil, &[]).code, 3);
    assert_eq!(checked(&nil, &["--model", "cas-register"]).code, 3, "no read has a value");
    assert_eq!(
        checked(&(nil.clone() + &edn(&[(1, "read", "nil", "1")])), &["--model", "cas-register"]).code,
        0
    );
    let said = checked("", &[]);
    assert_eq!(said.code, 2, "{}", said.out);
    assert!(said.err.contains("the file is empty: expected a history"), "{}", said.err);
    let open = checked("{:process 0 :type :invoke :f :write :value 1}", &[]);
    assert_eq!(open.code, 3, "{}", open.out);
    let faults = checked("{:process :nemesis :type :info :f :kill :value nil}", &["--json"]);
    assert_eq!(faults.code, 3, "{}", faults.out);
    let strongest: Json = serde_json::from_str(&faults.out).unwrap();
    assert_eq!(strongest["strongest"], serde_json::json!([]));
    assert!(open.out.contains("no operation succeeded"), "{}", open.out);
    assert_eq!(checked(&nil, &["--check", "linearizability", "--model", "register"]).code, 1);

    // With a value that is written twice, transactions are judged as operations on one object.
    let txn = edn(&[
        (0, "txn", "[[:w :x 1]]", "[[:w :x 1]]"),
        (0, "txn", "[[:w :x 1]]", "[[:w :x 1]]"),
        (1, "txn", "[[:r :x nil] [:r :y nil]]", "[[:r :x 1] [:r :y 5]]"),
    ]);
    let said = checked(&txn, &[]);
    assert_eq!(said.code, 1);
    assert!(said.out.contains("With --initial y=5 it is linearizable."), "{}", said.out);
    assert!(said.out.contains("another;\n  initial values nil"), "{}", said.out);
    assert_eq!(checked(&txn, &["--initial", "x=0,y=5"]).code, 0);
    assert_eq!(checked(&txn, &["--initial", "5"]).code, 0);
    assert_eq!(checked(&txn, &["--initial", "0"]).code, 1);
}

#[test]
fn a_model_that_cannot_be_detected_must_be_given() {
    let said = checked(&edn(&[(0, "add", "1", "1"), (1, "read", "nil", "nil")]), &[]);
    assert_eq!(said.code, 2, "{}", said.out);
    assert!(said.err.contains("the model cannot be told from `add`, `read`: it may be set or counter; --model chooses one of register, "), "{}", said.err);
    let said = checked(&edn(&[(0, "generate", "nil", "1"), (0, "read", "nil", "1")]), &[]);
    assert!(said.code == 2 && said.err.contains("no model knows all of `generate`, `read`"), "{}", said.err);
    let said = checked(&stale(), &["--model", "queue"]);
    assert!(
        said.code == 2 && said.err.contains("the model `queue` knows enqueue and dequeue"),
        "{}",
        said.err
    );
    let said = checked(&stale(), &["--model", "regster"]);
    assert!(said.code == 2 && said.err.contains("did you mean `register`?"), "{}", said.err);
}

/// An element that is listed twice does not concern linearizability, nor does the order of ids.
#[test]
fn objects_are_checked_in_addition_to_the_ladder() {
    let set = |read: &str| edn(&[(0, "add", "1", "1"), (1, "read", "nil", read)]);
    let said = checked(&set("[1 1]"), &["--json"]);
    assert_eq!(said.code, 1, "{}{}", said.out, said.err);
    let report: Json = serde_json::from_str(&said.out).unwrap();
    assert_eq!(report["ladder"][0]["verdict"], "valid");
    assert_eq!(
        (&report["checks"][0]["name"], &report["checks"][0]["violations"][0]["kind"]),
        (&Json::from("set"), &Json::from("duplicated"))
    );
    let said = checked(&set("[1 1]"), &[]);
    assert!(said.out.contains("p1 read 1 twice in one answer"), "{}", said.out);
    assert!(said.out.ends_with("\nverdict: invalid\n"), "{}", said.out);
    assert_eq!(checked(&set("[1 1]"), &["--check", "linearizability"]).code, 0, "asked for the order alone");
    assert_eq!(checked(&set("[1]"), &[]).code, 0);
    // No read could have missed the element.
    let unread = edn(&[(1, "read", "nil", "[]"), (0, "add", "1", "1")]);
    assert_eq!(checked(&unread, &["--check", "set"]).code, 3);
    assert_eq!(checked(&unread, &["--model", "set"]).code, 3);

    let queue = edn(&[(0, "enqueue", "1", "1"), (1, "dequeue", "nil", "1"), (1, "dequeue", "nil", "1")]);
    let said = checked(&queue, &[]);
    assert!(said.code == 1 && said.out.contains("\nqueue: 1 violation"), "{}", said.out);
    let drained = edn(&[(0, "enqueue", "1", "1"), (1, "drain", "nil", "[1 1]")]);
    let said = checked(&drained, &[]);
    assert!(said.code == 1 && said.out.contains("\nqueue: 1 violation"), "{}{}", said.out, said.err);
    let counter = edn(&[(0, "add", "1", "1"), (1, "read", "nil", "2")]);
    let said = checked(&counter, &[]);
    assert!(said.code == 1 && said.out.contains("\ncounter: 1 violation"), "{}", said.out);

    let ids = |second: &str| edn(&[(0, "generate", "nil", "1"), (1, "generate", "nil", second)]);
    assert_eq!(checked(&ids("2"), &[]).code, 0);
    let said = checked(&ids("1"), &[]);
    assert!(said.code == 1 && said.out.contains("p0 was given the id 1, and so was p1"), "{}", said.out);
}

#[test]
fn banks_and_guarded_writes_get_their_checks() {
    let found = |text: &str, args: &[&str]| {
        let said = checked(text, &[args, &["--json"]].concat());
        let report: Json = serde_json::from_str(&said.out).unwrap_or_else(|_| panic!("{}", said.err));
        let check = &report["checks"][0];
        format!("{} {} {}", said.code, check["name"], check["violations"][0]["kind"]).replace('"', "")
    };
    let bank =
        edn(&[(0, "transfer", "{:from 0 :to 1 :amount 6}", "nil"), (1, "read", "nil", "{0 -1, 1 11}")]);
    assert_eq!(found(&bank, &[]), "1 bank negative-balance");
    assert_eq!(found(&bank, &["--check", "bank-total"]), "0 bank-total null");
    assert_eq!(found(&bank, &["--total-amount", "9"]), "1 bank wrong-total");
    assert_eq!(found(&bank, &["--initial", "0=5,1=5,2=0"]), "1 bank missing-account");
    let lock = |[first, second]: [&str; 2]| {
        let [old, new] = [first, second].map(|token| format!("{{:token {token} :value 1}}"));
        edn(&[
            (0, "acquire", "nil", first),
            (1, "acquire", "nil", second),
            (1, "write", &new, &new),
            (0, "write", &old, &old),
            (0, "release", first, first),
        ])
    };
    assert_eq!(found(&lock(["1", "2"]), &[]), "1 fencing stale-write");
    assert_eq!(found(&lock(["nil", "nil"]), &[]), "1 lock two-holders");
}

#[test]
fn a_check_that_needs_a_run_says_so() {
    let said = checked(&stale(), &["--check", "convergence"]);
    assert_eq!(said.code, 2, "{}", said.out);
    assert!(said.err.contains("history: `convergence` needs a history recorded by harness"), "{}", said.err);
    assert!(said.err.contains("checks of operations: linearizability"), "{}", said.err);
    let said = checked(&stale(), &["--durability", "disk"]);
    assert!(
        said.code == 2 && said.err.contains("--durability is for histories recorded by harness"),
        "{}",
        said.err
    );
}

#[test]
fn every_check_can_be_selected_by_name_without_a_panic() {
    // Sessions that read their writes and write after their reads, so that every guarantee has something to check.
    let register = edn(&[
        (0, "write", "1", "1"),
        (0, "read", "nil", "1"),
        (0, "write", "2", "2"),
        (1, "read", "nil", "2"),
        (1, "read", "nil", "2"),
        (1, "write", "3", "3"),
        (0, "read", "nil", "3"),
        (1, "read", "nil", "3"),
    ]);
    let keyed = edn(&[
        (0, "write", "[:x 1]", "[:x 1]"),
        (0, "write", "[:y 2]", "[:y 2]"),
        (1, "read", "[:y nil]", "[:y 2]"),
        (1, "read", "[:x nil]", "[:x 1]"),
    ]);
    let set = edn(&[(0, "add", "1", "1"), (1, "read", "nil", "[1]")]);
    let counter = edn(&[(0, "add", "1", "1"), (1, "read", "nil", "1")]);
    let queue = edn(&[(0, "enqueue", "1", "1"), (1, "dequeue", "nil", "1")]);
    let order = queue.clone() + &edn(&[(0, "enqueue", "2", "2"), (1, "dequeue", "nil", "2")]);
    let lock = edn(&[(0, "acquire", "nil", "1"), (1, "acquire", "nil", "2"), (0, "release", "1", "1")]);
    let bank = edn(&[(0, "read", "nil", "{0 5}")]);
    let ids = edn(&[(0, "generate", "nil", "1"), (1, "generate", "nil", "2")]);
    let txn = edn(&[(0, "txn", "[[:w :x 1]]", "[[:w :x 1]]"), (1, "txn", "[[:r :x nil]]", "[[:r :x 1]]")]);
    for check in checks::plain::PLAIN {
        let mut judged = 0;
        for text in
            [&register, &keyed, &set, &counter, &queue, &order, &lock, &bank, &ids, &txn, &String::new()]
        {
            let said = checked(text, &["--check", check.name]);
            assert!([0, 1, 2, 3].contains(&said.code), "{}: {} {}", check.name, said.code, said.err);
            assert!(!said.err.contains("panicked"), "{}: {}", check.name, said.err);
            judged += u32::from(said.code < 2);
        }
        assert!(judged > 0, "{} has judged none of them", check.name);
    }
}

#[test]
fn errors_in_a_file_have_the_line_and_the_expectation() {
    let dir = tempfile::tempdir().unwrap();
    let file = |name: &str, text: &str| {
        let path = dir.path().join(name);
        std::fs::write(&path, text).unwrap();
        path.to_str().unwrap().to_owned()
    };
    let torn = file("torn.edn", "[{:process 0 :type :invoke :f :read}\n{:process 0 :type :okay}]");
    let said = check(&[&torn]);
    assert_eq!(said.code, 2);
    assert!(
        said.err.contains("torn.edn:2: expected a :type of :invoke, :ok, :fail or :info, found `okay`"),
        "{}",
        said.err
    );
    let broken = file("broken.edn", "{:process 0 :type :ok :f :read :value 1}");
    let said = check(&[&broken]);
    assert!(said.code == 2 && said.err.contains("broken.edn:1: this history is inconsistent: process 0 completes an operation it never invoked"), "{}", said.err);
    let prose = file("prose.txt", "Dear diary, …");
    let said = check(&[&prose]);
    assert!(said.code == 2 && said.err.contains("prose.txt: the format is not recognised"), "{}", said.err);
    let said = check(&[&prose, "--format", "jepsen-edn"]);
    assert!(said.code == 2 && said.err.contains("prose.txt:1: expected an event"), "{}", said.err);
    assert_eq!(check(&[dir.path().join("absent").to_str().unwrap()]).code, 2);

    // Of several files the worst verdict counts, and the others are still checked.
    let (bad, good) = (
        file("bad.edn", &stale()),
        file("good.edn", &edn(&[(0, "write", "1", "1"), (0, "read", "nil", "1")])),
    );
    assert_eq!(check(&[&good, &bad]).code, 1);
    let said = check(&[&good, &broken, &bad, "--json"]);
    assert_eq!((said.code, said.out.lines().count()), (2, 2));
}

#[test]
fn the_search_respects_its_budget() {
    // Every order of 14 concurrent enqueues is possible, but none explains the last dequeue. One value repeats, so this takes a search.
    let mut text = String::new();
    for process in 0..14 {
        text +=
            &format!("{{:process {process} :type :invoke :f :enqueue :key \"k\" :value {}}}\n", process % 13);
    }
    for process in 0..14 {
        text += &format!("{{:process {process} :type :ok :f :enqueue :key \"k\" :value {}}}\n", process % 13);
    }
    text += "{:process 0 :type :invoke :f :dequeue :key \"k\" :value nil}\n";
    text += "{:process 0 :type :ok :f :dequeue :key \"k\" :value 99}\n";
    let reason = |args: &[&str]| {
        let args = [&["--json", "--check", "linearizability"], args].concat();
        let said = checked(&text, &args);
        assert_eq!(said.code, 3, "{}{}", said.out, said.err);
        let report: Json = serde_json::from_str(&said.out).unwrap();
        report["checks"][0]["reason"].as_str().unwrap().to_owned()
    };
    let time = reason(&["--budget", "20ms"]);
    assert!(time.starts_with("key \"k\": the time of 20ms was used up"), "{time}");
    let memory = reason(&["--memory", "1MiB"]);
    assert!(memory.starts_with("key \"k\": the memory of 1 MiB was used up"), "{memory}");
    let said = checked(&text, &["--budget", "soon"]);
    assert!(said.code == 2 && said.err.contains("expected a duration such as"), "{}", said.err);
}

/// Compares the examples in the documentation with the output.
#[test]
fn the_examples_in_the_documentation_are_up_to_date() {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/guides/checking-histories.md");
    let page = std::fs::read_to_string(page).unwrap();
    let sample = page.split("<!-- check:begin -->\n").nth(1).unwrap();
    let sample = sample.split("<!-- check:end -->").next().unwrap();
    let sample: String =
        sample.lines().map(|line| format!("{}\n", line.strip_prefix("    ").unwrap_or(line))).collect();
    let text = "{:process 0, :type :invoke, :f :write, :value 17}
        {:process 0, :type :ok, :f :write, :value 17}
        {:process 1, :type :invoke, :f :write, :value 18}
        {:process 2, :type :invoke, :f :read, :value nil}
        {:process 2, :type :ok, :f :read, :value 18}
        {:process 1, :type :ok, :f :write, :value 18}
        {:process 3, :type :invoke, :f :read, :value nil}
        {:process 3, :type :ok, :f :read, :value 17}";
    let printed = checked(text, &[]).out;
    // The test uses another file name.
    let printed = printed.split_once(": ").map(|(_, rest)| format!("history.edn: {rest}")).unwrap();
    // A build with fewer levels has a shorter ladder; the rest is the same.
    let whole = LEVELS.iter().all(|level| checks::plain::find(level.name).is_some());
    let part = |text: &str| match whole {
        true => text.to_owned(),
        false => text.split_once("\nlinearizability: ").unwrap().1.to_owned(),
    };
    assert_eq!(
        part(&sample),
        part(&printed),
        "put this into docs/guides/checking-histories.md between the markers, indented"
    );
}
