//! Fuzzes packet lines of the git protocol.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| ecconfigd::fuzzing::pkt_line(data));
