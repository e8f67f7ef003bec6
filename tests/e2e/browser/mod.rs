//! `report.html` in a real browser: it matches the history, stays fast at a million operations, and never executes
//! node output.

mod cdp;
mod diagrams;
mod lab;
mod lab_process;
mod reported;
mod screen;
mod serve;

use std::collections::BTreeMap;
use std::path::PathBuf;

use checks::generate::{GeneratorConfig, generate};
use checks::{Cause, CheckMode, CheckResult, Run, Verdict, Violation, find};
use histories::history::calls::OPEN;
use histories::history::{
    Contract, Delivery, Entry, Fault, History, Name, Number, Op, Outcome, Phase, Value, Version,
};
use histories::seed::Rng;
use reports::page::{self, Messages, NodeLog, RunFiles};
use reports::{Results, RunFacts};
use serde_json::{Map, Value as Json, json};

use cdp::Browser;

const NODES: [&str; 3] = ["A", "B", "C"];

/// A simulated run of three nodes: `count` operations over `seconds`, two faults, some outcomes unknown.
fn history(count: usize, seconds: u64, keys: u32) -> History {
    let calls =
        generate(&GeneratorConfig { keys, unknown_percent: 2, ..GeneratorConfig::register(count, 24, 7) });
    let last = calls.calls.iter().map(|call| u64::from(call.invoke)).max().unwrap_or(1);
    let ns = |position: u32| u64::from(position) * seconds * 1_000_000_000 / (last + 1);
    let names: Vec<Name> = NODES.map(Name::new).to_vec();
    let keys: Vec<Option<Name>> = calls
        .keys
        .iter()
        .map(|key| match key {
            Value::Text(text) => Some(Name::new(text)),
            _ => None,
        })
        .collect();
    let ops = calls.calls.iter().map(|call| {
        let node = call.process as usize % 3;
        let invoked_ns = ns(call.invoke);
        let (outcome, returned_ns) = match call.ret {
            OPEN => (Outcome::Info, Some(invoked_ns + 1_000_000_000)),
            // Occasional failures.
            ret if call.invoke % 97 == 0 => (Outcome::Fail, Some(ns(ret))),
            // Varying latencies.
            ret => (Outcome::Ok, Some(ns(ret) + u64::from(call.invoke % 13).pow(3) * 10_000)),
        };
        let version = Version { ts: Number::Int(i64::from(call.invoke) / 2), origin: names[node] };
        let mut op =
            Op::invoked(call.invoke.into(), invoked_ns, call.process.into(), calls.name(call).into());
        (op.key, op.node) = (keys[call.key as usize], Some(names[node]));
        op.value = calls.values.get(if call.input == histories::history::calls::ValueId::NIL {
            call.output
        } else {
            call.input
        });
        if let Some(returned_ns) = returned_ns {
            op.complete(call.ret.into(), returned_ns, outcome);
        }
        op.set_version((outcome == Outcome::Ok).then_some(version));
        op.details_mut().error = (outcome == Outcome::Info).then(|| "timeout after 1s".into());
        op
    });
    let second = seconds * 1_000_000_000 / 12;
    let fault = |id, label: &str, target: &[&str], from, to| Fault {
        id,
        f: "kill".into(),
        target: target.iter().map(|node| Name::new(node)).collect(),
        label: label.into(),
        began_ns: from * second,
        ended_ns: Some(to * second),
        took_effect: true,
        evidence: serde_json::from_value(json!({"exits": {"B": {"pid": 4012, "signal": 9}}})).unwrap(),
    };
    History {
        contract: Contract { nodes: NODES.map(str::to_owned).to_vec(), ..Contract::default() },
        ops: ops.collect(),
        faults: vec![fault(0, "kill B", &["B"], 3, 5), fault(1, "partition A | B C", &[], 7, 9)],
        phases: vec![(Phase::Setup, 0), (Phase::Main, second / 10), (Phase::Heal, 11 * second)],
        ..History::default()
    }
}

