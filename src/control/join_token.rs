//! Join tokens, each of which lets one node register its key without an administrator's password.
//!
//! `ecconfigd token` or [`create`] creates a token, and the log stores only its hash. [`register`] looks up the hash,
//! counts a miss as a failed login, checks the subcluster, and proposes a command that names the token. Applying that
//! command checks the node's name and consumes the token, so two members cannot both accept it.
//!
//! A join token that an API token has created ends with that one. Its secret includes the API token's ID, which the
//! bearer cannot remove without changing the hash.

use std::net::IpAddr;
use std::sync::Arc;

use data_encoding::HEXLOWER;
use ecconfigd_api::{CreatedJoinToken, JoinTokenRequest, JoinTokenStatus, MAX_JOIN_TOKEN_DAYS};
use ecconfigd_momentum::is_node_name;
use ecconfigd_policy::access::Action;
use ecconfigd_repository as repository;
use ecconfigd_state::{Authority, Command, Credential, NodeKeyChange, NodeKeys, token_id};
use sha2::{Digest, Sha256};

use crate::login::token::AuthenticatedToken;
use crate::node_keys::{self, NodeKeyRequest};
use crate::{App, Caller, Error, login, tokens};

/// The length of a token. It gives enough entropy for a fast hash to be safe.
const TOKEN_BYTES: usize = 20;
/// Separates the random part of a token from the ID of the API token that created it.
const CREATOR_SEPARATOR: char = '_';
/// The default lifetime of a token, in seconds.
const DEFAULT_LIFETIME: u64 = 60 * 60;

/// Generates a token in hexadecimal.
///
/// # Errors
/// If the system's random number generator fails.
pub(crate) fn generate() -> Result<String, Error> {
    let mut bytes = [0; TOKEN_BYTES];
    getrandom::fill(&mut bytes)
        .map_err(|error| repository::Error::Io(std::io::Error::other(error)))?;
    Ok(HEXLOWER.encode(&bytes))
}

/// The hexadecimal SHA-256 of a token, as stored in the log.
pub fn hash(token: &str) -> String {
    HEXLOWER.encode(&Sha256::digest(token))
}

/// The name under which the servers know a node.
///
/// # Errors
/// [`Error::BadRequest`] if it is invalid.
pub fn node_name(name: &str) -> Result<String, Error> {
    match is_node_name(name) {
        true => Ok(name.to_ascii_lowercase()),
        false => Err(Error::BadRequest(format!("invalid node name {name:?}"))),
    }
}

/// The subcluster that a requested token is for.
pub fn subcluster_of<'a>(keys: &'a NodeKeys, request: &'a JoinTokenRequest) -> &'a str {
    let current = keys.valid().find(|(_, key)| key.node.eq_ignore_ascii_case(&request.node));
    let current = current.map(|(_, key)| key.own_subcluster());
    request.subcluster.as_deref().or(current).unwrap_or("default")
}

/// Generates a token, and the change that makes it valid. The caller checks that the subcluster exists.
///
/// # Errors
/// [`Error::BadRequest`] if the node's name or the lifetime is invalid.
pub fn prepare(
    keys: &NodeKeys,
    request: &JoinTokenRequest,
    by: String,
    creator: Option<&AuthenticatedToken>,
    when: i64,
) -> Result<(CreatedJoinToken, NodeKeyChange), Error> {
    let (node, subcluster) = (node_name(&request.node)?, subcluster_of(keys, request));
    let lifetime = request.expires_in.unwrap_or(DEFAULT_LIFETIME);
    let mut token = generate()?;
    let mut until = when + tokens::lifetime(lifetime, MAX_JOIN_TOKEN_DAYS)?;
    if let Some(creator) = creator {
        token = format!("{token}{CREATOR_SEPARATOR}{}", creator.id());
        until = until.min(creator.expires());
    }
    let status = JoinTokenStatus {
        node: request.node.clone(),
        subcluster: subcluster.to_owned(),
        by: by.clone(),
        expires: until,
    };
    let change =
        NodeKeyChange::AddToken { hash: token_id(&hash(&token), subcluster), node, by, until };
    Ok((CreatedJoinToken { token, status }, change))
}

/// The tokens that can still be used, by node and expiry.
pub fn unused(keys: &NodeKeys, now: i64) -> Vec<JoinTokenStatus> {
    let mut tokens = Vec::from_iter(keys.unused_tokens(now));
    tokens.sort_by_key(|token| (token.node, token.until));
    Vec::from_iter(tokens.into_iter().map(|token| JoinTokenStatus {
        node: token.node.to_owned(),
        subcluster: token.subcluster.to_owned(),
        by: token.by.to_owned(),
        expires: token.until,
    }))
}

/// The change that revokes a node's unused tokens, but not its key. `list_command` is for the hint.
///
/// # Errors
/// `not-found` if the node has no unused token, which may mean that someone has used it.
pub fn revocation(
    keys: &NodeKeys,
    name: &str,
    list_command: &str,
    now: i64,
) -> Result<NodeKeyChange, Error> {
    let node = node_name(name)?;
    if keys.unused_tokens(now).any(|token| token.node == node) {
        return Ok(NodeKeyChange::RevokeTokens { node });
    }
    let hint = match keys.is_registered(&node) {
        true => format!(
            "if someone else has used a token, run `eccfg nodes revoke {name}` to revoke the key"
        ),
        false => format!("to list the tokens, run `{list_command}`"),
    };
    let text = format!("node {name} has no unused token\nhint: {hint}");
    Err(repository::Error::NotFound(text).into())
}

