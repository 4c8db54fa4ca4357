//! What the original's manual says about ecconfigd, and what takes the place of its parts. `tests/system` has the init
//! script and the units, which need a host with systemd.

mod accounts;
mod arguments;
mod certificate;
mod first_start;
mod git;
mod http;
mod journal;
mod logging;
mod replication;
mod sockets;
mod systemd;
