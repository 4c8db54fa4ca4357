//! Logging in with a name and a password, for the API and the console alike.

mod attempts;
mod password;
mod throttle;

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
use ecconfigd_policy::roles;
use ecconfigd_replication::Log;
use parking_lot::Mutex;
use tracing::Instrument;

use self::attempts::LoginAttempts;
use self::password::OfferedCredentials;
use self::throttle::LoginThrottle;
use crate::{App, Caller, Error};

pub(crate) use self::password::refuse;
#[cfg(test)]
pub(crate) use self::throttle::REFUSED_BYTES;

/// Maximum number of refused logins that are kept. They are not replicated: strangers could flush the records with them.
const MAX_REFUSED: usize = 100;

/// The accounts of the cluster and of this host's files.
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

    /// The accounts as they were last read. Never blocks.
    pub fn load(&self) -> Arc<Accounts> {
        self.current.load()
    }

    /// Reads the accounts again. Blocks.
    ///
    /// # Errors
    /// If they cannot be read. The accounts that were known stay in use then.
    pub fn reload(&self) -> Result<(), accounts::Error> {
        self.current.reload(|previous| {
            let of_cluster = self.log.accounts();
            let accounts = Accounts::load(&self.file, &self.htdigest, of_cluster)?;
            for name in accounts.ignored_htdigest_changes(previous) {
                tracing::warn!(
                    account = name,
                    "the new password of {name} in {} has no effect, for {name} has one here since the first login: set it with ecconfigd passwd {name}",
                    self.htdigest.display(),
                );
            }
            Ok(accounts)
        })
    }

    /// The accounts as they are on disk now. The server notices changes of the files a moment late,
    /// and somebody who has just been given a password need not wait for that. Blocks.
    pub fn fresh(&self) -> Arc<Accounts> {
        let of_cluster = self.log.accounts();
        let known = self.current.load();
        if !known.are_current(&self.file, &self.htdigest, of_cluster.as_ref())
            && let Err(error) = self.reload()
        {
            tracing::error!(
                "the accounts could not be read again, and those that were known stay in use: {error}"
            );
        }
        self.current.load()
    }
}

/// What this server remembers of logins.
pub struct Logins {
    pub(crate) throttle: LoginThrottle,
    attempts: Arc<LoginAttempts>,
    /// When and from where each account was last used here.
    pub last: LastLogins,
    refused: Mutex<VecDeque<AuditRecord>>,
}

impl Logins {
    pub(crate) fn load(layout: &Layout) -> Self {
        let (throttle, attempts, refused) = Default::default();
        Self { throttle, attempts, last: LastLogins::load(layout.logins()), refused }
    }

    /// Saves when accounts were last used. Blocks.
    pub fn save(&self, accounts: &AccountStore) {
        let accounts = accounts.load();
        self.last.save(|name| accounts.contains(name));
    }

    /// An unknown name is not kept: it may be a password that was typed into the wrong field.
    fn note_refused(&self, name: &str, is_known: bool, client: IpAddr) {
        let who = if is_known { name } else { "an unknown name" };
        let mut refused = self.refused.lock();
        refused.truncate(MAX_REFUSED - 1);
        refused.push_front(AuditRecord::now(
            who,
            client.to_string(),
            "was refused a login at this server",
        ));
    }

    /// The most recent refused logins, the newest first.
    pub fn refused(&self) -> VecDeque<AuditRecord> {
        self.refused.lock().clone()
    }
}

/// The longest name, in bytes, that is looked up.
const MAX_NAME: usize = 64;

/// The caller with this name and password, from a header or a form. `bytes` tells what the request takes in memory
/// while it waits.
///
/// # Errors
/// [`Error::Unauthorized`] if the password is wrong, [`Error::Forbidden`] if the nodes' shared password is switched off,
/// [`Error::TooManyLogins`] and [`Error::Busy`] if the password could not be checked.
pub async fn log_in(
    app: &Arc<App>,
    (name, password): (&str, &str),
    client: IpAddr,
    bytes: impl FnOnce() -> usize,
) -> Result<Caller, Error> {
    if name.len() > MAX_NAME || password.len() > MAX_PASSWORD {
        let tag = app.accounts.load().tag(name, password);
        return Err(password::refuse(app, "?", client, tag).into());
    }
    let recalled = app.accounts.load().recall(name, password);
    if let Some(account) = recalled
        && app.logins.throttle.lets_pass(client, &account.name)
    {
        return admit(app, account, client);
    }
    let _share = app.quotas.requests.take(client, bytes())?;
    // Boxed, as every request would have room for this future otherwise.
    let account = Box::pin(check(app, (name, password), client)).await?;
    admit(app, account, client)
}

/// Admits an account whose password is right, unless it is that of all nodes and these have keys of their own.
///
/// # Errors
/// [`Error::Forbidden`] in that case.
pub fn admit(app: &App, account: Account, client: IpAddr) -> Result<Caller, Error> {
    if account.name == SERVICE && account.role == Role::Service {
        roles::check_shared_password(&app.settings())?;
    }
    app.logins.last.note(&account.name, client);
    Ok(Caller { account, client, node: None })
}

/// Has a password checked that has not been verified before.
async fn check(
    app: &Arc<App>,
    (name, password): (&str, &str),
    client: IpAddr,
) -> Result<Account, Error> {
    let tag = app.accounts.load().tag(name, password);
    if app.logins.throttle.was_refused(client, &tag) {
        return Err(Error::Unauthorized);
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

/// Checks that a password still gives the caller the role with which a request began.
///
/// # Errors
/// As [`log_in`].
pub async fn confirm(
    app: &Arc<App>,
    (name, password): (&str, &str),
    caller: &Caller,
) -> Result<(), Error> {
    let recalled = app.accounts.load().recall(name, password);
    let account = match recalled {
        Some(account) => account,
        None => Box::pin(check(app, (name, password), caller.client)).await?,
    };
    match account.role == caller.role() {
        true => admit(app, account, caller.client).map(drop),
        false => Err(Error::Unauthorized),
    }
}

/// Sets the password of the caller's account, if it still is `old`. The new one is in use when this returns.
///
/// # Errors
/// [`Error::BadRequest`] if it cannot be used or is weak, and [`Error::Unauthorized`] if it is no longer `old`.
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
    app.log.audit(caller.audit_record("changed the password of this account".into()));
    Ok(())
}