/// Results with the `measured` checks, and one synthetic violation from the operations at `proof`.
fn results(history: &History, measured: &[&str], proof: &[usize]) -> Results {
    let mut checks: Vec<(String, CheckMode, CheckResult)> = measured
        .iter()
        .map(|name| ((*name).to_owned(), CheckMode::Reported, find(name).unwrap().check(history)))
        .collect();
    if !proof.is_empty() {
        let found = Violation {
            premises: Vec::new(),
            changes: Vec::new(),
            site: None,
            kind: "stale-read",
            key: Some("k3".into()),
            nodes: vec!["B".into()],
            story: "process 4 read a value that had been overwritten.".into(),
            cause: Cause::when(true, || "B answered from a copy that was behind.".into()),
            ops: proof.iter().map(|at| history.ops[*at].index).collect(),
            faults: vec!["kill B 3.0–5.0 s".into()],
            diagram: None,
            details: None,
        };
        let result = CheckResult {
            verdict: Verdict::Invalid,
            reason: None,
            evidence: Map::new(),
            violations: vec![found],
            violations_total: 1,
            ..CheckResult::unknown("")
        };
        checks.push(("linearizability".into(), CheckMode::Required, result));
    }
    let facts = RunFacts {
        workload: "browser".into(),
        seed: 7,
        started: "2026-01-31T10:15:00Z".into(),
        rerun: "harness run workloads/outage.toml --seed 7".into(),
        ..RunFacts::default()
    };
    Results::build(&Run::new(history), checks, facts)
}

fn log(node: &str, lines: u32) -> NodeLog {
    let text = (0..lines)
        .map(|at| format!("{:>10.3} out  {node} says {at}\n", f64::from(at) * 12.0 / f64::from(lines)));
    NodeLog { node: node.into(), text: text.collect(), left_out: 0 }
}

/// Writes the page below `target/tmp`, beside its screenshots, for inspection.
fn write(name: &str, results: &Results, files: &RunFiles<'_>) -> PathBuf {
    let folder = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("browser");
    std::fs::create_dir_all(&folder).unwrap();
    let file = folder.join(format!("{name}.html"));
    std::fs::write(&file, page::render(results, files)).unwrap();
    file
}

#[track_caller]
fn no_complaints(browser: &mut Browser) {
    let complaints = browser.complaints();
    assert!(complaints.is_empty(), "{complaints:#?}");
}

#[track_caller]
fn nothing_sticks_out(browser: &mut Browser) {
    let widths = browser.eval("[document.documentElement.scrollWidth, document.documentElement.clientWidth]");
    assert_eq!(widths[0], widths[1], "the page scrolls sideways");
}

/// The selected operation's details, by name.
fn told(browser: &mut Browser) -> BTreeMap<String, String> {
    let pairs = browser.eval(
        "[...document.querySelectorAll('#told dt')].map((term) => [term.textContent, term.nextSibling.textContent])",
    );
    serde_json::from_value::<Vec<(String, String)>>(pairs).unwrap().into_iter().collect()
}

fn status(browser: &mut Browser) -> String {
    browser.eval("document.getElementById('status').textContent").as_str().unwrap().to_owned()
}

/// The page opens at its first violation.
fn show_all(browser: &mut Browser) {
    browser.draw_after(
        "for (const act of ['clear', 'whole']) document.querySelector(`[data-act=${act}]`).click()",
    );
}

