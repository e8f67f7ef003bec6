//! Tests that parse `report.html`.

use std::time::Duration;

use super::*;
use crate::page::{self, RunFiles};

/// The page's body as XML. It is well-formed unless some text was not escaped.
fn body(html: &str) -> String {
    let body = &html[html.find("<body>").unwrap()..html.find("</html>").unwrap()];
    body.replace("<br>", "<br/>").replace(" open>", " open=\"\">")
}

#[test]
fn a_proof_about_clocks_has_the_message_that_brought_the_timestamp_and_no_later_write() {
    let mut history = history();
    let of = |key: &str, ts, origin, mut op: Op| {
        op.key = Some(key.into());
        op.set_version(Some(version(ts, origin)));
        op
    };
    let first = [
        of("k1", 9, "p1", op(1, 2, "p1", "write", 50, 1_000)),
        of("k1", 9, "p1", op(3, 1, "p2", "read", 50, 1_100)),
        of("k3", 4, "p2", op(5, 1, "p2", "write", 51, 1_200)),
    ];
    history.ops.splice(..0, first);
    let sent = r#"{"time":1010000000,"from":"p1","to":"p2","write":"50","message":"PUT k1 50 9"}"#;
    history.sent = histories::history::sent::SentWrites::read(sent.as_bytes()).ok();
    let (key, nodes) = (Some("k3".into()), vec!["p2".into()]);
    let violation = Violation { kind: "lamport", key, nodes, ops: vec![3, 5], ..Violation::default() };
    let mut results = diverged_runs();
    results.checks[0].violations =
        vec![crate::violation_row::row(&Run::new(&history), &violation, String::new())];
    let (_, svg) =
        page::pictures(&results, &RunFiles { history: Some(&history), ..RunFiles::default() }).remove(0);
    for said in [">ts 9<", "PUT k1 50 9", ">✗ write 51 · ts 4 of p2<", ">client 1 at p2<", ">p1<"] {
        assert!(svg.contains(said), "{said}: {svg}");
    }
    assert!(!svg.contains("write 118") && !svg.contains("holds"), "{svg}");
}

#[test]
fn a_diagram_of_final_states_has_the_last_delete_and_the_fault_after_it() {
    let mut history = history();
    history.ops.splice(1..5, [op(402, 1, "A", "delete", 0, 2_500), snapshot(2000, 6, "A", None)]);
    history.ops[1].value = Value::Nil;
    let (key, faults) = (Some("k3".into()), vec![history.faults[0].describe()]);
    let violation =
        Violation { kind: "diverged", key, faults, ops: vec![2000, 2002], ..Violation::default() };
    let mut results = diverged_runs();
    results.checks[0].violations =
        vec![crate::violation_row::row(&Run::new(&history), &violation, String::new())];
    let (_, svg) =
        page::pictures(&results, &RunFiles { history: Some(&history), ..RunFiles::default() }).remove(0);
    assert!(svg.contains(">delete") && svg.contains(">kill B<"), "{svg}");
}

#[test]
fn the_page_contains_the_results() {
    let html = page::render(&diverged_runs(), &RunFiles::default());
    let body = body(&html);
    let document = roxmltree::Document::parse(&body).unwrap_or_else(|error| panic!("{error}: {body}"));
    let of_class = |class: &str| {
        document.descendants().filter(|node| node.attribute("class") == Some(class)).collect::<Vec<_>>()
    };
    let violations = of_class("violation");
    assert_eq!(violations.len(), 8, "each listed violation");
    for (at, violation) in violations.iter().enumerate() {
        let pictures = violation.descendants().filter(|node| node.has_tag_name("svg")).count();
        assert_eq!(pictures, 2, "each with its picture, wide and narrow");
        assert_eq!(
            violation.attribute("data-violation"),
            Some(&*at.to_string()),
            "numbered as in the script's data"
        );
    }
    assert_eq!(of_class("more").len(), 1, "of seven of a kind four are folded away");
    let bars =
        |node: roxmltree::Node<'_, '_>| node.attribute("class").is_some_and(|class| class.starts_with("op "));
    let first = document.descendants().find(|node| node.has_tag_name("svg")).unwrap();
    assert_eq!(first.descendants().filter(|node| bars(*node)).count(), 3, "a bar an operation of the proof");
    for (at, said) in [
        "invalid",
        "A and C hold 118 and B holds 97",
        "kill B",
        "harness run workloads/outage.toml --seed 42",
    ]
    .into_iter()
    .enumerate()
    {
        assert!(body.contains(said), "{at}: {said} is missing");
    }
    let faults: Vec<&str> = first
        .descendants()
        .filter(|node| node.attribute("class") == Some("fault-name"))
        .filter_map(|node| node.text())
        .collect();
    assert_eq!(faults, ["kill B"]);
    assert!(
        !html.contains("http:") && !html.contains("https:") && !html.contains("<script"),
        "needs nothing else"
    );
}

