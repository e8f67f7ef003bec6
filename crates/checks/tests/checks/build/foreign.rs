//! Histories of other tools.

use std::fmt::Write as _;
use std::path::PathBuf;

/// Sequential operations, each written as `process f input → output`, in Jepsen's EDN.
pub fn edn(ops: &[(u32, &str, &str, &str)]) -> String {
    let event = |(process, f, input, output): &(u32, &str, &str, &str)| {
        format!(
            "{{:process {process}, :type :invoke, :f :{f}, :value {input}}}\n{{:process {process}, :type :ok, :f :{f}, :value {output}}}\n"
        )
    };
    ops.iter().map(event).collect()
}

/// Rounds are separated by `;` and follow each other. The transactions of one are separated by `|`, run at the same time,
/// and belong to the processes 0, 1 … Their steps are separated by `,`, and `a` is an append.
pub fn transactions(rounds: &str) -> String {
    let mut text = String::new();
    for round in rounds.split(" ; ") {
        for is_invocation in [true, false] {
            for (process, txn) in round.split(" | ").enumerate() {
                let (outcome, steps) = txn.strip_prefix("fail ").map_or(("ok", txn), |steps| ("fail", steps));
                let step = |step: &str| match step.splitn(3, ' ').collect::<Vec<_>>()[..] {
                    ["r", key, _] if is_invocation => format!("[:r :{key} nil]"),
                    ["a", key, value] => format!("[:append :{key} {value}]"),
                    [f, key, value] => format!("[:{f} :{key} {value}]"),
                    _ => panic!("{step} is no step"),
                };
                let steps = steps.split(", ").map(step).collect::<Vec<_>>().join(" ");
                let kind = if is_invocation { "invoke" } else { outcome };
                writeln!(text, "{{:process {process}, :type :{kind}, :f :txn, :value [{steps}]}}").unwrap();
            }
        }
    }
    text
}

/// The folder with the histories and their `EXPECTED.tsv`.
pub fn shared() -> PathBuf {
    let named = std::env::var_os("HARNESS_HISTORIES");
    let folder = PathBuf::from(named.expect("HARNESS_HISTORIES must name the folder of the histories"));
    assert!(folder.join("EXPECTED.tsv").is_file(), "{} has no EXPECTED.tsv", folder.display());
    folder
}
