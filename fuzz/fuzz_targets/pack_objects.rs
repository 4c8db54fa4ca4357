//! Fuzzes the objects of a pushed pack, with valid checksums, as far as libgit2's index.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| ecconfigd::fuzzing::pack_objects(data));
