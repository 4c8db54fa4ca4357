//! Files beside the log that follow it or feed it: the accounts, the audit notes of commands on this host, the copy of
//! the nodes' keys and, on a standalone server, repositories that were changed by hand.

pub(crate) mod accounts;
pub(crate) mod audit;
pub(crate) mod node_keys;
pub(crate) mod standalone;
