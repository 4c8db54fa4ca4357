//! Creating, listing and revoking API tokens. [`crate::login::token`] authenticates them.

use std::sync::Arc;

use ecconfigd_accounts::{Role, salt_of};
use ecconfigd_api::{
    CreatedToken, MAX_TOKEN_DAYS, MAX_TOKEN_NAME, OWN_TOKEN, TokenRequest, TokenRevocation,
    TokenStatus,
};
use ecconfigd_momentum::masking::API_TOKEN_PREFIX;
use ecconfigd_policy::access::Action;
use ecconfigd_replication::ApiTokenLog;
use ecconfigd_repository as repository;
use ecconfigd_state::{ApiToken, ApiTokenChange};

use crate::login::token::{id_of, limits_of, valid};
use crate::{App, Caller, Error, join_token};

const DAY: u64 = 24 * 60 * 60;
const DEFAULT_LIFETIME: u64 = 90 * DAY;
/// Maximum number of subclusters that a token can list.
const MAX_SUBCLUSTERS: usize = 32;

/// Creates a token for the caller's account.
///
/// # Errors
/// `password-required` if the caller uses a token, `already-exists` if the name is in use, and [`Error::BadRequest`] if
/// a limit is invalid or exceeds the account's role. Also fails if the change cannot be committed.
pub async fn create(
    app: &Arc<App>,
    caller: &Caller,
    TokenRequest { name, role, mut subclusters, expires_in }: TokenRequest,
) -> Result<CreatedToken, Error> {
    caller.authorize(app, Action::ChangeOwnTokens).await?;
    let hash = app.accounts.unchanged(&caller.account)?.hash;
    let salt = salt_of(&hash).ok_or(Error::Unauthorized)?.to_owned();
    check_name(&name)?;
    let parse = |text: String| text.escape_debug().to_string().parse::<Role>();
    let role = role.map_or(Ok(caller.role()), parse).map_err(Error::BadRequest)?;
    let created = app.now();
    let expires = created + lifetime(expires_in.unwrap_or(DEFAULT_LIFETIME), MAX_TOKEN_DAYS)?;
    subclusters.sort_unstable();
    subclusters.dedup();
    if subclusters.len() > MAX_SUBCLUSTERS {
        let text = format!("a token can be limited to at most {MAX_SUBCLUSTERS} subclusters");
        return Err(Error::BadRequest(text));
    }
    for name in &subclusters {
        app.subcluster(caller, name.clone()).await?;
    }
    let secret = format!("{API_TOKEN_PREFIX}{}", join_token::generate()?);
    let token = ApiToken {
        hash: join_token::hash(&secret),
        account: caller.account.name.clone(),
        salt,
        name,
        role,
        subclusters,
        created,
        expires,
        last_used: None,
    };
    if limits_of(&token).effective_role(caller.role()) != role {
        return Err(Error::BadRequest(format!(
            "cannot create a token with the {role} role ({} has the {} role)",
            token.account,
            caller.role()
        )));
    }
    let status = status_of(token.clone(), caller.role());
    let change = ApiTokenChange::Create { id: status.id.clone(), token };
    ApiTokenLog::of(&app.log).change(caller.submission(), change).await?;
    Ok(CreatedToken { token: secret, status })
}

fn check_name(name: &str) -> Result<(), Error> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b".-_@".contains(&byte);
    let is_valid = name.len() <= MAX_TOKEN_NAME
        && name.starts_with(|first: char| first.is_ascii_alphanumeric())
        && name.bytes().all(is_allowed);
    is_valid.then_some(()).ok_or_else(|| {
        Error::BadRequest(format!(
            "invalid token name: use up to {MAX_TOKEN_NAME} letters, digits, ., -, _ and @, starting with a \
             letter or digit"
        ))
    })
}

/// Checks a requested lifetime in seconds.
pub(crate) fn lifetime(seconds: u64, max_days: u64) -> Result<i64, Error> {
    match (1..=max_days * DAY).contains(&seconds) {
        true => Ok(seconds.cast_signed()),
        false => Err(Error::BadRequest(format!(
            "the lifetime of this token must be between 1 second and {max_days} days"
        ))),
    }
}

fn status_of(token: ApiToken, of_account: Role) -> TokenStatus {
    TokenStatus {
        id: id_of(&token.hash).to_owned(),
        role: limits_of(&token).effective_role(of_account).to_string(),
        name: token.name,
        account: token.account,
        subclusters: token.subclusters,
        created: token.created,
        expires: token.expires,
        last_used: token.last_used,
    }
}

/// The valid tokens that the caller may see, by account and name. An unrestricted administrator sees all, a token that
/// is limited to subclusters only itself, and anyone else those of their account. Without a quorum, the list may be
/// out of date.
pub async fn list(app: &App, caller: &Caller) -> Vec<TokenStatus> {
    // Another member may have created a token a moment ago.
    let _ = app.log.catch_up().await;
    let sees_all = caller.authorize(app, Action::ReadAllTokens).await.is_ok();
    let only = caller.token.as_ref().filter(|token| token.limits().is_confined());
    let state = app.log.state();
    let visible = state.api_tokens.iter().filter(|(id, token)| match only {
        Some(own) => own.id() == *id,
        None => sees_all || token.account == caller.account.name,
    });
    let tokens = visible.filter_map(|(id, _)| valid(app, id));
    let mut list = Vec::from_iter(tokens.map(|(token, role)| status_of(token, role)));
    list.sort_by(|a, b| (&a.account, &a.name).cmp(&(&b.account, &b.name)));
    list
}

/// The token with this ID, which may be [`OWN_TOKEN`].
///
/// # Errors
/// `not-found` unless [`list`] has it.
pub async fn find(app: &App, caller: &Caller, id: &str) -> Result<TokenStatus, Error> {
    let found = match caller.token.as_ref().filter(|own| [OWN_TOKEN, own.id()].contains(&id)) {
        Some(own) => valid(app, own.id()).map(|(token, role)| status_of(token, role)),
        None => list(app, caller).await.into_iter().find(|token| token.id == id),
    };
    let missing = "no such API token\nhint: to list the tokens, run `eccfg token list`";
    found.ok_or_else(|| repository::Error::NotFound(missing.into()).into())
}

/// Revokes the token with this ID, which may be [`OWN_TOKEN`]. When this returns, only the members that the result
/// names can still accept it.
///
/// # Errors
/// Same as [`find`], and `password-required` if a token revokes another one. Also fails if the change cannot be
/// committed.
pub async fn revoke(app: &App, caller: &Caller, id: &str) -> Result<TokenRevocation, Error> {
    let is_itself = caller.token.as_ref().is_some_and(|own| [OWN_TOKEN, own.id()].contains(&id));
    if !is_itself {
        caller.authorize(app, Action::ChangeOwnTokens).await?;
    }
    let status = find(app, caller, id).await?;
    if status.account != caller.account.name {
        caller.authorize(app, Action::RevokeAnyToken).await?;
    }
    let log = ApiTokenLog::of(&app.log);
    log.change(caller.submission(), ApiTokenChange::Revoke { id: status.id.clone() }).await?;
    Ok(TokenRevocation { status, missed: log.propagate().await })
}
