//! Fuzzes files of all formats that are checked before they go live.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| ecconfigd::fuzzing::examine(data));
