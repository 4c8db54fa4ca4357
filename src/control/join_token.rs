//! Join tokens, each of which lets one node register its key without an administrator's password.
//!
//! `ecconfigd token` creates a token, and the log stores only its hash. [`register`] looks up the hash, counts a miss
//! as a failed login, and proposes a command that carries the hash. Applying that command checks the node's name and
//! consumes the token, so two members cannot both accept it.

use std::net::IpAddr;
use std::sync::Arc;

use data_encoding::HEXLOWER;
use ecconfigd_base::audit::AuditRecord;
use ecconfigd_base::time::unix_now;
use sha2::{Digest, Sha256};

use crate::node_keys::{self, NodeKeyRequest};
use crate::{App, Error, login};

/// The length of a token. It gives enough entropy for a fast hash to be safe.
const TOKEN_BYTES: usize = 20;

/// Generates a token in hexadecimal.
///
/// # Errors
/// If the system's random number generator fails.
pub fn generate() -> Result<String, getrandom::Error> {
    let mut bytes = [0; TOKEN_BYTES];
    getrandom::fill(&mut bytes)?;
    Ok(HEXLOWER.encode(&bytes))
}

/// The hexadecimal SHA-256 of a token, as stored in the log.
pub fn hash(token: &str) -> String {
    HEXLOWER.encode(&Sha256::digest(token))
}

/// Registers a node with a join token. `key` is the key that the connection authenticated with.
///
/// # Errors
/// [`Error::Unauthorized`] if the token is unknown, expired or already used by another key, and [`Error::BadRequest`]
/// if a name is malformed or the key is missing. Also fails if the change cannot be committed.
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
    // Another member may have created the token a moment ago.
    let throttle = &app.logins.throttle;
    if !is_valid() && !throttle.was_rejected(client, &digest) && !throttle.is_throttled(client) {
        let _ = app.log.catch_up().await;
    }
    if !is_valid() {
        return Err(login::reject_login(app, "a node token", client, digest).into());
    }
    node_keys::run(app, client, change).await?;
    let who = format!("node {}", wanted.node);
    app.log.audit(AuditRecord::now(who, client.to_string(), "registered itself with a token"));
    Ok(())
}
