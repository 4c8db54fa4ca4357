//! Lists, creates, changes and removes accounts for an administrator who is not root on a server.

use std::io;
use std::sync::Arc;

use ecconfigd_accounts::{
    self as accounts, AccountChange, AccountEdit, Accounts, Role, StoredAccounts,
};
use ecconfigd_api::{AccountStatus, AccountUpdate, ErrorCode, Problem};
use ecconfigd_changes::active_settings;
use ecconfigd_policy::AccountTransition;
use ecconfigd_policy::access::Action;
use ecconfigd_replication as replication;
use ecconfigd_repository as repository;
use ecconfigd_settings::ActiveSettings;
use ecconfigd_state::{Command, Rejection};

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
    let status = |(name, role, _): (&str, Role, bool)| {
        let login = app.logins.last.of(name);
        AccountStatus {
            name: name.to_owned(),
            role: role.to_string(),
            last_login: login.map(|login| login.when),
            last_login_from: login.map(|login| login.from.to_canonical()),
        }
    };
    app.accounts.load().list().map(status).collect()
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
    let authenticated = app.accounts.load();
    let (operation, edit, name) = app
        .pools
        .hashes
        .run(caller.client, move || edit_for(&name, &operation).map(|edit| (operation, edit, name)))
        .await?
        .map_err(public)?;
    // A member that lags behind may have missed a new approval rule, or the caller's own demotion.
    app.log.catch_up().await?;
    let (worker, owner) = (app.clone(), caller.clone());
    let commit = move || commit(&worker, (&owner, &authenticated), &name, &operation, &edit);
    app.pools.pushes.run_for(caller, commit).await?
}

/// Checks and hashes a new password. Blocks.
fn edit_for(name: &str, operation: &AccountOperation) -> Result<AccountEdit, accounts::Error> {
    let (password, role) = match operation {
        AccountOperation::Create { role, password } => (password, Some(*role)),
        AccountOperation::SetPassword(password) => (password, None),
        AccountOperation::SetRole(role) => return Ok(AccountEdit::role(*role)),
        AccountOperation::Remove => return Ok(AccountEdit::delete()),
    };
    accounts::check_password(password)?;
    accounts::check_strength(name, password)?;
    AccountEdit::password(password, role)
}

/// `authenticated` are the accounts when the request arrived. Blocks.
fn commit(
    app: &App,
    (caller, authenticated): (&Caller, &Accounts),
    name: &str,
    operation: &AccountOperation,
    edit: &AccountEdit,
) -> Result<AccountUpdate, Error> {
    let (store, current) = (&app.accounts, app.accounts.fresh());
    let [before, now] = [authenticated, &*current].map(|it| it.with_stamp(&caller.account.name));
    // The stamp is empty until the first login has replaced a digest from the original.
    let is_unchanged = before.zip(now).is_some_and(|((_, before), (account, now))| {
        account == caller.account && (before == now || before.is_empty())
    });
    if !is_unchanged {
        return Err(Error::Unauthorized);
    }
    let is_member = app.log.is_member();
    let stored: StoredAccounts = match is_member {
        true => app.log.state().accounts.clone().into(),
        false => store.file.read().map_err(public)?,
    };
    let in_htdigest = current.list().find(|(other, _, is_md5)| *is_md5 && *other == name);
    let from = stored.get(name).map(|it| it.role).or(in_htdigest.map(|(_, role, _)| role));
    let (to, sets_password, record) = match (operation, from) {
        (AccountOperation::Create { role, .. }, None) => {
            (Some(*role), true, format!("created account {name} with the role {role}"))
        }
        (AccountOperation::Create { .. }, Some(_)) => {
            let text = format!(
                "account \"{name}\" already exists\n\
                 hint: to change its password, run `eccfg account password {name}`"
            );
            return Err(Problem::new(ErrorCode::AlreadyExists, text).into());
        }
        (_, None) => return Err(public(accounts::Error::NoAccount(name.to_owned()))),
        (AccountOperation::SetRole(role), Some(was)) => {
            (Some(*role), false, format!("changed the role of {name} to {role} (was {was})"))
        }
        (AccountOperation::SetPassword(_), Some(_)) => {
            (from, true, format!("set the password of account {name}"))
        }
        (AccountOperation::Remove, Some(_)) => (None, false, format!("deleted account {name}")),
    };
    let active =
        active_settings(&app.store).unwrap_or_else(|_| ActiveSettings::unreadable().into());
    AccountTransition { name, from, to, sets_password }.authorize(caller.actor(), &active)?;
    let changed = sets_password || from != to;
    if changed {
        // The change applies only to the value that was authorized.
        let change = store.file.plan(name, edit, &stored, &store.htdigest).map_err(public)?;
        match is_member {
            true => commit_to_log(app, caller, change, &record)?,
            false => store.file.commit(&change).map_err(public)?,
        }
        app.log.audit(caller.audit_record(record));
        store.fresh();
    }
    let [role, previous_role] = [to, from].map(|role| role.map(|role| role.to_string()));
    Ok(AccountUpdate { name: name.to_owned(), role, previous_role, changed })
}

/// Blocks.
fn commit_to_log(
    app: &App,
    caller: &Caller,
    change: AccountChange,
    record: &str,
) -> Result<(), Error> {
    match app.log.submit_blocking(Command::ChangeAccount(change.clone())) {
        Err(replication::Error::RejectedCommand(Rejection::StaleAccount(name))) => {
            Err(public(match change.removes_last_administrator(app.log.state().accounts.iter()) {
                true => accounts::Error::LastAdministrator(name),
                false => accounts::Error::Stale(name),
            }))
        }
        Err(error @ replication::Error::OutcomeUnknown(_)) => {
            app.log.audit(caller.audit_record(format!("may have {record} (no quorum)")));
            Err(error.into())
        }
        result => Ok(result?),
    }
}

/// The error for a client, with commands that work there.
fn public(error: accounts::Error) -> Error {
    use accounts::Error::*;
    let (code, text) = match &error {
        BadName(_) | BadPassword | WeakPassword(_) => {
            (ErrorCode::InvalidRequest, error.to_string())
        }
        InHtDigest { .. } | OnlyInHtDigest(_) | Stale(_) => {
            (ErrorCode::Rejected, error.to_string())
        }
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
        File { .. } | Missing { .. } | BadLine { .. } | Hash(_) => {
            return repository::Error::Io(io::Error::other(error)).into();
        }
    };
    Problem::new(code, text).into()
}
