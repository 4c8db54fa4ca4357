//! Fuzzes JSON messages between cluster members.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| ecconfigd::fuzzing::member_message(data));
