//! Fuzzes a pushed pack, as bytes.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| ecconfigd::fuzzing::pack_copy(data));
