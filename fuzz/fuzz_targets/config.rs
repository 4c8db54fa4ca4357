//! Fuzzes ecelerity.conf and its family.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| ecconfigd::fuzzing::config(data));
