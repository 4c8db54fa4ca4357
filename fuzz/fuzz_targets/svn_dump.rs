//! Fuzzes dumps of Subversion with their deltas, and the files that they make.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| ecconfigd::fuzzing::svn_dump(data));
