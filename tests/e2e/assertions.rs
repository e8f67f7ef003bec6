//! Assertions inside nodes.

use std::path::Path;

use serde_json::json;

use crate::support::{Lab, Spec, check, python};

/// B's first process reports a failure. Each process truncates the file, as Go's SDK does.
fn failing_once(lab: &Lab) {
    let line = |condition: bool| {
        let assert = json!({"assert_type": "always", "hit": true, "must_hit": true, "condition": condition, "message": "once"});
        format!("echo '{}' > \"$ANTITHESIS_SDK_LOCAL_OUTPUT\"", json!({ "antithesis_assert": assert }))
    };
    let (fails, holds) = (line(false), line(true));
    let script =
        format!("if [ $HARNESS_NODE = B ] && mkdir life; then {fails}; else {holds}; fi; exec \"$@\"");
    std::fs::write(lab.dir.path().join("node.sh"), script).unwrap();
}

#[test]
fn a_failure_outlasts_a_restart_and_fails_a_run_that_does_not_name_the_check() {
    let spec = Spec {
        head: "sh node.sh {{ node }}".to_owned(),
        load: "rate = 20\nduration = \"500ms\"",
        settle: "100ms",
        checks: "availability = \"reported\"",
        ..Spec::new("asserting")
    };
    let lab = spec.fault("0s", "10ms", "kill = \"B\"").lab();
    failing_once(&lab);
    let results = lab.run(&["--json", "--quiet"]).expect_code(1).json();
    assert_eq!(check(&results, "assertions")["violations"][0]["nodes"], json!(["B"]), "{results}");
    assert_eq!(results["assertions"][0]["true_at"], json!(["A", "B", "C"]), "{results}");
    assert!(!lab.folder().join("nodes/+assertions").exists());
}

#[test]
fn client_programs_and_commands_assert_too_and_need_no_sdk() {
    let lab = Lab::new("everywhere");
    let script = r#"
        echo '{"antithesis_assert":{"assert_type":"always","hit":true,"must_hit":true,"condition":false,"message":"'$1'"}}' \
            > "$ANTITHESIS_OUTPUT_DIR/sdk.jsonl"
        while [ $1 = client ] && read -r line; do
            echo "$line" | sed -n 's/^{"id":\([0-9]*\),.*/{"id":\1,"type":"ok","value":null}/p'
        done
        [ $1 != node ] || exec sleep 600"#;
    std::fs::write(lab.dir.path().join("claim.sh"), script).unwrap();
    let workload = r#"
        cluster = { nodes = ["A"], command = "sh claim.sh node", ready = "true" }
        client = { command = "sh claim.sh client" }
        load = { clients = 2, rate = 20, duration = "500ms", keys = 1 }
        setup = [{ run = "sh claim.sh step" }]
        fault = [{ at = "0s", run = { node = "A", command = "sh claim.sh fault" } }]
        checks = { availability = "reported" }"#;
    std::fs::write(lab.file(), workload).unwrap();
    let results = lab.run(&["--json", "--quiet"]).expect_code(1).json();
    let violations = check(&results, "assertions")["violations"].as_array().unwrap().iter();
    let found: serde_json::Value =
        violations.map(|it| (it["assertion"].as_str().unwrap(), it["nodes"][0].clone())).collect();
    assert_eq!(found, json!({"node": "A", "client": "clients", "step": "A+commands", "fault": "A+commands"}));
}

#[test]
#[ignore = "slow tier: needs python3 and Antithesis's SDK"]
fn an_assertion_of_the_real_sdk_fails_after_a_power_loss_unless_the_node_is_mended() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let sdk = root.join("target/tools/antithesis");
    assert!(sdk.is_dir(), "this test needs {}; `.ci/install` installs it", sdk.display());
    let workload = std::fs::read_to_string(root.join("tests/nodes/asserting/journal.toml")).unwrap();
    let (calm, _) = workload.split_once("[chaos]").unwrap();
    let rest = "[[fault]]\nat = '700ms'\nfor = '50ms'\npower-loss = 'A'\n[checks]\nassertions = 'required'\n";
    let lab = Lab::new("journal");
    std::fs::write(lab.file(), calm.replace("\"3s\"", "\"1500ms\"") + rest).unwrap();
    let sdk = format!("cluster.env.PYTHONPATH={}", sdk.canonicalize().unwrap().display());
    let run = |flag: &str| {
        let node = python("asserting/journal.py") + flag;
        lab.run(&["--json", "--quiet", "--isolation", "auto", "--node", &node, "--set", &sdk])
    };
    let results = run("").expect_code(1).json();
    let violation = &check(&results, "assertions")["violations"][0];
    assert_eq!(violation["assertion"], "the journal has every counted write", "{results}");
    assert!(
        violation["story"].as_str().unwrap().contains("journal.py:40, with the details {\"has\": 0"),
        "{results}"
    );
    run(" --mended").expect_code(0);
}
