//! Fuzzes JSON that the members of a cluster exchange.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| ecconfigd::fuzzing::member_message(data));
