//! `ecconfigd users` and `ecconfigd passwd`

use std::fs;
use std::io::{ErrorKind, IsTerminal, stderr, stdin};
use std::path::Path;

use ecconfigd_accounts::{self as accounts, Accounts, AccountsFile, Role};
use ecconfigd_base::layout::Layout;
use ecconfigd_base::time::format_utc;
use ecconfigd_base::{json, print};

use super::audit;
use crate::daemon::args::{AccountOptions, PasswdOptions};
use crate::daemon::failure::Failure;
use crate::daemon::start::system_limits;

/// Lists the accounts with their roles, last logins on this server, and password storage.
pub(crate) fn users(layout: &Layout) -> Result<(), Failure> {
    let accounts = Accounts::load(&AccountsFile::of(layout), &layout.htdigest(), None)?;
    let logins = accounts::read_last_logins(&layout.logins()).unwrap_or_else(|error| {
        let path = layout.logins();
        print::warning(format_args!(
            "cannot read the last logins from {}: {error}",
            path.display()
        ));
        Default::default()
    });
    if json::is_requested() {
        let entries = accounts.list().map(|(name, role, is_md5)| {
            let (time, from) = logins.get(name).map(|it| (it.when, it.from.to_canonical())).unzip();
            serde_json::json!({
                "name": name, "role": role.to_string(), "last_login": time, "last_login_from": from,
                "password_storage": if is_md5 { "htdigest" } else { "argon2id" },
            })
        });
        json::print(&entries.collect::<Vec<_>>());
        return Ok(());
    }
    let mut rows = vec![["NAME", "ROLE", "LAST LOGIN (UTC)", "FROM", "PASSWORD"].map(String::from)];
    for (name, role, is_md5) in accounts.list() {
        let login = logins.get(name);
        rows.push([
            name.to_owned(),
            role.to_string(),
            login.map_or("never".into(), |login| format_utc("%F %R", login.when.cast_signed())),
            login.map_or("-".into(), |login| login.from.to_canonical().to_string()),
            if is_md5 { "htdigest" } else { "argon2id" }.to_owned(),
        ]);
    }
    let width = |column: usize| rows.iter().map(|row| row[column].len()).max().unwrap_or_default();
    let [name_width, role_width, time_width, from_width] = [0, 1, 2, 3].map(width);
    for [name, role, time, from, storage] in &rows {
        print::line(format_args!(
            "{name:name_width$}  {role:role_width$}  {time:time_width$}  {from:from_width$}  {storage}"
        ));
    }
    if accounts.list().any(|(.., is_md5)| is_md5) {
        print::line(
            "\nPasswords from svn-auth.htdigest are converted to argon2id at the next login.",
        );
    }
    Ok(())
}

pub(crate) fn delete(layout: &Layout, name: &str) -> Result<(), Failure> {
    system_limits::set_umask();
    AccountsFile::of(layout).delete(name, &layout.htdigest())?;
    audit::note(layout, format!("deleted account {name}"));
    print::line(format_args!("Deleted account {name}."));
    Ok(())
}

/// Sets an account's password. Creates the account only with `--create` or after confirmation.
pub(crate) fn passwd(layout: &Layout, options: &PasswdOptions) -> Result<(), Failure> {
    let PasswdOptions { create, account } = options;
    let name = &account.name;
    let accounts = load_for(layout, name)?;
    let is_new = !accounts.contains(name);
    // If no accounts exist, skip the typo check: the accounts file is either new or lost, and a lost file is reported
    // later.
    if is_new && accounts.list().next().is_some() && !create && !confirm_creation(name)? {
        return Err(Failure::usage(format!(
            "{}\nhint: to create it, run `ecconfigd users add {name}`",
            accounts::Error::NoAccount(name.clone())
        )));
    }
    set_password(layout, account, is_new)
}

pub(crate) fn add(
    layout: &Layout,
    account: &AccountOptions,
    if_missing: bool,
) -> Result<(), Failure> {
    let name = &account.name;
    let accounts = load_for(layout, name)?;
    let Some((_, role, _)) = accounts.list().find(|(other, ..)| other == name) else {
        return set_password(layout, account, true);
    };
    if !if_missing {
        return Err(Failure::usage(format!(
            "account \"{name}\" already exists\nhint: to change its password, run `ecconfigd passwd {name}`"
        )));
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

pub(crate) fn set_role(layout: &Layout, name: &str, role: Role) -> Result<(), Failure> {
    system_limits::set_umask();
    check_state(&layout.state())?;
    let previous = AccountsFile::of(layout).set_role(name, role, &layout.htdigest())?;
    if previous == role {
        print::line(format_args!("Account {name} already has the role {role}."));
    } else {
        audit::note(layout, format!("changed the role of {name} to {role} (was {previous})"));
        print::line(format_args!("Changed the role of {name} from {previous} to {role}."));
    }
    Ok(())
}

/// Validates the name of the account to be changed, and loads all accounts.
fn load_for(layout: &Layout, name: &str) -> Result<Accounts, Failure> {
    system_limits::set_umask();
    check_state(&layout.state())?;
    accounts::check_name(name)?;
    Ok(Accounts::load(&AccountsFile::of(layout), &layout.htdigest(), None)?)
}

fn set_password(layout: &Layout, account: &AccountOptions, is_new: bool) -> Result<(), Failure> {
    let AccountOptions { role: requested_role, force, name } = account;
    let unreadable = |e| Failure::system(format!("cannot read the password: {e}"));
    let password = accounts::read_new_password(name).map_err(unreadable)?;
    let password = password
        .ok_or_else(|| Failure::usage("the passwords do not match\nnote: nothing was changed"))?;
    accounts::check_password(&password)?;
    if !force {
        accounts::check_strength(name, &password)?;
    }
    let role = AccountsFile::of(layout).set_password(name, *requested_role, &password)?;
    if is_new {
        audit::note(layout, format!("created account {name} with the role {role}"));
        print::line(format_args!("Created account {name} with the role {role}."));
        if requested_role.is_none() && role == Role::Reader {
            print::line(format_args!(
                "To let it commit, run `ecconfigd users set-role {name} administrator`."
            ));
        }
    } else {
        let role =
            requested_role.map(|role| format!(" and its role to {role}")).unwrap_or_default();
        audit::note(layout, format!("set the password of account {name}{role}"));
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
