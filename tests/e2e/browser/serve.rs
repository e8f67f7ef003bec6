//! The index of `harness serve`, and a run's page in its sandbox.

use std::path::Path;

use super::cdp::Browser;
use super::{no_complaints, nothing_sticks_out, status};
use crate::serve::{Server, of_each_kind};
use crate::support::Lab;

#[test]
#[ignore = "slow tier: needs Chromium"]
fn the_index_is_filtered_and_leads_to_a_page_whose_script_runs() {
    let lab = Lab::new("serve");
    of_each_kind(&lab);
    let (server, mut browser) = (Server::of(&lab), Browser::start());
    let shots = Path::new(env!("CARGO_TARGET_TMPDIR")).join("browser");
    std::fs::create_dir_all(&shots).unwrap();
    let rows = "document.querySelectorAll('#index tbody tr').length";
    for (name, width, dark) in [("index-phone.png", 390, true), ("index.png", 1280, false)] {
        browser.open_url(&format!("http://{}", server.address), width, 800, dark);
        assert_eq!(browser.eval(rows), 8);
        nothing_sticks_out(&mut browser);
        browser.screenshot(&shots.join(name));
    }
    let follow = |browser: &mut Browser, link: &str| {
        let url = browser.eval(&format!("document.querySelector('{link}').href"));
        browser.open_url(url.as_str().unwrap(), 1280, 800, false);
    };
    follow(&mut browser, "nav a[href$=\"=invalid\"]");
    assert_eq!(browser.eval(rows), 4);
    follow(&mut browser, "nav a[href*=shrunk]");
    assert_eq!(browser.eval(rows), 1);
    follow(&mut browser, "#index td > a");
    assert!(status(&mut browser).contains("operations"));
    assert_eq!(browser.eval("window.origin"), "null");
    no_complaints(&mut browser);
}
