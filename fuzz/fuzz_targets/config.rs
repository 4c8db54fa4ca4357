//! Fuzzes ecelerity.conf and other files with its syntax.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| ecconfigd::fuzzing::config(data));
