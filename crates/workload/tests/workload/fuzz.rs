//! Mutated workloads and protocols, and random bytes: no panic, no hang, and every error has a location.

use std::path::{Path, PathBuf};

use clients::client::protocol::Protocol;
use config::Problems;
use workload::{Overrides, Workload};

use super::mutation::fuzz;
use super::shipped;

const INPUTS: u64 = 500;
/// Tokens to insert.
pub const PIECES: &[&str] = &[
    "\"",
    "'",
    "'''",
    "\"\"\"",
    "[",
    "]",
    "[[",
    "]]",
    "{",
    "}",
    "{{",
    "}}",
    "{%",
    "%}",
    "{#",
    "=",
    ".",
    ",",
    "\n",
    "\r\n",
    "#",
    "\\",
    "\\u0000",
    "\\U0010ffff",
    "\0",
    "\t",
    "é",
    "\u{7f}",
    "😀",
    "\u{feff}",
    "\u{202e}",
    "nan",
    "-inf",
    "1e400",
    "-1",
    "0",
    "0x7f",
    "1_000",
    "99999999999999999999",
    "0.000000001",
    "18446744073709551615",
    "1979-05-27",
    "07:32:00",
    "true",
    "\"1s\"",
    "\"0s\"",
    "\"-1s\"",
    "\"1000000h\"",
    "\"1ns\"",
    "\"99999999999999999999s\"",
    "\"all\"",
    "\"majority\"",
    "\"never\"",
    "{{ id }}",
    "{{ peers[9].url }}",
    "{{ 9 ** 9 ** 9 }}",
    "{% for i in range(100000000) %}x{% endfor %}",
    "{{ 'x' * 1000000000 }}",
    "{{ node }}",
    "[[fault]]\n",
    "[fault]\n",
    "[[fault]]\nat = \"1s\"\nfor = \"1ms\"\nevery = \"1ms\"\nkill = \"one\"\n",
    "[chaos]\n",
    "every = \"10ms\"\n",
    "partition = \"ring\"\n",
    "partition = [[\"A\"], [\"A\"]]\n",
    "slow = { node = \"A\", running = 0 }\n",
    "nodes = []\n",
    "nodes = [\"../..\"]\n",
    "keys = 4294967295\n",
    "rate = 1e300\n",
    "clients = 4294967295\n",
    "burst = 0\n",
    "a.b.c = 1\n",
    "vars = { a = \"{{ b }}\", b = \"{{ a }}\" }\n",
    "port = 65535\n",
    "name = \"..\"\n",
];

/// `text` must parse as a workload or give errors with locations.
fn judge(text: &[u8], seed: u64) -> bool {
    let text = &String::from_utf8_lossy(text);
    let overrides = Overrides { seed: Some(seed), ..Overrides::default() };
    match Workload::parse(text, Path::new("fuzz.toml"), &overrides) {
        Ok(workload) => {
            // The resolved workload must parse to the same meaning.
            let again = Workload::parse(&workload.resolved, Path::new("fuzz.toml"), &Overrides::default());
            let again = again.unwrap_or_else(|errors| panic!("the resolved workload is wrong: {errors}"));
            assert_eq!(again.faults, workload.faults, "the resolved workload means something else");
            true
        }
        Err(errors) => {
            judge_errors(&errors);
            false
        }
    }
}

/// Each error has a title and a location, which may be in an included file.
fn judge_errors(errors: &Problems) {
    assert!(!errors.list.is_empty(), "refused without a reason");
    for problem in &errors.list {
        assert!(!problem.title.is_empty(), "a mistake without a name");
        // A missing item has no location.
        let absent = problem.title.starts_with("the workload has no ");
        assert!(problem.at.is_some() || absent, "no place: {}", problem.title);
        assert!(
            problem.at.as_ref().is_none_or(|at| at.range.end <= errors.source.of(at).text.len()),
            "{errors}"
        );
    }
    let shown = errors.render(false);
    let placed = errors.list.iter().take(20).filter_map(|problem| problem.at.as_ref());
    let files: Vec<&str> = placed.map(|at| errors.source.of(at).name.as_str()).collect();
    let named = shown.lines().filter_map(|line| {
        let (place, column) = line.trim_start().strip_prefix("--> ")?.rsplit_once(':')?;
        let (file, line) = place.rsplit_once(':')?;
        (line.parse().is_ok_and(|line: u32| line > 0) && column.parse::<u32>().is_ok()).then_some(file)
    });
    assert_eq!(Vec::from_iter(named), files, "each mistake has its line:\n{shown}");
    assert!(!errors.render(true).is_empty());
    assert!(errors.lines().lines().count() >= errors.list.len());
}

/// `text` must parse as a protocol or give an error with a location.
fn judge_protocol(text: &[u8], _: u64) -> bool {
    let text = &String::from_utf8_lossy(text);
    match Protocol::parse(text, Path::new("fuzz.toml"), "fuzz") {
        Ok(protocol) => {
            assert!(protocol.operations().all(|name| protocol.has(name)));
            true
        }
        Err(errors) => {
            judge_errors(&errors);
            false
        }
    }
}

fn samples(files: &[PathBuf]) -> Vec<Vec<u8>> {
    files.iter().map(|path| std::fs::read(path).unwrap()).collect()
}

#[test]
fn nothing_in_a_file_panics_or_hangs() {
    fuzz(samples(&shipped()), PIECES, INPUTS, judge);
}

#[test]
fn a_mistake_in_an_included_file_has_its_location_there() {
    let text = "include = ['parts/lab2']\nvars = { node = ' }}' }\n[checks]\nconvergence = 'required'";
    let errors = Workload::parse(text, Path::new("fuzz.toml"), &Overrides::default()).err().unwrap();
    assert!(errors.render(false).contains("--> parts/lab2:"), "{errors}");
    judge_errors(&errors);
}

#[test]
fn nothing_in_a_protocol_panics_or_hangs() {
    let folder = crate::root().join("workloads/protocols");
    let mut files: Vec<PathBuf> =
        std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    files.sort();
    assert!(!files.is_empty());
    fuzz(samples(&files), PIECES, INPUTS, judge_protocol);
}
