//! Who sends a request, and from where.

use std::net::IpAddr;

use ecconfigd_accounts::{Account, Role};
use ecconfigd_base::audit::AuditRecord;
use ecconfigd_base::time::unix_now;
use ecconfigd_http::Requester;
use ecconfigd_repository::Author;

use crate::error::Error;
use crate::node_identity::ProvenNode;

/// The account whose password a request brought, or the node whose key the connection has proved, and the
/// address that the request came from.
#[derive(Clone, Debug)]
pub struct Caller {
    /// For a node with a key, one named `node NAME` with the role of nodes.
    pub account: Account,
    /// The peer of the connection.
    pub client: IpAddr,
    /// The node, if it has proved with its key who it is.
    pub node: Option<ProvenNode>,
}

impl Caller {
    /// What the account may do.
    pub fn role(&self) -> Role {
        self.account.role
    }

    /// Whether the account is an administrator's.
    pub fn is_administrator(&self) -> bool {
        self.role() == Role::Administrator
    }

    /// Lets administrators pass.
    ///
    /// # Errors
    /// [`Error::Forbidden`] with this sentence and the caller's role for everybody else.
    pub fn require_administrator(&self, refusal: &'static str) -> Result<(), Error> {
        match self.is_administrator() {
            true => Ok(()),
            false => Err(self.forbidden(refusal)),
        }
    }

    /// The error for somebody whose role does not allow what was asked.
    pub fn forbidden(&self, refusal: &str) -> Error {
        let Account { name, role, .. } = &self.account;
        Error::Forbidden(format!("{refusal}, and {name} has the role {role}").into())
    }

    /// The record of what the caller has just changed.
    pub fn audit_record(&self, what: String) -> AuditRecord {
        AuditRecord::now(&self.account.name, self.client.to_string(), what)
    }

    /// The author of a change that is made now, as the log records it.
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
