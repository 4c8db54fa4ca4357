//! Fuzzes every file format that is validated before deployment.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| ecconfigd::fuzzing::examine(data));
