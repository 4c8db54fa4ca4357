//! Listing, creating, changing and removing accounts.

use std::sync::Arc;

use ecconfigd_accounts::{
    self as accounts, AccountChange, AccountEdit, LastLogin, Password, Rights, Role, SERVICE,
    StoredAccount, SubclusterScope,
};
use ecconfigd_api::{
    AccountRoleRequest, AccountStatus, AccountUpdate, AuditAction, ErrorCode, NewAccountRequest,
    PasswordResetRequest, Problem, RevocationImpact,
};
use ecconfigd_base::message::{Message, io_error};
use ecconfigd_policy::access::Action;
use ecconfigd_policy::{authorize_account_change, password_known_to};
use ecconfigd_repository as repository;
use ecconfigd_state::{AuditEvent, Command};

use super::impact::{EndingCredential, Forecast};
use super::{CredentialPlan, CredentialPlanner, parse_role, with_planner};
use crate::{App, Caller, Error};

/// Maximum number of [ancestors](Password::ancestors) of a password. Each node key stores them too.
const MAX_ANCESTORS: usize = 16;

/// The hash of a password that has passed its checks.
pub struct NewPassword(String);

impl NewPassword {
    /// Checks and hashes the new password of an account. `allows_weak` accepts one that is easy to guess. Blocks.
    ///
    /// # Errors
    /// If the password is invalid or weak.
    pub fn new(account: &str, password: &str, allows_weak: bool) -> Result<Self, accounts::Error> {
        accounts::check_name(account)?;
        accounts::check_password(password)?;
        if !allows_weak {
            accounts::check_strength(account, password)?;
        }
        accounts::hash_password(password).map(Self)
    }

    /// Like [`Self::new`], for a password from a client, which must be strong.
    ///
    /// # Errors
    /// Same as [`Self::new`], or [`Error::Busy`].
    pub async fn received(
        app: &App,
        caller: &Caller,
        account: &str,
        password: &str,
    ) -> Result<Self, Error> {
        let account = account.to_owned();
        let password = password.to_owned();
        let work = move || Self::new(&account, &password, false);
        app.pools.hashes.run(caller.client, work).await?.map_err(public)
    }

    fn set_by_sender(self, planner: &CredentialPlanner<'_>, account: &str) -> Password {
        let accounts = &planner.state.accounts;
        let Some(name) = planner.account() else { return Password::set_by_root(self.0) };
        let Some(setter) = accounts.get(name) else { return Password::set_by_root(self.0) };
        let lineage = setter.ancestors().map(String::as_str).chain([name]);
        Password {
            hash: self.0,
            known_to: password_known_to(account, name, setter, planner.settings),
            ancestors: lineage.filter(|ancestor| *ancestor != account).map(str::to_owned).collect(),
        }
    }
}

/// An account as it is listed, with its last login to this server.
pub fn status_of(name: &str, account: &StoredAccount, login: Option<LastLogin>) -> AccountStatus {
    AccountStatus {
        name: name.to_owned(),
        role: account.rights.role.to_string(),
        subclusters: account.rights.subclusters.to_list(),
        has_password: account.password.is_some(),
        password_known_to: account.known_to().cloned().collect(),
        last_login: login.map(|login| login.when),
        last_login_from: login.map(|login| login.from.to_canonical()),
    }
}

/// The accounts, sorted by name. The caller needs [`Action::ReadAccounts`].
pub fn list(app: &App) -> Vec<AccountStatus> {
    let state = app.log.state();
    state
        .accounts
        .iter()
        .map(|(name, account)| status_of(name, account, app.logins.last.of(name)))
        .collect()
}

/// Creates an account. `password` is the hash of the one in the request.
///
/// # Errors
/// If the policy denies it, the name is invalid or in use, or a subcluster does not exist.
pub fn create(
    planner: &CredentialPlanner<'_>,
    request: NewAccountRequest,
    password: Option<NewPassword>,
) -> Result<CredentialPlan<AccountUpdate>, Error> {
    let NewAccountRequest { name, role, subclusters, no_password, .. } = request;
    if no_password == password.is_some() {
        return Err(Error::BadRequest(
            "a new account needs either a password or no_password".into(),
        ));
    }
    let role = match role {
        Some(role) => parse_role(&role)?,
        None => Role::default_for(&name),
    };
    let rights = Rights { role, subclusters: planner.scope(subclusters)? };
    let password = password.map(|password| password.set_by_sender(planner, &name));
    let account = StoredAccount::new(rights, password).map_err(public)?;
    plan(planner, &name, AccountEdit::Create(account))
}

/// Changes an account's role and subclusters.
///
/// # Errors
/// If the policy denies it, or the account or a subcluster does not exist.
pub fn set_role(
    planner: &CredentialPlanner<'_>,
    name: &str,
    request: AccountRoleRequest,
) -> Result<CredentialPlan<AccountUpdate>, Error> {
    let AccountRoleRequest { role, subclusters, all_subclusters } = request;
    if all_subclusters && !subclusters.is_empty() {
        return Err(Error::BadRequest("subclusters and all_subclusters exclude each other".into()));
    }
    let subclusters = match planner.state.accounts.get(name) {
        Some(account) if subclusters.is_empty() && !all_subclusters => {
            account.rights.subclusters.clone()
        }
        _ => planner.scope(subclusters)?,
    };
    plan(planner, name, AccountEdit::SetRights(Rights { role: parse_role(&role)?, subclusters }))
}

