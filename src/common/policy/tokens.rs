//! What an API token may not do, although its account may.

use std::collections::BTreeSet;
use std::fmt;

use ecconfigd_api::TokenPermission;
use ecconfigd_settings::Settings;

use crate::access::Action;
use crate::{PolicyRejection, writers};

/// The limits of an API token, other than its role and its subclusters. It displays as `token ACCOUNT/NAME`, which is
/// its name in logs and in the history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TokenLimits<'a> {
    /// The account that the token acts for.
    pub account: &'a str,
    /// The token's name.
    pub name: &'a str,
    /// Whether the token stands for a person, rather than for a program.
    pub is_login: bool,
    /// What a program's token has been granted.
    pub permissions: &'a BTreeSet<TokenPermission>,
    /// The account that has created the token, if that is another one.
    pub creator: Option<&'a str>,
}

impl fmt::Display for TokenLimits<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "token {}/{}", self.account, self.name)
    }
}

/// Which tokens may perform an action.
enum TokenRequirement {
    /// The action only reads, and reveals no secret.
    Read,
    /// The action commits or controls a rollout.
    Deploy,
    Permission(TokenPermission),
    Login,
    /// The action would let a stolen token outlive its revocation, or stand in for a second person.
    Password,
}

impl TokenRequirement {
    /// There is no wildcard, so that a new action does not compile until it is classified.
    fn of(action: Action<'_>) -> Self {
        use Action::*;
        match action {
            ReadPublic | ReadMetrics | ReadStatus | SeeSubcluster(_) | ReadFiles(_)
            | ExplainAccess | ReadAccounts | ReadAudit | ReadOwnTokens | ReadAllTokens
            | ReadSecretKeys => Self::Read,
            Report | Push(_) | Commit | RejectProposal | StopRollout | DirectRollout(_) => {
                Self::Deploy
            }
            ManageJoinTokens | RegisterNode(_) | RemoveNode | EvictNode(_) => {
                Self::Permission(TokenPermission::RegisterNodes)
            }
            ChangeSecretKeys(_) | ReadSecrets(_) | ReadUncommitted(_) => {
                Self::Permission(TokenPermission::ReadSecrets)
            }
            CreateSubcluster | DeleteSubcluster | SetOverride | ClearOverride(_) => Self::Login,
            ChangePassword
            | ChangeOwnTokens
            | ManageAccounts
            | RevokeAnyToken
            | ReviewProposal
            | UseConsole
            | ChangeMembers
            | AdmitMember { .. } => Self::Password,
        }
    }
}

/// Whether no token may perform the action.
pub(crate) fn needs_password(action: Action<'_>) -> bool {
    matches!(TokenRequirement::of(action), TokenRequirement::Password)
}

