//! Decides which changes to accounts an unrestricted administrator may make without being root on a server.

use ecconfigd_accounts::{Role, SERVICE};
use ecconfigd_settings::ActiveSettings;

use crate::PolicyRejection;
use crate::access::{Action, Actor, authorize, needs_more_than_a_password};

/// What a request would do to an account.
#[derive(Clone, Copy, Debug)]
pub struct AccountTransition<'a> {
    /// The account, whose name is valid.
    pub name: &'a str,
    /// Its role now; `None` if the request creates it.
    pub from: Option<Role>,
    /// Its role afterwards; `None` if the request removes it.
    pub to: Option<Role>,
    /// Whether the request sets its password.
    pub sets_password: bool,
}

impl AccountTransition<'_> {
    /// Authorizes the change. Removing and demoting need no second person, because they cannot make an approval easier:
    /// the required number does not depend on how many administrators there are.
    ///
    /// # Errors
    /// If the actor may not manage accounts, the account is the one that nodes share, or the actor would gain a second
    /// administrator's password while approvals or signatures are required.
    pub fn authorize(
        &self,
        actor: Actor<'_>,
        active: &ActiveSettings,
    ) -> Result<(), PolicyRejection> {
        authorize(actor, Action::ManageAccounts, active)?;
        let Self { name, from, to, sets_password } = *self;
        if name == SERVICE {
            return Err(PolicyRejection::ServiceAccount { command: self.command() });
        }
        let action = match from {
            _ if to != Some(Role::Administrator) => return Ok(()),
            _ if !needs_more_than_a_password(&active.settings) => return Ok(()),
            None => "create an administrator",
            Some(Role::Administrator) if sets_password => "reset an administrator's password",
            Some(Role::Administrator) => return Ok(()),
            Some(Role::Service | Role::Reader) => "promote an account to administrator",
        };
        Err(PolicyRejection::NeedsRoot { action, command: self.command() })
    }

    /// The command with which root makes the change.
    fn command(&self) -> String {
        let name = format!("{}{}", if self.name.starts_with('-') { "-- " } else { "" }, self.name);
        match (self.from, self.to) {
            (_, None) => format!("ecconfigd users delete {name}"),
            (None, Some(role)) => format!("ecconfigd users add --role {role} {name}"),
            _ if self.sets_password => format!("ecconfigd passwd {name}"),
            // Any administrator may have chosen the current password, so a promotion must replace it.
            (_, Some(Role::Administrator)) => {
                format!("ecconfigd passwd --role administrator {name}")
            }
            (_, Some(role)) => format!("ecconfigd users set-role {name} {role}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use ecconfigd_settings::Settings;

    use super::*;

    const ROLES: [Option<Role>; 4] =
        [None, Some(Role::Reader), Some(Role::Service), Some(Role::Administrator)];

    fn decide(rules: &str, change: AccountTransition<'_>) -> Result<(), PolicyRejection> {
        let settings = Settings::parse(rules.as_bytes()).unwrap();
        let actor = Actor::Account { name: "admin", role: Role::Administrator };
        change.authorize(actor, &ActiveSettings { settings, problem: None })
    }

    fn transitions(name: &str, from: Option<Role>) -> impl Iterator<Item = AccountTransition<'_>> {
        let all = ROLES.into_iter().flat_map(move |to| {
            [false, true].map(|sets_password| AccountTransition { name, from, to, sets_password })
        });
        all.filter(|it| it.from.is_some() || it.sets_password)
    }

    /// Explores every sequence of requests. A state is the account's role, and whether the actor knows its password.
    fn can_gain_an_administrator(rules: &str) -> bool {
        let mut states = Vec::from(ROLES.map(|role| (role, false)));
        let mut next = 0;
        while let Some(&(role, is_known)) = states.get(next) {
            for change in transitions("netops", role).filter(|it| decide(rules, *it).is_ok()) {
                let state = (change.to, is_known || change.sets_password);
                if !states.contains(&state) {
                    states.push(state);
                }
            }
            next += 1;
        }
        states.contains(&(Some(Role::Administrator), true))
    }

    #[test]
    fn no_sequence_of_requests_yields_a_second_approver() {
        assert!(can_gain_an_administrator(""));
        assert!(can_gain_an_administrator("approval { required = 0 }"));
        assert!(!can_gain_an_administrator("approval { }"));
        assert!(!can_gain_an_administrator(r#"approval "west" { paths = ( "a.conf" ) }"#));
    }

    #[test]
    fn shared_account_and_restricted_administrators_are_excluded() {
        for from in ROLES {
            assert!(transitions(SERVICE, from).all(|change| decide("", change).is_err()));
            let rules = r#"writers "west/*" { accounts = ( postmaster ) }"#;
            assert!(transitions("netops", from).all(|change| decide(rules, change).is_err()));
        }
    }
}
