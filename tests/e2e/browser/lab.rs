//! The page of `harness lab` with a real cluster.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde_json::json;

use crate::browser::cdp::Browser;
use crate::browser::lab_process::{Lab, until};
use crate::support::{cases, shipped};

fn place_of(browser: &mut Browser, node: &str) -> (f64, f64) {
    middle(browser, &format!("graph.querySelector('[data-node=\"{node}\"] circle')"))
}

/// An element's centre, in window coordinates.
fn middle(browser: &mut Browser, element: &str) -> (f64, f64) {
    let place = browser.eval(&format!(
        "(() => {{ const box = {element}.getBoundingClientRect(); return [box.x + box.width / 2, box.y + box.height / 2] }})()"
    ));
    (place[0].as_f64().unwrap(), place[1].as_f64().unwrap())
}

fn drag(browser: &mut Browser, from: (f64, f64), to: (f64, f64)) {
    browser.mouse("mousePressed", from, 0);
    browser.mouse("mouseMoved", ((from.0 + to.0) / 2.0, (from.1 + to.1) / 2.0), 0);
    browser.mouse("mouseMoved", to, 0);
    browser.mouse("mouseReleased", to, 0);
}

fn pictures() -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("browser");
    std::fs::create_dir_all(&folder).unwrap();
    folder
}

#[test]
#[ignore = "slow tier: needs Chromium"]
fn a_cluster_is_controlled_by_mouse_and_keys() {
    let mut browser = Browser::start();
    let workload = concat!(env!("CARGO_MANIFEST_DIR"), "/workloads/pubsub/steady.toml");
    let lab = Lab::start(&[workload]);
    browser.open_url(&lab.url, 1440, 900, false);
    until(&mut browser, "phase === 'running' && state?.nodes.every((node) => node.state === 'up')");

    // A click opens a node's menu, a key picks an entry, and the focus returns.
    let [n1, n2] = ["n1", "n2"].map(|node| place_of(&mut browser, node));
    browser.mouse("mousePressed", n2, 0);
    browser.mouse("mouseReleased", n2, 0);
    until(&mut browser, "menu.matches(':popover-open')");
    browser.press("k");
    until(&mut browser, "nodeNamed('n2').state === 'down' && document.activeElement.dataset.node === 'n2'");
    browser.press("s");
    until(&mut browser, "nodeNamed('n2').state === 'up'");

    // Dragging between nodes selects their link. A line between them partitions.
    drag(&mut browser, n1, n2);
    until(&mut browser, "menu.matches(':popover-open')");
    browser.press("d");
    until(&mut browser, "state.links.length === 2 && state.links.every((link) => link.label === '+1s')");
    let between = (n1.1 + n2.1) / 2.0;
    drag(&mut browser, (40.0, between), (n2.0 + 60.0, between));
    until(&mut browser, "state.links.filter((link) => link.cut).length === 4");
    browser.eval("$('heal').click()");
    until(&mut browser, "state.links.length === 0");

    // A partition from its dialog, without the mouse.
    browser.eval("$('partition-open').focus()");
    browser.eval("$('partition-open').click(); $('partition-begin').click()");
    until(&mut browser, "state.faults[0]?.label === 'partition n1 | n2 n3'");
    browser.eval("document.querySelector('#faults button').click()");
    until(&mut browser, "state.faults.length === 0");

    browser.eval("$('load-toggle').click()");
    until(&mut browser, "figures.at(-1)[1] > 0");
    browser.eval("request.requestSubmit()");
    until(&mut browser, "document.querySelectorAll('#answers li').length === 1");
    until(&mut browser, "document.querySelectorAll('#held tbody tr').length > 5");
    browser.eval("begin({ partition: { from: 'n1', to: 'n2' } })");
    until(&mut browser, "state.links.length === 1 && flows.length > 5");
    // `INSTA_UPDATE=always` updates the documentation's screenshot, like snapshots.
    let folder = match std::env::var("INSTA_UPDATE").as_deref() {
        Ok("always") => Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/images"),
        _ => pictures(),
    };
    browser.screenshot_to(&folder.join("live.png"), "$('figures').getBoundingClientRect().bottom + 8");
    browser.eval("$('settle').click()");
    until(&mut browser, "!$('verdict').hidden && phase === 'running'");
    assert_eq!(browser.eval("$('verdict').className"), "valid", "{}", browser.eval("$('verdict').innerText"));
    browser.eval("$('report').open = true");
    until(
        &mut browser,
        "$('report').querySelector('iframe')?.contentDocument?.querySelector('header.valid')",
    );
    browser.eval("$('report').open = false");

    // A new page shows earlier events.
    let before = browser.eval("document.querySelectorAll('#events li').length").as_u64().unwrap();
    browser.eval("begin({ partition: { isolate: 'leader' } })");
    until(&mut browser, "state.links.length === 4");
    for (name, width, dark) in [("1440", 1440, false), ("1024", 1024, true), ("390", 390, false)] {
        browser.open_url(&lab.url, width, 900, dark);
        until(&mut browser, "phase === 'running' && state && figures.length > 0");
        assert!(browser.eval("document.querySelectorAll('#events li').length").as_u64().unwrap() > before);
        let sizes =
            browser.eval("[document.documentElement.scrollWidth, document.documentElement.clientWidth]");
        assert_eq!(sizes[0], sizes[1], "nothing sticks out at {width}");
        browser.draw_after("0");
        browser.screenshot(&pictures().join(format!("lab-{name}.png")));
    }
    use_a_phone(&mut browser);
    use_the_consoles(&mut browser);
    assert_eq!(browser.complaints(), Vec::<String>::new());
}

