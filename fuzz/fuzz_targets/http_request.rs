//! Fuzzes addresses, queries and conditional headers of the server.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| ecconfigd::fuzzing::http_request(data));
