//! Fuzzes the commands of a push.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| ecconfigd::fuzzing::push_request(data));