impl TokenLimits<'_> {
    /// Checks an action that the token's role and subclusters allow. `phrase` describes the action.
    pub(crate) fn check(
        self,
        action: Action<'_>,
        phrase: &'static str,
        settings: &Settings,
    ) -> Result<(), PolicyRejection> {
        match TokenRequirement::of(action) {
            TokenRequirement::Read => return Ok(()),
            TokenRequirement::Password => {
                return Err(PolicyRejection::PasswordRequired { action: phrase });
            }
            TokenRequirement::Permission(permission)
                if !self.is_login && !self.permissions.contains(&permission) =>
            {
                let token = self.to_string();
                return Err(PolicyRejection::MissingPermission {
                    token,
                    action: phrase,
                    permission,
                });
            }
            TokenRequirement::Login if !self.is_login => {
                return Err(PolicyRejection::LoginRequired {
                    token: self.to_string(),
                    action: phrase,
                });
            }
            TokenRequirement::Deploy
            | TokenRequirement::Permission(_)
            | TokenRequirement::Login => {}
        }
        // The creator may have kept the token, which must not get around a later rule.
        match self.creator.filter(|creator| writers::restricts_anywhere(settings, creator)) {
            Some(creator) => Err(PolicyRejection::RestrictedCreator {
                token: self.to_string(),
                action: phrase,
                creator: creator.to_owned(),
            }),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use ecconfigd_accounts::{Role, SubclusterScope};
    use ecconfigd_settings::ActiveSettings;

    use super::*;
    use crate::access::{Actor, authorize};

    static NONE: BTreeSet<TokenPermission> = BTreeSet::new();
    const NODE_ACTIONS: [Action<'_>; 4] = [
        Action::RegisterNode("west"),
        Action::ManageJoinTokens,
        Action::EvictNode("west"),
        Action::RemoveNode,
    ];
    const SECRET_ACTIONS: [Action<'_>; 2] =
        [Action::ReadSecrets("west"), Action::ChangeSecretKeys("west")];
    const DEPLOY_ACTIONS: [Action<'_>; 4] =
        [Action::Push("west"), Action::Commit, Action::DirectRollout("west"), Action::StopRollout];
    const LOGIN_ACTIONS: [Action<'_>; 3] =
        [Action::CreateSubcluster, Action::DeleteSubcluster, Action::SetOverride];

    fn program() -> TokenLimits<'static> {
        TokenLimits {
            account: "ci",
            name: "deploy",
            is_login: false,
            permissions: &NONE,
            creator: None,
        }
    }

    fn decide(rules: &str, actor: Actor<'_>, action: Action<'_>) -> Result<(), PolicyRejection> {
        let settings = Settings::parse(rules.as_bytes()).unwrap();
        authorize(actor, action, &ActiveSettings { settings, problem: None })
    }

    fn may(rules: &str, limits: TokenLimits<'_>, action: Action<'_>) -> bool {
        let actor = Actor::ApiToken {
            limits,
            role: Role::Administrator,
            subclusters: &SubclusterScope::All,
        };
        decide(rules, actor, action).is_ok()
    }

    fn all_actions() -> Vec<Action<'static>> {
        [&NODE_ACTIONS[..], &SECRET_ACTIONS, &DEPLOY_ACTIONS, &LOGIN_ACTIONS].concat()
    }

    #[test]
    fn program_deploys_and_does_nothing_else_unless_it_is_granted() {
        for (granted, more) in [
            (None, &[][..]),
            (Some(TokenPermission::RegisterNodes), &NODE_ACTIONS),
            (Some(TokenPermission::ReadSecrets), &SECRET_ACTIONS),
        ] {
            let limits = TokenLimits { permissions: &BTreeSet::from_iter(granted), ..program() };
            for action in all_actions() {
                let expected = DEPLOY_ACTIONS.contains(&action) || more.contains(&action);
                assert_eq!(may("", limits, action), expected, "{granted:?} {action:?}");
            }
        }
    }

    #[test]
    fn login_has_the_rights_of_its_account() {
        let limits = TokenLimits { is_login: true, ..program() };
        for rules in ["", r#"writers "*" { accounts = ( admin ) }"#] {
            for role in [Role::Reader, Role::Service, Role::Administrator] {
                let login = Actor::ApiToken { limits, role, subclusters: &SubclusterScope::All };
                for action in all_actions() {
                    let expected = decide(rules, Actor::account("ci", role), action).is_ok();
                    assert_eq!(decide(rules, login, action).is_ok(), expected, "{action:?}");
                }
            }
        }
    }

    #[test]
    fn token_only_reads_once_a_rule_restricts_its_creator() {
        let limits = TokenLimits { creator: Some("postmaster"), ..program() };
        let rules = r#"writers "west/*" { accounts = ( ci ) }"#;
        assert!(
            may("", limits, Action::Push("west")) && may(rules, program(), Action::Push("west"))
        );
        assert!(!may(rules, limits, Action::Push("west")));
        assert!(may(rules, limits, Action::ReadFiles("west")));
    }

    #[test]
    fn token_cannot_be_turned_into_more() {
        use Action::*;
        let limits = TokenLimits { is_login: true, ..program() };
        let actor = Actor::ApiToken {
            limits,
            role: Role::Administrator,
            subclusters: &SubclusterScope::All,
        };
        for action in [ChangePassword, ChangeOwnTokens, ReviewProposal, UseConsole, ChangeMembers] {
            let denial = decide("", actor, action);
            assert!(matches!(denial, Err(PolicyRejection::PasswordRequired { .. })), "{action:?}");
        }
    }
}