#[test]
fn text_from_nodes_is_escaped_in_the_page() {
    let nasty = "</title></style></svg><script>alert(1)</script>\" onload='x' \u{1b}[31m \u{202e}\0 &lt;";
    let mut results = diverged_runs();
    results.workload = nasty.into();
    results.rerun = nasty.into();
    results.notes.push(nasty.into());
    results.failures.push(Failure {
        what: nasty.into(),
        node: None,
        log: vec![nasty.into()],
        ..Failure::default()
    });
    results.faults[0].label = nasty.into();
    for check in &mut results.checks {
        check.promise = nasty.into();
        for violation in &mut check.violations {
            violation.kind = nasty.into();
            violation.story = nasty.into();
            violation.diagram = Some(nasty.into());
            for op in &mut violation.proof {
                op.node = Some(nasty.into());
                op.value = json!(nasty);
                op.version = Some(json!(nasty));
            }
        }
    }
    let html = page::render(&results, &RunFiles::default());
    assert!(
        !html.contains("<script")
            && !html.contains('\x1b')
            && !html.contains('\u{202e}')
            && !html.contains('\0')
    );
    let head = &html[..html.find("</head>").unwrap()];
    assert_eq!((head.matches("</title>").count(), head.matches("</style>").count()), (1, 1));
    let body = body(&html);
    let document = roxmltree::Document::parse(&body).unwrap_or_else(|error| panic!("{error}: {body}"));
    assert!(document.descendants().all(|node| node.attribute("onload").is_none()));
}

/// Like [`history`], with answers in the settle phase: B converges in its third answer, C misses the second one.
fn settling() -> History {
    let mut history = history();
    history.ops.retain(|op| op.snapshot().is_none());
    let (old, new) = ((97, version(40, "B")), (118, version(41, "A")));
    let seen = [("A", &new), ("B", &old), ("C", &new), ("A", &new), ("B", &old), ("B", &new)];
    for (at, (node, held)) in (0_u64..).zip(seen) {
        let mut op = snapshot(2000 + 2 * at, 6, node, Some(*held));
        op.invoked_ns = (13_000 + at * 50) * MS;
        op.complete(op.index + 1, (13_010 + at * 50) * MS, op.outcome);
        history.ops.push(op);
    }
    history
}

fn parsed(svg: &str) -> roxmltree::Document<'_> {
    roxmltree::Document::parse(svg).unwrap_or_else(|error| panic!("{error}: {svg}"))
}

/// The points of the curve with that colour, as x and y.
fn curve(document: &roxmltree::Document<'_>, class: &str) -> Vec<(f64, f64)> {
    let path = document.descendants().find(|node| node.attribute("class") == Some(class)).unwrap();
    let points = path.attribute("d").unwrap().split(['M', 'L']).skip(1);
    let number = |text: Option<&str>| text.unwrap().parse::<f64>().unwrap();
    let point = |point: &str| {
        let mut parts = point.split(['m', ' ']);
        (number(parts.next()), number(parts.next()))
    };
    points.map(point).collect()
}

#[test]
fn convergence_is_drawn_as_missing_keys_per_node() {
    let history = settling();
    let results = Results::build(&Run::new(&history), vec![staleness()], facts());
    let files = RunFiles { history: Some(&history), ..RunFiles::default() };
    let pictures: BTreeMap<String, String> = page::pictures(&results, &files).into_iter().collect();
    let names: Vec<&str> = pictures.keys().map(String::as_str).collect();
    assert_eq!(names, ["convergence", "latency", "rate", "staleness"]);
    let document = parsed(&pictures["convergence"]);
    // A and C lack nothing: a flat line at the bottom. B lacks one key until its last answer.
    let (a, b) = (curve(&document, "curve c0"), curve(&document, "curve c1"));
    let floor = a[0].1;
    assert!(a.iter().all(|(_, y)| (y - floor).abs() < 0.01), "{a:?}");
    assert!(b[0].1 < floor - 50.0, "{b:?}");
    assert!((b.last().unwrap().1 - floor).abs() < 5.0, "{b:?}");
    let html = page::render(&results, &files);
    assert!(html.contains("The replicas agreed 812 ms after the heal."));
}

