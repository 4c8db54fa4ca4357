//! What an API token may do: whatever both its limits and its account's current rights allow.

use std::fmt;

use ecconfigd_accounts::Role;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_settings::Settings;

use crate::PolicyRejection;
use crate::access::Action;

/// The limits of an API token. It displays as `token ACCOUNT/NAME`, which is its name in logs and in the history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TokenLimits<'a> {
    /// The account that the token acts for.
    pub account: &'a str,
    /// The token's name.
    pub name: &'a str,
    /// The highest role that the token can have.
    pub role: Role,
    /// The subclusters that the token may change. Empty means all.
    pub subclusters: &'a [String],
}

impl fmt::Display for TokenLimits<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "token {}/{}", self.account, self.name)
    }
}

impl TokenLimits<'_> {
    /// The role that the token has while its account has this one.
    pub fn effective_role(self, of_account: Role) -> Role {
        match (self.role, of_account) {
            (Role::Reader, _) | (_, Role::Reader) => Role::Reader,
            (Role::Service, _) | (_, Role::Service) => Role::Service,
            (Role::Administrator, Role::Administrator) => Role::Administrator,
        }
    }

    /// Whether the token is limited to some subclusters.
    pub fn is_confined(self) -> bool {
        !self.subclusters.is_empty()
    }

    /// Whether the token may learn anything about this subcluster. Every working copy needs `global`.
    pub fn sees(self, subcluster: &str) -> bool {
        subcluster == GLOBAL || self.covers(subcluster)
    }

    fn covers(self, subcluster: &str) -> bool {
        !self.is_confined() || self.subclusters.iter().any(|name| name == subcluster)
    }

    /// Checks that the limits allow a change to this subcluster.
    ///
    /// # Errors
    /// [`PolicyRejection::OutsideTokenLimits`].
    pub fn check_change(self, subcluster: &str) -> Result<(), PolicyRejection> {
        match self.covers(subcluster) {
            true => Ok(()),
            false => Err(self.outside(format!("change subcluster {}", subcluster.escape_debug()))),
        }
    }

    /// Checks an action against the limits other than the role. `phrase` describes the action.
    pub(crate) fn check(
        self,
        action: Action<'_>,
        phrase: &'static str,
        settings: &Settings,
    ) -> Result<(), PolicyRejection> {
        if needs_password(action) {
            return Err(PolicyRejection::PasswordRequired { action: phrase });
        }
        match self.is_confined() {
            true => self.allows(action, phrase, settings),
            false => Ok(()),
        }
    }

    /// What a token that is limited to subclusters may do. Whatever is not listed is denied.
    fn allows(
        self,
        action: Action<'_>,
        phrase: &str,
        settings: &Settings,
    ) -> Result<(), PolicyRejection> {
        match action {
            Action::SeeSubcluster(name) | Action::ReadFiles(name) => match self.sees(name) {
                true => Ok(()),
                false => Err(self.outside(format!("read subcluster {}", name.escape_debug()))),
            },
            // The new node's key could read every subcluster.
            Action::RegisterNode(_) if settings.cluster.keys_access_all_subclusters => {
                Err(self.outside("register nodes while node_access = all".into()))
            }
            Action::Push(name)
            | Action::DirectRollout(name)
            | Action::RegisterNode(name)
            | Action::EvictNode(name)
            | Action::ChangeSecretKeys(name)
            | Action::ReadSecrets(name) => self.check_change(name).map_err(|_| {
                self.outside(format!("{phrase} in subcluster {}", name.escape_debug()))
            }),
            // These name no subcluster. Each also takes one of the actions above, or has its response filtered by one.
            Action::ReadStatus
            | Action::ReadSecretKeys
            | Action::ExplainAccess
            | Action::ReadOwnTokens
            | Action::Commit
            | Action::RejectProposal
            | Action::StopRollout
            | Action::RemoveNode
            | Action::ManageJoinTokens => Ok(()),
            _ => Err(self.outside(phrase.into())),
        }
    }

    fn outside(self, action: String) -> PolicyRejection {
        let (token, subclusters) = (self.to_string(), self.subclusters.join(", "));
        PolicyRejection::OutsideTokenLimits { token, action, subclusters }
    }
}

