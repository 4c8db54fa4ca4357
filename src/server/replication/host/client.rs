//! The subcommand's side of a request.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ecconfigd_api::{Admitted, AuditPage, AuditQuery, MemberStatus};
use ecconfigd_base::audit::{host_name, operator_name};
use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_changes::ImportedHistory;
use ecconfigd_state::{Authority, Command, Credential, State};
use ecconfigd_tls::{KeyId, Pair, ServerTls};
use http_body_util::BodyExt;
use hyper::Method;
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use super::Cut;
use super::request::{HostError, HostRequest, execute};
use crate::Log;
use crate::raft::MemberInfo;
use crate::transport::wire::HOST;
use crate::transport::{PeerError, PeerLink, body};

/// Includes the time that the server needs to query the other members.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const CHANGE_TIMEOUT: Duration = Duration::from_secs(60);
/// For requests that may transfer entire repositories between members.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3600);

/// The way to this host's log. All methods block, and a change is committed when its method succeeds.
pub enum HostClient {
    /// The running server has the log. Requests authenticate with its own key.
    Server {
        /// Locates the key.
        layout: Layout,
        /// Where the server listens.
        address: SocketAddr,
    },
    /// The server is stopped, and the subcommand has opened the log.
    InProcess(Arc<Log>),
}

impl HostClient {
    /// The status of all members.
    pub fn members(&self) -> Result<Vec<MemberStatus>, HostError> {
        self.call(HostRequest::Members, REQUEST_TIMEOUT)
    }

    /// The servers that have been admitted but are not members.
    pub fn admitted(&self) -> Result<Vec<Admitted>, HostError> {
        self.call(HostRequest::Admitted, REQUEST_TIMEOUT)
    }

    /// Searches the audit log.
    pub fn audit(&self, query: AuditQuery) -> Result<AuditPage, HostError> {
        self.call(HostRequest::Audit(query), CHANGE_TIMEOUT)
    }

    /// The state after every change that any member has acknowledged.
    ///
    /// # Errors
    /// If the server does not respond, or has no quorum.
    pub fn state(&self) -> Result<State, HostError> {
        self.call(HostRequest::State, CHANGE_TIMEOUT)
    }

    /// The cluster's time in Unix seconds.
    pub fn now(&self) -> Result<i64, HostError> {
        self.call(HostRequest::Time, REQUEST_TIMEOUT)
    }

    /// The state for a backup. This needs no quorum.
    pub fn cut(&self) -> Result<Cut, HostError> {
        self.call(HostRequest::Cut, TRANSFER_TIMEOUT)
    }

    /// Appends a command that needs no pack.
    pub fn submit(&self, command: Command) -> Result<(), HostError> {
        self.call(HostRequest::Submit(command.into()), CHANGE_TIMEOUT)
    }

    /// Makes all other members apply the committed changes. Returns the names of those that did not confirm it.
    pub fn propagate(&self) -> Result<Vec<String>, HostError> {
        self.call(HostRequest::Propagate, REQUEST_TIMEOUT)
    }

    /// Commits a history from Subversion as one entry.
    pub fn import(&self, history: ImportedHistory) -> Result<(), HostError> {
        self.call(HostRequest::Import(history), TRANSFER_TIMEOUT)
    }

    /// What [`Self::restore_settings`] would change, as a unified diff.
    pub fn diff_settings(&self, revision: u64) -> Result<String, HostError> {
        self.call(HostRequest::DiffSettings { revision }, CHANGE_TIMEOUT)
    }

    /// Commits the settings file of this revision of `global`. Returns the new revision, unless the file is the same.
    pub fn restore_settings(&self, revision: u64) -> Result<Option<u64>, HostError> {
        self.call(HostRequest::RestoreSettings { revision }, CHANGE_TIMEOUT)
    }

    /// Allows the server with this host name and key to join.
    pub fn admit(&self, name: &str, key: KeyId) -> Result<(), HostError> {
        self.call(
            HostRequest::Admit { name: name.to_owned(), key: key.to_string() },
            CHANGE_TIMEOUT,
        )
    }

    /// Revokes a server's admission, and waits until it has left the cluster.
    pub fn remove(&self, name: &str) -> Result<(), HostError> {
        self.call(HostRequest::Remove { name: name.to_owned() }, CHANGE_TIMEOUT)
    }

    /// Gives the server another address for a member. This needs no quorum.
    ///
    /// # Errors
    /// If the server does not respond, or cannot reach the member there.
    pub fn try_address(&self, name: &str, address: &str) -> Result<(), HostError> {
        self.call(
            HostRequest::TryAddress { name: name.to_owned(), address: address.to_owned() },
            CHANGE_TIMEOUT,
        )
    }

    /// Executes a request as the user who runs this subcommand, and parses the result. `limit` applies only to a
    /// request to a running server.
    fn call<T: DeserializeOwned>(
        &self,
        request: HostRequest,
        limit: Duration,
    ) -> Result<T, HostError> {
        let operator = Authority::new(operator_name(), host_name(), Credential::Host);
        let is_change = request.is_change();
        let response = match self {
            Self::Server { layout, address } => send(layout, *address, &(operator, request), limit)
                .map_err(|error| {
                    // Only a refused connection proves that the server has not received the request.
                    if is_change && error.kind() != io::ErrorKind::ConnectionRefused {
                        return HostError::OutcomeUnknown(
                            Message::new(format!(
                                "no response from ecconfigd at {address}: {error}"
                            ))
                            .note("the change may or may not have been committed")
                            .hint(
                                "to check whether it is running, run `systemctl status ecconfigd`",
                            ),
                        );
                    }
                    HostError::Unreachable {
                        address: address.to_string(),
                        cause: error.to_message(),
                    }
                })?,
            Self::InProcess(log) => {
                let response = log.member.runtime.block_on(execute(log, operator, request));
                response.map_err(|error| HostError::Failed(error.to_message()))?.into()
            }
        };
        serde_json::from_slice(&response).map_err(|error| {
            HostError::Failed(
                Message::new(format!("cannot read the server's response: {error}"))
                    .hint("if ecconfigd was just upgraded, run `systemctl restart ecconfigd`"),
            )
        })?
    }
}

/// Sends one request to the running server, and returns the response body. Both ends use the server's own key, which
/// proves that the subcommand can read its files.
fn send(
    layout: &Layout,
    address: SocketAddr,
    request: &impl serde::Serialize,
    limit: Duration,
) -> io::Result<Bytes> {
    let pair = Pair::load(&layout.certificates()).map_err(io::Error::other)?;
    let tls = Arc::new(ServerTls::new(pair).map_err(io::Error::other)?);
    let key = tls.key().to_string();
    let name = format!("ecconfigd on {address}");
    let link =
        PeerLink::new(MemberInfo { name, address: address.to_string(), key }, Arc::default(), tls);
    let request = body::bytes(serde_json::to_vec(request)?);
    let exchange = async {
        let response =
            link.send(Method::POST, HOST, request).await.map_err(|error| match error {
                PeerError::Unreachable(_, cause) => cause,
                other => io::Error::other(other),
            })?;
        Ok(response.into_body().collect().await.map_err(io::Error::other)?.to_bytes())
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime
        .block_on(async { timeout(limit, exchange).await })
        .map_err(|_| io::ErrorKind::TimedOut)?
}
