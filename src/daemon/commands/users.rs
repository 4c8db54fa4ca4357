//! `ecconfigd users` and `ecconfigd passwd`

use std::fs;
use std::io::{ErrorKind, IsTerminal, stderr, stdin};
use std::path::Path;

use ecconfigd_accounts::{
    self as accounts, ADMIN, AccountChange, AccountEdit, AccountsFile, Role, SERVICE,
    StoredAccount, StoredAccounts,
};
use ecconfigd_base::files::{ActingAsOwner, act_as_owner_of};
use ecconfigd_base::layout::Layout;
use ecconfigd_base::time::format_utc;
use ecconfigd_base::{json, print};
use ecconfigd_replication::is_new_installation;
use ecconfigd_state::Command;

use super::audit;
use super::local_server::{self, LocalLog};
use crate::daemon::args::{AccountOptions, Args, PasswdOptions};
use crate::daemon::failure::Failure;
use crate::daemon::start::initial_accounts::supplied_accounts;
use crate::daemon::start::lock::ServerLock;
use crate::daemon::start::system_limits;

/// Where a command reads and changes the accounts.
enum AccountHome {
    Log(Box<LocalLog>),
    /// The file from which the first start creates the log.
    File {
        layout: Layout,
        _lock: ServerLock,
    },
}

impl AccountHome {
    fn open(args: &Args) -> Result<Self, Failure> {
        let layout = args.layout();
        Ok(match local_server::lock_if_stopped(args)? {
            Some(lock) if is_new_installation(&layout) => Self::File { layout, _lock: lock },
            lock => Self::Log(LocalLog::open(args, lock)?.into()),
        })
    }

    fn read(&self) -> Result<StoredAccounts, Failure> {
        match self {
            Self::Log(log) => Ok(log.client.state()?.accounts.into()),
            Self::File { layout, .. } => supplied_accounts(layout),
        }
    }
}

/// The server must be able to change whatever file the command creates.
fn act_as_owner(args: &Args) -> Result<Option<ActingAsOwner>, Failure> {
    system_limits::set_umask();
    let state = args.layout().state();
    check_state(&state)?;
    act_as_owner_of(&state).map_err(|error| Failure::cannot_write(&state, &error))
}

/// Edits an account. The returned change is committed.
fn commit(args: &Args, name: &str, edit: AccountEdit) -> Result<AccountChange, Failure> {
    let _owner = act_as_owner(args)?;
    let home = AccountHome::open(args)?;
    let mut accounts = home.read()?;
    let change = edit.plan(name, accounts.get(name))?;
    if change.is_empty() {
        return Ok(change);
    }
    match &home {
        AccountHome::Log(log) => log.client.submit(Command::ChangeAccount(change.clone()))?,
        AccountHome::File { layout, .. } => {
            if change.removes_last_administrator(&accounts) {
                return Err(accounts::Error::LastAdministrator(change.name).into());
            }
            if change.account.is_none() && [ADMIN, SERVICE].contains(&name) {
                return Err(Failure::usage(format!(
                    "cannot delete account {name} before the first start, which would create it again\n\
                     hint: first run `systemctl start ecconfigd`"
                )));
            }
            match &change.account {
                Some(account) => accounts.insert(name.to_owned(), account.clone()),
                None => accounts.remove(name),
            };
            AccountsFile::of(layout).write(&accounts)?;
            audit::note(layout, &change);
        }
    }
    json::changed(true);
    Ok(change)
}

/// Lists the accounts with their roles and last logins on this server. This reads the copy in the accounts file, so
/// that it needs neither a running server nor a quorum.
pub(crate) fn users(layout: &Layout) -> Result<(), Failure> {
    let accounts = supplied_accounts(layout)?;
    let logins = accounts::read_last_logins(&layout.logins()).unwrap_or_else(|error| {
        let path = layout.logins();
        print::warning(format_args!(
            "cannot read the last logins from {}: {error}",
            path.display()
        ));
        Default::default()
    });
    if json::is_requested() {
        let entries = accounts.iter().map(|(name, StoredAccount { role, .. })| {
            let (time, from) = logins.get(name).map(|it| (it.when, it.from.to_canonical())).unzip();
            serde_json::json!({
                "name": name, "role": role.to_string(), "last_login": time, "last_login_from": from,
            })
        });
        json::print(&entries.collect::<Vec<_>>());
        return Ok(());
    }
    let mut rows = vec![["NAME", "ROLE", "LAST LOGIN (UTC)", "FROM"].map(String::from)];
    for (name, StoredAccount { role, .. }) in &accounts {
        let login = logins.get(name);
        rows.push([
            name.to_owned(),
            role.to_string(),
            login.map_or("never".into(), |login| format_utc("%F %R", login.when.cast_signed())),
            login.map_or("-".into(), |login| login.from.to_canonical().to_string()),
        ]);
    }
    let width = |column: usize| rows.iter().map(|row| row[column].len()).max().unwrap_or_default();
    let [name_width, role_width, time_width] = [0, 1, 2].map(width);
    for [name, role, time, from] in &rows {
        print::line(format_args!(
            "{name:name_width$}  {role:role_width$}  {time:time_width$}  {from}"
        ));
    }
    Ok(())
}

