//! Settings in the original's account files that this server does not honor. An administrator who is migrating should
//! learn about them from the log instead of from a failed login.

use std::fs;

use ecconfigd_base::layout::Layout;

use super::{REALM, Role, StoredAccounts, SvnAccess, htdigest};

/// A warning for each account that has less access here than those files grant.
pub fn differences(layout: &Layout, accounts: &StoredAccounts) -> Vec<String> {
    let mut warnings = locked_out_accounts(layout, accounts);
    warnings.extend(demoted_accounts(layout, accounts));
    // The names and realms come from files, and must not be able to forge log lines.
    warnings.iter().map(|line| line.replace(char::is_control, " ")).collect()
}

fn locked_out_accounts(layout: &Layout, accounts: &StoredAccounts) -> Vec<String> {
    let path = layout.htdigest();
    let text = fs::read(&path).unwrap_or_default();
    let others = htdigest::other_realms(&String::from_utf8_lossy(&text));
    let locked_out = others.into_iter().filter(|(name, _)| !accounts.contains_key(name.as_str()));
    let warnings = locked_out.map(|(name, realm)| {
        format!(
            "account {name} cannot log in: its entry in {} is for realm \"{realm}\" instead of \"{REALM}\"; \
             to set a password, run `ecconfigd users add {name}`",
            path.display(),
        )
    });
    warnings.collect()
}

fn demoted_accounts(layout: &Layout, accounts: &StoredAccounts) -> Vec<String> {
    let path = layout.svn_access();
    let text = fs::read(&path).unwrap_or_default();
    let access = SvnAccess::parse(&String::from_utf8_lossy(&text), &[]);
    let demoted = accounts
        .keys()
        .filter(|name| accounts[*name].rights.role == Role::Reader && access.can_write(name));
    let warnings = demoted.map(|name| {
        format!(
            "account {name} is read-only, although {} grants it write access, because this server ignores \
             that file; to let it commit, run `ecconfigd users set-role {name} administrator`",
            path.display(),
        )
    });
    warnings.collect()
}
