//! Reading the histories of other tools.

use std::path::Path;
use std::time::Duration;

use checks::Verdict;
use checks::budget::Budget;
use checks::linearizability::{self, judge};
use checks::models::{Initial, Model};
use histories::history::Outcome;
use histories::history::Value;
use histories::history::calls::{Calls, OPEN};
use histories::history::import::{self, Format, Options};
use histories::seed::Rng;

use crate::tiers::{Size, in_both_tiers};

fn read(text: &str) -> Result<Calls, String> {
    import::read_from(text.as_bytes(), Path::new("h"), Options::default()).map_err(|error| error.to_string())
}

fn told(calls: &Calls) -> Vec<String> {
    calls.calls.iter().map(|call| format!("{}-{} {}", call.invoke, call.ret, calls.describe(call))).collect()
}

#[test]
fn every_format_reads_the_same() {
    let edn = "; a comment\n[{:process 0, :type :invoke, :f :write, :value 3, :time 5}\n\
        {:process :nemesis :type :info :f :kill :value nil}\n\
        #jepsen.history.Op{:process 1 :type :invoke :f :cas :value [3 4] :error #{:a \"b\"}},\n\
        {:process 0 #_ {:x 1} :type :ok :f :write :value 3 :time 7}\n\
        {:process 1, :type :fail, :f :cas :value [3 4] :at #inst \"2020-01-01\"} #_ {:process 7}\n\
        {:process 2 :type :invoke :f :read :value nil}{:process 2 :type :ok :f :read :value 3}\n\
        {:process 3 :type :invoke :f :read}]";
    let one_after_another = edn.replacen('[', "", 1).replace("}]", "}");
    let json = r#"[{"process":0,"type":"invoke","f":"write","value":3},
        {"process":"nemesis","type":"info","f":"kill","value":null},
        {"process":1,"type":"invoke","f":"cas","value":[3,4]},{"process":0,"type":"ok","f":"write","value":3},
        {"process":1,"type":"fail","f":"cas","value":[3,4]},
        {"process":2,"type":"invoke","f":"read","value":null,"extra":{"a":[1,{"b":"\u00e9\n"}]}},
        {"process":2,"type":"ok","f":"read","value":3},{"process":3,"type":"invoke","f":"read"}]"#;
    let lines =
        json.trim_start_matches('[').trim_end_matches(']').replace("},", "}\n").replace("}}\n", "}},");
    let lines = lines.replace("}]}},", "}]}}\n");
    let log = "12:00 INFO [worker] jepsen.util: 0 :invoke :write 3\nINFO  jepsen.util - :nemesis :info :kill nil\n\
        other things\n\
        INFO  jepsen.util - 1\t:invoke\t:cas\t[3 4]\nINFO jepsen.util - 0 :ok :write 3\n\
        INFO jepsen.util - 1 :fail :cas [3 4]\n\
        INFO jepsen.util - 2 :invoke :read nil\nINFO jepsen.util - 2 :ok :read 3\n\
        INFO jepsen.util - 3 :invoke :read nil";
    let expected = [
        "0-3 p0 write 3".to_owned(),
        "2-4 p1 cas [3,4] (failed)".into(),
        "5-6 p2 read 3".into(),
        format!("7-{OPEN} p3 read nil (outcome unknown)"),
    ];
    for (text, format) in [
        (edn, Format::JepsenEdn),
        (&one_after_another, Format::JepsenEdn),
        (json, Format::JepsenJson),
        (&lines, Format::Jsonl),
        (log, Format::PorcupineLog),
    ] {
        assert_eq!(Format::sniff(text.as_bytes()), Some(format));
        assert_eq!(told(&read(text).unwrap()), expected, "{format}");
    }
}

