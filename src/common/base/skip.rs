//! Tests that cannot run on this machine, for example without root.

use std::fmt::Display;
use std::{env, thread};

use crate::print;

/// Reports that the current test skips some or all of its checks. The test harness has no such result, and would
/// only print "ok".
///
/// # Panics
/// If the variable `CI` is set, because there every test must run.
#[track_caller]
pub fn skip_test(reason: impl Display) {
    let is_ci = env::var_os("CI").is_some_and(|value| !value.is_empty());
    assert!(!is_ci, "this test must not be skipped in CI: {reason}");
    let thread = thread::current();
    // Unlike `eprintln!`, this is not captured by the harness.
    print::stderr_line(format_args!("SKIPPED {}: {reason}", thread.name().unwrap_or("a test")));
}
