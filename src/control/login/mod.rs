//! Login with a password or an API token, shared by the API and the console.

mod attempts;
pub mod management;
mod password;
mod throttle;
pub mod token;

use std::collections::VecDeque;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;

use ecconfigd_accounts::{
    self as accounts, Account, Accounts, AccountsFile, CurrentAccounts, LastLogins, MAX_PASSWORD,
    Role, SERVICE,
};
use ecconfigd_base::audit::AuditRecord;
use ecconfigd_base::layout::Layout;
use ecconfigd_policy::{PolicyRejection, roles};
use ecconfigd_replication::Log;
use parking_lot::Mutex;
use tracing::Instrument;

use self::attempts::LoginAttempts;
use self::password::OfferedCredentials;
use self::throttle::LoginThrottle;
use crate::{App, Caller, Error};

pub(crate) use self::password::reject_login;
#[cfg(test)]
pub(crate) use self::throttle::REJECTED_BYTES;

/// Maximum number of failed logins kept. They stay out of the replicated audit trail, which anyone could then flood.
const MAX_FAILURES: usize = 100;

/// Combines the replicated accounts with the accounts in this host's files.
pub struct AccountStore {
    current: CurrentAccounts,
    file: AccountsFile,
    htdigest: PathBuf,
    log: Arc<Log>,
}

impl AccountStore {
    pub(crate) fn open(layout: &Layout, log: Arc<Log>) -> Result<Self, accounts::Error> {
        let (file, htdigest) = (AccountsFile::of(layout), layout.htdigest());
        let current = CurrentAccounts::new(Accounts::load(&file, &htdigest, log.accounts())?);
        Ok(Self { current, file, htdigest, log })
    }

    /// The most recently loaded accounts. Never blocks.
    pub fn load(&self) -> Arc<Accounts> {
        self.current.load()
    }

    /// Reloads the accounts. Blocks.
    ///
    /// # Errors
    /// If the accounts cannot be read, in which case the previous ones stay in use.
    pub fn reload(&self) -> Result<(), accounts::Error> {
        self.current.reload(|previous| {
            let replicated = self.log.accounts();
            let accounts = Accounts::load(&self.file, &self.htdigest, replicated)?;
            for name in accounts.ignored_htdigest_changes(previous) {
                tracing::warn!(
                    account = name,
                    "ignoring the new password of account {name} in {}, because the account was migrated at \
                     its first login; run `ecconfigd passwd {name}`",
                    self.htdigest.display(),
                );
            }
            Ok(accounts)
        })
    }

    /// The accounts as they are on disk right now. File changes are otherwise detected with a delay, and a new password
    /// should work immediately. Blocks.
    pub fn fresh(&self) -> Arc<Accounts> {
        if !self.is_current(&self.load())
            && let Err(error) = self.reload()
        {
            tracing::error!("cannot reload the accounts, keeping the previous ones: {error}");
        }
        self.current.load()
    }

    /// Whether the accounts on disk are still these. Blocks.
    fn is_current(&self, accounts: &Accounts) -> bool {
        accounts.are_current(&self.file, &self.htdigest, self.log.accounts().as_ref())
    }
}

/// This server's login state.
pub struct Logins {
    pub(crate) throttle: LoginThrottle,
    attempts: Arc<LoginAttempts>,
    /// The time and address of each account's last login to this server.
    pub last: LastLogins,
    failures: Mutex<VecDeque<AuditRecord>>,
    token_uses: token::RecordedUses,
}

impl Logins {
    pub(crate) fn load(layout: &Layout) -> Self {
        let (throttle, attempts, failures, token_uses) = Default::default();
        Self { throttle, attempts, last: LastLogins::load(layout.logins()), failures, token_uses }
    }

    /// Saves the last login times. Blocks.
    pub fn save(&self, accounts: &AccountStore) {
        let accounts = accounts.load();
        self.last.save(|name| accounts.contains(name));
    }

    /// Records a failed login. An unknown name is omitted, because it may be a password typed into the wrong field.
    fn record_failure(&self, name: &str, is_known: bool, client: IpAddr) {
        let who = if is_known { name } else { "an unknown user" };
        let mut failures = self.failures.lock();
        failures.truncate(MAX_FAILURES - 1);
        failures.push_front(AuditRecord::now(
            who,
            client.to_string(),
            "failed to log in to this server",
        ));
    }