#[test]
fn keys_are_split_off() {
    let keyed =
        "{:process 0 :type :invoke :f :read :value [:x nil]} {:process 0 :type :ok :f :read :value [:x 4]}
        {:process 0 :type :invoke :f :cas :value [\"y\" [1 2]]}";
    let keyed = read(keyed).unwrap();
    assert_eq!(keyed.keys, [Value::Nil, Value::Text("x".into()), Value::Text("y".into())]);
    let second = format!("2-{OPEN} p0 cas [1,2] (outcome unknown) of \"y\"");
    assert_eq!(told(&keyed), ["0-1 p0 read 4 of \"x\"", &second]);
    let plain = "{:process 0 :type :invoke :f :cas :value [1 2]} {:process 0 :type :ok :f :cas :value [1 2]}";
    assert_eq!(read(plain).unwrap().keys, [Value::Nil]);
    let kv = read("{:process 0, :type :invoke, :f :append, :key \"7\", :value \"x\"}").unwrap();
    assert_eq!(kv.keys[1], Value::Text("7".into()));
    let mixed =
        "{:process 0 :type :invoke :f :read :value [:x nil]}\n{:process 1 :type :invoke :f :read :value nil}";
    assert_eq!(
        read(mixed).unwrap_err(),
        "h:2: this history is inconsistent: a value [key value] was expected, as on line 1"
    );
}

#[test]
fn broken_rules_are_named() {
    let event = |process: &u32, kind: &&str, time: &u64| {
        format!("{{:process {process} :type :{kind} :f :read :value nil :time {time}}}\n")
    };
    let case = |events: &[(u32, &str, u64)]| {
        let text: String = events.iter().map(|(process, kind, time)| event(process, kind, time)).collect();
        read(&text).unwrap_err()
    };
    assert_eq!(
        case(&[(0, "invoke", 1), (1, "ok", 2)]),
        "h:2: this history is inconsistent: process 1 completes an operation it never invoked"
    );
    assert_eq!(
        case(&[(0, "invoke", 1), (0, "invoke", 2)]),
        "h:2: this history is inconsistent: process 0 invokes while its operation of line 1 is still open"
    );
    assert_eq!(
        case(&[(0, "invoke", 5), (0, "ok", 2)]),
        "h:2: this history is inconsistent: \
         time runs backwards: process 0 completes at 2 what it invoked at 5 on line 1"
    );
    let indices =
        "{:process 0 :type :invoke :f :read :index 4}\n{:process 1 :type :invoke :f :read :index 4}";
    assert_eq!(
        read(indices).unwrap_err(),
        "h:2: this history is inconsistent: index 4 comes after index 4: indices must increase"
    );
    let other = read("{:process 0 :type :invoke :f :read}\n{:process 0 :type :ok :f :write}");
    assert_eq!(
        other.unwrap_err(),
        "h:2: this history is inconsistent: process 0 completes a write but had invoked a read on line 1"
    );
    let another =
        read("{:process 0 :type :invoke :f :write :value 3}\n{:process 0 :type :ok :f :write :value 4}");
    assert_eq!(
        another.unwrap_err(),
        "h:2: this history is inconsistent: process 0 completes its write of 3 with 4, invoked on line 1: \
         a completion has the value again, or nil"
    );
    for answered in ["3", "nil"] {
        let text = format!(
            "{{:process 0 :type :invoke :f :write :value 3}}\n{{:process 0 :type :ok :f :write :value {answered}}}"
        );
        assert!(read(&text).is_ok(), "{answered}");
    }
    // Across processes it is no error, and a note says so.
    let text = event(&0, &"invoke", &9) + &event(&1, &"invoke", &3);
    assert!(read(&text).unwrap().notes[0].contains(
        "time 3 is before 9 of line 1: process 1's invoke of read comes after process 0's invoke of read;"
    ));
}

#[test]
fn malformed_input_says_where_and_what() {
    for (text, expected) in [
        (
            "{:process 0 :type :invok :f :read}",
            "h:1: expected a :type of :invoke, :ok, :fail or :info, found `invok`",
        ),
        (
            "{:process 0\n :type :ok",
            "h:2: expected a keyword such as `:process`, or `}`, found the end of the file",
        ),
        ("[{:process -4 :type :ok :f :read}", "h:1: expected a process number from 0, or a name, found -4"),
        (
            "[{:process 0 :type :invoke :f :read}\n)",
            "h:2: expected an event, `{:process 0, :type :invoke, …}`, found `)`",
        ),
        ("{:process 0 :f :read}", "h:1: expected a field :type in this event"),
        ("{:process 0 :value 12x}", "h:1: expected a number, found `12x`"),
        ("{:process 0 :value \"abc}", "h:1: expected `\"` to close this string"),
        ("{\"process\":0,\"type\":\"ok\" \"f\"}\n", "h:1: expected `,` or `}` after a field, found `\"`"),
        (
            "[{\"process\":0,\"type\":\"invoke\",\"f\":\"read\"}",
            "h:1: expected `,` or `]` after an event, found the end of the file",
        ),
        (
            "{\"process\":0,\"type\":\"invoke\",\"f\":\"read\",\"value\":[1,}\n",
            "h:1: expected a value, found `}`",
        ),
        (
            "{\"process\":0,\"type\":\"invoke\",\"f\":\"read\",\"value\":tru}\n",
            "h:1: expected a value, found `tru`",
        ),
        (
            "jepsen.util - x :ok :read nil",
            "h:1: this history is inconsistent: process \"x\" completes an operation it never invoked",
        ),
        (
            "jepsen.util - 1 :oh :read nil",
            "h:1: expected a type of :invoke, :ok, :fail or :info, found `:oh`",
        ),
    ] {
        assert_eq!(read(text).unwrap_err(), expected, "{text}");
    }
    assert!(read("hello").unwrap_err().starts_with("h: the format is not recognised"));
    let deep = format!("{{:process 0 :value {}", "[".repeat(100_000));
    assert_eq!(read(&deep).unwrap_err(), "h:1: values are nested deeper than 64");
    let error = "jepsen-json5".parse::<Format>().unwrap_err();
    assert!(error.ends_with("did you mean `jepsen-json`?"), "{error}");
}

#[test]
fn a_byte_order_mark_changes_nothing() {
    let edn = "{:process 0 :type :invoke :f :write :value 3}";
    let json = r#"{"process":0,"type":"invoke","f":"write","value":3}"#;
    for text in [edn, json, "jepsen.util - 0 :invoke :write 3"] {
        assert_eq!(
            read(&format!("\u{feff}{text}")).map(|calls| told(&calls)),
            read(text).map(|calls| told(&calls))
        );
    }
    let ours = r#"{"index":0,"time":0,"process":"nemesis","type":"info","f":"run","value":{"nodes":["A"]}}"#;
    let with_mark = format!("\u{feff}{ours}\n");
    assert_eq!(import::sniff(with_mark.as_bytes(), Path::new("h")).unwrap(), (Some(Format::Jsonl), true));
    let history = histories::history::reader::read_from(with_mark.as_bytes(), Path::new("h")).unwrap();
    assert_eq!(history.contract.nodes, ["A"]);
    let utf16: Vec<u8> = format!("\u{feff}{edn}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let calls = import::read_from(&utf16[..], Path::new("h"), Options::default()).unwrap();
    assert_eq!(told(&calls), told(&read(edn).unwrap()));
}

#[test]
fn a_torn_last_line_is_absent() {
    let text =
        "{\"process\":0,\"type\":\"invoke\",\"f\":\"read\",\"key\":\"k\"}\n{\"process\":0,\"type\":\"o";
    let calls = read(text).unwrap();
    assert_eq!(calls.calls.len(), 1);
    assert_eq!(calls.calls[0].outcome, Outcome::Info);
    assert_eq!(calls.notes, ["line 2 is incomplete and was ignored"]);
}

#[test]
fn reading_does_not_depend_on_where_the_window_ends() {
    struct Drip<'a>(&'a [u8]);
    impl std::io::Read for Drip<'_> {
        fn read(&mut self, into: &mut [u8]) -> std::io::Result<usize> {
            let count = self.0.len().min(1);
            into[..count].copy_from_slice(&self.0[..count]);
            self.0 = &self.0[count..];
            Ok(count)
        }
    }
    let mut text = String::new();
    for process in 0..3000 {
        text += &format!(
            "{{:process {process} :type :invoke #_ 4 :f :write #_[1] :value [\"k\\u00e9\" {process}]}}\n"
        );
    }
    let whole = told(&read(&text).unwrap());
    assert!(text.len() > 2 * 64 * 1024);
    let mut shifted = text.clone();
    for _ in 0..12 {
        shifted.insert(0, ' ');
        assert_eq!(told(&read(&shifted).unwrap()), whole);
    }
    let dripped = import::read_from(Drip(text.as_bytes()), Path::new("h"), Options::default()).unwrap();
    assert_eq!(told(&dripped), whole);
}

/// A key-value store with many clients and few keys, as students' Raft labs are tested: each operation takes effect at one moment.
/// With `stale`, one get is answered from before an append that had been acknowledged.
fn key_value(seed: u64, stale: bool) -> Calls {
    const CLIENTS: u64 = 50;
    let mut rng = Rng::new(seed, "key-value");
    // When each begins, takes effect and ends; who, which key, and what.
    let mut ops: Vec<([u64; 3], u64, u64, u64)> = Vec::new();
    for client in 0..CLIENTS {
        let mut now = rng.below(50);
        for _ in 0..40 {
            let (effect, end) = (now + 1 + rng.below(400), now + 402 + rng.below(400));
            ops.push(([now, effect, end], client, rng.below(10), rng.below(8)));
            now = end + 1 + rng.below(20);
        }
    }
    ops.sort_by_key(|(times, ..)| times[1]);
    let mut strings = vec![(String::new(), String::new(), u64::MAX); 10];
    let mut events = Vec::new();
    let mut to_break = stale;
    for (at, ([began, _, ended], client, key, what)) in ops.iter().enumerate() {
        let (now, before, appended) = &mut strings[*key as usize];
        let text = format!("x {client} {at} y");
        let (f, input, output) = match what {
            0 => {
                (*now, *appended) = (text.clone(), u64::MAX);
                ("put", format!("{text:?}"), format!("{text:?}"))
            }
            1..4 => {
                (*before, *appended) = (now.clone(), *ended);
                now.push_str(&text);
                ("append", format!("{text:?}"), format!("{text:?}"))
            }
            _ if to_break && at > 1000 && *appended < *began => {
                to_break = false;
                ("get", "nil".to_owned(), format!("{before:?}"))
            }
            _ => ("get", "nil".to_owned(), format!("{now:?}")),
        };
        for (when, kind, value) in [(began, "invoke", input), (ended, "ok", output)] {
            let event =
                format!("{{:process {client} :type :{kind} :f :{f} :key \"{key}\" :value {value}}}\n");
            events.push((*when, at, event));
        }
    }
    assert!(!to_break);
    events.sort();
    read(&events.into_iter().map(|(_, _, event)| event).collect::<String>()).unwrap()
}

/// Some twenty appends are open at once, in any order that nobody saw; and one stale read decides, whichever key it is of.
fn many_clients_of_few_keys_are_judged_at_once(size: Size) {
    for seed in 0..size.pick(1, 8) {
        for (stale, verdict) in [(false, Verdict::Valid), (true, Verdict::Invalid)] {
            let calls = key_value(seed, stale);
            let mut options = linearizability::Options::new(Model::KvAppend, Initial::Default);
            options.proof_time = Duration::from_secs(300);
            options.budget = Budget::new(options.proof_time, 1 << 30);
            let judgement = judge(&calls, &options).unwrap();
            assert_eq!(judgement.verdict, verdict, "seed {seed}: {:?}", judgement.reason);
            assert!(judgement.steps < 100_000, "seed {seed}: {} configurations", judgement.steps);
            if let Some(failure) = judgement.failure {
                assert!(failure.minimal && failure.proof.len() <= 6, "seed {seed}: {failure:?}");
            }
        }
    }
}

in_both_tiers!(many_clients_of_few_keys_are_judged_at_once);
