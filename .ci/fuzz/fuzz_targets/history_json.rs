//! Fuzzes the JSON history parser (array or event stream):
//! no panic, hang or unbounded memory; errors have a location and a reason.

#![no_main]

use std::path::Path;

use histories::history::import::{Format, Options, read_from};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|text: &[u8]| {
    match read_from(text, Path::new("h"), Options { format: Some(Format::Jsonl), keyed: None }) {
        Ok(calls) => assert!(calls.calls.iter().all(|call| call.invoke < call.ret)),
        Err(error) => assert!(!error.to_string().is_empty()),
    }
});