#[test]
#[ignore = "slow tier: needs Chromium"]
fn the_page_shows_what_the_history_has() {
    let mut browser = Browser::start();
    let history = history(6_000, 12, 20);
    let results = results(&history, &["availability", "staleness", "read-your-writes"], &[2_000, 2_040]);
    let logs = NODES.map(|node| log(node, 900)).to_vec();
    // Messages from the node of the proof's first operation to its peers; one is lost.
    let op = &history.ops[2_000];
    let (sender, sent_ms) = (op.node.as_deref().unwrap(), op.invoked_ns as f64 / 1e6);
    let others =
        NODES.iter().filter(|node| **node != sender).zip([format!("{}", sent_ms + 0.3), String::new()]);
    let rows: String =
        others.map(|(to, received)| format!("{sender},{to},tcp,9,{sent_ms},{received}\n")).collect();
    let messages = Messages::read(rows.as_bytes(), &NODES).unwrap();
    let files = RunFiles {
        history: Some(&history),
        logs,
        workload: Some("name = \"browser\"\n".into()),
        messages,
        ..RunFiles::default()
    };
    let file = write("run", &results, &files);
    for (name, width, height, dark) in [
        ("1440", 1440, 900, false),
        ("390", 390, 844, false),
        ("1440-dark", 1440, 900, true),
        ("390-dark", 390, 844, true),
    ] {
        browser.open(&file, width, height, dark);
        browser.draw_after("0");
        assert_eq!(browser.eval("document.getElementById('still').offsetHeight"), 0, "the script has run");
        nothing_sticks_out(&mut browser);
        diagrams::can_be_read(&mut browser);
        // No canvas is blank.
        for canvas in ["timeline", "overview", "latency", "rate"] {
            let drawn = browser.eval(&format!(
                "(() => {{ const c = document.getElementById('{canvas}'); \
                 return c.getContext('2d').getImageData(0, 0, c.width, c.height).data.some((byte) => byte) }})()"
            ));
            assert_eq!(drawn, true, "{canvas}");
        }
        browser.screenshot(&file.with_file_name(format!("run-{name}.png")));
        no_complaints(&mut browser);
    }
    // Without JavaScript the page shows a notice and static images.
    browser.call("Emulation.setScriptExecutionDisabled", json!({"value": true}));
    browser.open(&file, 390, 844, false);
    nothing_sticks_out(&mut browser);
    let there = browser.eval("[document.getElementById('still').offsetHeight > 200, document.getElementById('explore').offsetHeight]");
    assert_eq!(there, json!([true, 0]));
    browser.screenshot(&file.with_file_name("run-no-script.png"));
    browser.call("Emulation.setScriptExecutionDisabled", json!({"value": false}));

    browser.open(&file, 1440, 900, false);
    show_all(&mut browser);
    assert!(status(&mut browser).starts_with("6,000 operations, 6,000 of them"), "{}", status(&mut browser));

    // Saved images are files that a browser can load.
    browser.eval(
        "window.saved = []; HTMLAnchorElement.prototype.click = function () { window.saved.push([this.download, this.href]); }",
    );
    browser.eval("document.querySelectorAll('.save button').forEach((button) => button.click())");
    let count = browser.eval("document.querySelectorAll('.save button').length").as_u64().unwrap();
    browser.eval(&format!(
        "new Promise((done) => {{ const look = () => (window.saved.length === {count} ? done() : setTimeout(look, 20)); look(); }})"
    ));
    let sizes = browser.eval(
        "Promise.all(window.saved.map(async ([name, url]) => { const image = new Image(); image.src = url; await image.decode(); \
         return [name.split('.').pop(), image.naturalWidth > 300 && image.naturalHeight > 60, url.length > 4000] }))",
    );
    let sizes = sizes.as_array().unwrap();
    assert!(
        sizes.len() > 5
            && sizes.iter().any(|size| size[0] == "png")
            && sizes.iter().any(|size| size[0] == "svg")
    );
    assert!(sizes.iter().all(|size| size[1] == true && size[2] == true), "{sizes:?}");
    no_complaints(&mut browser);

    // Keys: nearest, next, previous.
    browser.eval("document.getElementById('timeline').focus()");
    for _ in 0..3 {
        browser.press("n");
    }
    let op = &history.ops[2];
    let words = told(&mut browser);
    let said = |op: &Op| {
        let key = op.key.as_deref().unwrap();
        format!("#{}  {} {key} = {}", op.index, op.f, op.value)
    };
    assert_eq!(words["operation"], said(op), "{words:?}");
    assert!(
        words["process"].starts_with(&format!("p{} at {}", op.process, op.node.as_deref().unwrap())),
        "{words:?}"
    );
    let version = op.version().unwrap();
    assert_eq!(words["version"], format!("ts {} of {}", version.ts, version.origin));
    browser.press("p");
    assert_eq!(told(&mut browser)["operation"], said(&history.ops[1]));
    for _ in 0..5 {
        browser.press("+");
    }
    let close = status(&mut browser);
    assert!(!close.contains("6,000 of them"), "{close}");
    browser.press("Home");
    assert!(status(&mut browser).contains("6,000 of them"));

    // The filter's shortcut, and its count against the history.
    browser.press("/");
    assert_eq!(browser.eval("document.activeElement.name"), "key");
    for letter in ["k", "1", "1"] {
        browser.press(letter);
    }
    let of_key = history.ops.iter().filter(|op| op.key.as_deref() == Some("k11")).count();
    assert!(status(&mut browser).starts_with(&format!("{of_key} of 6,000")), "{}", status(&mut browser));
    let unknown =
        history.ops.iter().filter(|op| op.key.as_deref() == Some("k11") && op.outcome == Outcome::Info);
    let unknown: Vec<&Op> = unknown.collect();
    browser.eval("document.getElementById('filters').elements.outcome.value = '2'; document.getElementById('filters').dispatchEvent(new Event('input'))");
    browser.draw_after("0");
    assert!(
        status(&mut browser).starts_with(&format!("{} of 6,000", unknown.len())),
        "{}",
        status(&mut browser)
    );
    browser.eval("document.getElementById('timeline').focus()");
    browser.press("n");
    let words = told(&mut browser);
    assert!(
        words["outcome"].contains("outcome unknown") && words["outcome"].contains("timeout after 1s"),
        "{words:?}"
    );
    assert!(words["operation"].starts_with(&format!("#{} ", unknown[0].index)), "{words:?}");
    browser.press("Escape");
    assert!(status(&mut browser).starts_with("6,000 operations"));

    // Mouse: hover shows a tooltip, a click selects, a drag pans, the wheel zooms.
    browser.press("Home");
    for _ in 0..6 {
        browser.press("+");
    }
    browser.eval("document.getElementById('timeline').scrollIntoView({block: 'center'})");
    browser.draw_after("0");
    let before = status(&mut browser);
    let corner = browser.eval("(() => { const box = document.getElementById('timeline').getBoundingClientRect(); return [box.x, box.y] })()");
    let at = |x: f64, y: f64| (corner[0].as_f64().unwrap() + x, corner[1].as_f64().unwrap() + y);
    // The first row's first bar is below the fault labels.
    let place = (200..800).step_by(3).map(f64::from).find(|x| {
        browser.mouse("mouseMoved", at(*x, 30.0), 0);
        browser.eval("document.getElementById('tip').hidden") == false
    });
    let place = place.expect("some operation of the first row is drawn");
    let tip = browser.eval("document.getElementById('tip').textContent").as_str().unwrap().to_owned();
    browser.mouse("mousePressed", at(place, 30.0), 0);
    browser.mouse("mouseReleased", at(place, 30.0), 0);
    let words = told(&mut browser);
    assert!(tip.contains(&words["operation"]) && tip.contains(&words["when"]), "{tip}: {words:?}");
    assert_eq!(status(&mut browser), before, "a click moves nothing");
    browser.mouse("mousePressed", at(600.0, 100.0), 0);
    browser.mouse("mouseMoved", at(500.0, 100.0), 0);
    browser.mouse("mouseReleased", at(500.0, 100.0), 0);
    browser.draw_after("0");
    let dragged = status(&mut browser);
    assert_ne!(dragged, before);
    browser.mouse("mouseWheel", at(500.0, 100.0), -400);
    browser.draw_after("0");
    assert_ne!(status(&mut browser), dragged);
    // Hovering over a fault's label shows its description and evidence.
    browser.press("Escape");
    browser.press("Home");
    let width = browser.eval("document.getElementById('timeline').clientWidth").as_f64().unwrap();
    browser.mouse("mouseMoved", at(64.0 + (width - 74.0) * 4.0 / 13.1, 6.0), 0);
    let fault = browser.eval("document.getElementById('tip').textContent").as_str().unwrap().to_owned();
    assert!(fault.starts_with("kill B, 3.0 s to 5.0 s: ") && fault.contains("signal 9"), "{fault}");

    // A violation links to its operations, and scrolls the logs to that time.
    browser.eval("document.querySelector('.violation button').click()");
    browser.draw_after("0");
    let words = told(&mut browser);
    assert!(words["operation"].starts_with(&format!("#{} ", history.ops[2_040].index)), "{words:?}");
    assert!(words["proves"].contains("stale-read: k3") && words["under"] == "kill B", "{words:?}");
    let second = history.ops[2_040].invoked_ns as f64 / 1e9;
    let line = browser.eval(
        "(() => { const log = document.querySelector('pre.log'), mark = document.querySelector('.log .now'); \
         const height = log.scrollHeight / 900; \
         return [mark.hidden, Math.round((log.scrollTop + mark.offsetTop - log.offsetTop) / height)] })()",
    );
    assert_eq!(line[0], false, "the moment is marked in the log");
    let expected = (second * 900.0 / 12.0).floor();
    assert!((line[1].as_f64().unwrap() - expected).abs() <= 1.0, "line {} for {expected}", line[1]);
    browser.screenshot(&file.with_file_name("run-proof.png"));
    no_complaints(&mut browser);
}