/// Replaces an account's password, which ends everything that the old one has created. `password` is the hash of the
/// one in the request.
///
/// # Errors
/// If the policy denies it, or the account does not exist.
pub fn set_password(
    planner: &CredentialPlanner<'_>,
    name: &str,
    request: &PasswordResetRequest,
    password: NewPassword,
) -> Result<CredentialPlan<AccountUpdate>, Error> {
    let role = request.role.as_deref().map(parse_role).transpose()?;
    let password = password.set_by_sender(planner, name);
    plan(planner, name, AccountEdit::SetPassword { password, role })
}

/// Removes an account, and with `revokes_nodes` the keys of the nodes that it has registered. That also works for
/// an account that is already gone.
///
/// # Errors
/// If the policy denies it, or the account does not exist or is the last administrator.
pub fn remove(
    planner: &CredentialPlanner<'_>,
    name: &str,
    revokes_nodes: bool,
) -> Result<CredentialPlan<AccountUpdate>, Error> {
    plan(planner, name, AccountEdit::Delete { revokes_nodes })
}

/// What [`remove`] would end.
///
/// # Errors
/// Same as [`remove`].
pub fn impact(planner: &CredentialPlanner<'_>, name: &str) -> Result<RevocationImpact, Error> {
    let change = authorize(planner, name, AccountEdit::Delete { revokes_nodes: false })?;
    Ok(forecast(planner, &change)?.map(|forecast| forecast.impact).unwrap_or_default())
}

fn authorize(
    planner: &CredentialPlanner<'_>,
    name: &str,
    edit: AccountEdit,
) -> Result<AccountChange, Error> {
    planner.authorize(Action::ManageAccounts)?;
    let has_nodes =
        || planner.state.node_keys.valid().any(|(_, key)| key.creator.accounts.contains(name));
    let change = match planner.state.accounts.get(name) {
        // A thief can delete the account that they have stolen.
        None if matches!(edit, AccountEdit::Delete { .. }) && has_nodes() => {
            AccountChange { name: name.to_owned(), from: None, edit }
        }
        account => edit.plan(name, account).map_err(public)?,
    };
    authorize_account_change(planner.actor, &change, planner.settings)?;

    let is_limited =
        change.planned().is_some_and(|account| account.rights.subclusters != SubclusterScope::All);
    if name == SERVICE && is_limited {
        let text =
            format!("cannot limit account {SERVICE} to subclusters, because all nodes share it");
        return Err(Error::BadRequest(text.into()));
    }
    if change.sets_password()
        && change.planned().is_some_and(|account| account.ancestors().count() > MAX_ANCESTORS)
    {
        return Err(Error::BadRequest(
            Message::new(format!(
                "your password derives from more than {MAX_ANCESTORS} other accounts, so it \
                 cannot set another"
            ))
            .hint("as root on a server, run `ecconfigd passwd NAME` for your account"),
        ));
    }
    Ok(change)
}

/// `None` unless the change ends a credential.
fn forecast(
    planner: &CredentialPlanner<'_>,
    change: &AccountChange,
) -> Result<Option<Forecast>, Error> {
    let ends_password =
        matches!(change.edit, AccountEdit::Delete { .. } | AccountEdit::SetPassword { .. });
    if !ends_password {
        return Ok(None);
    }
    let subject = EndingCredential::Account { name: change.name.clone() };
    Forecast::of(planner, &Command::ChangeAccount(change.clone()), subject).map(Some)
}

fn plan(
    planner: &CredentialPlanner<'_>,
    name: &str,
    edit: AccountEdit,
) -> Result<CredentialPlan<AccountUpdate>, Error> {
    let change = authorize(planner, name, edit)?;
    let forecast = forecast(planner, &change)?;
    let rights = change.planned().map(|account| account.rights);
    let update = AccountUpdate {
        name: name.to_owned(),
        role: rights.as_ref().map(|rights| rights.role.to_string()),
        previous_role: change.from.as_ref().map(|account| account.rights.role.to_string()),
        subclusters: rights.and_then(|rights| rights.subclusters.to_list()),
        changed: !change.is_empty(),
        impact: None,
        missed: Vec::new(),
    };
    let command = update.changed.then_some(Command::ChangeAccount(change));
    Ok(CredentialPlan::new(command, move |committed| AccountUpdate {
        impact: forecast.map(|forecast| forecast.confirm(committed.state)),
        missed: committed.missed,
        ..update
    }))
}

/// Changes the password that the caller has logged in with.
///
/// # Errors
/// If the new password is invalid or weak, the account has changed since the login, or there is no quorum.
pub async fn change_own_password(
    app: &Arc<App>,
    caller: &Caller,
    password: &str,
) -> Result<(), Error> {
    let name = caller.account().name.clone();
    let password = NewPassword::received(app, caller, &name, password).await?;
    let plan = move |planner: &CredentialPlanner<'_>| {
        planner.authorize(Action::ChangePassword)?;
        let edit = AccountEdit::SetPassword {
            password: password.set_by_sender(planner, &name),
            role: None,
        };
        edit.plan(&name, planner.state.accounts.get(&name)).map_err(public)
    };
    let change = with_planner(app, caller, plan).await?;
    let event = AuditEvent::new(AuditAction::Account, "changed their own password".into());
    caller.submit_with(app, Some(event), Command::ChangeAccount(change)).await
}

/// The error for a client.
pub(super) fn public(error: accounts::Error) -> Error {
    use accounts::Error::*;
    let code = match &error {
        BadName(_) | ReservedName(_) | BadPassword | WeakPassword(_) => ErrorCode::InvalidRequest,
        Exists(_) => ErrorCode::AlreadyExists,
        NoAccount(_) => ErrorCode::NotFound,
        File { .. } | BadLine { .. } | Hash(_) => {
            return repository::Error::Io(io_error(error)).into();
        }
    };
    Problem::new(code, error).into()
}
