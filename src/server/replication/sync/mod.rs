//! Files that mirror the log or feed into it: the accounts, the copy of the node
//! keys, the private keys for secrets and, on a standalone server, manually changed repositories.

pub(crate) mod accounts;
pub(crate) mod credentials;
pub(crate) mod initial_state;
pub(crate) mod key_file;
pub(crate) mod node_keys;
pub(crate) mod secret_keys;
pub(crate) mod standalone;
