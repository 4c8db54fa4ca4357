//! Creating, listing and revoking API tokens. [`crate::login::token`] authenticates them.

use std::cell::LazyCell;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;

use ecconfigd_accounts::{self as accounts, Rights, Role, StoredAccount};
use ecconfigd_api::{
    CreatedToken, MAX_TOKEN_DAYS, MAX_TOKEN_NAME, OWN_TOKEN, RevocationImpact, TokenPermission,
    TokenRequest, TokenRevocation, TokenStatus,
};
use ecconfigd_base::message::Message;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_momentum::masking::API_TOKEN_PREFIX;
use ecconfigd_policy::PolicyRejection;
use ecconfigd_policy::access::{Action, Actor};
use ecconfigd_state::{ApiToken, ApiTokenChange, Command, Credential};

use super::accounts::public;
use super::impact::{EndingCredential, Forecast};
use super::{
    CredentialPlan, CredentialPlanner, DAY, generate_secret, hash_secret, lifetime, parse_role,
    query, with_planner,
};
use crate::login::token::id_of;
use crate::{App, Caller, Error};

const DEFAULT_LIFETIME: u64 = 90 * DAY;

/// Creates a token, whose parent is the sender's password, or root.
///
/// # Errors
/// `password-required` if the sender uses a token, and [`Error::BadRequest`] if a limit is invalid or exceeds the
/// account's rights.
pub fn create(
    planner: &CredentialPlanner<'_>,
    request: TokenRequest,
) -> Result<CredentialPlan<CreatedToken>, Error> {
    planner.authorize(Action::ChangeOwnTokens)?;
    check_name(&request.name)?;
    if request.login && (request.role.is_some() || !request.subclusters.is_empty()) {
        return Err(Error::BadRequest(
            "a login has the role and the subclusters of its account".into(),
        ));
    }
    let (account_name, account) = owner(planner, &request)?;
    let rights = requested_rights(planner, &request, account_name, &account.rights)?;
    let permissions = BTreeSet::from_iter(request.permissions.iter().copied());
    if let Some(permission) = permissions.first()
        && rights.role != Role::Administrator
    {
        let role = rights.role;
        return Err(Error::BadRequest(
            format!("a token with the {role} role cannot have the permission {permission}").into(),
        ));
    }

    let secret = format!("{API_TOKEN_PREFIX}{}", generate_secret()?);
    let token = ApiToken {
        hash: hash_secret(&secret),
        account: account_name.to_owned(),
        password_id: account.password_id(),
        parent: planner.credential.clone(),
        name: request.name.clone(),
        is_login: request.login,
        rights,
        permissions,
        created: planner.now,
        expires: planner.now
            + lifetime(request.expires_in.unwrap_or(DEFAULT_LIFETIME), MAX_TOKEN_DAYS)?,
        last_used: None,
    };
    let status = status_of(&token, &token.rights, true);
    let change = ApiTokenChange::Create { id: status.id.clone(), token: token.into() };
    Ok(CredentialPlan::new(Some(Command::ChangeApiTokens(change)), |_| CreatedToken {
        token: secret,
        status,
    }))
}

/// The account that a new token acts for.
fn owner<'a>(
    planner: &'a CredentialPlanner<'_>,
    request: &'a TokenRequest,
) -> Result<(&'a str, &'a StoredAccount), Error> {
    let Some(name) = request.account.as_deref().or(planner.account()) else {
        return Err(Error::BadRequest(
            Message::new("an API token needs an account, and root has none")
                .hint("to name the account that the token acts for, add `--account NAME`")
                .hint(
                    "to create one for a program, run `eccfg account add --no-password --role \
                     administrator ci`",
                ),
        ));
    };

    let is_own = planner.account() == Some(name);
    if !is_own {
        planner.authorize(Action::ManageAccounts)?;
        accounts::check_name(name).map_err(public)?;
    }
    let account = planner.state.accounts.get(name);
    let account = account.ok_or_else(|| public(accounts::Error::NoAccount(name.to_owned())))?;
    if !is_own && request.login {
        return Err(Error::BadRequest("a login needs the password of its own account".into()));
    }
    // The token would let one person act as another.
    if !is_own && account.password.is_some() && planner.actor != Actor::Root {
        let message = Message::new(format!(
            "account {name} has a password, so only it can create its tokens"
        ))
        .hint(format!("to log in with it, replace `--account {name}` with `--username {name}`"));
        return Err(Error::Forbidden(message));
    }
    if account.rights.role == Role::Service {
        return Err(PolicyRejection::ServiceTokens { account: name.to_owned() }.into());
    }
    Ok((name, account))
}

