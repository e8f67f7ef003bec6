//! Fuzzes the `history.jsonl` parser: no panic, hang or unbounded memory.

#![no_main]

use std::io::BufReader;
use std::path::Path;

use histories::history::reader::read_from;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|text: &[u8]| {
    if let Err(error) = read_from(BufReader::new(text), Path::new("h")) {
        assert!(error.line.is_some());
    }
});
