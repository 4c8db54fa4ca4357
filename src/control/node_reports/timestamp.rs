//! Moments by the clock of this server.

use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

/// Milliseconds since 1970; 0 if the moment is not known. An update and the question that tells of it are often
/// in the same second.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Timestamp(u64);

impl Timestamp {
    /// By the wall clock.
    pub fn now() -> Self {
        SystemTime::now().into()
    }

    /// False for the default value.
    pub fn is_known(self) -> bool {
        self.0 != 0
    }

    /// In whole seconds since 1970.
    pub fn seconds(self) -> u64 {
        self.0 / 1000
    }

    /// The time from another moment to this one; zero if that is later.
    pub fn after(self, earlier: Self) -> Duration {
        Duration::from_millis(self.0.saturating_sub(earlier.0))
    }

    /// The moment that was this much earlier.
    pub(crate) fn minus(self, time: Duration) -> Self {
        Self(self.0.saturating_sub(milliseconds(time)))
    }

    /// By how many milliseconds this is later than another moment.
    pub(super) fn offset_from(self, other: Self) -> i64 {
        self.0.cast_signed().saturating_sub(other.0.cast_signed())
    }

    /// The same moment by a clock that shows so many milliseconds more. One that is not known stays so.
    pub(super) fn shifted(self, milliseconds: i64) -> Self {
        if self.is_known() { Self(self.0.saturating_add_signed(milliseconds)) } else { self }
    }
}

impl From<SystemTime> for Timestamp {
    fn from(time: SystemTime) -> Self {
        let since_1970 = time.duration_since(SystemTime::UNIX_EPOCH);
        Self(milliseconds(since_1970.unwrap_or(Duration::ZERO)))
    }
}

fn milliseconds(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
