//! What Jepsen, Maelstrom, Elle and Clojure's printer write, and where they put it.

use std::path::Path;

use histories::history::calls::Calls;
use histories::history::import::{self, Options};

use crate::cli::said;
use crate::foreign::{check, checked, edn};

fn read(text: &str) -> Result<Calls, String> {
    import::read_from(text.as_bytes(), Path::new("h"), Options::default()).map_err(|error| error.to_string())
}

fn described(text: &str) -> Vec<String> {
    let calls = read(text).unwrap_or_else(|error| panic!("{error}\n{text}"));
    calls.calls.iter().map(|call| calls.describe(call)).collect()
}

fn stale() -> String {
    edn(&[(0, "write", "1", "1"), (0, "write", "2", "2"), (1, "read", "nil", "1")])
}

#[test]
fn whatever_clojure_prints_may_stand_in_an_error_or_a_fault() {
    for printed in [
        r#"#object[java.net.Socket 0x5e2b8a1c "Socket[addr=n1/10.0.0.1]"]"#,
        r#"#object["[B" 0x1f "[B@1f"]"#,
        r#"#error {:cause "no" :via [{:type java.io.IOException :at [a.b$c__12 invoke "b.clj" -1]}]}"#,
        "#<Socket Socket[addr=n1 -> n2, open <yes>}>",
        "#:db{:error :unavailable, :other/code 14}",
        r#"#"\d+\"[a-z]\\""#,
        "#'jepsen.core/run!",
        "#=(java.util.ArrayList. [1])",
        "{:reason :no leader}",
        "[1 2 ... #]",
        "[550e8400-e29b-41d4 10.0.0.1 ##-Inf 1/3 \\formfeed \\] : ::a]",
        r#"{["n1" "n2"] #{"n3"}, {:a 1} #uuid "550e8400"}"#,
    ] {
        let text = format!(
            "{{:value {printed}, :f {printed}, :type :info, :process :nemesis}}\n\
             {{:process 0, :type :invoke, :f :write, :value 1, :node {printed}}}\n\
             {{:process 0, :type :fail, :f :write, :value {printed}, :error {printed}}}\n"
        );
        assert_eq!(described(&text), ["p0 write 1 (failed)"], "{printed}");
        let lines = format!(
            ":nemesis\t:info\t{printed}\t{printed}\n0\t:invoke\t:write\t1\n0\t:fail\t:write\t1\t{printed}\n"
        );
        assert_eq!(described(&lines), ["p0 write 1 (failed)"], "{printed}");
    }
}

