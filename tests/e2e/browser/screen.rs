//! The page as a debugger: a finding, and what happened at its moment, on the screen of a small laptop.

use reports::page::{Messages, RunFiles};
use serde_json::json;

use super::cdp::Browser;
use super::{NODES, diagrams, history, log, no_complaints, results, write};

/// The text of the first such element, which must lie within the window and not be covered.
#[track_caller]
fn in_sight(browser: &mut Browser, selector: &str) -> String {
    let text = browser.eval(&format!(
        "(() => {{ const it = document.querySelector('{selector}'), box = it.getBoundingClientRect(); \
         const hits = (y) => it.contains(document.elementFromPoint(box.x + box.width / 2, y)); \
         return hits(box.top + 2) && hits(box.bottom - 2) && it.textContent }})()"
    ));
    text.as_str().unwrap_or_else(|| panic!("{selector} is not in sight")).to_owned()
}

#[test]
#[ignore = "slow tier: needs Chromium"]
fn a_finding_and_all_of_its_moment_are_on_the_first_screen() {
    const SAID: &str = "POST /commit </script><img src=x>";
    let history = history(6_000, 12, 20);
    let sent_ns = history.ops[2_040].invoked_ns + 5_000;
    let row = format!("A,B,tcp,9,{},\n", sent_ns as f64 / 1e6);
    let mut messages = Messages::read(row.as_bytes(), &NODES).unwrap();
    messages.add_excerpts(
        json!({"from": "A", "to": "B", "pieces": [[sent_ns, 9]], "text": SAID}).to_string().as_bytes(),
    );
    let logs = NODES.map(|node| log(node, 900)).to_vec();
    let files = RunFiles { history: Some(&history), logs, messages, ..RunFiles::default() };
    let file = write("screen", &results(&history, &["availability"], &[2_000, 2_040]), &files);
    let browser = &mut Browser::start();
    browser.open(&file, 1366, 768, false);
    assert_eq!(browser.eval("document.documentElement.scrollHeight"), 768);
    for part in [
        "[data-field=cause]",
        ".violation svg",
        "#timeline",
        "#messages",
        "pre.log",
        "#events .proof[aria-current]",
    ] {
        in_sight(browser, part);
    }
    assert_eq!(browser.eval(diagrams::FLAWS), json!([]));
    assert_eq!(in_sight(browser, "#in-force"), " under kill B");
    assert!(in_sight(browser, "#events .lost").ends_with(&format!("A → B (lost)  {SAID}")));
    browser.screenshot(&file.with_extension("png"));

    // Another view leads back to a fault's moment, and to the finding's.
    browser.draw_after("document.querySelectorAll('#views button')[2].click()");
    in_sight(browser, "[data-name=fault]");
    browser.draw_after("document.querySelectorAll('[data-name=fault] button')[1].click()");
    assert_eq!(in_sight(browser, "#moment h3"), "At 7.000 s under partition A | B C");
    assert_eq!(in_sight(browser, "#events .fault"), "7.000 s  partition A | B C begins");
    browser.draw_after("document.querySelector('td a').click()");
    assert_eq!(in_sight(browser, "#in-force"), " under kill B");
    no_complaints(browser);
}
