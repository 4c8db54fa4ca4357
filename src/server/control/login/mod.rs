//! Login with a password or an API token, shared by the API and the console.

mod attempts;
mod password;
mod throttle;
pub mod token;

use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::Arc;

use ecconfigd_accounts::{
    self as accounts, Account, LastLogins, MAX_PASSWORD, PasswordCache, Role, SERVICE,
    StoredAccount,
};
use ecconfigd_base::layout::Layout;
use ecconfigd_base::time::unix_now;
use ecconfigd_http::ConnectedClient;
use ecconfigd_policy::{PolicyRejection, roles};
use ecconfigd_replication::Log;
use ecconfigd_settings::ActiveSettings;
use parking_lot::Mutex;

use self::attempts::LoginAttempts;
use self::throttle::LoginThrottle;
use crate::{App, Caller, Error};

pub(crate) use self::password::reject_login;
#[cfg(test)]
pub(crate) use self::throttle::REJECTED_BYTES;

/// Maximum number of failed logins kept. They stay out of the replicated audit trail, which anyone could then flood.
const MAX_FAILURES: usize = 100;

/// Authenticates accounts against this member's copy of the replicated state.
pub struct AccountStore {
    passwords: PasswordCache,
    log: Arc<Log>,
}

impl AccountStore {
    pub(crate) fn new(log: Arc<Log>) -> Result<Self, accounts::Error> {
        Ok(Self { passwords: PasswordCache::new()?, log })
    }

    /// The account with this name, as it is now.
    pub fn get(&self, name: &str) -> Option<StoredAccount> {
        self.log.state().accounts.get(name).cloned()
    }

    /// The stored form of an authenticated account.
    ///
    /// # Errors
    /// [`Error::Unauthorized`] if its password or rights have changed since the authentication.
    pub fn unchanged(&self, account: &Account) -> Result<StoredAccount, Error> {
        let stored = self.get(&account.name);
        stored
            .filter(|stored| stored.authenticated(&account.name) == *account)
            .ok_or(Error::Unauthorized)
    }

    /// The account, if this password has already been verified.
    fn recall(&self, name: &str, password: &str) -> Option<Account> {
        let state = self.log.state();
        let stored = state.accounts.get(name);
        let is_known = self.passwords.contains(name, password, stored);
        Some(stored.filter(|_| is_known)?.authenticated(name))
    }

    /// The account, if the password is correct. Blocks.
    fn verify(&self, name: &str, password: &str) -> Option<Account> {
        let stored = self.get(name);
        let is_correct = self.passwords.verify(name, password, stored.as_ref());
        Some(stored.filter(|_| is_correct)?.authenticated(name))
    }

    fn tag(&self, name: &str, password: &str) -> [u8; 32] {
        self.passwords.tag(name, password, self.log.state().accounts.get(name))
    }
}

/// A failed login to this server.
#[derive(Clone)]
pub struct FailedLogin {
    /// The time in Unix seconds.
    pub when: i64,
    /// The account, or a placeholder if it does not exist.
    pub who: String,
    /// The client's address.
    pub from: IpAddr,
}

/// This server's login state.
pub struct Logins {
    pub(crate) throttle: LoginThrottle,
    attempts: Arc<LoginAttempts>,
    /// The time and address of each account's last login to this server.
    pub last: LastLogins,
    failures: Mutex<VecDeque<FailedLogin>>,
    token_uses: token::RecordedUses,
}

impl Logins {
    pub(crate) fn load(layout: &Layout) -> Self {
        Self {
            throttle: LoginThrottle::default(),
            attempts: Arc::default(),
            last: LastLogins::load(layout.logins()),
            failures: Mutex::default(),
            token_uses: token::RecordedUses::default(),
        }
    }

    /// Saves the last login times. Blocks.
    pub fn save(&self, accounts: &AccountStore) {
        self.last.save(|name| accounts.get(name).is_some());
    }

    /// Records a failed login. An unknown name is omitted, because it may be a password typed into the wrong field.
    fn record_failure(&self, name: &str, is_known: bool, client: IpAddr) {
        let who = if is_known { name } else { "an unknown user" };
        let mut failures = self.failures.lock();
        failures.truncate(MAX_FAILURES - 1);
        failures.push_front(FailedLogin { when: unix_now(), who: who.to_owned(), from: client });
    }

    /// The most recent failed logins, newest first.
    pub fn failures(&self) -> VecDeque<FailedLogin> {
        self.failures.lock().clone()
    }
}

/// Maximum length of an account name, in bytes. Longer names are rejected without a lookup.
const MAX_NAME: usize = 64;

/// Authenticates a name and password from a header or a form. `bytes` returns the memory that the request holds while
/// it waits.
///
/// # Errors
/// [`Error::Unauthorized`] if the password is wrong, [`Error::Forbidden`] if the shared node password is disabled, and
/// [`Error::TooManyLogins`] or [`Error::Busy`] if the password cannot be checked now.
pub async fn log_in(
    app: &Arc<App>,
    name: &str,
    password: &str,
    client: IpAddr,
    bytes: impl FnOnce() -> usize,
) -> Result<Caller, Error> {
    // A session that was opened with a token would have all the rights of its account.
    if ecconfigd_api::is_api_token(password) {
        return Err(PolicyRejection::PasswordRequired { action: "use the console" }.into());
    }
    if name.len() > MAX_NAME || password.len() > MAX_PASSWORD {
        let tag = app.accounts.tag(name, password);
        return Err(password::reject_login(app, "?", client, tag).into());
    }
    let account = password::check(app, name, password, client, bytes).await?;
    admit(app, account, client)
}

/// Like [`log_in`], but a connection that repeats the password of its last login is not guessing, and is not throttled.
///
/// # Errors
/// Same as [`log_in`].
pub async fn log_in_on(
    app: &Arc<App>,
    connection: &ConnectedClient,
    name: &str,
    password: &str,
    client: IpAddr,
    bytes: impl FnOnce() -> usize,
) -> Result<Caller, Error> {
    let tag = app.accounts.tag(name, password);
    if connection.repeats_login(&tag)
        && let Some(account) = app.accounts.recall(name, password)
    {
        return admit(app, account, client);
    }
    let caller = log_in(app, name, password, client, bytes).await?;
    connection.set_login(tag);
    Ok(caller)
}

/// Completes the login of an account whose password is correct.
///
/// # Errors
/// [`Error::Forbidden`] for the shared node account if the settings require node keys.
pub fn admit(app: &App, account: Account, client: IpAddr) -> Result<Caller, Error> {
    check_shared_password(&app.settings(), &account)?;
    let caller = Caller::new(app, account, client);
    app.logins.last.note(&caller.account().name, client);
    Ok(caller)
}

/// Fails for the account that nodes share, if the settings require node keys.
pub(crate) fn check_shared_password(
    settings: &ActiveSettings,
    account: &Account,
) -> Result<(), Error> {
    if account.name == SERVICE && account.role == Role::Service {
        roles::check_shared_password(settings)?;
    }
    Ok(())
}
