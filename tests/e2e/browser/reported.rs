//! The pages that `harness report` makes of another tool's history and of a stored run.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::json;

use super::cdp::Browser;
use super::{diagrams, no_complaints, nothing_sticks_out, status, told};

/// Writes the page of `of` beside those of the other tests.
fn page(name: &str, of: &Path) -> PathBuf {
    let output = Command::new(crate::common::harness()).args(["report", "--html"]).arg(of).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("browser");
    std::fs::create_dir_all(&folder).unwrap();
    let file = folder.join(format!("{name}.html"));
    std::fs::write(&file, output.stdout).unwrap();
    file
}

#[test]
#[ignore = "slow tier: needs Chromium"]
fn a_history_of_another_tool_has_its_proof_on_a_timeline_of_events() {
    let history = tempfile::NamedTempFile::new().unwrap();
    let events = "0 :invoke :write 17\n0 :ok :write 17\n1 :invoke :write 18\n2 :invoke :read nil\n2 :ok :read 18\n\
                  3 :invoke :read nil\n3 :ok :read 17\n";
    std::fs::write(history.path(), events).unwrap();
    let (mut browser, file) = (Browser::start(), page("imported", history.path()));
    for width in [390, 1440] {
        browser.open(&file, width, 900, false);
        nothing_sticks_out(&mut browser);
        assert_eq!(browser.eval(diagrams::FLAWS), json!([]));
        browser.screenshot(&file.with_file_name(format!("imported-{width}.png")));
    }
    let labels = browser.eval("[...document.querySelectorAll('.op .op-name')].map((it) => it.textContent)");
    assert_eq!(labels, json!(["1. write 17", "write 18", "2. read 18", "✗ read 17"]));
    assert_eq!(browser.eval("document.querySelectorAll('.order line').length"), 2);
    assert!(status(&mut browser).starts_with("4 operations, 4 of them from event 0 to event 6"));
    browser.eval("document.querySelector('.violation button').click()");
    let words = told(&mut browser);
    assert_eq!([&words["process"], &words["when"]], ["p3", "event 5, completed by event 6"]);
    assert!(words["proves"].contains("not-linearizable"), "{words:?}");
    no_complaints(&mut browser);
}

#[test]
#[ignore = "slow tier: needs Chromium"]
fn a_valid_run_has_its_goals_and_the_messages_of_any_window() {
    let run = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stored/05c0c654/maelstrom-goals");
    let (mut browser, file) = (Browser::start(), page("messages", &run));
    browser.open(&file, 1440, 900, false);
    assert_eq!(browser.eval("document.querySelector('td[data-name=goal] + td').textContent"), "met");
    let counted = "document.getElementById('message-status').textContent";
    assert!(browser.eval(counted).as_str().unwrap().starts_with("34 of 34 messages"));
    browser.screenshot(&file.with_extension("png"));

    let middle = browser.eval(
        "(() => { const chart = document.getElementById('messages'); chart.scrollIntoView({block: 'center'}); \
         const box = chart.getBoundingClientRect(); return [box.left, box.right, box.top + 50] })()",
    );
    let [left, right, y] = [0, 1, 2].map(|at| middle[at].as_f64().unwrap());
    let tip = "(() => { const tip = document.getElementById('message-tip'); return tip.hidden ? '' : tip.textContent })()";
    let arrow = (0..250).map(|step| left + (right - left) * f64::from(step) / 250.0).find(|x| {
        browser.mouse("mouseMoved", (*x, y), 0);
        browser.eval(tip) != ""
    });
    let x = arrow.expect("an arrow leaves or reaches the first node");
    assert!(browser.eval(tip).as_str().unwrap().contains("arrived after"));
    for (what, x) in [("mousePressed", x - 5.0), ("mouseMoved", x + 10.0), ("mouseReleased", x + 10.0)] {
        browser.mouse(what, (x, y), 0);
    }
    browser.draw_after("0");
    let inside = browser.eval(&format!("parseInt({counted})")).as_u64().unwrap();
    assert!((1..34).contains(&inside), "{inside}");
    no_complaints(&mut browser);
}