#[test]
fn staleness_is_drawn_only_for_ages_with_reads() {
    let results = Results::build(&Run::new(&history()), vec![staleness()], facts());
    let pictures: BTreeMap<String, String> =
        page::pictures(&results, &RunFiles::default()).into_iter().collect();
    let document = parsed(&pictures["staleness"]);
    let points = curve(&document, "curve c0");
    assert_eq!(points.len(), 3, "of four ages one had no reads: {points:?}");
    // 11.54 %, 2.58 % and 2.3 %; smaller y coordinates are higher.
    assert!(points[0].1 < points[1].1 && points[1].1 < points[2].1, "{points:?}");
    assert!(pictures["staleness"].contains(">10–100</text>"), "{}", pictures["staleness"]);
}

#[test]
fn pictures_are_standalone_svg_files() {
    let mut history = history();
    history.faults[0].label = "<kill> & \u{ffff}\u{1b} \"B\"".into();
    let mut results = diverged_runs();
    results.checks[0].name = "../con vergence".into();
    let files = RunFiles { history: Some(&history), ..RunFiles::default() };
    let pictures = page::pictures(&results, &files);
    let names: std::collections::BTreeSet<&str> = pictures.iter().map(|(name, _)| name.as_str()).collect();
    assert_eq!(names.len(), pictures.len(), "no name twice: {names:?}");
    assert!(names.contains("---con-vergence-1-diverged"), "a name is no path: {names:?}");
    for (name, svg) in &pictures {
        let document = parsed(svg);
        assert_eq!(
            document.root_element().tag_name().namespace(),
            Some("http://www.w3.org/2000/svg"),
            "{name}"
        );
        let styles = document.descendants().filter(|node| node.tag_name().name() == "style").count();
        assert_eq!(styles, 1, "{name} brings its colours");
    }
}

/// Without scripts, the page says what is missing and shows static pictures.
#[test]
fn without_scripts_the_page_has_static_pictures() {
    let history = history();
    let results = Results::build(&Run::new(&history), vec![staleness()], facts());
    let empty = History::default();
    let html = page::render(&results, &RunFiles { history: Some(&history), ..RunFiles::default() });
    assert!(html.contains("<div id=\"explore\" hidden>"), "controls that do nothing are not shown");
    let still = &html[html.find("<div id=\"still\">").unwrap()..];
    let still = &still[..still.find("</div>").unwrap()];
    assert!(
        still.contains("scripts are off, or blocked") && still.contains("history.jsonl has every operation")
    );
    assert!(still.contains("<svg class=\"diagram\""));
    assert!(
        !html.contains("http:") && !html.contains("https:") && !html.contains("//cdn"),
        "needs nothing else"
    );
    // If the nodes never started, there are only logs.
    let log =
        page::NodeLog { node: "A".into(), text: "     0.010 err  no <such> port\n".into(), left_out: 2048 };
    let files = RunFiles { history: Some(&empty), logs: vec![log], ..RunFiles::default() };
    let empty = page::render(&results, &files);
    assert!(empty.contains("no requests were sent") && empty.contains("no &lt;such&gt; port"));
    assert!(empty.contains("2 KiB are left out") && !empty.contains("<script"));
    // The same without a history.
    let html = page::render(&results, &RunFiles::default());
    assert!(html.contains("so it has no timeline") && !html.contains("<script"));
}

#[test]
fn long_logs_are_shown_around_the_write_that_the_final_reads_disagree_on() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::create_dir(folder.path().join("nodes")).unwrap();
    let lines: String =
        (0..30_000).map(|ms| format!("{:>10.3} out  a line\n", f64::from(ms) / 1e3)).collect();
    std::fs::write(folder.path().join("nodes/B.log"), lines).unwrap();
    let (mut results, record) = (diverged_runs(), history());
    results.checks.truncate(1);
    for violation in &mut results.checks[0].violations {
        violation.proof.retain(|op| op.f == "snapshot");
    }
    let html = page::render(&results, &RunFiles::read(folder.path(), &results, Some(&record)));
    assert!(html.contains("\n4.120 ") && html.contains("\n29.999 ") && !html.contains("\n20.000 "));
    assert!(html.contains("\"focus_us\":4120000.0"));
}