/// Scrolls an element into view and taps its centre.
fn tap(browser: &mut Browser, selector: &str) {
    let element = format!("document.querySelector('{selector}')");
    until(browser, &format!("{element}?.checkVisibility()"));
    browser.draw_after(&format!("{element}.scrollIntoView({{ block: 'nearest' }})"));
    let place = middle(browser, &element);
    browser.touch(&[place]);
}

/// A node, a link and a partition by touch only.
fn use_a_phone(browser: &mut Browser) {
    tap(browser, "#heal");
    until(browser, "state.faults.length === 0");
    tap(browser, ".node[data-node=n2] circle");
    tap(browser, "#menu [data-key=p]");
    until(browser, "nodeNamed('n2').state === 'paused'");
    let ends = ["n1", "n3"].map(|node| place_of(browser, node));
    browser.touch(&ends);
    tap(browser, "#menu [data-key=c]");
    until(browser, "state.faults[1]?.label === 'partition n1 | n3'");
    tap(browser, "#partition-open");
    until(browser, "partition.open");
    let ends = ["querySelector('.chip[data-node=n3]')", "querySelector('.group:last-child')"];
    let ends = ends.map(|element| middle(browser, &format!("document.{element}")));
    browser.touch(&ends);
    until(browser, "document.querySelector('.group:last-child .chip')");
    browser.eval("$('partition-begin').click()");
    until(browser, "state.faults[2]?.label === 'partition n1 | n2 | n3'");
    browser.eval("$('heal').click()");
    until(browser, "state.faults.length === 0");
    browser.draw_after("graph.scrollIntoView({ block: 'nearest' })");
    let between = (place_of(browser, "n1").1 + place_of(browser, "n2").1) / 2.0;
    browser.touch(&[30.0, 120.0, 240.0, 360.0].map(|x| (x, between)));
    until(browser, "state.links.filter((link) => link.cut).length === 4");
}

