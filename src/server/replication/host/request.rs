//! What a subcommand can request, and how the process that has the log executes it.

use std::io;
use std::sync::Arc;

use ecconfigd_api::AuditQuery;
use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_changes::ImportedHistory;
use ecconfigd_state::{Authority, Command, Rejection};
use serde::{Deserialize, Serialize};
use tokio::task;

use super::{Cut, settings};
use crate::member::Member;
use crate::membership::admit;
use crate::proposal::submit;
use crate::sync::accounts;
use crate::{AuditLog, CredentialLog, Error, Log, Submission, is_clustered};

/// Each variant belongs to a method of [`super::HostClient`].
#[derive(Serialize, Deserialize)]
pub(crate) enum HostRequest {
    Members,
    Admitted,
    Audit(AuditQuery),
    State,
    Time,
    Cut,
    Submit(Box<Command>),
    Propagate,
    Import(ImportedHistory),
    DiffSettings { revision: u64 },
    RestoreSettings { revision: u64 },
    Admit { name: String, key: String },
    Remove { name: String },
    TryAddress { name: String, address: String },
}

impl HostRequest {
    pub(super) fn is_change(&self) -> bool {
        matches!(
            self,
            Self::Submit(_)
                | Self::Import(_)
                | Self::RestoreSettings { .. }
                | Self::Admit { .. }
                | Self::Remove { .. }
        )
    }
}

/// Why a subcommand's request failed.
#[derive(Debug, Serialize, Deserialize, thiserror::Error)]
#[error("{}", self.to_message())]
pub enum HostError {
    /// The server did not respond.
    Unreachable {
        /// Where the server was expected, as `HOST:PORT`.
        address: String,
        /// The error of the connection.
        cause: Message,
    },
    /// The replicated state rejected the command.
    #[error(transparent)]
    Rejected(Rejection),
    /// The change may or may not have been committed, as the message explains.
    OutcomeUnknown(Message),
    /// Any other failure, such as a lost quorum, with its message.
    Failed(Message),
}

impl ToMessage for HostError {
    fn to_message(&self) -> Message {
        match self {
            Self::Unreachable { address, cause } => {
                Message::new(format!("cannot reach ecconfigd at {address}"))
                    .because(cause)
                    .hint("to check whether it is running, run `systemctl status ecconfigd`")
            }
            Self::Rejected(rejection) => rejection.to_message(),
            Self::OutcomeUnknown(message) => message.clone(),
            Self::Failed(message) => message.clone(),
        }
    }
}

impl From<Error> for HostError {
    fn from(error: Error) -> Self {
        match error {
            Error::RejectedCommand(rejection) => Self::Rejected(rejection),
            Error::OutcomeUnknown(message) => Self::OutcomeUnknown(message),
            other => Self::Failed(other.to_message()),
        }
    }
}

/// Executes a subcommand's request on behalf of `operator`. Returns the JSON of a `Result` with a [`HostError`].
pub(crate) async fn execute(
    log: &Arc<Log>,
    operator: Authority,
    request: HostRequest,
) -> io::Result<Vec<u8>> {
    let log = log.clone();
    let submission = Submission::from(operator);
    let local = log.member.clone();
    match request {
        // `eccfg join` has replaced the log that this process still has open.
        HostRequest::Submit(_) | HostRequest::Import(_) | HostRequest::RestoreSettings { .. }
            if local.is_standalone() && is_clustered(&local.layout) =>
        {
            let message = Message::new(
                "this server has not been restarted since it was admitted to a cluster",
            )
            .note("nothing was changed")
            .hint("run `systemctl restart ecconfigd`");
            encode(Err::<(), _>(Error::Unreplicated(message)))
        }
        HostRequest::Members => encode(Ok(local.member_statuses().await)),
        HostRequest::Admitted => encode(Ok(admit::waiting(&local))),
        HostRequest::Audit(query) => {
            task::spawn_blocking(move || encode(Ok(AuditLog::of(&log).query(&query)))).await?
        }
        HostRequest::Propagate => encode(Ok(CredentialLog::of(&log).propagate().await)),
        HostRequest::Time => encode(Ok(local.now())),
        HostRequest::Cut => {
            task::spawn_blocking(move || encode(Ok(Cut::of_running(&local)?))).await?
        }
        HostRequest::State => {
            let confirmed = require_quorum(&local).await;
            task::spawn_blocking(move || encode(confirmed.map(|()| log.state().clone()))).await?
        }
        HostRequest::Submit(command) => {
            let result =
                run_with_quorum(&local, move || log.submit_blocking(submission, *command)).await;
            // `ecconfigd users` lists the file, and this process may be about to exit. A server retries a failure.
            let _ = accounts::update_copy(&local).await;
            encode(result)
        }
        HostRequest::Import(history) => {
            let import = move || submit::import(&log.member, submission, history);
            encode(run_with_quorum(&local, import).await)
        }
        HostRequest::DiffSettings { revision } => {
            encode(run_with_quorum(&local, move || settings::diff(&log, revision)).await)
        }
        HostRequest::RestoreSettings { revision } => {
            let restore = move || settings::restore(&log, submission, revision);
            encode(run_with_quorum(&local, restore).await)
        }
        HostRequest::Admit { name, key } => {
            let key = key.parse().map_err(|()| io::Error::other("invalid key"))?;
            let admit = move || log.admit(submission, &name, key).map(drop);
            encode(run_with_quorum(&local, admit).await)
        }
        HostRequest::Remove { name } => {
            let revoke = move || log.members().revoke_admission(submission, &name);
            encode(run_with_quorum(&local, revoke).await)
        }
        HostRequest::TryAddress { name, address } => {
            encode(admit::try_address(&local, &name, &address).await.map_err(Error::Unreplicated))
        }
    }
}

/// Runs blocking work that appends to the log. The quorum is checked first, because an entry that an isolated leader
/// has appended can still be committed much later.
async fn run_with_quorum<T: Send + 'static>(
    local: &Member,
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    require_quorum(local).await?;
    task::spawn_blocking(work).await.map_err(io::Error::other)?
}

async fn require_quorum(local: &Member) -> Result<(), Error> {
    local.catch_up().await.map_err(|_| submit::no_quorum(local, submit::SendState::NotSent))
}

fn encode(result: Result<impl Serialize, Error>) -> io::Result<Vec<u8>> {
    Ok(serde_json::to_vec(&result.map_err(HostError::from))?)
}