pub(crate) fn delete(args: &Args, name: &str) -> Result<(), Failure> {
    commit(args, name, AccountEdit::Delete)?;
    print::line(format_args!("Deleted account {name}."));
    Ok(())
}

/// Sets an account's password. Creates the account only with `--create` or after confirmation.
pub(crate) fn passwd(args: &Args, options: &PasswdOptions) -> Result<(), Failure> {
    let PasswdOptions { create, account } = options;
    let name = &account.name;
    let accounts = load_for(args, name)?;
    let is_new = !accounts.contains_key(name);
    // A new installation has no account whose name could have been mistyped.
    if is_new && !accounts.is_empty() && !create && !confirm_creation(name)? {
        return Err(Failure::usage(format!(
            "{}\nhint: to create it, run `ecconfigd users add {name}`",
            accounts::Error::NoAccount(name.clone())
        )));
    }
    set_password(args, account, is_new)
}

pub(crate) fn add(args: &Args, account: &AccountOptions, if_missing: bool) -> Result<(), Failure> {
    let name = &account.name;
    let accounts = load_for(args, name)?;
    let Some(&StoredAccount { role, .. }) = accounts.get(name) else {
        return set_password(args, account, true);
    };
    if !if_missing {
        return Err(accounts::Error::Exists(name.clone()).into());
    }
    if let Some(wanted) = account.role.filter(|wanted| *wanted != role) {
        return Err(Failure::usage(format!(
            "account \"{name}\" already exists with the role {role}, not {wanted}\n\
             hint: to change it, run `ecconfigd users set-role {name} {wanted}`"
        )));
    }
    print::line(format_args!("Account {name} already exists."));
    Ok(())
}

pub(crate) fn set_role(args: &Args, name: &str, role: Role) -> Result<(), Failure> {
    let change = commit(args, name, AccountEdit::SetRole(role))?;
    let previous = change.from.map_or(role, |account| account.role);
    if previous == role {
        print::line(format_args!("Account {name} already has the role {role}."));
    } else {
        print::line(format_args!("Changed the role of {name} from {previous} to {role}."));
    }
    Ok(())
}

/// Validates the name of the account to be changed, and loads all accounts. The lock is released again, because the
/// server must be able to start while a password is typed.
fn load_for(args: &Args, name: &str) -> Result<StoredAccounts, Failure> {
    accounts::check_name(name)?;
    let _owner = act_as_owner(args)?;
    let home = AccountHome::open(args)?;
    home.read()
}

fn set_password(args: &Args, account: &AccountOptions, is_new: bool) -> Result<(), Failure> {
    let AccountOptions { role: requested_role, force, name } = account;
    let unreadable = |e| Failure::system(format!("cannot read the password: {e}"));
    let password = accounts::read_new_password(name).map_err(unreadable)?;
    let password = password
        .ok_or_else(|| Failure::usage("the passwords do not match\nnote: nothing was changed"))?;
    accounts::check_password(&password)?;
    if !force {
        accounts::check_strength(name, &password)?;
    }
    let hash = accounts::hash_password(&password)?;
    if is_new {
        let role = requested_role.unwrap_or_else(|| Role::default_for(name));
        commit(args, name, AccountEdit::Create(StoredAccount { role, hash }))?;
        print::line(format_args!("Created account {name} with the role {role}."));
        if requested_role.is_none() && role == Role::Reader {
            print::line(format_args!(
                "To let it commit, run `ecconfigd users set-role {name} administrator`."
            ));
        }
    } else {
        commit(args, name, AccountEdit::SetPassword { hash, role: *requested_role })?;
        let role =
            requested_role.map(|role| format!(" and its role to {role}")).unwrap_or_default();
        print::line(format_args!("Set the password of account {name}{role}."));
    }
    Ok(())
}

/// Rejects a missing state directory, because `--root` may be mistyped.
fn check_state(dir: &Path) -> Result<(), Failure> {
    match fs::metadata(dir) {
        Ok(_) => Ok(()),
        Err(e) if e.kind() == ErrorKind::PermissionDenied => Err(Failure::cannot_write(dir, &e)),
        Err(_) => Err(Failure::config(format!(
            "directory {} does not exist\n\
             hint: to create it, run `systemctl start ecconfigd`\n\
             hint: if the server's files are elsewhere, add `--root DIR`",
            dir.display(),
        ))),
    }
}

/// Asks whether to create an account. Without a terminal, the answer is no.
fn confirm_creation(name: &str) -> Result<bool, Failure> {
    if !stdin().is_terminal() || !stderr().is_terminal() {
        return Ok(false);
    }
    print::stderr_line(format_args!("Account {name} does not exist. Create it? [y/N]"));
    let mut reply = String::new();
    let read = stdin().read_line(&mut reply);
    read.map_err(|e| Failure::system(format!("cannot read from the terminal: {e}")))?;
    Ok(matches!(reply.trim().to_lowercase().as_str(), "y" | "yes"))
}