/// Colours, search, filter, merged view and pause.
fn use_the_consoles(browser: &mut Browser) {
    let print = |browser: &mut Browser, text: &str| {
        let line = format!("{{ number: logs.get('n1').next, at_s: 1, mark: 'out', text: '{text}' }}");
        browser.eval(&format!("addLines({{ n1: [{line}] }})"));
    };
    let count = |browser: &mut Browser, selector: &str| {
        browser.eval(&format!("$('panes').querySelectorAll('{selector}').length")).as_u64().unwrap()
    };
    print(browser, r"a \x1b[31m<i>sought</i>\x1b[0m line");
    assert_eq!(browser.eval("document.querySelector('#panes .ansi1').textContent"), "<i>sought</i>");
    browser.eval("$('search').value = 'SOUGHT'; $('search').dispatchEvent(new Event('input'))");
    assert_eq!([count(browser, "pre"), count(browser, "pre div")], [3, 1]);
    browser.eval("$('filter').click(); $('merged').click()");
    assert_eq!([count(browser, "pre"), count(browser, ".found")], [1, 1]);
    assert!(count(browser, "pre div") > 1);
    browser.eval("$('hold').click()");
    print(browser, "sought again");
    assert_eq!(count(browser, ".found"), 1);
    browser.eval("$('hold').click()");
    assert_eq!(count(browser, ".found"), 2);
}

/// The page's content that does not change over time.
const SHOWN: &str = "JSON.stringify([phase, state.nodes.map((node) => [node.id, node.state, node.pid]), state.load, state.faults, \
                     ['name', 'faults', 'events', 'answers', 'held', 'verdict', 'rate-shown'].map((id) => $(id).textContent), \
                     [...logs].map(([node, log]) => [node, log.lines.map((line) => line.text)])])";

#[test]
#[ignore = "slow tier: needs Chromium"]
fn two_browsers_see_the_same_and_act_on_the_same_cluster() {
    let mut browser = Browser::start();
    let lab = Lab::start(&["--tour", "lww"]);
    let first = browser.window();
    browser.open_url(&lab.url, 1024, 900, false);
    browser.open_window();
    let second = browser.window();
    browser.open_url(&lab.url, 1440, 900, true);
    for window in [&first, &second] {
        browser.turn_to(window);
        until(&mut browser, "phase === 'running' && state?.nodes.every((node) => node.state === 'up')");
    }

    // An action in one window shows in the other.
    browser.eval("graph.querySelector('[data-node=\"B\"]').focus()");
    browser.press("k");
    browser.turn_to(&first);
    until(&mut browser, "nodeNamed('B').state === 'down' && $('faults').textContent.includes('kill B')");
    browser.eval("$('rate').value = 50; $('rate').dispatchEvent(new Event('change'))");
    browser.eval("$('load-toggle').click()");
    browser.eval("void sendRequest({ node: 'A', f: 'write', key: 'x', value: 'hello' })");
    browser.turn_to(&second);
    until(&mut browser, "$('load-toggle').textContent === 'Stop load' && figures.at(-1)[1] > 0");
    until(&mut browser, "$('answers').textContent.includes('hello')");
    browser.eval("$('load-toggle').click()");
    browser.eval("$('settle').click()");
    browser.turn_to(&first);
    until(&mut browser, "!$('verdict').hidden && phase === 'running' && !state.load.running");
    // What B holds after its restart may be shown later than the verdict, so both windows are read each time.
    let began = Instant::now();
    loop {
        let [one, other] = [&first, &second].map(|window| {
            browser.turn_to(window);
            browser.eval(SHOWN)
        });
        if one == other {
            break;
        }
        assert!(began.elapsed() < Duration::from_secs(110), "the windows differ:\n{one}\n{other}");
    }

    // Closing one window does not affect the other.
    browser.eval("$('load-toggle').click()");
    browser.call("Page.close", json!({}));
    browser.turn_to(&first);
    until(&mut browser, "state.load.running && figures.at(-1)[1] > 0");
    let before = browser.eval("figures.at(-1)[0]");
    until(&mut browser, &format!("figures.at(-1)[0] > {before} + 1 && figures.at(-1)[1] > 0"));
    assert_eq!(browser.eval("state.nodes.every((node) => node.state === 'up')"), true);
    assert_eq!(browser.complaints(), Vec::<String>::new());
}

