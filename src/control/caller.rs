//! The authenticated sender of a request.

use std::net::IpAddr;

use ecconfigd_accounts::{Account, Role};
use ecconfigd_base::audit::AuditRecord;
use ecconfigd_base::time::unix_now;
use ecconfigd_http::Requester;
use ecconfigd_repository::Author;

use crate::error::Error;
use crate::node_identity::AuthenticatedNode;

/// The account or node that a request authenticated as, and the client's address.
#[derive(Clone, Debug)]
pub struct Caller {
    /// For a node with a key, a pseudo-account named `node NAME` with the service role.
    pub account: Account,
    /// The connection's remote address.
    pub client: IpAddr,
    /// The node, if it authenticated with its key.
    pub node: Option<AuthenticatedNode>,
}

impl Caller {
    /// The role of the caller's account.
    pub fn role(&self) -> Role {
        self.account.role
    }

    /// Whether the caller has the administrator role.
    pub fn is_administrator(&self) -> bool {
        self.role() == Role::Administrator
    }

    /// Rejects everyone except administrators.
    ///
    /// # Errors
    /// [`Error::Forbidden`] with `reason` and the caller's role.
    pub fn require_administrator(&self, reason: &'static str) -> Result<(), Error> {
        match self.is_administrator() {
            true => Ok(()),
            false => Err(self.forbidden(reason)),
        }
    }

    /// The error for a request that the caller's role does not permit.
    pub fn forbidden(&self, reason: &str) -> Error {
        let Account { name, role, .. } = &self.account;
        Error::Forbidden(format!("{reason} ({name} has the {role} role)").into())
    }

    /// An audit record of something that the caller has just done.
    pub fn audit_record(&self, what: String) -> AuditRecord {
        AuditRecord::now(&self.account.name, self.client.to_string(), what)
    }

    /// The caller as the author of a change, timestamped now.
    pub fn author(&self) -> Author {
        Author { who: self.account.name.clone(), from: self.client.to_string(), when: unix_now() }
    }
}

impl Requester for Caller {
    fn address(&self) -> IpAddr {
        self.client
    }

    fn is_privileged(&self) -> bool {
        self.is_administrator()
    }
}
