//! Fuzzes `git-upload-pack` requests in protocol versions 0 and 2, including negotiation.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| ecconfigd::fuzzing::fetch_request(data));
