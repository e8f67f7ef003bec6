//! `keep-data`: which of the nodes' directories are left after a run.

use crate::support::Spec;

fn discarding(name: &'static str) -> Spec {
    Spec {
        cluster: "keep-data = \"on-failure\"",
        load: "rate = 60\nduration = \"500ms\"\nkeys = 3",
        ..Spec::new(name)
    }
}

#[test]
fn a_run_that_passes_removes_only_the_directories_that_it_created() {
    let lab = Spec { checks: "convergence = \"required\"", ..discarding("passes") }.lab();
    let data = lab.dir.path().join("data");
    std::fs::create_dir_all(data.join("B")).unwrap();
    lab.run(&["--json", "--quiet", "--set", &format!("cluster.dir={}", data.display())]).expect_code(0);
    assert_eq!(["A", "B", "C"].map(|node| data.join(node).exists()), [false, true, false]);
    assert!(data.join("B/lww-B.log").exists() && lab.folder().join("nodes/A.log").exists());
}

#[test]
fn a_run_that_does_not_pass_keeps_the_data() {
    // No node is restarted, so the verdict is `unknown`.
    let lab = Spec { checks: "durability = \"required\"", ..discarding("unknown") }.lab();
    lab.run(&["--quiet", "--set", "promises.restart=false"]).expect_code(3);
    assert!(lab.folder().join("nodes/A/lww-A.log").exists());
}
