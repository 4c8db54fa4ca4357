//! The rights of an account or a token: a role, and the subclusters that it applies to.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::Role;

/// The subclusters that a credential may change. It can also read `global`, which every working copy needs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum SubclusterScope {
    /// All subclusters, including future ones.
    #[default]
    All,
    /// Only these. The set is empty once all of them have been deleted.
    Only(BTreeSet<String>),
}

impl SubclusterScope {
    /// The scope for the subclusters that a user has listed, where listing none means all.
    pub fn from_list(names: Vec<String>) -> Self {
        if names.is_empty() { Self::All } else { Self::Only(names.into_iter().collect()) }
    }

    /// The sorted names; `None` for all subclusters.
    pub fn to_list(&self) -> Option<Vec<String>> {
        match self {
            Self::All => None,
            Self::Only(names) => Some(names.iter().cloned().collect()),
        }
    }

    /// Whether the credential may change this subcluster.
    pub fn covers(&self, subcluster: &str) -> bool {
        match self {
            Self::All => true,
            Self::Only(names) => names.contains(subcluster),
        }
    }

    /// Whether the scope covers no subcluster.
    pub fn is_empty(&self) -> bool {
        matches!(self, Self::Only(names) if names.is_empty())
    }

    /// Removes a subcluster from the list, and returns whether it was listed.
    pub fn remove(&mut self, subcluster: &str) -> bool {
        match self {
            Self::All => false,
            Self::Only(names) => names.remove(subcluster),
        }
    }

    fn intersection(&self, other: &Self) -> Self {
        match (self, other) {
            (Self::All, scope) | (scope, Self::All) => scope.clone(),
            (Self::Only(own), Self::Only(others)) => Self::Only(own & others),
        }
    }
}

/// Displays as the object of "limited to".
impl fmt::Display for SubclusterScope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.to_list() {
            None => f.write_str("all subclusters"),
            Some(names) if names.is_empty() => f.write_str("subclusters that no longer exist"),
            Some(names) => f.write_str(&names.join(", ")),
        }
    }
}

/// What a credential may do, before the rules in the settings restrict it further.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rights {
    /// The level of access.
    pub role: Role,
    /// Where the role applies.
    pub subclusters: SubclusterScope,
}

impl Rights {
    /// The rights of root on a server.
    pub const ALL: Self = Self { role: Role::Administrator, subclusters: SubclusterScope::All };

    /// What both of these allow.
    pub fn intersection(&self, other: &Self) -> Self {
        let role = match (self.role, other.role) {
            (Role::Reader, _) | (_, Role::Reader) => Role::Reader,
            (Role::Service, _) | (_, Role::Service) => Role::Service,
            (Role::Administrator, Role::Administrator) => Role::Administrator,
        };
        Self { role, subclusters: self.subclusters.intersection(&other.subclusters) }
    }

    /// Whether these rights allow everything that `other` does.
    pub fn includes(&self, other: &Self) -> bool {
        self.intersection(other) == *other
    }

    /// Whether these are the rights of an administrator of this subcluster.
    pub fn administers(&self, subcluster: &str) -> bool {
        self.role == Role::Administrator && self.subclusters.covers(subcluster)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn only(names: &[&str]) -> SubclusterScope {
        SubclusterScope::Only(names.iter().map(|name| (*name).to_owned()).collect())
    }

    #[test]
    fn scope_that_loses_its_last_subcluster_covers_none() {
        let mut scope = only(&["west"]);
        assert!(scope.remove("west"));
        assert!(!scope.covers("west") && !scope.covers("east"));
        assert_eq!(only(&["west"]).intersection(&only(&["east"])), scope);
        let stored = serde_json::to_string(&scope).unwrap();
        assert_eq!(serde_json::from_str::<SubclusterScope>(&stored).unwrap(), scope);
    }

    #[test]
    fn rights_include_only_lower_roles_and_fewer_subclusters() {
        let west = Rights { role: Role::Administrator, subclusters: only(&["west"]) };
        let reader = Rights { role: Role::Reader, subclusters: SubclusterScope::All };
        assert!(Rights::ALL.includes(&west) && Rights::ALL.includes(&reader));
        assert!(!west.includes(&reader) && !reader.includes(&west));
    }
}
