//! Credentials for a user or a node.

use std::fmt;
use std::path::PathBuf;

use ecconfigd_momentum::Address;

/// The environment variable that may hold the password.
pub const PASSWORD_VARIABLE: &str = "ECCFG_PASSWORD";
/// The environment variable that may hold an API token or a join token.
pub const TOKEN_VARIABLE: &str = "ECCFG_TOKEN";

/// A user name and password. `Debug` omits the password.
#[derive(Clone)]
pub struct Credentials {
    /// The user or node name.
    pub name: String,
    password: String,
    /// Where the password came from.
    pub source: PasswordSource,
}

/// Where a password came from, which determines what to do if it is rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PasswordSource {
    /// The command line, the environment, `--password-file`, or a prompt.
    Given,
    /// No password: the node authenticates with its TLS key.
    NodeKey,
    /// A one-time token that registers the node.
    Token,
    /// An API token, which is sent as the password.
    ApiToken {
        /// The server that `eccfg login` stored it for, or `None` if it is from the environment.
        login: Option<Address>,
    },
    /// The file in which the node stores the service account's password.
    Stored(PathBuf),
}

impl Credentials {
    /// Credentials with the source [`PasswordSource::Given`].
    pub fn new(name: impl Into<String>, password: impl Into<String>) -> Self {
        Self { name: name.into(), password: password.into(), source: PasswordSource::Given }
    }

    /// Credentials for a node that authenticates with its key.
    pub fn for_node(name: &str) -> Self {
        Self::new(name, "").with_source(PasswordSource::NodeKey)
    }

    /// Credentials for registering the named node with a one-time token.
    pub fn for_token(name: &str, token: String) -> Self {
        Self::new(name, token).with_source(PasswordSource::Token)
    }

    /// Overrides where the password came from.
    #[must_use]
    pub fn with_source(self, source: PasswordSource) -> Self {
        Self { source, ..self }
    }

    /// The password or token in clear text.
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
    fn debug_output_omits_the_password() {
        let credentials = Credentials::new("admin", "s3cret");
        assert_eq!(format!("{credentials:?}"), "Credentials { name: \"admin\", .. }");
    }
}
