//! Account roles.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::{ADMIN, SERVICE};

/// The level of access that an account has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// Full access.
    Administrator,
    /// Can read everything and write the branch `running`.
    Service,
    /// Can read everything.
    Reader,
}

impl Role {
    const ALL: [Self; 3] = [Self::Administrator, Self::Service, Self::Reader];

    /// The role of an account that is created without one: read-only, except for the two built-in accounts.
    pub fn default_for(name: &str) -> Self {
        match name {
            ADMIN => Self::Administrator,
            SERVICE => Self::Service,
            _ => Self::Reader,
        }
    }

    /// The role's name in the accounts file and on the command line.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Administrator => "administrator",
            Self::Service => "service",
            Self::Reader => "reader",
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl FromStr for Role {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::ALL.into_iter().find(|role| role.as_str() == text).ok_or_else(|| {
            format!("unknown role \"{text}\" (expected administrator, service or reader)")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn role_names_round_trip() {
        for (role, word) in Role::ALL.into_iter().zip(["administrator", "service", "reader"]) {
            assert_eq!(role.as_str(), word);
            assert_eq!(word.parse(), Ok(role));
        }
    }
}
