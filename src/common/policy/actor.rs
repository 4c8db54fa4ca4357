//! Who sends a request, and what an account or a token that is limited to subclusters may do.

use std::net::IpAddr;

use ecconfigd_accounts::{Role, SubclusterScope};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_settings::Settings;

use crate::PolicyRejection;
use crate::access::Action;
use crate::tokens::TokenLimits;

/// The sender of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Actor<'a> {
    /// A client at this address that has not authenticated.
    Anonymous(IpAddr),
    /// A client that presents a join token. Redeeming the token checks that it is valid for the node and subcluster.
    TokenHolder,
    /// An account that authenticated with its password, which may be the one that the nodes share.
    Account {
        /// The account name.
        name: &'a str,
        /// The account's current role.
        role: Role,
        /// The subclusters that the account is limited to.
        subclusters: &'a SubclusterScope,
    },
    /// A client with a valid API token.
    ApiToken {
        /// The token's account and permissions.
        limits: TokenLimits<'a>,
        /// The highest role that the token, its account and its parent all have.
        role: Role,
        /// The subclusters that all of them cover.
        subclusters: &'a SubclusterScope,
    },
    /// A node that authenticated with its own key.
    Node {
        /// The node's name.
        name: &'a str,
        /// The subcluster that the key is registered with.
        subcluster: &'a str,
    },
    /// Somebody who can read the files of a server, and whom no rule could therefore restrict.
    Root,
}

impl<'a> Actor<'a> {
    /// An account that is not limited to subclusters.
    pub const fn account(name: &'a str, role: Role) -> Self {
        const ALL: &SubclusterScope = &SubclusterScope::All;
        Self::Account { name, role, subclusters: ALL }
    }

    /// Whether this is an account or a token that is limited to some subclusters.
    pub fn is_confined(self) -> bool {
        self.confinement().is_some()
    }

    /// Whether the actor's limits let it learn anything about this subcluster. Every working copy needs `global`.
    pub fn sees(self, subcluster: &str) -> bool {
        subcluster == GLOBAL || self.covers(subcluster)
    }

    /// Checks a step that cannot be undone, for which a stolen token must not be enough.
    ///
    /// # Errors
    /// [`PolicyRejection::PasswordRequired`].
    pub fn check_irreversible(self, action: &'static str) -> Result<(), PolicyRejection> {
        match self {
            Self::ApiToken { .. } => Err(PolicyRejection::PasswordRequired { action }),
            _ => Ok(()),
        }
    }

    /// Checks that the actor's limits allow a change to this subcluster.
    ///
    /// # Errors
    /// [`PolicyRejection::OutsideTokenLimits`] or [`PolicyRejection::OutsideAccountLimits`].
    pub fn check_change(self, subcluster: &str) -> Result<(), PolicyRejection> {
        if self.covers(subcluster) {
            return Ok(());
        }
        Err(self.outside_limits(format!("change subcluster {}", subcluster.escape_debug())))
    }

    /// Checks an action against the limit to subclusters. Whatever is not listed is denied to a confined actor.
    /// `phrase` describes the action.
    pub(crate) fn check_confinement(
        self,
        action: Action<'_>,
        phrase: &str,
        settings: &Settings,
    ) -> Result<(), PolicyRejection> {
        if !self.is_confined() {
            return Ok(());
        }
        match action {
            Action::SeeSubcluster(name) | Action::ReadFiles(name) => {
                if self.sees(name) {
                    return Ok(());
                }
                Err(self.outside_limits(format!("read subcluster {}", name.escape_debug())))
            }
            // The new node's key could read every subcluster.
            Action::RegisterNode(_) if settings.cluster.keys_access_all_subclusters => {
                Err(self.outside_limits("register nodes while node_access = all".into()))
            }
            Action::Push(name)
            | Action::DirectRollout(name)
            | Action::RegisterNode(name)
            | Action::EvictNode(name)
            | Action::ChangeSecretKeys(name)
            | Action::ReadSecrets(name)
            | Action::ReadUncommitted(name) => {
                if self.covers(name) {
                    return Ok(());
                }
                Err(self.outside_limits(format!("{phrase} in subcluster {}", name.escape_debug())))
            }
            // These name no subcluster. Each also takes one of the actions above, or has its response filtered by one.
            Action::ReadStatus
            | Action::ReadSecretKeys
            | Action::ExplainAccess
            | Action::Commit
            | Action::ReviewProposal
            | Action::RejectProposal
            | Action::StopRollout
            | Action::RemoveNode
            | Action::ManageJoinTokens => Ok(()),
            Action::ChangePassword | Action::ReadOwnTokens | Action::ChangeOwnTokens => Ok(()),
            _ => Err(self.outside_limits(phrase.into())),
        }
    }

    fn confinement(self) -> Option<&'a SubclusterScope> {
        match self {
            Self::Account { subclusters, .. } | Self::ApiToken { subclusters, .. } => {
                Some(subclusters).filter(|scope| **scope != SubclusterScope::All)
            }
            _ => None,
        }
    }

    fn covers(self, subcluster: &str) -> bool {
        self.confinement().is_none_or(|scope| scope.covers(subcluster))
    }

    fn outside_limits(self, action: String) -> PolicyRejection {
        match self {
            Self::ApiToken { limits, subclusters, .. } => PolicyRejection::OutsideTokenLimits {
                token: limits.to_string(),
                action,
                subclusters: subclusters.to_string(),
            },
            Self::Account { name, subclusters, .. } => PolicyRejection::OutsideAccountLimits {
                account: name.to_owned(),
                action,
                subclusters: subclusters.to_string(),
            },
            _ => PolicyRejection::NeedsAccount,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use ecconfigd_settings::ActiveSettings;

    use super::*;
    use crate::access::authorize;

    fn may(rules: &str, actor: Actor<'_>, action: Action<'_>) -> bool {
        let settings = Settings::parse(rules.as_bytes()).unwrap();
        authorize(actor, action, &ActiveSettings { settings, problem: None }).is_ok()
    }

    fn changes(name: &str) -> [Action<'_>; 7] {
        use Action::*;
        [Push, DirectRollout, RegisterNode, EvictNode, ChangeSecretKeys, ReadSecrets, ClearOverride]
            .map(|action| action(name))
    }

    #[test]
    fn confined_actor_reads_global_and_changes_only_its_subclusters() {
        let subclusters = &SubclusterScope::from_list(vec!["west".to_owned()]);
        let role = Role::Administrator;
        let limits = TokenLimits {
            account: "postmaster",
            name: "laptop",
            is_login: true,
            permissions: &BTreeSet::new(),
            creator: None,
        };
        let account = Actor::Account { name: "postmaster", role, subclusters };
        for actor in [account, Actor::ApiToken { limits, role, subclusters }] {
            for action in
                [Action::ReadFiles(GLOBAL), Action::Push("west"), Action::RegisterNode("west")]
            {
                assert!(may("", actor, action), "{action:?}");
            }
            let reads =
                [Action::ReadFiles("east"), Action::SeeSubcluster("east"), Action::ReadMetrics];
            let wide = [Action::CreateSubcluster, Action::DeleteSubcluster, Action::ReadAudit];
            let more = [Action::UseConsole, Action::ManageAccounts, Action::ChangeMembers];
            for action in [&changes("east")[..], &changes(GLOBAL), &reads, &wide, &more].concat() {
                assert!(!may("", actor, action), "{action:?}");
            }
            assert!(!may("node_access = all", actor, Action::RegisterNode("west")));
        }
    }
}
