//! Fuzzes the objects of a pushed pack with valid checksums, through to indexing by libgit2.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| ecconfigd::fuzzing::pack_objects(data));
