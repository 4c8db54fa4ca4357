//! Certificates and TLS.
//!
//! For servers, this crate creates and renews the pair `PREFIX/server.key` and `PREFIX/server.crt` and presents it in
//! handshakes. The pair can be replaced while connections are open. For clients, it decides which servers to accept.
//!
//! A pair is *ours* if its certificate is self-signed and carries our marker ([`ORGANIZATION`]).
//!
//! Invariant: only our own pairs are renewed or overwritten automatically. Any other pair belongs to the operator.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

pub mod create_ssl_cert;
mod error;
mod exchange;
mod files;
mod key;
mod leaf;
mod members;
mod names;
mod node_key;
mod pair;
mod renewal;
mod self_signed;
mod server;
mod trust;

pub use error::Error;
pub use leaf::{Fingerprint, FingerprintError};
pub use members::{KnownKeys, MEMBER_PROTOCOL};
pub use names::Names;
pub use node_key::{NODE_PROTOCOL, NodePrivateKey};
pub use pair::Pair;
pub use renewal::{Maintenance, ensure, is_due, renew_if_due, renewal_time};
pub use self_signed::{ORGANIZATION, VALIDITY};
pub use server::ServerTls;
pub use trust::{
    KeyId, UnknownKey, UnprovenKey, authorities, fingerprint, key_of, trust_any_for_inspection,
    trust_authorities, trust_keys, trust_only,
};
