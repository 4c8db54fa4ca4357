//! Lists, creates, changes and removes accounts for an administrator who is not root on a server.

use std::io;
use std::sync::Arc;

use ecconfigd_accounts::{self as accounts, AccountChange, AccountEdit, Role, StoredAccount};
use ecconfigd_api::{AccountStatus, AccountUpdate, AuditAction, ErrorCode, Problem};
use ecconfigd_policy::AccountTransition;
use ecconfigd_policy::access::Action;
use ecconfigd_repository as repository;
use ecconfigd_state::{AuditEvent, Command, Rejection};

use crate::{App, Caller, Error};

/// What an administrator wants to do to an account.
pub enum AccountOperation {
    /// Create it.
    Create {
        /// Its role.
        role: Role,
        /// Its password.
        password: String,
    },
    /// Change its role.
    SetRole(Role),
    /// Replace its password.
    SetPassword(String),
    /// Remove it.
    Remove,
}

/// The accounts, sorted by name, with their last logins to this server. The caller needs [`Action::ReadAccounts`].
pub fn list(app: &App) -> Vec<AccountStatus> {
    let status = |(name, account): (&String, &StoredAccount)| {
        let login = app.logins.last.of(name);
        AccountStatus {
            name: name.to_owned(),
            role: account.role.to_string(),
            last_login: login.map(|login| login.when),
            last_login_from: login.map(|login| login.from.to_canonical()),
        }
    };
    app.log.state().accounts.iter().map(status).collect()
}

/// Authorizes, commits and audits an operation. It is in effect on this server when this returns.
///
/// # Errors
/// If the policy denies it, the name or the password is invalid, the account exists or does not, it is the last
/// administrator, or there is no quorum.
pub async fn execute(
    app: &Arc<App>,
    caller: &Caller,
    name: String,
    operation: AccountOperation,
) -> Result<AccountUpdate, Error> {
    caller.authorize(app, Action::ManageAccounts).await?;
    accounts::check_name(&name).map_err(public)?;
    let edit = prepare(app, caller, name.clone(), operation).await?;
    let change = edit.plan(&name, app.accounts.get(&name).as_ref()).map_err(public)?;
    let from = change.from.as_ref().map(|account| account.role);
    let to = change.account.as_ref().map(|account| account.role);
    let transition =
        AccountTransition { name: &name, from, to, sets_password: change.sets_password() };
    transition.authorize(caller.actor(), &*caller.settings(app).await?)?;
    let changed = !change.is_empty();
    if changed {
        commit(app, caller, change).await?;
    }
    Ok(AccountUpdate {
        name,
        role: to.map(|role| role.to_string()),
        previous_role: from.map(|role| role.to_string()),
        changed,
    })
}

/// Changes the password that the caller has logged in with.
///
/// # Errors
/// If the new password is invalid or weak, the account has changed since the login, or there is no quorum.
pub async fn change_own_password(
    app: &Arc<App>,
    caller: &Caller,
    password: String,
) -> Result<(), Error> {
    let name = &caller.account.name;
    let edit = prepare(app, caller, name.clone(), AccountOperation::SetPassword(password)).await?;
    let stored = app.accounts.unchanged(&caller.account)?;
    let change = edit.plan(name, Some(&stored)).map_err(public)?;
    let event = AuditEvent::new(AuditAction::Account, "changed their own password".into());
    caller.submit_with(app, Some(event), Command::ChangeAccount(change)).await
}

/// Checks and hashes the operation's password, if it has one.
async fn prepare(
    app: &App,
    caller: &Caller,
    name: String,
    operation: AccountOperation,
) -> Result<AccountEdit, Error> {
    let hash = async move |password: String| {
        let work = move || {
            accounts::check_password(&password)?;
            accounts::check_strength(&name, &password)?;
            accounts::hash_password(&password)
        };
        app.pools.hashes.run(caller.client, work).await?.map_err(public)
    };
    Ok(match operation {
        AccountOperation::Create { role, password } => {
            AccountEdit::Create(StoredAccount { role, hash: hash(password).await? })
        }
        AccountOperation::SetPassword(password) => {
            AccountEdit::SetPassword { hash: hash(password).await?, role: None }
        }
        AccountOperation::SetRole(role) => AccountEdit::SetRole(role),
        AccountOperation::Remove => AccountEdit::Delete,
    })
}

async fn commit(app: &Arc<App>, caller: &Caller, change: AccountChange) -> Result<(), Error> {
    match caller.submit(app, Command::ChangeAccount(change)).await {
        Err(Error::RejectedCommand(Rejection::LastAdministrator(name))) => {
            Err(public(accounts::Error::LastAdministrator(name)))
        }
        result => result,
    }
}

/// The error for a client, with commands that work there.
fn public(error: accounts::Error) -> Error {
    use accounts::Error::*;
    let (code, text) = match &error {
        BadName(_) | BadPassword | WeakPassword(_) => {
            (ErrorCode::InvalidRequest, error.to_string())
        }
        Exists(name) => (
            ErrorCode::AlreadyExists,
            format!(
                "account \"{name}\" already exists\n\
                 hint: to change its password, run `eccfg account password {name}`"
            ),
        ),
        NoAccount(name) => (
            ErrorCode::NotFound,
            format!(
                "account \"{name}\" does not exist\nhint: to list the accounts, run `eccfg account list`"
            ),
        ),
        LastAdministrator(name) => (
            ErrorCode::Rejected,
            format!(
                "account \"{name}\" is the only administrator\n\
                 hint: to add another one first, run `eccfg account add --role administrator NAME`"
            ),
        ),
        File { .. } | BadLine { .. } | Hash(_) => {
            return repository::Error::Io(io::Error::other(error)).into();
        }
    };
    Problem::new(code, text).into()
}
