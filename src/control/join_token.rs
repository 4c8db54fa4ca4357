//! Where a join token is checked. Such a token lets one node register its key without an administrator's password.
//!
//! `ecconfigd token` creates it, and the log keeps only its hash. [`register`] looks the hash up, and counts a miss as a
//! failed login. The command that it then proposes carries the hash. Applying that command checks the node's name and
//! uses the token up, so two members cannot both accept it.

use std::net::IpAddr;
use std::sync::Arc;

use data_encoding::HEXLOWER;
use ecconfigd_base::audit::AuditRecord;
use ecconfigd_base::time::unix_now;
use sha2::{Digest, Sha256};

use crate::node_keys::{self, NodeKeyRequest};
use crate::{App, Error, login};

/// Random bytes of a token: so many that a fast hash is enough.
const TOKEN_BYTES: usize = 20;

/// A new token, in hexadecimal digits.
///
/// # Errors
/// If the system gives no random numbers.
pub fn generate() -> Result<String, getrandom::Error> {
    let mut bytes = [0; TOKEN_BYTES];
    getrandom::fill(&mut bytes)?;
    Ok(HEXLOWER.encode(&bytes))
}

/// What the log keeps of a token: its SHA-256 in hexadecimal digits.
pub fn hash(token: &str) -> String {
    HEXLOWER.encode(&Sha256::digest(token))
}

/// Registers a node for whoever has a valid token. `key` is the one that the connection from `client` has proved.
///
/// # Errors
/// [`Error::Unauthorized`] if the token is unknown, expired or used by another key, [`Error::BadRequest`] for malformed
/// names or without a key, and if the change could not be committed.
pub async fn register(
    app: &Arc<App>,
    token: &str,
    wanted: &NodeKeyRequest,
    key: Option<&str>,
    client: IpAddr,
) -> Result<(), Error> {
    let (digest, hash) = (Sha256::digest(token).into(), hash(token));
    let change = wanted.registration(key, "", Some(hash.clone()))?;
    let is_valid =
        || key.is_some_and(|key| app.log.state().node_keys.allows(&hash, key, unix_now()));
    // Another member may have created it a moment ago.
    let throttle = &app.logins.throttle;
    if !is_valid() && !throttle.was_refused(client, &digest) && !throttle.is_slowed(client) {
        let _ = app.log.catch_up().await;
    }
    if !is_valid() {
        return Err(login::refuse(app, "a join token", client, digest).into());
    }
    node_keys::run(app, client, change).await?;
    let who = format!("node {}", wanted.node);
    app.log.audit(AuditRecord::now(who, client.to_string(), "registered itself with a token"));
    Ok(())
}
