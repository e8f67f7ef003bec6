use std::path::Path;

use serde_json::{Value as Json, json};

use super::*;
use crate::Verdict;
use histories::history::calls::Calls;
use histories::history::{History, reader};

/// Two writes of `k1`, of which the second times out, a read of it, a probe, and a write of `k2` that never returns.
const HISTORY: &str = r#"
{"index":0,"time":10,"type":"invoke","process":0,"f":"write","key":"k1","value":1,"node":"A"}
{"index":1,"time":20,"type":"ok","process":0,"f":"write","key":"k1","value":1,"node":"A"}
{"index":2,"time":30,"type":"invoke","process":0,"f":"write","key":"k1","value":2,"node":"B"}
{"index":3,"time":40,"type":"invoke","process":1,"f":"read","key":"k1","node":"A"}
{"index":4,"time":50,"type":"ok","process":1,"f":"read","key":"k1","value":1,"node":"A"}
{"index":5,"time":60,"type":"info","process":0,"f":"write","key":"k1","value":2,"node":"B","error":"timed out"}
{"index":6,"time":70,"type":"invoke","process":9,"f":"status","node":"A"}
{"index":7,"time":80,"type":"invoke","process":1,"f":"write","key":"k2","value":3,"node":"A"}
"#;

fn record() -> History {
    reader::read_from(HISTORY.trim_start().as_bytes(), Path::new("history.jsonl")).unwrap()
}

fn lines(subject: Subject) -> Vec<Json> {
    let mut text = Vec::new();
    subject.write_lines(&Default::default(), &mut text).unwrap();
    String::from_utf8(text).unwrap().lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

fn judged(printed: &str) -> Result<CheckResult, String> {
    let record = record();
    let run = Run::new(&record);
    Answer::parse(printed.as_bytes(), Subject::Run(&run)).map(|answer| answer.into_result(Subject::Run(&run)))
}

#[test]
fn a_line_pairs_an_invocation_with_its_completion_and_an_unknown_outcome_has_no_end() {
    let record = record();
    let of_run = lines(Subject::Run(&Run::new(&record)));
    let members = |lines: &[Json], names: &[&str]| -> Json {
        lines.iter().map(|line| names.iter().map(|name| line[name].clone()).collect::<Json>()).collect()
    };
    let common = ["index", "process", "f", "key", "input", "type"];
    assert_eq!(
        members(&of_run, &common),
        json!([
            [0, 0, "write", "k1", 1, "ok"],
            [2, 0, "write", "k1", 2, "info"],
            [3, 1, "read", "k1", null, "ok"],
            [7, 1, "write", "k2", 3, "info"]
        ])
    );
    assert_eq!(
        members(&of_run[1..3], &["node", "output", "invoked_ns", "returned_ns", "error"]),
        json!([["B", null, 30, null, "timed out"], ["A", 1, 40, 50, null]])
    );
    let foreign = lines(Subject::Operations(&Calls::from_history(&record).unwrap()));
    assert_eq!(members(&foreign, &common), members(&of_run, &common));
    assert_eq!(
        members(&foreign[1..3], &["output", "invoked_ns", "returned_ns"]),
        json!([[null, 2, null], [1, 3, 4]])
    );
}

#[test]
fn valid_needs_something_judged_and_a_violation_counts_whatever_else_is_said() {
    let found = r#"[{"kind":"k","ops":[0],"story":""}]"#;
    for (judged_count, violations, more, verdict) in [
        (3, "[]", "", Verdict::Valid),
        (3, "[]", r#","unknown":null"#, Verdict::Valid),
        (3, "null", r#","unknown":"""#, Verdict::Valid),
        (3, r#"[{"kind":"k","ops":null,"story":""}]"#, "", Verdict::Invalid),
        (0, "[]", "", Verdict::Unknown),
        (3, "[]", r#","unknown":"no final read""#, Verdict::Unknown),
        (0, found, r#","unknown":"no final read""#, Verdict::Invalid),
    ] {
        let printed =
            format!("\u{feff}{{\"judged\":{judged_count},\r\n\"violations\":{violations}{more}}}\r\n");
        assert_eq!(judged(&printed).unwrap().verdict, verdict, "{printed}");
    }
}

#[test]
fn a_violation_gets_the_key_and_the_nodes_of_its_operations_and_a_frequent_kind_hides_no_other() {
    let mut violations = vec![json!({"kind": "often", "ops": [3, 2, 3], "story": "One."}); 500];
    violations.push(json!({"kind": "rare", "ops": [0, 7], "story": "Two."}));
    let result = judged(&json!({"judged": 4, "violations": violations}).to_string()).unwrap();
    let [often, rare] = &result.violations[..] else { panic!("{result:?}") };
    assert_eq!(
        (often.key.as_deref(), &often.nodes[..], &often.ops[..]),
        (Some("k1"), &["A".into(), "B".into()][..], &[2, 3][..])
    );
    assert_eq!((rare.kind, &rare.key, result.violations_total), ("rare", &None, 501));
    assert_eq!(headline("seats", &result, "often"), "The check seats found 500 violations");
}

#[test]
fn each_mistake_in_an_answer_is_named() {
    let with = |found: &str| format!(r#"{{"judged":1,"violations":[{found}]}}"#);
    let kinds: Vec<String> =
        (0..51).map(|kind| format!(r#"{{"kind":"k{kind}","ops":[],"story":""}}"#)).collect();
    for (printed, told) in [
        (" \n".to_owned(), "printed nothing"),
        ("reading…\n{}".to_owned(), "printed `reading……`"),
        ("[1,[],null]".to_owned(), "printed `[1,[],null]`"),
        (r#"{"judged":1}"#.to_owned(), "missing field `violations`"),
        (r#"{"judged":1,"violations":[],"violation":[1]}"#.to_owned(), "unknown field `violation`"),
        (r#"{"judged":-1,"violations":[]}"#.to_owned(), "integer `-1`"),
        (with("").repeat(2), "trailing characters"),
        (with(r#""sold twice""#), "expected an object with `kind`"),
        (with(r#"{"kind":"../x","ops":[0],"story":""}"#), "reported the kind `../x`"),
        // The index of a completion, and that of a probe.
        (with(r#"{"kind":"k","ops":[1],"story":""}"#), "named the operation 1 "),
        (with(r#"{"kind":"k","ops":[6],"story":""}"#), "named the operation 6 "),
        (with(&kinds.join(",")), "reported 51 kinds"),
    ] {
        let mistake = judged(&printed).unwrap_err();
        assert!(mistake.contains(told), "{mistake}");
    }
}

#[test]
fn a_checker_that_passes_everything_is_not_believed_if_nothing_succeeded() {
    let mut record = record();
    record.ops.retain(|op| !op.is_ok());
    let (run, calls) = (Run::new(&record), Calls::from_history(&record).unwrap());
    let result =
        |subject| Answer::parse(br#"{"judged":9,"violations":[]}"#, subject).unwrap().into_result(subject);
    assert_eq!(confirmed(&run, &Checker::default(), result(Subject::Run(&run))).verdict, Verdict::Unknown);
    assert_eq!(result(Subject::Operations(&calls)).verdict, Verdict::Unknown);
}
