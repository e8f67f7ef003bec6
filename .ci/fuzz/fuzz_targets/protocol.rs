//! Fuzzes the protocol parser: no panic or hang; errors have a location and a reason.

#![no_main]

use std::path::Path;

use clients::client::Protocol;
use config::Problem;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|text: &str| {
    if let Err(error) = Protocol::parse(text, Path::new("fuzz.toml"), "fuzz") {
        let is_told = |problem: &Problem| problem.at.is_some() && !problem.title.is_empty();
        assert!(!error.list.is_empty() && error.list.iter().all(is_told));
    }
});