#[test]
#[ignore = "slow tier: needs Chromium"]
fn a_page_that_is_loaded_again_has_lost_nothing() {
    let mut browser = Browser::start();
    let lab = Lab::start(&["--tour", "lww"]);
    browser.open_url(&lab.url, 1440, 900, false);
    until(&mut browser, "phase === 'running' && state?.nodes.every((node) => node.state === 'up')");
    browser.eval("turnTo(1)");
    browser.eval("$('tour-do').click()");
    until(&mut browser, "!$('tour-watch').hidden && $('answers').childElementCount === 2");
    browser.eval("$('load-toggle').click()");
    until(&mut browser, "figures.at(-1)[1] > 0 && $('sessions').childElementCount === workload.clients");
    browser.eval("$('check').click()");
    until(&mut browser, "!$('verdict').hidden");
    browser.eval("act('C', 'pause')");
    until(&mut browser, "nodeNamed('C').state === 'paused' && state.faults.length === 2");
    // From here on only the statistics change.
    browser.eval("$('load-toggle').click()");
    until(
        &mut browser,
        "!state.load.running && state.nodes.length && lately.every((nodes) => nodes.every(([ended]) => !ended))",
    );
    let shown = browser.eval(SHOWN);
    let curves = browser.eval("JSON.stringify(figures)");
    let step = browser.eval("$('tour').textContent + $('tour-watch').hidden");

    browser.open_url(&lab.url, 1440, 900, false);
    until(&mut browser, &format!("phase === 'running' && state && {SHOWN} === {shown}"));
    let curves = curves.as_str().unwrap().trim_end_matches(']');
    assert!(browser.eval("JSON.stringify(figures)").as_str().unwrap().starts_with(curves));
    assert_eq!(browser.eval("$('tour').textContent + $('tour-watch').hidden"), step);
    browser.eval("$('load-toggle').click()");
    until(&mut browser, "$('sessions').childElementCount === workload.clients");
    assert_eq!(browser.complaints(), Vec::<String>::new());
}

/// Fills the page's buffers, then renders `count` 250 ms updates of a busy session.
const NEWS: &str = "async (count) => {
    const ids = workload.nodes;
    const tell = (lines) => addLines(Object.fromEntries(ids.map((id) => [id, Array.from({ length: lines }, (_, line) =>
        ({ number: logs.get(id).next + line, at_s: 1, mark: 'out', text: `line ${line} of \\x1b[31m${id}` }))])));
    while (figures.length < MOST_FIGURES) addFigures([(figures.at(-1)?.[0] ?? 0) + 0.25, 70, 2, 1, 0.9, 12.5], 3);
    for (let at = 0; at < MOST_EVENTS; at++) addEvent({ at_s: at, kind: 'fault', text: `kill ${at}` });
    tell(MOST_LINES);
    for (let at = 0; at < count; at++) {
        addFigures([figures.at(-1)[0] + 0.25, 70, 2, 1, 0.9, 12.5], 3);
        showTraffic(Object.fromEntries(ids.flatMap((from) => ids.map((to) => [`${from} ${to}`, 5000]))));
        noteRates(ids.map(() => [24, 2]));
        drawSessions(Array.from({ length: 60 }, (_, client) => ({ process: client + at * 60, node: client % 3, outcome: 'ok' })));
        drawFigures();
        tell(5);
        if (at % 8 === 0) addEvent({ at_s: at, kind: 'fault', text: `kill ${at}` });
        if (at % 8 === 0) drawState();
        if (at % 4 === 0) drawReplicas({ total: 40, differing: 1, answered: ids.map(() => true), rows: Array.from({ length: 40 }, (_, row) =>
            ({ name: `k${row}`, differs: !row, cells: ids.map((id) => `${at}  ts ${at} of ${id}`) })) });
        await new Promise(requestAnimationFrame);
    }
}";