#[test]
#[ignore = "slow tier: needs Chromium"]
fn a_million_operations_stay_usable() {
    let mut browser = Browser::start();
    const COUNT: usize = 1_000_000;
    let history = history(COUNT, 600, 500);
    let results = results(&history, &[], &[400_000, 400_100]);
    let file = write("million", &results, &RunFiles { history: Some(&history), ..RunFiles::default() });
    let bytes = std::fs::metadata(&file).unwrap().len();
    assert!(bytes < 20 * COUNT as u64 + 200_000, "{bytes} bytes");
    for (width, height) in [(1440, 900), (390, 844)] {
        let key = |key: &str| {
            format!(
                "document.getElementById('timeline').dispatchEvent(new KeyboardEvent('keydown', {{key: '{key}'}}))"
            )
        };
        let filter = |name: &str, value: &str| {
            format!(
                "const form = document.getElementById('filters'); form.elements.{name}.value = '{value}'; \
                 form.dispatchEvent(new Event('input'))"
            )
        };
        let steps = [
            ("zoom in", key("+")),
            ("move", key("ArrowRight")),
            ("zoom out", key("Home")),
            ("filter by outcome", filter("outcome", "2")),
            ("filter by key", filter("key", "k17")),
            ("all again", key("Escape")),
            ("rows by process", filter("rows", "process")),
            ("rows by key", filter("rows", "key")),
            ("rows by node", filter("rows", "node")),
        ];
        browser.open(&file, width, height, false);
        show_all(&mut browser);
        let said = status(&mut browser);
        assert!(said.starts_with("1,000,000 operations, 1,000,000 of them"), "{said}");
        for (name, statement) in &steps {
            browser.draw_after(statement);
            // What keeps it usable is that no operation has an element of its own.
            let elements = browser.eval("document.querySelectorAll('#explore *').length").as_u64().unwrap();
            assert!(elements < 1_000, "{elements} elements after {name} at {width} px");
        }
        // Nothing is truncated, up to the last operation.
        let of_key = history.ops.iter().filter(|op| op.key.as_deref() == Some("k17")).count();
        browser.draw_after(&filter("key", "k17"));
        let said = status(&mut browser).replace(',', "");
        assert!(said.starts_with(&format!("{of_key} of 1000000 ")), "{of_key}: {said}");
        browser.draw_after(&key("Escape"));
        browser.eval("document.getElementById('timeline').focus()");
        browser.draw_after(&format!("{}; {}", key("p"), key("n")));
        let last = history.ops.last().unwrap();
        assert!(
            told(&mut browser)["operation"].starts_with(&format!("#{} ", last.index)),
            "{:?}",
            told(&mut browser)
        );
        browser.draw_after(&key("Escape"));
        nothing_sticks_out(&mut browser);
        browser.screenshot(&file.with_file_name(format!("million-{width}.png")));
        no_complaints(&mut browser);
    }
}

