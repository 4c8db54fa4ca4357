//! Why a server cannot be connected to.

use super::Error;

/// A failed attempt to connect.
pub(super) struct DialError {
    pub(super) error: Error,
    /// Whether a server that is being restarted fails in this way for a moment.
    pub(super) is_transient: bool,
}

impl DialError {
    /// An error that may go away within seconds.
    pub(super) fn transient(text: String) -> Self {
        Self { error: Error::Connection(text), is_transient: true }
    }

    /// An error that another attempt does not change.
    pub(super) fn permanent(text: String) -> Self {
        Self { error: Error::Connection(text), is_transient: false }
    }
}