/// A fixed task for the page's thread, run `count` times, to calibrate for the machine's current speed.
const YARDSTICK: &str = "async (count) => {
    for (let at = 0; at < count; at++) {
        const list = document.createElement('ol');
        list.append(...Array.from({ length: 1000 }, (_, line) => Object.assign(document.createElement('li'), { textContent: `line ${line} of ${at}` })));
        document.body.append(list);
        list.getBoundingClientRect();
        list.remove();
        await new Promise(requestAnimationFrame);
    }
}";

#[test]
#[ignore = "slow tier: needs Chromium"]
fn a_long_session_makes_the_page_neither_slow_nor_large() {
    let mut browser = Browser::start();
    let lab = Lab::start(&["--tour", "lww"]);
    browser.open_url(&lab.url, 1440, 900, false);
    until(
        &mut browser,
        "phase === 'running' && logs.has('A') && state?.nodes.every((node) => node.state === 'up')",
    );
    // CPU time of the page's thread, independent of other load.
    browser.call("Performance.enable", json!({"timeDomain": "threadTicks"}));
    let mut pass = |count: u32| {
        let mut ms = |work: &str| {
            let before = browser.metric("TaskDuration");
            browser.eval(&format!("({work})({count})"));
            (browser.metric("TaskDuration") - before) * 1e3 / f64::from(count)
        };
        let ms = [ms(YARDSTICK), ms(NEWS)];
        // The lab's events keep arriving, so a reading may include garbage made since the collection. That only ever adds.
        let mut least = |metric: &str| {
            let readings = (0..5).map(|_| {
                browser.call("HeapProfiler.collectGarbage", json!({}));
                browser.metric(metric)
            });
            readings.fold(f64::INFINITY, f64::min)
        };
        (ms, least("Nodes"), least("JSHeapUsedSize"))
    };
    let (_, nodes, bytes) = pass(20);
    // time itself is tested
    let ([yardstick, ms], nodes_later, bytes_later) = pass(40);
    assert!(ms < 3.0 * yardstick, "{ms:.1} ms for a quarter of a second, {yardstick:.1} for the yardstick");
    assert!(nodes_later < nodes * 1.1, "{nodes} nodes have become {nodes_later}");
    assert!(bytes_later < bytes * 1.1, "{bytes} bytes have become {bytes_later}");
}

fn each_action_works(system: &str) {
    let mut browser = Browser::start();
    let lab = Lab::start(&[shipped(system).to_str().unwrap()]);
    browser.open_url(&lab.url, 1024, 900, false);
    until(&mut browser, "phase === 'running' && state?.nodes.every((node) => node.state === 'up')");
    let a = browser.eval("workload.nodes[0]").as_str().unwrap().to_owned();
    let b = browser.eval("workload.nodes[1]").as_str().unwrap().to_owned();
    act_on_a_node(&mut browser, &a);
    act_on_links(&mut browser, &a, &b);
    split_the_network(&mut browser);
    use_the_load(&mut browser);
    ask_a_node(&mut browser);
    browser.eval("$('check').click()");
    until(&mut browser, "!$('verdict').hidden && $('verdict-title').textContent.endsWith('so far')");
    let saved = browser.eval("fetch('/workload').then((answer) => answer.text())");
    assert!(saved.as_str().unwrap().contains("[[fault]]"), "{saved}");
    browser.eval("$('stop-all').click()");
    until(&mut browser, "state.nodes.every((node) => node.state === 'down')");
    browser.eval("$('start-all').click()");
    until(&mut browser, "state.nodes.every((node) => node.state === 'up')");
    browser.eval("$('finish').click()");
    until(&mut browser, "phase === 'ended'");
    assert_ne!(browser.eval("$('verdict').className"), "invalid", "{system}");
    assert_eq!(browser.complaints(), Vec::<String>::new());
}