/// The script decodes exactly the history, for any values, versions, nodes and times.
#[test]
#[ignore = "slow tier: needs Chromium"]
fn every_operation_survives_the_way_into_the_page() {
    let mut browser = Browser::start();
    let mut rng = Rng::new(11, "page");
    let mut history = history(2_000, 12, 20);
    let origin = |rng: &mut Rng| -> Name { ["A", "B", "other", ""][rng.below(4) as usize].into() };
    for op in &mut history.ops {
        op.value = match rng.below(8) {
            0 => Value::Nil,
            1 => Value::Bool(true),
            2 => Value::Text("a \"text\" – 😀".into()),
            3 => Value::Number(Number::Float(-0.125)),
            4 => Value::int([i64::MIN, i64::MAX, 1 << 49, -(1 << 48)][rng.below(4) as usize]),
            5 => Value::Json("[1,{\"a\":null}]".into()),
            _ => Value::int(rng.below(1 << 40) as i64 - (1 << 39)),
        };
        let ts = match rng.below(4) {
            0 => None,
            1 => Some(Number::Float(1_700_000_000.25)),
            2 => Some(Number::Int([i64::MIN, i64::MAX][rng.below(2) as usize])),
            _ => Some(Number::Int(rng.below(1 << 34) as i64 - (1 << 33))),
        };
        op.set_version(ts.map(|ts| Version { ts, origin: origin(&mut rng) }));
        op.node = [None, Some("A"), Some("C"), Some("not declared")][rng.below(4) as usize].map(Name::new);
        op.process = if rng.below(9) == 0 { 1 << 40 } else { op.process };
        op.details_mut().error = (rng.below(5) == 0).then(|| format!("error {}", rng.below(20)).into());
        op.key = op.key.filter(|_| rng.below(6) > 0);
        if rng.below(6) == 0 {
            op.complete(op.index, u64::MAX, op.outcome);
        }
    }
    let delivery = |at: u64| Delivery {
        index: 1_000_000 + at,
        time_ns: at * 40_000_000,
        node: NODES[at as usize % 3].into(),
        life: 0,
        subscriber: at.is_multiple_of(2).then_some(at),
        key: at.is_multiple_of(3).then(|| "topic".into()),
        entry: Entry { value: Value::Text(format!("m{at}").into()), offset: Some(at), ts: None },
    };
    history.deliveries = (0..300).map(delivery).collect();
    let files = RunFiles { history: Some(&history), ..RunFiles::default() };
    let file = write("fields", &results(&history, &[], &[]), &files);
    browser.open(&file, 1440, 900, false);
    no_complaints(&mut browser);
    // Runs the decoder separately, as the page's script keeps its data private.
    let reader = include_str!("../../../crates/reports/src/page/script/data.js");
    let rows = browser.eval(&format!("(() => {{ {reader} {ROWS} }})()"));
    let shown = |value: &Value| match value {
        Value::Nil => json!(null),
        // The script cannot represent larger integers.
        Value::Number(Number::Int(int)) if int.unsigned_abs() < 1 << 49 => json!(int),
        other => json!(other.to_string()),
    };
    let of_op = |op: &Op| {
        let outcome = ["ok", "fail", "info"][op.outcome as usize];
        let version = op.version().map(|version| json!([version.ts.to_string(), &*version.origin]));
        let returned_us = op.returned_ns().map(|ns| ns / 1000);
        let (node, key, error) = (op.node.as_deref(), op.key.as_deref(), op.error());
        let (value, f) = (shown(&op.value), &*op.f);
        json!([
            op.index,
            op.invoked_ns / 1000,
            returned_us,
            op.process,
            f,
            outcome,
            node,
            key,
            value,
            version,
            error
        ])
    };
    let of_delivery = |it: &Delivery| {
        let (us, value) = (it.time_ns / 1000, shown(&it.entry.value));
        json!([
            it.index,
            us,
            us,
            it.subscriber,
            "deliver",
            "ok",
            &*it.node,
            it.key.as_deref(),
            value,
            null,
            null
        ])
    };
    let ops = history.ops.iter().map(|op| (op.invoked_ns, of_op(op)));
    let deliveries = history.deliveries.iter().map(|it| (it.time_ns, of_delivery(it)));
    let mut expected: Vec<_> = ops.chain(deliveries).collect();
    expected.sort_by_key(|(ns, _)| *ns);
    let rows = rows.as_array().unwrap();
    assert_eq!(rows.len(), expected.len());
    for (row, (_, expected)) in rows.iter().zip(&expected) {
        // Compared as text, with 3 and 3.0 equal.
        let plain = |json: &Json| json.to_string().replace(".0,", ",").replace(".0]", "]");
        assert_eq!(plain(row), plain(expected));
    }
}

