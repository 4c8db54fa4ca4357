//! Formats durations for the JSON output.

use std::time::Instant;

use serde_json::{Value, json};

/// Microseconds from `from` to `to`, negative if `to` is earlier.
pub fn micros(from: Instant, to: Instant) -> i64 {
    let after = to.saturating_duration_since(from).as_micros() as i64;
    after - from.saturating_duration_since(to).as_micros() as i64
}

pub fn sorted(mut times: Vec<i64>) -> Value {
    times.sort_unstable();
    json!(times)
}
