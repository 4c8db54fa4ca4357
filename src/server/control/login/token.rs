//! Authentication with an API token. The token is looked up on every request, so revoking it also takes effect on open
//! connections.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ecconfigd_accounts::Account;
use ecconfigd_policy::tokens::TokenLimits;
use ecconfigd_replication::{CredentialLog, Submission};
use ecconfigd_state::{ApiToken, ApiTokenChange, Command, Credential};
use parking_lot::Mutex;
use sha2::{Digest, Sha256};
use tokio::time::{sleep, timeout};

use super::throttle::Decision;
use crate::credentials::hash_secret;
use crate::{App, Caller, Error};

/// The number of leading digits of a token's hash that are its ID.
const ID_LENGTH: usize = 16;
/// A token's use is written to the log at most once in this many seconds.
const USE_PRECISION: i64 = 10 * 60;
/// How long an unknown token waits for this member to catch up. Other logins from its address wait meanwhile.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);

/// The API token that a request authenticated with.
#[derive(Clone, Debug)]
pub struct AuthenticatedToken {
    stored: Arc<ApiToken>,
}

impl AuthenticatedToken {
    /// The token's public ID.
    pub fn id(&self) -> &str {
        id_of(&self.stored.hash)
    }

    /// When the changes that the token has submitted end, in Unix seconds. Those of a login outlive it.
    pub(crate) fn deadline(&self) -> Option<i64> {
        (!self.stored.is_login).then_some(self.stored.expires)
    }

    /// The token's account, name and limits.
    pub fn limits(&self) -> TokenLimits<'_> {
        limits_of(&self.stored)
    }

    pub(crate) fn credential(&self) -> Credential {
        Credential::ApiToken(self.id().to_owned())
    }
}

pub(crate) fn limits_of(token: &ApiToken) -> TokenLimits<'_> {
    TokenLimits {
        account: &token.account,
        name: &token.name,
        is_login: token.is_login,
        permissions: &token.permissions,
        creator: token.other_creator(),
    }
}

/// The ID of the token with this hex SHA-256.
pub(crate) fn id_of(hash: &str) -> &str {
    hash.get(..ID_LENGTH).unwrap_or(hash)
}

/// The caller that the token with this ID stands for now, if it is valid. This does not count as a use.
pub(crate) fn caller_of(app: &App, id: &str, client: IpAddr) -> Option<Caller> {
    let state = app.log.state();
    let rights = state.rights_of(&Credential::ApiToken(id.to_owned()), app.log.time().latest)?;
    let token = state.api_tokens.get(id)?;
    let account = Account::without_password(token.account.clone(), rights);
    let token = AuthenticatedToken { stored: token.clone().into() };
    Some(Caller::of_token(app, account, token, client))
}

/// Authenticates an API token. `bytes` returns the memory that the request holds while it waits.
///
/// # Errors
/// [`Error::InvalidToken`], which counts as a failed login, and [`Error::TooManyLogins`] or [`Error::Busy`] if the
/// token cannot be checked now.
pub async fn log_in(
    app: &Arc<App>,
    secret: &str,
    client: IpAddr,
    bytes: impl FnOnce() -> usize,
) -> Result<Caller, Error> {
    let hash = hash_secret(secret);
    let id = id_of(&hash);
    // Only hashes are compared, so the timing reveals nothing about the secret.
    let is_same = |caller: &Caller| caller.token().is_some_and(|token| token.stored.hash == hash);
    let authenticate = || caller_of(app, id, client).filter(is_same);
    let mut caller = authenticate();
    if caller.is_none() {
        let throttle = &app.logins.throttle;
        let tag = Sha256::digest(secret).into();
        if throttle.was_rejected(client, &tag) {
            return Err(Error::InvalidToken);
        }
        let _share = app.quotas.requests.take(client, bytes())?;
        // Spawned, so that a canceled request still ends its delay.
        tokio::spawn(delay(app.clone(), client)).await.map_err(|_| Error::Panicked)??;
        caller = authenticate();
        if caller.is_none() {
            super::reject_login(app, "an API token", client, tag);
        }
    }

    let caller = caller.ok_or(Error::InvalidToken)?;
    super::check_shared_password(&app.settings(), caller.account())?;
    app.logins.last.note(&caller.account().name, client);
    record_use(app, id);
    Ok(caller)
}

/// Throttles an unknown token like a password, and then waits for this member to catch up, because another member may
/// have created the token or its account a moment ago.
async fn delay(app: Arc<App>, client: IpAddr) -> Result<(), Error> {
    let throttle = &app.logins.throttle;
    let mut permit = throttle.acquire(client).await?;
    match throttle.decide(client) {
        Decision::Check => {}
        Decision::Reject => return Err(Error::TooManyLogins),
        Decision::Delay(delay) => {
            drop(permit);
            sleep(delay).await;
            throttle.delayed(client);
            permit = throttle.acquire(client).await?;
        }
    }
    let _ = timeout(CATCH_UP_TIMEOUT, app.log.catch_up()).await;
    drop(permit);
    Ok(())
}

/// When this member last tried to record the use of each token. Without a quorum, the log's own time does not advance.
#[derive(Default)]
pub(super) struct RecordedUses(Mutex<HashMap<String, i64>>);

fn record_use(app: &Arc<App>, id: &str) {
    let when = app.now();
    let is_recent = |time: i64| when - time < USE_PRECISION;
    if app.log.state().api_tokens.get(id).and_then(|token| token.last_used).is_some_and(is_recent) {
        return;
    }

    let mut recorded = app.logins.token_uses.0.lock();
    if recorded.get(id).copied().is_some_and(is_recent) {
        return;
    }
    recorded.retain(|_, time| is_recent(*time));
    recorded.insert(id.to_owned(), when);
    let app = app.clone();
    let command = Command::ChangeApiTokens(ApiTokenChange::RecordUse { id: id.to_owned(), when });
    // Not supervised: the task is scoped to one request.
    tokio::spawn(async move {
        if let Err(error) =
            CredentialLog::of(&app.log).submit(Submission::by_server(), command).await
        {
            tracing::debug!("cannot record the use of an API token: {error}");
        }
    });
}
