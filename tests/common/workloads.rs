//! What the tests of workload files share.

use std::path::{Path, PathBuf};

use workload::{Overrides, Workload, WorkloadErrors};

/// The folder of the repository, from any of its packages.
pub fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .ancestors()
        .find(|folder| folder.join("Cargo.lock").is_file())
        .unwrap()
}

/// A valid workload for tests to modify.
pub const BASE: &str = r#"name = "base"
vars = { node = "{{ harness }} node lww" }

[cluster]
nodes = ["A", "B", "C"]
command = "{{ node }} --id {{ id }} --port {{ port }}"

[client]
protocol = "lab2"

[load]
duration = "10s"

[[fault]]
at = "3s"
for = "4s"
kill = "B"

[checks]
convergence = "required"
"#;

/// Every shipped workload, by path.
pub fn shipped() -> Vec<PathBuf> {
    let folder = root().join("workloads");
    let mut files = Vec::new();
    for folder in [folder.clone(), folder.join("lab2"), folder.join("quorum"), folder.join("quorum/lab")] {
        let entries = std::fs::read_dir(folder).unwrap();
        files.extend(
            entries
                .map(|entry| entry.unwrap().path())
                .filter(|path| path.extension().is_some_and(|end| end == "toml")),
        );
    }
    files.sort();
    assert!(files.len() >= 40, "{files:?}");
    files
}

pub fn parse(text: &str) -> Result<Workload, WorkloadErrors> {
    Workload::parse(text, Path::new("w.toml"), &Overrides::default())
}

/// [`BASE`] with `from` replaced by `to`, once.
pub fn edited(from: &str, to: &str) -> String {
    assert_eq!(BASE.matches(from).count(), 1, "{from:?} is not in the base exactly once");
    BASE.replacen(from, to, 1)
}