/// Creates a token on behalf of a caller who could also register the node.
///
/// # Errors
/// Same as [`prepare`], and `forbidden` unless the caller controls the subcluster and any that the node is in. Also
/// fails if the subcluster does not exist, or the change cannot be committed.
pub async fn create(
    app: &Arc<App>,
    caller: &Caller,
    request: &JoinTokenRequest,
) -> Result<CreatedJoinToken, Error> {
    let node = node_name(&request.node)?;
    let keys = app.log.state().node_keys.clone();
    let subcluster = subcluster_of(&keys, request);
    caller.authorize(app, Action::RegisterNode(subcluster)).await?;
    app.subcluster(caller, subcluster.to_owned()).await?;
    let is_unrestricted = caller.is_unrestricted(app).await;
    if !is_unrestricted {
        node_keys::authorize_eviction(app, caller, &node).await?;
    }
    let (created, change) =
        prepare(&keys, request, caller.label(), caller.token.as_ref(), app.now())?;
    caller.submit(app, Command::ChangeNodeKeys(change)).await?;
    // A later registration ends the token. After one in between, nobody must learn the secret.
    if !is_unrestricted {
        node_keys::authorize_eviction(app, caller, &node).await?;
    }
    Ok(created)
}

/// The unused tokens of the subclusters that the caller may see. Without a quorum, the list may be out of date.
pub async fn list(app: &App, caller: &Caller) -> Vec<JoinTokenStatus> {
    let _ = app.log.catch_up().await;
    let mut tokens = unused(&app.log.state().node_keys, app.now());
    tokens.retain(|token| caller.sees(&token.subcluster));
    tokens
}

/// Revokes a node's unused tokens, but not its key.
///
/// # Errors
/// Same as [`revocation`], and `forbidden` unless the caller controls the subcluster of each token. Also fails if the
/// change cannot be committed.
pub async fn revoke(app: &Arc<App>, caller: &Caller, name: &str) -> Result<(), Error> {
    let keys = app.log.state().node_keys.clone();
    let change = revocation(&keys, name, "eccfg token list --nodes", app.now())?;
    for token in
        unused(&keys, app.now()).iter().filter(|token| token.node.eq_ignore_ascii_case(name))
    {
        caller.authorize(app, Action::EvictNode(&token.subcluster)).await?;
    }
    caller.submit(app, Command::ChangeNodeKeys(change)).await
}

/// Registers a node with a join token. `key` is the key that the connection authenticated with.
///
/// # Errors
/// [`Error::Unauthorized`] if the token is unknown, expired or already used by another key, and [`Error::BadRequest`]
/// if a name is malformed or the key is missing. [`Error::Forbidden`] if the token is for another subcluster. Also
/// fails if the change cannot be committed.
pub async fn register(
    app: &Arc<App>,
    token: &str,
    wanted: &NodeKeyRequest,
    key: Option<&str>,
    client: IpAddr,
) -> Result<(), Error> {
    let (digest, hash) = (Sha256::digest(token).into(), hash(token));
    // A malformed request is not a failed login.
    wanted.registration(key, "", None, app.now())?;
    let find = || {
        let state = app.log.state();
        let (id, subcluster) = state.node_keys.find_token(&hash)?;
        let mut parents = Vec::new();
        if let Some((_, creator)) = token.split_once(CREATOR_SEPARATOR) {
            let creator = login::token::caller_of(app, creator, client).ok();
            parents.push(
                creator
                    .filter(|creator| creator.may(app, Action::RegisterNode(subcluster)))?
                    .credential(),
            );
        }
        let mut authority = Authority::new(
            format!("node {}", wanted.node),
            client.to_string(),
            Credential::JoinToken { id: id.to_owned(), key: key?.to_owned() },
        );
        authority.rules = (!parents.is_empty()).then(|| state.rules_generation());
        authority.relies_on = parents;
        let is_valid = authority.credential.is_valid(&state, app.log.time().latest);
        is_valid.then(|| (id.to_owned(), subcluster.to_owned(), authority))
    };
    // Another member may have created the token a moment ago.
    let throttle = &app.logins.throttle;
    let may_be_new = || !throttle.was_rejected(client, &digest) && !throttle.is_throttled(client);
    if find().is_none() && may_be_new() {
        let _ = app.log.catch_up().await;
    }
    let Some((id, bound, authority)) = find() else {
        return Err(login::reject_login(app, "a node token", client, digest).into());
    };
    let requested = wanted.subcluster.as_deref().unwrap_or("default");
    if bound != requested {
        let node = &wanted.node;
        let message = format!(
            "the node token is for subcluster {bound}, not {requested}\n\
             hint: to join {bound}, add `--clustername {bound}` to the bootstrap command\n\
             hint: to join {requested}, run `ecconfigd token --node {node} --subcluster {requested}` on a server"
        );
        return Err(Error::Forbidden(message.into()));
    }
    let command = Command::ChangeNodeKeys(wanted.registration(key, "", Some(id), app.now())?);
    let log = app.log.clone();
    Ok(app
        .pools
        .pushes
        .run(client, move || log.submit_blocking(authority.into(), command))
        .await??)
}
