//! Fuzzes the raw bytes of a pushed pack.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| ecconfigd::fuzzing::pack_copy(data));
