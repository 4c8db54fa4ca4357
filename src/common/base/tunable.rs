//! Timeouts and intervals that tests can change, so that they need not wait as long as a real server does.

use std::sync::OnceLock;
use std::time::Duration;

/// A duration that the environment variable `ECCONFIGD_TEST_<NAME>_MS` overrides, in milliseconds.
///
/// These variables are not settings: they are undocumented for users and may change in any version.
pub struct Tunable {
    name: &'static str,
    default: Duration,
    value: OnceLock<Duration>,
}

impl Tunable {
    /// Creates a tunable. Store it in a `static`, because a `const` would read the environment on every use.
    pub const fn new(name: &'static str, default: Duration) -> Self {
        Self { name, default, value: OnceLock::new() }
    }

    /// The value for this process. The environment is read on the first call.
    pub fn get(&self) -> Duration {
        *self.value.get_or_init(|| {
            let variable = std::env::var(format!("ECCONFIGD_TEST_{}_MS", self.name));
            variable.ok().and_then(|text| parse(&text)).unwrap_or(self.default)
        })
    }
}

/// Rejects zero, which would turn a periodic task into a busy loop. The upper bound of `u32` keeps deadlines
/// from overflowing.
fn parse(milliseconds: &str) -> Option<Duration> {
    let milliseconds: std::num::NonZeroU32 = milliseconds.parse().ok()?;
    Some(Duration::from_millis(milliseconds.get().into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_positive_number_of_milliseconds_overrides_the_default() {
        assert_eq!(parse("1500"), Some(Duration::from_millis(1500)));
        for text in ["", "0", "-1", "2s", "99999999999999999999"] {
            assert_eq!(parse(text), None, "{text}");
        }
        let default = Duration::from_secs(60);
        assert_eq!(Tunable::new("NEVER_SET", default).get(), default);
    }
}