cases! {
    #[ignore = "slow tier: needs Chromium"]
    each_action_works_with_every_system {
        broadcast_with_ten_nodes => each_action_works("broadcast/ten-peers.toml"),
        lww => each_action_works("lab2/concurrent.toml"),
        quorum => each_action_works("quorum/pause.toml"),
        pubsub => each_action_works("pubsub/steady.toml"),
    }
}

#[test]
#[ignore = "slow tier: needs Chromium"]
fn each_fault_of_a_machine_is_on_the_page_of_a_traced_cluster() {
    let mut browser = Browser::start();
    let lab = Lab::start(&[shipped("outage.toml").to_str().unwrap(), "--trace"]);
    browser.open_url(&lab.url, 1440, 900, false);
    let is_up = "phase === 'running' && state?.nodes.every((node) => node.state === 'up')";
    until(&mut browser, is_up);
    browser.eval(
        "fetch('/load', { method: 'POST', body: '{\"running\": true}' }).then((answer) => answer.status)",
    );
    let entries = [
        ("p", "power loss of A"),
        ("a", "power loss of A, B, C"),
        ("e", "disk of A fails syncs"),
        ("f", "disk of A is full"),
        ("s", "disk of A syncs in 500ms"),
        ("+", "clock of A jumps +1h"),
        ("-", "clock of A jumps -1h"),
        ("d", "clock of A drifts +10%"),
        // A refuses to run after this one.
        ("b", "corrupt a file of A"),
    ];
    for (key, label) in entries {
        until(&mut browser, is_up);
        browser.eval("graph.querySelector('[data-node=\"A\"]').focus()");
        browser.press("Enter");
        until(&mut browser, "menu.matches(':popover-open')");
        browser.press("m");
        until(
            &mut browser,
            "menu.matches(':popover-open') && menu.textContent.startsWith('The machine of A')",
        );
        browser.eval(&format!("menu.querySelector('[data-key=\"{key}\"]').click()"));
        until(
            &mut browser,
            &format!("[...state.faults, ...state.past].some((fault) => fault.label === '{label}')"),
        );
        let marked = "[...graph.querySelectorAll('.node:has(.clock)')].map((node) => node.ariaLabel).join()";
        let expected = if label.starts_with("clock") { "A, wrong clock" } else { "" };
        until(&mut browser, &format!("{marked} === '{expected}'"));
        browser.eval("$('heal').click()");
        until(&mut browser, &format!("state.faults.length === 0 && !{marked}"));
    }
    browser.eval("$('finish').click()");
    until(&mut browser, "phase === 'ended'");
    assert_ne!(browser.eval("$('verdict').className"), "invalid");
    assert_eq!(browser.complaints(), Vec::<String>::new());
}

/// Uses every entry of a node's menu.
fn act_on_a_node(browser: &mut Browser, node: &str) {
    let place = place_of(browser, node);
    let [killed, stopped] = ["k", "t"].map(|key| [(key, "down"), ("s", "up")]);
    let halted = [("p", "paused"), ("p", "up"), ("l", "slow"), ("p", "up")];
    for (key, state) in killed.into_iter().chain(stopped).chain(halted) {
        browser.mouse("mousePressed", place, 0);
        browser.mouse("mouseReleased", place, 0);
        until(browser, "menu.matches(':popover-open')");
        browser.press(key);
        until(browser, &format!("state.nodes[0].state === '{state}'"));
    }
    let before = browser.eval("state.nodes[0].pid");
    browser.touch(&[place]);
    until(browser, "menu.matches(':popover-open')");
    browser.press("r");
    until(browser, &format!("state.nodes[0].pid !== {before} && state.nodes[0].state === 'up'"));
}