fn requested_rights(
    planner: &CredentialPlanner<'_>,
    request: &TokenRequest,
    account: &str,
    of_account: &Rights,
) -> Result<Rights, Error> {
    let mut rights = of_account.clone();
    if let Some(role) = &request.role {
        rights.role = parse_role(role)?;
    }
    if !of_account.includes(&rights) {
        return Err(Error::BadRequest(
            format!(
                "cannot create a token with the {} role ({account} has the {} role)",
                rights.role, of_account.role
            )
            .into(),
        ));
    }

    if !request.subclusters.is_empty() {
        rights.subclusters = planner.scope(request.subclusters.clone())?;
    }
    if !of_account.includes(&rights) {
        return Err(Error::BadRequest(
            format!(
                "cannot create a token for {} ({account} is limited to {})",
                rights.subclusters, of_account.subclusters
            )
            .into(),
        ));
    }
    Ok(rights)
}

fn check_name(name: &str) -> Result<(), Error> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b".-_@".contains(&byte);
    let is_valid = name.len() <= MAX_TOKEN_NAME
        && name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.bytes().all(is_allowed);
    if is_valid {
        return Ok(());
    }
    Err(Error::BadRequest(
        format!(
            "invalid token name: use up to {MAX_TOKEN_NAME} letters, digits, ., -, _ and @, \
             starting with a letter or digit"
        )
        .into(),
    ))
}

/// `rights` are those that the token has now.
fn status_of(token: &ApiToken, rights: &Rights, valid: bool) -> TokenStatus {
    let mut role = rights.role;
    let mut subclusters = rights.subclusters.to_list().unwrap_or_default();
    // An empty list would mean all subclusters.
    if rights.subclusters.is_empty() {
        role = Role::Reader;
        subclusters.push(GLOBAL.to_owned());
    }
    let is_granted = |permission: &TokenPermission| {
        role == Role::Administrator && (token.is_login || token.permissions.contains(permission))
    };
    TokenStatus {
        id: id_of(&token.hash).to_owned(),
        name: token.name.clone(),
        account: token.account.clone(),
        created_by: token.other_creator().map(str::to_owned),
        valid,
        login: token.is_login,
        permissions: TokenPermission::ALL
            .into_iter()
            .filter(is_granted)
            .map(|permission| permission.to_string())
            .collect(),
        role: role.to_string(),
        subclusters,
        created: token.created,
        expires: token.expires,
        last_used: token.last_used,
    }
}

/// The tokens that the sender may see, by account and name. An unrestricted administrator sees all, a token that is
/// limited to subclusters only itself, and anyone else those of their account. An expired token is included while
/// anything that it has created exists, unless a newer one has its name.
pub fn list(planner: &CredentialPlanner<'_>) -> Vec<TokenStatus> {
    let sees_all = planner.authorize(Action::ReadAllTokens).is_ok();
    let only = own_id(planner).filter(|_| planner.actor.is_confined());
    let visible = planner.state.api_tokens.iter().filter(|(id, token)| match only {
        Some(own) => own == *id,
        None => sees_all || planner.account() == Some(&token.account),
    });

    let in_use = LazyCell::new(|| planner.state.tokens_in_use());
    let revocable = visible.filter_map(|(id, token)| {
        match planner.state.rights_of(&Credential::ApiToken(id.clone()), planner.now) {
            Some(rights) => Some(status_of(token, &rights, true)),
            None => in_use.contains(id).then(|| status_of(token, &token.rights, false)),
        }
    });
    let mut list = Vec::from_iter(revocable);
    // Of the tokens with one name, this keeps the valid one, or else the newest.
    list.sort_by_cached_key(|token| {
        (token.account.clone(), token.name.clone(), Reverse((token.valid, token.created)))
    });
    list.dedup_by(|later, first| later.account == first.account && later.name == first.name);
    list
}

