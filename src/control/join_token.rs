//! Where a join token is checked. Such a token lets one node register its key without an administrator's password.
//!
//! `ecconfigd token` creates it, and the log keeps only its hash. The check here rejects guesses and counts them as failed
//! logins. The registration carries the hash, and applying it uses the token up, so two members cannot both accept it.

use std::net::IpAddr;
use std::sync::Arc;

use ecconfigd_accounts::JoinTokenHash;
use ecconfigd_base::audit::AuditRecord;
use ecconfigd_base::time::unix_now;

use crate::node_keys::{self, NodeKeyRequest};
use crate::{App, Error, login};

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
    let hash = JoinTokenHash::of(token);
    let change = wanted.registration(key, "", Some(hash.to_string()))?;
    let is_valid =
        || key.is_some_and(|key| app.log.allows_token(&hash.to_string(), key, unix_now()));
    // Another member may have created it a moment ago.
    let throttle = &app.logins.throttle;
    if !is_valid() && !throttle.was_refused(client, &hash.bytes()) && !throttle.is_slowed(client) {
        let _ = app.log.catch_up().await;
    }
    if !is_valid() {
        return Err(login::refuse(app, "a join token", client, hash.bytes()).into());
    }
    node_keys::run(app, client, change).await?;
    let who = format!("node {}", wanted.node);
    app.log.audit(AuditRecord::now(who, client.to_string(), "registered itself with a token"));
    Ok(())
}
