//! `ecconfigd users` and `ecconfigd passwd`

use std::fs;
use std::io::{ErrorKind, IsTerminal, stderr, stdin};
use std::path::Path;

use ecconfigd_accounts::{self as accounts, Accounts, AccountsFile, LastLogin};
use ecconfigd_base::layout::Layout;
use ecconfigd_base::print;
use ecconfigd_base::time::format_utc;

use super::audit;
use crate::daemon::args::{AccountOptions, PasswdOptions};
use crate::daemon::failure::Failure;
use crate::daemon::start::system_limits;

/// Lists the accounts: role, last login at this server, and where the password is from.
///
/// # Errors
/// If they cannot be read.
pub(crate) fn users(layout: &Layout) -> Result<(), Failure> {
    let file = accounts::AccountsFile::of(layout);
    let accounts = Accounts::load(&file, &layout.htdigest(), None)?;
    let logins = accounts::read_last_logins(&layout.logins()).unwrap_or_else(|error| {
        let path = layout.logins();
        print::stderr_line(format_args!(
            "the last logins are not known, because {} cannot be read: {error}",
            path.display()
        ));
        Default::default()
    });
    print::line(row("NAME", "ROLE", "LAST LOGIN HERE", "PASSWORD"));
    for (name, role, is_md5) in accounts.list() {
        let login = logins.get(name).map_or("never".into(), last_login);
        let origin = if is_md5 { "of svn-auth.htdigest, until the next login" } else { "set here" };
        print::line(row(name, &role.to_string(), &login, origin));
    }
    Ok(())
}

fn row(name: &str, role: &str, login: &str, origin: &str) -> String {
    format!("{name:<24} {role:<14} {login:<42} {origin}")
}

fn last_login(login: &LastLogin) -> String {
    let when = format_utc("%F %R UTC", login.when.cast_signed());
    format!("{when} from {}", login.from.to_canonical())
}

/// Deletes an account.
///
/// # Errors
/// If there is none of this name, or the accounts cannot be changed.
pub(crate) fn delete(layout: &Layout, name: &str) -> Result<(), Failure> {
    system_limits::set_umask();
    accounts::AccountsFile::of(layout).delete(name, &layout.htdigest())?;
    audit::note(layout, format!("deleted the account {name}"));
    print::line(format_args!("The account {name} has been deleted."));
    Ok(())
}

/// Sets the password of an account, which is made if that is wanted.
///
/// # Errors
/// If there is no such account and none is to be made, the password cannot be read or used, or the accounts
/// cannot be changed.
pub(crate) fn passwd(layout: &Layout, options: &PasswdOptions) -> Result<(), Failure> {
    let PasswdOptions { create, account } = options;
    let name = &account.name;
    let accounts = load_for(layout, name)?;
    // Where there are none, the name is not mistyped: the file is new, or has gone, which is told below.
    let is_known = accounts.contains(name) || accounts.list().next().is_none();
    if !is_known && !create && !wants_new(name)? {
        return Err(Failure::usage(format!(
            "there is no account {name}, and nothing was changed: `ecconfigd users` lists those that there are, and `ecconfigd passwd --create {name}` makes it"
        )));
    }
    set_password(layout, account)
}

/// Makes an account.
///
/// # Errors
/// If there is one of this name, and like [`passwd`].
pub(crate) fn add(layout: &Layout, account: &AccountOptions) -> Result<(), Failure> {
    let name = &account.name;
    if load_for(layout, name)?.contains(name) {
        return Err(Failure::usage(format!(
            "there is an account {name} already, and nothing was changed: `ecconfigd passwd {name}` sets its password"
        )));
    }
    set_password(layout, account)
}

/// The accounts, of which the one with this name is to change.
fn load_for(layout: &Layout, name: &str) -> Result<Accounts, Failure> {
    system_limits::set_umask();
    check_state(&layout.state())?;
    accounts::check_name(name)?;
    Ok(Accounts::load(&AccountsFile::of(layout), &layout.htdigest(), None)?)
}

fn set_password(layout: &Layout, account: &AccountOptions) -> Result<(), Failure> {
    let AccountOptions { role, force, name } = account;
    let unreadable = |e| Failure::system(format!("the password cannot be read: {e}"));
    let password = accounts::read_new_password(name).map_err(unreadable)?;
    let password =
        password.ok_or_else(|| Failure::usage("the two passwords differ: nothing was changed"))?;
    accounts::check_password(&password)?;
    if !force {
        accounts::check_strength(name, &password)?;
    }
    AccountsFile::of(layout).set_password(name, *role, &password)?;
    let role = role.map(|role| format!(" and made it {role}")).unwrap_or_default();
    audit::note(layout, format!("set the password of the account {name}{role}"));
    print::line(format_args!("The password of {name} has been set."));
    Ok(())
}

/// Refuses a directory that does not exist: the root may be mistyped.
fn check_state(dir: &Path) -> Result<(), Failure> {
    match fs::metadata(dir) {
        Ok(_) => Ok(()),
        Err(e) if e.kind() == ErrorKind::PermissionDenied => Err(Failure::cannot_write(dir, &e)),
        Err(_) => Err(Failure::config(format!(
            "there is no directory {}: start ecconfigd once, or give its --root",
            dir.display(),
        ))),
    }
}

/// Asks whether to make an account. Without a terminal nobody can say so.
fn wants_new(name: &str) -> Result<bool, Failure> {
    if !stdin().is_terminal() || !stderr().is_terminal() {
        return Ok(false);
    }
    print::stderr_line(format_args!("There is no account {name} yet. Make it? [y/N]"));
    let mut answer = String::new();
    let read = stdin().read_line(&mut answer);
    read.map_err(|e| Failure::system(format!("the terminal cannot be read: {e}")))?;
    Ok(matches!(answer.trim().to_lowercase().as_str(), "y" | "yes"))
}