#[test]
fn long_labels_of_a_diagram_are_whole() {
    let mut results = diverged_runs();
    let (long, node) = ("0123456789".repeat(8), "a-node-with-a-long-name");
    let violation = &mut results.checks[0].violations[0];
    violation.now[0].value = long.clone().into();
    (violation.proof[0].value, violation.proof[0].node) = (long.clone().into(), Some(node.into()));
    let (_, svg) = &page::pictures(&results, &RunFiles::default())[0];
    let document = parsed(svg);
    let texts = document.descendants().filter(|node| node.tag_name().name() == "text");
    let text: String = texts.filter_map(|node| node.text()).collect();
    assert!(text.matches(&long).count() == 2 && text.contains(node) && !text.contains('…'), "{text}");
}

/// The lines of text in the diagram of messages of [`history`].
fn messages_between(from_ms: u64, to_ms: u64, file: Option<String>) -> Vec<String> {
    let history = history();
    let messages = file.map(|file| page::Messages::read(file.as_bytes(), &["A", "B", "C"]).unwrap());
    let files =
        RunFiles { history: Some(&history), messages: messages.unwrap_or_default(), ..RunFiles::default() };
    let window = Duration::from_millis(from_ms)..Duration::from_millis(to_ms);
    let svg = page::messages_picture(&diverged_runs(), &files, window);
    let document = parsed(&svg);
    let texts = document.descendants().filter(|node| node.tag_name().name() == "text");
    texts.filter_map(|node| node.text()).map(str::to_owned).collect()
}

#[test]
fn the_diagram_of_messages_has_what_was_sent_in_its_window() {
    let file = "A,C,tcp,9,4120.7,4300\nA,B,tcp,7,4120.5,\nA,C,tcp,5,3999,4001\nA,C,tcp,5,4500,4501\n";
    let lines = messages_between(4_000, 4_500, Some(file.to_owned()));
    assert!(
        lines[0].ends_with("4.500 s: 2 messages between nodes (1 lost) and 1 request of a client."),
        "{lines:?}"
    );
    let rows: Vec<&String> =
        lines.iter().filter(|line| line.contains('→') || line.contains("kill")).collect();
    assert_eq!(
        rows,
        [
            "kill B is in force",
            "p1 → A: write k3 118",
            "A → B (lost): 7 bytes",
            "A → C (arrived at 4.300 s): 9 bytes",
            "A → p1: write ok"
        ]
    );
}

#[test]
fn the_diagram_of_messages_says_what_it_lacks() {
    let many = (0..3_000).map(|at| format!("A,B,udp,1,{}.5,\n", 10_000 + at / 2)).collect();
    let lines = messages_between(10_000, 12_000, Some(many));
    assert_eq!(lines.iter().filter(|line| line.contains('→')).count(), 1_000);
    let text = lines.join(" ");
    for said in ["first 1000 of 3000 rows", "--from 10500500us", "messages.csv is not known to be complete"] {
        assert!(text.contains(said), "{said}");
    }
    assert!(messages_between(0, 1, None).join(" ").contains("the run has no messages.csv"));
}

#[test]
fn overlapping_faults_are_shaded_once_and_each_has_a_bar_of_its_own() {
    let (mut results, mut history) = (diverged_runs(), history());
    results.faults = vec![results.faults[0].clone(); 3];
    history.faults = vec![history.faults[0].clone(); 3];
    let files = RunFiles { history: Some(&history), ..RunFiles::default() };
    let mut shaded = 0;
    for (name, svg) in page::pictures(&results, &files) {
        let picture = roxmltree::Document::parse(&svg).unwrap();
        let of_class =
            |class| picture.descendants().filter(move |node| node.attribute("class") == Some(class));
        let number = |node: roxmltree::Node, name| node.attribute(name).unwrap().parse::<f64>().unwrap();
        let bars: Vec<_> = of_class("fault").map(|bar| (number(bar, "y"), number(bar, "height"))).collect();
        assert!(bars.is_sorted_by(|(y, height), (below, _)| y + height <= *below), "{name}: {bars:?}");
        assert_eq!(of_class("during").count(), usize::from(!bars.is_empty()), "{name}");
        shaded += of_class("during").count();
    }
    assert!(shaded >= 3, "a violation, the latency and the rate");
}
