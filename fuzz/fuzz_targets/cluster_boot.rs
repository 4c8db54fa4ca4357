//! Fuzzes cluster.boot.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| ecconfigd::fuzzing::cluster_boot(data));
