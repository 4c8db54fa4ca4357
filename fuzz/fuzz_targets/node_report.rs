//! Fuzzes the report in a node's poll.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| ecconfigd::fuzzing::node_report(data));