/// The ID of the token that the sender has authenticated with.
fn own_id<'a>(planner: &'a CredentialPlanner<'_>) -> Option<&'a str> {
    match &planner.credential {
        Credential::ApiToken(id) => Some(id),
        _ => None,
    }
}

/// The token with this ID, which may be [`OWN_TOKEN`].
///
/// # Errors
/// `not-found` unless [`list`] has it.
pub async fn look_up(app: &Arc<App>, caller: &Caller, id: String) -> Result<TokenStatus, Error> {
    // A client begins with this request, which must therefore not wait for a quorum.
    if id == OWN_TOKEN {
        return with_planner(app, caller, |planner| find(planner, OWN_TOKEN)).await;
    }
    query(app, caller, move |planner| find(planner, &id)).await
}

fn find(planner: &CredentialPlanner<'_>, id: &str) -> Result<TokenStatus, Error> {
    let id = own_id(planner).filter(|_| id == OWN_TOKEN).unwrap_or(id);
    let found = list(planner).into_iter().find(|token| token.id == id);
    let missing =
        Message::new("no such API token").hint("to list the tokens, run `eccfg token list`");
    found.ok_or_else(|| Error::NotFound(missing))
}

/// What [`revoke`] would end.
///
/// # Errors
/// Same as [`look_up`].
pub fn impact(planner: &CredentialPlanner<'_>, id: &str) -> Result<RevocationImpact, Error> {
    let ids = planner.state.api_tokens.namesakes(&[find(planner, id)?.id].into());
    let command =
        Command::ChangeApiTokens(ApiTokenChange::Revoke { ids: ids.clone(), revokes_nodes: false });
    Ok(Forecast::of(planner, &command, EndingCredential::Token { ids })?.impact)
}

/// Revokes a token, and with `revokes_nodes` the keys of the nodes that it has registered. A token that revokes itself
/// only expires, or a thief could put what it has created out of reach.
///
/// # Errors
/// Same as [`look_up`], and `password-required` if a token revokes another one, or any node's key.
pub fn revoke(
    planner: &CredentialPlanner<'_>,
    id: &str,
    revokes_nodes: bool,
) -> Result<CredentialPlan<TokenRevocation>, Error> {
    let is_itself = own_id(planner).is_some_and(|own| [OWN_TOKEN, own].contains(&id));
    if !is_itself || revokes_nodes {
        planner.authorize(Action::ChangeOwnTokens)?;
    }
    let status = find(planner, id)?;
    if planner.account() != Some(&status.account) {
        planner.authorize(Action::RevokeAnyToken)?;
    }

    let ids = planner.state.api_tokens.namesakes(&[status.id.clone()].into());
    let command = Command::ChangeApiTokens(if is_itself {
        ApiTokenChange::LogOut { id: status.id.clone() }
    } else {
        ApiTokenChange::Revoke { ids: ids.clone(), revokes_nodes }
    });
    let forecast = Forecast::of(planner, &command, EndingCredential::Token { ids })?;
    // Owning the token is not enough: the account may have lost a subcluster since it registered a node.
    if revokes_nodes && planner.authorize(Action::RevokeAnyToken).is_err() {
        for key in &forecast.impact.nodes {
            planner.authorize(Action::EvictNode(key.subcluster.as_deref().unwrap_or("default")))?;
        }
    }
    Ok(CredentialPlan::new(Some(command), |committed| TokenRevocation {
        status,
        impact: forecast.confirm(committed.state),
        missed: committed.missed,
    }))
}
