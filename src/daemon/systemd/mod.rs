//! What systemd passes to the server, and what the server reports to it.

pub(super) mod notify;
pub(super) mod socket_unit;
pub(super) mod sockets;
pub(super) mod status;
pub(super) mod watchdog;
