//! Fuzzes msgc_server.conf and mbus.conf.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| ecconfigd::fuzzing::peers(data));