/// Whether the action would let a stolen token outlive its revocation, or stand in for a person.
fn needs_password(action: Action<'_>) -> bool {
    matches!(
        action,
        Action::ChangePassword
            | Action::ChangeOwnTokens
            | Action::ManageAccounts
            | Action::RevokeAnyToken
            | Action::ReviewProposal
            | Action::UseConsole
            | Action::ChangeMembers
            | Action::AdmitMember { .. }
    )
}

#[cfg(test)]
mod tests {
    use ecconfigd_settings::ActiveSettings;

    use super::*;
    use crate::access::{Actor, authorize};

    const ROLES: [Role; 3] = [Role::Reader, Role::Service, Role::Administrator];

    fn active(text: &str) -> ActiveSettings {
        ActiveSettings { settings: Settings::parse(text.as_bytes()).unwrap(), problem: None }
    }

    fn token(of_account: Role, role: Role, subclusters: &[String]) -> Actor<'_> {
        let limits = TokenLimits { account: "postmaster", name: "ci", role, subclusters };
        Actor::ApiToken { limits, of_account }
    }

    fn changes(name: &str) -> [Action<'_>; 7] {
        use Action::*;
        [Push, DirectRollout, RegisterNode, EvictNode, ChangeSecretKeys, ReadSecrets, ClearOverride]
            .map(|action| action(name))
    }

    #[test]
    fn token_has_no_more_rights_than_its_account_or_its_role() {
        let others = [Action::Commit, Action::Report, Action::ReadAudit, Action::CreateSubcluster];
        for active in ["", r#"writers "*" { accounts = ( admin ) }"#, "invalid"].map(|text| {
            Settings::parse(text.as_bytes()).map_or(ActiveSettings::unreadable(), |_| active(text))
        }) {
            for (of_account, role) in ROLES.into_iter().flat_map(|a| ROLES.map(|b| (a, b))) {
                for action in changes("west").into_iter().chain(others) {
                    let may = |actor| authorize(actor, action, &active).is_ok();
                    let account = |role| may(Actor::Account { name: "postmaster", role });
                    let expected = account(of_account) && account(role);
                    assert_eq!(may(token(of_account, role, &[])), expected, "{action:?}");
                }
            }
        }
    }

    #[test]
    fn confined_token_reads_global_and_changes_only_its_subclusters() {
        let west = ["west".to_owned()];
        let actor = token(Role::Administrator, Role::Administrator, &west);
        let may = |action| authorize(actor, action, &active("")).is_ok();
        assert!(may(Action::ReadFiles(GLOBAL)) && may(Action::Push("west")));
        let reads = [Action::ReadFiles("east"), Action::SeeSubcluster("east"), Action::ReadMetrics];
        let wide = [Action::CreateSubcluster, Action::DeleteSubcluster, Action::ReadAudit];
        for action in [&changes("east")[..], &changes(GLOBAL), &reads, &wide].concat() {
            assert!(!may(action), "{action:?}");
        }
        assert!(may(Action::RegisterNode("west")));
        assert!(
            authorize(actor, Action::RegisterNode("west"), &active("node_access = all")).is_err()
        );
    }

    #[test]
    fn token_cannot_be_turned_into_more() {
        use Action::*;
        let actor = token(Role::Administrator, Role::Administrator, &[]);
        for action in [ChangePassword, ChangeOwnTokens, ReviewProposal, UseConsole, ChangeMembers] {
            let denial = authorize(actor, action, &active(""));
            assert!(matches!(denial, Err(PolicyRejection::PasswordRequired { .. })), "{action:?}");
        }
    }
}
