//! Who eccfg is for the server: an account with its password, or a node.

use std::fmt;
use std::path::PathBuf;

/// An account and its password, which is never printed.
#[derive(Clone)]
pub struct Credentials {
    /// The account.
    pub name: String,
    password: String,
    /// Where the password is from.
    pub source: PasswordSource,
}

/// Where a password is from, which decides what to do when it is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PasswordSource {
    /// The command line, the environment, or a file that was named there.
    Given,
    /// The terminal.
    Typed,
    /// An earlier login of the same person.
    Remembered,
    /// There is none: the connection shows the key of the node, whose name this is.
    NodeKey,
    /// It is a one-time token, with which the node of this name is registered.
    Token,
    /// This file, in which the node keeps the password of the service account.
    Stored(PathBuf),
}

impl Credentials {
    /// An account and its password.
    pub fn new(name: impl Into<String>, password: impl Into<String>) -> Self {
        Self { name: name.into(), password: password.into(), source: PasswordSource::Given }
    }

    /// A node that is known by its key.
    pub fn of_node(name: &str) -> Self {
        Self::new(name, "").from(PasswordSource::NodeKey)
    }

    /// Whoever has a token for the node of this name.
    pub fn of_token(name: &str, token: String) -> Self {
        Self::new(name, token).from(PasswordSource::Token)
    }

    /// The same with another source of the password.
    #[must_use]
    pub fn from(self, source: PasswordSource) -> Self {
        Self { source, ..self }
    }

    /// The password itself.
    pub fn password(&self) -> &str {
        &self.password
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials").field("name", &self.name).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_is_not_printed() {
        let credentials = Credentials::new("admin", "s3cret");
        assert_eq!(format!("{credentials:?}"), "Credentials { name: \"admin\", .. }");
    }
}