#[test]
fn a_value_is_read_exactly_or_refused() {
    let written = |value: &str| format!("{{:process 0 :type :invoke :f :write :value {value}}}");
    for (value, same) in [
        ("0x1F", "31"),
        ("-0x10", "-16"),
        ("2r101", "5"),
        ("0xffffffffffffffffN", "18446744073709551615"),
        ("#:a{:b 1, :c/d 2}", "{:a/b 1, :c/d 2}"),
    ] {
        assert_eq!(described(&written(value)), described(&written(same)));
    }
    for (value, why) in [
        (r#"#object["[B" 0x1f "[B@1f"]"#, "a Java object"),
        ("#<byte[] [B@1f>", "a Java object"),
        ("[1 2 ...]", "cut short"),
        ("{:a}", "expected a value after a map's last key"),
    ] {
        for text in [written(value), format!("0\t:invoke\t:write\t{value}\n")] {
            assert!(read(&text).unwrap_err().contains(why), "{text}");
        }
    }
}

#[test]
fn a_log_is_read_between_its_other_lines() {
    let preamble = "INFO [2026-01-05 10:00:00,000] main - jepsen.cli Test options:\n".to_owned()
        + &" :level :info\n".repeat(10_000)
        + "INFO [2026-01-05 10:00:00,000] jepsen test runner - jepsen.core Running test:\n";
    let op = |text: &str| format!("INFO [2026-01-05 10:00:01,000] jepsen worker 0 - jepsen.util {text}\n");
    let log = preamble.clone()
        + &op("Waiting for the database")
        + &op("0\t:invoke\t:write\t1")
        + "\tat jepsen.util$real_pmap.invoke(util.clj:70)\n"
        + &op("0\t:ok\t:write\t1")
        + "Not linearizable. Linearizable prefix was:\n0\t:invoke\t:write\t1\n";
    assert_eq!(described(&log), ["p0 write 1"]);
    assert_eq!(
        read(&log).unwrap().notes,
        ["10006 lines are not events and were skipped, beginning with line 1"]
    );
    let torn = log.clone() + op("0\t:invoke\t:cas\t[1").trim_end();
    assert!(read(&torn).unwrap().notes[0].ends_with("is incomplete and was ignored"));
    assert!(read(&log.repeat(2)).unwrap_err().contains("a second test begins here"));
    assert!(read(&preamble).unwrap_err().contains("this log has no operations"));
    assert!(read("0 :invoke :write two words\n").unwrap_err().contains("expected one value"));
}

#[test]
fn every_event_is_an_operation_or_counted() {
    let text = r#"{:process :a :type :invoke :f :write :value 1} {:process 0 :type :invoke :f :read}
        {:process :clock-nemesis :type :invoke :f :bump} {:process :nemesis :type :info}
        {:process :monitor :type :info :f :tick} {:process :a :type :info :f :write :value 1}
        {:process 140737353971520 :type :invoke :f :write :value 2} {:process 0 :type :ok :value 2}"#;
    assert_eq!(
        described(text),
        ["p1 write 1 (outcome unknown)", "p0 read 2", "p2 write 2 (outcome unknown)"]
    );
    assert_eq!(
        read(text).unwrap().notes,
        [
            "clients are numbered as they appear: p1 is \"a\", p2 is 140737353971520",
            "2 events of the nemesis are not operations",
            "1 info event of a named process completes no operation and was skipped",
        ]
    );
}

#[test]
fn only_a_transaction_needs_no_function() {
    let text = "{:process 0 :type :invoke :value [[:append :x 1]]} {:process 0 :type :ok :f nil :value [[:append :x 1]]}";
    assert_eq!(described(text), [r#"p0 txn [["append","x",1]]"#]);
    assert_eq!(
        read("{:process 0 :type :invoke :value 1}").unwrap_err(),
        "h:1: expected a field :f in this event"
    );
}

#[test]
fn an_object_holds_one_history() {
    let list = r#"[{"process":0,"type":"invoke","f":"read"}]"#;
    assert_eq!(
        described(&format!(r#"{{"type":"test","nodes":[{{"a":1}}],"log":{list},"valid":true}}"#)).len(),
        1
    );
    assert!(read(&format!(r#"{{"one":{list},"two":{list}}}"#)).unwrap_err().contains("a second list"));
    let cut = format!(r#"{{"history":{}"#, list.trim_end_matches(']'));
    assert!(read(&cut).unwrap_err().contains("found the end of the file"));
}

#[test]
fn a_folder_stands_for_its_history() {
    let store = tempfile::tempdir().unwrap();
    let (run, path) = (store.path().join("latest"), store.path().to_str().unwrap());
    std::fs::create_dir(&run).unwrap();
    let empty = check(&[path]);
    assert!(empty.code == 2 && empty.err.contains("this folder has no history"), "{}", empty.err);
    std::fs::write(run.join("jepsen.log"), "INFO jepsen.util - 0 :invoke :read nil\n").unwrap();
    assert_eq!(check(&[path]).code, 3);
    std::fs::write(run.join("history.edn"), stale()).unwrap();
    assert_eq!([check(&[path]).code, check(&[run.to_str().unwrap()]).code], [1, 1]);
    assert_eq!(said("convert", &[path, "--to", "jsonl"]).out.lines().count(), 6);
}

#[test]
fn options_stand_before_or_after_the_file() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("h.edn");
    std::fs::write(&file, stale()).unwrap();
    let file = file.to_str().unwrap();
    assert_eq!(check(&["--check", "sequential", file]).code, 0);
    assert_eq!(check(&["--check", "sequential", "linearizability", file, "--json"]).code, 1);
    assert_eq!(check(&[file, "--check", "sequential", file, "--json"]).out.lines().count(), 2);
    for (args, error) in [
        (&["--check", "sequential"][..], "no history is named"),
        (&["--check", "sequentail", file], "did you mean \"sequential\""),
        (&["--check", "sequential", "absent.edn"], "absent.edn: cannot be read"),
        (&["--check", file], "there is no check"),
    ] {
        let said = check(args);
        assert!(said.code == 2 && said.err.contains(error), "{args:?}: {}", said.err);
    }
}

#[test]
fn a_broadcast_must_arrive_by_the_final_reads() {
    let history = |first: &str, second: &str| {
        edn(&[(0, "broadcast", "7", "7"), (1, "read", "nil", "[]")])
            + &format!(
                "{{:process 0 :type :invoke :f :read :final? true}} {{:process 1 :type :invoke :f :read :final? true}}
                 {{:process 0 :type :ok :f :read :value {first}}} {{:process 1 :type :ok :f :read :value {second}}}"
            )
    };
    assert_eq!(checked(&history("[7]", "[7 7]"), &[]).code, 0);
    assert_eq!(checked(&history("[7]", "[7]"), &["--check", "linearizability", "--model", "set"]).code, 1);
    assert_eq!(checked(&history("[7]", "[7 8]"), &[]).code, 1);
    for (first, second) in [("[]", "[7]"), ("[7]", "[]")] {
        let said = checked(&history(first, second), &[]);
        assert!(
            said.code == 1 && said.out.contains("broadcast of 7 was acknowledged, yet a final read"),
            "{}",
            said.out
        );
    }
}

#[test]
fn a_store_of_strings_may_delete() {
    let history = |last: &str| {
        edn(&[(0, "append", "\"a\"", "\"a\""), (0, "delete", "nil", "nil"), (1, "get", "nil", last)])
            .replace(":value", ":key \"k\" :value")
    };
    assert_eq!(["nil", "\"\"", "\"a\""].map(|last| checked(&history(last), &[]).code), [0, 0, 1]);
}
