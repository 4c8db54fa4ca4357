//! Join tokens, each of which lets one node register its key without an administrator's password.
//!
//! The log stores only a token's hash. [`register`] looks up the hash, counts a miss as a failed login, and submits the
//! registration with the token as its credential. Applying it uses up the token, so two members cannot both accept it.

use std::net::IpAddr;
use std::sync::Arc;

use ecconfigd_api::{
    AuditAction, CreatedJoinToken, Done, JoinTokenRequest, JoinTokenStatus, MAX_JOIN_TOKEN_DAYS,
};
use ecconfigd_base::message::Message;
use ecconfigd_momentum::is_node_name;
use ecconfigd_policy::access::Action;
use ecconfigd_replication::Submission;
use ecconfigd_state::{
    AuditEvent, Authority, Command, Credential, JoinToken, JoinTokenChange, NodeKeyChange,
};
use sha2::{Digest, Sha256};

use super::{CredentialPlan, CredentialPlanner, execute, generate_secret, hash_secret, lifetime};
use crate::node_keys::{self, NodeKeyRequest};
use crate::{App, Caller, Error, login};

/// The default lifetime of a token, in seconds.
const DEFAULT_LIFETIME: u64 = 60 * 60;

/// The name under which the servers know a node.
fn node_name(name: &str) -> Result<String, Error> {
    if !is_node_name(name) {
        return Err(Error::BadRequest(format!("invalid node name {name:?}").into()));
    }
    Ok(name.to_ascii_lowercase())
}

fn status_of(token: &JoinToken) -> JoinTokenStatus {
    JoinTokenStatus {
        node: token.node.clone(),
        subcluster: token.subcluster.clone(),
        by: token.by.clone(),
        expires: token.expires,
    }
}

/// Creates a token, whose parent is the sender. In the server, use [`create_for`].
///
/// # Errors
/// If the node's name or the lifetime is invalid, or the sender could not register a node in the subcluster.
pub fn create(
    planner: &CredentialPlanner<'_>,
    request: &JoinTokenRequest,
) -> Result<CredentialPlan<CreatedJoinToken>, Error> {
    let node = node_name(&request.node)?;
    let current = planner.state.node_keys.of_node(&node).map(|(_, key)| key.own_subcluster());
    let subcluster = request.subcluster.as_deref().or(current).unwrap_or("default");
    planner.authorize(Action::RegisterNode(subcluster))?;
    planner.require_subcluster(subcluster)?;
    let lifetime = lifetime(request.expires_in.unwrap_or(DEFAULT_LIFETIME), MAX_JOIN_TOKEN_DAYS)?;
    let mut expires = planner.now + lifetime;
    // What a program's token creates ends with it. What a login creates outlives it.
    if let Some(parent) = planner.state.api_token_of(&planner.credential)
        && !parent.is_login
    {
        expires = expires.min(parent.expires);
    }

    let token = JoinToken {
        node,
        subcluster: subcluster.to_owned(),
        parent: planner.credential.clone(),
        by: planner.label.clone(),
        expires,
        used_by: None,
    };
    let secret = generate_secret()?;
    let status = JoinTokenStatus { node: request.node.clone(), ..status_of(&token) };
    let command =
        Command::ChangeJoinTokens(JoinTokenChange::Create { hash: hash_secret(&secret), token });
    Ok(CredentialPlan::new(Some(command), |_| CreatedJoinToken { token: secret, status }))
}

/// Commits the plan of [`create`], if the caller may also take the node out of any subcluster that it is in.
///
/// # Errors
/// Same as [`create`] and [`execute`].
pub async fn create_for(
    app: &Arc<App>,
    caller: &Caller,
    request: JoinTokenRequest,
) -> Result<CreatedJoinToken, Error> {
    let node = node_name(&request.node)?;
    let is_unrestricted = caller.is_unrestricted(app).await;
    if !is_unrestricted {
        node_keys::authorize_eviction(app, caller, &node).await?;
    }
    let created = execute(app, caller, move |planner| create(planner, &request)).await?;
    // A later registration ends the token. After one in between, nobody must learn the secret.
    if !is_unrestricted {
        node_keys::authorize_eviction(app, caller, &node).await?;
    }
    Ok(created)
}

/// The unused tokens of the subclusters that the sender may see, by node and expiry.
pub fn list(planner: &CredentialPlanner<'_>) -> Vec<JoinTokenStatus> {
    let unused = planner.state.unused_join_tokens(planner.now).map(|(_, token)| status_of(token));
    let mut tokens = Vec::from_iter(unused.filter(|token| planner.actor.sees(&token.subcluster)));
    tokens
        .sort_by(|first, second| (&first.node, first.expires).cmp(&(&second.node, second.expires)));
    tokens
}