    /// The most recent failed logins, newest first.
    pub fn failures(&self) -> VecDeque<AuditRecord> {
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
    (name, password): (&str, &str),
    client: IpAddr,
    bytes: impl FnOnce() -> usize,
) -> Result<Caller, Error> {
    // A session that was opened with a token would have all the rights of its account.
    if ecconfigd_api::is_api_token(password) {
        return Err(PolicyRejection::PasswordRequired { action: "use the console" }.into());
    }
    if name.len() > MAX_NAME || password.len() > MAX_PASSWORD {
        let tag = app.accounts.load().tag(name, password);
        return Err(password::reject_login(app, "?", client, tag).into());
    }
    let cached = app.accounts.load().recall(name, password);
    if let Some(account) = cached
        && app.logins.throttle.is_exempt(client, &account.name)
    {
        return admit(app, account, client);
    }
    let _share = app.quotas.requests.take(client, bytes())?;
    // Boxed to keep the future of every request small.
    let account = Box::pin(check(app, (name, password), client)).await?;
    admit(app, account, client)
}

/// Completes the login of an account whose password is correct.
///
/// # Errors
/// [`Error::Forbidden`] for the shared node account if the settings require node keys.
pub fn admit(app: &App, account: Account, client: IpAddr) -> Result<Caller, Error> {
    let caller = caller_of(app, account, client)?;
    app.logins.last.note(&caller.account.name, client);
    Ok(caller)
}

fn caller_of(app: &App, account: Account, client: IpAddr) -> Result<Caller, Error> {
    if account.name == SERVICE && account.role == Role::Service {
        roles::check_shared_password(&app.settings())?;
    }
    Ok(Caller { account, client, node: None, token: None })
}

/// Checks a password, subject to throttling.
async fn check(
    app: &Arc<App>,
    (name, password): (&str, &str),
    client: IpAddr,
) -> Result<Account, Error> {
    let accounts = app.accounts.load();
    let tag = accounts.tag(name, password);
    if app.logins.throttle.was_rejected(client, &tag) {
        // The password may have been set a moment ago, and changed files are detected with a delay.
        let worker = app.clone();
        let is_current = tokio::task::spawn_blocking(move || worker.accounts.is_current(&accounts));
        if is_current.await.unwrap_or(true) {
            return Err(Error::Unauthorized);
        }
    }
    let (pending, attempt) = app.logins.attempts.join(client, tag)?;
    if let Some(attempt) = attempt {
        let credentials = OfferedCredentials {
            name: name.to_owned(),
            password: password.to_owned(),
            client,
            tag,
        };
        let app = app.clone();
        let check = async move { attempt.finish(credentials.check(&app).await) };
        // Not supervised: after a panic, the requests that wait for this check fail.
        tokio::spawn(check.in_current_span());
    }
    pending.result().await
}

/// Checks that a password is still valid and still grants the role that the request started with.
///
/// # Errors
/// Same as [`log_in`].
pub async fn confirm(
    app: &Arc<App>,
    (name, password): (&str, &str),
    caller: &Caller,
) -> Result<(), Error> {
    let cached = app.accounts.load().recall(name, password);
    let account = match cached {
        Some(account) => account,
        None => Box::pin(check(app, (name, password), caller.client)).await?,
    };
    match account.role == caller.role() {
        true => admit(app, account, caller.client).map(drop),
        false => Err(Error::Unauthorized),
    }
}

/// Changes the caller's password if it is still `old`. The new password is in effect when this returns.
///
/// # Errors
/// [`Error::BadRequest`] if the new password is invalid or weak, and [`Error::Unauthorized`] if `old` is out of date.
pub async fn change_password(
    app: &Arc<App>,
    caller: &Caller,
    old: String,
    password: String,
) -> Result<(), Error> {
    let (worker, name) = (app.clone(), caller.account.name.clone());
    let changed = app.pools.hashes.run(caller.client, move || {
        accounts::check_password(&password)?;
        accounts::check_strength(&name, &password)?;
        worker.accounts.file.replace_password(&name, &old, &password)?;
        worker.accounts.fresh();
        Ok(())
    });
    changed.await?.map_err(|error| match error {
        accounts::Error::NoAccount(_) => Error::Unauthorized,
        accounts::Error::BadPassword | accounts::Error::WeakPassword(_) => {
            Error::BadRequest(error.to_string())
        }
        error => ecconfigd_repository::Error::Io(std::io::Error::other(error)).into(),
    })?;
    app.log.audit(caller.audit_record("changed their own password".into()));
    Ok(())
}
