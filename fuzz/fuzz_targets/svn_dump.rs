//! Fuzzes Subversion dumps, including deltas and the resulting files.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| ecconfigd::fuzzing::svn_dump(data));
