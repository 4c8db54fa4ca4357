//! Fuzzes requests to `git-upload-pack`, version 0 and 2, and the negotiation.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| ecconfigd::fuzzing::fetch_request(data));
