//! What tells this machine from a clone that has the same key.

use std::fs;

use data_encoding::HEXLOWER;
use hyper::header::{HeaderName, HeaderValue};
use sha2::{Digest, Sha256};

/// The header in which the machine names itself.
pub(super) const MACHINE: HeaderName = HeaderName::from_static("ecconfigd-machine");

/// Bytes of the hash that are sent.
const BYTES: usize = 8;

/// A name that the machine has until it is started again; none if the system does not tell. The host name is in
/// it because containers of one host have the same number.
pub(super) fn machine_name() -> Option<HeaderValue> {
    let boot = fs::read("/proc/sys/kernel/random/boot_id").ok()?;
    let host = nix::unistd::gethostname().ok()?;
    let hash = Sha256::new().chain_update(boot).chain_update(host.as_encoded_bytes()).finalize();
    let name = HEXLOWER.encode(&hash[..BYTES]);
    HeaderValue::from_str(&name).ok()
}
