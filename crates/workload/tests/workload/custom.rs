//! Loads of kind `custom`: what a workload may declare, and how a protocol file has to fit it.

use std::sync::Arc;

use clients::load::Plan;
use workload::{Overrides, PlainWorkload, Workload};

const WORKLOAD: &str = r#"
seed = 7
cluster = { nodes = ["A"], command = "true {{ port }}" }
client = { command = "true" }
load = { kind = "custom", mix = { reserve = 3, cancel = 1 } }
checks = { served = "required" }
"#;

/// `protocol`: the file's text, in place of the client program.
fn load(text: &str, protocol: Option<&str>, sets: &[&str]) -> Result<Workload, String> {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("seats.toml");
    let client =
        if protocol.is_some() { r#"{ protocol = "./own.toml" }"# } else { r#"{ command = "true" }"# };
    std::fs::write(&path, text.replace(r#"{ command = "true" }"#, client)).unwrap();
    std::fs::write(folder.path().join("own.toml"), protocol.unwrap_or_default()).unwrap();
    let overrides =
        Overrides { sets: sets.iter().map(|set| (*set).to_owned()).collect(), ..Overrides::default() };
    Workload::load(&path, &overrides).map_err(|errors| errors.to_string())
}

/// The set-up, the first operations of a client, and the end.
fn operations(workload: &Workload) -> Vec<String> {
    let plan = Arc::new(Plan::new(&workload.load, workload.seed, 1));
    let mut stream = plan.stream(0);
    let planned = (0..500).map(|_| stream.next_planned()).map(|it| (it.op, it.key, it.value));
    let [setup, end] = [plan.setup(), plan.final_ops(&plan.keys_until(workload.load.duration))]
        .map(|all| all.into_iter().map(|it| (it.op, it.key, it.input)));
    setup.chain(planned).chain(end).map(|(op, key, input)| format!("{} {key} {input}", op.name)).collect()
}

#[test]
fn a_mix_is_enough_and_its_keys_stay() {
    let all = operations(&load(WORKLOAD, None, &[]).unwrap());
    let words = |place| histories::sorted(all.iter().map(|op| op.split(' ').nth(place).unwrap()));
    assert_eq!((words(0), words(1).len(), words(2).len()), (vec!["cancel", "reserve"], 8, 500));
}

#[test]
fn an_input_may_name_further_keys() {
    let sets = ["load.keys=2", "load.mix.reserve=0", r#"load.operations.cancel.input=["key", "key"]"#];
    let all = histories::sorted(operations(&load(WORKLOAD, None, &sets).unwrap()));
    assert_eq!((all.len(), &*all[1]), (8, r#"cancel k1 ["k1","k2"]"#));
}

#[test]
fn a_workload_that_is_written_back_has_the_same_operations() {
    let sets = [
        r#"load.setup=["create", "reserve"]"#,
        r#"load.final=["list"]"#,
        "load.keys=2",
        r#"request=[{ at = "1s", node = "A", f = "cancel", key = "k1", value = '"17"' }]"#,
        r#"load.operations.create={ key = false, input = { constant = { z = 1.5, a = [true, "17"] } } }"#,
        "load.operations.list.read-only=true",
        r#"load.operations.cancel.input={ z = { between = [-9, 9] }, a = [{ one-of = [1, { b = 2 }] }, { input-of = "reserve" }] }"#,
    ];
    let workload = load(WORKLOAD, None, &sets).unwrap();
    let all = operations(&workload);
    assert_eq!(
        all[..3],
        [r#"create  {"a":[true,"17"],"z":1.5}"#, "reserve k1 1999999998", "reserve k2 1999999997"]
    );
    assert_eq!(all[503..], ["list k1 nothing", "list k2 nothing"]);
    for text in [workload.resolved.clone(), PlainWorkload::of(&workload).to_string()] {
        let again = load(&text, None, &[]).unwrap();
        assert_eq!(
            (&operations(&again), &again.requests[0].request),
            (&all, &workload.requests[0].request),
            "{text}"
        );
    }
}

#[test]
fn mistakes_in_a_declaration_are_named() {
    let input = |text: &str| format!("load.operations.cancel.input={text}");
    for (sets, expected) in [
        (
            vec!["load.mix.status=1".to_owned()],
            "`status` is an operation of the harness, which asks who leads",
        ),
        (vec![r#"load.final=["subscribe"]"#.into()], "`subscribe` is an operation of the harness"),
        (vec![r#"load.setup=["two words"]"#.into()], "\"two words\" cannot be the name of an operation"),
        (vec!["load.operations.cancle.key=false".into()], "did you mean `cancel`?"),
        (vec!["load.operations.cancel.readonly=true".into()], "did you mean `read-only`?"),
        (vec![input("{ betwen = [1, 9] }")], "`load.operations.cancel.input.betwen.0` is an integer"),
        (vec![input("{ between = [9, 1] }")], "expected two integers, the smaller first"),
        (vec![input("{ one-of = [] }")], "expected a list of at least one value"),
        (vec![input(r#"{ constant = 1, id = "unique" }"#)], "has other keys beside `constant`"),
        (vec![input("{ constant = nan }")], "cannot be sent as JSON"),
        (vec![input(r#"{ output-of = "reserv" }"#)], "did you mean `reserve`?"),
        (vec![input(r#"[{ input-of = "cancel" }]"#)], "whose input has an `input-of` itself"),
        (vec![input(r#"{ input-of = "reserve" }"#), r#"load.setup=["cancel"]"#.into()], "of `load.setup`"),
        (vec![r#"load.setup=["open"]"#.into(), "load.rotate=1s".into()], "`load.rotate` asks for new keys"),
        (vec!["checks.linearizability=required".into()], "but [load] has kind \"custom\""),
        (
            vec!["load.kind=set".into(), r#"load.final=["read"]"#.into()],
            "applies only to loads of kind \"custom\"",
        ),
    ] {
        let errors = load(WORKLOAD, None, &Vec::from_iter(sets.iter().map(String::as_str))).unwrap_err();
        assert!(errors.contains(expected), "{sets:?}: {errors}");
    }
}

#[test]
fn a_protocol_file_sends_all_that_the_history_records() {
    let file = |cancel: &str| {
        format!(
            "kind = 'custom'\nreserve.path = '/{{{{ key }}}}/{{{{ value }}}}'\nother.path = '/'\ncancel.path = '{cancel}'"
        )
    };
    let table = r#"load.operations.cancel.input={ row = "unique", seat = "unique" }"#;
    for (cancel, set, expected) in [
        ("/{{ key }}/{{ value }}", table, ""),
        ("/{{ key }}/{{ value.row }}/{{ value.seat }}", table, ""),
        ("/", "load.operations.cancel={ key = false, read-only = true }", ""),
        ("/{{ value }}", table, "`[cancel]` does not send the key"),
        ("/{{ key }}", table, "`[cancel]` does not send the input"),
        ("/{{ key }}/{{ value.row }}", table, "does not send `value.seat`"),
        ("/{{ key }}/{{ value.rwo }}", table, "sends `value.rwo`, which its input lacks"),
        ("/{{ key }}/{{ value }}", "load.operations.cancel.key=false", "`[cancel]` sends a key"),
        ("/{{ key }}/{{ value }}", "load.mix.look=1", "does not define: `look`"),
    ] {
        let errors = load(WORKLOAD, Some(&file(cancel)), &[set]).err().unwrap_or_default();
        assert!(errors.contains(expected) && errors.is_empty() == expected.is_empty(), "{cancel}: {errors}");
    }
    let errors = load(WORKLOAD, Some("reserve.path = '/'"), &[]).unwrap_err();
    assert!(errors.contains("expected kind = \"custom\""), "{errors}");
}
