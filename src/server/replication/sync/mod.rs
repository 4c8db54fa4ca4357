//! Files that mirror the log or feed into it: the accounts, the copy of the node keys, and the private keys for secrets.

pub(crate) mod accounts;
pub(crate) mod credentials;
pub(crate) mod initial_state;
pub(crate) mod key_file;
pub(crate) mod node_keys;
pub(crate) mod secret_keys;