/// Revokes a node's unused tokens, but not its key.
///
/// # Errors
/// `not-found` if the node has no unused token, which may mean that someone has used it, and `forbidden` unless the
/// sender controls the subcluster of each token.
pub fn revoke(planner: &CredentialPlanner<'_>, name: &str) -> Result<CredentialPlan<Done>, Error> {
    let node = node_name(name)?;
    let unused = planner.state.unused_join_tokens(planner.now).map(|(_, token)| token);
    let tokens = Vec::from_iter(unused.filter(|token| token.node == node));
    if tokens.is_empty() {
        let hint = if planner.state.node_keys.is_registered(&node) {
            format!(
                "if someone else has used a token, run `eccfg nodes revoke {name}` to revoke the key"
            )
        } else {
            "to list the tokens, run `eccfg token list --nodes`".to_owned()
        };
        let message = Message::new(format!("node {name} has no unused token")).hint(hint);
        return Err(Error::NotFound(message));
    }
    tokens.iter().try_for_each(|token| planner.authorize(Action::EvictNode(&token.subcluster)))?;
    Ok(CredentialPlan::new(
        Some(Command::ChangeJoinTokens(JoinTokenChange::Revoke { node })),
        |_| Done {},
    ))
}

/// Registers a node with a join token. `key` is the key that the connection authenticated with.
///
/// # Errors
/// [`Error::Unauthorized`] if the token is unknown, has ended or was used by another key, and [`Error::BadRequest`] if
/// a name is malformed or the key is missing. [`Error::Forbidden`] if the token is for another subcluster. Also fails
/// if the change cannot be committed.
pub async fn register(
    app: &Arc<App>,
    secret: &str,
    wanted: &NodeKeyRequest,
    key: Option<&str>,
    client: IpAddr,
) -> Result<(), Error> {
    // A malformed request is not a failed login.
    let registration = wanted.registration(key)?;
    let hash = hash_secret(secret);
    let find = || find_usable(app, &hash, &registration.key, client);
    let digest = Sha256::digest(secret).into();
    let throttle = &app.logins.throttle;
    // Another member may have created the token a moment ago.
    if find().is_none() && !throttle.was_rejected(client, &digest) && !throttle.is_throttled(client)
    {
        let _ = app.log.catch_up().await;
    }
    let Some((token, rules)) = find() else {
        return Err(login::reject_login(app, "a node token", client, digest).into());
    };

    let node = &wanted.node;
    let bound = &token.subcluster;
    let requested = registration.own_subcluster();
    if bound != requested {
        let message =
            Message::new(format!("the node token is for subcluster {bound}, not {requested}"))
                .hint(format!(
                    "to join {bound}, add `--clustername {bound}` to the bootstrap command"
                ))
                .hint(format!(
                    "to join {requested}, run `ecconfigd token --node {node} --subcluster \
                     {requested}` on a server"
                ));
        return Err(Error::Forbidden(message));
    }

    let authority =
        Authority::new(format!("node {node}"), client.to_string(), Credential::JoinToken(hash));
    let what = format!("registered itself with a token from {}", token.by);
    let submission = Submission {
        intent: vec![AuditEvent::in_subcluster(AuditAction::Node, bound, what)],
        ..Authority { rules, ..authority }.into()
    };
    let command = Command::ChangeNodeKeys(NodeKeyChange::Register(registration));
    let log = app.log.clone();
    Ok(app.pools.pushes.run(client, move || log.submit_blocking(submission, command)).await??)
}

/// The token, if this key may use it, with the generation of the rules that apply to its parent.
fn find_usable(
    app: &App,
    hash: &str,
    key: &str,
    client: IpAddr,
) -> Option<(JoinToken, Option<u64>)> {
    let state = app.log.state();
    state.rights_of(&Credential::JoinToken(hash.to_owned()), app.log.time().latest)?;
    let token = state.join_tokens.get(hash)?.clone();
    // The same key may retry, in case the response to its registration was lost.
    if token.used_by.as_ref().is_some_and(|user| user != key) {
        return None;
    }
    if token.parent == Credential::Host {
        return Some((token, None));
    }
    let parent = Caller::acting_for(app, &token.parent, client)?;
    parent.may(app, Action::RegisterNode(&token.subcluster)).then_some((token, parent.rules()))
}
