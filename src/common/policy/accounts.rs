//! Decides who may make which change to an account, and who may then know its password.

use std::collections::BTreeSet;

use ecconfigd_accounts::{AccountChange, AccountEdit, Rights, Role, SERVICE, StoredAccount};
use ecconfigd_settings::ActiveSettings;

use crate::PolicyRejection;
use crate::access::{Action, Actor, authorize, needs_more_than_a_password};

/// Authorizes a change. Removing and demoting need no second person, because they cannot make an approval easier: the
/// required number does not depend on how many administrators there are.
///
/// # Errors
/// If the actor may not manage accounts, or the account is the one that nodes share. While approvals are required,
/// also if an administrator would come to know the password of a second one.
pub fn authorize_account_change(
    actor: Actor<'_>,
    change: &AccountChange,
    active: &ActiveSettings,
) -> Result<(), PolicyRejection> {
    authorize(actor, Action::ManageAccounts, active)?;
    if change.name == SERVICE && actor != Actor::Root {
        return Err(PolicyRejection::ServiceAccount { command: command_of(change) });
    }

    let Some(approver) = change.planned().filter(StoredAccount::can_approve) else { return Ok(()) };
    if !needs_more_than_a_password(&active.settings) {
        return Ok(());
    }

    let action = match &change.from {
        None => "create an administrator",
        Some(before) if before.rights.role != Role::Administrator => {
            "promote an account to administrator"
        }
        Some(_) if change.sets_password() => "reset an administrator's password",
        Some(before) if before.rights.includes(&approver.rights) => return Ok(()),
        Some(_) => "give an administrator more subclusters",
    };
    if actor != Actor::Root {
        return Err(PolicyRejection::NeedsRoot { action, command: command_of(change) });
    }

    // Not even root may create an approver whose password another account may know.
    match approver.known_to().next() {
        None => Ok(()),
        Some(setter) => Err(PolicyRejection::PasswordOfOther {
            account: change.name.clone(),
            setter: setter.clone(),
            command: format!("ecconfigd passwd --role administrator {}", argument(&change.name)),
        }),
    }
}

/// The other accounts that may know the new password of account `name`, when `setter` sets it.
pub fn password_known_to(
    name: &str,
    setter_name: &str,
    setter: &StoredAccount,
    active: &ActiveSettings,
) -> BTreeSet<String> {
    // Changing an initial password is how a colleague takes over an account. Once a second person matters, the server
    // must assume that whoever knew the old password has made the change.
    if name == setter_name && !needs_more_than_a_password(&active.settings) {
        return BTreeSet::new();
    }
    let holders = setter.known_to().map(String::as_str).chain([setter_name]);
    holders.filter(|holder| *holder != name).map(str::to_owned).collect()
}

/// The command with which root makes the change.
fn command_of(change: &AccountChange) -> String {
    let name = argument(&change.name);
    let was_administrator =
        change.from.as_ref().is_some_and(|before| before.rights.role == Role::Administrator);
    match &change.edit {
        AccountEdit::Delete { .. } => format!("ecconfigd users remove {name}"),
        AccountEdit::Create(account) => {
            let limits = subcluster_options(&account.rights).unwrap_or_default();
            format!("ecconfigd users add --role {} {limits}{name}", account.rights.role)
        }
        AccountEdit::SetPassword { role: None, .. } => format!("ecconfigd passwd {name}"),
        AccountEdit::SetPassword { role: Some(role), .. } => {
            format!("ecconfigd passwd --role {role} {name}")
        }
        // Any administrator may have chosen the current password, so a promotion must replace it.
        AccountEdit::SetRights(rights)
            if rights.role == Role::Administrator && !was_administrator =>
        {
            format!("ecconfigd passwd --role administrator {name}")
        }
        AccountEdit::SetRights(rights) => {
            let limits = subcluster_options(rights).unwrap_or("--all-subclusters ".to_owned());
            format!("ecconfigd users role {limits}{name} {}", rights.role)
        }
    }
}

fn subcluster_options(rights: &Rights) -> Option<String> {
    let names = rights.subclusters.to_list()?;
    Some(names.iter().map(|name| format!("--subcluster {name} ")).collect())
}

/// Keeps a name that starts with a dash from being read as an option.
fn argument(name: &str) -> String {
    if name.starts_with('-') { format!("-- {name}") } else { name.to_owned() }
}

