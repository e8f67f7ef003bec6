//! Protocol files with a wrong pattern: correct nodes are not blamed for answers that were not understood.

use std::path::PathBuf;

use crate::support::{Lab, cases, check};

/// Runs a shipped workload with replacements in its protocol file. The check must be unknown with a reason.
fn is_not_blamed(workload: &str, slips: &[(&str, &str)], judge: &str, told: &[&str]) {
    let lab = Lab::new("slip");
    let shipped: PathBuf = [env!("CARGO_MANIFEST_DIR"), "workloads"].iter().collect();
    let protocol = if judge == "log" { "pubsub" } else { "broadcast" };
    let mut text = std::fs::read_to_string(shipped.join(format!("protocols/{protocol}.toml"))).unwrap();
    for (right, slip) in slips {
        assert!(text.contains(right), "{text}");
        text = text.replace(right, slip);
    }
    let file = lab.dir.path().join("slip.toml");
    std::fs::write(&file, text).unwrap();
    let protocol = format!("client.protocol={}", file.display());
    let sets =
        [&*protocol, "cluster.port=0", "cluster.ready-within=60s", "load.duration=2s", "settle.within=1s"];
    let mut arguments = vec!["--json", "--quiet"];
    arguments.extend(sets.iter().flat_map(|set| ["--set", *set]));
    let ended = lab.start_file(&shipped.join(workload), &arguments).wait();
    ended.expect_code(3);
    let results = ended.json();
    let judged = check(&results, judge);
    assert_eq!(judged["verdict"], "unknown", "{judged:#}");
    let reason = judged["reason"].as_str().unwrap();
    for words in told {
        assert!(reason.contains(words), "{reason}");
    }
}

const CHAT: &str = "broadcast/quiet.toml";
const LOG: &str = "pubsub/steady.toml";
const DELIVER: (&str, &str) = ("^DELIVER (", "^DELIVERED (");
const PART: (&str, &str) = ("\\S+ \\S+ (?P<value>.*)$", "(?P<value>\\S+) .*$");
const ENTRY: (&str, &str) = ("^HISTORY (", "^ENTRY (");
const MESSAGE: (&str, &str) = ("^MSG (", "^MESSAGE (");

cases! {
    wrong_patterns_make_a_check_unknown {
        deliver => is_not_blamed(CHAT, &[DELIVER], "total-order", &["`deliver`", "such as `DELIVER "]),
        part => is_not_blamed(CHAT, &[PART], "total-order", &["had been sent: one is `", "where `"]),
        entry => is_not_blamed(LOG, &[ENTRY], "log", &["`entry`", "such as `HISTORY "]),
        both => is_not_blamed(LOG, &[ENTRY, MESSAGE], "log", &["`HISTORY ", "; `deliver`", "such as `MSG "]),
    }
}