/// Uses every entry of a link's menu, by keyboard, mouse and touch.
fn act_on_links(browser: &mut Browser, a: &str, b: &str) {
    let [from, to] = [a, b].map(|node| place_of(browser, node));
    let between = ((from.0 + to.0) / 2.0, (from.1 + to.1) / 2.0);
    // Loss is offered only if the nodes use datagrams.
    let loses = browser.eval("state.datagrams") == true;
    let keys = ["c", "d", "j", "l", "u", "r"].into_iter().filter(|key| loses || *key != "u");
    for (at, key) in keys.enumerate() {
        match at % 3 {
            0 => browser.touch(&[from, between, to]),
            1 => drag(browser, from, to),
            _ => {
                browser.eval(&format!("graph.querySelector('[data-node=\"{a}\"]').focus()"));
                browser.press("Enter");
                until(browser, "menu.matches(':popover-open')");
                browser.press("1");
            }
        }
        until(browser, &format!("menu.matches(':popover-open') && menu.textContent.startsWith('{a}')"));
        let before = browser.eval("state.past.length");
        browser.press(key);
        // A reset ends immediately.
        until(browser, &format!("state.faults.length > 0 || state.past.length > {before}"));
        browser.eval("$('heal').click()");
        until(browser, "state.faults.length === 0 && state.links.length === 0");
    }
}

/// The second node is dragged to the first one's group.
fn split_the_network(browser: &mut Browser) {
    browser.eval("$('partition-open').click()");
    let chip = middle(browser, "document.querySelector('[data-group=\"1\"] .chip')");
    let group = middle(browser, "document.querySelector('[data-group=\"0\"]')");
    drag(browser, chip, group);
    browser.eval("$('partition-begin').click()");
    // The lab reads the links one after another, so a sample from the moment of the cut has only some of them.
    until(browser, "state.faults.length === 1 && state.links.length >= 4 * (workload.nodes.length - 2)");
    let wrong = browser.eval(
        "state.links.filter(({ from, to, cut }) => \
         !cut || [from, to].filter((node) => workload.nodes.indexOf(node) < 2).length !== 1)",
    );
    assert_eq!(wrong, json!([]), "only the links between the first two nodes and the others are cut");
    browser.eval("document.querySelector('#faults button').click()");
    until(browser, "state.faults.length === 0");
}

fn use_the_load(browser: &mut Browser) {
    // A low rate: on a busy machine the browser cannot keep up with ten nodes' output.
    browser.eval("$('rate').value = 20; $('rate').dispatchEvent(new Event('change'))");
    until(browser, "state.load.rate === 4");
    browser.eval("$('load-toggle').click()");
    // After peers restart, a broadcast may reach no one.
    until(browser, "figures.some((sample) => sample.slice(1, 4).some((count) => count > 0))");
    browser.eval("$('rate').value = 10; $('rate').dispatchEvent(new Event('change'))");
    until(browser, "state.load.rate === 2 && state.load.running");
    browser.eval("$('load-toggle').click()");
    until(browser, "!state.load.running");
}

/// Sends each operation once, to the leader if any; a write's messages are animated on the links.
fn ask_a_node(browser: &mut Browser) {
    let node = browser.eval("(state.nodes.find((node) => node.leads) ?? state.nodes[1]).id");
    let operations = browser.eval("state.operations.map((operation) => operation.f)");
    // The page removes a flow when it arrives.
    browser.eval("window.travelled = 0; flows = []; show = ((show) => (...all) => { show(...all); travelled += Boolean(flows.at(-1)?.label) })(show)");
    for (at, f) in operations.as_array().unwrap().iter().enumerate() {
        browser.eval(&format!("void sendRequest({{ node: {node}, f: {f} }})"));
        until(browser, &format!("$('answers').childElementCount === {}", at + 1));
    }
    let answers = browser.eval("$('answers').textContent");
    assert!(answers.as_str().unwrap().contains("sent "), "{answers}");
    assert_eq!(browser.eval("travelled > 0"), true);
}