#[cfg(test)]
mod tests {
    use ecconfigd_accounts::{AccountId, Password, SubclusterScope};
    use ecconfigd_settings::Settings;

    use super::*;

    const ADMIN: Actor<'_> = Actor::account("admin", Role::Administrator);

    fn active(rules: &str) -> ActiveSettings {
        ActiveSettings { settings: Settings::parse(rules.as_bytes()).unwrap(), problem: None }
    }

    fn password(known_to: &[&str]) -> Password {
        let known_to = known_to.iter().map(|name| (*name).to_owned()).collect();
        Password { known_to, ..Password::set_by_root(String::new()) }
    }

    fn account(rights: Rights, password: Option<Password>) -> StoredAccount {
        StoredAccount { id: AccountId(1), rights, password, demotions: 0 }
    }

    fn all_rights() -> Vec<Rights> {
        let west = SubclusterScope::from_list(vec!["west".to_owned()]);
        let roles = [Role::Reader, Role::Service, Role::Administrator];
        let with_role = |role| {
            [SubclusterScope::All, west.clone()].map(|subclusters| Rights { role, subclusters })
        };
        roles.into_iter().flat_map(with_role).collect()
    }

    /// Every change that `admin` can request.
    fn changes(name: &str, from: Option<&StoredAccount>) -> Vec<AccountChange> {
        let chosen = password(&["admin"]);
        let mut edits = vec![AccountEdit::Delete { revokes_nodes: false }];
        for rights in all_rights() {
            edits.push(AccountEdit::Create(account(rights.clone(), None)));
            edits.push(AccountEdit::Create(account(rights.clone(), Some(chosen.clone()))));
            for role in [None, Some(rights.role)] {
                edits.push(AccountEdit::SetPassword { password: chosen.clone(), role });
            }
            edits.push(AccountEdit::SetRights(rights));
        }
        edits.into_iter().filter_map(|edit| edit.plan(name, from).ok()).collect()
    }

    /// Explores every sequence of requests by `admin`, and of role changes by root.
    fn can_gain_an_approver(rules: &str) -> bool {
        let active = active(rules);
        let own = |rights| Some(account(rights, Some(password(&[]))));
        let mut states = Vec::from_iter(all_rights().into_iter().map(own).chain([None]));
        let mut next = 0;
        while let Some(state) = states.get(next).cloned() {
            for change in changes("netops", state.as_ref()) {
                let is_role_change = matches!(change.edit, AccountEdit::SetRights(_));
                let actor = if is_role_change { Actor::Root } else { ADMIN };
                let after = change.planned().map(|after| StoredAccount { demotions: 0, ..after });
                if authorize_account_change(actor, &change, &active).is_ok()
                    && !states.contains(&after)
                {
                    states.push(after);
                }
            }
            next += 1;
        }
        states
            .iter()
            .flatten()
            .any(|account| account.can_approve() && account.known_to().count() > 0)
    }

    #[test]
    fn no_sequence_of_requests_yields_a_second_approver() {
        assert!(can_gain_an_approver(""));
        assert!(can_gain_an_approver("approval { required = 0 }"));
        assert!(!can_gain_an_approver("approval { }"));
        assert!(!can_gain_an_approver(r#"approval "west" { paths = ( "a.conf" ) }"#));
    }

    #[test]
    fn shared_account_and_restricted_administrators_are_excluded() {
        let restricted = active(r#"writers "west/*" { accounts = ( postmaster ) }"#);
        for from in [None, Some(&account(Rights::ALL, Some(password(&[]))))] {
            for change in changes(SERVICE, from) {
                assert!(authorize_account_change(ADMIN, &change, &active("")).is_err());
            }
            for change in changes("netops", from) {
                assert!(authorize_account_change(ADMIN, &change, &restricted).is_err());
            }
        }
    }

    #[test]
    fn knowledge_of_a_password_is_passed_on() {
        let netops = account(Rights::ALL, Some(password(&["admin"])));
        let known_to = |name, rules| {
            Vec::from_iter(password_known_to(name, "netops", &netops, &active(rules)))
        };
        assert_eq!(known_to("editor", ""), ["admin", "netops"]);
        assert_eq!(known_to("netops", "approval { }"), ["admin"]);
        assert!(known_to("netops", "").is_empty());
    }
}
