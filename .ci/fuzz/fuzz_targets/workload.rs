//! Fuzzes the workload parser: no panic or hang; errors have a reason.

#![no_main]

use std::path::Path;

use workload::{Overrides, Workload};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|text: &str| {
    let overrides = Overrides { seed: Some(1), ..Overrides::default() };
    if let Err(errors) = Workload::parse(text, Path::new("fuzz.toml"), &overrides) {
        assert!(!errors.list.is_empty());
        assert!(!errors.render(false).is_empty());
    }
});
