//! Nodes on hosts, over SSH. `.ci/soak hosts` has the long proof.

use std::process::{Command, Stdio};

use crate::common::{harness, require};
use crate::jail::require_root;

#[test]
#[ignore = "slow tier: needs root, OpenSSH, nftables and python3"]
fn three_hosts_give_the_right_verdicts_and_keep_nothing_as_root() {
    require_root();
    for program in ["ssh", "sshd", "nft", "ss", "curl", "python3"] {
        require(program);
    }
    let (scripts, results) =
        (concat!(env!("CARGO_MANIFEST_DIR"), "/tests/hosts"), tempfile::tempdir().unwrap());
    let mut command = Command::new(format!("{scripts}/three-hosts"));
    command.arg(format!("{scripts}/proof")).arg(harness()).arg(results.path()).args(["short", "commands"]);
    let output = command.stdin(Stdio::null()).output().unwrap();
    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success() && said.contains("after SIGKILL"), "{said}");
}

#[test]
fn what_no_host_can_do_is_refused_before_any_is_reached() {
    let refusal = |workload: &str, hosts: &str, more: &[&str]| {
        let mut command = Command::new(harness());
        let output = command.args(["validate", workload, "--hosts", hosts]).args(more).output().unwrap();
        assert_eq!(output.status.code(), Some(2), "{workload} {hosts} {more:?}");
        String::from_utf8(output.stderr).unwrap()
    };
    let hosts = "A=me@one,B=two:2222,C=two:2222";
    let throttle =
        r#"fault=[{ at = "1s", for = "1s", throttle = { from = "A", to = "B", rate = "1KiB/s" } }]"#;
    for (said, expected) in [
        (refusal("outage", "A=-oProxyCommand=x,B=two,C=two", &[]), "expected a host as ssh takes it"),
        (refusal("outage", "A=me@-x,B=two,C=two", &[]), "expected a host as ssh takes it"),
        (refusal("outage", "one,two", &[]), "expected an id before each host"),
        (refusal("outage", "A=one,B=two", &[]), "has no host for C"),
        (refusal("outage", "A=one,B=two,C=two,D=two", &[]), "expected A, B or C"),
        (refusal("outage", hosts, &["--set", "cluster.addresses.A=one"]), "expected an IPv4 address"),
        (
            refusal("outage", hosts, &["--set", "cluster.limits.memory=1GiB"]),
            "`limits` does not work with nodes on hosts",
        ),
        (refusal("outage", hosts, &["--set", throttle]), "throttle` does not work with nodes on hosts"),
        (refusal("outage", hosts, &["--set", "cluster.same-port=true"]), "has one host for B and C"),
        (
            refusal(
                "outage",
                hosts,
                &["--set", "fault=[{ at = '1s', power-loss = { node = 'A', at-sync = 1 } }]"],
            ),
            "files on this machine",
        ),
    ] {
        assert!(said.contains(expected), "{said}");
    }
}

#[test]
fn a_command_offers_only_the_backends_that_it_can_use() {
    for (name, flags) in [
        ("run", [true; 3]),
        ("try", [true; 3]),
        ("hunt", [true; 3]),
        ("lab", [true, true, false]),
        ("crash", [true, false, false]),
    ] {
        let help = Command::new(harness()).args([name, "--help"]).output().unwrap().stdout;
        let help = String::from_utf8(help).unwrap();
        assert_eq!(["--isolation <", "--hosts <", "--at <"].map(|flag| help.contains(flag)), flags, "{name}");
    }
    let refused = Command::new(harness()).args(["crash", "power-loss", "--hosts", "A=one"]).output().unwrap();
    assert_eq!(refused.status.code(), Some(2));
    assert!(
        String::from_utf8_lossy(&refused.stderr)
            .contains("`harness crash` does not work with nodes on hosts")
    );
}
