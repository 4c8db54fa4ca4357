//! Files that mirror the log or feed into it: the accounts, the audit notes of local subcommands, the copy of the node
//! keys and, on a standalone server, manually changed repositories.

pub(crate) mod accounts;
pub(crate) mod audit;
pub(crate) mod node_keys;
pub(crate) mod standalone;
