//! What the files of the original server say of accounts and this server does not go by. An administrator
//! who moves here should learn it from the log, and not from a login that fails.

use std::collections::BTreeMap;
use std::fs;

use ecconfigd_base::layout::Layout;

use super::{Accounts, REALM, Role, SvnAccess, htdigest};

/// A sentence for each account that can do less here than those files say.
pub fn differences(layout: &Layout, accounts: &Accounts) -> Vec<String> {
    let known: BTreeMap<&str, Role> = accounts.list().map(|(name, role, _)| (name, role)).collect();
    let path = layout.htdigest();
    let text = fs::read(&path).unwrap_or_default();
    let others = htdigest::other_realms(&String::from_utf8_lossy(&text));
    let locked_out = others.into_iter().filter(|(name, _)| !known.contains_key(name.as_str()));
    let locked_out = locked_out.map(|(name, realm)| {
        format!(
            "{name} cannot log in: the line in {} is for the realm \"{realm}\" and not for \"{REALM}\"; set a password with ecconfigd passwd {name}",
            path.display(),
        )
    });
    let path = layout.svn_access();
    let text = fs::read(&path).unwrap_or_default();
    let access = SvnAccess::parse(&String::from_utf8_lossy(&text), &[]);
    let demoted =
        known.keys().filter(|name| known[*name] == Role::Reader && access.lets_write(name));
    let demoted = demoted.map(|name| {
        format!(
            "{name} is a reader here, though {} lets {name} write: that file is not read; to make {name} an administrator: ecconfigd passwd --role administrator {name}",
            path.display(),
        )
    });
    locked_out.chain(demoted).map(|line| line.replace(char::is_control, " ")).collect()
}