fn follow(tour: &str) {
    let mut browser = Browser::start();
    let lab = Lab::start(&["--tour", tour]);
    browser.open_url(&lab.url, 1024, 900, false);
    until(&mut browser, "phase === 'running' && state?.nodes.every((node) => node.state === 'up')");
    // Shorten the pauses meant for human viewers.
    browser.eval("tour.step.forEach((step) => step.do.forEach((task) => task.wait && (task.wait = 300)))");
    browser.eval("turnTo(0)");
    let steps = browser.eval("tour.step.length").as_u64().unwrap();
    for step in 1..=steps {
        browser.eval("$('tour-do').click()");
        until(&mut browser, "!$('tour-watch').hidden");
        assert_eq!(browser.eval("$('notice').textContent"), "", "{tour}, step {step}");
        if browser.eval("tour.step[step].do.some((task) => task.check)") == true {
            until(&mut browser, "!$('verdict').hidden");
            assert_ne!(browser.eval("$('verdict').className"), "invalid", "{tour}");
        }
        browser.eval("$('tour-next').click()");
        browser.eval("document.querySelectorAll('#tour select').forEach((select) => (select.value = 1))");
    }
    if tour == "quorum" {
        assert_eq!(browser.eval("$('name').textContent"), "quorum-outage, W = 1, R = 1");
        let refused = browser.eval(
            "ask('POST', '/cluster/start', { vars: { node: 'sh' } }).then(() => $('notice').textContent)",
        );
        assert_eq!(refused, "expected variables that the tour offers");
    }
}

cases! {
    #[ignore = "slow tier: needs Chromium"]
    tours_can_be_followed_to_their_end {
        lww => follow("lww"),
        quorum => follow("quorum"),
        broadcast => follow("broadcast"),
        pubsub => follow("pubsub"),
    }
}

#[test]
#[ignore = "slow tier: needs Chromium and Python"]
fn a_node_joins_is_upgraded_and_leaves_by_its_menu() {
    let mut browser = Browser::start();
    let lab = Lab::start(&[concat!(env!("CARGO_MANIFEST_DIR"), "/tests/nodes/members/chaos.toml")]);
    browser.open_url(&lab.url, 1440, 900, false);
    until(
        &mut browser,
        "phase === 'running' && state?.nodes.filter((node) => node.state === 'up').length === 3",
    );

    // Only a join starts a spare.
    let post = |path: &str| format!("fetch('{path}', {{ method: 'POST' }}).then((answer) => answer.json())");
    let all = browser.eval(&post("/cluster/start"));
    assert_eq!((&all["already_running"], &all["errors"]), (&json!(["A", "B", "C"]), &json!([])), "{all}");
    let alone = browser.eval(&post("/cluster/node/D/start"));
    assert_eq!(alone["detail"], "node D is no member: the fault `join` starts it");

    let pick = |browser: &mut Browser, keys: &[&str]| {
        let place = place_of(browser, "D");
        browser.mouse("mousePressed", place, 0);
        browser.mouse("mouseReleased", place, 0);
        for key in keys {
            until(browser, "menu.matches(':popover-open')");
            browser.press(key);
        }
    };
    pick(&mut browser, &["j"]);
    until(
        &mut browser,
        "nodeNamed('D').member && nodeNamed('D').state === 'up' && state.faults.length === 0",
    );
    let pid = browser.eval("nodeNamed('D').pid");
    pick(&mut browser, &["o", "1"]);
    until(
        &mut browser,
        &format!(
            "nodeNamed('D').state === 'up' && nodeNamed('D').pid !== {pid} && state.faults.length === 0"
        ),
    );
    pick(&mut browser, &["o", "l"]);
    until(&mut browser, "nodeNamed('D').member === false");
}
