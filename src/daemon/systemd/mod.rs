//! systemd integration: socket activation, status notifications and the watchdog.

pub(super) mod notify;
pub(super) mod socket_unit;
pub(super) mod sockets;
pub(super) mod status;
pub(super) mod watchdog;
