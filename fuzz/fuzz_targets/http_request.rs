//! Fuzzes URL paths, queries and conditional headers.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| ecconfigd::fuzzing::http_request(data));