/// The decoded operations, field by field.
const ROWS: &str = "
    const ops = decode();
    const named = (table, id) => (id ? table[id - 1] : null);
    const value = (code) => (code === 0 ? null : code % 2 ? unzigzag((code - 1) / 2) : meta.texts[(code - 2) / 2]);
    const version = (at) => (ops.origin[at]
        ? [String(ops.oddTs.get(at) ?? ops.ts[at]), named(meta.origins, ops.origin[at])] : null);
    return Array.from({length: ops.n}, (_, at) => [
        ops.index[at], ops.begun[at], ops.end[at] === Infinity ? null : ops.end[at],
        ops.process[at] ? ops.process[at] - 1 : null, meta.functions[ops.f[at]], OUTCOMES[ops.outcome[at]],
        named(meta.nodes, ops.node[at]), named(meta.keys, ops.key[at]), value(ops.value[at]), version(at),
        named(meta.errors, ops.error[at])]);
";

/// Values, keys, errors, labels and logs are untrusted: the page only displays them.
#[test]
#[ignore = "slow tier: needs Chromium"]
fn nothing_that_nodes_say_runs() {
    let mut browser = Browser::start();
    const NASTY: &str = "</script><script>window.broken = 1</script><!--<script><img src=x onerror='window.broken = 2'>\u{2028}'\"`${1}&lt;";
    let mut history = history(300, 12, 3);
    let nasty: Name = NASTY.into();
    for op in &mut history.ops {
        op.key = Some(nasty);
        op.value = Value::Text(NASTY.into());
        op.node = Some(nasty);
        op.details_mut().error = Some(NASTY.into());
        op.f = nasty;
        op.set_version(Some(Version { ts: Number::Float(0.5), origin: nasty }));
    }
    history.contract.nodes = vec![NASTY.into()];
    history.faults[0].label = NASTY.into();
    history.faults[0].target = vec![nasty];
    let mut results = results(&history, &["availability"], &[3, 9]);
    results.rerun = NASTY.into();
    for check in &mut results.checks {
        check.name = NASTY.into();
        for violation in &mut check.violations {
            violation.story = NASTY.into();
            violation.kind = NASTY.into();
        }
    }
    let logs = vec![NodeLog { node: NASTY.into(), text: format!("     1.000 out  {NASTY}\n"), left_out: 9 }];
    let files =
        RunFiles { history: Some(&history), logs, workload: Some(NASTY.into()), ..RunFiles::default() };
    let file = write("nasty", &results, &files);
    browser.open(&file, 1440, 900, false);
    browser.eval("document.getElementById('timeline').focus()");
    browser.press("n");
    assert_eq!(browser.eval("String(window.broken)"), "undefined");
    let words = told(&mut browser);
    assert!(words["operation"].contains("</script><script>window.broken = 1"), "shown as it is: {words:?}");
    assert_eq!(browser.eval("document.querySelectorAll('img').length"), 0);
    assert_eq!(browser.eval("document.querySelectorAll('script[nonce]').length"), 1);
    // Even an injected script would not run: the CSP allows only the page's own.
    browser.eval("const script = document.createElement('script'); script.textContent = 'window.broken = 3'; document.body.append(script)");
    assert_eq!(browser.eval("String(window.broken)"), "undefined");
    let complaints = browser.complaints();
    assert!(complaints.len() == 1 && complaints[0].contains("Content Security Policy"), "{complaints:#?}");
}
