//! `ecconfigd users`

use ecconfigd_accounts::{self as accounts, Accounts, LastLogin};
use ecconfigd_base::layout::Layout;
use ecconfigd_base::print;
use ecconfigd_base::time::format_utc;

use super::failure::Failure;
use super::{audit, system_limits};

/// Lists the accounts: role, last login at this server, and where the password is from.
///
/// # Errors
/// If they cannot be read.
pub(super) fn users(layout: &Layout) -> Result<(), Failure> {
    let file = accounts::AccountsFile::of(layout);
    let accounts = Accounts::load(&file, &layout.htdigest(), None)?;
    let logins = accounts::read_last_logins(&layout.logins()).unwrap_or_else(|error| {
        let path = layout.logins();
        print::error(format_args!(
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
pub(super) fn delete(layout: &Layout, name: &str) -> Result<(), Failure> {
    system_limits::set_umask();
    accounts::AccountsFile::of(layout).delete(name, &layout.htdigest())?;
    audit::note(layout, format!("deleted the account {name}"));
    print::line(format_args!("The account {name} has been deleted."));
    Ok(())
}
